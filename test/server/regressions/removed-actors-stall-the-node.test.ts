/** Scans skipped any number of removed items without a pause, and a new leader opened all mailboxes in one turn. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { createMachine } from 'xstate';
import { advance, runToEnd, SLICE_BUDGET } from '../../../src/core/util/sliced.ts';
import { Outbox } from '../../../src/server/actors/owner/outbox.ts';
import { DueTimers } from '../../../src/server/stores/due-timers.ts';
import { applyRestore } from '../../../src/server/stores/raft/state/backup.ts';
import { ServedState } from '../../../src/server/stores/raft/state/served-state.ts';
import { timeField } from '../../../src/server/wire/stored-actors.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';
import { servedStateOf } from '../support/served-state.ts';

const MANY = SLICE_BUDGET + 100;

/** Returns a state in which one item follows many removed ones. */
function createState(nameOf: (number: number) => string): ServedState {
  const state = new ServedState();
  for (let number = 0; number < MANY; number += 1) state.items.set(nameOf(1000 + number), undefined);
  state.items.set(nameOf(9000), [0, null]);
  return state;
}

it('a list of actors pauses while it skips removed ones, and returns the state at its start', () => {
  const { actorTables: tables, items } = createState((id) => `actors/t/${id}`);
  const list = tables.view((view) => view.listIds('t/', null, null, 1));
  expect(advance(list, 100).done).toBe(false);
  items.set('actors/t/9000', undefined);
  expect(runToEnd(list)).toEqual(['9000']);
});

it('a restore pauses while it skips removed items, and finds the data after them', () => {
  const state = createState((id) => `actors/t/${id}`);
  const restore = applyRestore(state, { type: 'restore', id: 'r', action: 'load', part: 0, records: [] }, 1);
  expect(advance(restore, 100).done).toBe(false);
  expect(runToEnd(restore)).toMatchObject({ text: expect.stringContaining('not empty') });
});

it('a poll for timers can stop among removed ones, and the next poll continues there', () => {
  const { actorTables: tables } = createState((dueMs) => `timers/${timeField(dueMs)}/t/a`);
  const timers = new DueTimers<string>();
  const poll = (nowMs: number) => timers.take(nowMs, 10, tables.timers(timers.position));
  const paused = [[], 999 + SLICE_BUDGET];
  expect([poll(0), poll(9000), poll(9000)]).toEqual([paused, paused, [['t/a'], null]]);
});

it('a new leader takes over its mailboxes in several turns', async () => {
  const cluster = new RaftCluster(() => createMachine({}));
  await cluster.run(50);
  for (const { node } of cluster.hosts)
    for (let id = 0; id < MANY; id += 1)
      node?.raftReplica?.state.items.set(`mailboxes/t/${id}/`, [0, [`t/${id}`, 1, 1, 0, [0, []]]]);
  const turns: number[] = [];
  let added = 0;
  const endTurn = () => {
    turns.push(added);
    added = 0;
  };
  const add = vi.spyOn(Outbox.prototype, 'add').mockImplementation(({ length }) => {
    if (added === 0 && length > 0) queueMicrotask(endTurn);
    added += length;
  });
  onTestFinished(() => add.mockRestore());

  await cluster.run();

  expect(turns.reduce((sum, count) => sum + count, 0)).toBe(MANY);
  expect(Math.max(...turns)).toBeLessThanOrEqual(SLICE_BUDGET);
});

it('a list pauses between the groups of actors that it merges', () => {
  const { actorTables: tables, items } = new ServedState();
  for (let id = 1000; id < 1200; id += 1) {
    items.set(`count/t/${3000 - id}`, [0, [1, {}]]);
    items.set(`state/${3000 - id}/${id}`, [0, null]);
  }
  const search = tables.view((view) => view.listGroups('t/'));
  expect(advance(search, 100).done).toBe(false);
  const list = tables.view((view) => view.listIds('t/', runToEnd(search), '1004', 2));
  expect(advance(list, 100).done).toBe(false);
  expect(runToEnd(list)).toEqual(['1005', '1006']);
});

it('the expiry of idempotency records pauses while it skips removed ones, and finds the record after them', () => {
  const { idempotency, items } = new ServedState();
  runToEnd(idempotency.expireRecords(1, 1));
  for (let number = 0; number < MANY; number += 1)
    for (const prefix of ['once/', 'expiry/000000000/']) items.set(prefix + number, undefined);
  const key = { clientId: 'last', number: 0, ackedBelow: 0 };
  idempotency.record(key, { index: 1, outcome: { type: 'write_ok' }, hash: 0 });
  for (const work of [idempotency.isEmpty(), idempotency.isSweeping(), idempotency.expireRecords(9000, 2)]) {
    expect(advance<unknown>(work, 100).done).toBe(false);
    expect([idempotency.minute, idempotency.has('last')]).toEqual([1, true]);
    expect(runToEnd<unknown>(work)).toBeFalsy();
  }
  expect(idempotency.has('last')).toBe(false);
});

it('messages and dead letters after many removed ones are read in slices, delivered and shown', async () => {
  const cluster = new RaftCluster(() =>
    createMachine({ initial: 'a', states: { a: { on: { GO: 'b' } }, b: {} } }),
  );
  await cluster.run(50);
  for (const host of cluster.hosts) {
    const { items, actorTables: tables } = servedStateOf(host);
    for (let number = 0; number < MANY; number += 1)
      for (const index of ['waiting', 'dead-letters'])
        items.set(`${index}/3/t/a/${timeField(0)}${number}`, undefined);
    const sent = ['GO', 'UNKNOWN'].map((id) => ({
      id,
      from: 't/b',
      to: 't/a',
      sentMs: 0,
      event: `{"type":"${id}"}`,
    }));
    tables.outbox.apply({ name: 't/b', timeMs: 0, sent }, 1);
    const query = { to: 't/a', isDeadLetter: false, after: null, limit: 9, characters: 99 };
    const read = tables.view(({ outbox }) => outbox.read(query));
    expect(advance(read, 100).done).toBe(false);
    expect(runToEnd(read)).toEqual(sent);
  }
  await cluster.run();

  const answers = cluster.begin({ type: 'read_actor', actor: 't', id: 'a' });
  await cluster.run(200);

  expect(answers[0]?.outcome).toMatchObject({
    view: expect.stringContaining('"value":"b"'),
    deadLetters: expect.stringContaining('UNKNOWN'),
  });
});
