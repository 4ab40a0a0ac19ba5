import { transformSync } from 'esbuild';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import type { Json } from '../../../machines/json.ts';
import { RICH_JSON } from '../../../src/client/wire/rich-json.ts';
import { countsOf } from '../../../src/server/console/counts.ts';
import { changesOf, pathText, testOf } from '../../../src/server/console/history.ts';
import { actorLink, listLink, placeOf } from '../../../src/server/console/places.ts';
import type { SentStep } from '../../../src/server/console/responses.ts';
import { replayHistory } from '../../../src/server/testing/scenario/replay-history.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';
import { parcelFixture } from './parcel.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 10 };

/** Runs the source of a downloaded test. */
function run(source: string, machines: object): void {
  const vitest = { it: (_: string, test: () => void) => test(), expect };
  const modules: Record<string, object> = {
    vitest,
    'actorum/testing': { replayHistory },
    './parcel.ts': machines,
  };
  new Function('require', transformSync(source, { loader: 'ts', format: 'cjs' }).code)(
    (name: string) => modules[name],
  );
}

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
      steps: (await steps()).slice(skipped),
      isTruncated: skipped > 0,
    });

  world.isBroken = true;
  await ask('PUT', path, {});
  await ask('POST', path, { type: 'NOTE', text: '`\\\u2028' });
  await ask('POST', path, { type: 'BOOK' });
  await expect.poll(actor, PATIENT).toMatchObject({ status: 'error' });
  const failed = await test();
  expect(() => run(failed, { parcel })).toThrow('a planted bug');
  world.isBroken = false;
  run(failed, { parcel });

  await ask('POST', `${path}/retry`, {});
  await expect.poll(actor, PATIENT).toMatchObject({ children: [{ id: 'courier', value: 'driving' }] });
  for (const repair of ['pause', 'resume', 'fire']) await ask('POST', `${path}/${repair}`, {});
  await ask('POST', `${path}/replace`, { context: { notes: [], code: 'x' } });
  await client.actor('parcel', id).fire();
  expect((await steps()).map(({ value }) => value).slice(-3)).toEqual(['lost', 'lost', 'closed']);
  const { calls } = world;
  const whole = await test();
  run(whole, { parcel });
  // The history begins within a state whose timer, or whose promise, has started before.
  run(await test((await steps()).length - 2), { parcel });
  run(await test(2), { parcel });
  expect(world.calls).toBe(calls);
  expect(() => run(whole.replace('value: "lost"', 'value: "new"'), { parcel })).toThrow('expected');
  expect(() => run(whole, {})).toThrow('there is no machine "parcel"');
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
  const source = testOf({ type: 'parcel', id: 'a', files: [], steps, isTruncated: true });
  expect(source).toContain('n: 3');
  run(source, { parcel });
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

it('has a URL for every type, id and state', () => {
  const text = fc.string({ unit: fc.constantFrom(...'a/?#%&=+ .ä\n'), minLength: 1 });
  fc.assert(
    fc.property(text, text, (type, id) => {
      expect(placeOf(actorLink(type, id))).toEqual({ screen: 'actor', type, id });
      expect(placeOf(listLink(type, { state: id }))).toEqual({ screen: 'list', type, filter: { state: id } });
    }),
  );
  expect(placeOf('#/actors/file/a/b%')).toEqual({ screen: 'actor', type: 'file', id: 'a/b%' });
});
