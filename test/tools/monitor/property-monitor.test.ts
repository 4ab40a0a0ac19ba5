import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { always, protocol } from '../../../src/core/maelstrom/protocol/index.ts';
import { ChangeDetector } from '../../../src/tools/monitor/change-detector.ts';
import { PropertyMonitor } from '../../../src/tools/monitor/property-monitor.ts';
import { conclude } from '../../../src/tools/workloads/verdict.ts';
import { MORE } from '../../support/more.ts';
import { expectedVerdict, horizonFor, protocolOf, type Run, reportsOf, runs, verdictOf } from './runs.ts';

function check(run: Run, onCall?: () => void): string {
  const monitor = new PropertyMonitor(protocolOf(run, onCall), ['n1']);
  const { load, watch } = reportsOf(run);
  for (const report of load) monitor.replay('n1', report);
  for (const _ of monitor.watchGoals(run.hadFaults, horizonFor))
    for (const report of watch.shift() ?? []) monitor.replay('n1', report);
  return verdictOf(monitor);
}

it('gives the verdict of a monitor that evaluates each property in every state', async () => {
  await fc.assert(
    fc.property(runs, (run) => {
      expect(check(run)).toContain(expectedVerdict(run));
    }),
    { numRuns: 600 * MORE },
  );
});

it.each(['sometimes', 'eventually', 'eventuallyAlways'] as const)(
  'hardly evaluates %s under load',
  (kind) => {
    for (const isEverFalse of [true, false]) {
      const load = Array.from({ length: 2000 }, (_, index) => ({
        isRequest: index % 10 === 0,
        flag: !isEverFalse || index < 5,
      }));
      let calls = 0;
      check({ kind, place: 'context', hadFaults: false, load, watch: [[true]] }, () => calls++);
      expect(calls).toBeLessThan(40);
    }
  },
);

it('finds a goal that has held only once, long before the end of a load without further requests', () => {
  const flags = [true, false, ...Array(100).fill(false), true, ...Array(1500).fill(false)];
  const load = flags.map((flag, index) => ({ isRequest: index < 2, flag }));
  expect(check({ kind: 'eventually', place: 'context', hadFaults: false, load, watch: [] })).toBe('held');
});

it.each([
  [10, []],
  [1000, [expect.stringContaining('changes in place only in some steps')]],
])('says whether a context of %i values may have changed in place unseen', (length, unchecked) => {
  const node = createMachine({ context: { list: Array(length).fill(0) }, on: { echo: {} } });
  const properties = [always('anything', () => true)];
  const monitor = new PropertyMonitor(protocol({ node, workload: 'echo', properties }), ['n1']);
  const load = Array(3).fill({ isRequest: true, flag: true });
  const reports = reportsOf({ kind: 'always', place: 'context', hadFaults: false, load, watch: [] });
  for (const report of reports.load) monitor.replay('n1', report);
  expect(conclude(monitor.judgements)).toMatchObject({ valid: true, unchecked });
});

it.each<[string, (value: ReturnType<typeof createValue>) => unknown]>([
  ['a field', (value) => Object.assign(value.nested, { a: 2 })],
  ['a new field', (value) => Object.assign(value.nested, { b: 1 })],
  ['the order of a list', (value) => value.list.reverse()],
  ['a set', (value) => value.set.add(2)],
  ['a value of a map', (value) => value.map.get('a')!.push(1)],
])('the detector sees a change of %s in the first call of its kind', (_, change) => {
  const [detector, value] = [new ChangeDetector(), createValue()];
  const detect = (kind: string, run: () => void) => detector.detect(kind, () => [value], run);
  expect(detect('frequent', () => [...value.list].reverse())).toBe(false);
  expect(detect('rare', () => change(value))).toBe(true);
});

it('the detector does not take the new result of a getter for a change', () => {
  const queue = {
    items: [1],
    get reversed() {
      return [...this.items].reverse();
    },
  };
  const detect = (run: () => void) => new ChangeDetector().detect('step', () => [queue], run);
  expect(detect(() => {})).toBe(false);
  expect(detect(() => Object.assign(queue, { items: [2] }))).toBe(true);
});

function createValue() {
  const list = Array.from({ length: 1000 }, (_, index) => index);
  return { nested: { a: 1, nan: Number.NaN }, list, set: new Set([1]), map: new Map([['a', [0]]]) };
}
