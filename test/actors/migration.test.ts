import { expect, it } from 'vitest';
import { and, createMachine, fromPromise, setup } from 'xstate';
import { digestOf } from '../../src/actors/machine-digest.ts';
import { MachineCluster } from './machine-cluster.ts';

const calls: string[] = [];
const work = (ends: boolean) =>
  fromPromise(({ self }) => {
    calls.push(self.id);
    return ends ? Promise.resolve(1) : new Promise<number>(() => {});
  });

/** A version whose second state has this name and this config. */
function version(number: number, name: string, state: object) {
  const migrate = (old: { value: string }) => ({ ...old, value: old.value === 'done' ? 'done' : name });
  return setup({ actors: { hang: work(false), end: work(true) } }).createMachine({
    version: String(number),
    meta: { migrate },
    initial: 'idle',
    states: { idle: { on: { GO: name } }, [name]: state, done: {} },
  });
}

async function clusterWith(machine: ReturnType<typeof version>) {
  const cluster = new MachineCluster(['n1', 'n2', 'n3'], () => machine);
  await cluster.run();
  await cluster.send('a', { type: 'GO' });
  return cluster;
}
const valuesIn = (cluster: MachineCluster) => cluster.look('a').map((actor) => actor?.value);

it.each([
  ['its delay', 'waiting', 5],
  ['the name of its state', 'resting', 40_000],
])(
  'a timer keeps its time when %s changes, and nodes then start without the old version',
  async (_, name, ms) => {
    const [v1, v2] = [
      version(1, 'waiting', { after: { 40000: 'done' } }),
      version(2, name, { after: { [ms]: 'done' } }),
    ];
    const cluster = await clusterWith(v1);
    await cluster.upgrade(v1, v2);
    expect(cluster.notices).toContainEqual(expect.stringContaining('no longer needs the earlier version'));
    // This node gets everything from the leader.
    cluster.hosts[0]?.crash();
    cluster.hosts[0]?.replaceDisk([]);
    await cluster.upgrade(v2);
    expect(valuesIn(cluster)).toEqual([name, name, name]);
    await cluster.run(8000);
    expect(valuesIn(cluster)).toEqual(['done', 'done', 'done']);
  },
);

it('an open promise keeps its name; without its invoke the actor waits for a version that has it', async () => {
  const invoking = (number: number, id: string, src: string) =>
    version(number, 'working', { invoke: { id, src, onDone: 'done' } });
  const [v1, v2, v3] = [invoking(1, 'job', 'hang'), invoking(2, 'task', 'hang'), invoking(3, 'job', 'end')];
  const cluster = await clusterWith(v1);
  await cluster.upgrade(v1, v2);
  expect(cluster.look('a')[0]).toMatchObject({
    status: 'error',
    output: expect.stringContaining('the promise "job"'),
  });
  await cluster.upgrade(v2, v3);
  expect(valuesIn(cluster)).toEqual(['done', 'done', 'done']);
  expect(new Set(calls).size).toBe(1);
});

it('the digest of a machine covers the guards within "and"', () => {
  const [one, other] = [() => true, () => false].map((guard) =>
    digestOf(createMachine({ on: { GO: { guard: and([guard]) } } })),
  );
  expect(one).not.toBe(other);
});
