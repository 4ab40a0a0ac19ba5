import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { TRACE_VERSION, type TraceRecord } from '../../../src/core/trace/format.ts';
import { RunTrace } from '../../../src/core/trace/run-trace.ts';

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

const record = (t: number, id: number): TraceRecord => ({ kind: 'receive', t, id });

/** The trace of a run that began a second after 1970. */
function ordered() {
  const startMs = performance.now();
  const records: TraceRecord[] = [];
  const sink = (taken: TraceRecord) => {
    records.push(taken);
    return true;
  };
  const order = new RunTrace({ sink, originMs: 1000 }, 0, () => performance.now() - startMs);
  return { order, records };
}

test('sorts slightly late records into place, keeps time monotonic, and loses none', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(30), fc.nat(200)), { maxLength: 60 }), (comings) => {
      const { order, records } = ordered();
      let nowMs = 0;
      const times: number[] = [];
      for (const [pauseMs, lateMs] of comings) {
        vi.advanceTimersByTime(pauseMs);
        nowMs += pauseMs;
        times.push(Math.max(0, nowMs - lateMs));
        order.take(record(times.at(-1)!, times.length));
      }
      order.flush();
      const told = records.map(({ t }) => t);
      expect(told).toEqual([...told].sort((a, b) => a - b));
      expect(records).toHaveLength(comings.length);
      // Those that came in time kept their time.
      for (const [index, [, lateMs]] of comings.entries()) {
        if (lateMs >= 60) continue;
        const kept = records.find((one) => 'id' in one && one.id === index + 1);
        expect(kept?.t).toBe(times[index]);
      }
    }),
  );
});

test('emits the last record without waiting for another', () => {
  const { order, records } = ordered();
  order.take(record(0, 1));
  vi.advanceTimersByTime(200);
  expect(records).toHaveLength(1);
});

const header = (startedAtMs: number) =>
  JSON.stringify({
    format: 'actorum-trace',
    version: TRACE_VERSION,
    ran: 'node',
    nodes: [],
    charts: [],
    startedAtMs,
  });
const dropped = (t: number) => JSON.stringify({ kind: 'dropped', t, count: 5 });

function taken(lines: readonly (readonly [string, string])[]): TraceRecord[] {
  const { order, records } = ordered();
  for (const [node, line] of lines) order.takeLine(node, line);
  order.flush();
  return records;
}

test("converts times relative to each node's start into times relative to the start of the run", () => {
  const records = taken([
    ['n1', header(1020)],
    ['n2', header(1250.5)],
    ['n1', dropped(7)],
    ['n2', dropped(7)],
  ]);
  expect(records).toEqual([
    { kind: 'dropped', t: 27, count: 5, node: 'n1' },
    { kind: 'dropped', t: 257.5, count: 5, node: 'n2' },
  ]);
});

test('a corrupt line becomes a gap, and input without a header is refused', () => {
  const records = taken([
    ['n1', header(1000)],
    ['n2', 'hello'],
    ['n1', dropped(3)],
    ['n1', '{"kind":'],
    ['n2', dropped(3)],
  ]);
  expect(records.map((one) => 'count' in one && one.count).sort()).toEqual([1, 5]);
});

test('converts the times of a restarted process relative to its own start', () => {
  const { order, records } = ordered();
  order.takeLine('n1', header(1020));
  order.takeLine('n1', dropped(7));
  order.started('n1');
  order.takeLine('n1', header(4000));
  order.takeLine('n1', dropped(7));
  order.flush();
  expect(records.map(({ t }) => t)).toEqual([27, 3007]);
});
