import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createLineSplitter, type Line } from '../../../src/core/platform/lines.ts';
import { readCpuSeconds } from '../../support/cpu-time.ts';

function splitter(limitBytes = 1024) {
  const warnings: string[] = [];
  return { ...createLineSplitter({ limitBytes, warn: (text) => warnings.push(text) }), warnings };
}

/** Splits an input that arrives in chunks of these sizes, repeated in order. */
function splitInto(input: Uint8Array, sizes: readonly number[], limitBytes?: number) {
  const { push, end, warnings } = splitter(limitBytes);
  const lines: Line[] = [];
  for (let at = 0, turn = 0; at < input.length; turn++) {
    const size = sizes[turn % sizes.length] ?? 1;
    // The chunk is overwritten after use, because the splitter must not keep a reference to it.
    const chunk = Uint8Array.from(input.subarray(at, at + size));
    lines.push(...push(chunk));
    chunk.fill(0x3f);
    at += size;
  }
  return { lines: [...lines, ...end()], warnings };
}

const texts = (lines: readonly Line[]) => lines.map((line) => line.text);
const sizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 8 });
const text = fc.string({ unit: 'grapheme', maxLength: 60 }).map((s) => s.replace(/[\r\n\u2028]/g, '·'));

describe('splitting bytes into lines', () => {
  it('returns the same lines for every division into chunks', async () => {
    await fc.assert(
      fc.property(
        fc.array(text),
        sizes,
        fc.constantFrom('\n', '\r\n'),
        fc.boolean(),
        (lines, cut, eol, last) => {
          const input = Buffer.from(lines.map((line) => line + eol).join('') + (last ? 'last' : ''));
          const expected = last ? [...lines, 'last'] : lines;
          const result = splitInto(input, cut);
          expect(texts(result.lines)).toEqual(expected);
          expect(result.lines.map((line) => line.bytes)).toEqual(
            expected.map((line) => Buffer.byteLength(line)),
          );
          expect(result.warnings).toEqual([]);
        },
      ),
    );
  });

  it('discards exactly the lines above the limit, with one warning each, for every division into chunks', async () => {
    const lengths = fc.array(fc.integer({ min: 0, max: 90 }));
    await fc.assert(
      fc.property(lengths, fc.oneof(sizes, fc.constant([1000])), (list, cut) => {
        const lines = list.map((length, i) => String(i % 10).repeat(length));
        const { lines: found, warnings } = splitInto(
          Buffer.from(lines.map((l) => `${l}\n`).join('')),
          cut,
          50,
        );
        expect(texts(found)).toEqual(lines.filter((line) => line.length <= 50));
        expect(warnings).toEqual(
          lines.filter((line) => line.length > 50).map(() => 'ignored a line of more than 50 bytes'),
        );
      }),
    );
  });

  it('returns all lines of one chunk together', () => {
    const lines = Array.from({ length: 5000 }, (_, i) => `{"n":${i}}`);
    expect(texts(splitter().push(Buffer.from(`${lines.join('\n')}\nrest`)))).toEqual(lines);
  });

  it('returns no last line when the input ends with a line end, or within a line that is too long', () => {
    expect(splitInto(Buffer.from('a\n'), [3]).lines).toHaveLength(1);
    const { lines, warnings } = splitInto(Buffer.from(`a\n${'x'.repeat(99)}`), [7], 50);
    expect(texts(lines)).toEqual(['a']);
    expect(warnings).toHaveLength(1);
  });

  it('does not decode bytes that are not UTF-8', () => {
    const bad = Buffer.from([0x22, 0xff, 0x22, 0x0a]);
    const good = Buffer.from('"\ufffd"\n');
    const { lines, warnings } = splitInto(Buffer.concat([bad, good]), [2]);
    expect(texts(lines)).toEqual(['"\ufffd"']);
    expect(warnings).toEqual(['ignored a line of 3 bytes that is not UTF-8']);
  });

  it('decodes any bytes as a strict TextDecoder does', async () => {
    const parts = [
      [0xef, 0xbb, 0xbf],
      [0xef, 0xbf, 0xbd],
      [0xed, 0xa0, 0x80],
      [0xc3, 0xa9],
      [0xc0],
      [0xef],
      [0x61],
    ];
    await fc.assert(
      fc.property(fc.array(fc.constantFrom(...parts), { maxLength: 4 }), sizes, (chosen, cut) => {
        const bytes = Uint8Array.from(chosen.flat());
        const { lines } = splitInto(Uint8Array.of(...bytes, 0x0a), cut);
        const decode = () => new TextDecoder('utf-8', { fatal: true }).decode(bytes);
        if (lines.length === 0) expect(decode).toThrow();
        else expect(texts(lines)).toEqual([decode()]);
      }),
    );
  });

  it('needs linear time for a huge line in small chunks', () => {
    const { push } = splitter(16 * 1024 * 1024);
    const chunk = Buffer.alloc(256, 0x61);
    const startSeconds = readCpuSeconds();
    // 16 MiB in 65,536 chunks. A quadratic splitter would copy 500 GB.
    for (let i = 0; i < 65_536; i++) push(chunk);
    const [line] = push(Buffer.from('\n'));
    expect(line?.bytes).toBe(16 * 1024 * 1024);
    expect(readCpuSeconds() - startSeconds).toBeLessThan(5);
  });

  it('keeps no bytes of a discarded line', () => {
    const { push, end, warnings } = splitter(1024 * 1024);
    const chunk = Buffer.alloc(64 * 1024, 0x61);
    push(chunk);
    const before = process.memoryUsage().arrayBuffers;
    for (let i = 0; i < 4096; i++) push(chunk);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(8 * 1024 * 1024);
    expect(texts(push(Buffer.from('\nafter\n')))).toEqual(['after']);
    expect(end()).toEqual([]);
    expect(warnings).toHaveLength(1);
  });
});
