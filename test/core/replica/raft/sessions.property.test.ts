import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Sessions } from '../../../../src/core/replica/raft/sessions.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 10 });

const CLIENTS = ['a', 'b', 'c', 'd', 'e'];
const shown = fc.array(fc.tuple(fc.constantFrom(...CLIENTS), fc.integer({ min: 1, max: 50 })), {
  maxLength: 60,
});

describe('sessions', () => {
  it('never return a token below the index that a client has seen, and are limited in number', async () => {
    await fc.assert(
      fc.property(shown, fc.nat({ max: 6 }), (replies, capacity) => {
        const sessions = new Sessions(capacity);
        const seen = new Map<string, number>();
        let highest = 0;
        for (const [client, index] of replies) {
          sessions.recordShownIndex(client, index);
          seen.set(client, Math.max(index, seen.get(client) ?? 0));
          highest = Math.max(highest, index);
          expect(sessions.size).toBeLessThanOrEqual(capacity);
          for (const one of CLIENTS) {
            expect(sessions.tokenOf(one)).toBeGreaterThanOrEqual(seen.get(one) ?? 0);
            expect(sessions.tokenOf(one)).toBeLessThanOrEqual(highest);
          }
        }
      }),
    );
  });

  it('have the exact token of each client while there is capacity for all', async () => {
    await fc.assert(
      fc.property(shown, (replies) => {
        const sessions = new Sessions(CLIENTS.length);
        const seen = new Map<string, number>();
        for (const [client, index] of replies) {
          sessions.recordShownIndex(client, index);
          seen.set(client, Math.max(index, seen.get(client) ?? 0));
          for (const one of CLIENTS) expect(sessions.tokenOf(one)).toBe(seen.get(one) ?? 0);
        }
        expect(sessions.size).toBe(seen.size);
      }),
    );
  });

  it('evict the least recently used client first', () => {
    const sessions = new Sessions(2);
    for (const [client, index] of [
      ['a', 9],
      ['b', 3],
      ['a', 4],
      ['c', 5],
    ] as const)
      sessions.recordShownIndex(client, index);
    expect(['a', 'b', 'c'].map((client) => sessions.tokenOf(client))).toEqual([9, 3, 5]);
    expect(sessions.tokenOf('never seen')).toBe(3);
  });

  it('evict in the order of the latest responses, whatever is read between them', async () => {
    await fc.assert(
      fc.property(shown, fc.nat({ max: 4 }), (replies, capacity) => {
        const sessions = new Sessions(capacity);
        const expected = new Map<string, number>();
        let evictedIndex = 0;
        for (const [client, index] of replies) {
          sessions.recordShownIndex(client, index);
          const token = Math.max(index, expected.get(client) ?? evictedIndex);
          expected.delete(client);
          expected.set(client, token);
          for (const [oldest, its] of [...expected].slice(0, Math.max(0, expected.size - capacity))) {
            expected.delete(oldest);
            evictedIndex = Math.max(evictedIndex, its);
          }
          expect(CLIENTS.map((one) => [sessions.hasSession(one), sessions.tokenOf(one)])).toEqual(
            CLIENTS.map((one) => [expected.has(one), expected.get(one) ?? evictedIndex]),
          );
        }
      }),
    );
  });

  it('store no token for a client with a very long name, and still return a safe one', () => {
    const sessions = new Sessions(10);
    const endless = 'c'.repeat(100_000);
    sessions.recordShownIndex(endless, 7);
    expect(sessions.size).toBe(0);
    expect(sessions.tokenOf(endless)).toBe(7);
  });
});
