import { readFile, stat } from 'node:fs/promises';
import { decodeText } from '../../../core/util/index.ts';

/** The driver has a reader for this format, but takes the file only from the environment. */

type Login = {
  readonly host: string;
  readonly port: number;
  readonly database: string;
  readonly user: string;
};

/** `HOST:PORT:DATABASE:USER:PASSWORD`, in which a backslash escapes the next character. */
const ENTRY = new RegExp(`^(?!#)${Array(5).fill('((?:\\\\.|[^:\\\\])*)').join(':')}`);

/**
 * Returns the password of the first matching line of a password file. As in libpq, a file has no passwords if it is
 * missing, or if other users can access it.
 */
export async function findPassword(file: string, login: Login): Promise<string | undefined> {
  const stats = await stat(file).catch(() => null);
  if (!stats?.isFile() || (process.platform !== 'win32' && (stats.mode & 0o077) !== 0)) return undefined;
  const wanted = [login.host, String(login.port), login.database, login.user];
  const unescaped = (field = '') => field.replace(/\\(.)/g, '$1');
  for (const line of decodeText(await readFile(file)).split(/\r?\n/)) {
    const fields = ENTRY.exec(line)?.slice(1);
    if (fields && wanted.every((value, at) => fields[at] === '*' || unescaped(fields[at]) === value))
      return unescaped(fields[4]);
  }
  return undefined;
}
