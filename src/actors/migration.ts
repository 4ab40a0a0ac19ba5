import type { AnyStateMachine, AnyStateNode } from 'xstate';
import type { Json } from '../../machines/json.ts';
import { type ActorState, compact } from './actor-state.ts';
import { logicIn } from './invokes.ts';
import { toPlain } from './plain.ts';

/** Turns the state of an actor of an earlier version into one of this version. */
type Migrate = (old: { readonly value: Json; readonly context: Json; readonly version: string }) => {
  readonly value: unknown;
  readonly context: unknown;
};

/**
 * An actor of an earlier version in this machine. It goes through `meta.migrate`, if the machine has that.
 * @param nodesOf the active states for a state value; throws if the machine lacks one
 * @throws Error that says what does not fit, and what to do
 */
export function migrated(
  machine: AnyStateMachine,
  state: ActorState,
  nodesOf: (value: Json) => readonly AnyStateNode[],
): ActorState {
  const { migrate = (old) => old } = (machine.config.meta ?? {}) as { readonly migrate?: Migrate };
  const next = migrate({ value: state.value, context: state.context, version: state.version ?? '' });
  const value = toPlain(next.value, 'the migrated value');
  const nodes = nodesOf(value);
  return compact({
    ...state,
    value,
    context: toPlain(next.context, 'the migrated context'),
    version: machine.version || undefined,
    timers: timersIn(nodes, state),
    invoked: promisesIn(machine, nodes, state),
  });
}

/**
 * XState names the timer of an `after` by its delay and its state. If one of the two has changed, the timer goes to an
 * `after` of the active states that has none, the innermost first. It keeps its time.
 */
function timersIn(nodes: readonly AnyStateNode[], { timers = {} }: ActorState): ActorState['timers'] {
  const afters = nodes.toSorted((a, b) => b.path.length - a.path.length).flatMap(({ after }) => after);
  const known = new Set(afters.map(({ eventType }) => eventType));
  let free = afters.filter(({ eventType }) => !Object.hasOwn(timers, eventType));
  return Object.fromEntries(
    Object.entries(timers).map(([id, timer]) => {
      if (!id.startsWith('xstate.after.') || known.has(id)) return [id, timer];
      const { eventType: type = id } =
        free.find(({ source }) => id.endsWith(`.${source.id}`)) ??
        // A state that still exists has lost its `after`, so its timer ends without effect.
        (nodes.some((node) => id.endsWith(`.${node.id}`))
          ? {}
          : (free.find(({ delay }) => id.startsWith(`xstate.after.${delay}.`)) ?? free[0] ?? {}));
      free = free.filter(({ eventType }) => eventType !== type);
      return [type, { ...timer, event: { type } }];
    }),
  );
}

/** An open promise must keep its id, because the called service knows it by that. Its `src` may change. */
function promisesIn(
  machine: AnyStateMachine,
  nodes: readonly AnyStateNode[],
  { invoked = {} }: ActorState,
): ActorState['invoked'] {
  return Object.fromEntries(
    Object.entries(invoked).map(([id, promise]) => {
      const invokes = nodes.flatMap(({ invoke }) => invoke);
      const same = invokes.find((one) => one.id === id);
      if (same !== undefined) return [id, { ...promise, src: String(same.src) }];
      const isSpawned =
        !promise.src.startsWith('xstate.') &&
        logicIn(machine, promise.src) !== undefined &&
        !invokes.some(({ src }) => src === promise.src);
      if (isSpawned) return [id, promise];
      throw new Error(`it waits for the promise "${id}", and its state has no invoke with that id`);
    }),
  );
}
