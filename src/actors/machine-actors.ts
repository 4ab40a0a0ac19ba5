import type { Subject } from 'rxjs';
import {
  type ActorView,
  ERROR,
  type LookOperation,
  type Outcome,
  type SendOperation,
  type SettleOperation,
} from '../../machines/operations.ts';
import {
  type ActorChange,
  type ActorEvent,
  type ActorState,
  type ActorStep,
  endOfPromise,
  type Moment,
  type Refusal,
  storedState,
} from './actor-state.ts';
import type { ActorStore, ActorType } from './actor-type.ts';
import { type CellStep, emit } from './cell.ts';
import type { MachineAction } from './detached-machine.ts';
import type { Cause } from './determinism.ts';
import type { MachineType } from './machine-type.ts';
import type { MachineVersions } from './machine-versions.ts';
import { copyOf } from './plain.ts';

/** The name of an actor in the state is this prefix, its type, a slash and its id. */
export const ACTOR = 'actor/';

/** An actor that was changed, and its machine's own actions, for the leader to carry out. */
export type Acted = {
  readonly type: MachineType;
  readonly id: string;
  readonly state: ActorState;
  readonly actions: readonly MachineAction[];
};

/** An entry of the log for an actor, with everything that it has changed. */
export type AppliedEvent = Cause & {
  readonly index: number;
  readonly op: SendOperation | SettleOperation;
  /** The actor of the operation comes first. Empty if it did not take the event. */
  readonly changes: readonly ActorChange[];
  /** The new states as JSON, as far as that was needed already. */
  readonly texts: readonly string[];
  /** What a machine has thrown, so that the event was refused; null for nothing. */
  readonly failure: string | null;
};

/** The latest event that an actor has taken within one entry, and the sum of all its steps there. */
type Taken = {
  readonly type: MachineType;
  readonly id: string;
  readonly event: ActorEvent;
  readonly step: ActorStep;
};

/** How many events one event may cause at other actors. Beyond that, they would probably go on for ever. */
const MAX_EVENTS = 1000;
/** A state must fit into one message between nodes, also with escapes. */
const MAX_STATE_LENGTH = 2_000_000;

/**
 * The actors of the user's machines. Between events an actor is plain data. Events that actors send each other are part
 * of the same log entry, so they arrive exactly once, and no client sees a state in between.
 */
export class MachineActors implements ActorType<SendOperation | SettleOperation | LookOperation> {
  readonly operations = ['send', 'settle', 'look'] as const;
  readonly #versions: Pick<MachineVersions, 'of'>;
  readonly #store: ActorStore;
  readonly #steps: Subject<CellStep> | undefined;
  /** Called for each actor that an entry has changed. */
  onActed: ((acted: Acted) => void) | null = null;
  /** Called for each entry, after its changes were stored. */
  onApplied: ((applied: AppliedEvent) => void) | null = null;

  constructor(versions: Pick<MachineVersions, 'of'>, store: ActorStore, steps?: Subject<CellStep>) {
    this.#versions = versions;
    this.#store = store;
    this.#steps = steps;
  }

  perform(op: SendOperation | SettleOperation | LookOperation, index: number): Outcome {
    if (op.type === 'look') return this.look(op);
    if (op.type === 'settle' || op.ifIndex === undefined) return this.#apply(op, index);
    const written = this.#writtenOf(op);
    if (op.ifIndex === written) return this.#apply(op, index);
    const text = `${op.actor} ${op.id} had its latest event at index ${written}, not ${op.ifIndex}`;
    return { type: 'error', code: ERROR.preconditionFailed, text };
  }

  look(op: LookOperation): Extract<Outcome, { type: 'look_ok' }> {
    const type = this.#versions.of(op.actor);
    const state = type === null ? null : this.#migrated(type, op.id);
    if (type === null || state === null) return { type: 'look_ok', actor: null, takes: [] };
    return { type: 'look_ok', actor: viewOf(state), takes: type.takes(state), written: this.#writtenOf(op) };
  }

  /** The actor `type/id` in the version that the cluster runs; null if it never had an event. */
  stateOf(name: string): ActorState | null {
    const found = this.#find(name);
    return found && this.#migrated(found.type, found.id);
  }

  /** Whether the actor `type/id` has the status `error`. */
  hasFailed(name: string): boolean {
    return this.stateOf(name)?.status === 'error';
  }

  /** Gives the actor `type/id` the status `error`. It keeps its context, and takes no more events. */
  stop(name: string, reason: string, index: number): void {
    const found = this.#find(name);
    if (found === null) return;
    const { type, id } = found;
    const step = type.fail(this.#migrated(type, id), `${type.name} ${id} was stopped: ${reason}`);
    this.#keep({ type, id, event: { type: 'xstate.stop' }, step }, index);
  }

  #apply(op: SendOperation | SettleOperation, index: number): Outcome {
    const { actor, id, nowMs } = op;
    const type = this.#versions.of(actor);
    if (type === null) {
      const text = `the machine ${actor} runs as soon as all members have it; try again`;
      return { type: 'error', code: ERROR.temporarilyUnavailable, text };
    }
    const now = { index, nowMs };
    const before = this.#migrated(type, id);
    const event = eventOf(op, before);
    const value = before?.value ?? null;
    // With copies, because an action may modify its event in place, and the log must stay as it is.
    const step =
      op.type === 'send' ? type.send(id, before, copyOf(event), now) : settled(type, copyOf(op), before, now);
    let result = step === null ? [] : 'text' in step ? step : this.#follow({ type, id, event, step }, now);
    const texts = 'text' in result ? [] : result.map((taken) => JSON.stringify(taken.step.state));
    if (texts.some(({ length }) => length > MAX_STATE_LENGTH)) {
      texts.length = 0;
      result = thrown(
        { type, id, event },
        `a state would be longer than ${MAX_STATE_LENGTH} characters as JSON; split the actor into several`,
      );
    }
    // The end of a timer or a promise has no sender that could get an error, so its actor fails.
    if (op.type === 'settle' && 'text' in result)
      result = [{ type, id, event, step: type.fail(before, result.text) }];
    const changes = 'text' in result ? [] : result.map((taken, i) => this.#keep(taken, index, texts[i]));
    const failure = 'text' in result && result.hasThrown ? result.text : null;
    this.onApplied?.({ index, op, type, value, event: event.type, changes, texts, failure });
    if (op.type === 'settle') return { type: 'settle_ok' };
    if ('text' in result) {
      const refusal = { value: result.hasThrown ? value : result.value, takes: result.takes };
      return { type: 'error', code: ERROR.abort, text: result.text, refusal };
    }
    const [, state, emitted] = changes[0] as ActorChange;
    return { type: 'send_ok', actor: viewOf(state), emitted };
  }

  /** Delivers the events that actors send each other. If one of them throws, none of them changes. */
  #follow(first: Taken, now: Moment): readonly Taken[] | Refusal {
    if (first.step.sent.length === 0) return [first];
    const all = new Map([[`${first.type.name}/${first.id}`, first]]);
    const queue = [...first.step.sent];
    for (const { to, event } of queue) {
      if (queue.length > MAX_EVENTS) {
        return thrown(first, `it leads to more than ${MAX_EVENTS} events between actors`);
      }
      const receiver = typeof to === 'string' ? this.#find(to) : null;
      // As in XState, an event for an actor that cannot exist is lost.
      if (receiver === null) continue;
      const { type, id } = receiver;
      const before = all.get(to)?.step;
      const next = type.send(id, before?.state ?? this.#migrated(type, id), event, now);
      if ('text' in next && next.hasThrown) return next;
      // As in XState, an actor ignores an event that its state does not take.
      if ('text' in next) continue;
      queue.push(...next.sent);
      const emitted = [...(before?.emitted ?? []), ...next.emitted];
      const actions = [...(before?.actions ?? []), ...next.actions];
      all.set(to, { type, id, event, step: { ...next, emitted, actions } });
    }
    return [...all.values()];
  }

  #keep(
    { type, id, event, step: { state, emitted, actions } }: Taken,
    index: number,
    text = JSON.stringify(state),
  ): ActorChange {
    const name = `${type.name}/${id}`;
    this.#store.set(ACTOR + name, [index, text], { actor: viewOf(state), emitted });
    this.onActed?.({ type, id, state, actions });
    if (this.#steps?.observed) {
      const chart = { cell: `${type.name} ${id}`, chart: `${type.name} actor`, machine: type.machine };
      emit(this.#steps, { ...chart, event, before: null, snapshot: state, effects: emitted });
    }
    return [name, state, emitted];
  }

  /** The type and the id in `type/id`; null if there can be no such actor. */
  #find(name: string): { readonly type: MachineType; readonly id: string } | null {
    const [actor, id] = partsOf(name);
    const type = id === '' ? null : this.#versions.of(actor);
    return type && { type, id };
  }

  #migrated(type: MachineType, id: string): ActorState | null {
    const stored = this.#store.get(`${ACTOR}${type.name}/${id}`);
    return stored === undefined ? null : type.adopt(id, storedState(stored[1]));
  }

  /** The index of an actor's latest event; 0 without one. */
  #writtenOf({ actor, id }: LookOperation | SendOperation): number {
    return this.#store.get(`${ACTOR}${actor}/${id}`)?.[0] ?? 0;
  }
}

function thrown({ type, id, event }: Omit<Taken, 'step'>, reason: string): Refusal {
  return {
    text: `${type.name} ${id} fails on ${event.type}: ${reason}`,
    value: null,
    takes: [],
    hasThrown: true,
  };
}

/** The type and the id in the name `type/id`. An id may contain slashes. */
export function partsOf(name: string): readonly [type: string, id: string] {
  const cut = name.indexOf('/');
  return cut < 0 ? [name, ''] : [name.slice(0, cut), name.slice(cut + 1)];
}

/** The event that an operation brings to its actor. */
export function eventOf(op: SendOperation | SettleOperation, before: ActorState | null): ActorEvent {
  if (op.type === 'send') return op.event;
  const { what } = op;
  if ('timer' in what) return before?.timers?.[what.timer]?.event ?? { type: what.timer };
  return endOfPromise(what.promise, what);
}

/** Null if the actor has left the state that had the timer or the promise. */
function settled(
  type: MachineType,
  { id, what }: SettleOperation,
  before: ActorState | null,
  now: Moment,
): ActorStep | null {
  if (before === null) return null;
  if ('timer' in what) return type.fire(id, before, what.timer, what.dueMs, now);
  return type.settle(id, before, what.promise, what.since, what, now);
}

/** An actor as clients see it. */
export function viewOf({ value, context, status, output }: ActorState): ActorView {
  return output === undefined ? { value, context, status } : { value, context, status, output };
}
