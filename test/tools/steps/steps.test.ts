import { describe, expect, it, onTestFinished } from 'vitest';
import { assign, createMachine, enqueueActions } from 'xstate';
import { eventually, protocol, reply, send } from '../../../src/core/maelstrom/protocol/index.ts';
import { modelOf } from '../../../src/core/runtime/introspection/model.ts';
import { ProtocolCheck } from '../../../src/tools/model-check/protocol/check.ts';
import { formatResult } from '../../../src/tools/model-check/protocol/report.ts';
import { fitSentence, foldRepeats, formatSteps } from '../../../src/tools/steps/print.ts';
import { createStep } from '../../../src/tools/steps/record.ts';
import { describeChange } from '../../../src/tools/steps/values.ts';
import { caption } from '../../../src/tools/ui/charts/formats/mermaid.ts';

/** What `check` prints for a chart that gets "go" at n1, and never reaches its goal. */
function printHang(config: object): string {
  const definition = protocol({
    node: createMachine({ context: { count: 0 }, ...config }),
    network: { lossy: false, duplicating: false },
    requests: [['n1', { type: 'go' }]],
    properties: [eventually('the goal', () => false)],
  });
  const check = new ProtocolCheck(definition, { nodes: 2 });
  return formatResult(check, check.run(), 0);
}

const waiting = (state: object) => ({ initial: 'waiting', states: { waiting: state } });

describe('a counterexample', () => {
  it('tells a step that sends from one that is silent, and from one that is ignored', () => {
    const go = { actions: [send('n2', { type: 'ask', term: 1 }), send('n2', { type: 'add' })] };
    const text = printHang({ on: { go, add: { actions: assign({ count: 1 }) } } });
    expect(text).toMatch(/n1 {2}go from c1 +sends ask to n2; sends add to n2\n/);
    expect(text).toMatch(/n2 {2}ask from n1 {term: 1} +IGNORED\n/);
    expect(text).toMatch(/n2 {2}add from n1 +count=1 {2}sends nothing\n/);
    expect(text).toMatch(/n2 {2}count=1 {2}no timer runs\n +No message is in flight/);
  });

  it.each([
    [
      { after: { 100: 'waiting' } },
      'after 100 ms" targets its own state without reenter: true, so it fires only once',
    ],
    [{ after: { 100: { actions: assign({ count: 1 }) } } }, 'after 100 ms" has no target with reenter: true'],
    [
      { after: { 100: { target: 'waiting', reenter: true } }, on: { go: 'waiting' } },
      'does not restart "after 100 ms"',
    ],
  ])('names the missing reenter of %j', (state, note) => {
    expect(printHang(waiting(state))).toContain(note);
  });

  it('lists a timer that starts again, and has no advice about it', () => {
    const text = printHang(waiting({ after: { 100: { target: 'waiting', reenter: true } }, on: { go: {} } }));
    expect(text).toContain('n1  waiting count=0  timers: after 100 ms');
    expect(text).not.toContain('reenter');
  });

  it.each([
    ['send', () => void send('n2', { type: 'ask' })],
    ['reply', () => reply({ type: 'go_ok' } as never)],
  ])('names the line on which a plain function drops %s()', (name, actions) => {
    expect(printHang({ on: { go: { actions } } })).toMatch(
      new RegExp(`${name}\\(\\) returns an action.*steps.test.ts:\\d+`),
    );
  });

  it('names the line on which enqueueActions drops send(), but not one whose action sometimes runs', () => {
    const actions = enqueueActions(({ enqueue }) => {
      send('n2', { type: 'ask' });
      enqueue(['go_ok', 'error'].map((type) => reply({ type } as never))[0]!);
    });
    expect(printHang({ on: { go: { actions } } }).match(/.* never ran/g)).toEqual([
      expect.stringMatching(/^send\(\) at steps.test.ts:\d+/),
    ]);
  });

  it('lets a plain function wake a child that enqueues send()', () => {
    const wake = { actions: enqueueActions(({ enqueue }) => enqueue(send('n2', { type: 'ask' }))) };
    const actions = ({ self }: { self: object }) =>
      Object(self).getSnapshot().children.child.send({ type: 'wake' });
    const invoke = { id: 'child', src: createMachine({ on: { wake } } as object) };
    expect(printHang({ invoke, on: { go: { actions } } })).toContain('sends ask to n2');
  });
});

it.each([
  ['abc', 'ab', ['log[2] removed']],
  ['abc', 'bc', ['log[0] removed']],
  ['ab', 'abb', ['log[2]={term: 1, request: "b"}']],
  ['abc', 'axc', ['log[1] replaced by {term: 1, request: "x"}']],
  ['abc', 'abc', []],
])('the change of a long list from %s to %s is %j', (before, after, changes) => {
  const logOf = (text: string) => [...text].map((request) => ({ term: 1, request }));
  expect(describeChange('log', logOf(before), logOf(after))).toEqual(changes);
});

it.each([40, 80, 120])('a long step fits %i columns, and loses no character', (width) => {
  const step = { ...createStep('n1', 'word '.repeat(40)), changes: ['x'.repeat(200)], sends: ['sends a'] };
  const lines = formatSteps([step], width);
  expect(lines.filter(({ length }) => length > width)).toEqual([]);
  expect(lines.join('').replaceAll(' ', '')).toBe(`1n1${'word'.repeat(40)}${'x'.repeat(200)}sendsa`);
});

it('the numbers of steps count the folded ones', () => {
  const steps = [...'aaaab'].map((event) => createStep('n1', event));
  expect(formatSteps(foldRepeats(steps))).toEqual([
    '   1  n1  a',
    '      3 steps repeat steps above',
    '   5  n1  b',
  ]);
});

it('a diagram shows reenter', () => {
  const machine = createMachine(waiting({ on: { a: 'waiting', b: { target: 'waiting', reenter: true } } }));
  expect(modelOf({ machine }).states[0]!.transitions.map(caption)).toEqual(['a', 'b (reenter)']);
});

it.each([
  [true, 'FAILED: n1 never replied to\n    the request'],
  [false, 'FAILED: n1 never replied to the request'],
])('a verdict is wrapped only in a terminal (%s)', (isTerminal, expected) => {
  const { isTTY, columns } = process.stdout;
  onTestFinished(() => void Object.assign(process.stdout, { isTTY, columns }));
  Object.assign(process.stdout, { isTTY: isTerminal, columns: 30 });
  expect(fitSentence('FAILED: n1 never replied to the request')).toBe(expected);
});
