import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { Session } from 'node:inspector';
import { createRequire } from 'node:module';
import { isAbsolute } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Identifies the code that an executor has loaded: a hash of each file's content, keyed by the file's absolute path. */
export type CodeVersion = ReadonlyMap<string, string>;

/**
 * Matches the loader's own files, which are not part of the version. They are loaded only if the cache lacks a file,
 * so they differ from start to start.
 */
const LOADER_FILE_PATTERN = /[/\\]node_modules[/\\](esbuild|es-module-lexer|tsx)[/\\]/;
const PARALLEL_READS = 32;

/** Hashes all modules that this process has loaded. It uses the inspector, as Node.js has no API that lists ES modules. */
export function readLoadedVersion(): Promise<CodeVersion> {
  const files = new Set(Object.keys(createRequire(import.meta.url).cache).map(toPath));
  const session = new Session();
  session.connect();
  session.on('Debugger.scriptParsed', ({ params: { url } }) => files.add(toPath(url)));
  session.post('Debugger.enable');
  session.disconnect();
  return hashFiles([...files].filter((file) => isAbsolute(file) && !LOADER_FILE_PATTERN.test(file)));
}

/** A user's tsx may give a CommonJS file that an ES module imports a data URL, which ends with its path. */
function toPath(id: string): string {
  if (id.startsWith('file:')) return fileURLToPath(id);
  if (!id.startsWith('data:')) return id;
  return new URLSearchParams(id.slice(id.lastIndexOf('?'))).get('filePath') ?? id;
}

/**
 * Returns a file of `first` that other code has replaced in `later`, or undefined if both are the same version. A file
 * that only one of them has does not count as a difference, because a module may import more in the background.
 */
export function findReplacedFile(first: CodeVersion, later: CodeVersion): string | undefined {
  const edited = [...first].find(([file, hash]) => (later.get(file) ?? hash) !== hash);
  if (edited !== undefined) return edited[0];
  // A symbolic link to another release changes the paths, too, so no path matches. Treat it as a replacement if each
  // version has content that the other lacks.
  return findMissingContent(later, first) === undefined ? undefined : findMissingContent(first, later);
}

/** Returns a file of `version` that has changed on disk or is gone, or undefined if there is none. */
export async function findChangeOnDisk(version: CodeVersion): Promise<string | undefined> {
  return findMissingContent(version, await hashFiles([...version.keys()]));
}

/** Returns a file of `version` whose content is in no file of `other`. */
function findMissingContent(version: CodeVersion, other: CodeVersion): string | undefined {
  const hashes = new Set(other.values());
  return [...version].find(([, hash]) => !hashes.has(hash))?.[0];
}

/** Hashes the content of each file. Files that cannot be read are left out. */
async function hashFiles(files: readonly string[]): Promise<CodeVersion> {
  const hashes = new Map<string, string>();
  const remainingFiles = files.values();
  const read = async () => {
    for (const file of remainingFiles) {
      const content = await readFile(file).catch(() => null);
      if (content !== null) hashes.set(file, createHash('sha256').update(content).digest('base64'));
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_READS }, read));
  return hashes;
}
