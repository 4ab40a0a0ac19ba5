import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Json } from '../../machines/json.ts';
import {
  hasLong,
  lengthen,
  parseShortened,
  serializeInPieces,
  shorten,
} from '../../machines/long-strings.ts';
import { codePoint } from '../support/code-point.ts';
import { MORE } from '../support/more.ts';

// The same cases every time; another seed tries others.
fc.configureGlobal({ seed: 1 });

const LENGTH = 9000;
const utf8 = new TextEncoder();

const long = fc
  .oneof(
    fc.constantFrom(
      'v',
      'a,1',
      ':',
      '~string 1~',
      'é',
      '日',
      '😀',
      '\u007f',
      '"',
      '\\',
      '\n',
      '\u0000',
      '\ud800',
    ),
    fc.string({ unit: codePoint, minLength: 1, maxLength: 5 }),
  )
  .map((piece) => piece.repeat(Math.ceil(LENGTH / piece.length)));
const name = fc.oneof({ weight: 9, arbitrary: fc.string({ maxLength: 5 }) }, { weight: 1, arbitrary: long });
/** Texts and numbers that could be taken for something else. */
const short = fc.constantFrom<Json[]>(
  '~string 0~',
  '~string 1~',
  '~string ',
  '',
  '\\',
  null,
  -1.5e-7,
  '__proto__',
);
const { value: values } = fc.letrec<{ value: Json }>((tie) => ({
  value: fc.oneof(
    { depthSize: 'small' },
    short,
    long,
    fc.constant(Array(5000).fill(7)),
    fc.array(tie('value'), { maxLength: 4 }),
    fc.dictionary(name, tie('value'), { maxKeys: 4 }),
  ),
}));

/** What the functions make of JSON text; undefined if they leave it to others. */
function read(text: string): Json | undefined {
  const shortened = shorten(utf8.encode(text));
  if (shortened === null) return undefined;
  expect(lengthen(shortened)).toBe(text);
  return parseShortened(shortened);
}

describe('JSON with long strings', () => {
  it('is read as JSON.parse reads it, or not at all', () => {
    const indents = fc.constantFrom(0, 1);
    const both = fc.property(values, indents, (value, indent) => {
      const text = JSON.stringify(value, null, indent);
      const found = read(text);
      if (found !== undefined) expect(found).toEqual(JSON.parse(text));
    });
    fc.assert(both, { numRuns: 200 * MORE });
  });

  it('is written as JSON.stringify writes it, or not at all', () => {
    const both = fc.property(values, (value) => {
      const pieces = serializeInPieces(value);
      if (pieces !== null)
        expect(Buffer.concat(pieces).equals(utf8.encode(JSON.stringify(value)))).toBe(true);
    });
    fc.assert(both, { numRuns: 200 * MORE });
  });

  it('takes out what clients write', () => {
    const value = 'Some words, and more. '.repeat(1000);
    const message = { type: 'write', key: 'a', value, more: [{ value }, 'short'] };
    expect(shorten(utf8.encode(JSON.stringify(message)))?.strings).toEqual([value, value]);
    expect(read(JSON.stringify(message))).toEqual(message);
    expect(serializeInPieces(message)).toHaveLength(5);
    expect(hasLong([value])).toBe(true);
    expect(hasLong([{ bytes: 9000, op: { value } }])).toBe(true);
    expect(hasLong([{ bytes: 9000, op: { value: [...value] } }])).toBe(false);
    expect(hasLong(['short', 7, null])).toBe(false);
  });

  it.each([
    ['a control character in a string', (text: string) => text.replace('vv', 'v\u0001')],
    ['no end', (text: string) => text.slice(0, -1)],
    ['no end of the string', (text: string) => text.slice(0, -2)],
    ['a string beside a string', (text: string) => text.replace(':', '"":')],
  ])('does not read what is no JSON: %s', (_name, change) => {
    const text = JSON.stringify({ value: 'v'.repeat(LENGTH) });
    expect(read(text)).toBeDefined();
    expect(read(change(text))).toBeUndefined();
  });

  it('reads the last of two members with one name', () => {
    const text = `{"a":"${'v'.repeat(LENGTH)}","a":1,"b":"~string 0~"}`;
    expect(read(text)).toBeUndefined();
    expect(read(`{"a":1,"a":"${'v'.repeat(LENGTH)}"}`)).toEqual({ a: 'v'.repeat(LENGTH) });
  });

  it('does not read bytes that are not UTF-8', () => {
    const bytes = utf8.encode(`"${'v'.repeat(LENGTH)}"`);
    bytes[100] = 0xff;
    expect(shorten(bytes)).toBeNull();
  });
});
