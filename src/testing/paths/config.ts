import { type AnyStateMachine, type AnyStateNode, createMachine } from 'xstate';

/** Reads and changes the configs of charts as plain data, to build mutants. All changes are made to copies. */

export type TransitionConfig = { target?: unknown; guard?: unknown; [name: string]: unknown };
export type StateConfig = {
  on?: { [event: string]: unknown };
  always?: unknown;
  states?: { [name: string]: StateConfig };
  [name: string]: unknown;
};

/** A deep copy of a chart's config. Functions and objects with a class are shared. */
export function configOf(machine: AnyStateMachine): StateConfig {
  return copy(machine.config) as StateConfig;
}

function copy(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(copy);
  if (typeof value !== 'object' || value === null || !isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, copy(inner)]));
}

/** Whether an object was written as `{ … }`, and is no actor logic. */
export function isPlain(value: object): boolean {
  const isLiteral = [Object.prototype, null].includes(Object.getPrototypeOf(value));
  return isLiteral && !('getInitialSnapshot' in value);
}

/** The part of a copied config that describes a state. */
export function stateConfig(config: StateConfig, node: AnyStateNode): StateConfig {
  return node.path.reduce((state, name) => state.states?.[name] as StateConfig, config);
}

/**
 * The transitions for an event as a list, whichever way the config writes them.
 * @param event null for eventless transitions
 */
export function transitionList(state: StateConfig, event: string | null): TransitionConfig[] {
  const [holder, field] = placeOf(state, event);
  return listOf(holder[field]).map(
    (one) => (typeof one === 'string' ? { target: one } : one) as TransitionConfig,
  );
}

type Fields = { [field: string]: unknown };

/** The object and the field of a config in which the transitions for an event are written. */
function placeOf(state: StateConfig, event: string | null): readonly [holder: Fields, field: string] {
  if (event === null) return [state, 'always'];
  const [, kind = '', owner = ''] =
    /^xstate\.(after|done\.state|done\.actor|error\.actor|snapshot)\.(.*)$/s.exec(event) ?? [];
  if (kind === 'done.state') return [state, 'onDone'];
  if (kind === 'after') {
    const after = state.after as Fields | undefined;
    const delays = Object.keys(after ?? {}).filter((delay) => owner.startsWith(`${delay}.`));
    const delay = delays.sort((a, b) => b.length - a.length)[0];
    if (after !== undefined && delay !== undefined) return [after, delay];
  }
  const invoked = listOf(state.invoke).find((one, index) => {
    const { id } = one as Fields;
    return id === undefined ? owner.startsWith(`${index}.`) : id === owner;
  });
  const field = { 'done.actor': 'onDone', 'error.actor': 'onError', snapshot: 'onSnapshot' }[kind];
  if (invoked !== undefined && field !== undefined) return [invoked as Fields, field];
  state.on = { ...state.on };
  return [state.on, event];
}

/** Turns a config value into a list: XState allows one value, a list, or nothing. */
export function listOf(written: unknown): readonly unknown[] {
  return Array.isArray(written) ? written : written === undefined ? [] : [written];
}

/** Replaces the transitions for an event. An empty list removes them. */
export function setTransitions(
  state: StateConfig,
  event: string | null,
  list: readonly TransitionConfig[],
): void {
  const [holder, field] = placeOf(state, event);
  if (list.length === 0) delete holder[field];
  else holder[field] = list;
}

/**
 * Creates a machine from a config, with the implementations of another machine.
 *
 * @param guards replaces the guards of the other machine
 */
export function build<M extends AnyStateMachine>(
  config: StateConfig,
  machine: M,
  guards: unknown = machine.implementations.guards,
): M {
  const implementations = { ...machine.implementations, guards };
  return createMachine(config as never, implementations as never) as unknown as M;
}

const MAX_MICROSTEPS = 100;

/** Like `build`, for a chart that may be faulty. XState throws if its eventless transitions do not end. */
export function buildBounded<M extends AnyStateMachine>(config: StateConfig, machine: M): M {
  const options = { ...(config.options as object | undefined), maxIterations: MAX_MICROSTEPS };
  return build({ ...config, options }, machine);
}
