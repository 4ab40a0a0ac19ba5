import { expect, it } from 'vitest';
import { assign, createMachine, sendTo } from 'xstate';
import { RICH_JSON } from '../../../src/client/wire/rich-json.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

/** A client sees instances and refs as JSON. A context that it sent back to `replace` turned them into plain data. */

ignoreStalls();

class Point {
  x = 0;
}

class Money {
  readonly #cents: number;
  constructor(cents: number) {
    this.#cents = cents;
  }
  toJSON() {
    return this.#cents;
  }
}

const kindOf = (value: unknown) => (value as object).constructor.name;

const cart = createMachine({
  meta: {
    classes: {
      Point,
      Money: {
        class: Money,
        encode: (money: Money) => money.toJSON(),
        decode: (cents: number) => new Money(cents),
      },
    },
  },
  context: ({ spawn }) => ({
    points: { same: new Point(), edited: new Point(), other: new Point() },
    items: [{ price: new Money(1) }, { price: new Money(2) }],
    fees: new Map([['post', new Money(3)]]),
    mixed: [undefined, new Point(), 1],
    helper: spawn('helper'),
    kinds: [] as string[],
  }),
  on: {
    LOOK: {
      actions: [
        sendTo(({ context }) => context.helper, { type: 'GO' }),
        assign({
          kinds: ({ context: { points, items, fees } }) =>
            [
              ...Object.values(points),
              ...items.map(({ price }: { price: unknown }) => price),
              ...fees.values(),
            ].map(kindOf),
        }),
      ],
    },
  },
}).provide({
  actors: { helper: createMachine({ initial: 'a', states: { a: { on: { GO: 'b' } }, b: {} } }) },
});

it('keeps the instances and refs of a context that a client has read, edited and sent back', async () => {
  const { ask } = await ownNodes({ cart });
  expect(await ask('PUT', '/actors/cart/a', {})).toMatchObject({ body: { status: 'active' } });
  const { context, $types } = (await ask('GET', '/actors/cart/a', undefined, { accept: RICH_JSON })).body;
  context.points.edited.x = 1;
  context.points.other = { y: 1 };
  context.items.unshift({ price: 9 });
  const replaced = await ask(
    'POST',
    '/actors/cart/a/replace',
    { context, $types },
    { 'content-type': RICH_JSON },
  );
  expect(replaced.body.context).toEqual(context);
  const { kinds } = (await ask('POST', '/actors/cart/a', { type: 'LOOK' })).body.context;
  expect(kinds).toEqual(['Point', 'Point', 'Object', 'Number', 'Money', 'Money', 'Money']);
  expect((await ask('GET', '/actors/cart/a')).body.children).toMatchObject([{ value: 'b' }]);
});

/** Its JSON is `{}`, whatever it holds. */
class Secret {
  readonly #text: string;
  constructor(text: string) {
    this.#text = text;
  }
  reveal() {
    return this.#text;
  }
}

type Entry = { name: string; secret: unknown };

const vault = createMachine({
  meta: {
    classes: {
      Secret: {
        class: Secret,
        encode: (secret: Secret) => secret.reveal(),
        decode: (text: string) => new Secret(text),
      },
    },
  },
  context: () => ({
    entries: [...'abc'].map((text): Entry => ({ name: text === 'c' ? 'y' : 'x', secret: new Secret(text) })),
    seen: '',
  }),
  on: {
    LOOK: {
      actions: assign({
        seen: ({ context }) =>
          context.entries.map(({ secret }) => (secret instanceof Secret ? secret.reveal() : '-')).join(''),
      }),
    },
  },
});

// Instances with equal JSON were paired by their position, so an item got the hidden content of a removed one.
it('never gives an item the instance of another one that has the same JSON', async () => {
  const { ask } = await ownNodes({ vault });
  for (const [names, seen] of Object.entries({
    xxy: 'abc',
    yxx: 'cab',
    xxz: 'abc',
    xx: 'ab',
    xy: '-c',
    z: '-',
    yxxz: 'cab-',
  })) {
    const path = `/actors/vault/${names}`;
    await ask('PUT', path, {});
    const entries = [...names].map((name) => ({ name, secret: {} }));
    await ask('POST', `${path}/replace`, { context: { entries, seen: '' } });
    expect.soft((await ask('POST', path, { type: 'LOOK' })).body.context.seen, names).toBe(seen);
  }
});
