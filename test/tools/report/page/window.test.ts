import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { within, zoomed } from '../../../../src/tools/report/page/window.ts';

const END = 5000;
const stretches = fc
  .tuple(
    fc.double({ min: -9000, max: 9000, noNaN: true }),
    fc.double({ min: 0.01, max: 20_000, noNaN: true }),
  )
  .map(([fromMs, length]) => ({ fromMs, toMs: fromMs + length }));

it('the visible range stays within the run and never becomes empty, for any sequence of actions', async () => {
  await fc.assert(
    fc.property(stretches, fc.double({ min: 0.01, max: 50, noNaN: true }), (range, factor) => {
      const start = within(range, END);
      for (const view of [start, zoomed(start, factor, (start.fromMs + start.toMs) / 2, END)]) {
        expect(view.fromMs).toBeGreaterThanOrEqual(0);
        expect(view.toMs).toBeLessThanOrEqual(END + 1e-6);
        expect(view.toMs - view.fromMs).toBeGreaterThan(1);
      }
    }),
  );
});

it('zooming in keeps the time under the pointer in place', () => {
  const view = zoomed({ fromMs: 1000, toMs: 2000 }, 0.5, 1250, END);
  expect(view).toEqual({ fromMs: 1125, toMs: 1625 });
});
