import { expect } from 'vitest';
import {
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type AnyStateNode,
  createActor,
  createMachine,
  fromCallback,
  SimulatedClock,
} from 'xstate';
import { actionText, guardText } from '../../../../src/core/runtime/introspection/labels.ts';
import { modelOf } from '../../../../src/core/runtime/introspection/model.ts';
import { xstateSourceOf } from '../../../../src/tools/ui/charts/formats/xstate.ts';

/** Runs a source as if a reader had pasted it into a file. It may import only XState. */
export function load(source: string): AnyStateMachine {
  const [before, imports, after] = source.split(/^import \{ (.*) \} from 'xstate';\n/m) as [
    string,
    string,
    string,
  ];
  expect(before.split('\n').filter((line) => line !== '' && !line.startsWith('//'))).toEqual([]);
  expect(after).toMatch(/^\nexport const machine = createMachine\(/);
  const body = after.replace('export const machine =', 'return');
  return new Function(`{ ${imports} }`, body)({ createMachine, fromCallback }) as AnyStateMachine;
}

/** The states of a chart with their transitions, without the events, which an export adds to. */
function outlineOf(node: AnyStateNode): unknown {
  const transitions = [...node.transitions.values(), node.always ?? []].flat();
  const textsOf = (actions: unknown) => [actions ?? []].flat().map(actionText);
  return {
    id: node.id,
    type: node.type,
    history: node.history,
    initial: node.type === 'compound' ? [node.initial.target[0]!.id, textsOf(node.initial.actions)] : null,
    entry: textsOf(node.config.entry),
    exit: textsOf(node.config.exit),
    invoked: node.invoke.map(({ id }) => id),
    delays: [...new Set(node.after.map(({ delay }) => delay))],
    transitions: transitions
      .map(({ target, actions, reenter }) =>
        JSON.stringify([target?.map(({ id }) => id), textsOf(actions), reenter]),
      )
      .sort(),
    states: Object.values(node.states).map(outlineOf),
  };
}

const MAX_CONFIGURATIONS = 30;

/**
 * Checks that the export of a machine loads, has the structure of the machine, and takes each of its events and delays
 * in each state.
 */
export function expectRunnableExport(machine: AnyStateMachine): void {
  const source = xstateSourceOf(modelOf({ machine }));
  const loaded = load(source);
  expect(outlineOf(loaded.root), source).toEqual(outlineOf(machine.root));
  for (const guard of modelOf({ machine }).states.flatMap(({ transitions }) =>
    transitions.map((one) => one.guard),
  ))
    if (guard !== null && !/["'\\(]/.test(guard)) expect(source).toContain(guardText(guard));
  // A loop then fails the test, and does not hang it.
  loaded.options = { maxIterations: 1000 };
  const types = loaded.events
    .filter((type) => !type.startsWith('xstate.done.state'))
    .map((type) => type.replace(/\*$/, 'other'));
  const paths = new Map<string, readonly string[]>();
  const visit = (path: readonly string[]) => {
    const actor = createActor(loaded, { clock: new SimulatedClock() });
    actor.subscribe({ error() {} });
    actor.start();
    // An unhandled error of an actor that is not running would end any machine.
    for (const type of path) if (actor.getSnapshot().can({ type })) actor.send({ type });
    const { value, status, error, children }: AnyMachineSnapshot = actor.getSnapshot();
    actor.stop();
    if (status === 'error') throw new Error(`after [${path.join(', ')}]: ${error}\n${source}`);
    if (Object.values(children).includes(undefined))
      throw new Error(`an actor has no implementation\n${source}`);
    const key = JSON.stringify(value);
    if (status === 'active' && !paths.has(key) && paths.size < MAX_CONFIGURATIONS) paths.set(key, path);
  };
  visit([]);
  for (const path of paths.values()) for (const type of types) visit([...path, type]);
}
