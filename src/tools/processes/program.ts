import { accessSync, closeSync, constants, existsSync, openSync, readSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { prepareBytecodeFolder } from '../../core/platform/loader/cache.ts';
import { builtModuleFile, packageRoot } from '../../core/platform/package.ts';
import { UsageError } from '../../core/util/usage.ts';
import { tryFiles } from '../util/try-files.ts';

/** The program to start for each node. */
export type Program = {
  /** The name to print: `actorum.js`. */
  readonly name: string;
  readonly file: string;
  readonly args: readonly string[];
  /** Environment variables, besides those of this process. */
  readonly variables?: NodeJS.ProcessEnv | undefined;
  /** Actorum's own node, with Actorum's own protocols. */
  readonly isOurs?: boolean;
  /** Whether it takes `inject` requests. Actorum's node does, also with a user's protocol. */
  readonly injectsFaults?: true;
};

const SCRIPT = /\.[cm]?js$/;

/**
 * The program that `--bin` names, started directly, as by Maelstrom. If a JavaScript file is not executable, the
 * current Node runs it. So it does with TypeScript.
 * @throws UsageError if there is no such file, or it cannot be run
 */
export function programOf(bin: string, args: readonly string[]): Program {
  const file = resolve(bin);
  const name = basename(file);
  const stats = statSync(file, { throwIfNoEntry: false });
  if (!stats?.isFile()) {
    const problem =
      stats === undefined ? 'does not exist' : stats.isDirectory() ? 'is a directory' : 'is not a file';
    throw new UsageError(`--bin is "${bin}", which ${problem}`, 'it takes the path of a program');
  }
  if (isTypeScriptForNode(file)) {
    // Node's own stripping of types knows neither enums nor `tsconfig.json`.
    return { name, file: process.execPath, args: [builtModuleFile('run-typescript'), file, ...args] };
  }
  if (isExecutable(file)) return { name, file, args };
  if (SCRIPT.test(file)) return { name, file: process.execPath, args: [file, ...args] };
  throw new UsageError(`--bin is "${bin}", which is not executable`, `try: chmod +x ${bin}`);
}

/** Whether a file is TypeScript, and its first line names no interpreter except plain Node. */
function isTypeScriptForNode(file: string): boolean {
  return /\.[cm]?ts$/.test(file) && !/^#!(?!\/usr\/bin\/env node\r?\n)/.test(beginningOf(file));
}

function isExecutable(file: string): boolean {
  const isAllowed = tryFiles(() => {
    accessSync(file, constants.X_OK);
    return true;
  });
  return isAllowed ?? false;
}

/**
 * Our own node, as built.
 * @throws UsageError if it was not built yet
 */
export function ownProgram(args: readonly string[]): Program {
  const bundle = join(packageRoot(), 'dist', 'actorum.js');
  if (!existsSync(bundle)) throw new UsageError(`${bundle} does not exist`, 'build it first: npm run build');
  // Node caches the bytecode of a main file only if this variable is set.
  const variables = { NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE ?? prepareBytecodeFolder() };
  const program = programOf(bundle, ['node', ...args]);
  return { ...program, name: 'actorum', variables, isOurs: true, injectsFaults: true };
}

/** Why a program that exists could not be started. Usually its first line names an interpreter that is missing. */
export function whyNotStarted(file: string, error: Error): string {
  const line = /^#!([^\n]*)/.exec(beginningOf(file))?.[1] ?? '';
  const interpreter = line.trim().split(/\s/)[0] ?? '';
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || interpreter === '') return error.message;
  if (line.endsWith('\r'))
    return `its first line, "#!${line.trim()}", has a Windows line ending (CR LF instead of LF)`;
  return `its first line names the interpreter ${interpreter}, which does not exist`;
}

/** A hint for a program that ended at once: the system gives a script without `#!` to the shell. */
export function shellNote(file: string): string {
  const text = beginningOf(file);
  const isScript = text !== '' && !text.startsWith('#!') && !/[^\t\n\r\x20-\x7e\u0080-\uffff]/.test(text);
  return isScript && isExecutable(file)
    ? ' (its first line does not begin with #!, so a shell ran it: add a line such as #!/usr/bin/env python3)'
    : '';
}

const BEGINNING_BYTES = 256;

/** The first bytes of a file as text; empty when it cannot be read. */
function beginningOf(file: string): string {
  const fd = tryFiles(() => openSync(file, 'r'));
  if (fd === undefined) return '';
  const bytes = Buffer.alloc(BEGINNING_BYTES);
  const length = tryFiles(() => readSync(fd, bytes, 0, BEGINNING_BYTES, 0)) ?? 0;
  closeSync(fd);
  return bytes.toString('utf8', 0, length);
}
