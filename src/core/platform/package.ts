import { createHash } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { UsageError } from '../util/usage.ts';

/** The folder of the package that a file belongs to; the file's own folder if it is not in a package. */
export function packageRoot(file = fileURLToPath(import.meta.url)): string {
  for (let directory = dirname(file); directory !== dirname(directory); directory = dirname(directory)) {
    if (existsSync(join(directory, 'package.json'))) return directory;
  }
  return dirname(file);
}

/** The version of this package; `unknown` for a file that was copied out of its package. */
export function packageVersion(): string {
  const file = join(packageRoot(), 'package.json');
  if (!existsSync(file)) return 'unknown';
  const text = readFileSync(file, 'utf8');
  return String((fromJson(text) as { version: unknown }).version);
}

let ownFiles: readonly string[] | undefined;

/** Whether a file belongs neither to an installed package nor to the build of Actorum, which may be linked or copied. */
export function isUsersFile(file: string): boolean {
  ownFiles ??= [fileURLToPath(import.meta.url), join(packageRoot(), 'dist/')];
  return !/[/\\]node_modules[/\\]/.test(file) && !ownFiles.some((own) => file.startsWith(own));
}

/** A source file at the time of the build. */
type Fingerprint = { readonly file: string; readonly modifiedMs: number; readonly hash: string };

/**
 * Finds a source file that was edited after the running build was made. Only the build of a clone has the list of its
 * sources, so an installed package checks nothing.
 * @returns its path within the clone
 */
export function findEditedSource(): string | undefined {
  const dist = dirname(fileURLToPath(import.meta.url));
  const list = join(dist, 'sources.json');
  if (basename(dist) !== 'dist' || !existsSync(list)) return undefined;
  const isEdited = ({ file, modifiedMs, hash }: Fingerprint) => {
    const path = `${dist}/../${file}`;
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats === undefined || stats.mtimeMs === modifiedMs) return false;
    // A copy or a checkout changes the time, too.
    return createHash('sha1').update(readFileSync(path)).digest('base64') !== hash;
  };
  return (fromJson(readFileSync(list, 'utf8')) as Fingerprint[]).find(isEdited)?.file;
}

/** The built page of `actorum play`. It has the same simulator as the built commands. */
export function playPageFile(): string {
  return join(packageRoot(), 'dist/play/index.html');
}

/** A built module that runs in a process or thread of its own, such as `executor`. */
export function builtModuleFile(name: string): string {
  return join(packageRoot(), `dist/${name}.js`);
}

/** The built page of the console, compressed with gzip. */
export function consolePageFile(): string {
  return join(packageRoot(), 'dist/console.html.gz');
}

/**
 * Loads or uses a part of the package that is not in the executable file.
 * @throws UsageError when that part is missing, because only the executable file was copied
 */
export async function partOfPackage<T>(use: () => Promise<T>): Promise<T> {
  try {
    return await use();
  } catch (error) {
    if (!/^(ERR_)?MODULE_NOT_FOUND$/.test(String((error as NodeJS.ErrnoException).code))) throw error;
    const { message } = error as Error;
    const missing = /'(.+?)'/.exec(message)?.[1] ?? message;
    throw new UsageError(
      `${missing} is not installed, and this command needs it`,
      'run actorum from its whole package (npx actorum), not from a copied file',
    );
  }
}
