import type { Period } from '../../histories/history.ts';

/** The shortest visible period. */
export const MIN_MS = 2;

/** Moves a period into the run, and changes its length if necessary. */
export function within({ fromMs, toMs }: Period, endMs: number): Period {
  const length = Math.min(endMs, Math.max(MIN_MS, toMs - fromMs));
  const from = Math.min(Math.max(0, fromMs), endMs - length);
  return { fromMs: from, toMs: from + length };
}

/** Zooms in (factor below 1) or out. `aroundMs` keeps its place on the screen. */
export function zoomed({ fromMs, toMs }: Period, factor: number, aroundMs: number, endMs: number): Period {
  const length = Math.min(endMs, Math.max(MIN_MS, (toMs - fromMs) * factor));
  const from = aroundMs - ((aroundMs - fromMs) / (toMs - fromMs)) * length;
  return within({ fromMs: from, toMs: from + length }, endMs);
}
