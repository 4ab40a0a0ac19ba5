import { describe, expect, it } from 'vitest';
import {
  type AnyStateMachine,
  and,
  assign,
  cancel,
  createMachine,
  enqueueActions,
  fromPromise,
  raise,
  sendTo,
  spawnChild,
  stopChild,
} from 'xstate';
import { accelerate } from '../../../../src/core/runtime/accelerate/accelerate.ts';
import { CannotAccelerate } from '../../../../src/core/runtime/accelerate/operations.ts';
import { createScope } from '../../../../src/core/runtime/accelerate/scope.ts';
import { createStepper } from '../../../../src/core/runtime/step.ts';

const child = fromPromise(async () => 1);

/** A machine with this state `a`. */
function withState(a: object, implementations: object = {}): AnyStateMachine {
  const config = { id: 'm', initial: 'a', context: {}, states: { a, b: {} } };
  return createMachine(config as never, implementations as never) as AnyStateMachine;
}

const REFUSED: readonly (readonly [what: string, machine: () => AnyStateMachine, text: string])[] = [
  ['invoke', () => withState({ invoke: { src: child } }), 'state "m.a": it invokes "xstate.invoke.0.m.a"'],
  ['after', () => withState({ after: { 10: 'b' } }), 'state "m.a": `after` is not supported'],
  [
    'two states with one id',
    () => withState({ initial: 'x', states: { x: { id: 'same' }, y: { id: 'same' } } }),
    'state "m.a": two states have the same id',
  ],
  [
    'spawnChild',
    () => withState({ entry: spawnChild(child) }),
    'state "m.a", entry: xstate.spawnChild is not supported',
  ],
  [
    'stopChild',
    () => withState({ exit: stopChild('c') }),
    'state "m.a", exit: xstate.stopChild is not supported',
  ],
  [
    'cancel as a named action',
    () => withState({ on: { go: { actions: 'forget' } } }, { actions: { forget: cancel('x') } }),
    'state "m.a", on "go", action "forget": xstate.cancel',
  ],
  [
    'a delayed raise',
    () => withState({ always: { guard: () => false, actions: raise({ type: 'x' } as never, { delay: 5 }) } }),
    'state "m.a", always: its event is delayed',
  ],
  [
    'a delayed sendTo',
    () => withState({ entry: sendTo('c', { type: 'x' }, { delay: () => 5 }) }),
    'state "m.a", entry: its event is delayed',
  ],
  [
    'an action without an implementation',
    () => withState({ initial: { target: 'x', actions: { type: 'greet' } }, states: { x: {} } }),
    'state "m.a", initial, action "greet": it has no implementation',
  ],
  [
    'a guard without an implementation, within another guard',
    () => withState({ on: { go: { guard: and(['isReady' as never]) } } }),
    'state "m.a", on "go": the guard "isReady" has no implementation',
  ],
  [
    'a guard with its own `check`',
    () => withState({ on: { go: { guard: Object.assign(() => true, { check: () => true }) } } }),
    'state "m.a", on "go": a guard has a `check` that is not XState\'s own',
  ],
  [
    'functions within an output',
    () => withState({ initial: 'x', states: { x: { type: 'final', output: { n: () => 1 } } } }),
    'state "m.a.x": functions within an output',
  ],
];

describe('accelerate throws an error for a machine that it cannot replay exactly, and names the place', () => {
  for (const [what, machine, text] of REFUSED) {
    it(what, () => {
      expect(() => accelerate(machine())).toThrow(CannotAccelerate);
      expect(() => accelerate(machine())).toThrow(`the stepper cannot run the chart "m": ${text}`);
    });
  }
});

it.each([
  [{ after: { 10: 'b' } }, 'timer.set'],
  [{ invoke: { src: 'work' } }, 'emit an effect'],
])('the error for %j names the alternative', (state, alternative) => {
  expect(() => createStepper(withState(state))).toThrow(
    expect.objectContaining({ hint: expect.stringContaining(alternative) }),
  );
});

describe('a feature that appears only during a step causes an error in that step', () => {
  const cases: readonly (readonly [what: string, action: unknown, text: string])[] = [
    [
      'spawn in an assign',
      assign(({ spawn }) => ({ c: spawn(child) })),
      'state "m.a", on "go": xstate.assign spawns an actor',
    ],
    ['enqueue.spawnChild', enqueueActions(({ enqueue }) => enqueue.spawnChild(child)), 'xstate.spawnChild'],
    ['enqueue.stopChild', enqueueActions(({ enqueue }) => enqueue.stopChild('c')), 'xstate.stopChild'],
    ['enqueue.cancel', enqueueActions(({ enqueue }) => enqueue.cancel('c')), 'xstate.cancel'],
    ['enqueue of a spawn', enqueueActions(({ enqueue }) => enqueue(spawnChild(child))), 'xstate.spawnChild'],
    [
      'enqueue.raise with a delay',
      enqueueActions(({ enqueue }) => enqueue.raise({ type: 'x' } as never, { delay: 1 })),
      'its event is delayed',
    ],
    [
      'enqueue.assign that spawns',
      enqueueActions(({ enqueue }) => enqueue.assign(({ spawn }) => ({ c: spawn(child) }))),
      'xstate.assign spawns an actor',
    ],
  ];
  for (const [what, action, text] of cases) {
    it(what, () => {
      const machine = accelerate(withState({ on: { go: { actions: action } } }));
      const scope = createScope(machine, () => {});
      const step = () => machine.transition(machine.getInitialSnapshot(scope), { type: 'go' }, scope);
      expect(step).toThrow(CannotAccelerate);
      expect(step).toThrow(text);
    });
  }
});
