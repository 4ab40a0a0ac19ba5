import type { Mode } from '../../../machines/conflict-store/operations.ts';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { counted, formatNumber } from '../../core/util/format.ts';
import { mergeCoverage } from '../workloads/transition-coverage.ts';
import {
  Campaign,
  type Conclusion,
  conclude,
  type Judgement,
  listGaps,
  unjudged,
} from '../workloads/verdict.ts';
import type { SimulationOptions } from './options.ts';
import type { RunOutcome, WriteCounts } from './task.ts';

/**
 * The work of a campaign without a number of runs, in events of the simulator. It takes about five seconds of CPU time.
 * A limit on time would let a busy machine test less.
 */
const DEFAULT_WORK = 170_000;
/** Starting and judging a run costs as much as so many events. */
const WORK_PER_RUN = 150;
/** No such campaign has more runs. */
export const MAX_DEFAULT_RUNS = Math.ceil(DEFAULT_WORK / WORK_PER_RUN);

/** Sums up simulated runs with consecutive seeds, none of which has failed. */
export class SimulatedCampaign {
  readonly #judgements = new Campaign();
  /** Acknowledged writes of lww-kv. */
  readonly #writes = new Map<Mode, WriteCounts>();
  readonly #protocol: ProtocolDefinition | undefined;
  readonly #optionsOf: (index: number) => SimulationOptions;
  #runs = 0;
  #work = 0;
  #virtualSeconds = 0;
  #unseen: RunOutcome['unseen'];
  #transitions: RunOutcome['transitions'];
  #last: readonly [SimulationOptions, RunOutcome] | null = null;

  /**
   * @param optionsOf returns the options of the run with this index
   * @param protocol that of the user's module, if it has one
   */
  constructor(optionsOf: (index: number) => SimulationOptions, protocol?: ProtocolDefinition) {
    this.#optionsOf = optionsOf;
    this.#protocol = protocol;
  }

  /** The share of the default work that the runs so far have done. It may exceed 1. */
  get workShare(): number {
    return this.#work / DEFAULT_WORK;
  }

  /** Adds the outcome of the next run. */
  add(outcome: RunOutcome): void {
    const options = this.#optionsOf(this.#runs);
    this.#last = [options, outcome];
    this.#runs += 1;
    this.#work += WORK_PER_RUN + outcome.events;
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

  /**
   * The verdict on at least one run, and the sentences that go above it.
   * @param limits further ones, which concern all runs
   */
  conclude(limits: readonly Judgement[] = []): Conclusion & { readonly notes: readonly string[] } {
    const [{ seed, protocol }, { assumptions, judgements }] = this.#last!;
    const notes = assumptions === undefined ? [] : [`Assumptions: ${assumptions}.`];
    const gaps = listGaps({ transitions: this.#transitions, unseen: this.#unseen });
    const seeds = `seeds ${(seed - this.#runs + 1) >>> 0} to ${seed}`;
    const conclusion = this.#judgements.conclude(seeds, gaps, [...this.#judgeSometimes(seeds), ...limits]);
    notes.push(`Simulated ${formatNumber(this.#virtualSeconds)} virtual seconds.`);
    for (const [mode, { acknowledged, lost }] of this.#writes) {
      const share = `${formatNumber(lost)} of ${counted(acknowledged, 'acknowledged write')}`;
      notes.push(`${mode}: ${share} ${lost === 0 ? 'lost' : 'LOST'}.`);
    }
    if (!this.#judgements.isConclusive)
      notes.push(`The last run ended with ${conclude(judgements).line}. Try more runs, or fewer faults.`);
    else if (this.#unseen?.length)
      notes.push(
        `To exercise more, try more runs, or add ${protocol ? 'a request to the protocol' : 'an event to the scenario'}.`,
      );
    return { ...conclusion, notes };
  }

  /** A single run need not reach what a `sometimes` describes, but some run of a batch must. */
  #judgeSometimes(seeds: string): Judgement[] {
    const protocol = this.#protocol;
    if (protocol === undefined || this.#runs === 1 || !this.#judgements.isConclusive) return [];
    return protocol.properties
      .filter(({ kind, name }) => kind === 'sometimes' && !this.#judgements.hasHeld(name))
      .map(({ name }) =>
        unjudged(name, 'sample', `"${name}" has not held in any of the ${this.#runs} runs (${seeds})`),
      );
  }
}
