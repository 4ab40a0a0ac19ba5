import { readFileSync } from 'node:fs';
import Module, { createRequire } from 'node:module';
import { relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { UsageError } from '../../util/usage.ts';
import { mayHaveOwnLoader } from '../launcher.ts';
import { builtModuleFile, isUsersFile, packageRoot, partOfPackage } from '../package.ts';
import { checkSyntax, stopCompiler } from './compile.ts';
import { compileGraph, evaluate, type Graph, isSelfContained } from './graph.ts';
import { initialize, load, resolve } from './import-hooks.ts';
import { detectOwnLoader } from './own-loader.ts';
import { installRequireHooks } from './require-hooks.ts';
import { type Format, formatOf, type Settings } from './resolve.ts';
import { readCompilerOptions } from './tsconfig.ts';

/**
 * Loads modules that need a compiler: with the user's own loader if the process has one, and otherwise with ours.
 * See docs/decisions/0144-module-loader.md.
 */

type Method = 'import' | 'require';

/** The first releases in which the hooks of `module.registerHooks` leave the `require` of CommonJS intact. */
const FIRST_WITH_SYNC_HOOKS = ['22.22.3', '24.11.1', '25.1.0'];
/** The errors of esbuild and of Node.js. */
const AWAIT_IN_COMMONJS = /Top-level await is currently not supported|ESM graph with top-level await/;

const require = createRequire(import.meta.url);
let ownLoader: Promise<Method | null> | undefined;
/** Those of the module that was loaded last. */
let settings: Settings | undefined;
/** The settings that the hooks of `import` have, as JSON. */
let registered: string | undefined;

/**
 * Compiles and loads a module. The hooks stay registered, because the module may import more later. If CommonJS would
 * require a file with a top-level `await`, the sources are loaded as ES modules.
 * @param file a real path
 * @param method `require` if Node.js has already failed to import the file, which it remembers
 * @throws UsageError if the module needs decorator metadata, which esbuild cannot emit
 */
export async function compileAndLoad(file: string, method: Method): Promise<object> {
  ownLoader ??= mayHaveOwnLoader() ? detectOwnLoader() : Promise.resolve(null);
  const ownMethod = await ownLoader;
  if (ownMethod === 'import') return import(pathToFileURL(file).href);
  if (ownMethod === 'require') return { default: require(file) };

  const prefersModules = settings?.prefersModules ?? false;
  const usual = { options: readCompilerOptions(file), root: packageRoot(file), prefersModules };
  const graph = await prepare(file, method === 'require' ? 'commonjs' : formatOf(file, usual), usual);
  const loadAsModules = async (method: Method) => {
    const chosen = { ...usual, prefersModules: true };
    return run(file, await prepare(file, 'module', chosen), chosen, method);
  };
  if ([...graph.values()].some(({ compiled }) => compiled.kind === 'awaits')) return loadAsModules(method);
  return run(file, graph, usual, method).catch((error) => {
    // The graph lacks some files, such as the JavaScript of packages.
    if (!AWAIT_IN_COMMONJS.test(String(error))) throw error;
    return loadAsModules('require');
  });
}

function prepare(file: string, format: Format, chosen: Settings): Promise<Graph> {
  return partOfPackage(() => compileGraph(file, format, chosen)).finally(stopCompiler);
}

async function run(file: string, graph: Graph, chosen: Settings, method: Method): Promise<object> {
  if (chosen.options.emitDecoratorMetadata) refuseDecorators([...graph.keys()]);
  if (settings === undefined) installRequireHooks(() => settings!, registerImportHooks);
  settings = chosen;
  process.setSourceMapsEnabled(true);

  const isCommonJs = graph.get(file)!.format === 'commonjs';
  try {
    if (canAvoidThread() && isSelfContained(graph)) return isCommonJs ? requireFile(file) : evaluate(graph);
    registerImportHooks();
    if (method === 'import') return await import(pathToFileURL(file).href);
    return isCommonJs ? requireFile(file) : await import(`${pathToFileURL(file)}?again`);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    for (const [source, { format, compiled }] of graph)
      if (compiled.kind === 'code' && compiled.isPlain) checkSyntax(source, format, chosen);
    throw error;
  }
}

/** Returns the exports of CommonJS as `import()` would. */
function requireFile(file: string): object {
  const exported = require(file);
  return { ...(exported?.constructor === Object ? exported : {}), default: exported };
}

function hasSyncHooks(): boolean {
  const { node } = process.versions;
  const major = Number.parseInt(node, 10);
  const first = FIRST_WITH_SYNC_HOOKS.find((version) => version.startsWith(`${major}.`));
  return first === undefined ? major > 25 : node.localeCompare(first, 'en', { numeric: true }) >= 0;
}

/** Whether the hooks would need a new thread, and Node.js can evaluate an ES module without it. */
function canAvoidThread(): boolean {
  // That evaluation would bypass the hooks that Node's flags have registered.
  return (
    !hasSyncHooks() && registered === undefined && process.features.require_module && !mayHaveOwnLoader()
  );
}

/** Lets `import` load sources as the last compiled module would. That module may not have needed the hooks. */
export function registerImportHooks(): void {
  const json = JSON.stringify(settings);
  if (settings === undefined || json === registered) return;
  if (hasSyncHooks()) {
    const { registerHooks } = Module as unknown as { registerHooks(hooks: object): void };
    initialize(settings);
    if (registered === undefined) registerHooks({ resolve, load });
  } else {
    // The thread evaluates the module once, and calls `initialize` for each registration.
    Module.register(pathToFileURL(builtModuleFile('import-hooks')), { data: settings });
  }
  registered = json;
}

function refuseDecorators(files: readonly string[]): void {
  const decorated = files.find(hasDecorators);
  if (decorated === undefined) return;
  throw new UsageError(
    `${relative('.', decorated)} has decorators, and esbuild does not support "emitDecoratorMetadata" in tsconfig.json`,
    'compile the project first, and name the JavaScript file',
  );
}

function hasDecorators(file: string): boolean {
  if (!/\.[cm]?tsx?$/.test(file) || !isUsersFile(file)) return false;
  const commentsAndStrings = /\/\*[\s\S]*?\*\/|\/\/.*|(['"])(?:\\.|[^\\\n])*?\1|`[^`]*`/g;
  const code = readFileSync(file, 'utf8').replace(commentsAndStrings, '');
  return /\bclass\b/.test(code) && /(^|[\s({,;])@[\w$]/.test(code);
}
