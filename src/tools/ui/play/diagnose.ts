import type { TraceSink } from '../../../core/trace/format.ts';
import { counted } from '../../../core/util/format.ts';
import { MAX_ROWS, NOT_ALL_STEPS } from '../../shrink/describe.ts';
import { createDiagnosis, findFailedMs, isFromHistory } from '../../shrink/failure.ts';
import type { ExplainedFailure, ShrinkOptions } from '../../shrink/index.ts';
import { OptionShrinker } from '../../shrink/options.ts';
import type { SimulationOptions } from '../../simulator/options.ts';
import { formatEvidence, listAnomalies } from '../../simulator/report.ts';
import type { RunResult } from '../../simulator/run.ts';
import { createRun } from '../../simulator/task.ts';
import type { Row } from '../../steps/print.ts';
import { createStep } from '../../steps/record.ts';
import { describeChange } from '../../steps/values.ts';
import { type PlayNote, PlaySession } from './session.ts';

/**
 * Shrinks a failed run of our own stores or of durable actors, and lists all its steps but the routine ones.
 * @param failure that of the run
 */
export function diagnose(
  original: SimulationOptions,
  failure: string,
  { shrinks = true, onProgress }: ShrinkOptions = {},
): ExplainedFailure {
  const onReplay = (replays: number) => onProgress?.(() => `shrinking: ${counted(replays, 'replay')}`);
  const shrinker = shrinks ? new OptionShrinker(original, onReplay) : null;
  shrinker?.run();
  const options = shrinker?.best ?? original;
  const { run, notes } = new PlaySession(options, Number.POSITIVE_INFINITY);
  const result = run.run();
  // A machine that is not deterministic may pass this time.
  result.failure ??= failure;
  const untilMs = findFailedMs(run, result);
  const rows = toRows(notes.filter((note) => note.atMs <= untilMs && !isRoutine(note, result)));
  if (rows.length > MAX_ROWS.underFaults) rows.splice(0, rows.length - MAX_ROWS.underFaults, NOT_ALL_STEPS);
  const index = Number(/(?:entry #|\bindex = )(\d+)/.exec(result.failure)?.[1]) || null;
  const diagnosis = { ...createDiagnosis(result, rows, untilMs), index };
  const size = describeSize(shrinker?.original ?? result);
  const remark = size === describeSize(result) ? 'not shrunk' : `shrunk from ${size}`;
  const lines = [
    ...formatEvidence(rows, diagnosis, remark),
    ...listAnomalies(result).flatMap((text) => ['', text]),
  ];
  if (shrinker === null) return { diagnosis, lines };
  const create = (records: TraceSink | null) => createRun(options, undefined, records);
  const { replays } = shrinker;
  return {
    diagnosis,
    lines,
    shrunk: { failure: result.failure, steps: rows.length, replays, rows, options, create },
  };
}

function describeSize({ faults, stats: { ok, fail, info } }: RunResult): string {
  return `${counted(faults.length, 'fault')} and ${counted(ok + fail + info, 'operation')}`;
}

function isRoutine({ kind, rule, event }: PlayNote, result: RunResult): boolean {
  // Anomalies other than contradictions, such as those of actors, list their own events.
  if (isFromHistory(result) && result.verdict.contradictions.length === 0)
    return kind !== 'fault' || result.faults.length === 0;
  if (event?.type === 'invoke') return true;
  // Pre-votes and refused requests change no data, so they matter only if the cluster hangs.
  const isOfSafety = isFromHistory(result) || result.failure!.startsWith('an invariant');
  return isOfSafety && (event?.type === 'fail' || /^(prevote\.|election\.timeout)/.test(rule?.event ?? ''));
}

/** A step shows the fields that have changed since the last row of its node. */
function toRows(notes: readonly PlayNote[]): Row[] {
  const latest = new Map<string, PlayNote['fields']>();
  return notes.flatMap(({ atMs: timeMs, rule, text, node, fields = {} }): Row[] => {
    if (node === undefined) return [{ timeMs, text }];
    const changes = Object.entries(fields).flatMap(([name, value]) =>
      describeChange(name, latest.get(node)?.[name] ?? 0, value),
    );
    latest.set(node, fields);
    if (rule?.event === 'requests.proposed' && rule.guard !== '' && changes.length === 0) return [];
    return [{ ...createStep(node, text.slice(node.length + 1, -1)), timeMs, changes }];
  });
}
