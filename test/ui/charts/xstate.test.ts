import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, type AnyStateNode, createActor, createMachine, type StateValue } from 'xstate';
import { catalogue } from '../../../machines/index.ts';
import { guardText } from '../../../src/runtime/introspection/labels.ts';
import { modelOf } from '../../../src/runtime/introspection/model.ts';
import { activeIds } from '../../../src/trace/world.ts';
import { sourceOf } from '../../../src/ui/charts/formats/xstate.ts';
import { player } from './player.ts';

/** Runs a source as if a reader had pasted it into a file. It may import only XState. */
function load(source: string): AnyStateMachine {
  const [before, after] = source.split("import { createMachine } from 'xstate';\n") as [string, string];
  expect(before.split('\n').filter((line) => line !== '' && !line.startsWith('//'))).toEqual([]);
  expect(after).not.toMatch(/\b(?:import|require|export (?!const machine = createMachine\())/);
  expect(after.match(/createMachine\(/g)).toHaveLength(1);
  const body = after.replace('export const machine =', 'return');
  return new Function('createMachine', body)(createMachine) as AnyStateMachine;
}

/** `event [guard]`, whether the guard is a field of the transition or a part of its event. */
function labelOf(eventType: string, guard: unknown): string {
  const event = eventType.replace(' [else]', '') || 'always';
  return guard === undefined ? event : `${event} [${guardText(guard)}]`;
}

/** The ids of the states in which a machine can rest, after any series of events without payload. */
function findRestingStates(machine: AnyStateMachine): Set<string> {
  const paths = new Map<string, readonly string[]>();
  const resting = new Set<string>();
  const visit = (path: readonly string[]) => {
    const actor = createActor(machine).start();
    for (const type of path) actor.send({ type });
    const { value, status } = actor.getSnapshot() as { value: StateValue; status: string };
    for (const id of activeIds(machine.id, value)) resting.add(id);
    if (status === 'active' && !paths.has(JSON.stringify(value))) paths.set(JSON.stringify(value), path);
  };
  visit([]);
  const events = machine.events.filter((type) => type !== '*');
  for (const path of paths.values()) for (const type of events) visit([...path, type]);
  return resting;
}

/** The structure of a chart: its states, transitions and actions by name. */
function structureOf(node: AnyStateNode): unknown {
  const names = (list: readonly unknown[]) =>
    list.map((named) => (typeof named === 'string' ? named : (named as { type: string; params?: unknown })));
  const transitions = [...node.transitions.values(), node.always ?? []].flat();
  return {
    id: node.id,
    type: node.type,
    description: node.description,
    initial: node.type === 'compound' ? node.initial.target.map(({ id }) => id) : [],
    entry: names(node.entry),
    exit: names(node.exit),
    transitions: transitions.map(({ eventType, guard, target, actions, reenter, description }) => ({
      label: labelOf(eventType, guard),
      target: (target ?? []).map(({ id }) => id),
      actions: names(actions),
      reenter,
      description,
    })),
    states: Object.values(node.states).map(structureOf),
  };
}

describe.each(catalogue.map((entry) => [entry.name, entry] as const))('the source of %s', (_, entry) => {
  const machine: AnyStateMachine = entry.machine;
  const loaded = load(sourceOf(modelOf(entry)));

  it('has the same structure in XState as the chart', () => {
    expect(structureOf(loaded.root)).toEqual(structureOf(machine.root));
    expect(Object.keys(loaded.implementations.actions)).toEqual(Object.keys(machine.implementations.actions));
  });

  it('has a stable configuration for every state when stock XState simulates it', () => {
    const resting = findRestingStates(loaded);
    expect(modelOf(entry).states.filter(({ id }) => !resting.has(id))).toEqual([]);
  });

  it('runs, and accepts every event in its initial state', () => {
    for (const type of machine.events.filter((event) => event !== '*')) {
      const actor = createActor(loaded).start();
      actor.send({ type });
      expect([type, actor.getSnapshot().status]).toEqual([type, expect.stringMatching(/active|done/)]);
      expect(actor.getSnapshot().error).toBeUndefined();
    }
  });
});

describe('a source', () => {
  it('contains invoked actors, delays and inline functions by name, and keeps events that are ignored', () => {
    const loaded = load(sourceOf(modelOf({ machine: player })));
    expect(loaded.events).toEqual(expect.arrayContaining(player.events));
    const { playing, loading } = loaded.states.playback?.states ?? {};
    expect(loading?.invoke.map(({ src }) => src)).toEqual(['load']);
    expect(playing?.entry.slice(0, 2)).toEqual([
      { type: 'track', params: { as: 'play' } },
      "performance.mark('playing')",
    ]);
    expect(playing?.transitions.get('PLAY')).toMatchObject([{ target: undefined, actions: [] }]);
  });

  it('reaches the later choices of delays and invocations, and a transition that a child guards', () => {
    const choices = (first: string, second: string) => [
      { guard: () => false, target: first },
      { target: second },
    ];
    const machine = createMachine({
      initial: 'waiting',
      on: { STOP: '.stopped' },
      states: {
        waiting: { after: { 100: choices('loading', 'nested') }, on: { STOP: { guard: () => false } } },
        loading: {
          invoke: { src: 'load', onDone: choices('end', 'empty') },
          on: { STOP: { guard: () => false } },
        },
        nested: {
          initial: 'last',
          states: { last: { type: 'final' } },
          onDone: choices('end', 'skipped'),
          on: { STOP: { guard: () => false } },
        },
        end: { type: 'final' },
        empty: { type: 'final' },
        skipped: { type: 'final' },
        stopped: { type: 'final' },
      },
    });
    const resting = findRestingStates(load(sourceOf(modelOf({ machine }))));
    expect(modelOf({ machine }).states.filter(({ id }) => !resting.has(id))).toEqual([]);
  });

  it('may contain any text and any params', () => {
    const machine = createMachine({
      id: 'odd "chart"',
      description: `It's "quoted",\nwith a \\ and a \`tick\`.`,
      initial: 'a-b',
      states: {
        'a-b': { on: { 'x.y': { actions: { type: 'note', params: { n: 1, list: [], none: null } } } } },
      },
    });
    const loaded = load(sourceOf(modelOf({ name: 'odd', title: 'Odd', purpose: 'A test.', machine })));
    expect(structureOf(loaded.root)).toEqual(structureOf(machine.root));
  });
});
