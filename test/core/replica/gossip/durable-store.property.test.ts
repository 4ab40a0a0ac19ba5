import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { NodeOperation, NodeOutcome } from '../../../../machines/operations.ts';
import { compareEntries, type LwwEntry } from '../../../../machines/register/lww-entry.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { SOAK } from '../../../support/more.ts';
import { ReplicaCluster } from '../../../support/replica-cluster.ts';

// Nodes whose disks lose unsynced writes in a crash. A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 11, numRuns: SOAK ? 60 : 25 });

type Vector = readonly (readonly [string, number])[];
type Asked = { readonly node: string; readonly op: NodeOperation; readonly value: number | null };

/** The clients of a cluster, and the replies that they got. */
class Clients {
  readonly cluster: ReplicaCluster;
  readonly #prng: Prng;
  readonly #asked = new Map<number, Asked>();
  /** The value that each event in a reply has written, or null for a deletion. */
  readonly minted = new Map<string, number | null>();
  /** The events in the contexts of requests, which may have been replaced. */
  readonly covered = new Set<string>();
  /** Acknowledged writes: the event and the value with version vectors, and the entry with timestamps. */
  readonly versions: { readonly key: string; readonly event: string; readonly value: number }[] = [];
  readonly entries: { readonly key: string; readonly entry: LwwEntry }[] = [];
  /** The keys of all requested deletions with timestamps. */
  readonly deleted = new Set<string>();
  /** The latest timestamp of each node for each key. */
  readonly #lastTs = new Map<string, number>();
  #seen: Vector = [];

  constructor(cluster: ReplicaCluster, seed: number) {
    this.cluster = cluster;
    this.#prng = new Prng(seed);
    cluster.onAnswer = (node, { msgId, outcome }) => this.#told(node, msgId!, outcome);
  }

  ask(): void {
    const { running } = this.cluster;
    const node = running[this.#prng.below(running.length)];
    if (node === undefined) return;
    const msgId = this.#asked.size + 1;
    const asked = { node, ...this.#draw(msgId) };
    this.#asked.set(msgId, asked);
    if ('context' in asked.op)
      for (const [actor, count] of asked.op.context) this.#cover(asked.op.key as string, actor, count);
    if (asked.op.type === 'kv_delete') this.deleted.add(asked.op.key as string);
    this.cluster.submit(node, msgId, asked.op);
  }

  #draw(value: number): Pick<Asked, 'op' | 'value'> {
    const key = this.#prng.chance(0.7) ? 'x' : 'y';
    const context = this.#prng.chance(0.5) ? this.#seen : [];
    const kind = this.#prng.below(6);
    if (kind === 0) return { op: { type: 'kv_write', key, value, context: [] }, value };
    if (kind === 1) return { op: { type: 'kv_delete', key, context: [] }, value: null };
    if (kind === 2) return { op: { type: 'vv_delete', key, context }, value: null };
    if (kind === 3) return { op: { type: 'vv_read', key }, value: null };
    return { op: { type: 'vv_write', key, value, context }, value };
  }

  #cover(key: string, actor: string, count: number): void {
    this.covered.add(`${key} ${actor} ${count}`);
  }

  #told(node: string, msgId: number, outcome: NodeOutcome): void {
    const { op, value } = this.#asked.get(msgId)!;
    const key = 'key' in op ? (op.key as string) : '';
    if (outcome.type === 'siblings') this.#seen = outcome.values.flatMap(({ vc }) => vc);
    if (outcome.type === 'stamped') {
      expect(outcome.ts).toBeGreaterThan(this.#lastTs.get(`${node} ${key}`) ?? 0);
      this.#lastTs.set(`${node} ${key}`, outcome.ts);
      this.entries.push({ key, entry: { ts: outcome.ts, deleted: value === null, value } });
    }
    if (outcome.type !== 'versioned') return;
    const event = this.#ownEvent(outcome.vc, 'context' in op ? op.context : []);
    const name = `${key} ${event}`;
    expect([name, this.minted.has(name)]).toEqual([name, false]);
    this.minted.set(name, value);
    if (value !== null) this.versions.push({ key, event, value });
  }

  /** Returns the event that a write has added to its context. */
  #ownEvent(vc: Vector, context: Vector): string {
    const known = new Map(context);
    const [actor, count] = vc.find(([name, number]) => number > (known.get(name) ?? 0)) as [string, number];
    return `${actor} ${count}`;
  }
}

/**
 * Whether a context includes an event. A context with an event of an actor includes all earlier ones of that
 * actor.
 */
function isCovered({ covered }: Clients, key: string, event: string): boolean {
  const [actor, count] = event.split(' ') as [string, string];
  return [...covered].some((one) => {
    const [k, a, c] = one.split(' ') as [string, string, string];
    return k === key && a === actor && Number(c) >= Number(count);
  });
}

function check(clients: Clients): void {
  const { cluster } = clients;
  for (const name of cluster.names) {
    const alive = new Set<unknown>();
    for (const key of ['x', 'y']) {
      for (const { version } of cluster.replica(name).versions(JSON.stringify(key))) {
        if (version !== null) alive.add(`${key} ${version.value}`);
      }
    }
    for (const { key, event, value } of clients.versions) {
      if (!isCovered(clients, key, event)) expect([...alive]).toContain(`${key} ${value}`);
    }
    for (const { key, entry } of clients.entries) {
      const held = cluster.replica(name).entry(JSON.stringify(key));
      // The entry may have been deleted, and its tombstone removed.
      if (held === null) expect(clients.deleted.has(key)).toBe(true);
      else expect(compareEntries(held, entry)).toBeGreaterThanOrEqual(0);
    }
  }
}

const happening = fc.constantFrom(
  'ask',
  'ask',
  'ask',
  'ask',
  'run',
  'run',
  'crash',
  'crash all',
  'cut',
  'heal',
  'back',
);

describe('a conflict store with disks', () => {
  it.each([1, 3])(
    'loses no acknowledged write, whichever nodes crash, and uses no event twice: %s nodes',
    async (nodes) => {
      await fc.assert(
        fc.property(fc.array(happening, { minLength: 20, maxLength: 80 }), fc.nat(), (list, seed) => {
          const cluster = new ReplicaCluster({ nodes, seed, syncMs: 5, graceMs: 300 });
          const clients = new Clients(cluster, seed);
          const prng = new Prng(seed);
          const any = () => cluster.names[prng.below(nodes)]!;
          for (const what of list) {
            if (what === 'ask') clients.ask();
            if (what === 'run') cluster.run(prng.between(0, 200));
            if (what === 'crash') cluster.restart(any());
            if (what === 'crash all') for (const name of cluster.names) cluster.restart(name);
            if (what === 'cut') cluster.cutOff(any());
            if (what === 'heal') cluster.cut.clear();
            // The clock is set back, so earlier timestamps are in its future.
            if (what === 'back') cluster.offsetsMs.set(any(), -prng.between(0, 5000));
          }
          cluster.run(1000);
          cluster.cut.clear();
          for (const name of cluster.names) cluster.restart(name);
          expect(cluster.settle(20_000)).toBe(true);
          check(clients);
        }),
      );
    },
  );

  it('restores exactly the same data after a restart', () => {
    const cluster = new ReplicaCluster({ nodes: 3, seed: 1, syncMs: 2 });
    const clients = new Clients(cluster, 1);
    for (let i = 0; i < 60; i += 1) clients.ask();
    expect(cluster.settle(10_000)).toBe(true);
    cluster.run(100);
    const before = cluster.names.map((name) => cluster.replica(name).digest);
    for (const name of cluster.names) cluster.restart(name);
    expect(cluster.names.map((name) => cluster.replica(name).digest)).toEqual(before);
  });

  it('sends only durable data to its peers', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 12 }), fc.nat(), (asks, seed) => {
        const cluster = new ReplicaCluster({ nodes: 2, seed, syncMs: 50 });
        cluster.run(1000);
        const told = new Set<string>();
        cluster.onSend = ({ src, text }) => {
          if (src === 'n1') for (const [, value] of text.matchAll(/"value":"(w\d+)"/g)) told.add(value!);
        };
        for (let i = 0; i < asks; i += 1) {
          cluster.submit('n1', i, { type: 'vv_write', key: 'x', value: `w${i}`, context: [] });
          cluster.run(5);
        }
        // After its restart, n1 must still have every value that n2 received.
        cluster.crash('n2');
        cluster.restart('n1');
        const held = cluster
          .replica('n1')
          .versions('"x"')
          .map(({ version }) => version?.value);
        for (const value of told) expect(held).toContain(value);
      }),
    );
  });

  it('each start has a higher incarnation than all earlier ones, regardless of the clock and of peers', () => {
    const cluster = new ReplicaCluster({ nodes: 2, seed: 3, syncMs: 0 });
    const epochs: number[] = [];
    cluster.onSend = ({ src, text }) => {
      const { epoch } = JSON.parse(text) as { epoch: number };
      if (src === 'n1' && epochs.at(-1) !== epoch) epochs.push(epoch);
    };
    cluster.run(2000);
    cluster.crash('n2');
    for (const clockBackMs of [0, 1_000_000, 500_000]) {
      cluster.restart('n1', clockBackMs);
      cluster.run(2000);
    }
    expect(epochs).toHaveLength(4);
    expect(epochs).toEqual(epochs.toSorted((a, b) => a - b));
  });

  it('a removed tombstone does not return, and a single node continues with higher event numbers', () => {
    const cluster = new ReplicaCluster({ nodes: 1, seed: 3, syncMs: 0, graceMs: 0 });
    cluster.run(10);
    const vectors: unknown[] = [];
    cluster.onAnswer = (_node, { outcome }) => {
      if (outcome.type === 'versioned') vectors.push(outcome.vc);
    };
    const context = [['c1', 1]] as const;
    cluster.submit('n1', 1, { type: 'vv_write', key: 'x', value: 1, context: [] });
    cluster.submit('n1', 2, { type: 'vv_delete', key: 'x', context });
    cluster.run(3000);
    expect([...cluster.replica('n1').items()]).toEqual([]);
    cluster.restart('n1');
    expect([...cluster.replica('n1').items()]).toEqual([]);
    cluster.submit('n1', 3, { type: 'vv_write', key: 'x', value: 2, context: [] });
    cluster.run(10);
    expect(vectors).toEqual([[['c1', 1]], [['c1', 2]], [['c1', 3]]]);
  });

  it('a write gets a later timestamp than a removed tombstone of its key, even if the clock was set back', () => {
    const cluster = new ReplicaCluster({ nodes: 1, seed: 3, syncMs: 0, graceMs: 0 });
    const stamps: number[] = [];
    cluster.onAnswer = (_node, { outcome }) => {
      if (outcome.type === 'stamped') stamps.push(outcome.ts);
    };
    cluster.submit('n1', 1, { type: 'kv_delete', key: 'x', context: [] });
    cluster.run(3000);
    expect([...cluster.replica('n1').items()]).toEqual([]);
    cluster.offsetsMs.set('n1', -60_000);
    cluster.restart('n1');
    cluster.submit('n1', 2, { type: 'kv_write', key: 'x', value: 1, context: [] });
    cluster.run(10);
    expect(stamps).toHaveLength(2);
    expect(stamps[1]).toBeGreaterThan(stamps[0]!);
  });

  it('a tombstone restored from disk is eventually removed from all nodes', () => {
    const cluster = new ReplicaCluster({ nodes: 3, seed: 5, syncMs: 2, graceMs: 2000 });
    cluster.run(1000);
    cluster.submit('n1', 1, { type: 'kv_write', key: 'x', value: 1, context: [] });
    cluster.submit('n2', 2, { type: 'kv_delete', key: 'x', context: [] });
    cluster.run(300);
    for (const name of cluster.names) cluster.restart(name);
    expect(cluster.tombstones('n1')).toHaveLength(1);
    cluster.run(20_000);
    for (const name of cluster.names) expect([...cluster.replica(name).items()]).toEqual([]);
  });

  it('refuses requests with a definite error while too many wait for the disk', () => {
    const cluster = new ReplicaCluster({ nodes: 1, seed: 1, syncMs: 1000 });
    cluster.run(2000);
    const refused: unknown[] = [];
    cluster.onAnswer = (_node, { msgId, outcome }) => {
      if (outcome.type === 'error') refused.push([msgId, outcome.code]);
    };
    const reads = Array.from({ length: 9999 }, (_, i) => ({
      client: 'c1',
      msgId: i + 1,
      op: { type: 'kv_read', key: 'x' } as const,
      bytes: 60,
    }));
    cluster.submit('n1', 0, { type: 'kv_write', key: 'x', value: 'first', context: [] });
    cluster.replica('n1').submit(reads);
    const write = (msgId: number) =>
      cluster.submit('n1', msgId, { type: 'kv_write', key: 'x', value: msgId, context: [] });
    write(10_001);
    cluster.run(2000);
    expect(refused).toEqual([[10_001, 11]]);
    expect(cluster.replica('n1').entry('"x"')?.value).toBe('first');
    // After the sync, the node accepts requests again.
    write(10_002);
    cluster.run(2000);
    expect(refused).toHaveLength(1);
    expect(cluster.replica('n1').entry('"x"')?.value).toBe(10_002);
  });

  it('returns an indefinite error when its disk fails, and sends nothing afterwards', () => {
    const cluster = new ReplicaCluster({ nodes: 2, seed: 1, syncMs: 5 });
    cluster.run(1000);
    const answers: unknown[] = [];
    cluster.onAnswer = (_node, { msgId, outcome }) => answers.push([msgId, outcome]);
    const failures: unknown[] = [];
    cluster.replica('n1').failures.subscribe((failure) => failures.push(failure));
    const failure = { kind: 'full', text: 'no space is left' } as const;
    cluster.disk('n1').failure = failure;
    cluster.submit('n1', 1, { type: 'kv_write', key: 'x', value: 1, context: [] });
    cluster.submit('n1', 2, { type: 'kv_read', key: 'x' });
    let sent = 0;
    cluster.onSend = ({ src }) => {
      if (src === 'n1') sent += 1;
    };
    expect(answers).toEqual([]);
    cluster.run(5000);
    const unknown = { type: 'error', code: 13, text: 'no space is left' };
    expect(answers).toEqual([
      [1, unknown],
      [2, unknown],
    ]);
    expect(failures).toEqual([failure]);
    expect(sent).toBe(0);
  });
});
