/** Formats numbers and tables for a terminal. */

export { formatMs, formatNumber, formatPairs, formatShare } from '../../util/html/numbers.ts';

/** A time of the run, right-aligned: `   5.0 s`. */
export function formatMoment(ms: number): string {
  return `${(ms / 1000).toFixed(1).padStart(6)} s`;
}

/** Aligns columns: the first one to the left, the others to the right. */
export function formatTable(rows: readonly (readonly string[])[]): string[] {
  const widths = rows.reduce<number[]>(
    (wide, row) => row.map((cell, place) => Math.max(wide[place] ?? 0, cell.length)),
    [],
  );
  return rows.map((row) =>
    row
      .map((cell, place) =>
        place === 0 ? cell.padEnd(widths[place] as number) : cell.padStart(widths[place] as number),
      )
      .join('  ')
      .trimEnd(),
  );
}

/** Colours text on a terminal, and does not change it elsewhere. */
export type Style = (text: string, style: 'bold' | 'red' | 'green' | 'yellow' | 'dim') => string;

const CODES = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33 } as const;

export const plain: Style = (text) => text;
export const coloured: Style = (text, style) => `\u001b[${CODES[style]}m${text}\u001b[0m`;
