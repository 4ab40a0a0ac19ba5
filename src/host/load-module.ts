import { existsSync, statSync } from 'node:fs';
import { extname, relative, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { isUsageError, UsageError } from '../util/usage.ts';
import { partOfPackage } from './package.ts';

/** The file types that `loadModule` can load. */
const ENDINGS = ['.ts', '.mts', '.cts', '.tsx', '.js', '.mjs', '.cjs', '.jsx'];

/** Whether an argument of a command looks like a path, and not like a name: `./raft`, `raft.ts`. */
export function isPath(argument: string): boolean {
  return /[/\\]/.test(argument) || extname(argument) !== '';
}

/**
 * Loads a module of the user: TypeScript or JavaScript, ES module or CommonJS. It may omit file extensions in its
 * imports, and use the `paths` of its tsconfig.json. It gets the packages of its own project, also its own copy of
 * XState: do not use `instanceof` on what it exports.
 *
 * @param path relative to the working directory, or absolute
 * @returns the exports by name; the default export is `default`
 * @throws UsageError when there is no such file, or it cannot be loaded
 */
export async function loadModule(path: string): Promise<Readonly<Record<string, unknown>>> {
  const file = resolve(path);
  if (!existsSync(file)) throw new UsageError(`there is no file "${path}"`, `looked for ${file}`);
  if (!statSync(file).isFile() || !ENDINGS.includes(extname(file))) {
    throw new UsageError(`"${path}" is not a module`, `name a file that ends with ${ENDINGS.join(', ')}`);
  }
  const { createJiti } = await partOfPackage(() => import('jiti'));
  const { import: load } = createJiti(file, {
    tsconfigPaths: true,
    jsx: { runtime: 'automatic' },
    interopDefault: false,
    // A cached module loads without Babel, 0.3 s sooner. jiti's default may be /tmp, where other users can write.
    fsCache: existsSync('node_modules') && resolve('node_modules/.cache/jiti'),
  });
  // A module may also start actors or timers, which fail later without a browser. Its exports are complete by then.
  const ignore = (error: unknown) =>
    void process.stderr.write(`${path} fails after it was loaded, which is ignored: ${reasonOf(error)}\n`);
  process.on('uncaughtException', ignore);
  try {
    const exported = { ...(await load<object>(file)) };
    await setTimeout(1);
    return exported;
  } catch (error) {
    throw explained(path, error);
  } finally {
    process.off('uncaughtException', ignore);
  }
}

/** Says in one line which file fails, and why. */
function explained(path: string, error: unknown): UsageError {
  if (isUsageError(error)) return new UsageError(`${path}: ${error.message}`, error.hint);
  const { message } = error instanceof Error ? error : new Error(String(error));
  const missing = /^Cannot find (?:module|package) '(.+?)'/.exec(message)?.[1];
  if (missing !== undefined) {
    const importer = /(?:imported from |^- )(\S.*)$/m.exec(message)?.[1] ?? path;
    return new UsageError(
      `${near(importer)} imports "${missing}", which was not found`,
      /^[./]/.test(missing) ? 'correct the import' : 'install that package in the project of the file',
    );
  }
  return new UsageError(
    `${path} cannot be loaded: ${reasonOf(error)}`,
    /^ParseError/.test(message) || error instanceof SyntaxError
      ? 'correct the syntax'
      : 'it must run in Node; if it needs a browser, see docs/charts.md',
  );
}

/** The message of an error on one line, with its place in the source. */
function reasonOf(error: unknown): string {
  const { message, stack = '' } = error instanceof Error ? error : new Error(String(error));
  const text = message.replace(/\s+/g, ' ').trim();
  const place = /\((?:file:\/\/)?(\/[^()]+:\d+:\d+)\)|at (?:file:\/\/)?(\/.+:\d+:\d+)$/m.exec(stack);
  const at = place?.[1] ?? place?.[2];
  return at === undefined || text.includes(at) ? text : `${text} (${near(at)})`;
}

/** The path from the working directory, if the file is inside it. */
function near(file: string): string {
  const path = relative('.', file);
  return path.startsWith('..') ? file : path;
}
