import { expect, it } from 'vitest';
import { ERROR } from '../../../machines/error-codes.ts';
import { LoadShedder } from '../../../src/server/stores/load-shedder.ts';
import type { ClientOperation } from '../../../src/server/wire/operations.ts';
import { transactionOf } from '../../../src/server/wire/transactions.ts';
import { Schedule } from '../../../src/tools/simulator/schedule.ts';

const LIMIT_MS = 5000;
const STEP_MS = 20;
const NO_DEADLINE = Number.POSITIVE_INFINITY;
/** Stands for the writes of all keys, which wait in one log. */
const LOG = 'log';

type Call = {
  readonly id: string;
  readonly sentMs: number;
  end?: 'served' | 'refused' | 'late';
  ms?: number;
};

/** A server in virtual time whose actors take turns. It also does the work of requests that have timed out. */
function createServer(latencyMs = 0) {
  const schedule = new Schedule();
  const shedder = new LoadShedder(() => schedule.nowMs, LIMIT_MS);
  const calls: Call[] = [];
  const waiting = new Map<string, (() => void)[]>();
  const server = { stepMs: STEP_MS, isBusy: false };
  const work = () => {
    const [[id, jobs] = []] = waiting;
    server.isBusy = jobs !== undefined;
    if (id === undefined || jobs === undefined) return;
    const finish = jobs.shift()!;
    waiting.delete(id);
    if (jobs.length > 0) waiting.set(id, jobs);
    schedule.after(server.stepMs + latencyMs, finish);
    schedule.after(server.stepMs, work);
  };
  const send = (id: string, timeoutMs: number, type = id === LOG ? 'write' : 'send', fields = {}) => {
    const call: Call = { id, sentMs: schedule.nowMs };
    calls.push(call);
    const respond = shedder.admit(
      { type, actor: 't', id, ...fields } as ClientOperation,
      0,
      timeoutMs,
      ({ outcome }) => {
        call.ms = schedule.nowMs - call.sentMs;
        call.end = outcome.type !== 'error' ? 'served' : outcome.code === ERROR.timeout ? 'late' : 'refused';
      },
      '',
      Reflect.get(fields, 'caller'),
    );
    if (respond === null) return call;
    const timeout = { outcome: { type: 'error', code: ERROR.timeout, text: '' }, index: null } as const;
    schedule.after(LIMIT_MS, () => call.end ?? respond(timeout));
    const finish = () => call.end ?? respond({ outcome: { type: 'delete_ok' }, index: 1 });
    waiting.set(id, [...(waiting.get(id) ?? []), finish]);
    if (!server.isBusy) work();
    return call;
  };
  const run = (ms: number) => {
    const endMs = schedule.nowMs + ms;
    schedule.after(ms, () => {});
    while (schedule.runNext(endMs));
  };
  /** Offers a multiple of the capacity, and returns its calls. */
  const offer = (
    load: number,
    ms: number,
    timeoutMs: number,
    idOf = (count: number) => `a${count % 1000}`,
  ) => {
    const first = calls.length;
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS / load) {
      send(idOf(calls.length), timeoutMs);
      run(STEP_MS / load);
    }
    return calls.slice(first);
  };
  return { server, send, run, offer };
}

const count = (calls: readonly Call[], end: Call['end']) => calls.filter((call) => call.end === end).length;

it.each([2.5, 30].flatMap((load) => [LIMIT_MS, 1000, NO_DEADLINE].map((ms) => [load, ms] as const)))(
  'at %d times the capacity and with %d ms left, goodput stays, and nothing remains afterwards',
  (load, timeoutMs) => {
    const { offer, run } = createServer();
    offer(load, 40_000, timeoutMs);
    const steady = offer(load, 10_000, timeoutMs);
    offer(0.5, 3000, timeoutMs);
    const after = offer(0.5, 5000, timeoutMs);
    run(LIMIT_MS);
    const served = steady.filter(({ end }) => end === 'served');
    expect(served.length).toBeGreaterThan((0.95 * 10_000) / STEP_MS);
    expect(count(steady, 'late')).toBe(0);
    expect(Math.max(...served.map(({ ms }) => ms!))).toBeLessThan(timeoutMs >= LIMIT_MS ? 4000 : 1200);
    expect(count(after, 'served')).toBe(after.length);
  },
);

it.each([LIMIT_MS, NO_DEADLINE])('queues a burst of three seconds, with %d ms left', (timeoutMs) => {
  const { offer, run } = createServer();
  const burst = offer(3, 1000, timeoutMs);
  run(LIMIT_MS);
  expect(count(burst, 'served')).toBe(burst.length);
});

it('does not take the latency of a distant store for its capacity', () => {
  const { server, offer, run } = createServer(300);
  server.stepMs = 0.1;
  offer(0.1, 10_000, LIMIT_MS);
  const burst = offer(100, 200, LIMIT_MS);
  run(LIMIT_MS);
  expect(count(burst, 'served')).toBe(burst.length);
});

it.each([LIMIT_MS, NO_DEADLINE])('admits all again soon after a long stall, with %d ms left', (timeoutMs) => {
  const { server, offer, run } = createServer(100);
  offer(0.8, 5000, timeoutMs);
  server.stepMs = 12_000;
  offer(0.8, 100, timeoutMs);
  server.stepMs = STEP_MS;
  offer(0.8, 20_000, timeoutMs);
  const after = offer(0.8, 5000, timeoutMs);
  run(LIMIT_MS);
  expect(count(after, 'served')).toBe(after.length);
});

it('stops adding to a log whose backlog was too long for any write from the start', () => {
  const { server, send, offer, run } = createServer();
  server.stepMs = 2 * LIMIT_MS;
  send(LOG, LIMIT_MS, 'lease');
  server.stepMs = STEP_MS;
  offer(3, 60_000, LIMIT_MS, () => LOG);
  const steady = offer(3, 10_000, LIMIT_MS, () => LOG);
  run(LIMIT_MS);
  expect(count(steady, 'served')).toBeGreaterThan((0.95 * 10_000) / STEP_MS);
  expect(count(steady, 'late')).toBe(0);
});

it('refuses neither other actors nor a pause while one actor is flooded', () => {
  const { send, offer, run } = createServer();
  const flood = offer(5, 10_000, LIMIT_MS, (number) => (number % 50 === 0 ? `a${number}` : 'hot'));
  const pause = send('hot', 100, 'pause');
  run(LIMIT_MS);
  expect(count(flood, 'refused')).toBeGreaterThan(flood.length / 2);
  expect([...flood.filter(({ id }) => id !== 'hot'), pause].filter(({ end }) => end !== 'served')).toEqual(
    [],
  );
});

it.each([LOG, 'hot'])('refuses the caller that floods the queue of %s, and not another one', (id) => {
  const { send, offer, run } = createServer();
  const others = Array.from({ length: 200 }, () => {
    offer(3, 100, LIMIT_MS, () => id);
    return send(id, NO_DEADLINE, undefined, { caller: 'other' });
  });
  run(LIMIT_MS);
  expect(count(others, 'served')).toBe(others.length);
});

it('serves callers without a deadline beside a queue that stands at three seconds', () => {
  const { offer, run } = createServer();
  offer(150, STEP_MS, LIMIT_MS);
  offer(1, 10_000, LIMIT_MS);
  const webhooks = offer(1, 1000, NO_DEADLINE);
  run(LIMIT_MS);
  expect(count(webhooks, 'served')).toBe(webhooks.length);
});

it.each([
  { type: 'put', key: 'lock/1', content: 'keep', lease: '1', returnsPrevious: false },
  { type: 'delete', range: { from: 'lock/1', to: 'lock/1\0' }, returnsPrevious: false },
] as const)('admits the $type of a lock while it refuses other writes, but no flood of them', (step) => {
  const { send, offer, run } = createServer();
  const lock = () => send(LOG, NO_DEADLINE, 'txn', transactionOf(step));
  offer(3, 20_000, LIMIT_MS, () => LOG);
  const locks = Array.from({ length: 200 }, () => {
    const call = lock();
    offer(3, 100, LIMIT_MS, () => LOG);
    return call;
  });
  run(LIMIT_MS);
  expect(count(locks, 'served')).toBe(locks.length);
  const flood = Array.from({ length: 3000 }, () => {
    run(STEP_MS / 3);
    return lock();
  });
  expect(count(flood, 'refused')).toBeGreaterThan(flood.length / 2);
});
