import type { Outcome, SendOperation, SettleOperation, TrailOperation } from '../../machines/operations.ts';
import type { ActorChange } from './actor-state.ts';
import type { ActorStore, ActorType } from './actor-type.ts';
import type { AppliedEvent } from './machine-actors.ts';

/** An event that the cluster gave to an actor, and what it changed. */
export type TrailEntry = readonly [
  index: number,
  op: SendOperation | SettleOperation,
  changes: readonly ActorChange[],
];

/** The answer to a `TrailOperation`. */
export type TrailPage = {
  /** Each `TrailEntry` as JSON. */
  readonly entries: readonly string[];
  /** The page has all entries up to this index. */
  readonly through: number;
  /** The wall clock of the node that took the request. */
  readonly nowMs: number;
};

const TRAIL = 'trail/';

/**
 * In `actorum sim` and `actorum test`, the cluster keeps every event that it has applied to an actor. Clients do not see
 * when timers and promises end. The trail gives the checker that order, so it needs no search.
 */
export class Trail implements ActorType<TrailOperation> {
  readonly operations = ['trail'] as const;
  readonly #store: ActorStore;

  constructor(store: ActorStore) {
    this.#store = store;
  }

  record({ index, op, type, changes }: AppliedEvent): void {
    if (type.standIns === null) return;
    this.#store.set(TRAIL + index, [index, JSON.stringify([index, op, changes] satisfies TrailEntry)]);
  }

  perform({ from, to, nowMs }: TrailOperation, index: number): Outcome {
    const through = Math.min(to, index);
    const entries: string[] = [];
    for (let at = from; at <= through; at += 1) {
      const stored = this.#store.get(TRAIL + at);
      if (stored !== undefined) entries.push(stored[1] as string);
    }
    return { type: 'read_ok', value: { entries, through, nowMs } satisfies TrailPage };
  }
}
