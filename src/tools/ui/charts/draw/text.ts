import { widthOf } from './glyphs.ts';

/** Breaks text in several styles into lines that fit into a width. */

/** The style of a piece of text. Drawings have a CSS class for each. */
export type TextRole = 'name' | 'event' | 'words' | 'guard' | 'update' | 'effect' | 'note' | 'mark';

export type TextSpan = { readonly role: TextRole; readonly text: string };

export type TextLine = {
  readonly spans: readonly TextSpan[];
  /** The distance from the left edge of the block, in pixels. */
  readonly indent: number;
  /** The width in pixels, without the indentation. */
  readonly width: number;
};

/** Lines below each other, with their total size in pixels. */
export type Block = { readonly lines: readonly TextLine[]; readonly width: number; readonly height: number };

/** The font sizes in pixels. */
const SIZES: { readonly [role in TextRole]: number } = {
  name: 14,
  event: 12,
  words: 12,
  guard: 12,
  update: 12,
  effect: 12,
  note: 11.5,
  mark: 12,
};
const BOLD: ReadonlySet<TextRole> = new Set(['name', 'event']);

export const LINE_HEIGHT = 15;

/** The width of spans on one line, in pixels. */
export function measure(spans: readonly TextSpan[]): number {
  return spans.reduce((sum, { role, text }) => sum + widthOf(text, SIZES[role], BOLD.has(role)), 0);
}

/**
 * Breaks words into lines of at most `maxWidth` pixels. A longer word gets its own line. All lines except the first are
 * indented.
 * @param words each a list of spans that stay together. A space is added between two words
 */
export function flow(words: readonly (readonly TextSpan[])[], maxWidth: number, indent = 0): Block {
  const lines: { spans: TextSpan[]; indent: number }[] = [];
  for (const word of words) {
    const last = lines.at(-1);
    const longer = last === undefined ? [] : joined([...last.spans, ...spaced(word)]);
    if (last !== undefined && last.indent + measure(longer) <= maxWidth) last.spans = longer;
    else lines.push({ spans: joined(word), indent: lines.length === 0 ? 0 : indent });
  }
  return stack(lines.map((line) => block([{ ...line, width: measure(line.spans) }])));
}

/** Like `flow`, but with lines of similar length. */
export function balanced(words: readonly (readonly TextSpan[])[], maxWidth: number): Block {
  const widest = flow(words, maxWidth);
  let best = widest;
  for (let narrower = maxWidth; narrower > maxWidth / 2; narrower -= 4) {
    const next = flow(words, narrower);
    if (next.lines.length > widest.lines.length) break;
    best = next;
  }
  return best;
}

/** Places blocks below each other. */
export function stack(blocks: readonly Block[]): Block {
  return block(blocks.flatMap(({ lines }) => lines));
}

function block(lines: readonly TextLine[]): Block {
  const width = Math.max(0, ...lines.map((line) => line.indent + line.width));
  return { lines, width, height: lines.length * LINE_HEIGHT };
}

/** Splits plain text into words of one style. */
export function words(role: TextRole, text: string): TextSpan[][] {
  return text
    .split(/\s+/)
    .filter((word) => word !== '')
    .map((word) => [{ role, text: word }]);
}

function spaced(word: readonly TextSpan[]): TextSpan[] {
  return word.length === 0 ? [] : [{ role: 'mark', text: ' ' }, ...word];
}

/** Combines neighbouring spans of the same style, including the space between them. */
function joined(spans: readonly TextSpan[]): TextSpan[] {
  const all: TextSpan[] = [];
  for (const [index, span] of spans.entries()) {
    const last = all.at(-1);
    const isGap = span.text === ' ' && spans[index + 1]?.role === last?.role;
    if (last !== undefined && (last.role === span.role || isGap)) {
      all[all.length - 1] = { role: last.role, text: last.text + span.text };
    } else all.push(span);
  }
  return all;
}
