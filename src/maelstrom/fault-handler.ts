import * as v from 'valibot';
import type { Json } from '../../machines/json.ts';
import { parseJson } from '../../machines/json.ts';
import { ERROR } from '../../machines/operations.ts';
import type { Disk } from '../runtime/ports.ts';
import { read } from '../wire/messages.ts';
import { type Fields, isCount, isFields } from '../wire/values.ts';

/** A hundred years in either direction. */
const MAX_OFFSET_MS = 100 * 365 * 24 * 60 * 60 * 1000;
const MAX_DELAY_MS = 60_000;

function within(min: number, max: number) {
  const rule = `null, or a number from ${min} to ${max}`;
  return v.optional(v.nullable(v.pipe(v.number(rule), v.minValue(min, rule), v.maxValue(max, rule))));
}

/** The faults from now on. A missing field stays as it is; `null` restores the value from the node's start. */
const INJECT = v.object({
  clock_offset_ms: within(-MAX_OFFSET_MS, MAX_OFFSET_MS),
  sync_delay_ms: within(0, MAX_DELAY_MS),
});

type SendReply = (src: string, dest: string, body: { readonly [name: string]: Json }) => void;

/**
 * Handles `inject` requests (`--allow-faults`): removes them from the input before the node sees them, and replies to
 * them. They belong to no workload. The reply has no `msg_id`, because it comes from the host and not from the node.
 */
export class FaultHandler {
  readonly #usual: { readonly clockOffsetMs: number; readonly syncDelayMs: number };
  readonly #sendReply: SendReply;
  clockOffsetMs: number;
  syncDelayMs: number;

  /** @param usual the settings at the start; `null` in a request restores them */
  constructor(usual: { readonly clockOffsetMs: number; readonly syncDelayMs: number }, sendReply: SendReply) {
    this.#usual = usual;
    this.#sendReply = sendReply;
    this.clockOffsetMs = usual.clockOffsetMs;
    this.syncDelayMs = usual.syncDelayMs;
  }

  /** Carries out all `inject` requests. @returns the other lines */
  take<T extends { readonly text: string }>(lines: readonly T[]): readonly T[] {
    return lines.filter(({ text }) => !this.#handle(text));
  }

  /** @returns false for any other line */
  #handle(text: string): boolean {
    // Fast path: almost all lines are other requests, and need not be parsed here.
    const message = text.includes('"inject"') ? parseJson(text) : null;
    const { src, dest, body }: Fields = isFields(message) ? message : {};
    if (!isFields(body) || body.type !== 'inject') return false;
    if (typeof src !== 'string' || typeof dest !== 'string') return false;
    const asked = read(INJECT, body);
    if (asked.ok) {
      const { clock_offset_ms: offsetMs, sync_delay_ms: delayMs } = asked.value;
      if (offsetMs !== undefined) this.clockOffsetMs = offsetMs ?? this.#usual.clockOffsetMs;
      if (delayMs !== undefined) this.syncDelayMs = delayMs ?? this.#usual.syncDelayMs;
    }
    if (!isCount(body.msg_id)) return true;
    const reply = asked.ok
      ? { type: 'inject_ok' }
      : { type: 'error', code: ERROR.malformedRequest, text: asked.text };
    this.#sendReply(dest, src, { ...reply, in_reply_to: body.msg_id });
    return true;
  }
}

type Done = Parameters<Disk['sync']>[0];

/**
 * Delays each sync of a disk, for experiments. As on a drive, syncs run one after the other, and the next sync covers
 * all writes that were made in the meantime.
 *
 * @param delayMs called at every sync; 0 means no delay
 * @param later calls `fire` after `ms` milliseconds; one call at a time is open
 */
export function slowed(
  disk: Disk,
  delayMs: () => number,
  later: (ms: number, fire: () => void) => void,
): Disk {
  let waiting: Done[] = [];
  let isBusy = false;

  function syncAll(): void {
    const covered = waiting;
    waiting = [];
    isBusy = true;
    disk.sync((failure) => {
      later(delayMs(), () => {
        isBusy = false;
        for (const done of covered) done(failure);
        if (!isBusy && waiting.length > 0) syncAll();
      });
    });
  }

  return {
    write: (write) => disk.write(write),
    sync(done) {
      if (!isBusy && delayMs() === 0) return disk.sync(done);
      waiting.push(done);
      if (!isBusy) syncAll();
    },
    checkpoint: (...checkpoint) => disk.checkpoint(...checkpoint),
    openSnapshot: () => disk.openSnapshot(),
    readEntry: disk.readEntry?.bind(disk),
  };
}
