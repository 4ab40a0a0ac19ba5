import { SYNCHRONOUS_DELAY_MS } from '../faults/assumptions.ts';
import type { RunResult } from '../simulator/run.ts';
import { hasFinalReads } from '../workloads/workload.ts';
import { findEvidentMs, findForgotten, kindOfFailure } from './failure.ts';
import { Minimizer, type Search, sizeOf } from './minimize.ts';
import type { LogEvent, RecordedRun } from './recorded-run.ts';
import { Replay, type ReplaySetup } from './replay.ts';
import { rulesOf } from './rules.ts';
import { type Entry, type Script, toScript } from './script.ts';

/** The steps of all replays together, which take about ten seconds. A limit on time would not repeat. */
const MAX_WORK = 50_000;
/** Starting a replay costs as much as so many steps for each node. */
const WORK_PER_NODE = 5;

/** A failed run, and what replays it. */
export type Shrunk = {
  readonly run: Replay;
  readonly result: RunResult;
  readonly setup: ReplaySetup;
  readonly script: Script;
};

/** Searches for a short run that fails like a recorded one. */
export class Shrinker implements Search {
  script: Script = [];
  /** Null as long as no replay has failed. */
  best: Shrunk | null = null;
  replays = 0;
  readonly tickMs: number;
  /** Each replay must fail like this one. */
  readonly #result: RunResult;
  readonly #onProgress: (shrinker: Shrinker) => void;
  #setup: ReplaySetup;
  #work = 0;
  /** Whether a replay must lose the reply to a request of the script, and not to one of the bursts after it. */
  #needsOwnMiss = false;

  constructor(original: RecordedRun, result: RunResult, onProgress: (shrinker: Shrinker) => void) {
    this.#setup = { original, rules: rulesOf(original), recovers: false };
    this.#result = result;
    this.#onProgress = onProgress;
    this.tickMs = original.protocol.network.synchronous ? SYNCHRONOUS_DELAY_MS.least : 1;
  }

  get isExhausted(): boolean {
    return this.#work >= MAX_WORK;
  }

  isDisputed({ type, actor, events }: Entry): boolean {
    const operations = type === 'call' ? (this.best!.result.verdict.contradictions[0]?.operations ?? []) : [];
    return operations.some(
      ({ invocation: { client, timeMs } }) => client === actor && timeMs === events[0]!.timeMs,
    );
  }

  run(): void {
    if (!this.#setup.original.isComplete || !this.#reproduce()) return;
    new Minimizer(this).run();
    if (this.#setup.recovers && this.#adoptBursts()) new Minimizer(this).run();
    if (this.#setup.recovers) this.#dropUnwrittenKeys();
  }

  /** Fewer final reads change the timing of what follows, so this comes last, and must keep the failure. */
  #dropUnwrittenKeys(): void {
    const { script } = this.best!;
    const setup = { ...this.#setup, readsOnlyWritten: true };
    const run = new Replay(setup, script);
    const result = run.run();
    if (this.#failsAlike(run, result)) this.best = { run, result, setup, script };
  }

  #failsAlike(run: Replay, result: RunResult): boolean {
    if (!run.isComplete || kindOfFailure(result) !== kindOfFailure(this.#result)) return false;
    if (this.#needsOwnMiss && !hasOwnMiss(run, result)) return false;
    // The checker of a history also rejects a correct protocol once its "assuming" is false.
    return !run.hasLeftAssumption || (this.best?.run ?? this.#setup.original).hasLeftAssumption;
  }

  /**
   * The requests of a recovery cannot be removed. So if one of them gets no reply, the script takes over those up to it.
   * @returns whether the run then fails because of the script's own request
   */
  #adoptBursts(): boolean {
    const { run, result } = this.best!;
    const missed = findForgotten(result);
    if (missed === undefined || missed.timeMs <= run.healedMs || this.isExhausted) return false;
    // The pause that has found the miss begins after the last call.
    const script = toScript(run, run.log.slice(0, run.log.findLastIndex(({ type }) => type === 'call') + 1));
    const replay = new Replay(this.#setup, script);
    const replayed = replay.run();
    if (kindOfFailure(replayed) !== kindOfFailure(result) || !hasOwnMiss(replay, replayed)) return false;
    this.#needsOwnMiss = true;
    this.script = toScript(replay, underFaults(replay.log));
    this.best = { run: replay, result: replayed, setup: this.#setup, script };
    return true;
  }

  attempt(script: Script, mayBeAsLong = false): boolean {
    if (this.isExhausted) return false;
    const run = new Replay(this.#setup, script);
    const result = run.run();
    this.replays += 1;
    this.#work += run.eventCount + WORK_PER_NODE * run.options.nodes;
    this.#onProgress(this);
    if (!this.#failsAlike(run, result)) return false;
    // The script of the new run lacks the entries that were skipped, and has the steps that the rules have required.
    const taken = toScript(run, underFaults(run.log));
    if (this.best !== null && sizeOf(taken) >= sizeOf(this.script) + Number(mayBeAsLong)) return false;
    this.script = taken;
    this.best = { run, result, setup: this.#setup, script };
    return true;
  }

  /**
   * A violation of safety ends with its last step. But a hang or a lost update shows only in a recovery without faults,
   * from which no step may be removed.
   */
  #reproduce(): boolean {
    const { original, rules } = this.#setup;
    // Final reads are valid only after the nodes have had time to converge.
    const log = hasFinalReads(original.workload) ? underFaults(original.log) : original.log;
    const evidentMs = findEvidentMs(this.#result, original.workload);
    const evident = log.filter(({ timeMs }) => timeMs <= evidentMs);
    // Elsewhere, a message that is never delivered is just slow.
    const needsLosses = rules.isOrdered || Number.isFinite(rules.maxDelayMs);
    const attempt = (events: readonly LogEvent[]) => this.attempt(toScript(original, events, needsLosses));
    const isHang = this.#result.cause?.kind === 'missing-reply';
    if (!isHang && (attempt(evident) || (evident.length < log.length && attempt(log)))) return true;
    this.#setup = { ...this.#setup, recovers: true };
    const script = toScript(original, underFaults(original.log), true);
    return this.attempt(script.filter(({ type }) => type === 'start')) || this.attempt(script);
  }
}

function hasOwnMiss({ healedMs }: Replay, result: RunResult): boolean {
  return (findForgotten(result)?.timeMs ?? Number.POSITIVE_INFINITY) <= healedMs;
}

/** The events before the recovery. */
export function underFaults(log: readonly LogEvent[]): readonly LogEvent[] {
  const healed = log.findIndex(({ type }) => type === 'heal');
  return healed < 0 ? log : log.slice(0, healed);
}
