import { restrict } from '../../search/bounds.ts';

/**
 * What is known about the due times of one node's timers. Any amount of time may pass between two steps, as in a paused
 * process. But a timer never fires early, and never before one that is due earlier. Of two that are due together, the
 * older one fires first. The timers are listed by age, and times are whole milliseconds.
 */
export type Zone = readonly {
  readonly name: string;
  /** The longest time until it is due. */
  readonly remainingMs: number;
  /** For each timer of the zone, how much later than that one it can be due. */
  readonly lagsMs: readonly number[];
}[];

/** The zone at the moment when a timer fires; null if another one must fire first. */
export function fireTimer(zone: Zone, fired: number): Zone | null {
  const lags = restrict(
    zone.map(({ lagsMs }) => lagsMs),
    fired,
    (other) => (other < fired ? -1 : 0),
  );
  return (
    lags &&
    zone.map(({ name, remainingMs }, i) => ({
      name,
      remainingMs: Math.min(remainingMs, lags[i]![fired]!),
      lagsMs: lags[i]!,
    }))
  );
}

/** @param changes the delays of the timers that a step has set; null for those that it has ended */
export function updateTimers(zone: Zone, changes: ReadonlyMap<string, number | null>): Zone {
  if (changes.size === 0) return zone;
  const isKept = zone.map(({ name }) => !changes.has(name));
  const kept = zone.filter((_, i) => isKept[i]);
  const started = [...changes].flatMap(([name, delayMs]) =>
    delayMs === null
      ? []
      : { name, remainingMs: Math.ceil(delayMs), lagsMs: zone.map(() => Number.POSITIVE_INFINITY) },
  );
  return [...kept, ...started].map(({ name, remainingMs, lagsMs }) => ({
    name,
    remainingMs,
    lagsMs: [
      ...lagsMs.filter((_, i) => isKept[i]),
      ...started.map((other) => remainingMs - other.remainingMs),
    ],
  }));
}

/** Keeps only the names of the timers. */
export function withoutTimes(zone: Zone): Zone {
  return zone.map(({ name }) => ({ name, remainingMs: 0, lagsMs: [] }));
}

/** Whether `outer` has the same timers, and allows all due times that `inner` does. */
export function includesZone(outer: Zone, inner: Zone): boolean {
  return inner.every(({ name, remainingMs, lagsMs }, i) => {
    const wider = outer[i];
    if (wider?.name !== name || wider.remainingMs < remainingMs) return false;
    return lagsMs.every((lagMs, j) => lagMs <= wider.lagsMs[j]!);
  });
}
