import { describe, expect, it, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { ChangeHistory } from '../../../../src/server/stores/raft/change-history.ts';
import type { ClusterNode } from '../../../../src/server/stores/raft/node.ts';
import type { SimulatedHost } from '../../../../src/tools/simulator/host.ts';
import { RaftCluster } from './raft-cluster.ts';

/** A counter that adds `by`, and notes each node that runs its action. */
const counter = (by: number, note: () => void = () => {}) =>
  createMachine({
    context: { n: 0 },
    on: { ADD: { actions: [note, assign({ n: ({ context }) => context.n + by })] } },
  });
const ADD = { type: 'send', actor: 't', id: 'a', event: '{"type":"ADD"}' } as const;
const all = (n: number) => [1, 2, 3].map(() => ({ status: 'active', context: { n } }));

async function started(machineAt: ConstructorParameters<typeof RaftCluster>[0]): Promise<RaftCluster> {
  const cluster = new RaftCluster(machineAt);
  await cluster.run();
  return cluster;
}

it('a leader whose code does not load hands over leadership', async () => {
  const cluster = await started(() => counter(1));
  const { name, node } = cluster.leader;
  const core = node?.core as ClusterNode;
  vi.spyOn(core.executor, 'problem', 'get').mockReturnValue('the code does not load');
  await cluster.run();
  expect(cluster.leader.name).not.toBe(name);
  await cluster.send('a', 'ADD');
  expect(cluster.stored('a')).toMatchObject(all(1));
});

it('only the leader runs the machine, so other code on other nodes and a restart change nothing', async () => {
  const ran: string[] = [];
  const cluster = await started((node) => counter(Number(node[1]), () => ran.push(node)));
  const { leader } = cluster;
  await cluster.send(
    'a',
    'ADD',
    undefined,
    cluster.hosts.find((host) => host !== leader),
  );
  await cluster.restart();
  expect([ran, cluster.stored('a')]).toMatchObject([[leader.name], all(Number(leader.name[1]))]);
});

it('the log carries deltas of a large state, and the whole state only when they exceed its size', async () => {
  const machine = createMachine({
    context: { n: 0, text: 'long '.repeat(400) },
    on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  });
  const cluster = await started(() => machine);
  const wholeAt: number[] = [];
  let count = 0;
  cluster.leader.node?.applied.subscribe(({ entries }) => {
    for (const { op } of entries) {
      if (op?.type !== 'commit') continue;
      count += 1;
      if (JSON.stringify(op).length > 500) wholeAt.push(count);
    }
  });
  for (let burst = 0; burst < 10; burst += 1) {
    for (let event = 0; event < 10; event += 1) cluster.begin(ADD);
    await cluster.run(100);
  }
  await cluster.restart();
  expect([wholeAt, cluster.stored('a')]).toMatchObject([[1, 61], all(100)]);
});

it("a follower's change buffer has the steps of a large state, even after the actor is deleted", async () => {
  const text = 'long '.repeat(400);
  const machine = createMachine({
    context: { n: 0, text },
    on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  });
  const cluster = await started(() => machine);
  const follower = cluster.hosts.find((host) => host !== cluster.leader)?.node?.core as ClusterNode;
  const buffer = new ChangeHistory(0, 1_000_000);
  follower.actors.changes.subscribe((change) => change && buffer.add(change));
  for (let event = 0; event < 3; event += 1) cluster.begin(ADD);
  cluster.begin({ type: 'remove', actor: 't', id: 'a' });
  await cluster.run(100);
  const steps = Array.from(buffer.after(0), ({ value }) => JSON.parse(value as string));
  expect([cluster.stored('a'), steps.slice(0, 3)]).toMatchObject([
    [null, null, null],
    [1, 2, 3].map((n) => ({ context: { n, text } })),
  ]);
});

it('the change buffer counts the size of the delta base that a shortened state still references', async () => {
  const machine = createMachine({
    context: { text: 'long '.repeat(20_000) },
    on: { CUT: { actions: assign({ text: ({ context }) => context.text.slice(0, 1000) }) } },
  });
  const cluster = await started(() => machine);
  cluster.begin({ type: 'create', actor: 't', id: 'a' });
  await cluster.run(100);
  const buffer = new ChangeHistory(0, 50_000);
  const leader = cluster.leader.node?.core as ClusterNode;
  leader.actors.changes.subscribe((change) => change && buffer.add(change));
  const answer = await cluster.send('a', 'CUT');
  expect(buffer.floor).toBe(answer?.index);
});

it('the leader marks a plain idempotency key as new only if no record of it is stored or in flight', async () => {
  const cluster = await started(() => counter(1));
  const marks: boolean[] = [];
  cluster.leader.node?.applied.subscribe(({ entries }) => {
    for (const { op } of entries) if (op?.type === 'commit' && op.request) marks.push(op.isNewKey === true);
  });
  const begin = (clientId: string, number: number) =>
    cluster.begin({ ...ADD, idempotencyKey: { clientId, number, ackedBelow: 0 } });
  begin('new', 0);
  // A numbered key with this name has the same record as the plain key.
  begin('t/a\npending', 1);
  begin('pending', 0);
  begin('t/a\nstored', 1);
  await cluster.run(100);
  begin('stored', 0);
  await cluster.run(100);
  expect(marks).toEqual([true, false, false, false, false]);
});

it('a partitioned leader acknowledges nothing, and its uncommitted steps are discarded', async () => {
  const cluster = await started(() => counter(1));
  const idempotencyKey = { clientId: 'k', number: 0, ackedBelow: 0 };
  await cluster.send('a', 'ADD', idempotencyKey);
  const old = cluster.leader;
  cluster.isolated = old;
  const ops = [
    ADD,
    { ...ADD, event: '{"type":"OTHER"}' },
    { ...ADD, idempotencyKey },
    { type: 'read_actor', actor: 't', id: 'a' } as const,
  ];
  const answers = ops.map((op) => cluster.begin(op, old));
  await cluster.run();
  expect(answers.flat().map(({ outcome }) => outcome)).toMatchObject([
    { code: 0 },
    { code: 0 },
    { code: 0 },
    { code: 11 },
  ]);
  await cluster.send('a', 'ADD');
  cluster.isolated = null;
  await cluster.run();
  expect(cluster.stored('a')).toMatchObject(all(2));
});

it('an event without an idempotency key is applied once while the leadership moves', async () => {
  const cluster = await started(() => counter(1));
  const answers = [];
  for (let i = 0; i < 300; i += 1) {
    answers.push(cluster.begin(ADD, cluster.hosts[i % 3]));
    if (i % 20 === 0) cluster.leader?.transferLeadership(`n${1 + (i % 3)}`);
    await cluster.run(1);
  }
  await cluster.run();
  expect(answers.flat().filter(({ outcome }) => outcome.type === 'send_ok')).toHaveLength(300);
  expect(cluster.stored('a')).toMatchObject(all(300));
});

it('the same idempotency key for two actors is two requests', async () => {
  const cluster = await started(() => counter(1));
  for (const id of ['a', 'b', 'a'])
    await cluster.send(id, 'ADD', { clientId: 'k', number: 0, ackedBelow: 0 });
  expect([cluster.stored('a'), cluster.stored('b')]).toMatchObject([all(1), all(1)]);
});

it('a follower reports its clock skew once, and does not mistake a pause for skew', async () => {
  const cluster = await started(() => counter(1));
  const [paused, wrong] = cluster.hosts.filter((host) => !host.leads) as [SimulatedHost, SimulatedHost];
  wrong.clockOffsetMs = -5000;
  paused.pause();
  await cluster.run(5000);
  paused.resume();
  await cluster.run(5000);
  expect(cluster.notices).toEqual([expect.stringContaining("is 5.0 s ahead of this node's")]);
});

describe('a wrong clock', () => {
  const HOUR_MS = 3_600_000;
  const offer = () =>
    createMachine({
      id: 't',
      meta: { retention: HOUR_MS },
      initial: 'draft',
      states: {
        draft: { on: { OPEN: 'open', ACCEPT: 'accepted' } },
        open: { after: { [HOUR_MS]: 'lapsed' } },
        lapsed: {},
        accepted: { type: 'final' },
      },
    });

  it.each([
    ['of the leader jumps ahead', true, 2],
    ['of the leader jumps back', true, -2],
    ['of a new leader is ahead', false, 2],
    ['of a new leader is behind', false, -2],
  ])('fires no timer early and deletes no actor: the clock %s', async (_, leads, hours) => {
    const cluster = await started(offer);
    await cluster.send('a', 'OPEN');
    await cluster.send('b', 'ACCEPT');
    const wrong = cluster.hosts.find((host) => host.leads === leads)!;
    wrong.clockOffsetMs = hours * HOUR_MS;
    if (!leads) cluster.begin({ type: 'transfer_leadership', to: wrong.name });
    await cluster.run(100);
    expect(cluster.leader.name).toBe(wrong.name);
    const key = { clientId: 'c', number: 0, ackedBelow: 0 };
    await cluster.send('c', 'OPEN', key);
    await cluster.run();
    await cluster.send('c', 'OPEN', key);
    expect(cluster.leader.name).not.toBe(wrong.name);
    expect(cluster.notices).toContainEqual(expect.stringMatching(/hands over to .* synchronize the clocks/));
    expect(['a', 'b', 'c'].map((id) => cluster.stored(id)[0])).toMatchObject([
      { value: 'open' },
      { value: 'accepted' },
      { value: 'open' },
    ]);
  });

  it('loses no step if it is corrected within the term', async () => {
    const cluster = await started(() => counter(1));
    const { leader } = cluster;
    const add = (clientId: string) => {
      const idempotencyKey = { clientId, number: 0, ackedBelow: 0 };
      return cluster.begin({ type: 'send', actor: 't', id: 'a', event: '{"type":"ADD"}', idempotencyKey });
    };
    cluster.loses = ({ type }) => type === 'append.request';
    add('in the log');
    await cluster.run(10);
    leader.clockOffsetMs = HOUR_MS;
    add('while it is wrong');
    await cluster.run(10);
    leader.clockOffsetMs = 0;
    add('afterwards');
    await cluster.run(50);
    cluster.loses = () => false;
    await cluster.run();
    expect([leader.leads, cluster.stored('a')[0]]).toMatchObject([true, { context: { n: 3 } }]);
  });
});
