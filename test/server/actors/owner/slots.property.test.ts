import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { SlotRequest, Source } from '../../../../src/server/actors/model/sources.ts';
import { Slots } from '../../../../src/server/actors/owner/slots.ts';
import { MORE } from '../../../support/more.ts';

const keyed = (concurrency: number): Source => ({ name: 'a', isPromise: true, isKeyed: true, concurrency });

it('keys stay within their limits, leave no slot unused, and wait for at most one turn of each other key', async () => {
  const action = fc.tuple(fc.constantFrom('add', 'add', 'end', 'cancel'), fc.nat(59));
  const property = fc.property(
    fc.integer({ min: 1, max: 4 }),
    fc.array(action, { size: 'large' }),
    (limit, actions) => {
      const [source, total] = [keyed(limit), 6];
      const slots = new Slots<SlotRequest>(total, () => Infinity);
      const [running, waiting]: [SlotRequest[], SlotRequest[]] = [[], []];
      const countRunning = (key: unknown) => running.filter((one) => one.concurrencyKey === key).length;
      const listEligible = () =>
        waiting.map((one) => one.concurrencyKey).filter((key) => countRunning(key) < limit);
      /** For each key that could start, the keys that have started since then. */
      const passedBy = new Map<unknown, unknown[]>();
      const start = (item: SlotRequest) => {
        const eligible = listEligible();
        for (const key of new Set(eligible)) {
          if (key === item.concurrencyKey) continue;
          expect(passedBy.get(key) ?? []).not.toContain(item.concurrencyKey);
          passedBy.set(key, [...(passedBy.get(key) ?? []), item.concurrencyKey]);
        }
        passedBy.delete(item.concurrencyKey);
        expect(waiting.find((one) => one.concurrencyKey === item.concurrencyKey)).toBe(item);
        running.push(...waiting.splice(waiting.indexOf(item), 1));
        expect(countRunning(item.concurrencyKey)).toBeLessThanOrEqual(limit);
      };
      for (const [timeMs, [what, n]] of actions.entries()) {
        if (what === 'add') {
          const item = { source, concurrencyKey: `${n % 5}` };
          waiting.push(item);
          if (slots.take(item)) start(item);
          else slots.enqueue(item, timeMs);
        } else if (what === 'end') for (const item of running.splice(n % 3, 1)) slots.release(item);
        else for (const item of waiting.splice(n % 6, 1)) slots.remove(item);
        for (const key of passedBy.keys()) if (!listEligible().includes(key as string)) passedBy.delete(key);
        for (let item = slots.next(() => true); item !== undefined; item = slots.next(() => true))
          start(item);
        const share = Math.max(limit, total / 2);
        expect(running.length).toBeLessThanOrEqual(share);
        if (running.length < share) expect(listEligible()).toEqual([]);
      }
    },
  );
  await fc.assert(property, { numRuns: 100 * MORE });
});

it('items that began to wait at the same time start in their order, also after cancellations', async () => {
  const property = fc.property(fc.array(fc.boolean(), { maxLength: 60, size: 'max' }), (cancellations) => {
    const source: Source = { name: 'a', isPromise: true };
    const slots = new Slots<SlotRequest & { id: number }>(1000, () => Infinity);
    const items = cancellations.map((_, id) => ({ source, id }));
    for (const item of items) slots.enqueue(item, 0);
    for (const item of items) if (cancellations[item.id]) slots.remove(item);
    const kept = items.filter(({ id }) => !cancellations[id]);
    expect(kept.map(() => slots.next(() => true))).toEqual(kept);
  });
  await fc.assert(property, { numRuns: 100 * MORE });
});
