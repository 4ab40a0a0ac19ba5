/** The node's clock, as far as the page knows it, and times for people. */

let offsetMs = 0;

/** The `Date` header has whole seconds, so a smaller difference means nothing. */
const MIN_OFFSET_MS = 5000;

/** Corrects the clock of this page by the `Date` header of a response. */
export function setClock(header: string | null): void {
  const differenceMs = Date.parse(header ?? '') - Date.now();
  if (!Number.isNaN(differenceMs)) offsetMs = Math.abs(differenceMs) < MIN_OFFSET_MS ? 0 : differenceMs;
}

/** In milliseconds since 1970. */
export function nowMs(): number {
  return Date.now() + offsetMs;
}

const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
] as const;

/** A duration in one unit: `40 s`, `5 min`, `14 d`. */
export function spanText(ms: number): string {
  const [unit, size] = UNITS.find(([, one]) => ms >= one) ?? ['s', 1000];
  return `${Math.max(0, Math.round(ms / size))} ${unit}`;
}

/** The time since a moment; empty if that is not known. */
export function ageText(sinceMs: number | null): string {
  return sinceMs === null ? '' : spanText(nowMs() - sinceMs);
}

/** The local time of day; for another day with its date. */
export function localTimeText(ms: number): string {
  const time = new Date(ms);
  const day =
    time.toDateString() === new Date(nowMs()).toDateString()
      ? {}
      : ({ month: 'short', day: 'numeric' } as const);
  return time.toLocaleString('en-GB', { ...day, hour: '2-digit', minute: '2-digit', second: '2-digit' });
}
