// On Raft, one open stream made a node build the text of each step of every actor, and a long poll read each step of its own.
import { NEVER, Subject } from 'rxjs';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { JsonText } from '../../../machines/util/json-text.ts';
import { ChangeStreams } from '../../../src/server/http/change-streams.ts';
import type { CommittedChange } from '../../../src/server/stores/raft/change-history.ts';

function start() {
  const changes = new Subject<CommittedChange>();
  const node = {
    status: () => ({ revision: 0, restoredAt: 0 }),
    actors: { changes, past: () => null },
    interruptions: NEVER,
  };
  const timers = { set() {}, clear() {} };
  const streams = new ChangeStreams(node as never, { historyBytes: 1e6, keepAliveMs: 1000, timers } as never);
  onTestFinished(() => streams.close());
  const build = vi.fn(() => '{}' as JsonText);
  let index = 0;
  return {
    build,
    /** Returns the indexes of the steps that the stream gets. */
    open(key: string, needsOnlyStates: boolean): number[] {
      const sent: number[] = [];
      const change = (at: number) => sent.push(at) > 0;
      streams.open(
        { change, progress: () => true, on() {}, end() {}, destroy() {}, needsOnlyStates },
        key,
        index,
      );
      return sent;
    },
    /** @param value null deletes the actor */
    step(key: string, value: string | null): void {
      const summary =
        value === null ? undefined : { value, status: 'active', version: '', stamp: '', isRetrying: false };
      changes.next({ key, index: ++index, text: { length: 2, build }, summary } as CommittedChange);
    },
  };
}

it('builds a step once for all streams of its actor, and not for those of others', () => {
  const { build, open, step } = start();
  const sent = [open('t/a', false), open('t/a', false)];
  for (const key of ['t/b', 't/a', 't/b']) step(key, 'idle');
  expect([sent, build.mock.calls.length]).toEqual([[[2], [2]], 1]);
});

it('builds no step that keeps the state for a long poll', () => {
  const { build, open, step } = start();
  const sent = open('t/a', true);
  for (const value of ['idle', 'idle', 'busy', 'busy', null, null, 'busy']) step('t/a', value);
  expect([sent, build.mock.calls.length]).toEqual([[1, 3, 5, 6, 7], 5]);
});
