import type { Json } from '../../machines/json.ts';
import {
  type ActorView,
  ERROR,
  type LookOperation,
  type Outcome,
  type SendOperation,
  type SettleOperation,
} from '../../machines/operations.ts';
import type { ActorStore, ActorType } from './actor-type.ts';
import type { MachineAction } from './detached-machine.ts';
import type { ActorState, ActorStep, MachineType, Moment, Refusal } from './machine-type.ts';
import type { MachineVersions } from './machine-versions.ts';

/** The name of an actor in the state is this prefix, its type, a slash and its id. */
export const ACTOR = 'actor/';

/** An actor that was changed, and its machine's own actions, for the leader to carry out. */
export type Acted = {
  readonly type: MachineType;
  readonly id: string;
  readonly state: ActorState;
  readonly actions: readonly MachineAction[];
};

/** How many events one event may cause at other actors. Beyond that, they would probably go on for ever. */
const MAX_EVENTS = 1000;

/**
 * The actors of the user's machines. Between events an actor is plain data. Events that actors send each other are part
 * of the same log entry, so they arrive exactly once, and no client sees a state in between.
 */
export class MachineActors implements ActorType<SendOperation | SettleOperation | LookOperation> {
  readonly operations = ['send', 'settle', 'look'] as const;
  readonly #versions: MachineVersions;
  readonly #store: ActorStore;
  /** Called for each actor that an entry has changed. */
  onActed: ((acted: Acted) => void) | null = null;

  constructor(versions: MachineVersions, store: ActorStore) {
    this.#versions = versions;
    this.#store = store;
  }

  perform(op: SendOperation | SettleOperation | LookOperation, index: number): Outcome {
    if (op.type === 'look') return this.look(op);
    if (op.type === 'settle' || op.ifIndex === undefined) return this.#apply(op, index);
    const written = this.#writtenOf(op);
    if (op.ifIndex === written) return this.#apply(op, index);
    const text = `${op.actor} ${op.id} had its latest event at index ${written}, not ${op.ifIndex}`;
    return { type: 'error', code: ERROR.preconditionFailed, text };
  }

  #apply(op: SendOperation | SettleOperation, index: number): Outcome {
    const type = this.#versions.of(op.actor);
    if (type === null) {
      const text = `the machine ${op.actor} runs as soon as all members have it; try again`;
      return { type: 'error', code: ERROR.temporarilyUnavailable, text };
    }
    const now = { index, nowMs: op.nowMs };
    const before = this.#stateOf(type, op.id);
    const step =
      op.type === 'send' ? type.send(op.id, before, op.event, now) : settled(type, op, before, now);
    // The actor has left the state that had the timer or the promise.
    if (step === null) return { type: 'settle_ok' };
    if ('text' in step) return refused(step);
    const changed = this.#follow(type, op.id, step, now);
    if (op.type === 'settle') return { type: 'settle_ok' };
    const { state, emitted } = changed;
    return { type: 'send_ok', actor: viewOf(state), emitted };
  }

  look({ actor, id }: LookOperation): Extract<Outcome, { type: 'look_ok' }> {
    const type = this.#versions.of(actor);
    const state = type === null ? null : this.#stateOf(type, id);
    if (type === null || state === null) return { type: 'look_ok', actor: null, takes: [] };
    return {
      type: 'look_ok',
      actor: viewOf(state),
      takes: type.takes(state),
      written: this.#writtenOf({ actor, id }),
    };
  }

  /** Delivers the events that actors send each other, and stores all states. */
  #follow(type: MachineType, id: string, first: ActorStep, now: Moment): ActorStep {
    const steps = new Map([[`${type.name}/${id}`, { type, id, step: first }]]);
    const queue = [...first.sent];
    for (let i = 0; i < queue.length && i < MAX_EVENTS; i += 1) {
      const { to, event } = queue[i] as (typeof queue)[number];
      if (typeof to !== 'string') continue;
      const cut = to.indexOf('/');
      const [actor, other] = [to.slice(0, cut), to.slice(cut + 1)];
      const receiver = cut < 1 ? null : this.#versions.of(actor);
      // As in XState, an event for an actor that cannot exist is lost.
      if (receiver === null || other === '') continue;
      const before = steps.get(to)?.step;
      const next = receiver.send(other, before?.state ?? this.#stateOf(receiver, other), event, now);
      // As in XState, an actor ignores an event that its state does not take.
      if ('text' in next) continue;
      queue.push(...next.sent);
      const emitted = [...(before?.emitted ?? []), ...next.emitted];
      const actions = [...(before?.actions ?? []), ...next.actions];
      steps.set(to, { type: receiver, id: other, step: { ...next, emitted, actions } });
    }
    for (const one of steps.values()) {
      const { state, emitted, actions } = one.step;
      this.#store.set(`${ACTOR}${one.type.name}/${one.id}`, [now.index, state as Json], emitted);
      this.onActed?.({ type: one.type, id: one.id, state, actions });
    }
    return steps.get(`${type.name}/${id}`)?.step as ActorStep;
  }

  #stateOf(type: MachineType, id: string): ActorState | null {
    const state = this.#store.get(`${ACTOR}${type.name}/${id}`)?.[1];
    return state === undefined ? null : type.adopt(id, state as ActorState);
  }

  /** The index of an actor's latest event; 0 without one. */
  #writtenOf({ actor, id }: Pick<LookOperation, 'actor' | 'id'>): number {
    return this.#store.get(`${ACTOR}${actor}/${id}`)?.[0] ?? 0;
  }
}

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

function refused({ text, value, takes }: Refusal): Outcome {
  return { type: 'error', code: ERROR.abort, text, refusal: { value, takes } };
}

export function viewOf({ value, context, status, output }: ActorState): ActorView {
  return output === undefined ? { value, context, status } : { value, context, status, output };
}
