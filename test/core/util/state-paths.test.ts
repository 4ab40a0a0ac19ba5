import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { formatStatePath, parseStatePath } from '../../../src/core/util/state-paths.ts';

const key = fc.string({ unit: fc.constantFrom('a', '.', '\\', ' ', 'ü'), minLength: 1, maxLength: 4 });
const keys = fc.array(key, { minLength: 1, maxLength: 3 });

describe('state paths', () => {
  it('are parsed to the keys that were formatted', async () => {
    await fc.assert(
      fc.property(keys, (path) => void expect(parseStatePath(formatStatePath(path))).toEqual(path)),
    );
  });

  it('name the same state as in XState', async () => {
    await fc.assert(
      fc.property(keys, (path) => {
        const config = path.reduceRight((inner, name) => ({ initial: name, states: { [name]: inner } }), {});
        const machine = createMachine({ id: 'chart', ...config });
        expect(machine.getStateNodeById(`#chart.${formatStatePath(path)}`).path).toEqual(path);
      }),
    );
  });
});
