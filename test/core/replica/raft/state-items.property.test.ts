import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { StateItems, walkItems } from '../../../../src/core/replica/raft/state-items.ts';
import { type DurableDisk, type Opened, openDisk } from '../../../../src/core/storage/durable-disk.ts';
import { kindRange } from '../../../../src/core/storage/keys.ts';
import { ChecksumCodec } from '../../../../src/core/storage/records.ts';
import { recover } from '../../../../src/core/storage/recovery.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { inspect } from '../../../../src/tools/cli/disk-inspection.ts';
import { CrashEngine } from '../../../support/crash-engine.ts';
import { MORE, SOAK } from '../../../support/more.ts';

/**
 * The items on a real disk, beside a map. The node crashes anywhere, and starts without searching its state, as with
 * millions of items. So reads, checkpoints and the scrubber all meet the leftovers of earlier crashes.
 */

const codec = new ChecksumCodec();
/** Names above 1,900 bytes are stored by their hashes. */
const PREFIXES = [
  'a/',
  'a/b',
  'b/\0',
  'b/\uffff',
  `c/${'x'.repeat(1817)}`,
  `c/${'x'.repeat(1898)}`,
  `c/${'€'.repeat(700)}`,
];
type Model = Map<string, Json>;

const sorted = (model: Model, prefix: string, after: string | null) =>
  [...model]
    .filter(([name]) => name.startsWith(prefix) && (after === null || name > prefix + after))
    .sort(([a], [b]) => (a < b ? -1 : 1));

class Node {
  engine = new CrashEngine();
  disk!: DurableDisk<Uint8Array>;
  items!: StateItems;
  model: Model = new Map();
  /** The model at each checkpoint, by its index. */
  readonly #checkpoints = new Map<number, Model>();
  #last = 0;
  isWriting = false;

  start(): void {
    const found = recover(this.engine, codec, -1);
    openDisk(this.engine, codec, found, { identity: { node: 'n', cluster: ['n'] }, nowMs: 0 }, (opened) => {
      this.disk = (opened as Opened<Uint8Array>).disk;
    });
    this.engine.complete();
    // A cache of a few items, or of all.
    this.items = new StateItems(this.#last % 2 === 0 ? 2000 : 1e6);
    const reader = this.disk.openSnapshot();
    if (reader !== null) this.items.reset(reader);
    this.model = new Map(this.#checkpoints.get(reader?.checkpoint.index ?? 0));
    this.#last = found.superblock?.last ?? 0;
    this.isWriting = false;
  }

  checkpoint(): void {
    const index = ++this.#last;
    const entries = [{ term: 1, op: null, origin: null, number: 0, bytes: 0 }];
    this.disk.write({ type: 'persist', hardState: null, log: { from: index, entries } });
    this.disk.sync(() => {});
    this.#checkpoints.set(index, new Map(this.model));
    this.isWriting = true;
    this.disk.checkpoint(
      { index, term: 1, membership: membershipOf(['n']) },
      this.items.takeChanges(),
      () => {
        this.items.switchToCheckpoint(this.disk.openSnapshot()!);
        this.isWriting = false;
      },
    );
  }
}

it.each(Array.from({ length: MORE }, (_, seed) => seed))(
  'state items behave like a sorted map, with seed %i',
  (seed) => {
    const prng = new Prng(seed);
    const node = new Node();
    node.start();
    const name = () => prng.pick(PREFIXES) + prng.below(60);
    let frozen: { items: ReturnType<StateItems['freeze']>; model: Model } | null = null;
    for (let round = 0; round < (SOAK ? 150 : 60); round += 1) {
      const { items, model, engine, disk } = node;
      for (let left = prng.pick([0, 5, 300]); left > 0; left -= 1) {
        const [one, value] = [name(), prng.chance(0.4) ? undefined : prng.below(1e6)];
        const read = items[prng.pick(['get', 'peek'] as const)](one);
        if (read !== model.get(one)) expect.fail(`${one.slice(-20)} is stale in round ${round}`);
        if (value === undefined) model.delete(one);
        const options = { asText: prng.chance(0.5), isCached: prng.chance(0.5) };
        if (value !== undefined && !model.has(one) && prng.chance(0.5)) items.add(one, value, options);
        else items.set(one, value, options);
        if (value !== undefined) model.set(one, value);
      }
      const [one, prefix, after] = [
        name(),
        prng.pick(['', 'c/', ...PREFIXES]),
        prng.pick([null, '', '3', '31']),
      ];
      expect(items.get(one)).toBe(model.get(one));
      const found = [...items.scanWithRemovals(prefix, after === null ? prefix : `${prefix}${after}\0`)];
      const existing = found.filter(([, value]) => value !== undefined);
      assert.deepEqual(existing, sorted(model, prefix, after));
      if (frozen === null) frozen = { items: items.freeze(), model: new Map(model) };
      else if (prng.chance(0.3)) {
        assert.deepEqual(
          [...walkItems(frozen.items, '')].filter(([, value]) => value !== undefined),
          sorted(frozen.model, '', null),
        );
        expect(frozen.items.get(one)).toBe(frozen.model.get(one));
        frozen.items.close();
        frozen = null;
      }
      if (!node.isWriting && prng.chance(0.6)) node.checkpoint();
      if (prng.chance(0.3)) expect(disk.scrub(prng.pick([20, 1000]))).toBeTypeOf('boolean');
      for (let left = prng.below(4); left > 0; left -= 1) engine.complete();
      if (!prng.chance(0.15)) continue;
      node.engine = engine.crashed(prng.below((engine.inFlight?.length ?? 0) + 1), prng.pick([null, 3]));
      node.start();
      frozen = null;
    }

    // In the end the scrubber leaves one record for each item.
    frozen?.items.close();
    while (node.disk.scrub(100) || node.engine.complete());
    node.checkpoint();
    while (node.engine.complete());
    const { corruption, superblock } = inspect(node.engine, codec);
    expect([corruption, superblock?.state.aborted]).toEqual([[], undefined]);
    expect([...node.engine.keys(kindRange('S').from, kindRange('S').to)]).toHaveLength(node.model.size);
  },
);

it('a corrupt record is reported by a read and by the scrubber', () => {
  const node = new Node();
  node.start();
  node.items.set('a', 1);
  node.checkpoint();
  while (node.engine.complete());
  const [[key, value] = []] = node.engine.range(kindRange('S').from, kindRange('S').to);
  node.engine.records.set(key!, value!.with(6, 0));
  node.start();
  const reported: unknown[] = [];
  node.items.onCorruption = (failure) => reported.push(failure);
  expect(() => node.items.get('a')).toThrow('state item "a"');
  expect([...reported, node.disk.scrub(10)]).toMatchObject([{ kind: 'corrupt' }, { kind: 'corrupt' }]);
});

it('garbage collection of state items waits while the engine is behind, and resumes without a further write', () => {
  const node = new Node();
  node.start();
  const engine = Object.assign(node.engine, { isBehind: true });
  let fire = () => {};
  node.disk.enablePacing({
    set(_name, _ms, callback) {
      fire = callback;
    },
    clear() {},
  });
  const countRecordsAtRest = () => {
    for (let turn = 0; turn < 20; turn += 1) {
      while (engine.complete());
      const due = fire;
      fire = () => {};
      due();
    }
    return [...engine.keys(kindRange('S').from, kindRange('S').to)].length;
  };
  for (const version of [1, 2]) {
    node.items.set('a', version);
    node.checkpoint();
    expect(countRecordsAtRest()).toBe(version);
  }
  engine.isBehind = false;
  expect(countRecordsAtRest()).toBe(1);
});
