/** An application with one type of all its machines. `«right|wrong»` marks a place where it can make a mistake. */
export const TYPED_APPLICATION = `import { enqueueActions, sendTo, setup } from 'xstate';
import { connect } from 'actorum/client';
import { type Authorize, type DurableMeta, type Migrated, type System, startNode } from 'actorum/node';

type Actors = { wallet: typeof wallet; shop: typeof shop; bank: typeof bank };

const wallet = setup({
  types: { context: {} as { owner: string }, input: {} as { owner: string }, events: {} as { type: 'ADD' } },
}).createMachine({
  id: 'wallet',
  meta: {
    migrate: {
      1: ({ value }) => ({ value, context: { name: 'ann' } }),
      2: (): Migrated<Actors, 'wallet'> => ({ value: '«closed|clsoed»', context: { owner: 'ann' } }),
      3: (): Migrated<Actors, 'wallet'> => ({ value: 'closed', context: { «owner|ownr»: 'ann' } }),
    },
  } satisfies DurableMeta,
  context: ({ input }) => input,
  entry: enqueueActions(({ system, enqueue }) => {
    const actors: System<Actors> = system;
    enqueue.sendTo(actors.get('bank/a'), { type: '«AUDIT|ADD»' });
  }),
  initial: 'open',
  states: { open: { initial: 'empty', states: { empty: {} } }, closed: {} },
});
const bank = setup({ types: { input: {} as { id: string }, events: {} as { type: 'AUDIT' } } }).createMachine({
  entry: enqueueActions(({ system, enqueue }) => {
    const actors: System<Actors> = system;
    enqueue.sendTo(actors.get('wallet/a'), { type: '«ADD|AUDIT»' });
  }),
});
const shop = setup({ types: { events: {} as { type: 'BUY' } } }).createMachine({
  entry: sendTo(({ system }: { system: System<Actors> }) => system.get('wallet/a/b'), { type: '«ADD|AD»' }),
});
export const find = (system: System<Actors>) => system.get('«wallet|walet»/a');

const cluster = connect<Actors>();
cluster.actor('«wallet|order»', 'a');
cluster.actor('wallet', 'a').send({ type: '«ADD|BUY»' });
cluster.actors('wallet', { state: '«open.empty|open.closed»' });
cluster.actor('wallet', 'a').create(«{ input: { owner: 'ann' } }|»);
cluster.actor('bank', 'a').create();
cluster.actor('shop', 'a').create();
connect().actor<typeof wallet>('«wallet|order»', 'a');
connect().actors<typeof wallet>('wallet', { state: '«open|opne»' });
connect().actors('any', { state: 'any' });
connect().actor('any', 'a').create();

export const authorize: Authorize<Actors> = async (request) => {
  if (request.type === '«shop|shpo»') return true;
  if (request.type !== 'wallet') return false;
  if (request.event?.type === '«ADD|BUY»') return true;
  return (await request.snapshot())?.context.«owner|ownr» === request.headers.cookie;
};
const node = await startNode({
  actors: { wallet, shop, bank },
  authorize: ({ type, event }) => type === 'wallet' && event?.type === '«ADD|AD»',
});
node.create('wallet', 'a'«, { input: { owner: 'ann' } }|»);
`;
