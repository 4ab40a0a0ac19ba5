import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { type Findings, isNothing } from '../../../../machines/gossip/messages.ts';
import {
  computeReply,
  MESSAGE_BYTES,
  startComparison,
} from '../../../../src/core/replica/gossip/anti-entropy.ts';
import { buildItemId, Items, serializeItem, unpackItem } from '../../../../src/core/replica/gossip/items.ts';
import { collidingIds } from '../../../support/colliding-ids.ts';
import { SOAK, soakOnly } from '../../../support/more.ts';

/**
 * A store with this number of keys. The keys in `changed` have a later entry, and those in `missing` have
 * none.
 */
function store(
  keys: number,
  changed: ReadonlySet<number> = new Set(),
  missing: ReadonlySet<number> = new Set(),
) {
  const items = new Items();
  for (let key = 0; key < keys; key += 1) {
    if (!missing.has(key)) items.set(`l"k${key}"`, `[${changed.has(key) ? 2 : 1},${key}]`);
  }
  return items;
}

/** Merges received items: for each key, the item with the later timestamp remains. @returns the number of new items */
function take(items: Items, { items: came }: Findings): number {
  let news = 0;
  for (const item of came.map(unpackItem)) {
    const id = buildItemId(item);
    const own = items.text(id);
    const text = serializeItem(item);
    if (own !== null && own >= text) continue;
    items.set(id, text);
    news += 1;
  }
  return news;
}

type Cost = { rounds: number; messages: number; bytes: number; largest: number; news: number };

/** Runs rounds of comparison until a round finds no difference. */
function repair(ours: Items, theirs: Items, limit = 100): Cost {
  const cost = { rounds: 0, messages: 0, bytes: 0, largest: 0, news: 0 };
  const send = (findings: Findings): Findings => {
    const text = JSON.stringify(findings);
    cost.messages += 1;
    cost.bytes += text.length;
    cost.largest = Math.max(cost.largest, text.length);
    return JSON.parse(text) as Findings;
  };
  for (let found = true; found;) {
    cost.rounds += 1;
    expect(cost.rounds).toBeLessThanOrEqual(limit);
    found = false;
    for (let asked = startComparison(ours); ;) {
      const question = send(asked);
      cost.news += take(theirs, question);
      const reply = send(computeReply(theirs, question, cost.rounds));
      cost.news += take(ours, reply);
      asked = computeReply(ours, reply, cost.rounds);
      if (!isNothing(reply)) found = true;
      if (isNothing(asked)) break;
    }
  }
  expect(ours.shared.digest('')).toBe(theirs.shared.digest(''));
  // `toEqual` is much slower for large maps.
  assert.deepEqual(new Map(ours.shared.entries()), new Map(theirs.shared.entries()));
  return cost;
}

function spread(count: number, among: number): ReadonlySet<number> {
  return new Set(Array.from({ length: count }, (_, i) => Math.floor((i * among) / count)));
}

describe('a comparison of two stores', () => {
  it.each([
    [1, 2 * MESSAGE_BYTES],
    [8, MESSAGE_BYTES / 2],
  ])('fetches %i later items, although their older versions of %i bytes fill each message', (keys, bytes) => {
    const ours = new Items();
    for (let key = 0; key < keys; key += 1) ours.set(`l"k${key}"`, `[0,"${'x'.repeat(bytes)}"]`);
    expect(repair(ours, store(keys), 20).news).toBe(keys);
  });

  it('needs the same number of bytes for equal stores of any size', () => {
    const costs = [0, 1, 30, 1000, ...soakOnly(20_000)].map((keys) => repair(store(keys), store(keys)));
    for (const { rounds, messages, bytes } of costs) {
      expect([rounds, messages]).toEqual([1, 2]);
      expect(bytes).toBeLessThan(200);
    }
    expect(new Set(costs.slice(1).map(({ bytes }) => bytes)).size).toBe(1);
  });

  it('needs bytes in proportion to the number of differences and the logarithm of the size', () => {
    const keys = SOAK ? 20_000 : 5000;
    for (const d of [1, 10, 100]) {
      const cost = repair(store(keys, spread(d, keys)), store(keys));
      expect(cost.news).toBe(d);
      const levels = Math.log(keys) / Math.log(16);
      expect(cost.bytes, `${d} of ${keys}`).toBeLessThan(d * (320 * levels + 1600) + 1000);
      expect(cost.messages).toBeLessThan(2 * levels + 8);
    }
  });

  if (SOAK)
    it('needs only slightly more bytes for many keys than for few', () => {
      const cost = (keys: number) => repair(store(keys, new Set([7])), store(keys)).bytes;
      expect(cost(32_000)).toBeLessThan(cost(500) * 4);
    });

  it('repairs both stores at once: changes on both sides, and keys that either side lacks', () => {
    const ours = store(3000, new Set([1, 2, 3]), new Set([10, 11]));
    const theirs = store(3000, new Set([3, 4, 5]), new Set([20, 21, 22]));
    const { news } = repair(ours, theirs);
    // Key 3 has the same change on both sides.
    expect(news).toBe(2 + 2 + 2 + 3);
  });

  it('fills an empty store, whichever side starts, in messages of limited size', () => {
    const keys = SOAK ? 40_000 : 16_000;
    for (const [ours, theirs] of [
      [store(keys), store(0)],
      [store(0), store(keys)],
    ] as const) {
      const { news, largest, bytes } = repair(ours, theirs);
      expect(news).toBe(keys);
      expect(largest).toBeLessThan(MESSAGE_BYTES * 1.1);
      expect(bytes).toBeGreaterThan(MESSAGE_BYTES * 1.1);
      expect(bytes).toBeLessThan(keys * 50);
    }
  });

  it('keeps messages within their limit when every key differs', () => {
    const everything = spread(8000, 8000);
    const { news, largest } = repair(store(8000, everything), store(8000));
    expect(news).toBe(8000);
    expect(largest).toBeLessThan(MESSAGE_BYTES * 1.1);
  });

  it('sends a value above the message limit in a separate message', () => {
    const [ours, theirs] = [store(10), store(10)];
    for (const key of ['a', 'b', 'c']) ours.set(`l"${key}"`, `[3,"${'x'.repeat(2 * MESSAGE_BYTES)}"]`);
    const { largest, rounds } = repair(ours, theirs);
    expect(largest).toBeLessThan(2.1 * MESSAGE_BYTES);
    expect(rounds).toBeGreaterThanOrEqual(3);
  });

  it('splits a hash list into several if many ids collide', () => {
    const { ids } = collidingIds(11);
    const [ours, theirs] = [store(100), store(100)];
    for (const [i, id] of ids.entries()) {
      ours.set(id, `[${i % 3 === 0 ? 2 : 1},0]`);
      theirs.set(id, `[${i % 5 === 0 ? 3 : 1},0]`);
    }
    const { largest } = repair(ours, theirs);
    expect(largest).toBeLessThan(MESSAGE_BYTES * 1.1);
  });

  it('neither sends nor requests excluded items, whatever the peer does', () => {
    const [ours, theirs] = [store(50), store(50)];
    ours.stopSync('l"k7"');
    for (const [first, second] of [
      [ours, theirs],
      [theirs, ours],
    ] as const) {
      let asked = startComparison(first);
      let speaker = second;
      while (!isNothing(asked)) {
        asked = computeReply(speaker, asked, 1);
        if (speaker === ours) expect([...asked.items.map(([id]) => id), ...asked.wants]).toEqual([]);
        speaker = speaker === ours ? theirs : ours;
      }
    }
    expect(ours.text('l"k7"')).toBe(theirs.text('l"k7"'));
    expect(ours.size).toBe(50);
  });
});
