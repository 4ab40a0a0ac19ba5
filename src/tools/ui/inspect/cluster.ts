import { catchError, EMPTY, lastValueFrom, merge, type Observable, repeat, takeUntil, tap } from 'rxjs';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import { monotonicMs, monotonicOriginMs } from '../../../core/platform/clock.ts';
import type { HttpAddress } from '../../../core/platform/http-address.ts';
import { createLineSplitter } from '../../../core/platform/lines.ts';
import { openRequest, requestJson } from '../../../core/platform/request-json.ts';
import {
  type ReceiveRecord,
  type SendRecord,
  TRACE_FORMAT,
  TRACE_VERSION,
  type TraceHeader,
  type TraceSink,
} from '../../../core/trace/format.ts';
import { RunTrace } from '../../../core/trace/run-trace.ts';
import { roundTime } from '../../../core/trace/tracer.ts';
import { abortable, aborts } from '../../../core/util/abort.ts';

/** Follows the nodes of a running cluster (`GET /trace`), and merges what they do into one trace. */

const RETRY_MS = 1000;
/** Two processes of one machine agree about the time to within this. */
const CLOCK_TOLERANCE_MS = 1;

export type Followed = {
  /** The header of the common trace. */
  readonly header: TraceHeader;
  /** Passes on the records of all nodes, until the signal is aborted. */
  follow(sink: TraceSink, signal: AbortSignal): Promise<void>;
};

/** @throws Error when no node responds at any of the addresses */
export async function findNodes(addresses: readonly HttpAddress[]): Promise<Followed> {
  const results = await Promise.all(
    addresses.map(async (address) => {
      const response = await requestJson(`${address.url}/health`, address).catch((error: Error) => error);
      if (response instanceof Error) return response;
      const { node } = (response.body ?? {}) as { readonly node?: string };
      return node ?? new Error(`no healthy node responds at ${address.url} (status ${response.status})`);
    }),
  );
  const [problem] = results;
  if (problem instanceof Error && results.every((result) => result instanceof Error)) throw problem;
  // A node that is down has no name yet.
  const names = results.map((result, i) =>
    result instanceof Error ? new URL(addresses[i]!.url).host : result,
  );
  return {
    header: {
      format: TRACE_FORMAT,
      version: TRACE_VERSION,
      program: 'actorum inspect',
      ran: 'serve',
      command: `actorum inspect ${addresses.map(({ url }) => url).join(' ')}`,
      seed: 0,
      nodes: names.toSorted(),
      time: 'real',
      startedAtMs: monotonicOriginMs() + monotonicMs(),
      charts: [],
    },
    async follow(sink, signal) {
      const startMs = monotonicMs();
      const target = { sink: joinMessages(sink, names), originMs: monotonicOriginMs() };
      const trace = new RunTrace(target, startMs, () => monotonicMs() - startMs);
      const nodes = addresses.map((address, index) => followNode(trace, startMs, address, names[index]!));
      await lastValueFrom(merge(...nodes).pipe(takeUntil(aborts(signal))), { defaultValue: null });
    },
  };
}

/** Reads the trace of one node, again and again when the connection ends. */
function followNode(trace: RunTrace, startMs: number, address: HttpAddress, node: string): Observable<void> {
  let isDown = false;
  const read = async (signal: AbortSignal): Promise<void> => {
    const askedMs = monotonicMs();
    const response = await openRequest(`${address.url}/trace`, address);
    if (response.statusCode !== 200 || signal.aborted) return void response.destroy();
    // The node has recorded its first steps before its response has arrived, and they must follow the restart.
    if (isDown) {
      const t = roundTime(askedMs - startMs - CLOCK_TOLERANCE_MS);
      trace.take({ kind: 'fault', t, fault: 'restart', nodes: [node], text: `${node} responds again` });
    }
    isDown = false;
    signal.addEventListener('abort', () => response.destroy());
    trace.started(node);
    const span = { from: monotonicOriginMs() + askedMs, to: monotonicOriginMs() + monotonicMs() };
    let isFirst = true;
    const splitter = createLineSplitter({ limitBytes: Number.POSITIVE_INFINITY, warn() {} });
    for await (const chunk of response) {
      for (const { text } of splitter.push(chunk)) {
        trace.takeLine(node, isFirst ? inOurTime(text, span) : text);
        isFirst = false;
      }
    }
    // Under an `authorize` hook, a running node ends its trace once a minute.
    if (monotonicMs() - askedMs > RETRY_MS) return read(signal);
  };
  const ended = () => {
    if (!isDown) trace.tracer.fault({ fault: 'crash', nodes: [node], text: `${node} does not respond` });
    isDown = true;
  };
  return abortable(read).pipe(
    catchError(() => EMPTY),
    tap({ complete: ended }),
    repeat({ delay: RETRY_MS }),
  );
}

/**
 * The header of a node's trace, with its start by the clock of this machine. The node has started it within this span.
 * If its own clock says so, too, the two agree.
 */
function inOurTime(line: string, { from, to }: { readonly from: number; readonly to: number }): string {
  const header = fromJson(line) as TraceHeader;
  const { startedAtMs = 0 } = header;
  const isPlausible = startedAtMs >= from - CLOCK_TOLERANCE_MS && startedAtMs <= to + CLOCK_TOLERANCE_MS;
  return JSON.stringify({ ...header, startedAtMs: isPlausible ? startedAtMs : (from + to) / 2 });
}

/** How many sent messages are remembered until they arrive. */
const MAX_SENT = 10_000;
/** With clocks that differ, a message may seem to arrive before it was sent, by up to this time. */
const SKEW_MS = 50;

/**
 * Both nodes record a message, each with an id of its own. This finds the two records of the same message, and gives
 * them one id.
 * @param nodes the nodes whose records are here
 */
export function joinMessages(sink: TraceSink, nodes: readonly string[]): TraceSink {
  let lastId = 0;
  /** The ids of messages in flight, by sender, receiver and body. */
  const sent = new Map<string, number>();
  /** Messages that have arrived, and whose `send` is not here yet. */
  const early: { readonly key: string; readonly record: ReceiveRecord }[] = [];
  const keyOf = ({ from, to, body }: SendRecord | ReceiveRecord) => JSON.stringify([from, to, body]);

  return (record) => {
    while (early[0] !== undefined && early[0].record.t < record.t - SKEW_MS) {
      const { record: lone } = early.shift()!;
      sink({ ...lone, t: record.t, id: ++lastId });
    }
    if (record.kind === 'send') {
      const id = ++lastId;
      const taken = sink({ ...record, id });
      const key = keyOf(record);
      const index = early.findIndex((one) => one.key === key);
      if (index >= 0) {
        early.splice(index, 1);
        return sink({ kind: 'receive', t: record.t, id });
      }
      sent.set(key, id);
      const [oldest] = sent.keys();
      if (sent.size > MAX_SENT && oldest !== undefined) sent.delete(oldest);
      return taken;
    }
    if (record.kind !== 'receive') return sink(record);
    const key = keyOf(record);
    const id = sent.get(key);
    if (id !== undefined) {
      sent.delete(key);
      return sink({ kind: 'receive', t: record.t, id });
    }
    if (!nodes.includes(record.from ?? '')) return sink({ ...record, id: ++lastId });
    early.push({ key, record });
    return true;
  };
}
