import type { Mode } from '../../../machines/conflict-store/operations.ts';
import { counted, formatNumber } from '../../core/util/format.ts';
import { mergeCoverage } from '../workloads/transition-coverage.ts';
import { Campaign, type Conclusion, conclude, listGaps } from '../workloads/verdict.ts';
import type { SimulationOptions } from './options.ts';
import type { RunOutcome, WriteCounts } from './task.ts';

/** Sums up simulated runs with consecutive seeds, none of which has failed. */
export class SimulatedCampaign {
  readonly #judgements = new Campaign();
  /** Acknowledged writes of lww-kv. */
  readonly #writes = new Map<Mode, WriteCounts>();
  #runs = 0;
  #virtualSeconds = 0;
  #unseen: RunOutcome['unseen'];
  #transitions: RunOutcome['transitions'];
  #last: readonly [SimulationOptions, RunOutcome] | null = null;

  add(options: SimulationOptions, outcome: RunOutcome): void {
    this.#last = [options, outcome];
    this.#runs += 1;
    this.#virtualSeconds += outcome.virtualSeconds;
    this.#judgements.add(outcome.judgements);
    this.#unseen = outcome.unseen?.filter((one) => this.#unseen?.includes(one) ?? true) ?? this.#unseen;
    this.#transitions = mergeCoverage(this.#transitions, outcome.transitions);
    if (outcome.writes === null) return;
    const { acknowledged = 0, lost = 0 } = this.#writes.get(options.mode) ?? {};
    this.#writes.set(options.mode, {
      acknowledged: acknowledged + outcome.writes.acknowledged,
      lost: lost + outcome.writes.lost,
    });
  }

  /** The verdict on at least one run, and the sentences that go above it. */
  conclude(): Conclusion & { readonly notes: readonly string[] } {
    const [{ seed, protocol }, { assumptions, judgements }] = this.#last!;
    const notes = assumptions === undefined ? [] : [`Assumptions: ${assumptions}.`];
    const gaps = listGaps({ transitions: this.#transitions, unseen: this.#unseen });
    const conclusion = this.#judgements.conclude(`seeds ${(seed - this.#runs + 1) >>> 0} to ${seed}`, gaps);
    notes.push(`Simulated ${formatNumber(this.#virtualSeconds)} virtual seconds.`);
    for (const [mode, { acknowledged, lost }] of this.#writes) {
      const share = `${formatNumber(lost)} of ${counted(acknowledged, 'acknowledged write')}`;
      notes.push(`${mode}: ${share} ${lost === 0 ? 'lost' : 'LOST'}.`);
    }
    if (conclusion.valid === 'unknown')
      notes.push(`The last run ended with ${conclude(judgements).line}. Try more runs, or fewer faults.`);
    else if (this.#unseen?.length)
      notes.push(
        `To exercise more, try more runs, or add ${protocol ? 'a request to the protocol' : 'an event to the scenario'}.`,
      );
    return { ...conclusion, notes };
  }
}
