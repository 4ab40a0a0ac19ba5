import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Json } from '../../../machines/util/json.ts';
import { MAX_KEY_BYTES } from '../../../src/core/storage/engine.ts';
import {
  batchOf,
  describeKey,
  encodeNumber,
  isWellFormedKey,
  itemKey,
  logKey,
  STORE_TABLE,
  stateTable,
  superblockKey,
  versionRange,
  withoutBatch,
} from '../../../src/core/storage/keys.ts';
import { MemoryEngine } from '../../../src/core/storage/memory-engine.ts';
import { ChecksumCodec } from '../../../src/core/storage/records.ts';
import { pack, packList, unpack } from '../../../src/core/wire/packing.ts';
import { codePoint } from '../../support/code-point.ts';
import { MORE } from '../../support/more.ts';

describe('a record', () => {
  it('is unchanged after it was written and read, for any JSON value', async () => {
    const codec = new ChecksumCodec();
    await fc.assert(
      fc.property(fc.jsonValue(), fc.string({ unit: codePoint }), (json, text) => {
        const content = [JSON.parse(JSON.stringify(json)), text];
        expect(codec.decode('L1', codec.encode('L1', content))).toEqual(JSON.parse(JSON.stringify(content)));
      }),
    );
  });

  it('stores long strings at any depth without size overhead', async () => {
    const codec = new ChecksumCodec();
    const binary = Buffer.from(Array.from({ length: 2000 }, (_, i) => i)).toString('latin1');
    const texts = fc.constantFrom(
      binary,
      `${binary}\ud800`,
      `\ufeff${binary}`,
      'é'.repeat(600),
      '',
      '__proto__',
      '7',
      'toJSON',
    );
    const { value } = fc.letrec<{ value: unknown }>((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        texts,
        fc.array(tie('value'), { maxLength: 3 }),
        fc.dictionary(texts, tie('value'), { maxKeys: 3 }),
      ),
    }));
    await fc.assert(
      fc.property(value, (given) => {
        const text = JSON.stringify(given);
        return JSON.stringify(codec.decode('L1', codec.encode('L1', JSON.parse(text)))) === text;
      }),
    );
    expect(codec.encode('L1', [{ binary }]).length).toBeLessThan(binary.length + 40);
  });

  it('has the bytes of log entries that were sent or received before, in any grouping', async () => {
    const codec = new ChecksumCodec();
    const stringify = vi.spyOn(JSON, 'stringify');
    onTestFinished(() => stringify.mockRestore());
    const property = fc.property(fc.array(fc.nat({ max: 3 }), { maxLength: 5 }), (counts) => {
      const batches = counts.map((count, batch) =>
        Array.from({ length: count }, (_, i) => ({ batch, value: '\xff'.repeat(300 * i) })),
      );
      const messages = batches.map((entries) => packList(entries, { first: 'envelope' }));
      const received = messages.flatMap((message) => (unpack(message) as Json[]).slice(1));
      stringify.mockClear();
      const records = [batches.flat(), received].map((entries) => codec.encodeEntries('L1', entries));
      expect(stringify).not.toHaveBeenCalled();
      records.push(codec.encodeEntries('L1', [{}, ...received.slice(1)]));
      expect(records.map((record) => codec.decode('L1', record))).toEqual([
        batches.flat(),
        batches.flat(),
        [{}, ...batches.flat().slice(1)],
      ]);
    });
    await fc.assert(property);
  });

  it('is malformed if it lacks its last bytes', () => {
    const entries = [{ value: 'a'.repeat(300) }, { value: 'b'.repeat(300) }];
    for (const bytes of [pack(entries) as Uint8Array, packList(entries)])
      for (let length = 2; length < bytes.length; length += 1)
        expect(unpack(bytes.subarray(0, length)), `${length} bytes`).toBeUndefined();
  });

  it('is not overwritten by later records', () => {
    const codec = new ChecksumCodec();
    const sealed = Array.from({ length: 3000 }, (_, i) => codec.encode(`L${i}`, 'x'.repeat(i)));
    for (const [i, value] of sealed.entries()) expect(codec.decode(`L${i}`, value)).toBe('x'.repeat(i));
  });

  it('cannot be read under another key', () => {
    const codec = new ChecksumCodec();
    expect(codec.decode('L2', codec.encode('L1', 'a'))).toBe(undefined);
  });
});

const name = fc.oneof(
  fc.string({ unit: codePoint }),
  fc.string({ maxLength: 40, size: 'max' }).map((end) => 'x'.repeat(1880) + end),
  fc.constantFrom('', '\0', '\x01', '\x02', '\x03', '\x02\x05', 'a\0b', '\ud800', '\udfff\ud800', '￿', 'é'),
);

describe('a key', () => {
  it('sorts in the order of the numbers that it encodes', async () => {
    const number = fc.oneof(
      fc.nat(300),
      fc.maxSafeNat().map((n) => n % 2 ** 49),
    );
    await fc.assert(
      fc.property(number, number, (a, b) => {
        expect(encodeNumber(a) < encodeNumber(b)).toBe(a < b);
        expect(batchOf(logKey(1, 1, a))).toBe(a);
      }),
    );
    expect(() => encodeNumber(2 ** 49)).toThrow(RangeError);
    expect(() => encodeNumber(-1)).toThrow(RangeError);
  });

  it('sorts in the code unit order of its name, and is unique for each name', async () => {
    await fc.assert(
      fc.property(name, name, fc.nat(1e9), (a, b, batch) => {
        const [keyA, keyB] = [a, b].map((one) => itemKey(versionRange(STORE_TABLE, one), batch)) as [
          string,
          string,
        ];
        expect(keyA === keyB).toBe(a === b);
        expect(keyA.length).toBeLessThanOrEqual(MAX_KEY_BYTES);
        expect(isWellFormedKey(keyA)).toBe(true);
        expect(withoutBatch(keyA) === withoutBatch(keyB)).toBe(a === b);
        // Long names are shortened in keys, so only their beginning is in order.
        if (a.slice(0, 100) !== b.slice(0, 100)) expect(keyA < keyB).toBe(a < b);
      }),
    );
  });

  it('contains only characters that the engine accepts', async () => {
    await fc.assert(
      fc.property(name, fc.nat(1e9), (one, batch) => {
        expect(itemKey(versionRange(stateTable(batch), one), batch)).toMatch(/^[^\0\u0100-\uffff]+$/);
      }),
    );
  });

  it('has a description for error messages', () => {
    const long = 'x'.repeat(2000);
    expect(describeKey(superblockKey(1, 0))).toBe('superblock 1, copy 0');
    expect(describeKey(logKey(17, 17, 4))).toBe('log record 17 (batch 4)');
    expect(describeKey(logKey(17, 20, 4))).toBe('log record 17 to 20 (batch 4)');
    expect(describeKey(itemKey(versionRange(stateTable(2), 'key/"ä"\x01'), 5))).toBe(
      'state item "key/\\"ä\\"\\u0001" (generation 2, batch 5)',
    );
    expect(describeKey(itemKey(versionRange(STORE_TABLE, long), 5))).toMatch(
      /^store item "x{320}"… \(SHA-256 [0-9a-f]{16}…\) \(batch 5\)$/,
    );
    expect(describeKey('Q')).toBe('a record under the unknown key "Q"');
  });
});

describe('the in-memory engine', () => {
  it('behaves like a sorted map', async () => {
    const key = fc.integer({ min: 0, max: 999 }).map((n) => `k${n}`);
    const put = fc.tuple(
      key,
      fc.oneof({ weight: 3, arbitrary: fc.nat() }, { weight: 2, arbitrary: fc.constant(null) }),
    );
    await fc.assert(
      fc.property(fc.array(put, { maxLength: 1500, size: 'max' }), key, key, (puts, from, to) => {
        const engine = new MemoryEngine<number>();
        const map = new Map<string, number>();
        engine.commit(puts, () => {});
        for (const [at, value] of puts) {
          if (value === null) map.delete(at);
          else map.set(at, value);
        }
        const within = [...map].filter(([at]) => at >= from && at < to).sort(([a], [b]) => (a < b ? -1 : 1));
        expect([...engine.range(from, to)]).toEqual(within);
        expect([...engine.keys(from, to)]).toEqual(within.map(([at]) => at));
        expect(engine.last(from, to)).toEqual(within.at(-1) ?? null);
        expect(engine.get(from)).toBe(map.get(from) ?? null);
        expect(engine.size).toBe(map.size);
      }),
      { numRuns: 25 * MORE },
    );
  });
});
