import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { createActor, createMachine } from 'xstate';
import { mutantsOf, objectionTo, pathsOf, type Reference } from '../../../src/tools/paths/index.ts';
import { lamp, lampModel } from './toys.ts';

const { paths } = pathsOf({ ...lampModel, all: true });

/** The reference for the lamp: its light, and whether it is broken. */
const reference: Reference<typeof lamp> = () => {
  let light = 0;
  let isBroken = false;
  return ({ before, event, after, effects }) => {
    if (event.type === 'press') light = light === 0 ? 10 : 0;
    if (event.type === 'dim' && light === 10) light = Math.max(0, light - event.by);
    else if (event.type === 'dim') light = 0;
    if (event.type === 'break') isBroken = true;
    assert.equal(after.context.light, light);
    assert.equal(after.matches('off'), !isBroken && light === 0);
    assert.equal(after.matches('broken'), isBroken);
    const isClick = event.type === 'press' || (event.type === 'look' && before.matches({ on: 'bright' }));
    assert.deepEqual(effects, isClick ? [{ type: 'click' }] : []);
  };
};

describe('mutants of a chart', () => {
  const mutants = mutantsOf(lamp);

  it('lack a transition, an action or a guard, or lead to another state', () => {
    expect(mutants.map(({ name }) => name).filter((name) => name.startsWith('on.bright dim'))).toEqual([
      'on.bright dim #1 [canDim]: removed',
      'on.bright dim #1 [canDim]: leads to off',
      'on.bright dim #1 [canDim]: leads to on.bright',
      'on.bright dim #1 [canDim]: leads to broken',
      'on.bright dim #1 [canDim]: without dim',
      'on.bright dim #1 [canDim]: without canDim',
      'on.bright dim #2: removed',
      'on.bright dim #2: leads to off',
      'on.bright dim #2: leads to on.bright',
      'on.bright dim #2: leads to broken',
      'on.bright dim #2: without darken',
    ]);
    const kinds = mutants.filter(({ name }) => name.startsWith('off press')).map(({ kind }) => kind);
    expect(kinds).toEqual([
      'removed',
      ...Array(3).fill('misdirected'),
      ...Array(2).fill('without an action'),
    ]);
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
  });

  it('exclude those that must behave like the chart', () => {
    const names = mutants.map(({ name }) => name);
    // These two transitions do nothing, and no other transition handles the event.
    expect(names).not.toContain('(root) look: removed');
    expect(names).not.toContain('off dim: removed');
    // The chart is already in this state.
    expect(names).not.toContain('on.dimmed dim: leads to on.dimmed');
    expect(names).toContain('on.dimmed dim: removed');
  });

  it('differ from the chart in one thing, and do not change the chart', () => {
    const mutant = mutants.find(({ name }) => name === 'off press: leads to broken');
    if (mutant === undefined) throw new Error('there is no such mutant');
    const [healthy, sick] = [createActor(lamp).start(), createActor(mutant.machine).start()];
    for (const actor of [healthy, sick]) actor.send({ type: 'press' });
    expect(healthy.getSnapshot().value).toEqual({ on: 'bright' });
    expect([sick.getSnapshot().value, sick.getSnapshot().context]).toEqual(['broken', { light: 10 }]);
  });

  it('are detected by a reference, which accepts the chart itself', () => {
    expect(objectionTo(lamp, paths, reference)).toBeNull();
    const unnoticed = mutants.filter(({ machine }) => objectionTo(machine, paths, reference) === null);
    // A lamp without light turns off from any state, and the reference does not distinguish bright from
    // dimmed.
    expect(unnoticed.map(({ name }) => name)).toEqual([
      '(root) look: leads to on.dimmed',
      'off dim: leads to on.dimmed',
      'on press: leads to on.dimmed',
      'on.bright look: leads to on.dimmed',
      'on.bright dim #2: leads to off',
      'on.dimmed dim: leads to off',
    ]);
  });

  it('with an endless loop are stopped', () => {
    const chain = createMachine({
      id: 'chain',
      initial: 'a',
      states: { a: { always: 'b' }, b: { always: 'c' }, c: {} },
    });
    const objections = mutantsOf(chain).map(({ name, machine }) => [
      name,
      objectionTo(machine, [{ input: undefined, events: [] }], () => () => {})?.slice(0, 13) ?? null,
    ]);
    expect(objections).toContainEqual(['b (always): leads to a', 'Infinite loop']);
    expect(objections).toContainEqual(['b (always): removed', null]);
  });
});
