import { expect, expectTypeOf, it } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import { z } from 'zod';
import type { Authorize } from '../../../src/server/index.ts';
import { replayHistory } from '../../../src/server/testing/scenario/replay-history.ts';
import { startTestNode } from '../../../src/server/testing/test-node/index.ts';
import { onPostgres } from '../../support/on-postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

/** `send` with an `input` creates a missing actor. The conformance suite repeats this file. */

ignoreStalls();

const Input = z.object({ currency: z.string().toUpperCase(), opened: z.date().optional() });
type Input = z.infer<typeof Input>;

const createCart = (creation: 'implicit' | 'explicit', schemas?: object) =>
  setup({
    types: {
      input: {} as Input,
      context: {} as Input & { items: number },
      events: {} as { type: 'ADD' | 'FAIL' | 'PAY' },
    },
    schemas,
  }).createMachine({
    id: 'cart',
    meta: { creation },
    context: ({ input }) => ({ ...input, items: 0 }),
    on: {
      ADD: { actions: assign({ items: ({ context }) => context.items + 1 }) },
      FAIL: { actions: () => JSON.parse('') },
      PAY: { guard: ({ context }) => context.items > 0, actions: () => {} },
    },
  });
const cart = createCart('explicit');
const checked = createCart('implicit', { input: Input });
const [ADD, EUR] = [{ type: 'ADD' }, { currency: 'EUR' }] as const;

it('one of many concurrent calls at any node creates the actor, and all events reach it', async () => {
  const { client, urls } = await ownNodes({ cart }, 2);
  const responses = await Promise.all(
    Array.from({ length: 20 }, async (_, number) => {
      const body = JSON.stringify({ event: ADD, input: { currency: `c${number}` } });
      const headers = { 'idempotency-key': `k${number}` };
      for (;;) {
        const response = await fetch(`${urls[number % 2]}/actors/cart/a/send`, {
          method: 'POST',
          body,
          headers,
        });
        if (response.status < 429) return ((await response.json()) as { context: { items: number } }).context;
      }
    }),
  );
  const currency = `c${responses.findIndex(({ items }) => items === 1)}`;
  expect(responses.toSorted((a, b) => a.items - b.items)).toEqual(
    responses.map((_, position) => ({ currency, items: position + 1 })),
  );
  expect(await client.actor('cart', 'a').history()).toHaveLength(20);
});

it('creation and event are one step under one key, and a refusal creates nothing', async () => {
  const { client, restart } = await ownNodes({ cart });
  const actor = client.actor<typeof cart>('cart', 'a/send');
  const options = { input: { ...EUR, opened: new Date(5) }, idempotencyKey: 'k' };
  await expect(actor.send(ADD)).rejects.toMatchObject({ status: 404 });
  for (const type of ['PAY', 'FAIL'] as const)
    await expect(actor.send({ type }, options)).rejects.toMatchObject({ status: 409, applied: false });
  expect(await actor.getSnapshot()).toBeUndefined();

  const first = await actor.send(ADD, options);
  expect(first.context).toEqual({ ...options.input, items: 1 });
  await restart();
  expect(await actor.send(ADD, { ...options, input: { opened: new Date(5), ...EUR } })).toEqual(first);
  for (const input of [EUR, undefined])
    await expect(actor.send(ADD, { ...options, input })).rejects.toThrow('an earlier, different request');
  expect((await actor.send(ADD, { input: { currency: 'USD' } })).context).toMatchObject({ ...EUR, items: 2 });

  const history = await actor.history();
  expect(history.map(({ earlierEvents }) => earlierEvents)).toEqual([
    [{ type: 'xstate.init', input: options.input }],
    [],
  ]);
  const replay = replayHistory({ cart }, 'cart', 'a/send');
  expect(history.map((step) => replay.step(step).context)).toMatchObject([
    { ...EUR, items: 1 },
    { items: 2 },
  ]);
  expectTypeOf<NonNullable<Parameters<typeof actor.send>[1]>['input']>().toEqualTypeOf<Input | undefined>();
});

it('the input passes its schema, and a malformed body is refused', async () => {
  const { ask } = await ownNodes({ cart: checked });
  const send = (body: unknown) => ask('POST', '/actors/cart/a/send', body);
  const invalid = {
    status: 400,
    body: { path: ['currency'], text: expect.stringContaining('input.currency') },
  };
  expect(await send({ event: ADD, input: { currency: 5 } })).toMatchObject(invalid);
  expect(await send({ event: ADD })).toMatchObject({
    status: 400,
    body: { text: expect.stringContaining('does not exist') },
  });
  for (const body of [
    { input: EUR },
    { event: 'ADD', input: EUR },
    { event: ADD, imput: EUR },
    { event: { type: 'xstate.init' }, input: EUR },
  ])
    expect(await send(body), JSON.stringify(body)).toMatchObject({ status: 400 });
  expect(await send({ event: ADD, input: { currency: 'eur', other: 1 } })).toMatchObject({ status: 200 });
  expect(await send({ event: ADD, input: null })).toMatchObject({ status: 400 });
  expect((await send({ event: ADD })).body.context).toEqual({ ...EUR, items: 2 });

  const { paths } = (await ask('GET', '/openapi.json')).body;
  expect(paths['/actors/cart/{id}/send'].post.requestBody.content['application/json'].schema).toMatchObject({
    properties: {
      event: { properties: { type: { enum: ['ADD', 'FAIL', 'PAY'] } } },
      input: { $ref: '#/components/schemas/cart.input' },
    },
    required: ['event'],
  });
});

it('an event without its wrapper is refused, and reaches no actor whose id ends in /send', async () => {
  const { ask } = await ownNodes({ open: createMachine({ on: { ADD: { actions: assign({}) } } }) });
  const refusal = { status: 400, body: { text: expect.stringContaining('%2Fsend') } };
  for (const body of [ADD, { ...ADD, input: EUR }, [], null])
    expect(await ask('POST', '/actors/open/a/send', body), JSON.stringify(body)).toMatchObject(refusal);
  expect((await ask('GET', '/actors/open')).body.items).toEqual([]);

  for (const id of ['a%2Fsend', 'send'])
    expect(await ask('POST', `/actors/open/${id}`, ADD)).toMatchObject({ status: 200 });
  expect((await ask('GET', '/actors/open')).body.items).toMatchObject([{ id: 'a/send' }, { id: 'send' }]);
});

it.each(Object.entries({ 'without a schema': cart, 'with a schema': checked }))(
  'the hook must allow the event and the creation, %s',
  async (_, machine) => {
    const authorize: Authorize = ({ action, event, input }) => {
      if (action === 'history') return { context: () => ({}) };
      return action === 'read' || event?.type === 'ADD' || (input as Input)?.currency === 'EUR';
    };
    const { ask } = await ownNodes({ cart: machine }, 1, { authorize });
    const send = async (event: object, input: object) =>
      (await ask('POST', '/actors/cart/a/send', { event, input })).status;
    expect([await send(ADD, { currency: 'USD' }), await send({ type: 'PAY' }, EUR)]).toEqual([403, 403]);
    if (machine === cart)
      expect(await send(ADD, { ...EUR, ref: { xstate$$type: 1, id: 'cart/b' } })).toBe(403);
    expect([await send(ADD, EUR), await send(ADD, { currency: 'USD' })]).toEqual([200, 403]);
    const { items } = (await ask('GET', '/actors/cart/a/history')).body;
    expect(items[0].earlierEvents).toEqual([{ type: 'xstate.init' }]);
  },
);

it("an embedded node takes the input, too, and keeps the order of an actor's calls", async () => {
  if (onPostgres()) return;
  const actors = { cart, checked: createCart('explicit', { input: Input }) };
  const node = await startTestNode({ actors });
  for (const type of ['cart', 'checked'] as const) {
    const sent = [node.send(type, 'a', ADD, { input: EUR }), node.send(type, 'a', ADD)];
    expect((await Promise.all(sent)).map(({ context }) => context)).toEqual([
      { ...EUR, items: 1 },
      { ...EUR, items: 2 },
    ]);
  }
  // @ts-expect-error The input has the type of the machine.
  await expect(node.send('checked', 'b', ADD, { input: { currency: 5 } })).rejects.toMatchObject({
    status: 400,
  });
  await node.stop();
});

it('embedded calls keep their order if only an input can create the actor', async () => {
  if (onPostgres()) return;
  const node = await startTestNode({ actors: { checked } });
  // In the first round, the actor is missing. Only the events without an input check that it exists.
  for (const before of [0, 4]) {
    const sent = [EUR, undefined, EUR, undefined].map((input) => node.send('checked', 'a', ADD, { input }));
    expect((await Promise.all(sent)).map(({ context }) => context.items - before)).toEqual([1, 2, 3, 4]);
  }
  const afterRefusal = await Promise.allSettled([
    node.send('checked', 'b', { type: 'PAY' }, { input: EUR }),
    node.send('checked', 'b', ADD),
    node.send('checked', 'b', ADD, { input: EUR }),
  ]);
  expect(afterRefusal).toMatchObject([
    { reason: { status: 409 } },
    { reason: { status: 400 } },
    { value: { context: { items: 1 } } },
  ]);
  await node.stop();
});
