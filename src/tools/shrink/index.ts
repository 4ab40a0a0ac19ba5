import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { listDroppedActions } from '../../core/maelstrom/protocol/dropped-action.ts';
import { withoutConsole } from '../../core/platform/virtual-globals.ts';
import type { Diagnosis, TraceSink } from '../../core/trace/format.ts';
import { counted } from '../../core/util/format.ts';
import type { SimulationOptions } from '../simulator/options.ts';
import { formatEvidence, listAnomalies, suggestAssumptions } from '../simulator/report.ts';
import type { SimulatedRun } from '../simulator/run.ts';
import { createRun } from '../simulator/task.ts';
import { fitSentence, formatSection, type Row } from '../steps/print.ts';
import { countSteps, describeRun } from './describe.ts';
import { createDiagnosis, findEvidentMs } from './failure.ts';
import { RecordedRun } from './recorded-run.ts';
import { Replay } from './replay.ts';
import { Shrinker, underFaults } from './shrinker.ts';

/** A failed run, for the terminal, the report and the viewer. */
export type ExplainedFailure = {
  readonly diagnosis: Diagnosis;
  /** The steps and the evidence, without the verdict. */
  readonly lines: readonly string[];
  /** Present if those show a shrunk run. */
  readonly shrunk?: {
    readonly failure: string;
    /** The steps among the rows. Those of a recovery are left out where they repeat. */
    readonly steps: number;
    readonly replays: number;
    readonly rows: readonly Row[];
    /** Present if options alone describe it. */
    readonly options?: SimulationOptions;
    /** The same run again, before its first step. */
    create(records: TraceSink | null): SimulatedRun<object>;
  };
};

export type ShrinkOptions = {
  /** Default: true. */
  readonly shrinks?: boolean;
  /** Called after each replay. */
  readonly onProgress?: (describe: () => string) => void;
};

/**
 * Repeats a failed run of a protocol, shrinks it, and lists its steps (docs/design/checking.md). The same options
 * give the same result.
 * @param failure that of the run
 */
export function shrinkFailure(
  protocol: ProtocolDefinition,
  options: SimulationOptions,
  failure: string,
  { shrinks = true, onProgress }: ShrinkOptions = {},
): ExplainedFailure {
  const original = new RecordedRun(protocol, options);
  const dropped = listDroppedActions(() => withoutConsole(() => original.advance(Number.POSITIVE_INFINITY)));
  // A chart that is not deterministic may end differently this time.
  const repeated = { ...withoutConsole(() => original.run()), failure };
  const shrinker = new Shrinker(original, repeated, ({ best, replays }) =>
    onProgress?.(
      () =>
        `shrinking: ${counted(countSteps(underFaults((best?.run ?? original).log)), 'step')} after ${counted(replays, 'replay')}`,
    ),
  );
  if (shrinks) withoutConsole(() => shrinker.run());
  const { best, replays, isExhausted } = shrinker;
  const { run, result } = best ?? { run: original, result: repeated };
  const untilMs = best?.setup.recovers === false ? run.schedule.nowMs : findEvidentMs(result, run.workload);
  const create = (records: TraceSink | null) =>
    best === null
      ? new RecordedRun(protocol, options, records)
      : new Replay(best.setup, best.script, records);
  const { rows, states, notes } = describeRun(run, untilMs);
  const diagnosis = { ...createDiagnosis(result, rows, Math.min(untilMs, run.schedule.nowMs)), states };
  const steps = rows.filter((row) => 'node' in row).length;
  const size = `shrunk from ${counted(countSteps(original.log), 'step')}`;
  const remark = best === null ? 'not shrunk' : isExhausted ? `${size}; fewer may suffice` : size;
  const lines = [
    ...formatEvidence(rows, diagnosis, remark),
    '',
    ...formatSection('In the end:', states),
    ...[
      listAnomalies(result).join('\n'),
      ...[...notes, ...dropped, ...suggestAssumptions(options, result.history)].map(fitSentence),
    ]
      .filter(Boolean)
      .flatMap((text) => ['', text]),
  ];
  if (best === null) return { diagnosis, lines };
  return { diagnosis, lines, shrunk: { failure: result.failure!, steps, replays, rows, create } };
}

/** Lets the charts write the log lines of the steps that are shown. */
export function repeatLogs(options: SimulationOptions, { shrunk, diagnosis }: ExplainedFailure): void {
  // The time of a diagnosis is rounded to microseconds.
  (shrunk?.create(null) ?? createRun(options)).advance(diagnosis.t + 0.001);
}
