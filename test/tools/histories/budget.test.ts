import { expect, test } from 'vitest';
import { checkLinearizability, PRECONDITION_FAILED } from '../../../src/tools/histories/index.ts';
import { Recorder } from './recorder.ts';
import { simulateRegisters } from './simulated-registers.ts';

const MANY = Array.from({ length: 30 }, (_, i) => i);
const hard = simulateRegisters({
  seed: 5,
  operations: 300,
  processes: 10,
  keys: ['x'],
  values: [0, 1, 2, 3],
});

test('an empty history has the verdict "unknown", because nothing was checked', () => {
  const result = checkLinearizability([]);
  expect(result.verdict).toBe('unknown');
  expect(result.reason).toContain('nothing was checked');
});

test('a history without completed operations has the verdict "unknown", and the result names its keys', () => {
  const { events } = new Recorder()
    .whole(0, 'write', 'x', 'info', { value: 1 })
    .whole(1, 'write', 'y', 'fail', { value: 1 })
    .whole(2, 'read', 'x', 'info');
  const result = checkLinearizability(events);
  expect(result.verdict).toBe('unknown');
  expect(result.keys).toEqual([]);
  expect(result.uncheckedKeys).toEqual(['x', 'y']);
});

test('an unchecked key does not change the verdict for the others', () => {
  const { events } = new Recorder()
    .whole(0, 'write', 'x', 'info', { value: 1 })
    .whole(1, 'write', 'y', 'ok', { value: 1 });
  const result = checkLinearizability(events);
  expect([result.verdict, result.uncheckedKeys]).toEqual(['ok', ['x']]);
});

test('the verdict is "unknown" when the budget for one key or for all keys is used up', () => {
  expect(checkLinearizability(hard).verdict).toBe('ok');
  for (const options of [{ maxStatesPerKey: 5 }, { maxStates: 5 }]) {
    const result = checkLinearizability(hard, options);
    expect(result.verdict).toBe('unknown');
    expect(result.reason).toMatch(/^key "x": undecided after \d+ states: the budget ran out$/);
  }
});

test('an illegal key decides the verdict, although the budget of another was used up', () => {
  const illegal = new Recorder().whole(99, 'read', 'y', 'ok', { value: 1 }).events;
  const shifted = illegal.map((event) => ({ ...event, index: event.index + hard.length, timeMs: 1e9 }));
  const result = checkLinearizability([...hard, ...shifted], { maxStatesPerKey: 5 });
  expect(result.keys.map(({ verdict }) => verdict)).toEqual(['unknown', 'illegal']);
  expect(result.verdict).toBe('illegal');
});

test('a cancelled check has the verdict "unknown"', () => {
  const result = checkLinearizability(hard, { cancelled: () => true });
  expect([result.verdict, result.reason]).toEqual(['unknown', 'key "x": the check was cancelled']);
});

test('a check can be cancelled in the middle of one key', () => {
  const events = simulateRegisters({
    seed: 3,
    operations: 900,
    processes: 20,
    keys: ['x'],
    values: MANY,
    mix: [1, 4, 1],
    info: 0.02,
  });
  let asked = 0;
  const result = checkLinearizability(events, {
    cancelled: () => {
      asked += 1;
      return asked > 2;
    },
  });
  expect(result.verdict).toBe('unknown');
  expect(result.states).toBeLessThan(5000);
});

test('equal histories have equal results, including the number of states', () => {
  expect(checkLinearizability(hard)).toEqual(checkLinearizability(hard));
});

test('unknown writes of values that nobody has seen are interchangeable, so their subsets are not searched', () => {
  const recorder = new Recorder().whole(0, 'write', 'x', 'ok', { value: 'a' });
  for (const value of MANY) recorder.whole(1 + value, 'write', 'x', 'info', { value });
  // Each refusal needs one of the unknown writes, and there is one too few.
  for (let round = 0; round <= MANY.length; round += 1) {
    recorder.whole(0, 'write', 'x', 'ok', { value: 'a' });
    recorder.whole(0, 'cas', 'x', 'fail', { value: ['a', 'b'], error: PRECONDITION_FAILED });
  }
  const options = { maxStates: 1000 };
  expect(checkLinearizability(recorder.events, options).verdict).toBe('illegal');
  expect(checkLinearizability(recorder.events.slice(0, -4), options).verdict).toBe('ok');
});
