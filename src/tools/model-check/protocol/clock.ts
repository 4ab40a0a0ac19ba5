import { type Bounds, deriveBounds, restrict, withRow } from '../../search/bounds.ts';

/**
 * The timers of all nodes on a synchronous network, where the nodes share one clock and never pause.
 * Requests and crashes come at any time, so the due times are known only within bounds. Times are whole milliseconds.
 *
 * Time cannot pass a timer that is due, so a node that has used up its timeouts would stop the clock of all nodes. To
 * drop its timers would pause it, which this network rules out. So it takes extra timeouts while another timer is
 * within the bound: its node has timeouts left, and it has not started after an extra timeout. Without the second
 * condition, heartbeats would never end.
 */
export type Clock = {
  /** Ordered by process, and then by age. */
  readonly timers: readonly {
    readonly process: number;
    readonly name: string;
    readonly isWithinBound: boolean;
  }[];
  /** Whether the latest timeout was an extra one. */
  readonly isInExtraTime: boolean;
  /** Moment 0 is now, and i + 1 is when timer i is due. */
  readonly lagsMs: Bounds;
};

/** What a step of one process does to its timers. */
export type Timing = {
  readonly process: number;
  /** The timer that has caused the step. */
  readonly fired: string | null;
  /** Whether that timeout is beyond the bound of its node. */
  readonly isExtra: boolean;
  /** Whether other nodes take extra timeouts for the timers of this process. */
  readonly hasTimeoutsLeft: boolean;
  /** The delays of the timers that the step has set; null for those that it has ended. */
  readonly changes: readonly (readonly [name: string, delayMs: number | null])[];
};

export const NO_TIMERS: Clock = { timers: [], isInExtraTime: false, lagsMs: [[0]] };

/** Lets any amount of time pass, up to the moment when the first timer is due. */
export function letTimePass(clock: Clock): Clock {
  const now = clock.lagsMs.map(() => 0);
  return { ...clock, lagsMs: withRow(clock.lagsMs, 0, now) };
}

/** The clock after a step; null if the timer that has caused it cannot be due now. */
export function applyTiming(
  clock: Clock,
  { process, fired, isExtra, hasTimeoutsLeft, changes }: Timing,
): Clock | null {
  if (isExtra && !clock.timers.some(({ isWithinBound }) => isWithinBound)) return null;
  const isInExtraTime = fired === null ? clock.isInExtraTime : isExtra;
  const lagsMs = fired === null ? clock.lagsMs : assumeDue(clock, process, fired, isExtra);
  if (lagsMs === null) return null;
  // Each moment of the result is a known moment plus a delay.
  const kept = clock.timers
    .map((timer) =>
      timer.process === process && !hasTimeoutsLeft ? { ...timer, isWithinBound: false } : timer,
    )
    .map((timer, index) => ({ timer, base: index + 1, delayMs: 0 }))
    .filter(({ timer }) => timer.process !== process || !changes.some(([name]) => name === timer.name));
  const started = changes.flatMap(([name, delayMs]) =>
    Number.isFinite(delayMs)
      ? {
          timer: { process, name, isWithinBound: hasTimeoutsLeft && !isInExtraTime },
          base: 0,
          delayMs: Math.ceil(Number(delayMs)),
        }
      : [],
  );
  const running = [...kept, ...started].sort((a, b) => a.timer.process - b.timer.process);
  const moments = [{ base: 0, delayMs: 0 }, ...running];
  return {
    timers: running.map(({ timer }) => timer),
    isInExtraTime,
    lagsMs: deriveBounds(lagsMs, moments),
  };
}

/** The timers of one process, each with the longest time until it is due. All of these times can occur together. */
export function listRemaining({ timers, lagsMs }: Clock, process: number): [name: string, ms: number][] {
  return timers.flatMap((timer, index) =>
    timer.process === process ? [[timer.name, lagsMs[index + 1]![0]] as [string, number]] : [],
  );
}

/**
 * Of two timers of one process that are due together, the older one fires first. So does one within the bound before an
 * extra one.
 */
function assumeDue(
  { timers, lagsMs }: Clock,
  process: number,
  name: string,
  isExtra: boolean,
): Bounds | null {
  const due = 1 + timers.findIndex((timer) => timer.process === process && timer.name === name);
  if (due === 0) return null;
  return restrict(lagsMs, due, (other) => {
    const isOlder = other < due && timers[other - 1]?.process === process;
    return isOlder || (isExtra && timers[other - 1]?.isWithinBound) ? -1 : 0;
  });
}
