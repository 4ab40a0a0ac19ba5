import {
  type ActionFunction,
  assign,
  type EventObject,
  enqueueActions,
  type ParameterizedObject,
} from 'xstate';

/**
 * This file has the helpers from which the protocol charts build their actions and guards. An action either updates the
 * context or emits effects. Both kinds are pure functions with a name in `setup`. So the config of a chart is JSON,
 * which tools can draw, explore and replay.
 */

// `Any` lets this file wrap XState's `assign` and `enqueueActions` without spelling out the nine type parameters of an
// action. It does not leak: the functions that charts pass to `chartActions` are fully type-checked.
// biome-ignore lint/suspicious/noExplicitAny: the only boundary to XState's inference.
type Any = any;

/** Selects from a union of events the one whose `type` is `T`. */
export type EventOf<TEvent extends EventObject, T extends TEvent['type']> = Extract<TEvent, { type: T }>;

type Action<TContext, TEvent extends EventObject, TEffect extends EventObject> = ActionFunction<
  TContext & Any,
  TEvent,
  TEvent,
  ParameterizedObject['params'] | undefined,
  never,
  never,
  never,
  never,
  TEffect
>;

type Guard<TContext, TEvent> = (args: { context: TContext; event: TEvent }) => boolean;

/**
 * Creates the actions and guards of one chart.
 *
 * - `update(fn)`: an action that changes the fields of the context that `fn` returns.
 * - `effects(fn)`: an action that emits the effects that `fn` returns, in order.
 * - `guard(fn)`: a condition.
 *
 * Each `fn` gets the context and the event. You can list event types before `fn` to narrow its event. Any other event
 * then throws, because it means that the chart is wrong.
 *
 * The result is an ordinary XState action or guard. It also exposes the pure function as `pureUpdate`, `pureEffects` or
 * `pureGuard`. The accelerator, which replays XState's steps, calls that directly
 * (docs/architecture.md#why-charts-are-accelerated).
 */
export function chartActions<TContext, TEvent extends EventObject, TEffect extends EventObject>() {
  type EventTypes = readonly TEvent['type'][];
  type NarrowedEvent<T extends EventTypes> = T extends readonly [] ? TEvent : EventOf<TEvent, T[number]>;

  function narrow<T extends EventTypes>(types: T, event: TEvent): NarrowedEvent<T> {
    if (types.length > 0 && !types.includes(event.type)) {
      throw new Error(`an action for ${types.join(' or ')} was called with the event ${event.type}`);
    }
    return event as NarrowedEvent<T>;
  }

  /** Wraps a function so that it throws for any event whose type is not in `types`. */
  function withEventCheck<T extends EventTypes, R>(
    types: T,
    fn: (context: TContext, event: NarrowedEvent<T>) => R,
  ): (context: TContext, event: TEvent) => R {
    if (types.length === 0) return fn as (context: TContext, event: TEvent) => R;
    return (context, event) => fn(context, narrow(types, event));
  }

  return {
    /** An action that changes the context. A transition has at most one. */
    update<const T extends EventTypes>(
      ...args: [...types: T, fn: (context: TContext, event: NarrowedEvent<T>) => Partial<TContext>]
    ): Action<TContext, TEvent, TEffect> {
      const [types, fn] = splitArguments<
        T,
        (context: TContext, event: NarrowedEvent<T>) => Partial<TContext>
      >(args);
      const pureUpdate = withEventCheck(types, fn);
      return Object.assign(assign((({ context, event }: Any) => pureUpdate(context, event)) as Any), {
        pureUpdate,
      }) as Any;
    },
    /** An action that emits effects. It sees the context after the actions before it. */
    effects<const T extends EventTypes>(
      ...args: [...types: T, fn: (context: TContext, event: NarrowedEvent<T>) => readonly TEffect[]]
    ): Action<TContext, TEvent, TEffect> {
      const [types, fn] = splitArguments<
        T,
        (context: TContext, event: NarrowedEvent<T>) => readonly TEffect[]
      >(args);
      const pureEffects = withEventCheck(types, fn);
      const emitAll = ({ context, event, enqueue }: Any) => {
        for (const effect of pureEffects(context, event)) enqueue.emit(effect);
      };
      return Object.assign(enqueueActions(emitAll as Any), { pureEffects }) as Any;
    },
    /** A condition on the context and the event. */
    guard<const T extends EventTypes>(
      ...args: [...types: T, fn: (context: TContext, event: NarrowedEvent<T>) => boolean]
    ): Guard<TContext, TEvent> {
      const [types, fn] = splitArguments<T, (context: TContext, event: NarrowedEvent<T>) => boolean>(args);
      const pureGuard = withEventCheck(types, fn);
      return Object.assign(({ context, event }: Any) => pureGuard(context, event), { pureGuard });
    },
  };
}

function splitArguments<T, F>(args: readonly unknown[]): [T, F] {
  return [args.slice(0, -1) as T, args.at(-1) as F];
}
