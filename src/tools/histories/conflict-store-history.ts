import type { HistoryEvent, Json } from './history.ts';
import { canonicalJson, show } from './json.ts';
import { invalid, operations, type RecordedOperation } from './operations.ts';

/**
 * Extracts the writes and reads from the history of a conflict store: what each client wrote, what it had read
 * before, and which values are there at the end.
 */

/** A write or a delete. Its value identifies it, so no two have the same. */
export type StoreWrite = {
  readonly id: string;
  readonly key: string;
  readonly f: 'write' | 'delete';
  /** Its reply confirmed it. */
  readonly acknowledged: boolean;
  /** It is certain that it happened: it was acknowledged, or a client has read it. */
  happened: boolean;
  /** The only node that had it lost its memory before it could send it to others. */
  readonly forgotten: boolean;
  /** The timestamp in its reply, in seconds. */
  readonly ts: number | undefined;
  /** The writes that its client had read, and that it therefore replaces. */
  readonly saw: readonly string[];
  readonly invocation: HistoryEvent;
  /** Undefined when its client got no reply. */
  readonly completion: HistoryEvent | undefined;
};

/** The values of a key at one node at the end. */
export type FinalRead = Omit<StoreRead, 'values'> & { readonly values: ReadonlySet<string> };

/** A value that was read although no write of it can have happened. `failed` is a write of it that got a definite error. */
export type Invented = {
  readonly value: string;
  readonly read: StoreRead;
  readonly failed: RecordedOperation | undefined;
};

/** A read during the load or at the end. */
export type StoreRead = {
  readonly node: string;
  readonly key: string;
  readonly values: readonly string[];
  readonly invocation: HistoryEvent;
};

export type StoreHistory = {
  readonly reads: readonly StoreRead[];
  readonly writes: ReadonlyMap<string, StoreWrite>;
  readonly finals: readonly FinalRead[];
  readonly invented: readonly Invented[];
};

/**
 * Extracts `write`, `delete`, `read` and `final_read` from a history, and `forget` of the nemesis.
 *
 * @throws HistoryError when the events are not a valid history, or two writes have the same value
 */
export function storeHistory(events: readonly HistoryEvent[]): StoreHistory {
  const forgotten = new Set(
    events.filter(({ process, f }) => process === 'nemesis' && f === 'forget').flatMap(valuesOf),
  );
  const writes = new Map<string, StoreWrite>();
  const finals: FinalRead[] = [];
  const reads: StoreRead[] = [];
  const failed = new Map<string, RecordedOperation>();
  for (const operation of operations(events)) {
    const { f, key, outcome, invocation, completion } = operation;
    if (f === 'write' || f === 'delete') {
      const id = canonicalJson(invocation.value ?? null);
      if (outcome === 'fail') {
        failed.set(id, operation);
        continue;
      }
      if (writes.has(id)) {
        throw invalid(invocation, 'value', `is ${show(invocation.value)}, the same as in another write`);
      }
      const acknowledged = outcome === 'ok';
      const { ts } = completion ?? {};
      const saw = (invocation.saw ?? []).map(canonicalJson);
      const about = { id, key: canonicalJson(key), f, acknowledged, happened: acknowledged } as const;
      writes.set(id, { ...about, forgotten: forgotten.has(id), ts, saw, invocation, completion });
    } else if (outcome === 'ok' && completion !== undefined) {
      const node = invocation.node ?? 'some node';
      const values = valuesOf(completion);
      const read = { node, key: canonicalJson(key), values, invocation };
      reads.push(read);
      if (f === 'final_read') finals.push({ ...read, values: new Set(values) });
    }
  }
  const invented = markSeen(writes, reads).map((one) => ({ ...one, failed: failed.get(one.value) }));
  return { writes, finals, reads, invented };
}

/**
 * Marks all writes whose value a client has read: they have happened.
 * @returns the values that are not those of these writes
 */
function markSeen(writes: ReadonlyMap<string, StoreWrite>, reads: readonly StoreRead[]) {
  for (const { saw } of writes.values()) for (const id of saw) mark(writes.get(id));
  return reads.flatMap((read) =>
    read.values.filter((id) => !mark(writes.get(id))).map((value) => ({ read, value })),
  );
}

function mark(write: StoreWrite | undefined): boolean {
  if (write !== undefined) write.happened = true;
  return write !== undefined;
}

function valuesOf({ value }: HistoryEvent): string[] {
  return Array.isArray(value) ? (value as readonly Json[]).map(canonicalJson) : [];
}

/** Describes a write for people: its value, its key, its node and its time. */
export function describeWrite({ id, key, f, invocation }: StoreWrite): string {
  // The histories of the model checker have no times.
  const time = invocation.timeMs === 0 ? '' : ` (${invocation.timeMs.toFixed(1)} ms)`;
  const at = `at ${invocation.node ?? 'some node'}${time}`;
  return f === 'write' ? `the write of ${id} to key ${key} ${at}` : `the delete ${id} of key ${key} ${at}`;
}
