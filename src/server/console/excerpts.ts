import { counted } from '../../core/util/index.ts';

/** Shortens texts that are shown side by side, so that different ones still look different. */

/** A gap stands for characters that are left out. */
export type ExcerptPart = {
  readonly text: string;
  readonly kind: 'same' | 'different' | 'gap' | 'different-gap';
};

/** So many characters are shown on each side of a difference. */
const CONTEXT = 60;

/**
 * Returns the parts of each text. The first and the last character in which it differs from another are marked. A text
 * of more than `most` characters keeps only its start and the surroundings of these characters. Each gap says
 * whether it may hide more differences.
 */
export function excerptsOf(texts: readonly string[], most: number): readonly (readonly ExcerptPart[])[] {
  // Any two texts first differ at a position at which two neighbours in the sorted list do.
  const sorted = [...new Set(texts)].sort();
  const differences = sorted.slice(1).map((text, place) => findDifference(sorted[place]!, text));
  return texts.map((text) => {
    const marks = differences.flatMap(({ start, end }) => [start, Math.max(start, text.length - end - 1)]);
    const inside = new Set(marks.filter((at) => at <= text.length).map((at) => startOfCharacter(text, at)));
    return excerptOf(
      text,
      [...inside].sort((a, b) => a - b),
      most,
      sorted,
    );
  });
}

/** The lengths of the common start and the common end of two texts. */
function findDifference(a: string, b: string): { readonly start: number; readonly end: number } {
  const length = Math.min(a.length, b.length);
  let [start, end] = [0, 0];
  while (start < length && a[start] === b[start]) start += 1;
  while (start + end < length && a[a.length - 1 - end] === b[b.length - 1 - end]) end += 1;
  return { start, end };
}

/**
 * Whether all texts have a part of one of them, at the same distance from their start or from their end. A part that
 * fits at two places repeats itself, and one text may have more repetitions.
 */
function isCommon(texts: readonly string[], text: string, from: number, to: number): boolean {
  const part = text.slice(from, to);
  return texts.every((other) => {
    const places = new Set([from, from + other.length - text.length]);
    return [...places].filter((at) => at >= 0 && other.startsWith(part, at)).length === 1;
  });
}

function excerptOf(
  text: string,
  marks: readonly number[],
  most: number,
  texts: readonly string[],
): readonly ExcerptPart[] {
  const parts: ExcerptPart[] = [];
  const addSame = (from: number, to: number, head: number, tail: number) => {
    const [cut, resume] = [startOfCharacter(text, from + head), startOfCharacter(text, to - tail)];
    if (text.length <= most || resume <= cut) return parts.push({ text: text.slice(from, to), kind: 'same' });
    const length = counted(resume - cut, 'character');
    return parts.push(
      { text: text.slice(from, cut), kind: 'same' },
      isCommon(texts, text, cut, resume)
        ? { text: ` … ${length} … `, kind: 'gap' }
        : { text: ` … ${length} that may differ … `, kind: 'different-gap' },
      { text: text.slice(resume, to), kind: 'same' },
    );
  };
  let from = 0;
  for (const at of marks) {
    addSame(from, at, CONTEXT, CONTEXT);
    from = at + (text.codePointAt(at)! > 0xffff ? 2 : 1);
    parts.push({ text: text.slice(at, from), kind: 'different' });
  }
  addSame(from, text.length, marks.length === 0 ? most : CONTEXT, 0);
  return parts;
}

/** Moves a position out of the middle of a surrogate pair. */
function startOfCharacter(text: string, at: number): number {
  return text.codePointAt(at - 1)! > 0xffff ? at - 1 : at;
}
