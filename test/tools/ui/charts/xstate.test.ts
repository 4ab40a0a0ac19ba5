import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, type AnyStateNode, createActor, createMachine, type StateValue } from 'xstate';
import { catalogue } from '../../../../machines/index.ts';
import { guardText } from '../../../../src/core/runtime/introspection/labels.ts';
import { modelOf } from '../../../../src/core/runtime/introspection/model.ts';
import { activeIds } from '../../../../src/core/trace/world.ts';
import { xstateSourceOf } from '../../../../src/tools/ui/charts/formats/xstate.ts';
import { overviewOf } from '../../../../src/tools/ui/charts/overview.ts';
import { randomMachine } from '../../../core/runtime/accelerate/random-machine.ts';
import { Tape } from '../../../core/runtime/accelerate/tape.ts';
import { Calls } from '../../../core/runtime/accelerate/user-functions.ts';
import { MORE } from '../../../support/more.ts';
import { expectRunnableExport, load } from './exports.ts';
import { player } from './player.ts';

/** `event [guard]`, whether the guard is a field of the transition or a part of its event. */
function labelOf(eventType: string, guard: unknown): string {
  const event = eventType.replace(/(?<=\]|^always) \d+$/, '').replace(' [else]', '') || 'always';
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
  const loaded = load(xstateSourceOf(modelOf(entry)));

  it('has the same structure in XState as the chart', () => {
    expect(structureOf(loaded.root)).toEqual(structureOf(machine.root));
    expect(Object.keys(loaded.implementations.actions).sort()).toEqual(
      Object.keys(machine.implementations.actions).sort(),
    );
  });

  it('has a stable configuration for every state when stock XState simulates it', () => {
    const resting = findRestingStates(loaded);
    expect(modelOf(entry).states.filter(({ id }) => !resting.has(id))).toEqual([]);
  });

  it('runs, and takes every event in every state', () => expectRunnableExport(machine));
});

it('the source of a random machine runs, and has its structure', async () => {
  const tapes = fc.uint8Array({ maxLength: 400, size: 'max' });
  const property = fc.property(tapes, (bytes) =>
    expectRunnableExport(randomMachine(new Tape(bytes), new Calls(), true)),
  );
  await fc.assert(property, { numRuns: 100 * MORE });
});

describe('a source', () => {
  it('contains invoked actors, delays and inline functions by name, and keeps events that are ignored', () => {
    const loaded = load(xstateSourceOf(modelOf({ machine: player })));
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
    const resting = findRestingStates(load(xstateSourceOf(modelOf({ machine }))));
    expect(modelOf({ machine }).states.filter(({ id }) => !resting.has(id))).toEqual([]);
  });

  it('implements a guard under its whole text, and each named delay', () => {
    const isLeader = (context: object) => 'leader' in context;
    const machine = createMachine(
      {
        description: 'The first line.\nThe second line.',
        initial: 'idle',
        states: {
          idle: { on: { write: { guard: ({ context }) => isLeader(context), target: 'writing' } } },
          writing: { after: { fixed: 'idle', random: { target: 'writing', reenter: true } } },
        },
      },
      { delays: { fixed: 250, random: () => Math.random() } },
    );
    expectRunnableExport(machine);
    expect(load(xstateSourceOf(modelOf({ machine }))).implementations.delays).toEqual({
      fixed: 250,
      random: 1000,
    });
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
    const loaded = load(xstateSourceOf(modelOf({ name: 'odd', title: 'Odd', purpose: 'A test.', machine })));
    expect(structureOf(loaded.root)).toEqual(structureOf(machine.root));
  });
});

describe('the source of an overview', () => {
  const loadOverview = (machine: AnyStateMachine) => load(xstateSourceOf(overviewOf(modelOf({ machine }))));
  const arrowsOf = (machine: AnyStateMachine) => {
    const { root, states } = modelOf({ machine });
    return new Set(
      [root, ...states].flatMap(({ path, transitions }) =>
        transitions.flatMap(({ targets }) => targets.map((target) => `${path} -> ${target}`)),
      ),
    );
  };

  it.each(catalogue)('reaches every state of $name, without actions', (entry) => {
    const loaded = loadOverview(entry.machine);
    const resting = findRestingStates(loaded);
    expect(modelOf(entry).states.filter(({ id }) => !resting.has(id))).toEqual([]);
    expect(arrowsOf(loaded)).toEqual(arrowsOf(entry.machine));
    expect(loaded.implementations.actions).toEqual({});
  });

  it('connects the same states as a random machine', async () => {
    const property = fc.property(fc.uint8Array({ maxLength: 400, size: 'max' }), (bytes) => {
      const machine = randomMachine(new Tape(bytes), new Calls(), true);
      expect(arrowsOf(loadOverview(machine))).toEqual(arrowsOf(machine));
    });
    await fc.assert(property, { numRuns: 100 * MORE });
  });

  it('keeps a guard only if it chooses the target, and an ignored event only if it prevents a change', () => {
    const on = {
      ping: { actions: 'pong' },
      quit: { actions: 'warn' },
      save: [{ guard: 'isNew', target: 'b' }, { target: 'b' }],
    };
    const machine = createMachine({ initial: 'a', on: { quit: '.b' }, states: { a: { on }, b: {} } });
    expect(loadOverview(machine).config.states?.a?.on).toEqual({ quit: {}, save: { target: 'b' } });
  });
});
