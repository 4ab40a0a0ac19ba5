import { monotonicMs } from '../../core/platform/index.ts';

const PAUSE_MS = 60_000;
const MAX_TEXTS = 100;
const MAX_LENGTH = 1000;

/** Passes each sentence on at most once a minute, because attempts to connect are repeated several times a second. */
export function rarely(warn: (text: string) => void): (text: string) => void {
  const saidMs = new Map<string, number>();
  return (text) => {
    const nowMs = monotonicMs();
    if (nowMs - (saidMs.get(text) ?? Number.NEGATIVE_INFINITY) < PAUSE_MS) return;
    if (saidMs.size >= MAX_TEXTS) saidMs.clear();
    saidMs.set(text, nowMs);
    // A part of the text may come from an unauthenticated peer.
    warn(text.slice(0, MAX_LENGTH).replace(/\p{Cc}/gu, ' '));
  };
}
