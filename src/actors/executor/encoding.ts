import type { TextDelta } from '../../../machines/durable/changes.ts';
import { decodeRow, type EncodedRow, encodeRow } from '../../../machines/durable/encoding.ts';
import type { JsonText } from '../../../machines/json.ts';
import type { Stepped } from '../step/result.ts';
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
  steps: readonly EncodedOrder[],
];
/** Reports of other kinds than `stepped` are rare, and are sent as they are. */
type EncodedStepReport = StepReport | EncodedStepped;
type EncodedStepped = readonly [
  timeMs: number,
  durationMs: number,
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

export function decodeReport(report: EncodedReport): Report {
  if (report.type !== 'steps') return report;
  return { type: 'steps', turns: report.turns.map((steps) => steps.map(decodeStepReport)) };
}

function encodeTurn({ name, epoch, row, steps }: Turn): EncodedTurn {
  return [name, epoch, row && encodeRow(row), steps.map(encodeOrder)];
}

function decodeTurn([name, epoch, row, steps]: EncodedTurn): Turn {
  return { name, epoch, row: row && decodeRow(row), steps: steps.map(decodeOrder) };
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
    encodeRow(row),
    delta && [delta.view, delta.details],
    emitted,
    sent,
    isIgnored,
    history && [history.cause, history.limit],
    rare,
  ];
}

function decodeStepReport(encoded: EncodedStepReport): StepReport {
  if ('kind' in encoded) return encoded;
  const [timeMs, durationMs, row, delta, emitted, sent, isIgnored, history, rare] = encoded;
  const report: StepReport = {
    kind: 'stepped',
    row: decodeRow(row),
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
