/**
 * Actors waited for the executor in one line, and so did mailboxes and due timers for memory. That was fair only if a
 * backlog belonged to one actor. After a broadcast, an unrelated actor waited for all receivers.
 */
import { expect, it } from 'vitest';
import { createMachine, enqueueActions, fromCallback, type MachineContext } from 'xstate';
import { MemoryOwner } from '../actors/memory-owner.ts';

/** More than the owner loads for one sender, or for the timers of one type. */
const CUSTOMERS = Array.from({ length: 1500 }, (_, id) => `customer/${id}`);

it.each(['a broadcast', 'many senders', 'timers', 'results', 'requests'])(
  'other work is not blocked by a burst of %s',
  async (burst) => {
    let steps = 0;
    const work = { actions: () => (steps += 1) };
    const pings: string[] = [];
    const ping = (name: string) => ({ actions: () => pings.push(name) });
    const callbacks: ((event: { type: string }) => void)[] = [];
    const customer = createMachine({
      id: 'customer',
      invoke:
        burst === 'results' ? { src: fromCallback(({ sendBack }) => void callbacks.push(sendBack)) } : [],
      after: burst === 'timers' ? { 1000: work } : {},
      on: { NEWS: work, PING: ping('customer') },
    });
    const checkout = createMachine({
      id: 'checkout',
      entry: enqueueActions(({ enqueue, system }) => {
        // The customers are part of the burst. The first of them is loaded already.
        for (const name of ['stock/a', 'customer/900', 'customer/1499'])
          enqueue.sendTo(system.get(name), { type: 'PING' });
      }),
      invoke: { src: fromCallback(({ sendBack }) => sendBack({ type: 'PING' })) },
      after: { 1: ping('timer') },
      on: { PING: ping('result') },
    });
    const stock = createMachine({ id: 'stock', on: { PING: ping('message') } });
    // Each step of the burst takes 10 ms of a batch.
    const owner = new MemoryOwner([customer, checkout, stock], { nowMs: () => 10 * steps });
    owner.hasExecutorProcess = true;
    const event = '{"type":"NEWS"}';
    if (burst === 'many senders' || burst === 'a broadcast') {
      for (const [id, to] of CUSTOMERS.entries()) {
        const from = `shop/${burst === 'a broadcast' ? 0 : id}`;
        owner.outbox.set(to, { id: to, from, to, event, sentMs: owner.wallMs });
      }
    }
    owner.crash();
    if (burst === 'requests') for (const name of CUSTOMERS) owner.begin(name, { type: 'send', event });
    if (burst === 'timers' || burst === 'results')
      for (const name of CUSTOMERS) owner.begin(name, { type: 'create' });
    if (burst === 'results') await owner.settle();
    for (const sendBack of callbacks) sendBack({ type: 'NEWS' });
    while (steps < 30) await owner.run(1);

    owner.begin('checkout/a', { type: 'create' });
    owner.begin('stock/b', { type: 'send', event: '{"type":"PING"}' });
    while (steps < 200) await owner.run(1);
    expect(pings.toSorted()).toEqual(['customer', 'customer', 'message', 'message', 'result', 'timer']);
  },
);

it('a request that waits for a timer and its earlier event does not wait for the rest of a broadcast', async () => {
  let steps = 0;
  const seen: string[] = [];
  const note = {
    guard: ({ context }: { context: MachineContext }) => context.id === 'last',
    actions: ({ event }: { event: { type: string } }) => seen.push(event.type),
  };
  const customer = createMachine({
    id: 'customer',
    context: ({ input }) => input as MachineContext,
    after: { 100000: note },
    on: { NEWS: [note, { actions: () => (steps += 1) }], UPGRADE: note },
  });
  const owner = new MemoryOwner([customer], { nowMs: () => 10 * steps });
  owner.hasExecutorProcess = true;
  const names = [...CUSTOMERS.slice(0, 150), 'customer/last'];
  for (const name of names) owner.begin(name, { type: 'create' });
  await owner.settle();
  // The owner has memory for 16 of these events.
  const event = JSON.stringify({ type: 'NEWS', text: 'x'.repeat(1_000_000) });
  for (const to of names) owner.outbox.set(to, { id: to, from: 'list/a', to, event, sentMs: owner.wallMs });
  owner.wallMs += 200_000;
  owner.crash();
  while (steps < 10) await owner.run(1);

  owner.begin('customer/last', { type: 'send', event: '{"type":"UPGRADE"}' });
  while (seen.length < 3 && steps < 100) await owner.run(1);
  expect(seen).toEqual(['NEWS', 'xstate.after.100000.customer', 'UPGRADE']);
});
