import { invariant, type JsonText } from '../../../../machines/util/index.ts';
import type { ActorRow, TextDelta } from '../../wire/actor-changes.ts';
import {
  decodeListing,
  decodeRow,
  type EncodedListing,
  type EncodedRow,
  encodeListing,
  encodeRow,
} from '../../wire/actor-encoding.ts';
import { joinPieces } from '../../wire/delta.ts';
import { isSameSummary } from '../../wire/stored-actors.ts';
import { type Stepped, writesOf } from '../step/result.ts';
import type {
  AttemptOrder,
  Command,
  ExecutorReport,
  JobCause,
  StepOrder,
  StepReport,
  StepSequence,
} from './protocol.ts';

/**
 * Encodes the steps that go to the executor process, and their reports. Node's IPC channel writes and parses the name
 * of every field of every object, so tuples take half as long as objects. Both ends remember the rows of the latest
 * batch, and send only what the other end lacks. This relies on there being at most one `run` command in flight.
 */

/** Stands for the row that the actor had at the end of the latest `steps` report. */
const REPORTED = 'reported';
type Reported = typeof REPORTED;

type EncodedOrder = readonly [
  id: number,
  /** A string is the event of a `send` without a `traceparent`. */
  cause: JobCause | string,
  token: string,
  fault: StepOrder['fault'],
  startByMs: number,
];
type EncodedSequence = readonly [
  name: string,
  epoch: string,
  row: EncodedRow | Reported | null,
  isInvoking: boolean,
  steps: readonly EncodedOrder[],
];
/** Reports of other kinds than `stepped` are rare, and are sent as they are. */
type EncodedStepReport = StepReport | EncodedStepped;
type EncodedStepped = readonly [
  timeMs: number,
  durationMs: number,
  view: JsonText | TextDelta,
  details: string | TextDelta,
  dueMs: number | null,
  needsRecovery: boolean,
  /** Null if it has not changed. */
  listing: EncodedListing | null,
  emitted: JsonText,
  sent: Stepped['sent'],
  isIgnored: boolean,
  history: readonly [cause: JsonText, limit: number] | undefined,
  rare: object,
];

export type EncodedCommand =
  | Exclude<Command, { type: 'run' | 'start' }>
  | {
      readonly type: 'start';
      readonly attempt: Omit<AttemptOrder, 'row'> & { readonly row: ActorRow | Reported };
    }
  | { readonly type: 'run'; readonly sequences: readonly EncodedSequence[]; readonly showsEvents: boolean };
export type EncodedReport =
  | Exclude<ExecutorReport, { type: 'steps' }>
  | { readonly type: 'steps'; readonly sequences: readonly (readonly EncodedStepReport[])[] };

/** The node's end of the channel to one executor process. */
export class NodeCodec {
  #sequences: readonly StepSequence[] = [];
  #reportedRows = new Map<string, ActorRow | null>();

  encode(command: Command): EncodedCommand {
    if (command.type === 'start' && this.#isReported(command.attempt))
      return { type: 'start', attempt: { ...command.attempt, row: REPORTED } };
    if (command.type !== 'run') return command;
    const sequences = command.sequences.map((sequence) => this.#encodeSequence(sequence));
    this.#sequences = command.sequences;
    // The executor may respond to this command, and forget these rows, before it reads the next one.
    this.#reportedRows = new Map();
    return { ...command, sequences };
  }

  decode(report: EncodedReport): ExecutorReport {
    if (report.type !== 'steps') return report;
    return {
      type: 'steps',
      sequences: report.sequences.map((steps, position) =>
        this.#decodeSteps(steps, this.#sequences[position]!),
      ),
    };
  }

  #isReported({ name, row }: StepSequence | AttemptOrder): boolean {
    return this.#reportedRows.get(name) === row;
  }

  #encodeSequence(sequence: StepSequence): EncodedSequence {
    const row = sequence.row && (this.#isReported(sequence) ? REPORTED : encodeRow(sequence.row));
    return [sequence.name, sequence.epoch, row, sequence.isInvoking, sequence.steps.map(encodeOrder)];
  }

  #decodeSteps(steps: readonly EncodedStepReport[], sequence: StepSequence): readonly StepReport[] {
    let { row } = sequence;
    const reports = steps.map((encoded) => {
      const report = decodeStepReport(encoded, row);
      row = rowAfter(report, row);
      return report;
    });
    this.#reportedRows.set(sequence.name, row);
    return reports;
  }
}

/** The executor's end of the channel. */
export class ExecutorCodec {
  #sequences: readonly StepSequence[] = [];
  #reportedRows = new Map<string, ActorRow | null>();

  decode(command: EncodedCommand): Command {
    if (command.type === 'start') {
      const { name, row } = command.attempt;
      return {
        type: 'start',
        attempt: { ...command.attempt, row: row === REPORTED ? this.#findRow(name) : row },
      };
    }
    if (command.type !== 'run') return command;
    this.#sequences = command.sequences.map((sequence) => this.#decodeSequence(sequence));
    this.#reportedRows = new Map();
    return { ...command, sequences: this.#sequences };
  }

  encode(report: ExecutorReport): EncodedReport {
    if (report.type !== 'steps') return report;
    invariant(
      report.sequences.length === this.#sequences.length,
      'a report belongs to the latest run command',
    );
    return {
      type: 'steps',
      sequences: report.sequences.map((steps, position) =>
        this.#encodeSteps(steps, this.#sequences[position]!),
      ),
    };
  }

  #findRow(name: string): ActorRow {
    const row = this.#reportedRows.get(name);
    invariant(row != null, 'the node refers only to rows of the latest report', () => name);
    return row;
  }

  #decodeSequence([name, epoch, encoded, isInvoking, steps]: EncodedSequence): StepSequence {
    const row = encoded === REPORTED ? this.#findRow(name) : encoded && decodeRow(encoded);
    return { name, epoch, row, isInvoking, steps: steps.map(decodeOrder) };
  }

  #encodeSteps(reports: readonly StepReport[], sequence: StepSequence): readonly EncodedStepReport[] {
    let { row } = sequence;
    const steps = reports.map((report) => {
      const encoded = encodeStepReport(report, row);
      row = rowAfter(report, row);
      return encoded;
    });
    this.#reportedRows.set(sequence.name, row);
    return steps;
  }
}

function rowAfter(report: StepReport, before: ActorRow | null): ActorRow | null {
  const { row = before } = writesOf(report);
  return row;
}

function encodeOrder({ id, cause, token, fault, startByMs }: StepOrder): EncodedOrder {
  const isPlainSend = cause.type === 'send' && cause.input === undefined && cause.traceparent === undefined;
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

function encodeStepReport(report: StepReport, before: ActorRow | null): EncodedStepReport {
  if (report.kind !== 'stepped') return report;
  const { kind: _, timeMs, durationMs, row, delta, emitted, sent, isIgnored, history, ...rare } = report;
  return [
    timeMs,
    durationMs,
    delta?.view ?? row.view,
    delta?.details ?? row.details,
    row.dueMs,
    row.needsRecovery,
    before !== null && hasSameListing(before, row) ? null : encodeListing(row),
    emitted,
    sent,
    isIgnored,
    history && [history.cause, history.limit],
    rare,
  ];
}

function decodeStepReport(encoded: EncodedStepReport, before: ActorRow | null): StepReport {
  if ('kind' in encoded) return encoded;
  const [
    timeMs,
    durationMs,
    view,
    details,
    dueMs,
    needsRecovery,
    listing,
    emitted,
    sent,
    isIgnored,
    history,
    rare,
  ] = encoded;
  // A new actor has neither deltas nor an unchanged listing.
  const base = before!;
  const { summary, fields } = listing === null ? base : decodeListing(listing);
  const row = {
    view: typeof view === 'string' ? view : (joinPieces(base.view, view) as JsonText),
    details: typeof details === 'string' ? details : joinPieces(base.details, details),
    dueMs,
    needsRecovery,
    summary,
    fields,
  };
  const report: StepReport = { kind: 'stepped', row, emitted, sent, isIgnored, timeMs, durationMs };
  if (asDelta(view) || asDelta(details)) report.delta = { view: asDelta(view), details: asDelta(details) };
  if (history !== undefined) report.history = { cause: history[0], limit: history[1] };
  return Object.assign(report, rare);
}

function asDelta(text: string | TextDelta): TextDelta | null {
  return typeof text === 'string' ? null : text;
}

function hasSameListing(before: ActorRow, after: ActorRow): boolean {
  const names = Object.keys(after.fields);
  return (
    isSameSummary(before.summary, after.summary) &&
    names.length === Object.keys(before.fields).length &&
    names.every((name) => before.fields[name] === after.fields[name])
  );
}
