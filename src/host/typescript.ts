import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import Module, { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, parse, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { UsageError } from '../util/usage.ts';
import { yieldToEventLoop } from './clock.ts';
import { mayHaveOwnLoader } from './launcher.ts';
import { packageRoot } from './package.ts';
import { type CompilerOptions, readCompilerOptions } from './tsconfig.ts';

/** Loads modules that need a compiler: with the user's own loader if the process has one, and otherwise with tsx. */

type Method = 'import' | 'require';

const COMPILE_FIRST = 'compile the project first, and name the JavaScript file';
const require = createRequire(import.meta.url);
/** The files that tsx has imported. Those that it has required are in `require.cache`. */
const imported = new Set<string>();
let ownLoader: Promise<Method | null> | undefined;
let registered: { readonly tsconfig: string; unregister(): Promise<void> } | undefined;

/**
 * Compiles and loads a module. The compiler stays registered, because the module may import more later.
 * @throws UsageError if the module needs decorator metadata, which tsx cannot emit
 */
export async function compileAndLoad(file: string, method: Method): Promise<object> {
  ownLoader ??= detectOwnLoader();
  const ownMethod = await ownLoader;
  if (ownMethod !== null) return load(file, ownMethod);

  const options = readCompilerOptions(file);
  const tsconfig = createTsconfig(file, options);
  if (!options.emitDecoratorMetadata) return loadWithTsx(file, method, tsconfig);
  const earlier = new Set(await listLoaded());
  const exported = await loadWithTsx(file, method, tsconfig).catch((error) => {
    // Libraries such as TypeORM throw if the metadata is missing, and a file that throws leaves `require.cache`.
    refuseDecorators(String(error?.stack).match(/(?:\w:)?[/\\][^():\n]+(?=:\d+:\d+)/g) ?? []);
    throw error;
  });
  refuseDecorators((await listLoaded()).filter((loaded) => !earlier.has(loaded)));
  return exported;
}

/** Lists the files that tsx or `require` have loaded so far. */
async function listLoaded(): Promise<string[]> {
  // On Node.js 20, tsx reports imports through a message port, which may be read only after `import()` has resolved.
  // Between two turns, the event loop reads all ports.
  await yieldToEventLoop();
  await yieldToEventLoop();
  return [...imported, ...Object.keys(require.cache)];
}

async function loadWithTsx(file: string, method: Method, tsconfig: string): Promise<object> {
  if (registered?.tsconfig !== tsconfig) await registerTsx(tsconfig);
  try {
    return await load(file, method);
  } catch (error) {
    if (!/Top-level await is currently not supported/.test(String(error))) throw error;
    // Without "type": "module", tsx assumes CommonJS, whereas Node.js and bundlers go by the syntax.
    await treatAsEsModules();
    await registerTsx(tsconfig);
    return import(`${pathToFileURL(file)}?esm`);
  }
}

/** Registers a hook that marks all .ts and .tsx files as ES modules. It must come before the hooks of tsx. */
async function treatAsEsModules(): Promise<void> {
  const hooks = `data:text/javascript,${encodeURIComponent(`
    const mark = (found) => (/[.]tsx?($|[?])/.test(found.url) ? { ...found, format: 'module' } : found);
    export function resolve(specifier, context, next) {
      const found = next(specifier, context);
      return found.then ? found.then(mark) : mark(found);
    }`)}`;
  const { registerHooks } = Module as { registerHooks?(hooks: object): void };
  if (registerHooks === undefined) Module.register(hooks);
  else registerHooks(await import(hooks));
}

async function load(file: string, method: Method): Promise<object> {
  return method === 'import' ? import(pathToFileURL(file).href) : { default: require(file) };
}

/** Returns how this process can load TypeScript already, or null if Node.js would at most strip the types. */
async function detectOwnLoader(): Promise<Method | null> {
  if (!mayHaveOwnLoader()) return null;
  // Such flags also preload agents such as Sentry. Only a compiler can import an enum.
  const probe = { 'package.json': '{ "type": "module" }', 'probe.ts': 'export enum Probe {}' };
  try {
    await withFiles(probe, (directory) => load(join(directory, 'probe.ts'), 'import'));
    return 'import';
  } catch {
    return '.ts' in require.extensions ? 'require' : null;
  }
}

/** tsc applies its options to every file that a module imports, but tsx only to those that match `include`. */
function createTsconfig(file: string, options: CompilerOptions): string {
  const jsx = options.jsx === undefined || options.jsx === 'preserve' ? 'react-jsx' : options.jsx;
  // `**` skips hidden directories, and the project may be inside one.
  const directories = [parse(file).root, packageRoot(file), dirname(file)];
  return JSON.stringify({
    compilerOptions: { ...options, jsx, allowJs: true },
    include: directories.map((directory) => join(directory, '**/*')),
    exclude: [],
  });
}

async function registerTsx(tsconfig: string): Promise<void> {
  await registered?.unregister();
  await withFiles({ 'tsconfig.json': tsconfig }, async (directory) => {
    const [commonJs, esm] = await Promise.all([import('tsx/cjs/api'), import('tsx/esm/api')]);
    const path = join(directory, 'tsconfig.json');
    // The CommonJS API has no option for the tsconfig.
    const { TSX_TSCONFIG_PATH: ownPath } = process.env;
    process.env.TSX_TSCONFIG_PATH = path;
    const unregisterCommonJs = commonJs.register();
    if (ownPath === undefined) delete process.env.TSX_TSCONFIG_PATH;
    else process.env.TSX_TSCONFIG_PATH = ownPath;
    const unregisterEsm = esm.register({
      tsconfig: path,
      onImport: (url) => url.startsWith('file:') && imported.add(fileURLToPath(url)),
    });
    registered = { tsconfig, unregister: () => unregisterEsm().then(unregisterCommonJs) };
  });
}

function refuseDecorators(files: readonly string[]): void {
  const decorated = files.find(hasDecorators);
  if (decorated === undefined) return;
  throw new UsageError(
    `${relative('.', decorated)} has decorators, and tsx does not support "emitDecoratorMetadata" in tsconfig.json`,
    COMPILE_FIRST,
  );
}

function hasDecorators(file: string): boolean {
  if (!/\.[cm]?tsx?$/.test(file) || file.includes('node_modules') || !existsSync(file)) return false;
  const commentsAndStrings = /\/\*[\s\S]*?\*\/|\/\/.*|(['"])(?:\\.|[^\\\n])*?\1|`[^`]*`/g;
  const code = readFileSync(file, 'utf8').replace(commentsAndStrings, '');
  return /\bclass\b/.test(code) && /(^|[\s({,;])@[\w$]/.test(code);
}

/** Writes files into a temporary directory, which exists while `use` runs. */
async function withFiles(files: Record<string, string>, use: (directory: string) => unknown): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'actorum-')).catch(({ message }) => {
    throw new UsageError(`tsx needs a temporary directory (${message})`, `set TMPDIR, or ${COMPILE_FIRST}`);
  });
  try {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    await use(directory);
  } finally {
    rmSync(directory, { recursive: true });
  }
}
