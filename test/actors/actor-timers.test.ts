import { expect, it } from 'vitest';
import type { ActorState } from '../../src/actors/actor-state.ts';
import { ActorTimers } from '../../src/actors/actor-timers.ts';
import { Schedule, simulatedTimers } from '../../src/sim/schedule.ts';

/** The timers of a leader whose reports reach the log only when the test says so. */
function leader() {
  const schedule = new Schedule();
  const states = new Map<string, ActorState>();
  const reports: string[] = [];
  const timers = new ActorTimers({
    timers: simulatedTimers(schedule, (run) => run()),
    wallMs: () => schedule.nowMs,
    stateOf: (name) => states.get(name) ?? null,
    submit: ({ id, what }) => void reports.push(`${id} ${'timer' in what && what.timer}`),
  });
  timers.changeLeader(true);
  return {
    timers,
    set(id: string, ...times: number[]) {
      const some = Object.fromEntries(times.map((dueMs) => [dueMs, { dueMs, event: { type: 'T' } }]));
      states.set(`t/${id}`, { value: 'a', context: {}, status: 'active', timers: some });
      timers.follow(`t/${id}`, times.length === 0 ? undefined : some);
    },
    reportsUntil(ms: number) {
      while (schedule.runNext(ms));
      return reports.splice(0);
    },
  };
}

it('repeats a report until the log has it, and only then reports the next timer of that actor', () => {
  const { set, reportsUntil } = leader();
  set('a', 100, 200);
  expect(reportsUntil(99)).toEqual([]);
  expect(reportsUntil(3000)).toEqual(['a 100', 'a 100']);
  set('a', 200);
  expect(reportsUntil(3010)).toEqual(['a 200']);
});

it('reports many due timers a part at a time', () => {
  const { set, reportsUntil } = leader();
  for (let id = 0; id < 1500; id += 1) set(String(id), 5);
  expect(reportsUntil(100)).toHaveLength(1000);
  for (let id = 0; id < 1000; id += 1) set(String(id));
  expect(reportsUntil(200)).toHaveLength(500);
});

it('forgets the cancelled timers of a lease that is renewed again and again', () => {
  const { timers, set, reportsUntil } = leader();
  set('other', 50);
  for (let renewal = 0; renewal < 30_000; renewal += 1) set('lease', 1e9 + renewal);
  expect(timers.size).toBeLessThan(11_000);
  expect(reportsUntil(100)).toEqual(['other 50']);
});
