import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { dirname, extname, isAbsolute, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  type PathConditions,
  type PathConditionsMap,
  resolveExports,
  resolveImports,
} from 'resolve-pkg-maps';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import { asObject } from '../../util/containers.ts';
import { isUsersFile, packageRoot } from '../package.ts';
import { type CompilerOptions, expandAlias } from './tsconfig.ts';

/** Finds the files that tsc and bundlers find, and Node.js does not. Nothing here is kept between processes. */

export type Format = 'module' | 'commonjs';

/** How the loader treats all files. */
export type Settings = {
  readonly options: CompilerOptions;
  /** The package of the module. The options do not apply to the packages that it has installed. */
  readonly root: string;
  /** Whether `.ts` and `.tsx` files are ES modules, whatever their package.json says. */
  readonly prefersModules: boolean;
  /** Whether tsc has emitted the module. Its imports then mean the emitted files, and not their sources. */
  readonly isBuilt: boolean;
  /** The conditions of Node's flag `--conditions`. */
  readonly conditions: readonly string[];
};

type Manifest = {
  readonly name?: unknown;
  readonly type?: unknown;
  readonly main?: unknown;
  readonly types?: unknown;
  readonly typings?: unknown;
  readonly exports?: PathConditions;
  readonly imports?: PathConditionsMap;
};

const EXTENSIONS = ['.ts', '.tsx', '.js', '.jsx'];
/** The sources from which tsc emits a file. */
const SOURCE_EXTENSIONS: { readonly [emitted: string]: readonly string[] } = {
  '.js': ['.ts', '.tsx', '.js', '.jsx'],
  '.jsx': ['.tsx', '.ts', '.jsx', '.js'],
  '.mjs': ['.mts'],
  '.cjs': ['.cts'],
};
const DECLARATION = /\.d\.[cm]?ts$/;

/** Whether a file is TypeScript or JSX. */
export function needsCompiler(file: string): boolean {
  return /\.([cm]?ts|[jt]sx)$/.test(file);
}

/** Whether the loader handles a file: one that needs a compiler, or the user's own JavaScript. */
export function isSource(file: string): boolean {
  return needsCompiler(file) || (/\.[cm]?js$/.test(file) && isUsersFile(file));
}

/** Whether a file is JavaScript in the `outDir`, or beside its source. */
export function isEmitted(file: string, { outDir }: CompilerOptions): boolean {
  if (needsCompiler(file)) return false;
  return (
    (outDir !== undefined && isInside(outDir, file)) || listSources(file).filter(needsCompiler).some(isFile)
  );
}

/** Returns the format that the name of a file or its package declares. */
export function declaredFormatOf(file: string, { prefersModules }: Settings): Format | undefined {
  if (/\.(m[jt]s|json)$/.test(file) || (prefersModules && /\.tsx?$/.test(file))) return 'module';
  if (/\.c[jt]s$/.test(file)) return 'commonjs';
  const { type } = readManifest(packageRoot(file));
  return type === 'module' || type === 'commonjs' ? type : undefined;
}

/**
 * Resolves an import of a source as tsc does. Returns undefined for what Node.js must resolve: its own modules, and the
 * JavaScript of packages.
 * @param format that of the importer
 */
export function findImport(
  specifier: string,
  importer: string,
  format: Format,
  settings: Settings,
): string | undefined {
  const { options, isBuilt } = settings;
  if (!isSource(importer) || isBuiltin(specifier)) return undefined;
  // An ES module gets an installed package through its `exports`, which only Node.js applies.
  const find = (path: string) =>
    findFile(path, settings) ?? findInDirectory(path, settings, format === 'commonjs' || isUsersFile(path));
  if (/^\.\.?(\/|$)/.test(specifier) || isAbsolute(specifier)) {
    const path = resolve(dirname(importer), specifier);
    const isDirectory = /(^|\/)\.{0,2}$/.test(specifier);
    if (isDirectory) return findInDirectory(path, settings) ?? findData(join(path, 'index'));
    return findFirst([path, ...listInRootDirs(path, options)], find) ?? findData(path);
  }
  const aliases = isUsersFile(importer) ? expandAlias(specifier, options) : [];
  const alias = findFirst(aliases, find);
  if (alias !== undefined && !isBuilt) return alias;
  const home = findPackage(specifier, importer);
  if (home === undefined || (specifier.startsWith('#') && !readManifest(home).imports))
    return alias ?? findFirst(aliases, findData);
  return isBuilt ? undefined : findPackageSource(specifier, home, format, settings);
}

/** Looks for the file that Node.js has failed to find, such as the target of `exports` in a package of sources. */
export function findAfterFailure(error: unknown, settings: Settings): string | undefined {
  const { code = '', url, message } = error as Error & { readonly code?: string; readonly url?: string };
  if (!/MODULE_NOT_FOUND|UNSUPPORTED_DIR_IMPORT/.test(code)) return undefined;
  const named = url?.startsWith('file:') ? fileURLToPath(url) : /^Cannot find \w+ '(.+?)'/.exec(message)?.[1];
  if (named === undefined || !isAbsolute(named)) return undefined;
  const path = named.replace(/package\.json$/, '');
  return findFile(path, settings) ?? findInDirectory(path, settings) ?? findData(path);
}

/** Looks for the source of a file such as `package/part.js` in these `node_modules` folders. */
export function findInPackages(
  specifier: string,
  folders: readonly string[],
  settings: Settings,
): string | undefined {
  if (!/^[@\w].*\/.*\.[cm]?js$/.test(specifier)) return undefined;
  return findFirst(folders, (folder) => findFile(join(folder, specifier), settings));
}

/** The folder of the package to which a specifier such as `#part` or `@shop/rules/tax` refers. */
function findPackage(specifier: string, importer: string): string | undefined {
  const [own, name] = [packageRoot(importer), packageNameOf(specifier)];
  const manifest = readManifest(own);
  if (specifier.startsWith('#') || (manifest.name === name && manifest.exports)) return own;
  const folders = createRequire(importer).resolve.paths(specifier) ?? [];
  const found = folders.map((folder) => join(folder, name)).find(existsSync);
  return found && realpathSync(found);
}

function packageNameOf(specifier: string): string {
  return specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/');
}

/**
 * The source that tsc reads for an import of a package. Without this, a build that is older than that source would run.
 * The build of an installed package cannot be old, so only `customConditions` select its sources.
 */
function findPackageSource(specifier: string, home: string, format: Format, settings: Settings) {
  const { options, conditions, root } = settings;
  const { customConditions = [], moduleResolution = '', outDir, rootDir } = options;
  const isOwn = isUsersFile(home);
  if (!isOwn && customConditions.length === 0) return undefined;
  const isImport = format === 'module' || moduleResolution.toLowerCase() === 'bundler';
  const usual = ['node', isImport ? 'import' : 'require', ...conditions];
  const findSource = (target: string) => {
    const path = join(home, target);
    const isMapped = home === root && outDir !== undefined && rootDir !== undefined && isInside(outDir, path);
    const emitted = path.replace(/\.d\.([cm]?)ts$/, '.$1js');
    const source = isMapped ? findFile(join(rootDir, relative(outDir, emitted)), settings) : undefined;
    return source ?? (DECLARATION.test(path) && isFile(path) ? path : findFile(path, settings));
  };
  // The declarations are missing until the package is built.
  const findWith = (names: readonly string[]) =>
    findFirst(
      [['types', ...names], names].flatMap((some) => listTargets(specifier, home, some)),
      findSource,
    );
  const found = findWith([...usual, ...customConditions]);
  if (found === undefined || DECLARATION.test(found) || !isSource(found)) return undefined;
  // Node.js has conditions of its own, such as `module-sync`, so it chooses among builds.
  return (isOwn && needsCompiler(found)) || found !== findWith(usual) ? found : undefined;
}

/** The paths that a package.json gives for a specifier, relative to that file. */
function listTargets(specifier: string, home: string, conditions: readonly string[]): string[] {
  const { exports, imports = {}, types, typings, main } = readManifest(home);
  const subpath = specifier.slice(packageNameOf(specifier).length + 1);
  try {
    if (specifier.startsWith('#'))
      return resolveImports(imports, specifier, conditions).filter((target) => target.startsWith('./'));
    if (exports) return resolveExports(exports, subpath, conditions);
  } catch {
    // Node.js explains what is wrong with the import.
    return [];
  }
  return subpath === '' ? [typings, types, main].filter((path) => typeof path === 'string') : [subpath];
}

/** The same path in each of the other `rootDirs`. */
function listInRootDirs(path: string, { rootDirs = [] }: CompilerOptions): string[] {
  const own = rootDirs.toSorted((a, b) => b.length - a.length).find((folder) => isInside(folder, path));
  return own === undefined ? [] : rootDirs.map((folder) => join(folder, relative(own, path)));
}

function listSources(path: string): string[] {
  const extension = extname(path);
  return (SOURCE_EXTENSIONS[extension] ?? []).map((other) => path.slice(0, -extension.length) + other);
}

/** Finds a file of code by a path with or without its extension. */
function findFile(path: string, { options, isBuilt }: Settings): string | undefined {
  if (DECLARATION.test(path)) return undefined;
  const { moduleSuffixes = [''] } = options;
  const exact = /\.([cm]?[jt]s|[jt]sx|json)$/.test(path) ? [path] : [];
  const candidates = [...listSources(path), ...exact, ...EXTENSIONS.map((other) => path + other)];
  // A package may ship its sources beside its JavaScript.
  if (isBuilt || !isUsersFile(path)) return [...exact, `${path}.js`, ...candidates].find(isFile);
  return candidates
    .flatMap((file) => moduleSuffixes.map((suffix) => file.replace(/(?=\.\w+$)/, suffix)))
    .find(isFile);
}

function findInDirectory(path: string, settings: Settings, readsMain = true): string | undefined {
  const { main } = readsMain ? readManifest(path) : {};
  const mainPaths = typeof main === 'string' ? [join(path, main), join(path, main, 'index')] : [];
  return findFirst([...mainPaths, join(path, 'index')], (one) => findFile(one, settings));
}

/** Bundlers also find these files. tsc does not, so they hide no code and no package. */
function findData(path: string): string | undefined {
  return [path, `${path}.json`, join(path, 'index.json')].find(
    (file) => isFile(file) && !DECLARATION.test(file),
  );
}

function findFirst(paths: readonly string[], find: (path: string) => string | undefined): string | undefined {
  for (const path of paths) {
    const found = find(path);
    if (found !== undefined) return found;
  }
  return undefined;
}

function isInside(folder: string, path: string): boolean {
  return !relative(folder, path).startsWith('..');
}

function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile();
}

function readManifest(directory: string): Manifest {
  const file = join(directory, 'package.json');
  return isFile(file) ? asObject<Manifest>(fromJson(new TextDecoder().decode(readFileSync(file)))) : {};
}
