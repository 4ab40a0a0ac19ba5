import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { rewrite } from './script.ts';

/** Each script runs again, and must give exactly the same replies at the same virtual times. */
const FOLDER = new URL('./', import.meta.url);
const UPDATES = process.env.UPDATE_GOLDEN === '1';
const HINT =
  'if this is as it should be: UPDATE_GOLDEN=1 npx vitest run test/core/maelstrom/golden, and read the diff';

describe('golden transcripts', () => {
  const files = readdirSync(FOLDER).filter((name) => name.endsWith('.txt'));
  it.each(files)('%s', (name) => {
    const file = new URL(name, FOLDER);
    const golden = readFileSync(file, 'utf8');
    const actual = rewrite(golden);
    if (UPDATES) writeFileSync(file, actual);
    else expect(actual, `${name} differs; ${HINT}`).toBe(golden);
  });

  it('a transcript fails if the output differs', () => {
    const script = 'cluster n1\nlead n1\n----\n  100 ms  n1 leads term 9\n';
    expect(rewrite(script)).not.toBe(script);
    expect(rewrite(script)).toContain('leads term 1');
  });

  it('a transcript with an unknown command is rejected', () => {
    expect(() => rewrite('cluster n1\n\nfly n1')).toThrow(/no command "fly n1"/);
  });
});
