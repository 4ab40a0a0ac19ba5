/**
 * An actor that waited for a full mailbox kept its share of the owner's quotas. So a thousand of them stopped all timers of
 * their type, and a few with a backlog stopped all events from one sender to that type.
 */
import { expect, it } from 'vitest';
import { assign, createMachine, sendTo } from 'xstate';
import { soakOnly } from '../../support/more.ts';
import { MemoryOwner } from '../actors/memory-owner.ts';

const order = createMachine({
  id: 'order',
  context: { notes: [] as number[] },
  initial: 'open',
  on: { NOTE: { actions: assign({ notes: ({ context, event }) => [...context.notes, event.note] }) } },
  states: {
    open: { after: { 10: 'shipped' }, on: { SHIP: 'shipped', HOLD: 'held' } },
    shipped: { entry: sendTo(({ system }) => system.get('warehouse/a'), { type: 'PICK' }) },
    held: { after: { 100: 'expired' } },
    expired: {},
  },
});

function store(owner: MemoryOwner, to: string, event: string): void {
  const id = `${owner.outbox.size}`;
  owner.outbox.set(id, { id, from: 'shop/a', to, sentMs: owner.wallMs, event });
}

/** Creates open orders, and one that sends nothing. The next owner finds the mailbox of the warehouse full. */
async function createOrders(count: number) {
  const owner = new MemoryOwner([order, createMachine({ id: 'warehouse', on: { PICK: {} } })]);
  const names = Array.from({ length: count }, (_, id) => `order/${id}`);
  for (const name of [...names, 'warehouse/a']) owner.begin(name, { type: 'create' });
  await owner.send('order/other', { type: 'HOLD' });
  await owner.ask('warehouse/a', { type: 'pause' });
  const large = `{"type":"${'x'.repeat(1e6)}"}`;
  for (let left = 1000; left > 0; left -= 1) store(owner, 'warehouse/a', large);
  return { owner, names };
}

it.each(['timers', ...soakOnly('earlier events')])(
  "a timer fires while other actors' %s are blocked",
  async (blocked) => {
    const { owner, names } = await createOrders(1000);
    if (blocked === 'earlier events') for (const name of names) store(owner, name, '{"type":"SHIP"}');
    await owner.failover();
    owner.wallMs += 20;
    for (const name of names) owner.begin(name, { type: 'send', event: '{"type":"NOTE"}' });
    await owner.settle();
    await owner.advance(100);
    expect(['order/0', 'order/other'].map((name) => owner.readActor(name)?.value)).toEqual([
      'open',
      'expired',
    ]);
  },
);

it('an event is delivered despite the backlogs of blocked actors, which keep their order', async () => {
  const { owner, names } = await createOrders(8);
  const notes = Array.from({ length: 200 }, (_, note) => note);
  owner.wallMs += 20;
  for (const name of [...names, 'order/other'])
    for (const note of notes) store(owner, name, JSON.stringify({ type: 'NOTE', note }));
  await owner.failover();
  expect(owner.readActor('order/0')).toMatchObject({ value: 'open', context: { notes: [] } });
  expect(owner.readActor('order/other')?.context).toEqual({ notes });
  await owner.ask('warehouse/a', { type: 'remove' });
  for (const name of names)
    expect(owner.readActor(name)).toMatchObject({ value: 'shipped', context: { notes } });
});
