import { describe, expect, it } from 'vitest';
import { MODES, type Mode } from '../../../../machines/conflict-store/operations.ts';
import { eventOf, read } from '../../../../machines/register/versions.ts';
import { canonical, type Json } from '../../../../machines/util/json.ts';
import { soakOnly } from '../../../support/more.ts';
import { ReplicaCluster } from '../../../support/replica-cluster.ts';

/** Replicas with disks, under an operator who replaces, restores and removes them. */
class Operated extends ReplicaCluster {
  readonly #mode: Mode;

  constructor(mode: Mode, nodes = 3, grows = false) {
    super({ nodes, grows, seed: 1, syncMs: 2, graceMs: 200 });
    this.#mode = mode;
    this.run(1500);
  }

  /** Replaces the values that the node has, or deletes them. */
  change(node: string, key: string, value?: Json): void {
    const context = this.replica(node).versions(canonical(key)).map(eventOf);
    const kind = this.#mode === 'vv' ? 'vv' : 'kv';
    if (value === undefined) this.submit(node, 1, { type: `${kind}_delete`, key, context });
    else this.submit(node, 1, { type: `${kind}_write`, key, value, context });
    this.run(5);
  }

  /** The values of a key at each running node. */
  values(key: string): Json[][] {
    return this.running.map((node) => {
      const replica = this.replica(node);
      const entry = replica.entry(canonical(key));
      if (entry !== null) return entry.deleted ? [] : [entry.value];
      return read(replica.versions(canonical(key)))
        .map(({ value }) => value)
        .sort();
    });
  }

  restore(node: string, snapshot: ReturnType<Operated['snapshot']>, clockBackMs = 0): void {
    this.disk(node).replace(snapshot);
    this.restart(node, clockBackMs);
  }

  snapshot(node: string) {
    return this.disk(node).restored;
  }

  state(node: string): string {
    return this.replica(node).readiness.state;
  }

  awaitReady(node: string, step = () => this.run(1)): void {
    const endMs = this.schedule.nowMs + 20_000;
    while (this.state(node) !== 'ready' && this.schedule.nowMs < endMs) step();
    expect(this.state(node)).toBe('ready');
  }

  fill(count: number): void {
    for (let i = 0; i < count; i += 1) this.change('n1', `k${i}`, 'x'.repeat(20_000));
    this.run(300);
  }

  get allTombstones(): string[] {
    return this.running.flatMap((node) => this.tombstones(node));
  }
}

const everywhere = (...values: Json[]) => [values, values, values];

describe('an empty node', () => {
  it('is ready only when it has all keys, even if it crashes during the sync', () => {
    const cluster = new Operated('vv');
    cluster.fill(80);
    for (const node of cluster.names) {
      cluster.restore(node, null);
      while ([...(cluster.snapshot(node)?.items ?? [])].length === 0) cluster.run(1);
      expect(cluster.replica(node).readiness).toMatchObject({ state: 'syncing', total: 80 });
      cluster.cutOff(node);
      cluster.restart(node);
      cluster.run(10_000);
      expect(cluster.state(node)).toBe('waiting');
      cluster.cut.clear();
      cluster.awaitReady(node);
      expect([...(cluster.snapshot(node)?.items ?? [])]).toHaveLength(80);
    }
  });

  it('receives each value about once, and stays in contact with all peers meanwhile', () => {
    const cluster = new Operated('vv');
    cluster.fill(300);
    cluster.bandwidth = 900;
    let bytes = 0;
    cluster.onSend = ({ text }) => {
      bytes += text.length;
    };
    cluster.restore('n3', null);
    cluster.awaitReady('n3', () => {
      cluster.run(50);
      const contacts = cluster.names.flatMap((node) =>
        cluster.replica(node).peers.map(({ contact }) => contact),
      );
      expect(contacts).not.toContain('unreachable');
    });
    expect(cluster.replica('n3').size).toBe(300);
    expect(bytes).toBeLessThan(1.2 * 300 * 20_000);
  });

  it.each(['loses a message', 'is cut off', 'restarts', 'loses its disk'])(
    'gets all keys if a peer %s, at whichever step of the copy',
    (fault) => {
      const cluster = new Operated('vv');
      cluster.fill(28);
      const deliver = cluster.deliver.bind(cluster);
      for (let step = 1, steps = 1; step <= steps; step += 1) {
        cluster.restore('n3', null);
        cluster.change('n3', `own ${step}`, step);
        steps = 0;
        cluster.deliver = (sent) => {
          const isStep = sent.dest === 'n3' && sent.text.includes('gossip.differ');
          if (isStep) steps += 1;
          if (!isStep || steps !== step) deliver(sent);
          else if (fault === 'is cut off') cluster.cutOff(sent.src);
          else if (fault === 'restarts') cluster.restart(sent.src);
          else if (fault === 'loses its disk') cluster.restore(sent.src, null);
        };
        cluster.awaitReady('n3');
        expect([...cluster.replica('n3').names('vv')], `step ${step}`).toHaveLength(28 + step);
        cluster.deliver = deliver;
        cluster.cut.clear();
        cluster.run(2000);
        expect(cluster.values(`own ${step}`)).toEqual(everywhere(step));
      }
    },
  );

  it('does not become ready by syncing with another empty node', () => {
    const cluster = new Operated('vv');
    cluster.change('n3', 'k', 'a');
    cluster.cutOff('n3');
    cluster.restore('n1', null);
    cluster.restore('n2', null);
    cluster.run(10_000);
    expect(cluster.replica('n1').readiness).toEqual({ state: 'waiting', peers: ['n3'] });
    cluster.cut.clear();
    cluster.awaitReady('n1');
    cluster.awaitReady('n2');
    expect(cluster.values('k')).toEqual(everywhere('a'));
  });

  it('needs only one peer with data, and is then ready after a restart without peers', () => {
    const cluster = new Operated('vv');
    cluster.crash('n3');
    cluster.restore('n1', null);
    cluster.awaitReady('n1');
    cluster.crash('n2');
    cluster.restart('n1');
    cluster.awaitReady('n1');
  });

  it('gets a new epoch, even from a peer that has missed the previous replacement', () => {
    const cluster = new Operated('vv');
    cluster.cutOff('n3');
    cluster.restore('n1', null, 60_000);
    cluster.awaitReady('n1');
    const epochs = new Set<number>();
    cluster.onSend = ({ src, dest, text }) => {
      if (src === 'n2' && dest === 'n1') epochs.add((JSON.parse(text) as { to: number }).to);
    };
    cluster.run(500);
    cluster.cut.clear();
    cluster.cutOff('n2');
    cluster.restore('n1', null, 60_000);
    cluster.awaitReady('n1');
    cluster.cut.clear();
    cluster.run(1000);
    expect(epochs.size).toBe(2);
  });

  it('becomes ready although new writes fill every message of a comparison', () => {
    const cluster = new Operated('lww', 2);
    cluster.networkFaults = { ...cluster.networkFaults, delayMs: [20, 20] };
    cluster.restore('n2', null);
    let writes = 0;
    cluster.awaitReady('n2', () => {
      writes += 1;
      cluster.change('n1', `k${writes % 4}`, 'é'.repeat(45_000));
    });
  });
});

describe('a node that starts from an old copy of its directory', () => {
  it.each([0, 3_600_000])(
    'does not overwrite the writes that it has lost, with its clock %d ms back',
    (clockBackMs) => {
      const cluster = new Operated('vv');
      cluster.change('n1', 'k', '0');
      const snapshot = cluster.snapshot('n1');
      cluster.change('n1', 'k', 'a');
      for (const value of ['b', 'c']) {
        cluster.run(2000);
        cluster.cutOff('n1');
        cluster.restore('n1', snapshot, clockBackMs);
        // Its numbers pass those of the lost writes.
        for (let i = 0; i < 5; i += 1) cluster.change('n1', 'k', value);
        cluster.cut.clear();
      }
      cluster.run(2000);
      expect(cluster.values('k')).toEqual(everywhere('a', 'b', 'c'));
    },
  );

  describe.each(MODES)('in mode %s', (mode) => {
    it('resurrects no deleted key, not even on nodes that never had the key', () => {
      const cluster = new Operated(mode);
      for (const node of cluster.names) cluster.change(node, `of ${node}`, 'old');
      cluster.change('n2', 'kept', 'old');
      cluster.run(20);
      const snapshot = cluster.snapshot('n1');
      for (const node of cluster.names) cluster.change('n2', `of ${node}`);
      cluster.run(5000);
      expect(cluster.allTombstones).toEqual([]);
      for (const node of ['n2', 'n3']) {
        cluster.restore(node, null);
        cluster.awaitReady(node);
        cluster.restart(node);
      }
      cluster.cutOff('n1');
      cluster.restore('n1', snapshot);
      cluster.change('n1', 'new', 'alone');
      cluster.cut.clear();
      cluster.run(6000);
      for (const node of cluster.names) expect(cluster.values(`of ${node}`)).toEqual(everywhere());
      expect(cluster.values('kept')).toEqual(everywhere('old'));
      expect(cluster.values('new')).toEqual(everywhere('alone'));
      expect(cluster.allTombstones).toEqual([]);
      expect(cluster.notices.join()).toContain('n1 had values that were deleted earlier');
    });

    it('is ready only when it has dropped the deleted keys, even if pushes are lost', () => {
      const cluster = new Operated(mode, 2);
      cluster.change('n1', 'k', 'old');
      const snapshot = cluster.snapshot('n1');
      cluster.change('n1', 'k');
      cluster.run(5000);
      const deliver = cluster.deliver.bind(cluster);
      cluster.deliver = (sent) => {
        if (!sent.text.includes('gossip.push')) deliver(sent);
      };
      cluster.restore('n1', snapshot);
      cluster.awaitReady('n1');
      cluster.restore('n2', null);
      cluster.run(2000);
      expect(cluster.values('k')).toEqual([[], []]);
    });

    it('replicates a write that only the copy has', () => {
      const cluster = new Operated(mode);
      cluster.cutOff('n1');
      cluster.change('n1', 'rare', 'a');
      cluster.run(20);
      const snapshot = cluster.snapshot('n1');
      cluster.restore('n1', null);
      cluster.cut.clear();
      cluster.change('n1', 'other');
      cluster.run(6000);
      cluster.restore('n1', snapshot);
      cluster.run(3000);
      expect(cluster.values('rare')).toEqual(everywhere('a'));
      expect(cluster.notices.join().includes('older than a removed tombstone')).toBe(mode === 'lww');
    });
  });
});

it.each<readonly [string, number]>([
  ['cut off', 100],
  ['connected', 100],
  ...soakOnly(['cut off', 1000] as const, ['connected', 1000] as const),
])('keeps vectors short while a node that is %s restarts %d times', (link, restarts) => {
  const cluster = new Operated('vv');
  cluster.change('n1', 'k', 0);
  cluster.run(100);
  if (link === 'cut off') cluster.cutOff('n1');
  for (let i = 1; i <= restarts; i += 1) {
    cluster.restart('n1');
    cluster.change('n1', 'k', i);
    if (link === 'connected') cluster.awaitReady('n1');
    expect(
      cluster
        .replica('n1')
        .versions('"k"')
        .map(({ version }) => version?.vc.length),
    ).toEqual([2]);
  }
  cluster.cut.clear();
  cluster.run(2000);
  expect(cluster.values('k')).toEqual(everywhere(restarts));
  expect(cluster.snapshot('n2')?.counters.clock).toHaveLength(1);
});

it('a node keeps a version from an earlier incarnation as a sibling of a blind write', () => {
  const cluster = new Operated('vv');
  cluster.change('n1', 'k', 'a');
  cluster.restart('n1');
  cluster.submit('n1', 1, { type: 'vv_write', key: 'k', value: 'b', context: [] });
  cluster.run(2000);
  expect(cluster.values('k')).toEqual(everywhere('a', 'b'));
});

it.each(MODES)(
  'purges tombstones without waiting for a removed node, which can still rejoin (%s)',
  (mode) => {
    const cluster = new Operated(mode);
    // The peers get the write in a push, and no sync follows.
    cluster.change('n3', 'deleted', 'a');
    cluster.run(3);
    cluster.cutOff('n3');
    cluster.change('n3', 'unreplicated', 'b');
    cluster.crash('n3');
    cluster.change('n1', 'deleted');
    cluster.run(5000);
    expect(cluster.allTombstones).toHaveLength(2);
    cluster.replica('n1').metadata.setMember('n3', false);
    cluster.run(5000);
    expect(cluster.allTombstones).toEqual([]);

    cluster.cut.clear();
    cluster.start('n3');
    cluster.run(5000);
    expect(cluster.state('n3')).toBe('outside');
    expect(cluster.values('unreplicated')).toEqual(everywhere('b'));
    cluster.change('n1', 'later', 'c');
    cluster.replica('n2').metadata.setMember('n3', true);
    cluster.awaitReady('n3');
    expect(cluster.values('later')).toEqual(everywhere('c'));
    cluster.run(5000);
    expect(cluster.values('deleted')).toEqual(everywhere());
    expect(cluster.allTombstones).toEqual([]);
  },
);

it('a node exchanges no keys with a node whose directory belongs to another cluster', () => {
  const cluster = new Operated('vv');
  cluster.change('n3', 'foreign', 'a');
  const snapshot = cluster.snapshot('n3');
  for (const node of cluster.names) cluster.restore(node, null);
  cluster.change('n1', 'own', 'b');
  cluster.run(2000);
  cluster.restore('n3', snapshot);
  cluster.run(10_000);
  expect(cluster.names.map((node) => cluster.state(node))).toEqual(['ready', 'ready', 'foreign']);
  expect(cluster.values('foreign')).toEqual([[], [], ['a']]);
  expect(cluster.values('own')).toEqual([['b'], ['b'], []]);
});

it('a node does not treat a missed write as deleted because a later push has arrived', () => {
  const cluster = new Operated('vv');
  cluster.cutOff('n1');
  cluster.change('n1', 'missed', 'a');
  cluster.run(10);
  cluster.cut.clear();
  cluster.change('n1', 'pushed', 'b');
  cluster.run(2000);
  expect(cluster.values('missed')).toEqual(everywhere('a'));
});

it('a single node keeps its keys if a push reaches its first peer before the sync', () => {
  const cluster = new Operated('vv', 2, true);
  cluster.networkFaults = { ...cluster.networkFaults, delayMs: [10, 10] };
  cluster.change('n1', 'old', 'a');
  cluster.start('n2');
  cluster.run(1000);
  cluster.replica('n1').metadata.setMember('n2', true);
  cluster.change('n1', 'new', 'b');
  cluster.run(3000);
  expect(cluster.values('old')).toEqual([['a'], ['a']]);
});

describe.each(MODES)('a full node in mode %s', (mode) => {
  it('takes deletions, hands over its own writes, and gets the declined ones later', () => {
    const cluster = new Operated(mode);
    cluster.change('n1', 'deleted', 'a');
    cluster.run(100);
    cluster.cutOff('n3');
    cluster.change('n3', 'own', 'b');
    cluster.change('n1', 'deleted');
    cluster.run(20);
    cluster.full.add('n3');
    cluster.change('n1', 'missed', 'c');
    cluster.run(20);
    cluster.cut.clear();
    cluster.change('n2', 'pushed', 'd');
    cluster.run(10_000);
    expect(cluster.values('deleted')).toEqual(everywhere());
    expect(cluster.values('own')).toEqual(everywhere('b'));
    expect(cluster.values('pushed')).toEqual([['d'], ['d'], []]);
    cluster.full.clear();
    cluster.run(3000);
    expect(cluster.values('missed')).toEqual(everywhere('c'));
    expect(cluster.values('pushed')).toEqual(everywhere('d'));
  });

  it('lets its peers restart, and does not ask for the declined values in a loop', () => {
    const cluster = new Operated(mode);
    cluster.full.add('n3');
    cluster.change('n1', 'k', 'declined');
    cluster.restart('n1');
    cluster.awaitReady('n1');
    cluster.restart('n3');
    let transfers = 0;
    cluster.onSend = ({ text }) => {
      if (text.includes('declined')) transfers += 1;
    };
    cluster.run(4000);
    expect(cluster.state('n3')).toBe('syncing');
    expect(transfers).toBeLessThan(50);
  });
});

it('a node measures the lag of each peer, and takes no delay for clock skew', () => {
  const cluster = new Operated('lww');
  cluster.networkFaults = { ...cluster.networkFaults, delayMs: [20, 80] };
  cluster.offsetsMs.set('n3', 10_000);
  cluster.run(3000);
  cluster.cutOff('n3');
  cluster.run(8000);
  const [n2, n3] = cluster.replica('n1').peers;
  expect(n2?.clockSkewMs).toBe(0);
  expect(n2?.lagMs).toBeLessThan(500);
  expect(n3?.clockSkewMs).toBeCloseTo(10_000, -3);
  expect(n3?.lagMs).toBeCloseTo(8000, -3);
});
