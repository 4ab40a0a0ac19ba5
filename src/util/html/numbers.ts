/** Formats numbers and short tables for people. */

/** Adds separators to thousands, and shows at least two significant digits of fractions: `1,234`, `3.1`, `0.04`. */
export function formatNumber(value: number): string {
  if (value !== 0 && Math.abs(value) < 0.1) return value.toFixed(2);
  if (!Number.isInteger(value) && Math.abs(value) < 10) return value.toFixed(1);
  const whole = Math.round(value);
  // `toLocaleString` is slow, and small numbers need no separator.
  return Math.abs(whole) < 1000 ? String(whole) : whole.toLocaleString('en-US');
}

/**
 * `1 node`, `1,204 messages`.
 * @param many the plural, if it does not just add an "s"
 */
export function counted(count: number, one: string, many = `${one}s`): string {
  return `${formatNumber(count)} ${count === 1 ? one : many}`;
}

/** A time with a suitable unit: `0.4 ms`, `38 ms`, `1.2 s`. */
export function formatMs(ms: number): string {
  return ms < 1000 ? `${formatNumber(ms)} ms` : `${(ms / 1000).toFixed(1)} s`;
}

/** A share from 0 to 1 in percent: `98.2 %`. Only 1 becomes `100 %`. */
export function formatShare(share: number): string {
  return share === 1 ? '100 %' : `${Math.min(99.9, share * 100).toFixed(1)} %`;
}

/** Names and texts in two aligned columns. */
export function formatPairs(pairs: readonly (readonly [name: string, text: string])[]): string[] {
  const width = Math.max(...pairs.map(([name]) => name.length));
  return pairs.map(([name, text]) => `  ${name.padEnd(width)}  ${text}`);
}
