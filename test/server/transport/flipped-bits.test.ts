import type { Socket } from 'node:net';
import * as fc from 'fast-check';
import { afterEach, expect, it } from 'vitest';
import { LARGE_BYTES } from '../../../src/server/transport/peer-transport.ts';
import { MORE } from '../../support/more.ts';
import { delivers, eventually } from './nodes.ts';
import { closeAll, open, openBehind } from './tcp-nodes.ts';

afterEach(closeAll);

/** Two nodes. A proxy carries the connections from n1 to n2, and passes each chunk to `damage` first. */
async function openPair(damage: (chunk: Buffer, isResponse: boolean) => void) {
  const forward = (from: Socket, to: Socket, isResponse: boolean) =>
    from
      .on('close', () => to.destroy())
      .on('data', (chunk: Buffer) => {
        damage(chunk, isResponse);
        to.write(chunk);
      });
  const n2 = await openBehind('n2', (socket, target) => {
    forward(socket, target, false);
    forward(target, socket, true);
  });
  return { n1: await open('n1', { peers: { n2: n2.address } }), n2 };
}

it('whichever bits flip, also in handshakes, no changed message arrives and the link recovers', async () => {
  const flips = fc.array(fc.record({ skipped: fc.nat(2), bit: fc.nat() }), { minLength: 4, maxLength: 6 });
  const small = JSON.stringify({ order: 'pay 100' });
  const large = 'x'.repeat(LARGE_BYTES + 1);
  const property = fc.property(flips, async (given) => {
    const pending = given.map((flip) => ({ ...flip }));
    const { n1, n2 } = await openPair((chunk) => {
      if (pending[0] === undefined || pending[0].skipped-- > 0) return;
      const bit = pending.shift()!.bit % (8 * chunk.length);
      chunk[bit >> 3]! ^= 1 << (bit & 7);
    });
    await eventually(() => {
      for (const message of [small, Buffer.from(small), large]) n1.send('n2', message);
      expect(pending).toEqual([]);
      expect(n2.from('n1')).toContain(large);
    });
    await delivers(n1, n2, 'n2');
    expect(n2.from('n1').filter((text) => text !== small && text !== large)).toHaveLength(0);
    expect(n2.peers()).toMatchObject([{ id: 'n1', address: n1.address }]);
  });
  await fc.assert(property, { plugins: [fc.afterEach(closeAll)], numRuns: 4 * MORE, endOnFailure: true });
});

it.each([
  ['a message', 'pay 100', false],
  ['a response', 'alive', true],
])('damage to %s ends the connection, and is logged and counted', async (_, text, inResponse) => {
  let hasFlipped = false;
  const { n1, n2 } = await openPair((chunk, isResponse) => {
    if (hasFlipped || isResponse !== inResponse || !chunk.includes(text)) return;
    chunk[chunk.indexOf(text) + 4]! ^= 8;
    hasFlipped = true;
  });
  const [receiver, sender] = inResponse ? [n1, 'n2'] : [n2, 'n1'];
  await eventually(() => {
    n1.send('n2', '"pay 100"');
    expect(receiver.peers()).toMatchObject([{ damaged: 1 }]);
  });
  expect(receiver.warnings.join()).toContain(
    `closed a connection with ${sender}: the checksum of a message does not match`,
  );
  await delivers(n1, n2, 'n2');
});
