import { expect, it } from 'vitest';
import { keyValueProtocol, type Protocol } from '../../../src/core/wire/messages.ts';
import { peerMessage } from '../../../src/core/wire/peer-messages.ts';
import { servedProtocol } from '../../../src/server/wire/served-shapes.ts';

const origin = { node: 'n2', incarnation: 1, floor: 1 };
const idempotencyKey = { clientId: 'c', number: 0, ackedBelow: 0 };
const checkpoint = { index: 5, term: 1, membership: { voters: ['n1', 'n2'], outgoing: [], learners: [] } };

const forwarding = (parts: object) => ({
  type: 'forward.request',
  term: 1,
  entries: [],
  reads: [],
  ...parts,
});
const proposing = (op: object) => forwarding({ entries: [{ term: 1, op, origin, number: 1, bytes: 9 }] });
const sending = (item: unknown) => ({
  type: 'snapshot.request',
  term: 1,
  checkpoint,
  after: null,
  items: [item],
  next: null,
  round: 0,
});
const accepts = (protocol: Protocol, body: { type: string }) =>
  typeof peerMessage('n2', { ...body }, protocol) !== 'string';

it.each([
  ['a deletion', proposing({ type: 'delete', key: 'a' })],
  ['a write with a lease', proposing({ type: 'write', key: 'a', value: 1, lease: '1' })],
  ['a write with an idempotency key', proposing({ type: 'write', key: 'a', value: 1, idempotencyKey })],
  ['a read of a lease', forwarding({ reads: [{ origin, number: 1, op: { type: 'read_lease', id: '1' } }] })],
  [
    'a request for an actor',
    forwarding({ actors: [{ origin, number: 1, ageMs: 0, op: { type: 'create', actor: 'a', id: '1' } }] }),
  ],
  ['the count of leases', sending(['lease-count', [0, 1]])],
  ['an entry of an index', sending(['unlisted/a', [0, null]])],
])('a served node accepts %s, and a Maelstrom node, which could not apply it, drops it', (_, body) => {
  expect([accepts(servedProtocol(), body), accepts(keyValueProtocol('lin-kv'), body)]).toEqual([true, false]);
});

it.each([
  ['origin/n2', [1, 1, 7]],
  ['key/"x"', null],
  ['once/a', [1, 1, [7]]],
  ['outbox/1', [1, [0, {}]]],
  ['actors/order/1', [1, null]],
  ['actors/order/1', [1, '{"value":']],
  ['unlisted/a', 7],
  ['lease-page/', [0, 'no records']],
])('a served node drops a snapshot with a malformed item %s', (name, value) => {
  expect(accepts(servedProtocol(), sending([name, value]))).toBe(false);
});
