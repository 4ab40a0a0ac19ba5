import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { MUTANTS } from '../../scripts/mutants.list.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const read = (file: string) => readFileSync(join(ROOT, file), 'utf8');

/**
 * A change of a line that a mutant modifies fails this test at once, not only at the next run of all mutants.
 */
describe('the list of mutants', () => {
  for (const { name, file, search, replace, test, title } of MUTANTS) {
    it(`matches the sources: ${name}`, () => {
      expect(read(file).split(search).length - 1, `${search} in ${file}`).toBe(1);
      expect(replace).not.toBe(search);
      expect(existsSync(join(ROOT, test)), test).toBe(true);
      expect(read(test)).toContain(title);
    });
  }

  it('gives every mutant a unique name', () => {
    expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
  });
});
