import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { ERROR } from '../../../../machines/error-codes.ts';
import { backupPages, MAX_ITEMS_PER_ABORT } from '../../../../src/server/stores/raft/state/backup.ts';
import type { BackupRecord } from '../../../../src/server/wire/backup.ts';
import type { RestoreOperation } from '../../../../src/server/wire/operations.ts';
import { servedStateOf } from '../../support/served-state.ts';
import { RaftCluster } from './raft-cluster.ts';

const machine = createMachine({
  initial: 'a',
  states: { a: { on: { GO: 'b' } }, b: { after: { 10000: 'c' } }, c: {} },
});

async function started(): Promise<RaftCluster> {
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  return cluster;
}

/** The records of each node. */
const contents = ({ hosts }: RaftCluster) =>
  hosts.map((host) => {
    const { items, idempotency } = servedStateOf(host);
    idempotency.flush();
    return [...backupPages(items.freeze())].flat().map((line) => JSON.parse(line) as BackupRecord);
  });

/** An actor with a timer, and more keys than one abort removes. Strings share pages, but each number is an item. */
async function backup(): Promise<BackupRecord[]> {
  const source = await started();
  await source.send('x', 'GO');
  const numbers = Array.from({ length: 1.5 * MAX_ITEMS_PER_ABORT }, (_, i) => 1e4 + i);
  const keys = [...numbers.map((number) => `k${number}`), ...numbers];
  return [...keys.map((key, value) => ({ key, value, index: 1 })), ...contents(source)[0]!];
}

async function ask(cluster: RaftCluster, op: Partial<RestoreOperation>) {
  const answers = cluster.begin({ type: 'restore', id: 'r', ...op } as RestoreOperation);
  await cluster.run(300);
  return answers[0]?.outcome;
}

it('a restore survives a restart of all nodes and repeated parts, shows nothing before its end, and starts the timers', async () => {
  const [records, cluster] = [await backup(), await started()];
  await ask(cluster, { action: 'load', part: 0, records: records.slice(0, 1000) });
  await cluster.restart();
  await ask(cluster, { action: 'load', part: 0, records: records.slice(0, 1000) });
  await ask(cluster, { action: 'load', part: 1, records: records.slice(1000) });
  expect(await ask(cluster, { id: 'other', action: 'load', part: 0, records: [] })).toMatchObject({
    code: 11,
  });
  expect(await ask(cluster, { action: 'end', parts: 3, floor: 1e6 })).toMatchObject({ code: ERROR.abort });
  expect(cluster.begin({ type: 'read', key: 'k10000' })).toMatchObject([{ outcome: { code: 11 } }]);
  for (const _ of [1, 2])
    expect(await ask(cluster, { action: 'end', parts: 2, floor: 1e6 })).toEqual({ type: 'restore_ok' });
  expect(contents(cluster)).toEqual([records, records, records]);
  await cluster.run(11_000);
  expect(cluster.stored('x')).toMatchObject([{ value: 'c' }, { value: 'c' }, { value: 'c' }]);
});

it('the leader that has applied a restore starts its timers, without an election or a request', async () => {
  const [source, cluster] = [await started(), await started()];
  await source.send('x', 'GO');
  await ask(cluster, { action: 'load', part: 0, records: contents(source)[0]! });
  await ask(cluster, { action: 'end', parts: 1, floor: 1e6 });
  expect(cluster.stored('x')).toMatchObject([{ value: 'b' }, { value: 'b' }, { value: 'b' }]);
  await cluster.run(11_000);
  expect(cluster.stored('x')).toMatchObject([{ value: 'c' }, { value: 'c' }, { value: 'c' }]);
});

it('a restore whose client has disconnected leaves an empty cluster, also when the leader changes', async () => {
  const [records, cluster] = [await backup(), await started()];
  await ask(cluster, { action: 'load', part: 0, records });
  cluster.isolated = cluster.leader;
  await cluster.run(15_000);
  cluster.isolated = null;
  await cluster.run();
  expect(await ask(cluster, { action: 'end', parts: 1, floor: 1e6 })).toMatchObject({ code: ERROR.abort });
  const names = cluster.hosts.map(({ node }) =>
    [...(node?.raftReplica?.state.items.scan('') ?? [])].map(([name]) => name),
  );
  expect(names).toEqual([['restore'], ['restore'], ['restore']]);
  expect(await cluster.send('x', 'GO')).toMatchObject({ outcome: { type: 'send_ok' } });
});

it('a new leader restarts the timeout for the client of a restore', async () => {
  const cluster = await started();
  await ask(cluster, { action: 'load', part: 0, records: [] });
  await cluster.run(8000);
  cluster.isolated = cluster.leader;
  await cluster.run(4000);
  cluster.isolated = null;
  await cluster.run(1500);
  expect(await ask(cluster, { action: 'end', parts: 1, floor: 1e6 })).toEqual({ type: 'restore_ok' });
});

it('an event that races with the start of a restore fails, and the restore succeeds', async () => {
  for (const ms of [0, 0.1, 0.3, 1, 3]) {
    const cluster = await started();
    const restores = cluster.begin({ type: 'restore', id: 'r', action: 'load', part: 0, records: [] });
    await cluster.run(ms);
    const sends = cluster.begin({ type: 'send', actor: 't', id: 'y', event: '{"type":"GO"}' });
    await cluster.run(20_000);
    expect(restores).toMatchObject([{ outcome: { type: 'restore_ok' } }]);
    expect(sends).toMatchObject([{ outcome: { type: 'error' } }]);
    expect(await cluster.send('z', 'GO')).toMatchObject({ outcome: { type: 'send_ok' } });
  }
});
