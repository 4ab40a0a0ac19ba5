import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';

type Tree = Map<string, Buffer | Tree>;

/**
 * Copies a data directory that this process has open, as a crash would leave it, but without its locks.
 *
 * The thread pool and LMDB still write, truncate and rename while the event loop is blocked, so `cpSync` is not safe
 * here. No new operation starts, though, so this function reads the directory until two readings are equal.
 */
export function copyAsAfterCrash(directory: string, copy: string): void {
  let previous: Tree | undefined;
  let latest = readTree(directory);
  while (!isDeepStrictEqual(previous, latest)) [previous, latest] = [latest, readTree(directory)];
  writeTree(copy, latest);
}

function readTree(directory: string): Tree {
  const tree: Tree = new Map();
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    if (/holder|^lock\.mdb$/.test(entry.name)) continue;
    const path = join(directory, entry.name);
    try {
      tree.set(entry.name, entry.isDirectory() ? readTree(path) : readFileSync(path));
    } catch (error) {
      // The entry was renamed or removed after the listing.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return tree;
}

function writeTree(directory: string, tree: Tree): void {
  mkdirSync(directory, { recursive: true });
  for (const [name, content] of tree) {
    if (content instanceof Map) writeTree(join(directory, name), content);
    else writeFileSync(join(directory, name), content);
  }
}
