import type { Json } from '../../machines/json.ts';
import type { MachineAction } from './detached-machine.ts';

/** An event for an actor, as JSON. */
export type ActorEvent = { readonly type: string; readonly [name: string]: Json };

/** A delayed event. It comes once, when the wall clock of the leader has reached `dueMs`. */
export type Timer = {
  readonly dueMs: number;
  readonly event: ActorEvent;
  /** The actor that gets it; left out for the actor itself. */
  readonly to?: string;
};
/** A promise that the leader runs. */
export type Invoked = {
  readonly src: string;
  readonly input?: Json;
  /** The index of the log at which it began. It tells two runs of the same `invoke` apart. */
  readonly since: number;
};

/** An actor between its events: plain data, which nodes keep in memory and on disk. */
export type ActorState = {
  readonly value: Json;
  readonly context: Json;
  readonly status: 'active' | 'done' | 'error' | 'stopped';
  /** The version of the machine that it comes from; left out for machines without a version. */
  readonly version?: string;
  readonly output?: Json;
  /** The ids of the states that a history state returns to. */
  readonly history?: { readonly [id: string]: readonly string[] };
  readonly timers?: { readonly [id: string]: Timer };
  readonly invoked?: { readonly [id: string]: Invoked };
};

/** Where and when an event is applied. */
export type Moment = {
  readonly index: number;
  /** The wall clock of the node that took the event. */
  readonly nowMs: number;
};

/** What an event has led to. */
export type ActorStep = {
  readonly state: ActorState;
  readonly emitted: readonly ActorEvent[];
  /** Events for other actors, by their names `type/id`. */
  readonly sent: readonly { readonly to: string; readonly event: ActorEvent }[];
  /** The machine's own actions, which change nothing in its state. */
  readonly actions: readonly MachineAction[];
};

/** An event that an actor does not take. Nothing has changed. */
export type Refusal = {
  readonly text: string;
  readonly value: Json;
  readonly takes: readonly string[];
  /** The machine has thrown an error. */
  readonly hasThrown?: true;
};

/** How a promise has ended. */
export type PromiseResult = { readonly output: Json } | { readonly error: Json };

/** An actor after an entry of the log: its name `type/id`, its state, and what it has emitted. */
export type ActorChange = readonly [name: string, state: ActorState, emitted: readonly ActorEvent[]];

/** Leaves out empty fields, because there may be millions of actors. */
export function compact(state: { [Field in keyof ActorState]: ActorState[Field] | undefined }): ActorState {
  const { value, context, status, version, output, history, timers, invoked } = state as ActorState;
  return {
    value,
    context,
    status,
    ...(version === undefined ? {} : { version }),
    ...(output === undefined ? {} : { output }),
    ...(isEmpty(history) ? {} : { history }),
    ...(isEmpty(timers) ? {} : { timers }),
    ...(isEmpty(invoked) ? {} : { invoked }),
  } as ActorState;
}

function isEmpty(fields: object | undefined): boolean {
  for (const _ in fields) return false;
  return true;
}

/**
 * An actor as it is stored: as JSON text. That takes less than half the memory of objects, and no action can modify it.
 * Earlier data directories have objects.
 */
export function storedState(stored: Json): ActorState {
  return (typeof stored === 'string' ? JSON.parse(stored) : stored) as ActorState;
}

/** The state value of a stored actor. Most are read without parsing the context. */
export function storedValue(stored: Json): Json {
  const simple = typeof stored === 'string' ? /^\{"value":"([^"\\]*)"/.exec(stored) : null;
  return simple?.[1] ?? storedState(stored).value;
}

/** The event by which XState tells an actor that its promise has ended. */
export function endOfPromise(child: string, result: PromiseResult): ActorEvent {
  return 'output' in result
    ? { type: `xstate.done.actor.${child}`, output: result.output, actorId: child }
    : { type: `xstate.error.actor.${child}`, error: result.error, actorId: child };
}
