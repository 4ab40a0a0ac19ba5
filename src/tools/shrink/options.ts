import type { TimedFault } from '../faults/grammar.ts';
import type { Move } from '../simulator/moves.ts';
import type { SimulationOptions } from '../simulator/options.ts';
import type { RunResult, SimulatedRun } from '../simulator/run.ts';
import { createRun } from '../simulator/task.ts';
import { findFailedMs, kindOfFailure } from './failure.ts';

/** After any change, all later messages get other delays. So a smaller run gets this many tries with other seeds. */
const TRIES = 8;
/** The events of all runs together, which take a few seconds. A limit on time would not repeat. */
const MAX_WORK = 60_000;
/** Starting a run costs as much as so many events. */
const WORK_PER_RUN = 300;
/** How much later a smaller run may fail. */
const SPARE_MS = 300;

type Cause = TimedFault | Move;

/** Shrinks a failed run of our own stores, or of durable actors, by its options: less time, less load and fewer faults. */
export class OptionShrinker {
  readonly original: RunResult;
  /** The options of the smallest run so far that fails in the same way. */
  best: SimulationOptions;
  replays = 0;
  readonly #onReplay: (replays: number) => void;
  /** When that run shows its failure. */
  #failedMs: number;
  #work = 0;

  constructor(options: SimulationOptions, onReplay: (replays: number) => void) {
    const run = createRun(options);
    this.original = run.run();
    this.best = options;
    this.#failedMs = findFailedMs(run, this.original);
    this.#onReplay = onReplay;
  }

  run(): void {
    const { options, timedFaults, failure } = this.original;
    if (failure === null || !this.#attempt({ ...options, timedFaults })) return;
    if (options.valueBytes > 0) this.#attempt({ ...this.best, valueBytes: 0 });
    // Many bugs of actors need no fault at all.
    if (options.actors !== undefined) this.#search({ ...this.best, timedFaults: [] }, 0);
    for (let before: SimulationOptions | null = null; before !== this.best;) {
      before = this.best;
      const seconds = Math.ceil((this.#failedMs + SPARE_MS) / 100) / 10;
      if (seconds < this.best.seconds) this.#attempt({ ...this.best, seconds });
      if (this.best.crashAt !== null) this.#attempt({ ...this.best, crashAt: null });
      if (this.#failedMs >= this.best.seconds * 1000) this.#halve('seconds');
      this.#halve('opsPerSecond');
      this.#removeCauses();
    }
  }

  #halve(option: 'opsPerSecond' | 'seconds'): void {
    while (this.best[option] >= 2)
      if (!this.#search({ ...this.best, [option]: Math.floor(this.best[option] / 2) }, 0)) return;
  }

  /** Removes all faults and moves, then halves, and at last single ones (Zeller and Hildebrandt, TSE 2002). */
  #removeCauses(): void {
    const list = (): Cause[] =>
      [...this.best.timedFaults!, ...(this.best.moves ?? []).filter(({ verb }) => verb !== 'reseed')].sort(
        (a, b) => a.atMs - b.atMs,
      );
    for (let size = list().length; size > 0; size = Math.floor(size / 2)) {
      for (let end = list().length; end > 0; end -= size) {
        const removed = list().slice(Math.max(0, end - size), end);
        if (removed.length === 0) continue;
        const isKept = (cause: Cause) => !removed.includes(cause);
        const { timedFaults = [], moves = [] } = this.best;
        const fewer = { ...this.best, timedFaults: timedFaults.filter(isKept), moves: moves.filter(isKept) };
        this.#search(fewer, Math.floor(removed[0]!.atMs));
      }
    }
  }

  /** @param atMs the time from which the run may have other seeds */
  #search(options: SimulationOptions, atMs: number): boolean {
    if (this.#attempt(options)) return true;
    const kept = (options.moves ?? []).filter((move) => move.verb !== 'reseed' || move.atMs <= atMs);
    for (let amount = 1; amount <= TRIES; amount += 1) {
      const moves: Move[] = [...kept, { atMs, verb: 'reseed', nodes: [], amount }];
      if (this.#attempt({ ...options, moves: moves.sort((a, b) => a.atMs - b.atMs) })) return true;
    }
    return false;
  }

  #attempt(options: SimulationOptions): boolean {
    if (this.#work >= MAX_WORK) return false;
    this.replays += 1;
    this.#onReplay(this.replays);
    this.#work += WORK_PER_RUN;
    const run = createRun(options);
    const count = () => {
      this.#work += 1;
      return false;
    };
    // Most runs pass, and their recovery would cost the most.
    if (this.#failedMs < this.best.seconds * 1000) {
      run.advance(Math.min(this.#failedMs + SPARE_MS, options.seconds * 1000), count);
      if (!run.isOver && !hasInvalidHistory(run)) return false;
    }
    run.advance(Number.POSITIVE_INFINITY, count);
    const result = run.run();
    if (kindOfFailure(result) !== kindOfFailure(this.original)) return false;
    const endMs = Math.min(run.schedule.nowMs, options.seconds * 1000);
    this.best = { ...options, timedFaults: options.timedFaults!.filter(({ atMs }) => atMs <= endMs) };
    this.#failedMs = findFailedMs(run, result);
    return true;
  }
}

function hasInvalidHistory({ workload, clients, cluster }: SimulatedRun<object>): boolean {
  const context = { isCancelled: () => false, circumstances: cluster.faults.circumstances, isStrict: true };
  return workload.check(clients.recorder.events, context).valid === false;
}
