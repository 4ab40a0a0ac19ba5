import type {
  AnyActorScope,
  AnyStateMachine,
  EmittedFrom,
  EventFromLogic,
  InputFrom,
  SnapshotFrom,
} from 'xstate';
import { UsageError } from '../util/usage.ts';
import { type ChildActions, withContext } from '../xstate/layout.ts';
import { accelerate, accelerateInPlace } from './accelerate/accelerate.ts';
import { CannotAccelerate } from './accelerate/operations.ts';
import { createScope } from './accelerate/scope.ts';

/** The result of one event: the next snapshot of the chart, and the effects in order. */
export type ChartStep<M extends AnyStateMachine> = {
  readonly snapshot: SnapshotFrom<M>;
  readonly effects: readonly EmittedFrom<M>[];
};

/**
 * A stepper is the transition function of one chart: from a snapshot and an event, it computes the next snapshot and
 * the effects. It holds no actor's state, so all actors of a chart can share it. Nodes and the simulator advance
 * Actorum's own charts only through steppers.
 */
export type Stepper<M extends AnyStateMachine> = {
  readonly machine: M;
  /** Returns the chart's initial snapshot, and the effects of entering it. */
  start(input: InputFrom<M>): ChartStep<M>;
  /**
   * Handles one event, and returns the next snapshot and the effects.
   * @throws Error if an invariant is broken, or if the chart does not declare the event, which XState would ignore
   */
  step(snapshot: SnapshotFrom<M>, event: EventFromLogic<M>): ChartStep<M>;
  /** Returns a copy of a snapshot with another context. This rebuilds an actor from stored data without a step. */
  at<S extends SnapshotFrom<M>>(snapshot: S, context: S['context']): S;
};

/** True if stock XState runs the charts instead of the accelerator. The results are the same, only slower. */
let stock = false;

/** Turns the accelerator off (true) or on (false) for all charts in this process. `--no-accelerate` calls this. */
export function stepWithStockXState(yes: boolean): void {
  stock = yes;
}

/**
 * Speeds up the XState actors of a user's machine, by replaying recorded steps. A machine that cannot be replayed
 * exactly is left unchanged, and runs in stock XState.
 * @param replays decides for each step whether it may be replayed
 */
export function accelerateActors(
  machine: AnyStateMachine,
  replays: (scope: AnyActorScope, event: { readonly type: string }) => boolean,
  childActions: ChildActions,
): void {
  // Leave the machine alone if the user has wrapped `transition`, because a replay would bypass the wrapper. XState's
  // own `transition` is a bound method, which its name shows.
  if (machine.transition.name !== 'bound transition') return;
  try {
    accelerateInPlace(machine, (scope, event) => !stock && replays(scope, event), childActions);
  } catch (error) {
    if (!(error instanceof CannotAccelerate)) throw error;
  }
}

const NONE: readonly never[] = [];
const FEW = 4;

/**
 * Concatenates two non-empty lists with at most four elements in all. An array literal is several times as fast as
 * extending an array.
 */
function joined<T>(some: readonly T[], more: readonly T[]): readonly T[] {
  const at = (index: number) => (index < some.length ? some[index] : more[index - some.length]) as T;
  const count = some.length + more.length;
  if (count === 2) return [at(0), at(1)];
  return count === 3 ? [at(0), at(1), at(2)] : [at(0), at(1), at(2), at(3)];
}

/**
 * Returns an accelerated copy of one of Actorum's own charts.
 * @throws UsageError if the chart was edited to use a feature that the accelerator cannot replay
 */
function accelerateChart<M extends AnyStateMachine>(chart: M): M {
  try {
    return accelerate(chart);
  } catch (error) {
    throw error instanceof CannotAccelerate ? new UsageError(error.problem, error.alternative) : error;
  }
}

/**
 * Creates the stepper of a chart. It steps an accelerated copy of the chart (`src/core/runtime/accelerate/`), and all snapshots
 * belong to that copy. All steps share one scope object.
 */
export function createStepper<M extends AnyStateMachine>(chart: M): Stepper<M> {
  const machine = accelerateChart(chart);
  const declared = new Set<string>(machine.events);
  /** The type of the previous event. The next one often has the same type, and then needs no lookup in `declared`. */
  let latest: string | null = null;
  // `effects` collects the effects of the current step. In most steps only one action emits any, so its array is used
  // without a copy. `own` is the mutable copy, which is made only when needed.
  let effects: readonly EmittedFrom<M>[] = NONE;
  let own: EmittedFrom<M>[] | null = null;
  const ownEffects = () => {
    own ??= [...effects];
    effects = own;
    return own;
  };
  // One scope can serve all actors of the chart, because our actions use neither its `self` nor its `system`.
  const scope = createScope(
    machine,
    (effect) => {
      ownEffects().push(effect);
    },
    (more) => {
      if (more.length === 0) return;
      if (effects.length === 0) effects = more;
      else if (own === null && effects.length + more.length <= FEW) effects = joined(effects, more);
      else for (const effect of more) ownEffects().push(effect);
    },
  );

  function begin(): void {
    effects = NONE;
    own = null;
  }

  function finish(snapshot: unknown): ChartStep<M> {
    return { snapshot: snapshot as SnapshotFrom<M>, effects };
  }

  return {
    machine,
    start(input) {
      begin();
      return finish(machine.getInitialSnapshot(scope, input));
    },
    step(snapshot, event) {
      if (event.type !== latest && !declared.has(event.type)) {
        throw new Error(
          `the chart ${machine.id} declares no event "${event.type}"; it knows ${[...declared].join(', ')}`,
        );
      }
      latest = event.type;
      begin();
      return finish((stock ? chart : machine).transition(snapshot, event, scope));
    },
    at: (snapshot, context) => withContext(snapshot, context),
  };
}
