/** Round numbers for the ticks of an axis. Takes the range and the approximate number of ticks. */
export { ticks as ticksOf } from 'd3-array';

/** Rounds up to the next of 1, 2, 5, 10, 20, 50, …, or of their thousandths. */
export function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 0.001)));
  return [1, 2, 5, 10].map((factor) => factor * power).find((size) => size >= value) ?? 10 * power;
}

/** A time in seconds, with enough digits for a range of `spanMs`: `1.250 s`. */
export function timeText(ms: number, spanMs: number): string {
  const digits = spanMs > 20_000 ? 0 : spanMs > 2000 ? 1 : spanMs > 200 ? 2 : 3;
  return `${(ms / 1000).toFixed(digits)} s`;
}
