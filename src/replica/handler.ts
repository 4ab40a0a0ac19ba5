import type { Subject } from 'rxjs';
import type {
  AnyStateMachine,
  ContextFrom,
  EmittedFrom,
  EventFromLogic,
  InputFrom,
  SnapshotFrom,
} from 'xstate';
import { invariant } from '../../machines/assert.ts';
import type { Json } from '../../machines/json.ts';
import type { CallOutcome, JsonEvent } from '../../machines/operations.ts';
import { type ActorStep, emit } from '../runtime/chart-actor.ts';
import { createStepper, type Stepper } from '../runtime/step.ts';
import type { RegisterStore, RegisterType } from './register-type.ts';

/**
 * The application logic for one Maelstrom workload (see `src/maelstrom/handlers/`). The node that runs the handler
 * takes care of the protocol, storage and replication. `R` is the type of a validated request.
 */
export type WorkloadHandler<R = JsonEvent> = LogHandler<R> | LeaderlessHandler<R>;

/** A handler that replicates through Raft: each request becomes a log entry. */
export type LogHandler<R = JsonEvent> = {
  readonly replication: 'log';
  /** Applies a committed request. Every node calls this once per request, in log order, so it must be deterministic. */
  apply(request: R, state: Values, charts: Charts): CallOutcome;
};

/** A handler without a leader: each node answers from its own state. */
export type LeaderlessHandler<R = JsonEvent> = {
  /**
   * How the handler's state reaches other nodes:
   * - `gossip`: the node pushes its own changes to all peers, and periodically syncs with them to repair losses.
   * - `anti-entropy`: the node only syncs periodically. The handler decides what to push.
   * - `none`: the node sends nothing to other nodes.
   */
  readonly replication: 'gossip' | 'anti-entropy' | 'none';
  /** Starts the handler and returns its callbacks. Called once, after the node receives Maelstrom's `init` message. */
  start(node: LeaderlessNode): Callbacks<R>;
};

export type Callbacks<R = JsonEvent> = {
  /** Handles a request. The node sends the reply once all changes so far are durable. */
  answer(request: R): CallOutcome;
  /** Merges a value received from the node `from`. The value may be stale, duplicated or malformed. */
  merge?(name: string, value: Json, from: string): void;
};

/** A handler's state, as a map from names to JSON values. Each value is stored and replicated separately. */
export type Values = {
  get(name: string): Json | undefined;
  set(name: string, value: Json): void;
};

/** The services that a node offers to a leaderless handler. */
export type LeaderlessNode = {
  readonly id: string;
  /** The ids of all nodes in the cluster, including this one. */
  readonly cluster: readonly string[];
  /** A unique name for this run of the node. It changes on every restart. */
  readonly incarnation: string;
  readonly charts: Charts;
  readonly state: Values & { entries(): readonly (readonly [name: string, value: Json])[] };
  /** Sends the named state values to the node `to`. Delivery is not acknowledged. */
  push(to: string, names: readonly string[]): void;
  /** Sets the handler's only timer, replacing any earlier one. */
  setTimer(ms: number, fire: () => void): void;
};

/** Builds the outcome of a successful request. `body` is the reply without `msg_id` and `in_reply_to`. */
export function reply(body: JsonEvent): CallOutcome {
  return { type: 'call_ok', body };
}

/** The key prefix under which a handler's values are stored in the replicated state. */
export const VALUE = 'value/';

/** Adapts a `LogHandler` to the replicated state machine, which passes it the committed `call` entries. */
export function handlerActors(
  handler: WorkloadHandler | undefined,
  store: RegisterStore,
  steps?: Subject<ActorStep>,
): RegisterType {
  const charts = new Charts(steps);
  return {
    perform({ body }, index) {
      invariant(handler?.replication === 'log', 'the log has only calls of its workload', () => body.type);
      const state: Values = {
        get: (name) => store.get(VALUE + name)?.value,
        set: (name, value) => store.set(VALUE + name, { written: index, value }),
      };
      return handler.apply(body, state, charts);
    },
  };
}

/** A running statechart. `send` delivers an event to it and returns the effects that it emitted. */
export type RunningChart<M extends AnyStateMachine> = {
  readonly snapshot: SnapshotFrom<M>;
  send(event: EventFromLogic<M>): readonly EmittedFrom<M>[];
};

/**
 * Cached data for one statechart: its stepper (transition function), and a template snapshot for each state name. Both
 * are built on first use, to keep start-up fast.
 */
type Prepared<M extends AnyStateMachine> = {
  readonly stepper: Stepper<M>;
  readonly states: Map<string, SnapshotFrom<M>>;
};
const prepared = new Map<AnyStateMachine, unknown>();

function prepare<M extends AnyStateMachine>(machine: M): Prepared<M> {
  if (!prepared.has(machine)) prepared.set(machine, { stepper: createStepper(machine), states: new Map() });
  return prepared.get(machine) as Prepared<M>;
}

/** Runs a handler's statecharts, and reports their transitions for tracing and live inspection. */
export class Charts {
  readonly #steps: Subject<ActorStep> | undefined;

  constructor(steps?: Subject<ActorStep>) {
    this.#steps = steps;
  }

  /**
   * Starts a statechart, whose initial state must not emit effects. In traces, the machine's id is used as its name.
   */
  start<M extends AnyStateMachine>(machine: M, input: InputFrom<M>): RunningChart<M> {
    const { stepper } = prepare(machine);
    return this.#run(machine.id, stepper, stepper.start(input).snapshot);
  }

  /**
   * Resumes a statechart from a stored state value and context.
   * @param actor the name that identifies this statechart instance in traces
   */
  resume<M extends AnyStateMachine>(
    actor: string,
    machine: M,
    value: string,
    context: ContextFrom<M>,
  ): RunningChart<M> {
    const { stepper, states } = prepare(machine);
    if (!states.has(value))
      states.set(value, stepper.machine.resolveState({ value, context }) as SnapshotFrom<M>);
    return this.#run(actor, stepper, stepper.at(states.get(value) as SnapshotFrom<M>, context));
  }

  #run<M extends AnyStateMachine>(
    actor: string,
    stepper: Stepper<M>,
    first: SnapshotFrom<M>,
  ): RunningChart<M> {
    let before: SnapshotFrom<M> | null = null;
    const running = {
      snapshot: first,
      send: (event: EventFromLogic<M>) => {
        const step = stepper.step(running.snapshot, event);
        running.snapshot = step.snapshot;
        if (this.#steps?.observed) {
          emit(this.#steps, { actor, chart: stepper.machine.id, event, before, ...step });
          before = step.snapshot;
        }
        return step.effects;
      },
    };
    return running;
  }
}
