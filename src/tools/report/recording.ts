import { formatNumber } from '../../core/util/format.ts';
import { isFields } from '../../core/wire/values.ts';
import type { FaultBand } from '../faults/fault.ts';
import { Column } from '../histories/column.ts';
import { type HistoryEvent, hasDefiniteResult, type Json } from '../histories/history.ts';
import { isCheckerEvent, type RunPeriods, readPeriods } from '../workloads/checker-event.ts';
import type { RunSource } from './source.ts';
import type { Counts } from './summary.ts';

/** The pictures of a report show at most this many events, so that a history of any length can be streamed. */
const MAX_EVENTS = 120_000;

type Band = { -readonly [field in keyof FaultBand]: FaultBand[field] };
type Tally = { -readonly [name in Exclude<keyof Counts, 'latencyMs'>]: number };
const noCounts = (): Tally => ({ total: 0, ok: 0, refused: 0, fail: 0, info: 0 });

const OUTCOMES = ['info', 'ok', 'refused', 'fail'] as const;

/** What is known about a run from its history alone: the counts of all operations, and its beginning for a report. */
export class HistoryRecording {
  readonly #events: HistoryEvent[] = [];
  /** For each operation: when it began, the number of its `f`, and that of its outcome. The load may end at any of them. */
  readonly #beganMs = new Column(Float64Array);
  readonly #types = new Column();
  readonly #outcomes = new Column(Uint8Array);
  readonly #typeNumbers = new Map<string, number>();
  /** The position of each process's open operation. */
  readonly #open = new Map<number, number>();
  /** From the first to the last operation that is no final read. */
  #invocations: RunPeriods['load'] = null;
  #recorded: RunPeriods | null = null;

  /** @throws HistoryError for a malformed checker event */
  add(event: HistoryEvent): void {
    if (isCheckerEvent(event)) {
      this.#recorded = readPeriods(event);
      return;
    }
    if (this.#events.length < MAX_EVENTS) this.#events.push(event);
    const { process, type, f, timeMs } = event;
    if (process === 'nemesis') return;
    if (type === 'invoke') {
      if (!f.startsWith('final_'))
        this.#invocations = { fromMs: this.#invocations?.fromMs ?? timeMs, toMs: timeMs };
      this.#types.push(this.#typeNumbers.getOrInsert(f, this.#typeNumbers.size));
      // The outcome of an operation is unknown until it ends.
      this.#outcomes.push(OUTCOMES.indexOf('info'));
      this.#open.set(process, this.#beganMs.push(timeMs));
      return;
    }
    const position = this.#open.get(process);
    const outcome = type === 'fail' && hasDefiniteResult(event) ? 'refused' : type;
    if (position !== undefined) this.#outcomes.set(position, OUTCOMES.indexOf(outcome));
    this.#open.delete(process);
  }

  /** The number of operations, also of those after the load. */
  get total(): number {
    return this.#beganMs.length;
  }

  get #load(): NonNullable<RunPeriods['load']> {
    return this.#recorded?.load ?? this.#invocations ?? { fromMs: 0, toMs: 0 };
  }

  /** Counts the operations that began during the load, as the summary of a run does. */
  countOperations(): { all: Tally; byType: { [f: string]: Tally } } {
    const all = noCounts();
    const byType: { [f: string]: Tally } = Object.create(null);
    const types = [...this.#typeNumbers.keys()];
    const { toMs } = this.#load;
    for (let position = 0; position < this.total && this.#beganMs.get(position) <= toMs; position += 1) {
      const f = types[this.#types.get(position)]!;
      byType[f] ??= noCounts();
      for (const counts of [all, byType[f]]) {
        counts.total += 1;
        counts[OUTCOMES[this.#outcomes.get(position)]!] += 1;
      }
    }
    return { all, byType };
  }

  /** @param name the name of the history's file */
  sourceOf({
    name,
    verdict,
    ...run
  }: Pick<RunSource, 'workload' | 'command' | 'verdict'> & { readonly name: string }): RunSource {
    const history = this.#events;
    const begun = history.filter(({ type }) => type === 'invoke');
    const { total } = this;
    const endMs = begun.length < total ? history.at(-1)!.timeMs : Number.POSITIVE_INFINITY;
    const part = `The verdict covers all ${formatNumber(total)} operations. Statistics and graphs cover the first ${formatNumber(begun.length)}.`;
    return {
      ...run,
      ran: 'verify',
      mode: null,
      seed: 0,
      nodes: [],
      facts: [['', name]],
      load: { ...this.#load, toMs: Math.min(this.#load.toMs, endMs) },
      history,
      faults: this.#recorded?.faults.filter(({ fromMs }) => fromMs <= endMs) ?? faultsOf(history),
      cuts: [],
      messages: { widthMs: 1000, counts: new Map() },
      lostMessages: 0,
      leaderships: [],
      recoveryMs: null,
      verdict: begun.length < total ? { ...verdict, notes: [...(verdict.notes ?? []), part] } : verdict,
    };
  }
}

/**
 * The event that ends a fault, if the history has one. Our own faults end with `…-end`. In Jepsen, `start-…` lasts until
 * `stop-…`, `kill` until `start`, and `pause` until `resume`. Older tests have only `start` and `stop`.
 */
function findEndOf(f: string, names: ReadonlySet<string>): string | undefined {
  const ends = [`${f}-end`];
  if (f === 'kill' && !names.has('stop')) ends.push('start');
  if (f === 'pause') ends.push('resume');
  if (f.startsWith('start')) ends.push(f.replace('start', 'stop'), 'stop');
  return ends.find((end) => names.has(end));
}

/** Of a fault without an end, a history has only the moment. */
function faultsOf(history: readonly HistoryEvent[]): FaultBand[] {
  const events = history.filter(({ process }) => process === 'nemesis');
  const names = new Set(events.map(({ f }) => f));
  const ends = new Set([...names].map((name) => findEndOf(name, names)));
  // At its end, a test also starts and resumes nodes that no fault has hit.
  if (names.size > 1 && !names.has('stop')) ends.add('start');
  /** The latest band, if only the first of its two events has been seen. */
  let begun: Band | undefined;
  const bands: Band[] = [];
  let open: { readonly band: Band; readonly end: string | undefined }[] = [];
  for (const { f, value, timeMs } of events) {
    const [fault, text] = [f.replace(/^start-/, ''), describeValue(value ?? null)];
    if (ends.has(f) || /^(stop|heal$|resume$)/.test(f)) {
      // Several of our own faults of one kind can overlap, and each names its nodes again at its end.
      const ended = open.filter(({ end }) => f === 'heal' || end === f);
      const named = f.endsWith('-end') ? ended.find(({ band }) => band.text === text) : undefined;
      for (const { band } of named === undefined ? ended : [named]) band.toMs = timeMs;
      open = open.filter(({ band }) => band.toMs === null);
      continue;
    }
    const end = findEndOf(f, names);
    // Jepsen reports a kill or a pause as a map from each node to its result.
    const nodes = isFields(value) ? Object.keys(value) : [];
    // Jepsen records each fault twice, and the second event has the details.
    if (begun?.fault === fault && begun.toMs === null) {
      Object.assign(begun, { nodes, text });
      begun = undefined;
      continue;
    }
    const lasts = end !== undefined || f.startsWith('start');
    const band = { fault, nodes, text, fromMs: timeMs, toMs: lasts ? null : timeMs };
    bands.push(band);
    begun = end === `${f}-end` ? undefined : band;
    if (lasts) open.push({ band, end });
  }
  return bands;
}

/** The value of a fault in words, such as `isolated n1: n2 n3, n2: n1`. */
function describeValue(value: Json): string {
  if (value === null || typeof value !== 'object') return String(value ?? '');
  if (Array.isArray(value)) return value.map(describeValue).join(' ');
  return Object.entries(value)
    .map(([name, member]) => [name, describeValue(member)].filter(Boolean).join(': '))
    .join(', ');
}
