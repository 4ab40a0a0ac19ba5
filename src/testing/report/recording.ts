import { formatNumber } from '../../util/format.ts';
import type { FaultBand } from '../faults/fault.ts';
import { type HistoryEvent, isServed } from '../histories/history.ts';
import { show } from '../histories/json.ts';
import type { RunSource } from './source.ts';
import type { Counts } from './summary.ts';

/** The pictures of a report show at most this many events, so that a history of any length can be streamed. */
const MAX_EVENTS = 120_000;

type Tally = { -readonly [name in Exclude<keyof Counts, 'latencyMs'>]: number };
const noCounts = (): Tally => ({ total: 0, ok: 0, refused: 0, fail: 0, info: 0 });

/** What is known about a run from its history alone: the counts of all operations, and its beginning for a report. */
export class Recording {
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
      counts[type === 'invoke' ? 'total' : type === 'fail' && isServed(event) ? 'refused' : type] += 1;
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
 * Jepsen's `start-…` lasts until the next `stop-…`. It is recorded twice, and the second event has the details.
 * Of other faults a history has only the moment.
 */
function faultsOf(history: readonly HistoryEvent[]): FaultBand[] {
  const bands: { -readonly [field in keyof FaultBand]: FaultBand[field] }[] = [];
  for (const { f, value, timeMs } of history.filter(({ process }) => process === 'nemesis')) {
    const [fault, text, last] = [f.replace(/^start-/, ''), show(value ?? ''), bands.at(-1)];
    if (f.startsWith('stop') || f === 'heal') for (const band of bands) band.toMs ??= timeMs;
    else if (last?.fault === fault && last.toMs === null) last.text = text;
    else bands.push({ fault, nodes: [], text, fromMs: timeMs, toMs: f.startsWith('start') ? null : timeMs });
  }
  return bands;
}
