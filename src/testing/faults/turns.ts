import type { Prng } from '../../util/prng.ts';

/** The times at which faults of real processes are on. Times are milliseconds since the load began. */

export type Load = {
  readonly loadMs: number;
  /** The mean length of a fault, and of the time between two, if the load is long enough. */
  readonly intervalMs: number;
};

/** A period in which a fault is on. `toMs` is null if it lasts until the load ends. */
export type Turn = { readonly fromMs: number; readonly toMs: number | null };

/** Whatever the interval is, a load has a turn for each 5 s, up to three turns. */
const MS_PER_SURE_TURN = 5000;
const SURE_TURNS = 3;
/** The largest share of the load that the long turn takes, if it is the only turn and if it is not. */
const LONG_SHARE = { alone: 1 / 3, among: 0.45 };

/**
 * Plans a fault that is off and on by turns. Each kind of turn finds other bugs:
 * - At least one turn ends under load. New messages then race with those that the nodes send again.
 * - One turn lasts the whole interval, or almost half of a short load. It outlasts limited retries.
 * - The last of several turns lasts until the load ends. No later request then hides a missing repair.
 *
 * The other lengths are random, so that several faults overlap in different ways.
 * @param place the place of this fault among those of the run, which selects the long turn
 */
export function turnsOf({ loadMs, intervalMs }: Load, place: number, prng: Prng): Turn[] {
  const sure = Math.min(SURE_TURNS, Math.floor(loadMs / MS_PER_SURE_TURN));
  const count = Math.max(1, sure, Math.round(loadMs / (2 * intervalMs)));
  const longMs = Math.min(intervalMs, loadMs * (count === 1 ? LONG_SHARE.alone : LONG_SHARE.among));
  // The periods are off, on, off, on, and so on.
  const long = 2 * (place % Math.max(1, count - 1)) + 1;
  const weights = Array.from({ length: Math.max(3, 2 * count) }, (_, period) =>
    period === long ? 0 : prng.between(0.6, 1.4),
  );
  const unitMs = (loadMs - longMs) / weights.reduce((sum, weight) => sum + weight);
  let timeMs = 0;
  const endsMs = weights.map((weight, period) => {
    timeMs += period === long ? longMs : weight * unitMs;
    return timeMs;
  });
  return Array.from({ length: count }, (_, turn) => ({
    fromMs: endsMs[2 * turn] as number,
    toMs: 2 * turn + 2 === endsMs.length ? null : (endsMs[2 * turn + 1] as number),
  }));
}

/** Plans a fault that is always on, such as `loss`. It has one break, so that it also ends under load. */
export function steadyTurnsOf({ loadMs }: Load): Turn[] {
  return [
    { fromMs: 0, toMs: 0.6 * loadMs },
    { fromMs: 0.75 * loadMs, toMs: null },
  ];
}
