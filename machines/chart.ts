import {
  type ActionFunction,
  assign,
  type EventObject,
  enqueueActions,
  type ParameterizedObject,
} from 'xstate';

/**
 * Charts act in only two ways: an action updates the context, or it emits effects. Both are pure functions with a
 * name in `setup`, so the config of a chart is JSON. Tools can draw, explore and replay it.
 */

// XState's type of an action has nine parameters, and only these matter here. This is the only place with unchecked types. The
// functions that charts pass to `chartActions` are fully checked.
// biome-ignore lint/suspicious/noExplicitAny: the only boundary to XState's inference.
type Any = any;

/** The event of a union with the type `T`. */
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
 * Each `fn` gets the context and the event. Event types before the function restrict the event; any other event
 * throws, because the chart is wrong. The result is an ordinary action or guard of XState. It also has the function
 * itself as `pureUpdate`, `pureEffects` or `pureGuard`, which the accelerator calls directly (decision 0009).
 */
export function chartActions<TContext, TEvent extends EventObject, TEffect extends EventObject>() {
  type Types = readonly TEvent['type'][];
  type Given<T extends Types> = T extends readonly [] ? TEvent : EventOf<TEvent, T[number]>;

  function narrow<T extends Types>(types: T, event: TEvent): Given<T> {
    if (types.length > 0 && !types.includes(event.type)) {
      throw new Error(`an action for ${types.join(' or ')} was called with the event ${event.type}`);
    }
    return event as Given<T>;
  }

  /** The function with a check of its events. */
  function pure<T extends Types, R>(
    types: T,
    fn: (context: TContext, event: Given<T>) => R,
  ): (context: TContext, event: TEvent) => R {
    if (types.length === 0) return fn as (context: TContext, event: TEvent) => R;
    return (context, event) => fn(context, narrow(types, event));
  }

  return {
    /** An action that changes the context. A transition has at most one. */
    update<const T extends Types>(
      ...args: [...types: T, fn: (context: TContext, event: Given<T>) => Partial<TContext>]
    ): Action<TContext, TEvent, TEffect> {
      const [types, fn] = split<T, (context: TContext, event: Given<T>) => Partial<TContext>>(args);
      const pureUpdate = pure(types, fn);
      return Object.assign(assign((({ context, event }: Any) => pureUpdate(context, event)) as Any), {
        pureUpdate,
      }) as Any;
    },
    /** An action that emits effects. It sees the context after the actions before it. */
    effects<const T extends Types>(
      ...args: [...types: T, fn: (context: TContext, event: Given<T>) => readonly TEffect[]]
    ): Action<TContext, TEvent, TEffect> {
      const [types, fn] = split<T, (context: TContext, event: Given<T>) => readonly TEffect[]>(args);
      const pureEffects = pure(types, fn);
      const emitAll = ({ context, event, enqueue }: Any) => {
        for (const effect of pureEffects(context, event)) enqueue.emit(effect);
      };
      return Object.assign(enqueueActions(emitAll as Any), { pureEffects }) as Any;
    },
    /** A condition on the context and the event. */
    guard<const T extends Types>(
      ...args: [...types: T, fn: (context: TContext, event: Given<T>) => boolean]
    ): Guard<TContext, TEvent> {
      const [types, fn] = split<T, (context: TContext, event: Given<T>) => boolean>(args);
      const pureGuard = pure(types, fn);
      return Object.assign(({ context, event }: Any) => pureGuard(context, event), { pureGuard });
    },
  };
}

function split<T, F>(args: readonly unknown[]): [T, F] {
  return [args.slice(0, -1) as T, args.at(-1) as F];
}
