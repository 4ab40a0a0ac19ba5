/**
 * A test copied a data directory while the thread pool renamed a file in it. The copy threw inside a spy on `fsync`,
 * which then never called back, so the test hung.
 */

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { copyAsAfterCrash } from '../support/crash-copy.ts';

it.each([
  ['a', 'b'],
  ['b', 'a'],
])('a copy is consistent if %s replaces %s after the listing', (source, target) => {
  const root = fs.mkdtempSync(join(tmpdir(), 'actorum-crash-copy-'));
  const [directory, copy] = [join(root, 'node'), join(root, 'copy')];
  fs.mkdirSync(directory);
  fs.writeFileSync(join(directory, source), 'new');
  fs.writeFileSync(join(directory, target), 'old');
  const { readFileSync } = fs;
  const read = vi.spyOn(fs, 'readFileSync').mockImplementationOnce((path) => {
    const bytes = readFileSync(path);
    fs.renameSync(join(directory, source), join(directory, target));
    return bytes;
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    read.mockRestore();
    syncBuiltinESMExports();
    fs.rmSync(root, { recursive: true });
  });

  copyAsAfterCrash(directory, copy);

  expect(fs.readdirSync(copy)).toEqual([target]);
  expect(readFileSync(join(copy, target), 'utf8')).toBe('new');
});
