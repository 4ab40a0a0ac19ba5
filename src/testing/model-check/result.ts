import type { Barrier } from './barrier.ts';
import type { World } from './model.ts';
import type { States } from './states.ts';

/** What a search needs, and what it finds. */

export type SearchOptions = {
  readonly maxStates?: number;
  /** Called now and then, with the search so far. The search is cut off when it returns true. */
  readonly onProgress?: (progress: Progress) => boolean;
  /** Whether actors may swap names (`Model.symmetries`). Default: yes. */
  readonly symmetry?: boolean;
  /** Whether independent steps are taken in one order only. Default: yes. */
  readonly partialOrder?: boolean;
  /** Joins other threads: see `barrier.ts`. Called when there is enough to do for several. */
  readonly barrier?: ((states: States) => Barrier) | undefined;
};

export type Progress = {
  /** Different states so far. */
  readonly states: number;
  /** Steps that were taken, including those to known states. */
  readonly steps: number;
  /** The length of the longest of all shortest traces. */
  readonly depth: number;
  /** States whose steps were not taken yet. */
  readonly open: number;
  readonly bytes: number;
};

/** One step of a trace. */
export type TraceStep<L = unknown, S = unknown, E = unknown> = {
  readonly actor: string;
  readonly event: E;
  /** A message, or an event from outside the actors or from the actor itself. */
  readonly cause: 'message' | 'outside' | 'timeout';
  readonly world: World<L, S, E>;
};

export type Violation<L = unknown, S = unknown, E = unknown> = {
  /** The property that does not hold, or the error that an actor has thrown. */
  readonly property: string;
  readonly start: World<L, S, E>;
  /** The fewest steps that lead to it, and the answers that these steps need. */
  readonly trace: readonly TraceStep<L, S, E>[];
};

export type Found<L = unknown, S = unknown, E = unknown> = Progress & {
  /** Whether every reachable state was explored. */
  readonly complete: boolean;
  readonly violation: Violation<L, S, E> | null;
  /** Properties of the kind `sometimes` that held in no state. */
  readonly never: readonly string[];
};
