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
import type { CallOperation, CallOutcome, JsonEvent } from '../../machines/operations.ts';
import { type ActorStep, emit } from '../runtime/chart-actor.ts';
import { createStepper, type Stepper } from '../runtime/step.ts';
import type { RegisterStore, RegisterType } from './register-type.ts';

/**
 * How a node serves one of Maelstrom's workloads (`src/maelstrom/handlers/`). The node provides the protocol, the disk and the
 * replication. `R` is the type of the valid requests.
 */
export type WorkloadHandler<R = JsonEvent> = LogHandler<R> | LeaderlessHandler<R>;

/** A handler that replicates through Raft: each request becomes a log entry. */
export type LogHandler<R = JsonEvent> = {
  readonly replication: 'log';
  /** Applies a committed request. Every node calls it once, in the order of the log, so it must be deterministic. */
  apply(request: R, state: Values, charts: Charts): CallOutcome;
};

/** A handler without a leader: each node answers from its own state. */
export type LeaderlessHandler<R = JsonEvent> = {
  /**
   * - `gossip`: the node pushes its own changes to all others, and compares its state with theirs regularly.
   * - `anti-entropy`: the node only compares. The handler decides what to push.
   * - `none`: the node sends nothing to other nodes.
   */
  readonly replication: 'gossip' | 'anti-entropy' | 'none';
  /** Called once, after `init`. */
  start(node: LeaderlessNode): Callbacks<R>;
};

export type Callbacks<R = JsonEvent> = {
  /** Handles a request. The node sends the reply once all changes so far are durable. */
  answer(request: R): CallOutcome;
  /** Merges a value received from the node `from`. The value may be stale, duplicated or malformed. */
  merge?(name: string, value: Json, from: string): void;
};

/** The state of a handler. The node stores and replicates each value separately. */
export type Values = {
  get(name: string): Json | undefined;
  set(name: string, value: Json): void;
};

/** The services that a node offers to a leaderless handler. */
export type LeaderlessNode = {
  readonly id: string;
  /** All nodes, this one included. */
  readonly cluster: readonly string[];
  /** A name that is unique to this start of this node. */
  readonly incarnation: string;
  readonly charts: Charts;
  readonly state: Values & { entries(): readonly (readonly [name: string, value: Json])[] };
  /** Sends these values of the state to another node, without an acknowledgement. */
  push(to: string, names: readonly string[]): void;
  /** Sets the handler's only timer, replacing any earlier one. */
  setTimer(ms: number, fire: () => void): void;
};

/** The outcome of a request that has succeeded. `body` is the reply without `msg_id` and `in_reply_to`. */
export function reply(body: JsonEvent): CallOutcome {
  return { type: 'call_ok', body };
}

/** The prefix of a handler's values in the replicated state. */
export const VALUE = 'value/';

/** Adapts a `LogHandler` to the replicated state machine, which passes it the committed `call` entries. */
export function handlerActors(
  handler: WorkloadHandler | undefined,
  store: RegisterStore,
  steps?: Subject<ActorStep>,
): RegisterType<CallOperation> {
  const charts = new Charts(steps);
  return {
    operations: ['call'],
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

/** A running chart. `send` returns the effects of the event. */
export type RunningChart<M extends AnyStateMachine> = {
  readonly snapshot: SnapshotFrom<M>;
  send(event: EventFromLogic<M>): readonly EmittedFrom<M>[];
};

/** The cached stepper of a chart, and a snapshot for each of its states. Both are built lazily to speed up start-up. */
type Prepared<M extends AnyStateMachine> = {
  readonly stepper: Stepper<M>;
  readonly states: Map<string, SnapshotFrom<M>>;
};
const prepared = new Map<AnyStateMachine, unknown>();

function prepare<M extends AnyStateMachine>(machine: M): Prepared<M> {
  if (!prepared.has(machine)) prepared.set(machine, { stepper: createStepper(machine), states: new Map() });
  return prepared.get(machine) as Prepared<M>;
}

/** Runs the charts of a handler, and reports their steps to traces and the live view. */
export class Charts {
  readonly #steps: Subject<ActorStep> | undefined;

  constructor(steps?: Subject<ActorStep>) {
    this.#steps = steps;
  }

  /** Starts a chart, whose initial state must emit no effects. Traces show it under the machine's id. */
  start<M extends AnyStateMachine>(machine: M, input: InputFrom<M>): RunningChart<M> {
    const { stepper } = prepare(machine);
    return this.#run(machine.id, stepper, stepper.start(input).snapshot);
  }

  /** Creates a virtual actor from its stored state and context. Traces show it under the name `actor`. */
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
