import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { identifyOwnProcess, lockDirectory } from '../../src/core/storage/files/data-directory.ts';

/**
 * Two processes could lock one data directory if a third released it at the same moment. A process locks a
 * directory by creating the file `holder.N` with the next free number. After a release the numbers begin
 * again, so two processes could each create a file with a different number, and both succeeded.
 *
 * Cause: a process chose its number from an earlier listing, and did not list the files again after it had
 * created its own.
 */

const between = vi.hoisted(() => ({ reads: [] as (() => void)[], links: [] as (() => void)[] }));

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  return {
    ...fs,
    readFileSync: (...args: Parameters<typeof fs.readFileSync>) => {
      if (/holder\.\d+$/.test(String(args[0]))) between.reads.shift()?.();
      return fs.readFileSync(...args);
    },
    linkSync: (...args: Parameters<typeof fs.linkSync>) => {
      between.links.shift()?.();
      return fs.linkSync(...args);
    },
  };
});

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'actorum-holders-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

/** Tries to lock the directory, and returns whether that succeeded. */
function takes(): boolean {
  try {
    lockDirectory(directory);
    return true;
  } catch (error) {
    expect(String(error)).toContain('is in use by process');
    return false;
  }
}

it('only one of two processes locks a directory that is released while both try', () => {
  between.reads.push(lockDirectory(directory));
  between.links.push(() => {
    // The other process finds no file, and creates the first one.
    expect(readdirSync(directory).filter((name) => !name.endsWith('.new'))).toEqual([]);
    writeFileSync(join(directory, 'holder.1'), JSON.stringify(identifyOwnProcess()));
  });
  expect(takes()).toBe(false);
});

it('a process with an outdated listing does not lock a directory that another has locked since', () => {
  const dead = JSON.stringify({ ...identifyOwnProcess(), began: '0' });
  writeFileSync(join(directory, 'holder.1'), dead);
  between.links.push(() => {
    rmSync(join(directory, 'holder.1'));
    writeFileSync(join(directory, 'holder.3'), dead);
    writeFileSync(join(directory, 'holder.4'), JSON.stringify(identifyOwnProcess()));
  });
  expect(takes()).toBe(false);
  expect(readdirSync(directory).sort()).toEqual(['holder.3', 'holder.4']);
  expect(readFileSync(join(directory, 'holder.4'), 'utf8')).toBe(JSON.stringify(identifyOwnProcess()));
});
