import type {
  AnyEventObject,
  AnyMachineSnapshot,
  AnyStateMachine,
  ContextFrom,
  EmittedFrom,
  EventFromLogic,
  InputFrom,
  SnapshotFrom,
} from 'xstate';
import type { ChartStep } from '../../core/runtime/step.ts';
import type { listOwn } from './pending.ts';
import { stepperOf } from './stepper.ts';

/** The events and states of a chart, from which tests are generated. */
export type Model<M extends AnyStateMachine> = {
  readonly machine: M;
  /** The possible inputs of the chart, at least one; `[undefined]` for a chart without input. */
  readonly inputs: readonly InputFrom<M>[];
  /**
   * Returns or yields the events that are possible in this state. Delays and invocation results are added
   * automatically. A walk ends in a state without events.
   */
  readonly events: (snapshot: SnapshotFrom<M>) => Iterable<EventFromLogic<M>>;
  /** What an invoked actor may return, by its id or its name in `setup`. Without it, the result is missing data. An empty list means that it never succeeds. */
  readonly outputs?: { readonly [actor: string]: readonly unknown[] };
  /**
   * The errors with which an invoked actor may fail, by its id or its name in `setup`. An empty list means that it never
   * fails. Default: one `Error` for each promise, and for each other actor with an `onError`.
   */
  readonly errors?: { readonly [actor: string]: readonly unknown[] };
  /** Conditions by name, each of which must return true in every state. They need examples of all data that is read. */
  readonly invariants?: { readonly [name: string]: (snapshot: SnapshotFrom<M>) => boolean };
  /**
   * Bounds context fields that grow, such as `{ retries: 3 }`. The search distinguishes the first so many values that it
   * finds for a field, and treats all later ones as equal. With 0, it ignores the field.
   */
  readonly maxValues?: { readonly [Field in keyof ContextFrom<M>]?: number };
  /**
   * Whether to return a path for each event in each state, and not only a covering suite. Unless `events` is a function,
   * that includes the events that a state ignores, late results, and waits for cancelled timers. Default: false.
   */
  readonly all?: boolean;
  /**
   * The part of a state that decides how the chart continues, as one string. There must be finitely many of these
   * strings, so that all paths can be generated. Leave out counters, or return no more events when a counter is high
   * enough.
   */
  readonly serialize: (snapshot: SnapshotFrom<M>) => string;
  /**
   * The number of states for each input after which the search is cut off. A state with many events or a large context
   * counts more. Default: 20,000 with `invariants` or `all`, and otherwise 1,500.
   */
  readonly maxStates?: number;
  /**
   * The snapshot in which all paths start, such as `machine.resolveState({ value: 'paying', context })`. The timers and
   * invocations of its states start, and their entry actions do not run. It must have no spawned children.
   */
  readonly fromState?: SnapshotFrom<M>;
  /** Asks for the shortest path to each state for which this returns true. The search does not go beyond such a state. */
  readonly toState?: (snapshot: SnapshotFrom<M>) => boolean;
};

/**
 * A model with defaults: no input, all events that a state handles, and states that differ in their active states, their
 * history or their context.
 */
export type PartialModel<M extends AnyStateMachine> = Pick<Model<M>, 'machine'> &
  Partial<Omit<Model<M>, 'events'>> & {
    /** As in `Model`, or a list of sample events with payloads. Unlisted events are sent without a payload. */
    readonly events?: Model<M>['events'] | readonly EventFromLogic<M>[];
  };

export type AnyModel = PartialModel<AnyStateMachine>;

/** A model within a search. */
export type SearchModel = AnyModel & {
  /** The node of a protocol emits its messages, including those of its children. */
  readonly listEmitted?: typeof listOwn | undefined;
  /**
   * The messages of a protocol that the search has taken from other nodes. Each has the messages of this node that it may
   * answer, as `{ type: 'send', dest, body }`, and none if it needs no request.
   */
  readonly peerMessages?: ReadonlyMap<unknown, readonly AnyEventObject[]>;
  /** The fields of a protocol's node that survive its restart. Undefined for any other machine. */
  readonly durable?: readonly string[] | undefined;
  /** The name of the node or client, if the test has chosen it among several. */
  readonly node?: string;
  readonly canSend?: ((state: AnyMachineSnapshot, event: AnyEventObject) => boolean) | undefined;
  /** Whether the search keeps all its steps, for a `Graph`. */
  readonly keepsSteps?: boolean;
};

/** One step of a chart, for the reference. */
export type ObservedStep<M extends AnyStateMachine> = {
  readonly before: SnapshotFrom<M>;
  readonly event: EventFromLogic<M>;
  readonly after: SnapshotFrom<M>;
  /** The effects that the chart emitted, in order. */
  readonly effects: readonly EmittedFrom<M>[];
};

/**
 * A simple second implementation of what the chart should do: a map for a register, a number for a session. It is
 * created for every run, may keep state, and throws when a step is wrong.
 *
 * @param input the input of this run
 * @param first the initial state, and the effects of entering it
 */
export type Reference<M extends AnyStateMachine> = (
  input: InputFrom<M>,
  first: ChartStep<M>,
) => (observed: ObservedStep<M>) => void;

/** One run of a chart. */
export type ChartRun<M extends AnyStateMachine> = {
  readonly first: ChartStep<M>;
  /** @throws Error when the chart does not declare the event, or an invariant is broken */
  step(event: EventFromLogic<M>): ObservedStep<M>;
};

/** Starts runs of a chart. */
export type Driver<M extends AnyStateMachine> = {
  /** @throws Error when entering the first state fails */
  start(input: InputFrom<M>, fromState?: SnapshotFrom<M>): ChartRun<M>;
};

/**
 * Runs a chart. Charts of this project run through the stepper, as in a node. Others take their steps as in an
 * actor, but no action with side effects is executed.
 */
export function driverOf<M extends AnyStateMachine>(machine: M): Driver<M> {
  const stepper = stepperOf(machine);
  return {
    start(input, fromState) {
      const first = stepper.start(input, fromState);
      let before = first.snapshot;
      return {
        first,
        step(event) {
          const { snapshot: after, effects } = stepper.step(before, event);
          const observed = { before, event, after, effects };
          before = after;
          return observed;
        },
      };
    },
  };
}
