import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, extname, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fromJson } from '../../../machines/json.ts';
import { isUsersFile, packageRoot } from '../package.ts';
import { type CompilerOptions, expandAlias } from './tsconfig.ts';

/** Finds the files that tsc and bundlers find, and Node.js does not. Nothing here is kept between processes. */

export type Format = 'module' | 'commonjs';

/** How the loader treats all files. It is JSON, because the thread of the hooks gets a copy. */
export type Settings = {
  readonly options: CompilerOptions;
  /** The package of the module. The options do not apply to the packages that it has installed. */
  readonly root: string;
  /** Whether `.ts` and `.tsx` files are ES modules, whatever their package.json says. */
  readonly prefersModules: boolean;
};

const EXTENSIONS = ['.ts', '.tsx', '.jsx', '.js', '.json'];
/** The sources from which tsc emits a file. */
const SOURCE_EXTENSIONS: { readonly [emitted: string]: readonly string[] } = {
  '.js': ['.ts', '.tsx', '.js', '.jsx'],
  '.jsx': ['.tsx', '.ts', '.jsx', '.js'],
  '.mjs': ['.mts'],
  '.cjs': ['.cts'],
};

/** Whether a file is TypeScript or JSX. */
export function needsCompiler(file: string): boolean {
  return /\.([cm]?ts|[jt]sx)$/.test(file);
}

/** Whether the loader handles a file: one that needs a compiler, or the user's own JavaScript. */
export function isSource(file: string): boolean {
  return needsCompiler(file) || (/\.[cm]?js$/.test(file) && isUsersFile(file));
}

/** Returns the format in which an ES module gets a file. */
export function formatOf(file: string, { prefersModules }: Settings): Format {
  if (/\.(m[jt]s|json)$/.test(file) || (prefersModules && /\.tsx?$/.test(file))) return 'module';
  if (/\.c[jt]s$/.test(file)) return 'commonjs';
  return readManifest(packageRoot(file)).type === 'module' ? 'module' : 'commonjs';
}

/**
 * Resolves a path or an alias that a source imports. Returns undefined for what Node.js must resolve.
 * @param format that of the importer. Only CommonJS prefers the `main` of a directory to its index.
 */
export function findImport(
  specifier: string,
  importer: string,
  format: Format,
  { options }: Settings,
): string | undefined {
  const findInside = format === 'commonjs' ? findInDirectory : findIndex;
  const find = (path: string) => findWithExtension(path) ?? findInside(path);
  if (!isSource(importer) || specifier.startsWith('node:')) return undefined;
  if (/^\.\.?(\/|$)/.test(specifier) || isAbsolute(specifier)) {
    const path = resolve(dirname(importer), specifier);
    return /(^|\/)\.{0,2}$/.test(specifier) ? findInside(path) : find(path);
  }
  if (!isUsersFile(importer)) return undefined;
  return expandAlias(specifier, options).map(find).find(Boolean);
}

/** Looks for the file that Node.js has failed to find, such as the target of `exports` in a package of sources. */
export function findAfterFailure(error: unknown): string | undefined {
  const { code = '', url, message } = error as Error & { readonly code?: string; readonly url?: string };
  if (!/MODULE_NOT_FOUND|UNSUPPORTED_DIR_IMPORT/.test(code)) return undefined;
  const path = url?.startsWith('file:') ? fileURLToPath(url) : /^Cannot find \w+ '(.+?)'/.exec(message)?.[1];
  return path !== undefined && isAbsolute(path) ? findFile(path.replace(/package\.json$/, '')) : undefined;
}

/** Looks for the source of a file such as `package/part.js` in these `node_modules` folders. */
export function findInPackages(specifier: string, folders: readonly string[]): string | undefined {
  if (!/^[@\w].*\/.*\.[cm]?js$/.test(specifier)) return undefined;
  return folders.map((folder) => findWithExtension(join(folder, specifier))).find(Boolean);
}

function findFile(path: string): string | undefined {
  return findWithExtension(path) ?? findInDirectory(path);
}

function findWithExtension(path: string): string | undefined {
  const extension = extname(path);
  const stem = path.slice(0, path.length - extension.length);
  const sources = (SOURCE_EXTENSIONS[extension] ?? []).map((other) => stem + other);
  // A package may ship its sources beside its JavaScript.
  const preferred = isUsersFile(path) ? sources : [path, `${path}.js`, ...sources];
  return [...preferred, path, ...EXTENSIONS.map((other) => path + other)].find(isFile);
}

function findInDirectory(path: string): string | undefined {
  const { main } = readManifest(path);
  const mainPaths = typeof main === 'string' ? [join(path, main), join(path, main, 'index')] : [];
  return mainPaths.map(findWithExtension).find(Boolean) ?? findIndex(path);
}

function findIndex(directory: string): string | undefined {
  return findWithExtension(join(directory, 'index'));
}

function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile();
}

function readManifest(directory: string): { readonly type?: unknown; readonly main?: unknown } {
  const file = join(directory, 'package.json');
  // `trim` also removes a byte order mark.
  return isFile(file) ? Object(fromJson(readFileSync(file, 'utf8').trim())) : {};
}
