import { expect, it } from 'vitest';
import { type AnyEventObject, createActor, setup } from 'xstate';
import {
  always,
  handle,
  protocol,
  type Sender,
  send,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';

it('handle() is a named action of stock XState that sends, replies and assigns', () => {
  const machine = setup({
    types: { context: {} as { sum: number; last: Sender | null }, events: {} as { type: 'add' } & Sender },
    actions: {
      add: handle('add', ({ context, event, send, reply }, delta: number) => {
        send(['n2', 'n3'], { type: 'added', delta });
        reply(context.last, { type: 'replaced' });
        reply({ type: 'add_ok' });
        return { sum: context.sum + delta, last: event };
      }),
    },
  }).createMachine({ context: { sum: 0, last: null }, on: { add: { actions: { type: 'add', params: 2 } } } });
  const actor = createActor(machine).start();
  const sent: string[] = [];
  actor.on('send', ({ dest, body }: AnyEventObject) => sent.push(`${dest} ${body.type} ${body.in_reply_to}`));
  actor.send({ type: 'add', src: 'c1', msg_id: 7 });
  actor.send({ type: 'add', src: 'c2', msg_id: 8 });
  const added = ['n2 added undefined', 'n3 added undefined'];
  expect(sent).toEqual([...added, 'c1 add_ok 7', ...added, 'c1 replaced 7', 'c2 add_ok 8']);
  expect(actor.getSnapshot().context.sum).toBe(4);
});

it.each([
  [
    'calls the imported send',
    [() => void send('n1', { type: 'go' })],
    'Take it from the argument of handle()',
  ],
  ['is async', [async () => ({})], 'cannot be async'],
  ['returns a number', [() => 1], 'must return the fields that change'],
  ['gets another event', ['stop', () => {}], '"stop"'],
  [
    'replies to an event without a sender',
    [({ reply }: AnyEventObject) => reply({}, {})],
    'reply(context.request, body)',
  ],
])('a node fails if the function of handle() %s', (_, args, error) => {
  const node = setup({}).createMachine({ on: { go: { actions: Reflect.apply(handle, null, args) } } });
  const properties = [always('anything', () => true)];
  expect(check(protocol({ node, requests: [['n1', { type: 'go' }]], properties })).property).toContain(error);
});
