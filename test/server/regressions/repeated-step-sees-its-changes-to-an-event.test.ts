import { expect, it } from 'vitest';
import { createMachine, enqueueActions, fromCallback, fromPromise } from 'xstate';
import { MemoryOwner } from '../actors/memory-owner.ts';

/**
 * A step that had waited for a full mailbox ran again with the event that its first run had changed in place.
 *
 * Cause: the executor keeps the events of invocations as objects, and restored only the outputs of a shared save.
 */

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Args = any;

it.each([
  ['the output of a promise', fromPromise(async () => ({ list: [] }))],
  ['the error of a promise', fromPromise(() => Promise.reject({ list: [] }))],
  ['the event of a callback', fromCallback(({ sendBack }) => sendBack({ type: 'FOUND', list: [] }))],
])('a step that waits for a full mailbox runs again without its changes to %s', async (_, src) => {
  let runs = 0;
  const actions = enqueueActions(({ event, enqueue, system }: Args) => {
    runs += 1;
    const { list } = event.output ?? event.error ?? event;
    list.push('changed');
    enqueue.assign({ list });
    enqueue.sendTo(system.get('inbox/a'), { type: 'TOLD' });
  });
  const sender = createMachine({
    id: 'sender',
    invoke: { src, onDone: { actions }, onError: { actions } },
    on: { FOUND: { actions } },
  } as never);
  const owner = new MemoryOwner([sender, createMachine({ id: 'inbox', on: { TOLD: {} } })]);
  await owner.create('inbox/a');
  await owner.ask('inbox/a', { type: 'pause' });
  // The mailbox is full, and takes no memory because all messages share one text.
  const event = JSON.stringify({ type: 'TOLD', padding: 'x'.repeat(1_000_000) });
  for (let id = 0; id < 1000; id += 1)
    owner.outbox.set(`${id}`, { id: `${id}`, from: 'a/a', to: 'inbox/a', sentMs: 0, event });
  await owner.failover();

  await owner.create('sender/a');
  await owner.ask('inbox/a', { type: 'remove' });
  await owner.settle();
  expect(runs).toBe(2);
  expect(owner.readActor('sender/a')?.context).toEqual({ list: ['changed'] });
});
