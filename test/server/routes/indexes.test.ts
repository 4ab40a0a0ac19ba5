import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { assign, createMachine, fromCallback, fromPromise } from 'xstate';
import { ActorTypes } from '../../../src/server/actors/model/actor-types.ts';
import { actorsCommand } from '../../../src/server/cli/actors.ts';
import { backupCommand, restoreCommand } from '../../../src/server/cli/backup.ts';
import type { Authorize, DurableMeta } from '../../../src/server/index.ts';
import { runCommand } from '../../support/command.ts';
import { MORE } from '../../support/more.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { type OwnNodes, ownNodes } from '../own-nodes.ts';

ignoreStalls();

type Indexes = NonNullable<DurableMeta['indexes']>;

const PATIENT = { timeout: 60_000, interval: 50 };
const OWNER: Indexes = { owner: ({ context }) => context.owner };
const BOTH: Indexes = { ...OWNER, plan: ({ context }) => context.plan };

const account = (indexes: Indexes, { version, ...meta }: DurableMeta & { version?: string } = {}) => ({
  account: createMachine({
    ...(version && { version }),
    meta: { indexes, ...meta },
    initial: 'trial',
    on: {
      SET: { actions: assign(({ event: { type: _, ...fields } }) => fields) },
      PAY: '.paid',
      END: '.ended',
    },
    states: { trial: {}, paid: {}, ended: { type: 'final' } },
  }),
});

const set = ({ client }: OwnNodes, id: string, fields: object) =>
  client.actor('account', id).send({ type: 'SET', ...fields });
const idsOf = ({ items }: { items: { id: string }[] }) => items.map(({ id }) => id);
const range = (count: number) => Array.from({ length: count }, (_, position) => position);

/** Looks up until the index is filled. Returns the first response, which must be complete. */
async function lookUp({ ask }: OwnNodes, query: string): Promise<readonly string[]> {
  for (;;) {
    const { status, body } = await ask('GET', `/actors/account?limit=1000&${query}`);
    if (status === 200) return idsOf(body);
    expect(status, body.text).toBe(503);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

it('finds what a scan of all actors finds, after any steps, in pages and with other filters', async () => {
  const nodes = await ownNodes(account(BOTH));
  const { client, ask } = nodes;
  const value = fc.constantFrom<unknown>('a', 'a/b', '', 'null', null, 1, '1', true, '\0😀', '"},"stamp":"');
  const id = fc.constantFrom('1', '2', '3/4', '\0', '😀', '\uffff', 'x'.repeat(1024));
  const action = fc.oneof(
    { weight: 4, arbitrary: fc.record({ type: fc.constant('SET'), owner: value, plan: value }) },
    fc.constantFrom({ type: 'PAY' }, { type: 'END' }),
    fc.constantFrom('delete' as const, 'pause' as const, 'resume' as const),
  );
  const filter = fc.constantFrom({}, { state: 'paid' }, { status: 'active' as const }, { olderThan: 0 });
  const property = fc.property(
    fc.array(fc.tuple(id, action), { minLength: 8 }),
    filter,
    async (calls, more) => {
      await Promise.allSettled(
        calls.map(([one, call]) => {
          const actor = client.actor('account', one);
          return typeof call === 'string' ? actor[call]() : actor.send(call);
        }),
      );
      // The age of an actor is rounded up to a millisecond.
      await new Promise((resolve) => setTimeout(resolve, 3));
      const all = await client.actors('account', 'olderThan' in more ? {} : more);
      for (const { id, fields } of all) {
        const { owner = null, plan = null } =
          (await client.actor('account', id).getSnapshot())?.context ?? {};
        expect(fields).toEqual({ owner, plan });
      }
      const [, latest] = calls.findLast(([, call]) => typeof call !== 'string' && 'owner' in call) ?? [];
      const { owner = null, plan = null } = (latest ?? {}) as { owner?: string; plan?: string };
      for (const where of [{ owner }, { owner, plan }, { plan: 'a' }, { owner: null }]) {
        const conditions = Object.entries(where);
        const expected = all.filter(({ fields }) =>
          conditions.every(([name, one]) => `${fields[name]}` === `${one}`),
        );
        const found = client.actors('account', { ...more, where });
        expect([await found, (await found.count()).count]).toEqual([expected, expected.length]);
      }
    },
  );
  await fc.assert(property, { numRuns: 3 * MORE });

  await client.actors('account').delete({ all: true });
  for (const one of ['c', 'a', 'b']) await set(nodes, one, { owner: 'ada', plan: one === 'b' ? 2 : 1 });
  await client.actor('account', 'a').send({ type: 'PAY' });
  await new Promise((resolve) => setTimeout(resolve, 3));
  for (const query of ['', '&olderThan=0']) {
    const path = `/actors/account?where.owner=ada&where.plan=1&limit=1${query}`;
    const first = (await ask('GET', path)).body;
    const second = (await ask('GET', `${path}&after=${first.next}`)).body;
    expect([idsOf(first), idsOf(second), second.next]).toEqual([['a'], ['c'], null]);
  }
  const via = ['--via', nodes.urls[0]!];
  const listed = await runCommand(actorsCommand, ['list', 'account', '--where', 'plan=2', ...via]);
  expect(listed.stdout).toMatch(/FIELDS\nb .* owner=ada plan=2\n$/);
  await runCommand(actorsCommand, ['delete', 'account', '--where', 'plan=1', '--where', 'owner=ada', ...via]);
  expect(await lookUp(nodes, 'where.owner=ada')).toEqual(['b']);
  expect(await ask('GET', '/actors/account?where.toString=1')).toMatchObject({
    status: 400,
    body: { text: 'account has no index "toString"; its indexes are owner, plan' },
  });
  expect(() => client.actors('account', { where: { owner: undefined as never } })).toThrow(
    'where.owner is undefined',
  );
});

// PostgreSQL reads the groups of actors before their rows, and missed an actor that entered a new group in between.
it('lists an actor that keeps changing its status, with and without a lookup', async () => {
  const nodes = await ownNodes(account(OWNER));
  await set(nodes, 'a', { owner: 'ada' });
  await lookUp(nodes, 'where.owner=ada');
  const actor = nodes.client.actor('account', 'a');
  let isChanging = true;
  const change = async () => {
    for (const round of range(30)) await (round % 2 === 0 ? actor.pause() : actor.resume());
    isChanging = false;
  };
  const seen = new Set<string>();
  const list = async (query: string) => {
    while (isChanging) seen.add(`${query}: ${await lookUp(nodes, query)}`);
  };
  const queries = ['', 'where.owner=ada'];
  await Promise.all([change(), ...[...queries, ...queries].map(list)]);
  expect([...seen].sort()).toEqual([': a', 'where.owner=ada: a']);
});

it('backfills an index that a deploy adds or changes, and never returns partial results', async () => {
  const nodes = await ownNodes(account(OWNER));
  const { client, ask, restart } = nodes;
  const ids = range(MORE > 1 ? 450 : 30).map((number) => String(1000 + number));
  await Promise.all(ids.map((id) => set(nodes, id, { owner: 'ada', plan: 'Pro' })));
  await client.actor('account', '1001').send({ type: 'END' });
  await client.actor('account', '1002').pause();
  const before = await client.actors('account');

  await restart(account(BOTH));
  expect(
    idsOf((await ask('GET', '/actors/account?where.owner=ada&limit=1000')).body),
    'the old index',
  ).toEqual(ids);
  expect((await client.actors('account').count()).groups).toHaveLength(3);
  expect(await lookUp(nodes, 'where.plan=Pro')).toEqual(ids);
  const withoutPlan = (await client.actors('account')).map((one) => ({ ...one, fields: { owner: 'ada' } }));
  expect(withoutPlan, 'a fill is no step').toEqual(before);

  // During a rollback, steps do not keep the index up to date.
  await restart(account(OWNER));
  await set(nodes, '1000', { plan: 'Free' });
  await restart(account(BOTH));
  expect(await lookUp(nodes, 'where.plan=Free')).toEqual(['1000']);

  const file = join(nodes.directory, 'backup');
  expect(await runCommand(backupCommand, [nodes.urls[0]!, file])).toMatchObject({ status: 0 });
  const copy = await ownNodes(account({ ...OWNER, plan: ({ context }) => context.plan.toLowerCase() }));
  expect(await runCommand(restoreCommand, [copy.urls[0]!, file])).toMatchObject({ status: 0 });
  expect(await lookUp(copy, 'where.owner=ada')).toEqual(ids);
  expect(await lookUp(copy, 'where.plan=pro')).toEqual(ids.slice(1));
  expect(await lookUp(copy, 'where.plan=Pro')).toEqual([]);
});

it('follows a migration without storing it, and runs no invocation twice', async () => {
  const starts: number[] = [];
  const invoke = { id: 'work', src: fromCallback(() => void starts.push(1)) };
  const code = (version: string, migrate?: DurableMeta['migrate']) => ({
    account: createMachine({ version, context: { owner: 'Ada' }, meta: { indexes: OWNER, migrate }, invoke }),
    idle: createMachine({ version, context: { owner: 'Ada' }, meta: { indexes: OWNER, migrate } }),
  });
  const { client, restart } = await ownNodes(code('1'));
  for (const type of ['account', 'idle']) await client.actor(type, 'a').create();
  await expect.poll(() => starts, PATIENT).toHaveLength(1);
  await restart(code('2', ({ value }) => ({ value, context: { owner: 'ada' } })));
  const find = async (type: string) => client.actors(type, { where: { owner: 'ada' } });
  await expect.poll(() => find('idle'), PATIENT).toMatchObject([{ id: 'a', version: '1' }]);
  await expect.poll(() => find('account'), PATIENT).toHaveLength(1);
  await expect.poll(() => starts, PATIENT).toHaveLength(2);
});

it('lists and counts the actors that retry an invocation, until it ends', async () => {
  const down = new Set(['b']);
  const call = fromPromise(async ({ input }) =>
    down.has(input as string) ? Promise.reject(new Error('503')) : new Promise(() => {}),
  );
  const job = createMachine(
    {
      context: ({ input }) => ({ ...(input as object), failures: 1 }),
      // The names of the context's field and of the index are also that of an invocation's counter.
      meta: { sources: { call: { retries: 100 } }, indexes: { failures: () => 2 } },
      initial: 'calling',
      states: {
        calling: { invoke: { src: 'call', input: ({ context }) => context.id }, on: { STOP: 'idle' } },
        idle: {},
      },
    },
    { actors: { call } },
  );
  const { client, ask, urls } = await ownNodes({ job });
  for (const id of ['a', 'b']) await client.actor('job', id).create();
  const listRetrying = async () => idsOf((await ask('GET', '/actors/job?retrying=true')).body);
  await expect.poll(listRetrying, PATIENT).toEqual(['b']);
  expect(await client.actors('job', { retrying: true })).toMatchObject([{ id: 'b' }]);
  expect(() => client.actors('job', { retrying: false as never })).toThrow('it must be true');
  const listed = await runCommand(actorsCommand, [
    'list',
    'job',
    '--retrying',
    '--json',
    '--via',
    `${urls[0]}`,
  ]);
  expect(JSON.parse(listed.stdout)).toMatchObject({ id: 'b', retrying: true });
  const { groups } = await client.actors('job').count();
  expect(groups.map(({ count, retrying }) => `${count} ${retrying}`).sort()).toEqual([
    '1 true',
    '1 undefined',
  ]);
  await client.actor('job', 'b').send({ type: 'STOP' });
  expect(await listRetrying()).toEqual([]);
});

it('confines a failing index function to its actor', async () => {
  const nodes = await ownNodes(account({}), 1, { logLevel: 'silent' });
  await set(nodes, 'bad', { owner: null });
  await set(nodes, 'good', { owner: { name: 'ada' } });
  await nodes.restart(account({ owner: ({ context }) => context.owner.name }));
  expect(await lookUp(nodes, 'where.owner=ada')).toEqual(['good']);
  for (const [owner, text] of [
    [null, /fails on SET: the index owner throws: .*null/],
    [{ name: ['ada'] }, /the index owner returns a value of the type Array; it takes a string/],
    [{ name: 'x'.repeat(1025) }, /returns 1025 characters/],
  ] as const)
    await expect(set(nodes, 'good', { owner })).rejects.toThrow(text);
  await set(nodes, 'bad', { owner: { name: 'ada' } });
  expect(await lookUp(nodes, 'where.owner=ada')).toEqual(['bad', 'good']);
});

it('neither shows nor matches the fields that the hook hides', async () => {
  const authorize: Authorize = ({ headers, action, id, where }) => {
    if (headers.cookie === undefined) return true;
    if (action !== 'read') return where?.owner !== 'bob';
    if (id === 'limited') return { context: () => ({}), fields: ['owner'] };
    return id === 'a';
  };
  const nodes = await ownNodes(account(BOTH), 1, { authorize });
  for (const id of ['a', 'hidden', 'limited']) await set(nodes, id, { owner: 'ada', plan: 'pro' });
  const ask = (query: string) => nodes.ask('GET', `/actors/account?${query}`, undefined, { cookie: 'ada' });
  const { items } = (await ask('where.owner=ada')).body;
  expect(items.map(({ fields }: { fields: object }) => fields)).toEqual([
    { owner: 'ada', plan: 'pro' },
    { owner: 'ada' },
  ]);
  for (const query of ['where.plan=pro', 'where.owner=ada&where.plan=pro']) {
    expect((await ask(`${query}&limit=1`)).body).toMatchObject({ items: [{ id: 'a' }], next: null });
    expect((await ask(`${query}&count=true`)).body.count).toBe(1);
  }
  expect((await ask('where.owner=bob')).status).toBe(403);
});

it.each([
  [['owner'], 'meta.indexes of account is not an object'],
  [{ owner: 'context.owner' }, 'meta.indexes.owner of account is not a function'],
  [{ 'a b': () => 1 }, 'has the name "a b"'],
])('refuses the indexes %j at the start', (indexes, text) => {
  expect(() => new ActorTypes([{ name: 'account', machine: account(indexes as never).account }])).toThrow(
    text,
  );
});

it('finds a moment as a Date and as an Instant, and a zoned time under each name of its zone', async () => {
  const nodes = await ownNodes(account(OWNER));
  const times = [0n, 100_000_000n, 120_000_000n, 123_000_000n, 123_400_000n, 10n ** 21n].flatMap((ns) => {
    const instant = new Temporal.Instant(ns);
    return ns % 1_000_000n === 0n ? [instant, new Date(instant.epochMilliseconds)] : [instant];
  });
  const zoned = ['Asia/Kolkata', 'Asia/Calcutta', 'Asia/Colombo', '+05:30', 'UTC', 'Etc/UTC', 'GMT']
    .map((zone) => new Temporal.ZonedDateTime(0n, zone))
    .flatMap((time) => [time, time.withCalendar('hebrew')]);
  const values = [...times, ...zoned];
  const normalize = (time: (typeof values)[number]) =>
    time instanceof Date ? time.toTemporalInstant() : time;
  const idOf = (position: number) => String(100 + position);
  await Promise.all(values.map((owner, position) => set(nodes, idOf(position), { owner })));
  for (const asked of values) {
    const wanted = normalize(asked);
    const expected = values
      .map(normalize)
      .flatMap((time, at) =>
        time.constructor === wanted.constructor && time.equals(String(wanted)) ? idOf(at) : [],
      );
    const found = await nodes.client.actors('account', { where: { owner: asked } });
    expect(idsOf({ items: [...found] }), String(wanted)).toEqual(expected);
  }
});
