import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { checkCounter } from '../../../src/tools/histories/index.ts';
import { Recorder } from './recorder.ts';

it('accepts exactly the sums of all acknowledged adds and any unknown ones', async () => {
  const add = fc.tuple(fc.integer({ min: -5, max: 4 }), fc.constantFrom('ok', 'fail', 'info'));
  const agrees = fc.property(
    fc.array(add, { maxLength: 8 }),
    fc.integer({ min: -9, max: 9 }),
    (adds, count) => {
      const recorder = new Recorder().whole(0, 'read', null, 'ok', { value: 999 });
      let sums = [0];
      for (const [process, [value, outcome]] of adds.entries()) {
        recorder.whole(process, 'add', null, outcome, { value });
        sums = sums.flatMap((sum) => ({ ok: [sum + value], fail: [sum], info: [sum, sum + value] })[outcome]);
      }
      expect(checkCounter(recorder.events).verdict).toBe('unknown');
      recorder.begin(9, 'final_read', null).end(9, 'ok', { value: count });
      expect(checkCounter(recorder.events).verdict).toBe(sums.includes(count) ? 'ok' : 'illegal');
    },
  );
  await fc.assert(agrees, { numRuns: 1000 });
});
