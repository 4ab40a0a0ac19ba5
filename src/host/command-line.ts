import { type ParseArgsConfig, parseArgs } from 'node:util';
import { UsageError } from '../util/usage.ts';

export { inWords, isUsageError, numberOption, oneOf, UsageError } from '../util/usage.ts';

type Options = NonNullable<ParseArgsConfig['options']>;
type Values<T extends Options> = ReturnType<typeof parseArgs<{ options: T; strict: true }>>['values'];

/**
 * Parses a command's options strictly.
 * @param elsewhere options that are only allowed with another option, and that other option, such as
 * `--workload lww-kv`
 * @throws UsageError on an unknown option, a missing value or an unexpected argument
 */
export function parseOptions<const T extends Options>(
  command: string,
  args: readonly string[],
  options: T,
  elsewhere: { readonly [name: string]: string } = {},
): Values<T> {
  return explaining(
    command,
    () => parseArgs({ args: bindNegatives(args), options, strict: true }).values,
    elsewhere,
  );
}

/**
 * Parses a command's options strictly, and the names between them.
 * @throws UsageError on an unknown option or a missing value
 */
export function parseOptionsAndNames<const T extends Options>(
  command: string,
  args: readonly string[],
  options: T,
): { readonly values: Values<T>; readonly names: readonly string[] } {
  const { values, positionals } = explaining(command, () =>
    parseArgs({ args: bindNegatives(args), options, strict: true, allowPositionals: true }),
  );
  for (const name of positionals) refuseTypographic(name);
  return { values, names: positionals };
}

const DASHES: { readonly [dash: string]: string } = {
  '\u2010': 'a typographic hyphen',
  '\u2011': 'a non-breaking hyphen',
  '\u2012': 'a figure dash',
  '\u2013': 'an en dash',
  '\u2014': 'an em dash',
  '\u2212': 'a minus sign',
};

/** Web pages and word processors replace hyphens by dashes that look the same in a terminal. */
function refuseTypographic(arg: string): void {
  const [name = ''] = arg.split('=');
  const dash = [...name].find((letter) => letter in DASHES);
  const plain = [...name].map((letter) => (letter in DASHES ? '-' : letter)).join('');
  if (dash === undefined || !plain.startsWith('-')) return;
  const option = plain.replace(/^-+(?=..)/, '--');
  const code = `U+${dash.charCodeAt(0).toString(16).toUpperCase()}`;
  throw new UsageError(
    `"${arg}" has ${DASHES[dash]} (${code}) in place of a hyphen`,
    `type it again: ${option}`,
  );
}

/** Turns `--offset -5` into `--offset=-5`. No option is named by a number, so `-5` must be a value. */
function bindNegatives(args: readonly string[]): string[] {
  const bound: string[] = [];
  for (const arg of args) {
    const before = bound.at(-1);
    if (/^-[.\d]/.test(arg) && before !== undefined && /^--[^=]+$/.test(before)) {
      bound[bound.length - 1] = `${before}=${arg}`;
    } else bound.push(arg);
  }
  return bound;
}

function explaining<T>(
  command: string,
  parse: () => T,
  elsewhere: { readonly [name: string]: string } = {},
): T {
  try {
    return parse();
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const name = /'(?:-\w, )?(.*?)(?: <value>)?'/.exec(message)?.[1] ?? '';
    refuseTypographic(name);
    const needed = elsewhere[name];
    if (code === 'ERR_PARSE_ARGS_UNKNOWN_OPTION' && needed !== undefined) {
      throw new UsageError(`${name} needs ${needed}`, `add that, or leave out ${name}`);
    }
    throw new UsageError(inOurWords(error, name), `try: npx actorum ${command} --help`);
  }
}

/** Rewrites an error of `parseArgs`. Its own messages continue with advice about `--` that does not apply here. */
function inOurWords(error: unknown, name: string): string {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === 'ERR_PARSE_ARGS_UNKNOWN_OPTION') return `there is no option ${name}`;
  if (code === 'ERR_PARSE_ARGS_UNEXPECTED_POSITIONAL') return `unexpected argument "${name}"`;
  if (code !== 'ERR_PARSE_ARGS_INVALID_OPTION_VALUE') return message.split('\n')[0] as string;
  return message.includes('does not take') ? `${name} takes no value` : `${name} needs a value`;
}

/**
 * Loads or uses a part of the package that is not in the executable file.
 * @throws UsageError when that part is missing, because only the executable file was copied
 */
export async function partOfPackage<T>(use: () => Promise<T>): Promise<T> {
  try {
    return await use();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    const { message } = error as Error;
    const missing = /'(.+?)'/.exec(message)?.[1] ?? message;
    throw new UsageError(
      `${missing} is not installed, and this command needs it`,
      'run actorum from its whole package (npx actorum), not from a copied file',
    );
  }
}

const WRITE_FAILURES: { readonly [code: string]: string } = {
  EISDIR: 'it is a directory',
  ENOENT: 'its folder does not exist',
  ENOTDIR: 'part of its path is a file',
  EEXIST: 'part of its path is a file',
  EACCES: 'this user may not write there',
  EPERM: 'this user may not write there',
  EROFS: 'its file system is read-only',
  ENOSPC: 'the device is full',
};

/** The error for a file or directory that an option names and that cannot be written. */
export function unwritable(
  option: string,
  path: string,
  error: unknown,
  kind: 'file' | 'directory' = 'file',
): UsageError {
  const { code, message } = error as NodeJS.ErrnoException;
  const reason = WRITE_FAILURES[code ?? ''] ?? message;
  return new UsageError(`${option} is "${path}", which cannot be written: ${reason}`, `name another ${kind}`);
}
