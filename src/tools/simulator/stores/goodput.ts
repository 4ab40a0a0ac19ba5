import { invariant } from '../../../../machines/util/assert.ts';
import { someFault } from '../../faults/grammar.ts';
import { isLoadFault } from '../../faults/load.ts';
import { hasDefiniteResult } from '../../histories/history.ts';
import type { EndedCall } from '../clients.ts';
import type { SimulationOptions } from '../options.ts';
import { availabilityLimitMs } from './availability.ts';

const WINDOW_MS = 3000;
const LEAST_SHARE = 0.9;

/**
 * Checks that a backlog does not outlast its cause. The clients go on after the end of all faults, and the cluster must
 * soon serve nearly all their calls again.
 */
export class GoodputChecker {
  /** The virtual time until which the clients must go on. */
  readonly untilMs: number;
  readonly #counts = { ended: 0, served: 0 };

  /** Returns null if the run has no fault that leaves a backlog, or if its clients may call nodes that are no members. */
  static of(options: SimulationOptions): GoodputChecker | null {
    const { nemesis, protocol } = options;
    const isChecked =
      nemesis.some(isLoadFault) && !protocol && !someFault(nemesis, ({ needsSpares }) => needsSpares);
    return isChecked ? new GoodputChecker(options) : null;
  }

  private constructor({ seconds, maxDelayMs }: SimulationOptions) {
    this.untilMs = 1000 * seconds + availabilityLimitMs(maxDelayMs) + WINDOW_MS;
  }

  onEnd({ startedMs, outcome }: EndedCall): void {
    if (startedMs < this.untilMs - WINDOW_MS) return;
    this.#counts.ended += 1;
    if (hasDefiniteResult(outcome)) this.#counts.served += 1;
  }

  check(): void {
    const { ended, served } = this.#counts;
    invariant(served >= LEAST_SHARE * ended, 'goodput returns after the last fault', () => this.#counts);
  }
}
