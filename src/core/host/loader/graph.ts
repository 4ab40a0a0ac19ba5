import { realpathSync } from 'node:fs';
import Module, { createRequire, isBuiltin } from 'node:module';
import { pathToFileURL } from 'node:url';
import { type Compiled, codeOf, compileAsync, formatOf, type Import } from './compile.ts';
import type { CommonJsModule } from './require-hooks.ts';
import { type Format, findImport, isSource, type Settings } from './resolve.ts';

/** The sources that a module imports before it runs. */

type Source = {
  readonly format: Format;
  readonly compiled: Compiled;
  /** `file` is the real path, if the import is the path or alias of a source or of JSON. */
  readonly imports: readonly (Import & { readonly file: string | undefined })[];
};

/** Sources by their real paths, in the order of their evaluation. So the module itself is the last. */
export type Graph = ReadonlyMap<string, Source>;

/** These packages import no files of the user, do not wait, and may be evaluated at any time. */
const KNOWN_PACKAGE = /^(xstate(\/|$)|actorum\/protocol$)/;

/** Compiles a module and its sources. It leaves errors to the loading, because a `require` call may never run. */
export async function compileGraph(entry: string, entryFormat: Format, settings: Settings): Promise<Graph> {
  const graph = new Map<string, Source>();
  const seen = new Set<string>();
  async function visit(file: string, format: Format): Promise<void> {
    seen.add(file);
    const compiled = await compileAsync(file, format, settings);
    const found = compiled.kind === 'code' ? compiled.imports : [];
    const imports = found.map((one) => ({ ...one, file: findSource(one.specifier, file, format, settings) }));
    for (const one of imports) {
      const next = one.file ?? findInWorkspace(one.specifier, file);
      if (next !== undefined && !seen.has(next))
        await visit(next, format === 'commonjs' ? format : formatOf(next, settings));
    }
    graph.set(file, { format, compiled, imports });
  }
  await visit(entry, entryFormat);
  return graph;
}

function findSource(
  specifier: string,
  importer: string,
  format: Format,
  settings: Settings,
): string | undefined {
  const file = findImport(specifier, importer, format, settings);
  return file !== undefined && (isSource(file) || file.endsWith('.json')) ? realpathSync(file) : undefined;
}

/** The files of a package in the workspace are the user's, too. */
function findInWorkspace(specifier: string, importer: string): string | undefined {
  if (isKnown(specifier)) return undefined;
  try {
    const main = createRequire(importer).resolve(specifier);
    return isSource(main) ? main : undefined;
  } catch {
    return undefined;
  }
}

function isKnown(specifier: string): boolean {
  return isBuiltin(specifier) || KNOWN_PACKAGE.test(specifier);
}

/**
 * Whether `evaluate` can load a graph, and nothing in it can import a source later. Its files must have one format, and
 * import only known packages and each other, without a cycle.
 */
export function isSelfContained(graph: Graph): boolean {
  const earlier = new Set<string>();
  const [first] = graph.values();
  for (const [file, { format, compiled, imports }] of graph) {
    if (format !== first!.format || compiled.kind !== 'code') return false;
    if (/\bawait\b|\bimport\s*(\(|\.meta\.resolve)|["']\s*(with|assert)\s*\{/.test(compiled.text))
      return false;
    const isReady = ({ specifier, file }: (typeof imports)[number]) =>
      file === undefined ? isKnown(specifier) : earlier.has(file);
    if (!imports.every(isReady)) return false;
    earlier.add(file);
  }
  return true;
}

/**
 * Evaluates a self-contained graph of ES modules without hooks, in the way in which `require` evaluates an ES module.
 * Node.js keeps each module under the URL of its file, where the next one finds it.
 * @returns the exports of the last module
 */
export function evaluate(graph: Graph): object {
  let exported = {};
  for (const [file, { compiled, imports }] of graph) {
    const linked = imports.reduceRight(
      (text, { file, start, end }) =>
        file === undefined
          ? text
          : text.slice(0, start - 1) + JSON.stringify(pathToFileURL(file).href) + text.slice(end + 1),
      codeOf(compiled).text,
    );
    const module = new Module(file) as CommonJsModule;
    module._compile(linked, file, 'module');
    exported = module.exports;
  }
  return exported;
}
