import { hasLog, isKeyValue } from '../../../machines/workloads.ts';
import { SOLUTIONS } from '../../core/maelstrom/solutions.ts';
import { withHeldConsole } from '../../core/platform/virtual-globals.ts';
import { stepWithStockXState } from '../../core/runtime/step.ts';
import type { TraceSink } from '../../core/trace/format.ts';
import { losesData } from '../faults/data-loss.ts';
import type { RunSource } from '../report/source.ts';
import { MessageLog } from '../util/message-log.ts';
import { survivalOf } from '../workloads/lww-kv.ts';
import type { TransitionCoverage } from '../workloads/transition-coverage.ts';
import type { Judgement } from '../workloads/verdict.ts';
import { replayCommand, type SimulationOptions } from './options.ts';
import { ProtocolRun } from './protocol-run.ts';
import { linesAbout, simulationSource, type Wanted } from './report.ts';
import type { SimulatedRun } from './run.ts';
import { ConflictStoreRun } from './stores/conflict-store-run.ts';
import { DataLossRun } from './stores/data-loss-run.ts';
import { LogRun } from './stores/log-run.ts';

/** A run to perform. It is JSON, because another process may perform it. */
export type SimulationTask = {
  readonly options: SimulationOptions;
  readonly isStock: boolean;
  readonly wanted: Wanted;
  /** Whether a failure will be shrunk. Its log lines are then dropped, because those of the shrunk run replace them. */
  readonly shrinks?: boolean;
};

/** The outcome of a run, as JSON. */
export type RunOutcome = {
  readonly failure: string | null;
  readonly judgements: readonly Judgement[];
  /** What is printed before the verdict. The lines of `--verbose` are missing if a callback took them. */
  readonly lines: readonly string[];
  /** For a user's module: the properties, and the states of actors, that the run has not exercised. */
  readonly unseen?: readonly string[] | undefined;
  /** These three are only for a user's protocol. */
  readonly transitions?: TransitionCoverage | undefined;
  readonly assumptions?: string | undefined;
  readonly hasDroppedLogs: boolean;
  readonly traceHash: string;
  readonly virtualSeconds: number;
  /** The number of the simulator's events, as a measure of the run's cost. */
  readonly events: number;
  /** Acknowledged writes of lww-kv, and how many of them were lost. */
  readonly writes: WriteCounts | null;
};

export type WriteCounts = { readonly acknowledged: number; readonly lost: number };

/**
 * The reply of a worker process: the outcome, or the stack of an error in the simulator, with the lines of `--verbose`
 * before it.
 */
export type WorkerReply =
  | { readonly outcome: RunOutcome; readonly error: null }
  | { readonly outcome: null; readonly error: string; readonly lines: readonly string[] };

/** Callbacks for a run in this process. */
export type Watchers = {
  /** Called for each line of `--verbose` at once; if absent, the lines are in the outcome. */
  readonly observe?: ((line: string) => void) | undefined;
  readonly records?: TraceSink | undefined;
  /** Whether `source` has the single messages, for a report. */
  readonly logsMessages?: boolean;
  /** Creates another run than that of the options, such as a shrunk one. */
  readonly create?: ((records: TraceSink | null) => SimulatedRun<object>) | undefined;
};

/** A run that was performed in this process. */
export type FinishedRun = { readonly outcome: RunOutcome; readonly source: () => RunSource };

/** The users' modules that this process has loaded, each with a function that creates its runs. */
export const MODULE_RUNS = new Map<string | undefined, typeof createRun>();

/** A run of any workload that has not begun. @param observe called for each line of `--verbose` */
export function createRun(
  options: SimulationOptions,
  observe: (line: string) => void = () => {},
  records: TraceSink | null = null,
): SimulatedRun<object> {
  const create = MODULE_RUNS.get(options.actors ?? options.protocol?.file);
  if (create !== undefined) return create(options, observe, records);
  const { workload } = options;
  if (!isKeyValue(workload)) return new ProtocolRun(SOLUTIONS[workload], options, observe, records);
  if (options.nemesis.some(losesData)) return new DataLossRun(options, observe, records);
  return new (hasLog(workload) ? LogRun : ConflictStoreRun)(options, observe, records);
}

/** Performs a run. @param lines receives the lines of `--verbose` if there is no callback for them */
export function runTask(
  { options, isStock, wanted, shrinks }: SimulationTask,
  { observe, records, logsMessages, create }: Watchers = {},
  lines: string[] = [],
): FinishedRun {
  stepWithStockXState(isStock);
  const listen = wanted.verbose ? (observe ?? ((line: string) => lines.push(line))) : undefined;
  const messageLog = logsMessages ? new MessageLog() : undefined;
  const sink = messageLog ? logging(messageLog, records) : (records ?? null);
  const run = create?.(sink) ?? createRun(options, listen, sink);
  const held: (() => void)[] = [];
  const result = shrinks && options.protocol ? runWithHeldLogs(run, held) : run.run();
  const { failure, verdict, traceHash, stats } = result;
  const survival = survivalOf(verdict);
  return {
    outcome: {
      failure,
      judgements: result.judgements,
      lines: [...lines, ...linesAbout(result, wanted)],
      unseen: verdict.details.unseen as RunOutcome['unseen'],
      transitions: verdict.details.transitions as RunOutcome['transitions'],
      assumptions: verdict.details.assumptions as RunOutcome['assumptions'],
      hasDroppedLogs: held.length > 0,
      traceHash,
      virtualSeconds: stats.virtualSeconds,
      events: stats.events,
      writes: survival === undefined ? null : { acknowledged: survival.acknowledged, lost: survival.lost },
    },
    source: () => ({ ...simulationSource(result), command: replayCommand(options), messageLog }),
  };
}

/** Prints the log lines of a run at its end, also after an exception. Those of a failed run stay in `held`. */
function runWithHeldLogs(run: SimulatedRun<object>, held: (() => void)[]) {
  let hasFailed = false;
  try {
    const result = withHeldConsole(held, () => run.run());
    hasFailed = result.failure !== null;
    return result;
  } finally {
    if (!hasFailed) for (const release of held.splice(0)) release();
  }
}

/** A sink that puts the messages of a trace into a log, and passes all records on. */
function logging(log: MessageLog, next: TraceSink | undefined): TraceSink {
  return (record) => {
    // A tracer numbers its messages from 1.
    if (record.kind === 'receive') log.ended(record.id - 1, record.t);
    if (record.kind === 'lost') log.ended(record.id - 1, record.t, record.why);
    if (record.kind === 'send') {
      const { from, to, body, t } = record;
      log.sent(from, to, body.type, JSON.stringify({ body }), t);
    }
    return next?.(record) ?? true;
  };
}

/** Performs a run for another process. Errors become part of the reply, because it must be JSON. */
export function replyTo(task: SimulationTask, watchers?: Watchers): WorkerReply {
  const lines: string[] = [];
  try {
    return { outcome: runTask(task, watchers, lines).outcome, error: null };
  } catch (error) {
    const stack = error instanceof Error ? (error.stack ?? error.message) : String(error);
    return { outcome: null, error: stack, lines };
  }
}
