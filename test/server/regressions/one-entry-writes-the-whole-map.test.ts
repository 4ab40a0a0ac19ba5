// Maps, sets and instances were stored a second time, in a text that numbered all of their values, and dates in a list of
// paths. One changed item shifted those, so a step wrote all of it. The conformance suite repeats this file.
import { randomUUID } from 'node:crypto';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type AnyStateMachine, assign, createActor, createMachine } from 'xstate';
import { plainText } from '../../../src/client/wire/rich-json.ts';
import { hash } from '../../../src/core/util/hash.ts';
import { MORE } from '../../support/more.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';
import { countWrites } from '../support/count-writes.ts';
import { buildGraph, CLASSES, describeGraph, recipes } from '../support/random-values.ts';

ignoreStalls();

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Any = any;

class Player {
  name = randomUUID();
  score = 0;
  joinedMs = 1.7e12;
}

const createAll = <T>(create: (position: number) => T) => Array.from({ length: 1500 }, (_, at) => create(at));
/** Only some have been read, so that the paths of the dates change when the list is trimmed. */
const createMessage = (at: number) => ({
  text: randomUUID().repeat(2),
  at: new Date(1.7e12 + at),
  ...(hash(0, String(at)) % 2 === 0 && { readAt: new Date(at) }),
});

/** For each kind: its first value, and a step that changes one item. */
const KINDS: { readonly [kind: string]: readonly [() => unknown, (all: Any, at: number) => unknown] } = {
  map: [() => new Map(createAll((at) => [at, { ...new Player() }])), (all, at) => (all.get(at).score += at)],
  set: [
    () => new Set(createAll(() => ({ ...new Player() }))),
    (all, at) => all.add({ ...new Player() }).delete([...all][at]),
  ],
  instances: [() => createAll(() => new Player()), (all, at) => (all[at].score += at)],
  messages: [() => createAll(createMessage), (all, at) => all.push(createMessage(at)) && all.shift()],
};

it('a step writes about what it has changed in a map, a set, instances or a trimmed list with dates', async () => {
  const machines = Object.entries(KINDS).map(([kind, [create, change]]) => {
    const on = { CHANGE: { actions: ({ context, event }: Any) => change(context.all, event.at) } };
    return [kind, createMachine({ context: () => ({ all: create() }), meta: { classes: { Player } }, on })];
  });
  const { client } = await ownNodes(Object.fromEntries(machines) as { [kind: string]: AnyStateMachine });
  const takeCount = countWrites();
  for (const kind of Object.keys(KINDS)) {
    const actor = client.actor(kind, 'a');
    const { context } = await actor.create();
    expect(takeCount() / plainText(context).length, kind).toBeLessThan(1.5);
    for (let step = 1; step <= 5; step += 1) await actor.send({ type: 'CHANGE', at: 37 * step });
    expect(takeCount() / 5, kind).toBeLessThan(3000);
  }
});

it('an instance keeps the ref of an actor', async () => {
  const echo = createMachine({ on: { PING: { actions: ({ event }) => event.from.send({ type: 'PONG' }) } } });
  const owner = createMachine(
    {
      meta: { classes: { Player } },
      context: ({ spawn }: Any) => ({
        player: Object.assign(new Player(), { ref: spawn('echo') }),
        pongs: 0,
      }),
      on: {
        PING: { actions: ({ context, self }: Any) => context.player.ref.send({ type: 'PING', from: self }) },
        PONG: {
          actions: assign({
            pongs: ({ context }: Any) => context.pongs + Number(context.player instanceof Player),
          }),
        },
      },
    } as Any,
    { actors: { echo } },
  ) as AnyStateMachine;
  const { client, restart } = await ownNodes({ owner });
  await client.actor('owner', 'a').create();
  await restart();
  await client.actor('owner', 'copy').create(await client.actor('owner', 'a').export());
  for (const id of ['a', 'copy'])
    expect((await client.actor('owner', id).send({ type: 'PING' })).context.pongs).toBe(1);
});

it('a copy through the client keeps the items of a set that have the same JSON', async () => {
  const Tag = CLASSES.Tag as new () => object;
  const countTags = ({ context }: Any) => [...context.tags].filter((tag) => tag instanceof Tag).length;
  const machine = createMachine({
    meta: { classes: { Tag } },
    context: () => ({ tags: new Set([new Tag(), new Tag()]), count: 0 }),
    on: { COUNT: { actions: assign({ count: countTags }) } },
  }) as AnyStateMachine;
  const { client } = await ownNodes({ t: machine });
  await client.actor('t', 'a').create();
  await client.actor('t', 'copy').create(await client.actor('t', 'a').export());
  expect((await client.actor('t', 'copy').send({ type: 'COUNT' })).context.count).toBe(2);
});

it('random contexts stay as in XState across restarts, exports and imports', async () => {
  const keeper = createMachine({
    meta: { classes: CLASSES },
    context: { graphs: [] as object[], seen: '' },
    on: {
      // `seen` describes the values as this step has got them.
      ADD: {
        actions: assign(({ context: { graphs }, event }: Any) => ({
          seen: describeGraph(graphs),
          graphs: [...graphs, buildGraph(event.recipe, graphs)].slice(-3),
        })),
      },
    },
  }) as AnyStateMachine;
  const { client, ask, restart } = await ownNodes({ keeper });
  const stock = createActor(keeper).start();
  let id = 0;
  for (const [step, recipe] of (await fc.sample(recipes, { seed: MORE, numRuns: 24 * MORE })).entries()) {
    stock.send({ type: 'ADD', recipe });
    const { body } = await ask('POST', `/actors/keeper/${id}`, { type: 'ADD', recipe });
    expect(body.context, `step ${step}`).toEqual(JSON.parse(plainText(stock.getSnapshot().context)));
    if (step % 24 === 12) await restart();
    if (step % 3 === 1)
      await ask('PUT', `/actors/keeper/${id + 1}`, (await ask('GET', `/actors/keeper/${id++}/export`)).body);
    if (step % 3 === 2)
      await client.actor('keeper', `${id + 1}`).create(await client.actor('keeper', `${id++}`).export());
  }
});

it('a page of the history ends early if its `$types` are far longer than the stored steps', async () => {
  const context = { ['k'.repeat(3000)]: createAll((at) => new Date(at)) };
  const { ask } = await ownNodes({ t: createMachine({ context, on: { NOTE: { actions: () => {} } } }) });
  for (let step = 0; step < 3; step += 1) await ask('POST', '/actors/t/a', { type: 'NOTE' });
  const { items, next } = (await ask('GET', '/actors/t/a/history')).body;
  expect([items.length, next]).toEqual([2, items[1].index]);
  expect((await ask('GET', `/actors/t/a/history?after=${next}`)).body.items[0].index).toBeGreaterThan(next);
});
