/** The visible period of a run, in milliseconds. It is always within the run, and never empty. */
export type TimeRange = { readonly fromMs: number; readonly toMs: number };

/** The shortest visible period. */
export const MIN_MS = 2;

/** Moves a period into the run, and changes its length if necessary. */
export function within({ fromMs, toMs }: TimeRange, endMs: number): TimeRange {
  const length = Math.min(endMs, Math.max(MIN_MS, toMs - fromMs));
  const from = Math.min(Math.max(0, fromMs), endMs - length);
  return { fromMs: from, toMs: from + length };
}

/** Zooms in (factor below 1) or out. `aroundMs` keeps its place on the screen. */
export function zoomed(
  { fromMs, toMs }: TimeRange,
  factor: number,
  aroundMs: number,
  endMs: number,
): TimeRange {
  const length = Math.min(endMs, Math.max(MIN_MS, (toMs - fromMs) * factor));
  const from = aroundMs - ((aroundMs - fromMs) / (toMs - fromMs)) * length;
  return within({ fromMs: from, toMs: from + length }, endMs);
}
