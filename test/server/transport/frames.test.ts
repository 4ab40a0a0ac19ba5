import fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { createLineSplitter } from '../../../src/host/lines.ts';
import { FrameSplitter, toFrame } from '../../../src/server/transport/frames.ts';

const LIMIT_BYTES = 100;

function createSplitter(refuse: (reason: string) => void = expect.unreachable): FrameSplitter {
  return new FrameSplitter(
    createLineSplitter({ limitBytes: LIMIT_BYTES, warn: refuse }),
    LIMIT_BYTES,
    refuse,
  );
}

it('lines and frames arrive unchanged and in order, wherever the stream is cut', () => {
  const messages = fc.array(fc.oneof(fc.string(), fc.uint8Array({ max: 12 })));
  const property = fc.property(messages, fc.integer({ min: 1, max: 30 }), (sent, chunkBytes) => {
    const stream = Buffer.concat(
      sent.map((one) => (typeof one === 'string' ? Buffer.from(`${one}\n`) : toFrame(one))),
    );
    const splitter = createSplitter();
    const lines = [];
    for (let at = 0; at < stream.length; at += chunkBytes)
      lines.push(...splitter.push(stream.subarray(at, at + chunkBytes)));
    expect(lines.map(({ text, packed }) => (packed === undefined ? text : Uint8Array.from(packed)))).toEqual(
      sent,
    );
    expect(splitter.isWithinLine).toBe(false);
  });
  fc.assert(property);
});

it('a frame above the limit is refused as soon as its length is known', () => {
  const refuse = vi.fn();
  createSplitter(refuse).push(Buffer.from(toFrame(new Uint8Array(LIMIT_BYTES + 1)).subarray(0, 5)));
  expect(refuse).toHaveBeenCalledWith('it sent a message of more than 100 bytes');
});
