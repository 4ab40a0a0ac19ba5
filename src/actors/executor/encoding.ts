import type { ActorRow, TextDelta } from '../../../machines/durable/changes.ts';
import { decodeRow, type EncodedRow, encodeRow } from '../../../machines/durable/encoding.ts';
import { type JsonText, OMITTED } from '../../../machines/json.ts';
import { joinPieces } from '../../protocol/delta.ts';
import { type Stepped, writesOf } from '../step/result.ts';
import type { Command, JobCause, Report, StepOrder, StepReport, Turn } from './protocol.ts';

/**
 * Encodes the steps that go to the executor process, and their reports. Node's IPC channel writes and parses the name of
 * every field of every object, so tuples take half as long. All other messages are sent as they are.
 */

type EncodedOrder = readonly [
  id: number,
  /** A string is the event of a `send` without a `traceparent`. */
  cause: JobCause | string,
  token: string,
  fault: StepOrder['fault'],
  startByMs: number,
];
type EncodedTurn = readonly [
  name: string,
  epoch: string,
  row: EncodedRow | null,
  isInvoking: boolean,
  steps: readonly EncodedOrder[],
];
/** Reports of other kinds than `stepped` are rare, and are sent as they are. */
type EncodedStepReport = StepReport | EncodedStepped;
type EncodedStepped = readonly [
  timeMs: number,
  durationMs: number,
  /** Each text that has a delta is empty. */
  row: EncodedRow,
  delta: readonly [view: TextDelta | null, details: TextDelta | null] | undefined,
  emitted: JsonText,
  sent: Stepped['sent'],
  isIgnored: boolean,
  history: readonly [cause: JsonText, limit: number] | undefined,
  rare: object,
];

export type EncodedCommand =
  | Exclude<Command, { type: 'run' }>
  | { readonly type: 'run'; readonly turns: readonly EncodedTurn[]; readonly showsEvents: boolean };
export type EncodedReport =
  | Exclude<Report, { type: 'steps' }>
  | { readonly type: 'steps'; readonly turns: readonly (readonly EncodedStepReport[])[] };

export function encodeCommand(command: Command): EncodedCommand {
  return command.type === 'run' ? { ...command, turns: command.turns.map(encodeTurn) } : command;
}

export function decodeCommand(command: EncodedCommand): Command {
  return command.type === 'run' ? { ...command, turns: command.turns.map(decodeTurn) } : command;
}

export function encodeReport(report: Report): EncodedReport {
  if (report.type !== 'steps') return report;
  return { type: 'steps', turns: report.turns.map((steps) => steps.map(encodeStepReport)) };
}

/** @param turns those of the latest `run` command, whose rows the deltas refer to */
export function decodeReport(report: EncodedReport, turns: readonly Turn[]): Report {
  if (report.type !== 'steps') return report;
  return { type: 'steps', turns: report.turns.map((steps, at) => decodeSteps(steps, turns[at] as Turn)) };
}

function decodeSteps(steps: readonly EncodedStepReport[], { row }: Turn): readonly StepReport[] {
  let before = row;
  return steps.map((encoded) => {
    const report = decodeStepReport(encoded, before);
    const { row: after = before } = writesOf(report);
    before = after;
    return report;
  });
}

function encodeTurn({ name, epoch, row, isInvoking, steps }: Turn): EncodedTurn {
  return [name, epoch, row && encodeRow(row), isInvoking, steps.map(encodeOrder)];
}

function decodeTurn([name, epoch, row, isInvoking, steps]: EncodedTurn): Turn {
  return { name, epoch, row: row && decodeRow(row), isInvoking, steps: steps.map(decodeOrder) };
}

function encodeOrder({ id, cause, token, fault, startByMs }: StepOrder): EncodedOrder {
  const isPlainSend = cause.type === 'send' && cause.traceparent === undefined;
  return [id, isPlainSend ? cause.event : cause, token, fault, startByMs];
}

function decodeOrder([id, cause, token, fault, startByMs]: EncodedOrder): StepOrder {
  return {
    id,
    cause: typeof cause === 'string' ? { type: 'send', event: cause } : cause,
    token,
    fault,
    startByMs,
  };
}

function encodeStepReport(report: StepReport): EncodedStepReport {
  if (report.kind !== 'stepped') return report;
  const { kind: _, timeMs, durationMs, row, delta, emitted, sent, isIgnored, history, ...rare } = report;
  return [
    timeMs,
    durationMs,
    encodeRow(
      delta
        ? { ...row, view: delta.view ? OMITTED : row.view, details: delta.details ? '' : row.details }
        : row,
    ),
    delta && [delta.view, delta.details],
    emitted,
    sent,
    isIgnored,
    history && [history.cause, history.limit],
    rare,
  ];
}

function decodeStepReport(encoded: EncodedStepReport, before: ActorRow | null): StepReport {
  if ('kind' in encoded) return encoded;
  const [timeMs, durationMs, row, delta, emitted, sent, isIgnored, history, rare] = encoded;
  const report: StepReport = {
    kind: 'stepped',
    row: delta && before ? completeRow(decodeRow(row), before, ...delta) : decodeRow(row),
    emitted,
    sent,
    isIgnored,
    timeMs,
    durationMs,
  };
  if (delta !== undefined) report.delta = { view: delta[0], details: delta[1] };
  if (history !== undefined) report.history = { cause: history[0], limit: history[1] };
  return Object.assign(report, rare);
}

function completeRow(
  row: ActorRow,
  before: ActorRow,
  view: TextDelta | null,
  details: TextDelta | null,
): ActorRow {
  return {
    ...row,
    view: view ? (joinPieces(before.view, view) as JsonText) : row.view,
    details: details ? joinPieces(before.details, details) : row.details,
  };
}
