/** Scans skipped any number of removed items without a pause, and a new leader opened all mailboxes in one turn. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { createMachine } from 'xstate';
import { Outbox } from '../../src/actors/owner/outbox.ts';
import { timeField } from '../../src/protocol/stored-actors.ts';
import { applyRestore } from '../../src/replica/raft/backup.ts';
import { ReplicatedState } from '../../src/replica/raft/state-machine.ts';
import { DueTimers } from '../../src/stores/due-timers.ts';
import { advance, runToEnd, SLICE_COST } from '../../src/util/sliced.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

const MANY = SLICE_COST + 100;

/** Returns a state in which one item follows many removed ones. */
function createState(nameOf: (number: number) => string): ReplicatedState {
  const state = new ReplicatedState();
  for (let number = 0; number < MANY; number += 1) state.items.set(nameOf(1000 + number), undefined);
  state.items.set(nameOf(9000), [0, null]);
  return state;
}

it('a list of actors pauses between removed ones, and shows the moment at which it began', () => {
  const { tables, items } = createState((id) => `actors/t/${id}`);
  const list = tables.view((view) => view.ids('t/', null, null, 1));
  expect(advance(list, 100).done).toBe(false);
  items.set('actors/t/9000', undefined);
  expect(runToEnd(list)).toEqual(['9000']);
});

it('a restore pauses between removed items, and finds the data behind them', () => {
  const state = createState((id) => `actors/t/${id}`);
  const restore = applyRestore(state, { type: 'restore', id: 'r', action: 'load', part: 0, records: [] }, 1);
  expect(advance(restore, 100).done).toBe(false);
  expect(runToEnd(restore)).toMatchObject({ text: expect.stringContaining('not empty') });
});

it('a poll for timers ends between removed ones, and the next one continues there', () => {
  const { tables } = createState((dueMs) => `timers/${timeField(dueMs)}/t/a`);
  const timers = new DueTimers<string>();
  const poll = (nowMs: number) => timers.take(nowMs, 10, tables.timers(timers.position));
  const paused = [[], 999 + SLICE_COST];
  expect([poll(0), poll(9000), poll(9000)]).toEqual([paused, paused, [['t/a'], null]]);
});

it('a new leader takes over its mailboxes in several turns', async () => {
  const cluster = new RaftCluster(() => createMachine({}));
  await cluster.run(50);
  for (const { node } of cluster.hosts)
    for (let id = 0; id < MANY; id += 1)
      node?.raftReplica?.state.items.set(`mailboxes/t/${id}/`, [0, [`t/${id}`, 1, 1, 0]]);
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
  expect(Math.max(...turns)).toBeLessThanOrEqual(SLICE_COST);
});
