import { expect, it } from 'vitest';
import { isAlive, readStatFromPs } from '../../src/core/storage/files/data-directory.ts';
import { isInstalled } from '../support/programs.ts';

/**
 * On macOS, the directory of a killed node stayed locked while any other process had the node's pid.
 *
 * Cause: the start time of a process was read only from /proc.
 */

it.skipIf(!isInstalled('ps'))('the start time from ps distinguishes two processes with the same pid', () => {
  const stat = readStatFromPs(process.pid);
  expect(stat?.began).toMatch(/^\w{3} \w{3} \d+ [\d:]{8} \d{4}$/);
  const mark = { pid: process.pid, boot: null, began: stat?.began ?? null };
  expect(isAlive(mark, () => stat)).toBe(true);
  expect(isAlive({ ...mark, began: 'Thu Jan 1 00:00:00 1970' }, readStatFromPs)).toBe(false);
});
