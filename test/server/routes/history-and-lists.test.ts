import * as fc from 'fast-check';
import { firstValueFrom, take, toArray } from 'rxjs';
import { expect, it } from 'vitest';
import { assign, createMachine, emit, sendTo } from 'xstate';
import type { ActorFilter } from '../../../src/client/index.ts';
import { MORE } from '../../support/more.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

const counterWith = (more: object = {}) =>
  createMachine({
    ...more,
    context: { count: 0 },
    on: {
      ADD: { actions: [assign({ count: ({ context }) => context.count + 1 }), emit({ type: 'added' })] },
    },
  });
const ADD = { type: 'ADD' };
const countsOf = (steps: readonly { context: { count: number } }[]) =>
  steps.map(({ context }) => context.count);
const range = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, position) => from + position);

it('keeps the latest steps up to the limit of the type, in pages and across restarts', async () => {
  const limited = (history: number) => counterWith({ meta: { history } });
  const { client, ask, restart } = await ownNodes({
    plain: counterWith(),
    long: limited(120),
    none: limited(0),
  });
  const before = Date.now();
  const types = ['plain', 'long', 'none'];
  const actors = types.map((type) => client.actor(type, 'a'));
  const body = JSON.stringify(ADD);
  const five = types.flatMap((type) => Array(5).fill({ method: 'POST', path: `/actors/${type}/a`, body }));
  for (let steps = 0; steps < 110; steps += 5)
    expect((await ask('POST', '/batch', five)).body).toMatchObject(five.map(() => ({ status: 200 })));
  await restart({ plain: counterWith(), long: limited(20), none: limited(0) });
  const [plain = [], long = [], none] = await Promise.all(actors.map((actor) => actor.history()));
  expect([countsOf(plain), countsOf(long), none]).toEqual([range(11, 110), range(1, 110), []]);
  expect(
    [plain, long].map((steps) => steps.flatMap(({ followsGap }, position) => (followsGap ? position : []))),
  ).toEqual([[0], []]);
  expect(long[0]).toMatchObject({
    cause: 'send',
    event: ADD,
    emitted: [{ type: 'added' }],
    status: 'active',
  });
  expect(long[0]?.time).toBeGreaterThanOrEqual(before);

  const page = (await ask('GET', `/actors/long/a/history?limit=2&after=${long[4]?.index}`)).body;
  expect([countsOf(page.items), page.next, page.truncated]).toEqual([[6, 7], long[6]?.index, false]);
  expect((await ask('GET', `/actors/long/a/history?limit=2&after=${long[107]?.index}`)).body.next).toBeNull();
  const lowered = client.actor('long', 'a');
  await lowered.send(ADD);
  expect(countsOf(await lowered.history())).toEqual(range(92, 111));
  expect(countsOf(await lowered.history({ after: long[100]?.index, limit: 2 }))).toEqual([102, 103]);
});

it('keeps only the type of a long event from another actor, so that the step fits into a message', async () => {
  const long = { ...ADD, text: 'x'.repeat(2e6) };
  const sender = createMachine({ entry: sendTo(({ system }) => system.get('plain/a'), long) });
  const { ask } = await ownNodes({ sender, plain: counterWith() });
  await ask('PUT', '/actors/sender/a', {});
  const history = () => ask('GET', '/actors/plain/a/history');
  await expect.poll(history, { timeout: 60_000 }).toMatchObject({ status: 200 });
  const [{ event }] = (await history()).body.items;
  expect([event.type, event.truncated, 'text' in event]).toEqual(['ADD', true, false]);
});

it('distinguishes unusual ids in histories, repairs and lists', async () => {
  const long = ['x'.repeat(1024), '😀'.repeat(256), `${'\uffff'.repeat(341)}a`];
  const ids = [
    'a',
    'a/0',
    'a/',
    '/',
    'a/history',
    'history',
    'a/pause',
    'a%2Fb',
    '?&#+ ',
    '\0\n',
    '😀',
    '\uffff',
    ...long,
  ];
  const type = 'a/b %';
  const { client, ask, restart } = await ownNodes({ [type]: counterWith(), a: counterWith() });
  for (const id of ids) {
    await client.actor(type, id).send({ ...ADD, id });
    await client.actor(type, id).pause();
  }
  await restart();
  const sorted = ids.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  for (const id of ids) {
    const events = (await client.actor(type, id).history()).map(({ event }) => event);
    expect(events).toEqual([{ ...ADD, id }, { type: 'actorum.pause' }]);
  }
  const path = `/actors/${encodeURIComponent(type)}`;
  for (const query of ['', '&status=paused', '&olderThan=0']) {
    const listed: string[] = [];
    for (let after = ''; after !== null;) {
      const { body } = await ask('GET', `${path}?limit=1${query}&after=${encodeURIComponent(after)}`);
      listed.push(body.items[0].id);
      after = body.next;
    }
    expect(query.includes('older') ? new Set(listed) : listed).toEqual(
      query.includes('older') ? new Set(ids) : sorted,
    );
  }
  expect((await ask('GET', `${path}/history`)).body.status).toBe('paused');
  expect((await ask('GET', `${path}/a/0/history`)).body.items[0].event.id).toBe('a/0');
  expect((await ask('POST', `${path}/a/pause`, ADD)).body.text).toContain('a/pause is paused');
  expect(await client.actors('a')).toEqual([]);
  expect(await client.actors(type, { status: 'paused' }).delete()).toEqual({
    changed: ids.length,
    refused: [],
  });
  expect(await client.actors(type).count()).toEqual({ count: 0, groups: [] });
});

it('responds with 400 to unknown parameters and wrong values', async () => {
  const { ask } = await ownNodes({ c: counterWith() });
  await ask('POST', '/actors/c/a', ADD);
  const lists = [
    'staus=error',
    'status=failed',
    'status=',
    'state=a&state=b',
    'olderThan=old',
    'olderThan=-1',
    'olderThan=',
    'count=1',
    'olderThan=1&after=a',
  ];
  const paths = ['?x=1', '/c/a?x=1', '/c/a/history?x=1', '/c/a/history?after=a', '/c/a/history?limit=0'];
  for (const path of [...paths, ...lists.map((query) => `/c?${query}`)])
    expect.soft((await ask('GET', `/actors${path}`)).status, path).toBe(400);
  for (const [method, path] of [
    ['POST', 'c/a/pause?x=1'],
    ['DELETE', 'c/a?x=1'],
    ['POST', 'c?staus=error'],
  ] as const)
    expect((await ask(method, `/actors/${path}`, { action: 'delete' })).status, path).toBe(400);
  expect((await ask('GET', '/actors/c/a')).body.status).toBe('active');
});

it('resumes a stream from the history after a restart, and responds with 410 rather than skip a step', async () => {
  const { client, restart, forgetRecentSteps } = await ownNodes({ c: counterWith({ meta: { history: 3 } }) });
  const add = async (id: string) => (await client.actor('c', id).send(ADD)).index;
  const next = async (id: string, since: number | undefined, count: number) =>
    firstValueFrom(client.actor('c', id, { since }).pipe(take(count), toArray()));
  const indexes = [await add('a'), await add('a'), await add('a'), await add('a'), await add('a')];
  const [old] = [await add('again'), await add('again'), await add('gone')];
  await client.actor('c', 'again').delete();
  await client.actor('c', 'gone').delete();
  const fresh = [await add('again'), await add('again')];
  await forgetRecentSteps();
  await restart();
  const resumed = next('a', indexes[1], 4);
  await expect(next('a', indexes[0], 1)).rejects.toMatchObject({ status: 410 });
  expect(countsOf(await next('a', indexes[1], 3))).toEqual([3, 4, 5]);
  await add('a');
  expect(countsOf(await resumed)).toEqual([3, 4, 5, 6]);
  expect((await resumed)[0]?.emitted).toEqual([{ type: 'added' }]);
  for (const id of ['again', 'gone']) await expect(next(id, old, 1)).rejects.toMatchObject({ status: 410 });
  expect(await next('again', fresh[0], 1)).toMatchObject([{ index: fresh[1] }]);
  expect((await client.actor('c', 'again').history()).map(({ index }) => index)).toEqual(fresh);
});

it('scopes an idempotency key to one actor, and remembers it after a deletion and a restart', async () => {
  const { ask, restart } = await ownNodes({ c: counterWith() });
  const add = async (id: string) =>
    (await ask('POST', `/actors/c/${id}`, ADD, { 'idempotency-key': 'k' })).body;
  const first = [await add('a'), await add('b')];
  expect(countsOf(first)).toEqual([1, 1]);
  await ask('DELETE', '/actors/c/b');
  await restart();
  const erased = { ...first[1], value: null, status: 'stopped', context: null, emitted: [] };
  expect([await add('a'), await add('b')]).toEqual([first[0], erased]);
  expect((await ask('GET', '/actors/c/b')).status).toBe(404);
});

it('lists and counts what a read of each actor shows, after random operations', async () => {
  const lightOf = (version: string) =>
    createMachine({
      version,
      initial: 'off',
      on: { END: '.gone', FAIL: '.failing' },
      states: {
        off: { on: { GO: 'on' } },
        on: { initial: 'low', states: { low: { on: { GO: 'high' } }, high: { on: { GO: 'low' } } } },
        failing: { after: { 0: { actions: () => JSON.parse('{') } } },
        gone: { type: 'final' },
      },
    });
  const { client, ask, restart } = await ownNodes({ light: lightOf('1') });
  const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  const requests = [
    ...['GO', 'GO', 'GO', 'END', 'FAIL'].map((type) => ['POST', '', { type }] as const),
    ...['/pause', '/resume', '/retry'].map((path) => ['POST', path, {}] as const),
    ...['off', 'on', 'gone'].map((value) => ['POST', '/replace', { value }] as const),
    ['DELETE', '', undefined] as const,
  ];
  const operations = fc.array(fc.tuple(fc.constantFrom(...ids), fc.constantFrom(...requests)), {
    minLength: 10,
  });
  const filters = fc.record({
    state: fc.constantFrom(undefined, 'off', 'on', 'on.high', 'gone', 'o'),
    status: fc.constantFrom(undefined, 'active', 'paused', 'done', 'error'),
    version: fc.constantFrom(undefined, undefined, '1', '2'),
    olderThan: fc.constantFrom(undefined, undefined, 0, '1 day'),
  });
  const readAll = async () => {
    const all = await Promise.all(
      ids.map(async (id) => ({ id, ...(await ask('GET', `/actors/light/${id}`)).body })),
    );
    // A read shows the version after the migration. The list without a filter has the stored one, and uses no index.
    const stored = new Map((await client.actors('light')).map(({ id, version }) => [id, version]));
    return all
      .filter(({ index }) => index !== undefined)
      .map((one) => ({ ...one, version: stored.get(one.id), fields: {} }));
  };
  const property = fc.property(operations, fc.array(filters, { minLength: 6 }), async (some, asked) => {
    await Promise.all(
      some.map(([id, [method, path, body]]) => ask(method, `/actors/light/${id}${path}`, body)),
    );
    let all = await readAll();
    while (all.some(({ value, status }) => value === 'failing' && status === 'active')) all = await readAll();
    for (const filter of [{}, ...asked] as ActorFilter[]) {
      const expected = all.filter(
        ({ value, status, version }) =>
          [value, ...(value.on ? ['on', `on.${value.on}`] : []), undefined].includes(filter.state) &&
          status === (filter.status ?? status) &&
          version === (filter.version ?? version) &&
          filter.olderThan !== '1 day',
      );
      if (filter.olderThan === 0) expected.sort((a, b) => a.since - b.since);
      const given = Object.entries(filter).filter(([, value]) => value !== undefined);
      const list = client.actors('light', Object.fromEntries(given));
      expect(expected).toMatchObject(await list);
      const { count, groups } = await list.count();
      expect(count).toBe(expected.length);
      for (const { count, since, ...summary } of groups) {
        const key = ({ value, status, version }: typeof summary) => JSON.stringify([value, status, version]);
        const members = expected.filter((one) => key(one) === key(summary));
        expect([count, since]).toEqual([members.length, Math.min(...members.map((one) => one.since))]);
      }
    }
  });
  await fc.assert(property, { numRuns: MORE, endOnFailure: true });
  // A later version would retry them at a time of its own.
  await client.actors('light', { state: 'failing' }).delete();
  await restart({ light: lightOf('2') });
  await fc.assert(property, { numRuns: MORE, endOnFailure: true });
});
