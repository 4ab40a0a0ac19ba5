import { formatNumber } from '../../core/util/format.ts';
import type { FaultBand } from '../faults/fault.ts';
import { type HistoryEvent, hasDefiniteResult } from '../histories/history.ts';
import { show } from '../histories/json.ts';
import type { RunSource } from './source.ts';
import type { Counts } from './summary.ts';

/** The pictures of a report show at most this many events, so that a history of any length can be streamed. */
const MAX_EVENTS = 120_000;

type Band = { -readonly [field in keyof FaultBand]: FaultBand[field] };
type Tally = { -readonly [name in Exclude<keyof Counts, 'latencyMs'>]: number };
const noCounts = (): Tally => ({ total: 0, ok: 0, refused: 0, fail: 0, info: 0 });

/** What is known about a run from its history alone: the counts of all operations, and its beginning for a report. */
export class HistoryRecording {
  readonly operations = { all: noCounts(), byType: Object.create(null) as { [f: string]: Tally } };
  readonly #events: HistoryEvent[] = [];

  add(event: HistoryEvent): void {
    if (this.#events.length < MAX_EVENTS) this.#events.push(event);
    const { process, type, f } = event;
    if (process === 'nemesis') return;
    const { all, byType } = this.operations;
    byType[f] ??= noCounts();
    for (const counts of [all, byType[f]]) {
      // The outcome of an operation is unknown until it ends.
      counts.info += type === 'invoke' ? 1 : -1;
      counts[type === 'invoke' ? 'total' : type === 'fail' && hasDefiniteResult(event) ? 'refused' : type] +=
        1;
    }
  }

  /** @param name the name of the history's file */
  sourceOf({
    name,
    verdict,
    ...run
  }: Pick<RunSource, 'workload' | 'command' | 'verdict'> & { readonly name: string }): RunSource {
    const history = this.#events;
    const begun = history.filter(({ type }) => type === 'invoke');
    const loaded = begun.filter(({ f }) => !f.startsWith('final_'));
    const { total } = this.operations.all;
    const part = `The verdict covers all ${formatNumber(total)} operations. Statistics and graphs cover the first ${formatNumber(begun.length)}.`;
    return {
      ...run,
      ran: 'verify',
      mode: null,
      seed: 0,
      nodes: [],
      facts: [['', name]],
      load: { fromMs: loaded[0]?.timeMs ?? 0, toMs: loaded.at(-1)?.timeMs ?? 0 },
      history,
      faults: faultsOf(history),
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
    const [fault, text] = [f.replace(/^start-/, ''), show(value ?? '')];
    if (ends.has(f) || /^(stop|heal$|resume$)/.test(f)) {
      // Several of our own faults of one kind can overlap, and each names its nodes again at its end.
      const ended = open.filter(({ end }) => f === 'heal' || end === f);
      const named = f.endsWith('-end') ? ended.find(({ band }) => band.text === text) : undefined;
      for (const { band } of named === undefined ? ended : [named]) band.toMs = timeMs;
      open = open.filter(({ band }) => band.toMs === null);
      continue;
    }
    const end = findEndOf(f, names);
    const nodes = listNodes(value);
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

/** Jepsen reports a kill or a pause as a map from each node to its result. */
function listNodes(value: HistoryEvent['value']): string[] {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? Object.keys(value) : [];
}
