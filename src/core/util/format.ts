/** Formats numbers, texts and short tables for people. */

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

/** A time in seconds: `1.2 s`. */
export function formatSeconds(ms: number, digits = 1): string {
  return `${(ms / 1000).toFixed(digits)} s`;
}

/** A time with a suitable unit: `0.4 ms`, `38 ms`, `1.2 s`. */
export function formatMs(ms: number): string {
  return ms < 1000 ? `${formatNumber(ms)} ms` : formatSeconds(ms);
}

/** A size in decimal units, such as `512 B`, `8.4 MB` or `240 MB`. */
export function formatBytes(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  let amount = bytes;
  while (amount >= 1000 && units.length > 1) {
    amount /= 1000;
    units.shift();
  }
  return `${amount < 10 ? Number(amount.toFixed(1)) : Math.round(amount)} ${units[0]}`;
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

/** A time of the run, right-aligned: `   5.0 s`. */
export function formatMoment(ms: number): string {
  return formatSeconds(ms).padStart(8);
}

/** Aligns columns: the first one to the left, the others to the right. */
export function formatTable(rows: readonly (readonly string[])[]): string[] {
  const widths = rows.reduce<number[]>(
    (wide, row) => row.map((cell, index) => Math.max(wide[index] ?? 0, cell.length)),
    [],
  );
  return rows.map((row) =>
    row
      .map((cell, index) => (index === 0 ? cell.padEnd(widths[index]!) : cell.padStart(widths[index]!)))
      .join('  ')
      .trimEnd(),
  );
}

/** Colours text on a terminal, and does not change it elsewhere. */
export type Style = (text: string, style: 'bold' | 'red' | 'green' | 'yellow' | 'dim') => string;

/** Lets a terminal remove its last line. */
export const ERASE_LINE = '\r\u001b[K';

/** Cuts a text to at most `most` characters, the ellipsis included. */
export function shortened(text: string, most: number): string {
  return text.length <= most ? text : `${text.slice(0, most - 1)}…`;
}

/** The first `most` characters of a text. If it has more, its length follows: `abc… (5000 characters)`. */
export function truncated(text: string, most = 200): string {
  return text.length <= most ? text : `${text.slice(0, most)}… (${text.length} characters)`;
}

/** The first 60 characters of an untrusted text, as a JSON string, so that it cannot fake other lines of a log. */
export function quoted(text: string): string {
  return JSON.stringify(text.length <= 60 ? text : `${text.slice(0, 60)}…`);
}

/** The innermost frames of a stack, each as `at …`. They end where XState has called the user's code. */
export function innerFrames(stack: string | undefined, most: number): string[] {
  const frames = stack?.match(/(?<=^ +)at .*/gm)?.slice(0, most) ?? [];
  const end = frames.findIndex((frame) => /node_modules[/\\]xstate[/\\]/.test(frame));
  return end > 0 ? frames.slice(0, end) : frames;
}

/** The message of whatever was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
