import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import type { Json } from '../../../machines/util/json.ts';
import { RICH_JSON } from '../../../src/client/wire/rich-json.ts';
import type { Migrate } from '../../../src/server/actors/model/migration.ts';
import { countsOf } from '../../../src/server/console/counts.ts';
import { changesOf, pathText, testOf } from '../../../src/server/console/history.ts';
import { actorLink, listLink, placeOf } from '../../../src/server/console/places.ts';
import type { SentStep } from '../../../src/server/console/responses.ts';
import { replayHistory } from '../../../src/server/testing/scenario/replay-history.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';
import { runTest } from './downloaded-test.ts';
import { parcelFixture } from './parcel.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 10 };

it('makes tests that replay a history without its invocations, and fail where the machine differs', async () => {
  const { world, parcel } = parcelFixture();
  const { ask, client } = await ownNodes({ parcel });
  const id = "*/ ');\nthrow 1 //";
  const path = `/actors/parcel/${encodeURIComponent(id)}`;
  const actor = async () => (await ask('GET', path)).body;
  const steps = async (): Promise<SentStep[]> =>
    (await ask('GET', `${path}/history`, undefined, { accept: RICH_JSON })).body.items;
  const test = async (skipped = 0) =>
    testOf({
      type: 'parcel',
      id,
      files: [],
      timeZone: 'UTC',
      steps: (await steps()).slice(skipped),
      isTruncated: skipped > 0,
      version: null,
      actor: await actor(),
    });

  world.isBroken = true;
  await ask('PUT', path, {});
  await ask('POST', path, { type: 'NOTE', text: '`\\\u2028' });
  await ask('POST', path, { type: 'BOOK' });
  await expect.poll(actor, PATIENT).toMatchObject({ status: 'error' });
  const failed = await test();
  expect(() => runTest(failed, { parcel })).toThrow('a planted bug');
  world.isBroken = false;
  runTest(failed, { parcel });

  await ask('POST', `${path}/retry`, {});
  await expect.poll(actor, PATIENT).toMatchObject({ children: [{ id: 'courier', value: 'driving' }] });
  for (const repair of ['pause', 'resume', 'fire']) await ask('POST', `${path}/${repair}`, {});
  await ask('POST', `${path}/replace`, { context: { notes: [], code: 'x' } });
  await client.actor('parcel', id).fire();
  expect((await steps()).map(({ value }) => value).slice(-3)).toEqual(['lost', 'lost', 'closed']);
  const { calls } = world;
  const whole = await test();
  runTest(whole, { parcel });
  // The history begins within a state whose timer, or whose promise, has started before.
  runTest(await test((await steps()).length - 2), { parcel });
  runTest(await test(2), { parcel });
  expect(world.calls).toBe(calls);
  expect(() => runTest(whole.replace('value: "lost"', 'value: "new"'), { parcel })).toThrow('expected');
  expect(() => runTest(whole, {})).toThrow('there is no machine "parcel"');
});

it('makes tests that begin with the latest migration, wherever it is in the history', async () => {
  const build = (version: number) =>
    createMachine({
      id: 'parcel',
      ...(version > 0 && { version: String(version) }),
      meta:
        version > 0
          ? { migrate: Object.fromEntries(['', '1'].slice(0, version).map((from) => [from, migrate])) }
          : {},
      context: { count: 0, migrations: 0 },
      initial: `open${version}`,
      states: {
        [`open${version}`]: {
          after: { 86400000: 'closed' },
          on: {
            ADD: { actions: assign({ count: ({ context }) => context.count + 1 + version }) },
            END: 'closed',
          },
        },
        closed: { type: 'final' },
      },
    });
  const migrate: Migrate = ({ value, context, version }) => ({
    value: value === 'closed' ? value : `open${Number(version) + 1}`,
    context: { ...context, migrations: context.migrations + 1 },
  });
  const { ask, restart } = await ownNodes({ parcel: build(0) });
  const act = (id: string, move: string) =>
    /^[A-Z]/.test(move)
      ? ask('POST', `/actors/parcel/${id}`, { type: move })
      : ask('POST', `/actors/parcel/${id}/${move}`, {});
  // The moves under each of the three versions.
  const lives = [
    'ADD//',
    'ADD/ADD/',
    'ADD//ADD ADD',
    'ADD/ADD/ADD',
    'ADD//migrate ADD',
    'ADD//fire',
    'END//',
    'ADD pause//',
    'ADD pause//resume ADD',
    'ADD//pause',
    '//ADD',
  ];
  for (const version of [0, 1, 2]) {
    if (version > 0) await restart({ parcel: build(version) });
    for (const [id, life] of lives.entries())
      for (const move of life.split('/')[version]!.split(' ').filter(Boolean))
        expect(await act(String(id), move), `${life} ${move}`).toMatchObject({ status: 200 });
  }
  for (const [id, life] of lives.entries()) {
    const read = async (path: string) => (await ask('GET', `/actors/parcel/${id}${path}`)).body;
    const recorded = {
      type: 'parcel',
      id: String(id),
      files: [],
      timeZone: 'UTC',
      version: '2',
      actor: await read(''),
    };
    const { items } = await read('/history');
    for (const skipped of items.keys()) {
      const source = testOf({ ...recorded, steps: items.slice(skipped), isTruncated: skipped > 0 });
      expect(() => runTest(source, { parcel: build(2) }), `${life}\n${source}`).not.toThrow();
      if (skipped === 0 && !/^ADD pause..$|pause$/.test(life))
        expect(() => runTest(source, { parcel: build(0) }), life).toThrow();
    }
  }
});

it('replays every result of a shared save', () => {
  const on = { 'xstate.done.actor.*': { actions: assign({ n: ({ context }) => context.n + 1 }) } };
  const parcel = createMachine({ id: 'parcel', context: { n: 0 }, on } as never);
  const result = { time: 0, cause: 'invocation', event: { type: 'xstate.done.actor.a' }, value: {} };
  const steps = [
    { ...result, context: { n: 0 }, earlierEvents: [result.event] },
    { ...result, context: { n: 2 }, earlierEvents: [result.event] },
    { ...result, context: { n: 3 } },
  ] as never;
  const source = testOf({
    type: 'parcel',
    id: 'a',
    files: [],
    timeZone: 'UTC',
    steps,
    isTruncated: true,
    version: null,
    actor: {} as never,
  });
  expect(source).toContain('n: 3');
  runTest(source, { parcel });
});

it('replays a step at its time', () => {
  const clock = createMachine({ id: 'clock', context: () => ({ at: new Date() }) });
  const created = { time: 5, cause: 'create', event: { type: 'xstate.init' } };
  expect(replayHistory({ clock }, 'clock', 'a').step(created).context).toEqual({ at: new Date(5).toJSON() });
});

it('finds the innermost changes of a context', () => {
  const texts = (before: Json, after: Json) =>
    changesOf(before, after).map((one) => `${pathText(one.path)} ${one.before} ${one.after}`);
  expect(texts({ a: [{ b: 1 }], c: 1 }, { a: [{ b: 2 }], constructor: 1 })).toEqual([
    'a[0].b 1 2',
    'c 1 undefined',
    'constructor undefined 1',
  ]);
  expect(texts([1, 2, 3, 4], [1, 3, 4])).toEqual(['[1] 2 undefined']);
  expect(texts({ m: { $Map: [['a', 1]] } }, { m: { $Map: [['a', 2]] } })).toEqual(['m[0][1] 1 2']);
  expect(texts(null, 5)).toEqual(['context null 5']);
});

it('counts an actor in all its states, and only an active one as waiting', () => {
  const group = { version: null, status: 'active', since: 9 } as const;
  const counts = countsOf([
    { ...group, value: { a: { x: 'on', y: 'off' } }, count: 2, retrying: true },
    { ...group, value: { a: { x: 'on', y: 'on' } }, count: 3, status: 'error', since: 1 },
    { ...group, value: 'end', count: 7, status: 'done', since: 2 },
  ]);
  expect(counts.get('')).toEqual({ total: 12, suspended: 3, retrying: 2, paused: 0, done: 7, oldestMs: 9 });
  expect(['a', 'a.x.on', 'a.y.on'].map((path) => counts.get(path)?.total)).toEqual([5, 5, 3]);
});

it('has a URL for every type, id and state', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'a/?#%&=+ .ä\n'), minLength: 1 });
  await fc.assert(
    fc.property(text, text, (type, id) => {
      expect(placeOf(actorLink(type, id))).toEqual({ screen: 'actor', type, id });
      expect(placeOf(listLink(type, { state: id }))).toEqual({ screen: 'list', type, filter: { state: id } });
    }),
  );
  expect(placeOf('#/actors/file/a/b%')).toEqual({ screen: 'actor', type: 'file', id: 'a/b%' });
});
