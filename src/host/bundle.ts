import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import Module, { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { packageRoot } from './package.ts';

/**
 * Loads a TypeScript module as one bundle in memory, much as Vite loads its configuration. The module hooks of tsx more
 * than double the time that a node takes to start. A bundle needs no hooks, and no cache that could become stale.
 */

/** A module as `require` creates it. Loaders such as tsx pass their output to this method, too. */
type CompilableModule = Module & { _compile(code: string, file: string, format: 'module'): void };

const ESBUILD_OPTIONS = [
  '--bundle',
  '--packages=external',
  '--format=esm',
  '--platform=node',
  `--target=node${process.versions.node}`,
  '--keep-names',
  '--ignore-annotations',
  '--sourcemap=inline',
  '--sources-content=false',
];

/** Code that depends on the location of its file, or that loads more files later. */
const NEEDS_OWN_FILE = /\bimport\s*[.(]|\b(__dirname|__filename|__require)\b/;
/** Decorators, and class fields without a value. They depend on parts of tsconfig.json that esbuild does not find. */
const NEEDS_TSCONFIG = /\b__decorate|^ +(?!break|continue|return)[\w$]+;$/m;
/** A default or namespace import of a package. Its value may depend on whether the importer is CommonJS. */
const IMPORTS_WHOLE_PACKAGE = /^import (?:[^{"]|\{[^}]*\bdefault as )[^"]*"(?!node:)/m;
/** The comment with which esbuild begins the code of a file. */
const SOURCE_COMMENT = /^\/\/ (.+\.[cm]?[jt]sx?)$/gm;

/**
 * Compiles a module with the files that it imports, and evaluates it. Stack traces name the original files and lines.
 * @param file an absolute path
 * @returns its exports; null if tsx must load it, which also explains any error in its syntax or its imports
 */
export function loadBundle(file: string): object | null {
  const code = compile(file);
  if (code === null || !behavesLikeSources(code, file)) return null;
  // This name lets Node.js find the packages of the file's project.
  const name = `${file}.bundle.mjs`;
  const module = new Module(name) as CompilableModule;
  process.setSourceMapsEnabled(true);
  try {
    module._compile(code, name, 'module');
    return module.exports;
  } catch (error) {
    // Node.js has refused the bundle, for example because it has a top-level `await`.
    if (error instanceof SyntaxError || /^ERR_/.test(Object(error).code)) return null;
    throw error;
  }
}

/** Whether a bundle does what its files do if tsx loads them one by one, as in `actorum check`. */
function behavesLikeSources(code: string, file: string): boolean {
  if (NEEDS_OWN_FILE.test(code) || NEEDS_TSCONFIG.test(code)) return false;
  const root = packageRoot(file);
  // A file of another package may have its own versions of the packages that it imports.
  const sources = [...code.matchAll(SOURCE_COMMENT)].map(([, path = '']) => resolve(dirname(file), path));
  if (sources.some((source) => packageRoot(source) !== root)) return false;
  return !IMPORTS_WHOLE_PACKAGE.test(code) || file.endsWith('.mts') || hasTypeModule(root);
}

function hasTypeModule(root: string): boolean {
  const manifest = join(root, 'package.json');
  return existsSync(manifest) && /"type"\s*:\s*"module"/.test(readFileSync(manifest, 'utf8'));
}

function compile(file: string): string | null {
  const esbuild = findEsbuild();
  if (esbuild === null) return null;
  const { status, stdout } = spawnSync(esbuild, [file, ...ESBUILD_OPTIONS], {
    cwd: dirname(file),
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  return status === 0 ? stdout : null;
}

/** The native executable. Loading esbuild's JavaScript API would take longer than the compilation. */
function findEsbuild(): string | null {
  const { platform, arch } = process;
  const executable = platform === 'win32' ? 'esbuild.exe' : 'bin/esbuild';
  try {
    const api = createRequire(import.meta.url).resolve('esbuild');
    return createRequire(api).resolve(`@esbuild/${platform}-${arch}/${executable}`);
  } catch {
    return null;
  }
}
