import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, extname, relative, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Loader, TransformFailure, TransformOptions, TransformResult } from 'esbuild';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import { decodeText } from '../../util/utf8.ts';
import { packageVersion } from '../package.ts';
import { keyOf, readCache, writeCache } from './cache.ts';
import { declaredFormatOf, type Format, needsCompiler, type Settings } from './resolve.ts';

/** Compiles one file with esbuild, unless the cache has the result. The compiler is loaded only then. */

export type Code = {
  readonly kind: 'code';
  readonly text: string;
  /** The specifiers of its static imports or `require` calls. */
  readonly imports: readonly string[];
  /** Whether the file is JavaScript that needed no compiler. */
  readonly isPlain: boolean;
};

export type Compiled =
  | Code
  /** The file has a top-level `await`, so it cannot become CommonJS. */
  | { readonly kind: 'awaits'; readonly message: string }
  | { readonly kind: 'invalid'; readonly message: string };

type Job = {
  readonly file: string;
  readonly format: Format;
  readonly source: string;
  readonly options: TransformOptions;
  readonly key: string;
};

/** Raise this number when the same input gets another result, so that builds of one version do not share entries. */
const CACHE_FORMAT = 3;
/** Gives `import()` the exports of an ES module that was compiled to CommonJS. */
const UNWRAP = '.then((m) => (typeof m.default === "object" && m.default?.__esModule ? m.default : m))';

/** Spares most CommonJS files the lexer. */
const IMPORT_OR_EXPORT = /(^|[;}/])[ \t]*(import|export)\b/m;

const require = createRequire(import.meta.url);
const results = new Map<string, Compiled>();
let versions: readonly unknown[] | undefined;
let esbuild: typeof import('esbuild') | undefined;

/** Compiles a file. A miss starts a thread as well as the compiler, so prefer `compileAsync`. */
export function compile(file: string, format: Format, settings: Settings): Compiled {
  const job = createJob(file, format, settings);
  try {
    return lookUp(job) ?? store(job, finish(job, loadCompiler().transformSync(job.source, job.options)));
  } catch (error) {
    return store(job, explainFailure(job, error));
  }
}

/** Compiles a file. Call `stopCompiler` after the last one. */
export async function compileAsync(file: string, format: Format, settings: Settings): Promise<Compiled> {
  const job = createJob(file, format, settings);
  try {
    return lookUp(job) ?? store(job, finish(job, await loadCompiler().transform(job.source, job.options)));
  } catch (error) {
    return store(job, explainFailure(job, error));
  }
}

/** @throws SyntaxError with a position, which Node.js does not give, if plain JavaScript is invalid */
export function checkSyntax(file: string, format: Format, settings: Settings): void {
  const job = createJob(file, format, settings);
  try {
    loadCompiler().transformSync(job.source, job.options);
  } catch (error) {
    codeOf(explainFailure(job, error));
  }
}

/** Ends the process of esbuild, if there is one. The next miss starts it again. */
export async function stopCompiler(): Promise<void> {
  await esbuild?.stop();
}

/** @throws SyntaxError if the file could not be compiled */
export function codeOf(compiled: Compiled): Code {
  if (compiled.kind === 'code') return compiled;
  throw new SyntaxError(compiled.message);
}

/** Returns the format in which an ES module gets a file. As in Node.js, the syntax of JavaScript decides if nothing declares it. */
export function formatOf(file: string, settings: Settings): Format {
  const declared = declaredFormatOf(file, settings);
  if (declared !== undefined || needsCompiler(file)) return declared ?? 'commonjs';
  return isWrittenAsModule(readFileSync(file, 'utf8')) ? 'module' : 'commonjs';
}

/** Whether JavaScript has `import` or `export` statements. */
export function isWrittenAsModule(source: string): boolean {
  return IMPORT_OR_EXPORT.test(source) && hasModuleSyntax(source);
}

/** Whether JavaScript has `import` or `export` statements, or `import.meta`. */
export function hasModuleSyntax(source: string): boolean {
  return lex(source)?.[3] ?? false;
}

function loadCompiler(): typeof import('esbuild') {
  esbuild ??= require('esbuild') as typeof import('esbuild');
  return esbuild;
}

/** @returns undefined if the syntax is invalid */
function lex(source: string) {
  const lexer = require('es-module-lexer') as typeof import('es-module-lexer');
  try {
    return lexer.parse(source);
  } catch {
    return undefined;
  }
}

function createJob(file: string, format: Format, settings: Settings): Job {
  const isInstalled = relative(settings.root, file).split(sep).includes('node_modules');
  const compilerOptions = isInstalled ? {} : settings.options;
  const meta = { url: pathToFileURL(file).href, filename: file, dirname: dirname(file) };
  const options: TransformOptions = {
    loader: extname(file).replace(/^\.[cm]?/, '') as Loader,
    tsconfigRaw: JSON.stringify({ compilerOptions }),
    target: `node${process.versions.node}`,
    platform: 'node',
    keepNames: true,
    sourcemap: true,
    sourcesContent: false,
    ...(format === 'module'
      ? { format: 'esm' }
      : // Inside a function, the file may declare `require` and `__dirname` itself.
        {
          format: 'cjs',
          banner: '(() => {',
          footer: '})();',
          define: { 'import.meta': JSON.stringify(meta) },
        }),
  };
  const source = isInstalled ? readFileSync(file, 'utf8') : readOwnSource(file);
  versions ??= [CACHE_FORMAT, packageVersion(), require('esbuild/package.json').version];
  return { file, format, source, options, key: keyOf(versions, file, options, source) };
}

/** @throws SyntaxError if the file is not UTF-8. Its texts, such as the names of states, would be stored changed */
function readOwnSource(file: string): string {
  const bytes = readFileSync(file);
  try {
    return decodeText(bytes);
  } catch (error) {
    throw new SyntaxError(`${file}: ${(error as Error).message}`);
  }
}

/** Returns the result if it needs no compiler: because it is known, or because Node.js can run the file. */
function lookUp(job: Job): Compiled | undefined {
  const { key, source, format, options } = job;
  if (!results.has(key)) {
    const text = readCache(key);
    if (text !== undefined) results.set(key, fromJson(text) as Compiled);
    else if (options.loader === 'js' && lex(source) && (format === 'module' || !hasModuleSyntax(source)))
      store(job, toCode(source, format));
  }
  return results.get(key);
}

function store({ key }: Job, compiled: Compiled): Compiled {
  results.set(key, compiled);
  writeCache(key, JSON.stringify(compiled));
  return compiled;
}

function finish({ file, format }: Job, { code, map }: TransformResult): Code {
  const named = JSON.stringify({ ...(fromJson(map) as object), sources: [pathToFileURL(file).href] });
  const { text, imports } = toCode(code, format);
  const comment = `//# sourceMappingURL=data:application/json;base64,${Buffer.from(named).toString('base64')}`;
  return { kind: 'code', text: text + comment, imports, isPlain: false };
}

function toCode(javaScript: string, format: Format): Code {
  const ends = (lex(javaScript)?.[0] ?? [])
    .filter(({ type }) => type === 'dynamic')
    .map(({ importEnd }) => importEnd);
  const text = ends
    .sort((a, b) => b - a)
    .reduce((code, end) => code.slice(0, end) + UNWRAP + code.slice(end), javaScript);
  const imports = format === 'module' ? listImports(text) : listRequires(text);
  return { kind: 'code', text, imports, isPlain: true };
}

function listImports(text: string): string[] {
  return (lex(text)?.[0] ?? []).flatMap((one) => (one.type === 'dynamic' ? [] : (one.specifier ?? [])));
}

function listRequires(text: string): string[] {
  return text.match(/(?<=\brequire\(["'])[^"'\n]+(?=["']\))/g) ?? [];
}

/** @throws the error, unless it is about the source */
function explainFailure({ file }: Job, error: unknown): Compiled {
  const { text, location } = (error as Partial<TransformFailure>).errors?.[0] ?? {};
  if (text === undefined || !location) throw error;
  return {
    kind: text.startsWith('Top-level await is currently not supported') ? 'awaits' : 'invalid',
    message: `${file}:${location.line}:${location.column + 1}: ERROR: ${text}`,
  };
}
