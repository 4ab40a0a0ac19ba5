import * as v from 'valibot';
import { ERROR } from '../../../machines/error-codes.ts';
import type { Json } from '../../../machines/util/json.ts';
import { parseJson } from '../../../machines/util/parse-json.ts';
import type { Disk } from '../runtime/ports.ts';
import { parseWithSchema } from '../wire/messages.ts';
import { type Fields, isCount, isFields } from '../wire/values.ts';

/** The largest clock offset that `inject` accepts: a hundred years, in either direction. */
const MAX_OFFSET_MS = 100 * 365 * 24 * 60 * 60 * 1000;
const MAX_DELAY_MS = 60_000;

function optionalNumberBetween(min: number, max: number) {
  const rule = `null, or a number from ${min} to ${max}`;
  return v.optional(v.nullable(v.pipe(v.number(rule), v.minValue(min, rule), v.maxValue(max, rule))));
}

/** The body of `inject`. A missing field keeps its value, and `null` restores the node's initial value. */
const INJECT_SCHEMA = v.object({
  clock_offset_ms: optionalNumberBetween(-MAX_OFFSET_MS, MAX_OFFSET_MS),
  sync_delay_ms: optionalNumberBetween(0, MAX_DELAY_MS),
});

type SendReply = (src: string, dest: string, body: { readonly [name: string]: Json }) => void;

/**
 * Handles the `inject` requests of `--allow-faults`, with which a test shifts a node's clock or slows its disk. It
 * removes them from the input before the node sees them, so they work with every workload. Its replies have no
 * `msg_id`, because they bypass the node, which numbers replies.
 */
export class FaultHandler {
  readonly #initialOffsetMs: number;
  readonly #sendReply: SendReply;
  clockOffsetMs: number;
  syncDelayMs = 0;

  constructor(clockOffsetMs: number, sendReply: SendReply) {
    this.#initialOffsetMs = clockOffsetMs;
    this.#sendReply = sendReply;
    this.clockOffsetMs = clockOffsetMs;
  }

  /** Executes all `inject` requests. @returns the other lines */
  filterLines<T extends { readonly text: string }>(lines: readonly T[]): readonly T[] {
    return lines.filter(({ text }) => !this.#handleLine(text));
  }

  /** Executes the line if it is an `inject` request. @returns whether it was one */
  #handleLine(text: string): boolean {
    // Fast path: almost all lines are other requests, and need not be parsed here.
    const message = text.includes('"inject"') ? parseJson(text) : null;
    const { src, dest, body }: Fields = isFields(message) ? message : {};
    if (!isFields(body) || body.type !== 'inject') return false;
    if (typeof src !== 'string' || typeof dest !== 'string') return false;
    const request = parseWithSchema(INJECT_SCHEMA, body);
    if (request.ok) {
      const { clock_offset_ms: offsetMs, sync_delay_ms: delayMs } = request.value;
      if (offsetMs !== undefined) this.clockOffsetMs = offsetMs ?? this.#initialOffsetMs;
      if (delayMs !== undefined) this.syncDelayMs = delayMs ?? 0;
    }
    if (!isCount(body.msg_id)) return true;
    const reply = request.ok
      ? { type: 'inject_ok' }
      : { type: 'error', code: ERROR.malformedRequest, text: request.text };
    this.#sendReply(dest, src, { ...reply, in_reply_to: body.msg_id });
    return true;
  }
}

type SyncCallback = Parameters<Disk['sync']>[0];

/**
 * Wraps a disk so that each sync takes longer, to imitate a slow drive. As on a drive, syncs run one after the other,
 * and the next sync covers all writes that were made in the meantime.
 *
 * @param delayMs returns the current delay; it is called at every sync, and 0 means no delay
 * @param setTimer calls `fire` after `ms` milliseconds; at most one timer is pending at a time
 */
export function withSyncDelay(
  disk: Disk,
  delayMs: () => number,
  setTimer: (ms: number, fire: () => void) => void,
): Disk {
  let waitingCallbacks: SyncCallback[] = [];
  let isSyncing = false;

  function startSync(): void {
    const coveredCallbacks = waitingCallbacks;
    waitingCallbacks = [];
    isSyncing = true;
    disk.sync((failure) => {
      setTimer(delayMs(), () => {
        isSyncing = false;
        for (const done of coveredCallbacks) done(failure);
        if (!isSyncing && waitingCallbacks.length > 0) startSync();
      });
    });
  }

  return {
    write: (write) => disk.write(write),
    sync(done) {
      if (!isSyncing && delayMs() === 0) return disk.sync(done);
      waitingCallbacks.push(done);
      if (!isSyncing) startSync();
    },
    checkpoint: (...checkpoint) => disk.checkpoint(...checkpoint),
    openSnapshot: () => disk.openSnapshot(),
    readEntry: disk.readEntry?.bind(disk),
    readItem: disk.readItem?.bind(disk),
  };
}
