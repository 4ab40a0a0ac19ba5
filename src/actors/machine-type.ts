import type {
  AnyActorLogic,
  AnyActorRef,
  AnyMachineSnapshot,
  AnyStateMachine,
  AnyStateNode,
  EventObject,
} from 'xstate';
import type { Json } from '../../machines/json.ts';
import { withContext } from '../accelerate/index.ts';
import { UsageError } from '../kit/usage.ts';
import type {
  ActorEvent,
  ActorState,
  ActorStep,
  Invoked,
  Moment,
  PromiseResult,
  Refusal,
} from './actor-state.ts';
import { compact, endOfPromise } from './actor-state.ts';
import { DetachedMachine, type DetachedStep, type MachineAction, referenceTo } from './detached-machine.ts';
import { checkInvokes, checkSpawned, logicIn } from './invokes.ts';
import { digestOf } from './machine-digest.ts';
import { migrated } from './migration.ts';
import { stateText, toPlain } from './plain.ts';

/** What replaces time and the outside world when `actorum sim`, `test` or `check` runs a machine. */
export type StandIns = {
  /** How long a delay of the machine takes. */
  delayMs(ms: number): number;
  /** How a promise can end. It is not run, and neither are the machine's own actions. */
  resultsOf(child: string, src: string): readonly PromiseResult[];
};

type WithInternals = AnyMachineSnapshot & {
  readonly _nodes: readonly { readonly id: string; readonly ownEvents: readonly string[] }[];
  readonly historyValue: { readonly [id: string]: readonly { readonly id: string }[] };
};

/** Each event copies the timers of its actor. Timers that multiply would soon keep the whole cluster busy. */
const MAX_TIMERS = 256;

/** A machine of the user as a type of replicated actors. */
export class MachineType {
  readonly name: string;
  readonly machine: AnyStateMachine;
  /** The `version` of the machine; empty without one. */
  readonly version: string;
  /** The digest of each version, this one included. */
  readonly versions: { readonly [version: string]: string };
  /** Null in production. */
  readonly standIns: StandIns | null;
  readonly #earlier: readonly MachineType[];
  readonly #steps: DetachedMachine;
  /** A snapshot for each state value, without context. */
  readonly #resting = new Map<string, AnyMachineSnapshot>();

  /**
   * @param earlier earlier versions, which run until all nodes have this one
   * @throws UsageError when the machine has a part that cannot be replicated; the message names the state and the reason
   */
  constructor(
    name: string,
    machine: AnyStateMachine,
    earlier: readonly MachineType[] = [],
    standIns: StandIns | null = null,
  ) {
    this.standIns = standIns;
    this.version = machine.version ?? '';
    this.versions = Object.assign({}, ...earlier.map(({ versions }) => versions), {
      [this.version]: digestOf(machine),
    });
    this.#earlier = earlier;
    this.name = name;
    this.machine = machine;
    // An endless loop of `always` would stop every node, also after each restart.
    if (!Number.isFinite(machine.options?.maxIterations))
      machine.options = { ...machine.options, maxIterations: 10_000 };
    this.#steps = new DetachedMachine(machine, referenceTo);
    try {
      checkInvokes(name, machine);
      this.#checkStart();
    } catch (error) {
      throw new UsageError((error as Error).message, 'docs/actors.md says what actors can do');
    }
  }

  /** @throws Error when the first context is no JSON */
  #checkStart(): void {
    let context: unknown;
    try {
      context = this.#steps.start({ id: '1' }).snapshot.context;
    } catch {
      // The machine may accept only some ids.
      return;
    }
    toPlain(context, `in the first state of ${this.name}, the context`);
  }

  inVersion(version: string): MachineType | null {
    if (version === this.version) return this;
    return this.#earlier.reduce<MachineType | null>((found, one) => found ?? one.inVersion(version), null);
  }

  /**
   * The state of an actor in this version of the machine. An earlier one goes through `meta.migrate` of the machine, if it has
   * that. If it does not fit, the actor has the status `error`, and its events are refused.
   */
  adopt(id: string, state: ActorState): ActorState {
    const { version = '' } = state;
    if (version === this.version) return state;
    try {
      const next = migrated(
        this.machine,
        state,
        (value) => this.snapshotOf({ value, context: {}, status: 'active' })._nodes,
      );
      this.snapshotOf(next);
      return next;
    } catch (error) {
      const from = version === '' ? 'a machine without a version' : `version ${version}`;
      const output = `${this.name} ${id} comes from ${from} and does not fit version ${this.version}: ${(error as Error).message}; mend that in a later version, such as with a function meta.migrate`;
      return compact({ ...state, status: 'error', output, timers: {}, invoked: {} });
    }
  }

  /**
   * Gives an event to an actor. The first event creates it, with the input `{ id }`.
   * @param before null for an actor that does not exist yet
   */
  send(id: string, before: ActorState | null, event: ActorEvent, now: Moment): ActorStep | Refusal {
    if (before?.status === 'error') return { text: String(before.output), value: before.value, takes: [] };
    try {
      const first = before === null ? this.#finish(this.#steps.start({ id }), null, now) : null;
      const state = first?.state ?? before;
      const snapshot = this.snapshotOf(state as ActorState);
      // XState's `can` does not look at the status.
      if (snapshot.status !== 'active' || !snapshot.can(event)) return this.#refusal(id, snapshot, event);
      const next = this.#finish(this.#steps.step(snapshot, event), state, now);
      return first === null ? next : joined(first, next);
    } catch (error) {
      const { message } = error instanceof Error ? error : new Error(String(error));
      const value = before?.value ?? null;
      return {
        text: `${this.name} ${id} fails on ${event.type}: ${message}`,
        value,
        takes: [],
        hasThrown: true,
      };
    }
  }

  /** Gives an actor the event of its timer. Returns null if the timer was cancelled or has fired. */
  fire(id: string, before: ActorState, timer: string, dueMs: number, now: Moment): ActorStep | null {
    const { [timer]: found, ...timers } = before.timers ?? {};
    if (found?.dueMs !== dueMs) return null;
    const rest = compact({ ...before, timers });
    if (found.to !== undefined) {
      return { state: rest, emitted: [], sent: [{ to: found.to, event: found.event }], actions: [] };
    }
    return this.#internal(id, rest, found.event, now);
  }

  /** Gives an actor the result of a promise. Returns null if its state was left since. */
  settle(
    id: string,
    before: ActorState,
    child: string,
    since: number,
    result: PromiseResult,
    now: Moment,
  ): ActorStep | null {
    const { [child]: found, ...invoked } = before.invoked ?? {};
    if (found?.since !== since) return null;
    return this.#internal(id, compact({ ...before, invoked }), endOfPromise(child, result), now);
  }

  /** Ends an actor with the status `error`. It keeps its value and its context. */
  fail(before: ActorState | null, output: string): ActorStep {
    const { value = {}, context = {} } = before ?? {};
    const state = compact({ value, context, status: 'error', version: this.version || undefined, output });
    return { state, emitted: [], sent: [], actions: [] };
  }

  /** The state in which a new actor gets its first event. @throws what the machine throws */
  initialState(id: string): ActorState {
    return this.#finish(this.#steps.start({ id }), null, { index: 0, nowMs: 0 }).state;
  }

  /** The active states for a state value; none for a value that the machine does not have. */
  nodesOf(value: Json): readonly AnyStateNode[] {
    try {
      return this.snapshotOf({ value, context: {}, status: 'active' })._nodes;
    } catch {
      return [];
    }
  }

  /** The types of events that an actor takes in its state, although a guard may refuse some. */
  takes(state: ActorState): readonly string[] {
    return state.status === 'active' ? takenBy(this.snapshotOf(state)) : [];
  }

  /** The implementation of a promise that an actor has invoked. */
  logicOf({ src }: Invoked): AnyActorLogic {
    return logicIn(this.machine, src);
  }

  /** An event of the machine itself. It has no sender to whom an error could be reported, so the actor fails. */
  #internal(id: string, before: ActorState, event: EventObject, now: Moment): ActorStep {
    try {
      return this.#finish(this.#steps.step(this.snapshotOf(before), event), before, now);
    } catch (error) {
      const { message } = error instanceof Error ? error : new Error(String(error));
      return this.fail(before, `${this.name} ${id} has failed on ${event.type}: ${message}`);
    }
  }

  #refusal(id: string, snapshot: AnyMachineSnapshot, { type }: ActorEvent): Refusal {
    const { value, status } = snapshot as { readonly value: Json; readonly status: string };
    const takes = status === 'active' ? takenBy(snapshot) : [];
    const where = status === 'active' ? stateText(value) || status : status;
    const why = takes.includes(type)
      ? `a condition refuses this ${type}`
      : takes.length === 0
        ? 'it takes no events'
        : `it takes ${takes.join(', ')}, not ${type}`;
    return { text: `${this.name} ${id} is ${where}: ${why}`, value, takes };
  }

  /** The snapshot for XState. Only actors with open promises or a history need more than a known one with their context. */
  snapshotOf({ value, context, status, output, history, invoked }: ActorState): AnyMachineSnapshot {
    const key = typeof value === 'string' ? value : JSON.stringify(value);
    let resting = this.#resting.get(key);
    if (resting === undefined) {
      resting = this.machine.resolveState({ value: value as never, context: {}, historyValue: {} });
      this.#resting.set(key, resting);
    }
    const snapshot = withContext(resting, context);
    if (history === undefined && invoked === undefined && status === snapshot.status) return snapshot;
    const children = Object.keys(invoked ?? {}).map((child) => [child, referenceTo(child)]);
    const historyValue = Object.entries(history ?? {}).map(([state, ids]) => [
      state,
      ids.map((one) => this.machine.getStateNodeById(one)),
    ]);
    return {
      ...snapshot,
      status,
      output,
      children: Object.fromEntries(children),
      historyValue: Object.fromEntries(historyValue),
    } as AnyMachineSnapshot;
  }

  #finish({ snapshot, actions }: DetachedStep, before: ActorState | null, now: Moment): ActorStep {
    const timers = { ...before?.timers };
    const invoked = { ...before?.invoked };
    const emitted: ActorEvent[] = [];
    const sent: { to: string; event: ActorEvent }[] = [];
    const own: MachineAction[] = [];
    for (const action of actions) {
      const { type, params } = action;
      if (type === 'xstate.cancel') delete timers[String(params.sendId)];
      else if (type === 'xstate.emit') emitted.push(eventIn(params.event, 'an emitted event'));
      else if (type === 'xstate.raise' || type === 'xstate.sendTo') {
        const event = eventIn(params.event, 'a sent event');
        const to =
          type === 'xstate.raise' || params.to === this.#steps.self ? null : (params.to as AnyActorRef).id;
        if (params.delay !== undefined) {
          const id = String(params.id ?? unusedId(`${event.type} ${now.index}`, timers));
          const dueMs =
            now.nowMs + Math.max(0, this.standIns?.delayMs(Number(params.delay)) ?? Number(params.delay));
          if (Number.isNaN(dueMs))
            throw new Error(`the delay of ${id} is ${params.delay}, which is no number`);
          if (dueMs !== Number.POSITIVE_INFINITY)
            timers[id] = { dueMs, event, ...(to === null ? {} : { to }) };
        } else if (to !== null) sent.push({ to, event });
      } else if (type === 'xstate.spawnChild') {
        const { id, src } = params.actorRef as { readonly id: string; readonly src: unknown };
        const input =
          params.input === undefined ? {} : { input: toPlain(params.input, `the input of ${id}`) };
        checkSpawned(this.machine, src);
        invoked[id] = { src: String(src), since: now.index, ...input };
      } else if ((type === 'xstate.log' || !type.startsWith('xstate.')) && this.standIns === null)
        own.push(action);
    }
    const { value, context, status, output, children, historyValue } = snapshot as WithInternals;
    for (const id of Object.keys(invoked)) if (children[id] === undefined) delete invoked[id];
    if (Object.keys(children).some((id) => children[id] && !(invoked[id] ?? before?.invoked?.[id]))) {
      throw new Error(
        'it spawns an actor without an id, or within assign: use invoke, or spawnChild with an id',
      );
    }
    if (Object.keys(timers).length > MAX_TIMERS)
      throw new Error(`it has more than ${MAX_TIMERS} timers at once`);
    const isOver = status !== 'active';
    const result = status === 'error' ? `${this.name} has failed: ${reasonOf(snapshot.error)}` : output;
    const state = compact({
      value: value as Json,
      context: toPlain(context, 'the context'),
      status,
      version: this.version === '' ? undefined : this.version,
      output: result === undefined ? undefined : toPlain(result, 'the output'),
      history: Object.fromEntries(
        Object.entries(historyValue ?? {}).map(([id, nodes]) => [id, nodes.map((node) => node.id)]),
      ),
      timers: isOver ? {} : timers,
      invoked: isOver ? {} : invoked,
    });
    return { state, emitted, sent, actions: own };
  }
}

/** The message of a failed promise. */
function reasonOf(error: unknown): string {
  return String((error as { readonly message?: unknown } | null)?.message ?? error);
}

/** An id for a timer without one. One entry of the log can set and cancel several. */
function unusedId(name: string, timers: object): string {
  let number = 0;
  while (Object.hasOwn(timers, `${name}.${number}`)) number += 1;
  return `${name}.${number}`;
}

function joined(first: ActorStep, next: ActorStep): ActorStep {
  return {
    state: next.state,
    emitted: [...first.emitted, ...next.emitted],
    sent: [...first.sent, ...next.sent],
    actions: [...first.actions, ...next.actions],
  };
}

function eventIn(event: unknown, what: string): ActorEvent {
  return toPlain(event, what) as ActorEvent;
}

function takenBy(snapshot: AnyMachineSnapshot): readonly string[] {
  const types = (snapshot as WithInternals)._nodes.flatMap(({ ownEvents }) => ownEvents);
  return [...new Set(types)].filter((type) => !type.startsWith('xstate.'));
}
