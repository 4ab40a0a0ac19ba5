import { assign, createMachine, setup } from 'xstate';
import { startTestNode } from '../../../src/main/testing.ts';

/** The actor of the golden exports. Every release must import it, so its machine may only gain states and events. */

class Price {
  cents = 5n;
}

const child = createMachine({ id: 'child', context: { name: 'child' } });

const sample = setup({ actors: { child } }).createMachine({
  id: 'sample',
  version: '1',
  meta: { classes: { Price } },
  context: ({ spawn }) => {
    const price = new Price();
    return {
      price,
      prices: new Map([[new Date(0), price]]),
      bytes: new Uint16Array([1, 2]),
      unset: undefined,
      child: spawn('child', { id: 'child' }),
    };
  },
  initial: 'waiting',
  on: {
    REPORT: {
      actions: assign({
        report: ({ context }) => [
          context.price instanceof Price && typeof context.price.cents,
          [...context.prices].map(([at, price]) => [at.getTime(), price === context.price]),
          context.bytes instanceof Uint16Array && context.bytes.join(),
          'unset' in context,
          context.child.getSnapshot().context.name,
        ],
      }),
    },
  },
  states: { waiting: { after: { 60000: 'late' } }, late: {} },
});

/** What `REPORT` finds in an exact copy. */
export const REPORT = ['bigint', [[0, true]], '1,2', true, 'child'];

export function startSampleNode() {
  return startTestNode({ actors: { sample }, now: '2027-01-01T00:00:00Z', logLevel: 'error' });
}

/** Returns the body of the HTTP response to an export. */
export async function exportSample(): Promise<string> {
  const node = await startSampleNode();
  await node.create('sample', 'original');
  const text = await (await node.fetch(new Request('http://localhost/actors/sample/original/export'))).text();
  await node.stop();
  return text;
}
