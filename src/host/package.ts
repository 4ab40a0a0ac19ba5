import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { UsageError } from '../util/usage.ts';

/** The folder of the package that a file belongs to; the file's own folder if it is not in a package. */
export function packageRoot(file = fileURLToPath(import.meta.url)): string {
  for (let directory = dirname(file); directory !== dirname(directory); directory = dirname(directory)) {
    if (existsSync(join(directory, 'package.json'))) return directory;
  }
  return dirname(file);
}

/** The version of this package; `unknown` for a file that was copied out of its package. */
export function packageVersion(here?: string): string {
  const file = join(packageRoot(here), 'package.json');
  if (!existsSync(file)) return 'unknown';
  const text = readFileSync(file, 'utf8');
  return String((JSON.parse(text) as { version: unknown }).version);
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
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    const { message } = error as Error;
    const missing = /'(.+?)'/.exec(message)?.[1] ?? message;
    throw new UsageError(
      `${missing} is not installed, and this command needs it`,
      'run actorum from its whole package (npx actorum), not from a copied file',
    );
  }
}
