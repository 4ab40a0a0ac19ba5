import { expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine, sendTo } from 'xstate';
import { eventually, sometimes } from '../../../../src/core/maelstrom/protocol/properties.ts';
import { scenario } from '../../../../src/server/testing/scenario/model.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { formatTrace, splitComposedActor } from '../../../../src/tools/model-check/counterexample.ts';
import { searchLiveness } from '../../../../src/tools/model-check/liveness.ts';
import type { Model } from '../../../../src/tools/model-check/model.ts';

const receiver = createMachine({ id: 'receiver', initial: 'a', states: { a: { on: { X: 'b' } }, b: {} } });

/** A machine whose timers go round for ever. */
const looping = (entry: readonly unknown[] = []) =>
  createMachine({
    id: 'loop',
    entry: entry as never,
    initial: 'asking',
    states: { asking: { after: { 1000: 'waiting' } }, waiting: { after: { 1000: 'asking' } } },
  });

/** A scenario that claims that `bob` reaches the state `b`. Clients send one event, which no machine handles. */
function claiming(kind: typeof eventually, actors: { bob: AnyStateMachine; loop?: AnyStateMachine }): Model {
  return scenario({
    actors,
    events: { [actors.loop ? 'loop' : 'bob']: [{ type: 'START' }] },
    maxEvents: 1,
    properties: [kind('bob is at b', ({ bob }) => bob.value === 'b')],
  }) as Model;
}

it('"eventually" finds a run that loops forever', () => {
  const model = claiming(eventually, { loop: looping(), bob: receiver });
  expect(formatTrace(...splitComposedActor(model, check(model)))).toMatch(
    /and then, forever:\n +\d +loop +after 1 s +asking\n +\d +loop +after 1 s +waiting$/,
  );
});

it('"eventually" assumes that every message is delivered', () => {
  const loop = looping([sendTo(({ system }) => system.get('receiver/bob'), { type: 'X' })]);
  expect(check(claiming(eventually, { loop, bob: receiver }))).toMatchObject({ verdict: 'holds' });
});

it('"eventually" finds a run that stops', () => {
  const bob = createMachine({ initial: 'a', states: { a: { after: { 2: 'c', 3: 'b' } }, b: {}, c: {} } });
  const model = claiming(eventually, { bob });
  expect(formatTrace(...splitComposedActor(model, check(model)))).toMatch(
    /bob +after 2 ms +c\n.*and nothing more can happen$/s,
  );
});

it('"eventually" reports no violation for states that an incomplete search has not explored', () => {
  const count = assign({ n: ({ context }) => context.n + 1 });
  const bob = createMachine({
    context: { n: 0 },
    initial: 'a',
    states: { a: { after: { 1: { target: 'a', reenter: true, actions: count as never } } } },
  });
  const model = claiming(eventually, { bob });
  expect(searchLiveness(model, model.properties[0] as never, 5)).toMatchObject({
    complete: false,
    violation: null,
  });
});

it('"sometimes" fails if it holds in no state', () => {
  expect(check(claiming(sometimes, { bob: receiver }))).toMatchObject({
    verdict: 'violated',
    property: 'bob is at b',
    complete: true,
    violation: null,
  });
});
