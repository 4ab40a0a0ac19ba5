import type { AnyActorScope, AnyMachineSnapshot, AnyStateMachine, EventObject } from 'xstate';

/**
 * This file declares the types of the XState internals that the accelerator uses. XState does not promise to keep them,
 * so differential tests compare the accelerator's results with those of stock XState.
 */

/** The first argument that XState passes to a user's action, and to the `resolve` method of a built-in one. */
export type ActionArgs = {
  readonly context: object;
  readonly event: EventObject;
  readonly self: unknown;
  readonly system: unknown;
};

/** Any function from a user's chart, such as a guard, an action or an output. Its arguments depend on which it is. */
export type UserFunction = (...args: never[]) => unknown;

/** An action made by `assign`, `emit`, `raise` and so on. XState first calls `resolve`, and then `execute`. */
export type BuiltIn = {
  readonly type: string;
  resolve(
    scope: AnyActorScope,
    snapshot: Snapshot,
    args: ActionArgs,
    params: unknown,
    action: unknown,
    extra: { readonly internalQueue: EventObject[]; readonly deferredActorIds: unknown },
  ): [Snapshot, unknown, readonly unknown[] | undefined];
  retryResolve?(scope: AnyActorScope, snapshot: Snapshot, params: unknown): void;
  execute?(scope: AnyActorScope, params: unknown): void;
};

/** The actions with which XState starts and stops children. They must come from the copy of XState that runs the machine. */
export type ChildActions = Pick<typeof import('xstate'), 'spawnChild' | 'stopChild'>;

export type XStateTransition = {
  readonly target: readonly StateNode[] | undefined;
  actions: readonly unknown[];
  guard: unknown;
};

export type StateNode = {
  readonly id: string;
  readonly type: 'atomic' | 'compound' | 'parallel' | 'final' | 'history';
  readonly order: number;
  readonly config: { readonly after?: object };
  readonly states: { readonly [key: string]: StateNode };
  readonly invoke: readonly { readonly id: string; readonly src: string; readonly onSnapshot?: unknown }[];
  readonly transitions: ReadonlyMap<string, readonly XStateTransition[]>;
  readonly always: readonly XStateTransition[] | undefined;
  readonly initial: { actions: readonly unknown[] };
  entry: readonly unknown[];
  exit: readonly unknown[];
  output: unknown;
};

/**
 * The internal layout of an XState snapshot. The fields are in XState's order, so that V8 gives the accelerator's
 * snapshots and XState's the same object shape.
 */
export type Snapshot = {
  readonly status: 'active' | 'done' | 'error' | 'stopped';
  readonly output: unknown;
  readonly error: unknown;
  readonly machine: unknown;
  readonly context: object;
  readonly _nodes: readonly StateNode[];
  readonly value: unknown;
  readonly tags: ReadonlySet<string>;
  readonly children: object;
  readonly historyValue: { readonly [id: string]: readonly StateNode[] };
  readonly matches: unknown;
  readonly hasTag: unknown;
  readonly can: unknown;
  readonly getMeta: unknown;
  readonly toJSON: unknown;
};

export type Machine = {
  readonly id: string;
  readonly idMap: ReadonlyMap<string, StateNode>;
  options: { readonly maxIterations?: number } | undefined;
  implementations: {
    readonly actions: { readonly [name: string]: unknown };
    readonly guards: { readonly [name: string]: unknown };
  };
  getTransitionData(snapshot: Snapshot, event: EventObject): readonly XStateTransition[];
  transition(snapshot: Snapshot, event: EventObject, scope: AnyActorScope): Snapshot;
};

/** Casts a machine from XState's public type to the internal type that the accelerator uses. */
export function internalsOf(machine: AnyStateMachine): Machine {
  return machine as unknown as Machine;
}

/** Lists the transitions of a state, including eventless ones. Their order is the same in every copy of a machine. */
export function listTransitions({ transitions, always = [] }: StateNode): XStateTransition[] {
  return [...transitions.values(), always].flat();
}

/** Returns a snapshot's `historyValue` with `map` applied to each state that it remembers. */
export function mapHistory<T>({ historyValue }: Snapshot, map: (node: StateNode) => T) {
  return Object.fromEntries(Object.entries(historyValue).map(([id, nodes]) => [id, nodes.map(map)]));
}

/**
 * Copies a snapshot with another context. All fields are written out, because spreading a snapshot takes V8 ten times
 * as long.
 */
export function withContext<S extends AnyMachineSnapshot>(snapshot: S, context: S['context']): S {
  const from = snapshot as unknown as Snapshot;
  const like: Snapshot = {
    status: from.status,
    output: from.output,
    error: from.error,
    machine: from.machine,
    context,
    _nodes: from._nodes,
    value: from.value,
    tags: from.tags,
    children: from.children,
    historyValue: from.historyValue,
    matches: from.matches,
    hasTag: from.hasTag,
    can: from.can,
    getMeta: from.getMeta,
    toJSON: from.toJSON,
  };
  return like as unknown as S;
}
