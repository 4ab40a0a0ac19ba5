import { monotonicMs } from '../../../host/clock.ts';
import { isMemoryNearlyFull } from '../../../host/memory.ts';
import { CutOff } from './reactions.ts';

/** Work in units that do not depend on the machine. The limits are checked after each `poll` of them. */
export const COSTS = { knownStep: 1, move: 4, calmRun: 16, newStep: 32, poll: 4096 };
export const BATCH = 1000;
/** This gives the symbolic search most of the time. */
const EDGES_PER_MOVE = 2000;
/** A step of a real actor may take long, so the limits are also checked after so much time. */
const POLL_INTERVAL_MS = 10;
/** Measuring the memory takes as long as a few new steps, so at least so much work lies between two measurements. */
const MEMORY_INTERVAL = 32 * COSTS.newStep;

type BudgetOptions = { readonly maxStates: number; readonly batch: number; readonly edgesPerMove: number };

/** Counts the work of one check, and ends it at the limits on time and memory. */
export class Budget {
  readonly options: BudgetOptions;
  /** All work so far. */
  spent = 0;
  /** False while a counterexample is shortened and explained. */
  isEnforced = false;
  readonly #isOver: () => boolean;
  #polledAt = 0;
  #measuredAt = 0;
  #polledMs = monotonicMs();

  /** @param isOver called now and then */
  constructor(options: Partial<BudgetOptions>, isOver: () => boolean) {
    const { maxStates = Number.POSITIVE_INFINITY, batch = BATCH, edgesPerMove = EDGES_PER_MOVE } = options;
    this.options = { maxStates, batch, edgesPerMove };
    this.#isOver = isOver;
  }

  /** @throws CutOff */
  spend(work: number): void {
    this.spent += work;
    const isLate = work === COSTS.newStep && monotonicMs() - this.#polledMs > POLL_INTERVAL_MS;
    if (!this.isEnforced || (this.spent < this.#polledAt + COSTS.poll && !isLate)) return;
    this.#polledAt = this.spent;
    const isDue = monotonicMs() - this.#polledMs > POLL_INTERVAL_MS;
    if (isDue) this.#polledMs = monotonicMs();
    if (isDue && this.spent >= this.#measuredAt + MEMORY_INTERVAL) {
      this.#measuredAt = this.spent;
      if (isMemoryNearlyFull()) throw new CutOff('memory is nearly full');
    }
    if (this.#isOver()) throw new CutOff('it has reached the time limit');
  }
}
