import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import type { Child } from './children.ts';
import type { NamedTransition } from './names.ts';
import type { Assumption } from './runner.ts';

/** The last step of a path. Paths share their beginnings, or a long chain of states would take quadratic memory. */
export type Step = {
  /** The index of the input. */
  readonly input: number;
  readonly depth: number;
  /** Null for the start. */
  readonly via: {
    readonly from: Visit;
    readonly event: AnyEventObject;
    readonly possible: readonly AnyEventObject[];
    /** Whether the event is that of an abandoned promise or a cancelled timer, and never reaches the machine. */
    readonly isLate?: true;
  } | null;
};

/** A step with the state that it reaches, and so a point on a path. */
export type Visit = Step & {
  readonly state: AnyMachineSnapshot;
  /** The missing data that the path has read so far. */
  readonly missing: readonly string[];
  readonly assumes: readonly Assumption[];
  /** The transitions of this step, including eventless ones. */
  readonly taken: readonly NamedTransition[];
  /** The transitions whose guards were false in this step. */
  readonly refused: readonly NamedTransition[];
  /** Whether a child's timer has fired on the way to another timer, and the machine has not noticed. */
  readonly isIncidental?: boolean;
  /** With `all`, the promises that the path has abandoned most recently. */
  readonly abandoned: readonly Child[];
  /**
   * A clock fires all timers of one millisecond together, and one without a delay at once. Before such a timer, a path is
   * `mid-tick`, and must not end. If another event arrives there, the path is `undrivable`: it is checked, but no test can take it.
   */
  readonly timing: 'settled' | 'mid-tick' | 'undrivable';
};

/** The step that takes an event after a visit. */
export function follow(from: Visit, event: AnyEventObject, possible: readonly AnyEventObject[]): Step {
  return { input: from.input, depth: from.depth + 1, via: { from, event, possible } };
}

/** The steps of a path in order, beginning with its start. */
export function listStepsTo<Last extends Step>(last: Last): (Last | Visit)[] {
  const steps: (Last | Visit)[] = [last];
  for (let { via } = last; via !== null; via = via.from.via) steps.push(via.from);
  return steps.reverse();
}
