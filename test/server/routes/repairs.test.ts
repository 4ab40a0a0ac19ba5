import { setTimeout } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import {
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  createMachine,
  fromCallback,
  fromPromise,
  sendTo,
  setup,
} from 'xstate';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

/** Pause, resume, replace, retry and delete, on real nodes. */

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 50 };
type Call = { src: string; key: string; input: unknown; signal: AbortSignal; resolve(output: unknown): void };

/** A machine whose promises the test settles. */
function fixture(edit: (config: { states: Record<string, object> }) => object = (config) => config) {
  const world = { calls: [] as Call[], listeners: 0, isBroken: false, delayMs: 3_600_000 };
  const service = (src: string) =>
    fromPromise(
      ({ self, input, signal }) =>
        new Promise((resolve) => world.calls.push({ src, key: self.id, input, signal, resolve })),
    );
  const input = ({ context }: { context: { amount: number } }) => context.amount;
  const keep = assign(({ event }) => {
    if (world.isBroken) throw new Error('a planted bug');
    return { receipt: event.output };
  });
  const note = assign(({ context, event }) => ({ notes: [...context.notes, event.text] }));
  const config = {
    context: { amount: 5, notes: [] },
    initial: 'open',
    on: { NOTE: { actions: note } },
    states: {
      open: { on: { PAY: 'charging', WAIT: 'waiting', ALL: 'busy', END: 'closed' } },
      charging: { invoke: { id: 'call', src: 'charge', input, onDone: { target: 'paid', actions: keep } } },
      refunding: { invoke: { id: 'call', src: 'refund', input, onDone: 'closed' } },
      waiting: { after: { delay: 'paid' } },
      busy: {
        type: 'parallel',
        states: {
          timer: { initial: 'set', states: { set: { after: { delay: 'fired' } }, fired: {} } },
          promise: {
            initial: 'asked',
            states: { asked: { invoke: { src: 'charge', onDone: 'got' } }, got: {} },
          },
          callback: { invoke: { src: 'listen' } },
        },
      },
      paid: {
        initial: 'new',
        entry: assign({ hasEntered: true }),
        states: { new: {}, packed: {}, back: { type: 'history' } },
      },
      closed: { type: 'final' },
    },
  };
  const listen = fromCallback(() => {
    world.listeners += 1;
    return () => (world.listeners -= 1);
  });
  const actors = { charge: service('charge'), refund: service('refund'), listen };
  const job = setup({ actors, delays: { delay: () => world.delayMs } }).createMachine(edit(config) as never);
  const call = async (number: number) => {
    await expect.poll(() => world.calls.length, PATIENT).toBeGreaterThan(number);
    return world.calls[number]!;
  };
  return { world, job: job as unknown as AnyStateMachine, call };
}

const sender = createMachine({
  on: {
    TELL: {
      actions: sendTo(
        ({ system }) => system.get('job/a'),
        ({ event }) => ({ type: 'NOTE', text: (event as AnyEventObject).text }),
      ),
    },
  },
});

describe('pause', () => {
  it('holds timers, promises, callbacks and messages across a failover, until resume continues them all', async () => {
    const { world, job, call } = fixture();
    const { client, restart } = await ownNodes({ job, sender }, 3);
    const actor = client.actor('job', 'a');
    world.delayMs = 1500;
    await actor.send({ type: 'ALL' });
    const first = await call(0);
    const paused = await actor.pause();
    expect(paused.status).toBe('paused');
    await expect.poll(() => [first.signal.aborted, world.listeners], PATIENT).toEqual([true, 0]);
    const started = world.calls.length;
    first.resolve('late');
    await client.actor('sender', 's').send({ type: 'TELL', text: 1 });
    await restart();
    await client.actor('sender', 's').send({ type: 'TELL', text: 2 });
    await expect(actor.send({ type: 'NOTE', text: 0 })).rejects.toThrow('job a is paused; resume it first');
    await setTimeout(Math.max(0, ((await actor.getSnapshot())?.timers[0]?.due ?? 0) + 100 - Date.now()));
    expect(await actor.getSnapshot()).toMatchObject({
      index: paused.index,
      accepts: [],
      context: { notes: [] },
    });
    expect([world.calls.length, world.listeners]).toEqual([started, 0]);

    await actor.resume();
    expect((await call(started)).key).toBe(first.key);
    const finished = () => {
      for (const { resolve } of world.calls) resolve('ok');
      return actor.getSnapshot();
    };
    const value = { busy: { timer: 'fired', promise: 'got' } };
    await expect.poll(finished, PATIENT).toMatchObject({ value, context: { notes: [1, 2] } });
    await expect.poll(() => world.listeners, PATIENT).toBe(1);
    const messages = (await actor.history()).filter(({ cause }) => cause === 'message');
    expect(messages.map(({ from, event }) => [from, event.text])).toEqual([
      ['sender/s', 1],
      ['sender/s', 2],
    ]);
  });

  it('leaves one attempt running and loses no message, however pauses and resumes interleave', async () => {
    const { world, job } = fixture();
    const { client, ask } = await ownNodes({ job, sender }, 1, { maxPromises: 2 });
    const actor = client.actor('job', 'a');
    await actor.send({ type: 'ALL' });
    const texts = Array.from({ length: 30 }, (_, text) => text);
    const telling = client.actor('sender', 's');
    await Promise.all(
      texts.flatMap((text) => [
        telling.send({ type: 'TELL', text }),
        setTimeout(3 * text).then(() => ask('POST', `/actors/job/a/${text % 2 ? 'resume' : 'pause'}`, {})),
      ]),
    );
    await actor.resume();
    const running = () => [world.calls.filter(({ signal }) => !signal.aborted).length, world.listeners];
    await expect.poll(async () => (await actor.getSnapshot())?.context.notes, PATIENT).toEqual(texts);
    await expect.poll(running, PATIENT).toEqual([1, 1]);
    expect(new Set(world.calls.map(({ key }) => key)).size).toBe(1);
  });
});

describe('replace', () => {
  it('works from every status, starts timers and invocations, and runs no action', async () => {
    const { world, job, call } = fixture();
    const { client } = await ownNodes({ job });
    const actor = client.actor('job', 'a');
    await expect(actor.replace({ value: 'open' })).rejects.toMatchObject({ status: 404 });
    await actor.send({ type: 'END' });
    await expect(actor.pause()).rejects.toThrow('job a is done');

    expect(await actor.replace({ value: 'waiting' })).toMatchObject({ status: 'active' });
    const { timers, since } = (await actor.getSnapshot()) ?? {};
    expect(timers).toEqual([
      {
        key: expect.any(String),
        event: expect.stringContaining('waiting'),
        // The delay counts from the moment within the step at which the timer was set.
        due: expect.toSatisfy((due: number) => Math.floor((due - (since ?? 0)) / world.delayMs) === 1),
      },
    ]);
    await actor.replace({ context: { amount: 7 } });
    expect(await actor.getSnapshot()).toMatchObject({ value: 'waiting', timers, since });

    await actor.pause();
    expect(await actor.replace({ value: 'charging' })).toMatchObject({ status: 'paused' });
    expect(await actor.getSnapshot()).toMatchObject({ timers: [], invocations: [{ attempts: 0 }] });
    await actor.replace({ context: { amount: 7 } });
    expect(world.calls).toEqual([]);
    await actor.resume();
    expect((await call(0)).input).toBe(7);
    expect((await actor.getSnapshot())?.invocations).toMatchObject([{ attempts: 1, waiting: false }]);

    world.isBroken = true;
    (await call(0)).resolve('r');
    await expect.poll(() => actor.getSnapshot(), PATIENT).toMatchObject({ status: 'error' });
    await expect(actor.pause()).rejects.toThrow('It is suspended');
    const paid = await actor.replace({ value: 'paid' });
    expect([paid.value, paid.status, paid.context]).toEqual([{ paid: 'new' }, 'active', { amount: 7 }]);
    expect(await actor.getSnapshot()).toMatchObject({ invocations: [], error: undefined, stack: undefined });

    world.delayMs = 1;
    await actor.replace({ value: 'waiting' });
    await expect.poll(() => actor.getSnapshot(), PATIENT).toMatchObject({ context: { hasEntered: true } });
    await actor.pause();
    expect((await actor.replace({ value: 'closed' })).status).toBe('done');
    expect(world.calls).toHaveLength(1);
  });

  it('does not reuse the idempotency key of the exited state for another service', async () => {
    const { job, call } = fixture();
    const { client } = await ownNodes({ job });
    const actor = client.actor('job', 'a');
    await actor.send({ type: 'PAY' });
    const charge = await call(0);
    await actor.replace({ value: 'refunding', context: { amount: 3 } });
    expect((await actor.getSnapshot())?.invocations.map(({ key }) => key)).not.toContain(charge.key);
    expect(await call(1)).toMatchObject({ src: 'refund', input: 3 });
    expect(charge.signal.aborted).toBe(true);
  });

  it('of the context keeps the key and the timer of a state that a migration renames', async () => {
    const calling = { invoke: { src: 'charge' }, after: { delay: 'open' } };
    const open = { on: { PAY: 'one' } };
    const before = fixture((config) => ({ ...config, states: { open, one: calling } }));
    const migrate = { '': ({ context }: { context: object }) => ({ value: 'two', context }) };
    const after = fixture((config) => ({
      ...config,
      version: '1',
      meta: { migrate },
      states: { open: {}, two: calling },
    }));
    const { client, restart } = await ownNodes({ job: before.job });
    const actor = client.actor('job', 'a');
    await actor.send({ type: 'PAY' });
    const { key } = await before.call(0);
    await actor.pause();
    const [{ due } = { due: 0 }] = (await actor.getSnapshot())?.timers ?? [];
    await restart({ job: after.job });
    await actor.replace({ context: { amount: 1 } });
    expect(await actor.getSnapshot()).toMatchObject({
      value: 'two',
      invocations: [{ key }],
      timers: [{ due }],
    });
  });

  it('keeps the priority of parallel regions, whatever the order of the keys', async () => {
    const region = (end: string) => ({ initial: 'a', states: { a: {}, b: {} }, on: { END: end } });
    const open = {
      type: 'parallel',
      states: { payment: region('#m.refunded'), ui: region('#m.closed') },
    } as const;
    const m = createMachine({ id: 'm', initial: 'open', states: { open, refunded: {}, closed: {} } });
    const { client } = await ownNodes({ m });
    for (const [id, value] of Object.entries({ both: { ui: 'b', payment: 'b' }, one: { ui: 'b' } })) {
      const actor = client.actor('m', id);
      await actor.create();
      expect((await actor.replace({ value: { open: value } })).matches({ open: { ui: 'b' } })).toBe(true);
      expect((await actor.send({ type: 'END' })).value).toBe('refunded');
    }
  });

  it('refuses what is no state of the machine, and changes nothing', async () => {
    const { ask } = await ownNodes({ job: fixture().job });
    const { index } = (await ask('PUT', '/actors/job/a', {})).body;
    const refused = async (body: unknown) => [
      body,
      (await ask('POST', '/actors/job/a/replace', body)).status,
    ];
    const malformed = [
      {},
      [],
      { value: 5 },
      { value: null },
      { context: [] },
      { context: null },
      { state: 'paid' },
    ];
    for (const body of malformed) expect(await refused(body)).toEqual([body, 400]);
    const values = [
      ...[
        'nowhere',
        '',
        'toString',
        '#(machine).paid',
        {},
        { paid: 'lost' },
        { paid: 'back' },
        { open: 'deeper' },
      ],
      ...[
        { paid: 5 },
        { paid: null },
        { paid: [] },
        { open: {}, paid: 'new' },
        { paid: { new: {}, packed: {} } },
      ],
    ];
    for (const value of values) expect.soft(await refused({ value })).toEqual([{ value }, 409]);
    expect((await ask('GET', '/actors/job/a')).body).toMatchObject({ index, value: 'open' });
    for (const value of [
      { busy: { timer: 'fired' } },
      { busy: { callback: {} } },
      { paid: 'packed' },
      'busy',
    ])
      expect(await refused({ value })).toEqual([{ value }, 200]);
  });
});

describe('invocation keys', () => {
  it('stay when a step that has failed on the result is retried, and the snapshot explains the failure', async () => {
    const { world, job, call } = fixture();
    const { client, restart } = await ownNodes({ job });
    const actor = client.actor('job', 'a');
    await actor.send({ type: 'PAY' });
    world.isBroken = true;
    const { key } = await call(0);
    for (const attempt of [0, 1]) {
      (await call(attempt)).resolve('r');
      await expect
        .poll(() => actor.getSnapshot(), PATIENT)
        .toMatchObject({
          value: 'charging',
          error: expect.stringContaining('a planted bug'),
          stack: expect.stringContaining('repairs.test.ts'),
          invocations: [{ id: 'call', src: 'charge', kind: 'promise', key, attempts: attempt + 1 }],
        });
      if (attempt === 1) await restart();
      await actor.retry();
    }
    world.isBroken = false;
    (await call(2)).resolve('r');
    await expect.poll(() => actor.getSnapshot(), PATIENT).toMatchObject({ context: { receipt: 'r' } });
    expect(world.calls.map((one) => one.key)).toEqual([key, key, key]);
    const causes = (await actor.history()).map(({ cause }) => cause);
    expect(causes).toEqual(['send', 'invocation', 'retry', 'invocation', 'retry', 'invocation']);
  });

  it('are not reused after a deletion, also across a restart, and a late result reaches no new actor', async () => {
    const { world, job, call } = fixture();
    const { client, restart } = await ownNodes({ job });
    const actor = client.actor('job', 'a');
    for (const round of [0, 1, 2]) {
      await actor.delete();
      if (round === 1) await restart();
      await actor.send({ type: 'PAY' });
      await call(round);
    }
    for (const [round, { resolve }] of world.calls.entries()) resolve(round);
    await expect.poll(() => actor.getSnapshot(), PATIENT).toMatchObject({ context: { receipt: 2 } });
    expect(new Set(world.calls.map(({ key }) => key)).size).toBe(3);
  });
});

it('deletes only finished actors after their retention, also if a deploy sets it later', async () => {
  const { client, restart } = await ownNodes({ job: fixture().job });
  const ids = Array.from({ length: 250 }, (_, id) => `done-${id}`);
  await Promise.all([...ids, 'revived'].map((id) => client.actor('job', id).send({ type: 'END' })));
  await client.actor('job', 'revived').replace({ value: 'open' });
  await client.actor('job', 'paused').create();
  await client.actor('job', 'paused').pause();
  const retaining = (retention: number | string) =>
    fixture((config) => ({ ...config, meta: { retention } })).job;
  await restart({ job: retaining(1), kept: retaining('1 day') });
  await client.actor('kept', 'a').send({ type: 'END' });
  await client.actor('job', 'late').send({ type: 'END' });
  const left = async () => (await client.actors('job')).map(({ id }) => id);
  await expect.poll(left, PATIENT).toEqual(['paused', 'revived']);
  expect((await client.actors('kept').count()).count).toBe(1);
  await expect(client.actor('job', 'late').history()).rejects.toMatchObject({ status: 404 });
});

it('changes all that match a filter, page by page, and reports those that refuse', async () => {
  const { client, ask } = await ownNodes({ job: fixture().job });
  const ids = Array.from({ length: 230 }, (_, id) => `j${id}`);
  await Promise.all(
    ids.map((id, position) => client.actor('job', id).send({ type: position < 3 ? 'END' : 'WAIT' })),
  );
  const all = client.actors('job');
  await expect(all.delete()).rejects.toThrow('400 this would delete every job');
  expect(() => client.actors('job', { staus: 'done' } as never)).toThrow('no option "staus"');
  const progress: number[] = [];
  const { changed, refused } = await all.pause({
    all: true,
    onProgress: (soFar) => progress.push(soFar.changed),
  });
  expect([changed, progress, refused.map(({ id }) => id)]).toEqual([227, [197, 227], ['j0', 'j1', 'j2']]);
  expect(await client.actors('job', { status: 'paused', limit: 201 }).resume()).toEqual({
    changed: 201,
    refused: [],
  });
  expect(
    (await client.actors('job', { status: 'active', olderThan: 1 }).replace({ value: 'open' })).changed,
  ).toBe(201);
  expect((await client.actors('job', { state: 'open' }).delete()).changed).toBe(201);
  expect((await all.count()).count).toBe(29);

  // A repeated request must not undo what has happened since.
  const again = () =>
    ask('POST', '/actors/job?all=true', { action: 'replace', value: 'open' }, { 'idempotency-key': 'k' });
  await again();
  await client.actor('job', 'j0').send({ type: 'WAIT' });
  expect((await again()).body).toMatchObject({ changed: 29, next: null });
  expect((await client.actor('job', 'j0').getSnapshot())?.value).toBe('waiting');
  for (const body of [{}, { type: 'PAY' }, { action: 'pause', value: 'open' }, { action: 'replace' }])
    expect((await ask('POST', '/actors/job?state=open', body)).status).toBe(400);
});

describe('fire', () => {
  it('fires a timer before it is due, once, also through a follower', async () => {
    const { job } = fixture();
    const { ask, urls } = await ownNodes({ job }, 3);
    const { leader } = (await ask('GET', '/members')).body;
    const fire = async (body: object, headers = {}) => {
      const request = { method: 'POST', body: JSON.stringify(body), headers };
      const answer = await fetch(`${urls[leader === 'n1' ? 2 : 1]}/actors/job/a/fire`, request);
      return [answer.status, await answer.json()];
    };
    expect(await fire({})).toMatchObject([404, {}]);
    await ask('POST', '/actors/job/a', { type: 'WAIT' });
    const [{ key, event }] = (await ask('GET', '/actors/job/a')).body.timers;
    expect(await fire({ timer: 5 })).toMatchObject([400, {}]);
    expect(await fire({ timer: 'other' })).toMatchObject([
      409,
      { text: expect.stringContaining('no such timer') },
    ]);
    await ask('POST', '/actors/job/a/pause', {});
    expect(await fire({})).toMatchObject([409, { text: 'job a is paused; resume it first' }]);
    await ask('POST', '/actors/job/a/resume', {});
    const first = await fire({ timer: key }, { 'idempotency-key': 'k' });
    expect(first).toMatchObject([200, { value: { paid: 'new' }, context: { hasEntered: true } }]);
    expect(await fire({ timer: key }, { 'idempotency-key': 'k' })).toEqual(first);
    expect(await fire({ timer: key })).toMatchObject([409, {}]);
    const { items } = (await ask('GET', '/actors/job/a/history')).body;
    expect(items.at(-1)).toMatchObject({ cause: 'fire', event: { type: event } });
  });
});
