import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseHTML } from 'linkedom';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { writeIndex } from '../../../src/tools/processes/results-directory.ts';
import { HOSTILE } from '../report/violated-run.ts';

let root = '';
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-index-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

test('the index lists the newest run first, also one with two modes and one without results', () => {
  const run = { valid: false, workload: HOSTILE, headlines: ['first', HOSTILE], command: HOSTILE };
  const results = [JSON.stringify(run), '{"valid":', JSON.stringify({ valid: true, runs: [run, run] })];
  for (const [index, text] of results.entries()) {
    const directory = join(root, `2026010${index + 1}T120000.000Z`);
    mkdirSync(directory);
    writeFileSync(join(directory, 'results.json'), text);
  }
  mkdirSync(join(root, 'notes'));
  const { document } = parseHTML(readFileSync(writeIndex(root) ?? '', 'utf8'));
  const verdicts = [...document.querySelectorAll('li b')].map(({ textContent }) => textContent);
  expect(verdicts).toEqual(['valid', 'no result', 'not valid']);
  expect(document.querySelector('img')).toBeNull();
});

test('an index.html that the user wrote is not overwritten', () => {
  writeFileSync(join(root, 'index.html'), 'mine');
  expect(writeIndex(root)).toBeNull();
  expect(readFileSync(join(root, 'index.html'), 'utf8')).toBe('mine');
});
