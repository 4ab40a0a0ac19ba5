import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { HistoryEvent, Json } from '../../../src/tools/histories/index.ts';
import {
  checkLinearizability,
  KEY_DOES_NOT_EXIST,
  PRECONDITION_FAILED,
} from '../../../src/tools/histories/index.ts';
import { MORE, SOAK } from '../../support/more.ts';
import { isLinearizableByTrial, listOrdersByTrial } from './brute-force.ts';
import { randomFrom, simulateRegisters } from './simulated-registers.ts';

/** A fixed seed gives the same runs each time. On a failure, fast-check prints the seed and the path. */
const SEED = 20240607;
const VALUES: readonly Json[] = [null, 1, 2, 3];

const small = fc.record({
  seed: fc.integer(),
  operations: fc.integer({ min: 1, max: 7 }),
  processes: fc.integer({ min: 1, max: 5 }),
  values: fc.constantFrom<readonly Json[] | 'unique'>(
    'unique',
    VALUES.slice(0, 2),
    VALUES.slice(1, 3),
    VALUES,
  ),
  info: fc.constantFrom(0, 0.2, 0.5),
  fail: fc.constantFrom(0, 0.15),
});

/** Changes some results at random. The new history may be legal or not. */
function mutate(events: readonly HistoryEvent[], seed: number): HistoryEvent[] {
  const random = randomFrom(seed);
  return events.map((event) => {
    if (event.type === 'ok' && event.f === 'read' && random() < 0.5) {
      return { ...event, value: VALUES[Math.floor(random() * VALUES.length)] ?? null };
    }
    if (event.f !== 'cas' || event.type === 'invoke' || random() > 0.3) return event;
    const { error: _, ...bare } = event;
    if (event.type === 'fail' && random() < 0.5) return { ...bare, type: 'ok' };
    return { ...bare, type: 'fail', error: random() < 0.5 ? KEY_DOES_NOT_EXIST : PRECONDITION_FAILED };
  });
}

/**
 * A change may let a process continue after an `info`, which the checker does not allow. So each operation
 * gets a new process if necessary.
 */
const withOwnProcesses = (events: readonly HistoryEvent[]): HistoryEvent[] => {
  const current = new Map<HistoryEvent['process'], number>();
  let next = 0;
  return events.map((event) => {
    if (event.type === 'invoke') {
      current.set(event.process, next);
      next += 1;
    }
    return { ...event, process: current.get(event.process) ?? 0 };
  });
};

test('the verdict for a small history is the same as that of trying every order', async () => {
  const seen = { ok: 0, illegal: 0, unknown: 0 };
  const property = fc.property(small, fc.integer(), fc.boolean(), (options, mutation, mutated) => {
    const events = simulateRegisters({ ...options, keys: ['x'] });
    const checked = mutated ? withOwnProcesses(mutate(events, mutation)) : events;
    const { verdict, keys } = checkLinearizability(checked);
    const expected = isLinearizableByTrial(checked) ? 'ok' : 'illegal';
    // A history without completed operations is legal, but its verdict is "unknown" because nothing was
    // checked.
    expect(verdict).toBe(keys.length === 0 ? 'unknown' : expected);
    seen[verdict] += 1;
    if (!mutated) expect(expected).toBe('ok');
  });
  await fc.assert(property, { seed: SEED, numRuns: 1000 * MORE });
  expect(seen.ok).toBeGreaterThan(250);
  expect(seen.illegal).toBeGreaterThan(125);
});

test('with ignoresCasCodes, a history is legal if it is so with some choice of the errors of refused cas', async () => {
  let excused = 0;
  const isRefused = ({ f, error }: HistoryEvent) =>
    f === 'cas' && (error === KEY_DOES_NOT_EXIST || error === PRECONDITION_FAILED);
  const property = fc.property(small, fc.integer(), (options, mutation) => {
    const events = withOwnProcesses(mutate(simulateRegisters({ ...options, keys: ['x'] }), mutation));
    if (events.some(({ createIfNotExists }) => createIfNotExists)) return;
    let choices = [events];
    for (const refused of events.filter(isRefused)) {
      choices = choices.flatMap((choice) =>
        [KEY_DOES_NOT_EXIST, PRECONDITION_FAILED].map((error) =>
          choice.map((event) => (event === refused ? { ...event, error } : event)),
        ),
      );
    }
    const isLegal = choices.some(isLinearizableByTrial);
    expect(checkLinearizability(events, { ignoresCasCodes: true }).verdict !== 'illegal').toBe(isLegal);
    if (isLegal && !isLinearizableByTrial(events)) excused += 1;
  });
  await fc.assert(property, { seed: SEED, numRuns: 1500 * MORE });
  expect(excused).toBeGreaterThan(18);
});

test('the smallest contradiction is still a contradiction without the other operations', async () => {
  let illegal = 0;
  const property = fc.property(small, fc.integer(), (options, mutation) => {
    const events = withOwnProcesses(mutate(simulateRegisters({ ...options, keys: ['x'] }), mutation));
    const core = checkLinearizability(events).keys[0]?.violation?.core;
    if (core === undefined) return;
    illegal += 1;
    const kept = new Set(core.flatMap(({ invocation, completion }) => [invocation, completion]));
    expect(isLinearizableByTrial(events.filter((event) => kept.has(event)))).toBe(false);
  });
  await fc.assert(property, { seed: SEED, numRuns: 1000 * MORE });
  expect(illegal).toBeGreaterThan(165);
});

test('an explanation shows a longest order, and blames only the operations that cannot follow it', async () => {
  let illegal = 0;
  const property = fc.property(small, fc.integer(), (options, mutation) => {
    const events = withOwnProcesses(mutate(simulateRegisters({ ...options, keys: ['x'] }), mutation));
    const violation = checkLinearizability(events).keys[0]?.violation;
    if (violation === undefined) return;
    illegal += 1;
    const orders = listOrdersByTrial(events).sort(
      (a, b) => b.covered - a.covered || b.firstCompletion - a.firstCompletion,
    );
    const { covered, firstCompletion } = orders[0]!;
    expect(violation.text).toContain(`The longest possible order covers ${covered} of`);
    const best = orders.filter((one) => one.covered === covered && one.firstCompletion === firstCompletion);
    expect(best.map(({ next }) => next)).toContainEqual(
      violation.stuck.map(({ invocation }) => invocation.index),
    );
  });
  await fc.assert(property, { seed: SEED, numRuns: 3000 * MORE });
  expect(illegal).toBeGreaterThan(500);
});

test('a large history of atomic registers has the verdict "ok"', async () => {
  const options = fc.record({
    seed: fc.integer(),
    processes: fc.integer({ min: 2, max: 20 }),
    values: fc.constantFrom<readonly Json[] | 'unique'>('unique', [0, 1, 2, 3, 4], VALUES),
    info: fc.constantFrom(0, 0.005, 0.02),
    fail: fc.constantFrom(0, 0.05),
  });
  const property = fc.property(options, (chosen) => {
    const keys = [0, '0', null, { a: 1 }, [1], true];
    const result = checkLinearizability(simulateRegisters({ ...chosen, operations: 1200, keys }));
    expect(result.verdict, result.reason).toBe('ok');
    expect(result.keys.length).toBe(keys.length);
  });
  await fc.assert(property, { seed: SEED, numRuns: SOAK ? 15 * MORE : 5 });
});

test('the checker handles ten thousand operations of twenty processes, and finds one wrong result among them', () => {
  const keys = Array.from({ length: 40 }, (_, i) => `key ${i}`);
  const events = simulateRegisters({
    seed: 11,
    operations: 10_000,
    processes: 20,
    keys,
    values: 'unique',
    info: 0.004,
  });
  expect(checkLinearizability(events).verdict).toBe('ok');
  const reads = events.filter(({ type, f, value }) => type === 'ok' && f === 'read' && value !== null);
  const late = reads.at(-50);
  const older = reads.find(({ key, value }) => key === late?.key && value !== late?.value);
  const lie = events.map((event) => (event === late ? { ...event, value: older?.value ?? null } : event));
  const result = checkLinearizability(lie);
  expect(result.verdict).toBe('illegal');
  expect(result.keys.filter(({ verdict }) => verdict === 'illegal').map(({ key }) => key)).toEqual([
    late?.key,
  ]);
});
