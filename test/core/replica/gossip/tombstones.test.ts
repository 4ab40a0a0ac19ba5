import { describe, expect, it } from 'vitest';
import type { Content, LinkFields, MessageOf } from '../../../../machines/gossip/messages.ts';
import { Items } from '../../../../src/core/replica/gossip/items.ts';
import { Tombstones } from '../../../../src/core/replica/gossip/tombstones.ts';
import type { ActorStep } from '../../../../src/core/runtime/chart-actor.ts';
import { ReplicaCluster, type Sent } from '../../../support/replica-cluster.ts';
import { TombstoneWatch } from '../../../support/tombstone-watch.ts';

/** A cluster whose nodes know each other, with a record of all messages. */
function cluster(nodes: number, graceMs = 200) {
  const replicas = new ReplicaCluster({ nodes, seed: 1, graceMs });
  const watch = new TombstoneWatch(replicas);
  const sent: Sent[] = [];
  replicas.onSend = (one) => sent.push(one);
  replicas.run(1000);
  return { replicas, watch, sent };
}

function tombstones({ replicas }: ReturnType<typeof cluster>): readonly number[] {
  return replicas.names.map((name) => replicas.tombstones(name).length);
}

type Body = LinkFields & { readonly type: string };
const bodyOf = ({ text }: Sent): Body => JSON.parse(text) as Body;

describe('a tombstone', () => {
  it('is deleted on all nodes after its grace period, and not before', () => {
    const all = cluster(3, 2000);
    all.replicas.put('n1', 'x', 1);
    all.replicas.remove('n2', 'x');
    all.replicas.run(1900);
    expect(tombstones(all)).toEqual([1, 1, 1]);
    all.replicas.run(1500);
    expect(tombstones(all)).toEqual([0, 0, 0]);
    expect(all.watch.drops).toBe(3);
  });

  it('is also deleted in vv mode, and its event numbers are never reused', () => {
    for (const nodes of [1, 3]) {
      const all = cluster(nodes);
      const write = () =>
        all.replicas.request('n1', { type: 'vv_write', key: 'x', value: 1, context: [] }) as {
          readonly vc: readonly (readonly [string, number])[];
        };
      const first = write();
      const [actor, count] = write().vc[0]!;
      const context = [...first.vc, [actor, count] as const];
      all.replicas.request('n1', { type: 'vv_delete', key: 'x', context });
      all.replicas.run(3000);
      expect(tombstones(all)).toEqual(all.replicas.names.map(() => 0));
      const later = write().vc;
      expect(later).toHaveLength(1);
      expect(later[0]?.[1]).toBeGreaterThan(count);
    }
  });

  it("is kept while a node is unreachable, and then deletes that node's old value", () => {
    const all = cluster(3);
    all.replicas.put('n1', 'x', 1);
    all.replicas.run(500);
    all.replicas.cutOff('n3');
    all.replicas.remove('n1', 'x');
    all.replicas.run(30_000);
    expect(tombstones(all)).toEqual([1, 1, 0]);
    expect(all.replicas.holdings('n3')).toHaveLength(1);
    all.sent.length = 0;
    all.replicas.cut.clear();
    all.replicas.run(5000);
    expect(tombstones(all)).toEqual([0, 0, 0]);
    expect(all.replicas.names.flatMap((name) => all.replicas.holdings(name))).toEqual([]);
  });

  it('with a timestamp in the future is kept, and does not cause repeated messages', () => {
    const all = cluster(3);
    const entry = { ts: 8e12, deleted: true, value: null };
    all.replicas.request('n1', { type: 'kv_merge', entries: [['x', entry]] });
    all.replicas.run(5000);
    all.sent.length = 0;
    all.replicas.run(10_000);
    expect(tombstones(all)).toEqual([1, 1, 1]);
    expect(new Set(all.sent.map((one) => bodyOf(one).type))).toEqual(
      new Set(['gossip.compare', 'gossip.differ']),
    );
    expect(Math.max(...all.sent.map(({ text }) => text.length))).toBeLessThan(340);
  });

  it('is kept until its grace period has passed on the slowest clock', () => {
    const all = cluster(2);
    all.replicas.offsetsMs.set('n2', -4000);
    all.replicas.remove('n1', 'x');
    all.replicas.run(3500);
    expect(tombstones(all)).toEqual([1, 1]);
    all.replicas.run(3000);
    expect(tombstones(all)).toEqual([0, 0]);
  });

  it('is deleted by a single node after its grace period', () => {
    const alone = cluster(1, 500);
    alone.replicas.put('n1', 'x', 1);
    alone.replicas.remove('n1', 'x');
    alone.replicas.run(400);
    expect(tombstones(alone)).toEqual([1]);
    alone.replicas.run(400);
    expect(tombstones(alone)).toEqual([0]);
  });

  it('is kept by a single node if its event numbers could run out', () => {
    const alone = cluster(1, 100);
    const context = [['c1', 2 ** 41]] as const;
    alone.replicas.request('n1', { type: 'vv_delete', key: 'x', context });
    alone.replicas.run(5000);
    expect(tombstones(alone)).toEqual([1]);
  });

  it('is not undone by a message to an earlier incarnation of a node', () => {
    const all = cluster(3);
    all.replicas.put('n1', 'x', 'old');
    const push = all.sent.find((one) => one.dest === 'n2' && bodyOf(one).type === 'gossip.push')!;
    all.replicas.remove('n1', 'x');
    all.replicas.run(3000);
    expect(tombstones(all)).toEqual([0, 0, 0]);
    all.replicas.restart('n2');
    all.replicas.deliver(push);
    all.replicas.run(5000);
    expect(all.replicas.holdings('n2')).toEqual([]);
  });

  it('is not undone by a message from an earlier incarnation of a node', () => {
    const all = cluster(3);
    all.replicas.put('n1', 'x', 'old');
    const push = all.sent.find((one) => one.dest === 'n2' && bodyOf(one).type === 'gossip.push')!;
    all.replicas.restart('n1');
    all.replicas.run(1000);
    all.replicas.remove('n3', 'x');
    all.replicas.run(3000);
    expect(tombstones(all)).toEqual([0, 0, 0]);
    all.replicas.deliver(push);
    all.replicas.run(5000);
    expect(all.replicas.holdings('n2')).toEqual([]);
  });

  it('is deleted only after the current incarnation of every node has confirmed it, also after a restart', () => {
    const all = cluster(3, 1000);
    all.replicas.put('n1', 'x', 1);
    all.replicas.remove('n1', 'x');
    all.replicas.run(900);
    all.replicas.cutOff('n3');
    all.replicas.restart('n3');
    all.replicas.run(20_000);
    expect(tombstones(all)).toEqual([1, 1, 0]);
    all.replicas.cut.clear();
    all.replicas.run(5000);
    expect(tombstones(all)).toEqual([0, 0, 0]);
  });

  it('is deleted even on a node whose clock was set back during a restart', () => {
    const all = cluster(3);
    all.replicas.restart('n2', 50_000);
    all.replicas.run(2000);
    all.replicas.put('n2', 'x', 1);
    all.replicas.run(500);
    expect(all.replicas.holdings('n1')).toHaveLength(1);
    all.replicas.remove('n1', 'x');
    all.replicas.run(4000);
    expect(tombstones(all)).toEqual([0, 0, 0]);
  });
});

describe('an announcement that a tombstone can be deleted', () => {
  /** Sends a changed message of n1 to n2. Returns the replies of n2. */
  function tell(change: (told: MessageOf<'gossip.tell'>) => Partial<Content>) {
    const all = cluster(2, 300);
    all.replicas.remove('n1', 'x');
    let told: Sent | undefined;
    for (let i = 0; told === undefined && i < 200; i += 1) {
      all.replicas.run(10);
      told = all.sent.find((one) => one.src === 'n1' && bodyOf(one).type === 'gossip.tell');
    }
    const original = bodyOf(told!) as MessageOf<'gossip.tell'>;
    all.sent.length = 0;
    all.replicas.deliver({ ...told!, text: JSON.stringify({ ...original, ...change(original) }) });
    return all.sent
      .map((one) => bodyOf(one) as MessageOf<'gossip.told'>)
      .filter(({ type }) => type === 'gossip.told');
  }

  it('is accepted when the receiver has the same tombstone', () => {
    expect(tell(() => ({})).map(({ refused }) => refused)).toEqual([[]]);
  });

  it('is refused when the receiver has a different entry', () => {
    const other = tell(({ statements }) => ({
      statements: statements.map(([id, , stage]) => [id, '0123456789abcdef', stage] as const),
    }));
    expect(other.map(({ refused }) => refused)).toEqual([['l"x"']]);
  });

  it('is refused when the receiver has no entry, unless it must have deleted the tombstone already', () => {
    const said = (stage: 'expired' | 'stable') =>
      tell(({ statements }) => ({
        statements: statements.map(([, hash]) => ['l"y"', hash, stage] as const),
      })).map(({ refused }) => refused);
    expect(said('expired')).toEqual([['l"y"']]);
    expect(said('stable')).toEqual([[]]);
  });

  it('is ignored if it names incarnations that the receiver does not know', () => {
    expect(tell(({ view }) => ({ view: view.map((epoch) => epoch + 1) }))).toEqual([]);
  });
});

it('stale confirmations are ignored while many tombstones are reset over several sweeps', () => {
  const ids = Array.from({ length: 5000 }, (_, i) => `id${i}`);
  const last = ids.at(-1)!;
  const steps: ActorStep[] = [];
  const countRestarts = () => steps.filter(({ event }) => event.type === 'reset').length;
  const tombstones = new Tombstones({
    items: Object.assign(new Items(), { hash: () => 'same' }),
    graceMs: 0,
    nowMs: () => 0,
    mayDrop: () => true,
    onDrop() {},
    onStep: (step) => steps.push(step),
  });
  tombstones.setPeers(['n2', 'n3']);
  tombstones.handleStatements(
    'n2',
    ids.map((id) => [id, 'same', 'expired']),
  );
  tombstones.restartAll();
  expect(countRestarts()).toBeLessThan(ids.length);
  tombstones.handleStatements('n3', [[last, 'same', 'expired']]);
  expect(steps.at(-1)?.snapshot).toMatchObject({ context: { expired: ['n3'] } });
  while (tombstones.needsSweep) tombstones.sweep();
  expect(countRestarts()).toBe(ids.length);
});
