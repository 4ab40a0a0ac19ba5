import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { FrameReader, toFrame } from '../../../src/server/transport/frames.ts';

const LIMIT_BYTES = 100;

const frames = fc.array(
  fc.oneof(
    fc.record({ kind: fc.constantFrom('word', 'text'), payload: fc.string({ unit: 'binary' }) }),
    fc.record({ kind: fc.constant('bytes'), payload: fc.uint8Array() }),
  ),
  { minLength: 1, maxLength: 4 },
);
const chunkSizes = fc.integer({ min: 1, max: 60 });

function read(stream: Buffer, chunkBytes: number) {
  const reader = new FrameReader(LIMIT_BYTES);
  const received = [];
  for (let at = 0; at < stream.length; at += chunkBytes)
    received.push(...reader.push(stream.subarray(at, at + chunkBytes)));
  return { reader, received };
}

it('frames arrive unchanged and in order, wherever the stream is cut', async () => {
  const property = fc.property(frames, chunkSizes, (sent, chunkBytes) => {
    const stream = Buffer.concat(sent.map(({ kind, payload }) => toFrame(kind, payload)));
    const { reader, received } = read(stream, chunkBytes);
    expect(received).toEqual(sent.map(({ kind, payload }) => ({ kind, payload: Buffer.from(payload) })));
    expect([reader.isWithinFrame, reader.fault]).toEqual([false, null]);
  });
  await fc.assert(property);
});

it('any flipped bit ends the stream at its frame, without waiting for further bytes', async () => {
  const property = fc.property(frames, chunkSizes, (sent, chunkBytes) => {
    const encoded = sent.map(({ kind, payload }) => toFrame(kind, payload));
    for (const [position, frame] of encoded.entries()) {
      for (let bit = 0; bit < 8 * frame.length; bit += 1) {
        const damaged = Buffer.from(frame);
        damaged[bit >> 3]! ^= 1 << (bit & 7);
        const { reader, received } = read(Buffer.concat(encoded.with(position, damaged)), chunkBytes);
        // The first byte of a stream tells a node from another program.
        const isForeign = position === 0 && damaged[0]! > 2;
        if (received.length !== position || reader.fault?.isDamaged !== !isForeign)
          throw new Error(`bit ${bit} of frame ${position} gave ${JSON.stringify(reader.fault)}`);
      }
    }
  });
  await fc.assert(property, { numRuns: 20 });
});

it('a frame above the limit is refused as soon as its length is known', () => {
  const { reader } = read(toFrame('bytes', new Uint8Array(LIMIT_BYTES + 1)).subarray(0, 13), 13);
  expect(reader.fault).toEqual({ reason: 'it sent a message of more than 100 bytes', isDamaged: false });
});

it('the handshake of format 18 is refused with the advice to stop the whole cluster', () => {
  const { reader } = read(Buffer.from('greeting {"format":18}\n'), 100);
  expect(reader.fault?.reason).toMatch(/format 18.*stop the whole cluster/);
});
