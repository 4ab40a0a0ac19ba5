import { randomInt, randomUUID } from 'node:crypto';
import { expect, it } from 'vitest';
import {
  assign,
  createMachine,
  enqueueActions,
  forwardTo,
  fromPromise,
  type MachineContext,
  raise,
  sendParent,
  spawnChild,
} from 'xstate';
import { RICH_JSON } from '../../../src/client/wire/rich-json.ts';
import { replayHistory } from '../../../src/main/testing.ts';
import { testOf } from '../../../src/server/console/history.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';
import { runTest } from './downloaded-test.ts';

ignoreStalls();

/** Reads the wall clock in three ways, a few real milliseconds after the start of the step. */
function readSlowly() {
  for (const endMs = performance.now() + 3; performance.now() < endMs;);
  return { at: new Date(), ms: Date.now(), instant: Temporal.Now.instant().epochMilliseconds };
}

function createParcel(price: number) {
  const weigh = fromPromise(async () => {
    const fromMs = Date.now();
    await new Promise((resolve) => setTimeout(resolve, 5));
    return Date.now() > fromMs;
  });
  return createMachine({
    id: 'parcel',
    context: () => ({
      id: randomUUID(),
      items: {},
      total: 0,
      code: 0,
      hasTimePassed: false,
      ...readSlowly(),
    }),
    initial: 'open',
    states: {
      open: {
        on: {
          ADD: {
            actions: assign(({ context }) => ({
              items: { ...context.items, [crypto.randomUUID()]: Math.random() },
              total: context.total + price,
              code: Math.floor(Math.random() * 1e6),
              ...readSlowly(),
            })),
          },
          CONFIRM: { guard: ({ context, event }) => event.id === context.id, target: 'routing' },
        },
      },
      routing: { always: [{ guard: () => Math.random() < 0.5, target: 'road' }, 'rail'] },
      road: { on: { WEIGH: 'weighing' } },
      rail: { on: { WEIGH: 'weighing' } },
      weighing: {
        entry: enqueueActions(({ enqueue }) => {
          const job = randomUUID();
          enqueue.assign({ job } as never);
          enqueue.spawnChild('weigh', { id: job } as never);
        }),
        on: {
          'xstate.done.actor.*': {
            target: 'weighed',
            actions: assign({ hasTimePassed: ({ event }) => event.output }),
          },
        },
      },
      weighed: {},
    },
  }).provide({ actors: { weigh } });
}

it('downloads a test that replays timestamps, random ids and a random branch', async () => {
  const parcel = createParcel(5);
  const { ask } = await ownNodes({ parcel });
  const path = '/actors/parcel/p';
  const actor = async () => (await ask('GET', path)).body;
  for (let count = 0; count < 3; count += 1) await ask('POST', path, { type: 'ADD' });
  await ask('POST', path, { type: 'CONFIRM', id: (await actor()).context.id });
  await ask('POST', path, { type: 'WEIGH' });
  // A promise keeps the real clock.
  await expect.poll(actor, { timeout: 60_000 }).toMatchObject({ context: { hasTimePassed: true } });

  const steps = (await ask('GET', `${path}/history`, undefined, { accept: RICH_JSON })).body.items;
  for (const { time, context } of steps.slice(0, 3))
    expect([Date.parse(context.at), context.ms, context.instant]).toEqual([time, time, time]);
  const recorded = {
    type: 'parcel',
    id: 'p',
    files: [],
    timeZone: 'UTC',
    steps,
    isTruncated: false,
    version: null,
  };
  const test = testOf({ ...recorded, actor: await actor() });
  runTest(test, { parcel });
  // A value that is not random is still compared.
  expect(() => runTest(test, { parcel: createParcel(6) })).toThrow('to deeply equal');
});

it('replays random values that equal a counter, or the name of a state', () => {
  const shuffle = <T>(items: T[]) => items.sort(() => Math.random() - 0.5);
  const deal = assign({
    names: () => shuffle(['dealt', 'over', 'active', 'context']),
    cards: () => shuffle([0, 1, 2, 3, 4, 5, 6, 7]),
    coins: () => Array.from({ length: 16 }, () => Math.random() < 0.5),
  });
  const game = createMachine({
    id: 'game',
    context: { since: new Date(0), round: 1, isOpen: true, names: [], cards: [], coins: [] },
    initial: 'new',
    states: {
      new: { on: { DEAL: { target: 'dealt', actions: deal } } },
      dealt: { on: { END: 'over' } },
      over: {},
    },
  } as never);
  const context = {
    since: new Date(0).toJSON(),
    round: 1,
    isOpen: true,
    names: ['over', 'context', 'dealt', 'active'],
    cards: [5, 2, 7, 0, 6, 1, 4, 3],
    coins: [...'1101000110111010'].map((bit) => bit === '1'),
  };
  const actor = replayHistory({ game }, 'game', 'g');
  for (const [type, value] of Object.entries({ DEAL: 'dealt', END: 'over' })) {
    const after = actor.step({ time: 1, cause: 'send', event: { type }, value, context });
    expect(after).toMatchObject({ value, context, status: 'active' });
  }
});

/** Each of these leaves a random value where the history does not show it, and brings it back later. */
function createLocker({ fee = 1, isBroken = false } = {}) {
  const digit = () => Math.floor(Math.random() * 10);
  const mailed: number[] = [];
  const door = createMachine(
    {
      context: ({ input }) => ({
        ...(input as { pin: number; notes: string }),
        ticket: randomUUID(),
        code: randomInt(1e6),
      }),
      entry: [
        spawnChild('mail', {
          id: () => `mail-${randomUUID()}`,
          input: ({ context }: { context: MachineContext }) => context.code,
        }),
      ],
      on: {
        'xstate.done.actor.*': { actions: sendParent({ type: 'MAILED' }) },
        CODE: {
          guard: ({ context, event }) => event.code === context.code,
          actions: sendParent(({ context: { pin, ticket } }) => ({ type: 'OPENED', pin, ticket })),
        },
      },
    },
    { actors: { mail: fromPromise(async ({ input }) => mailed.push(input as number)) } },
  );
  const parcel = createMachine({
    id: 'parcel',
    context: () => ({
      pin: digit(),
      tag: `t${digit()}`,
      round: 3,
      paid: 0,
      ticket: '',
      day: '',
      notes: 'x'.repeat(2100),
    }),
    invoke: { id: 'door', src: door, input: ({ context }) => ({ notes: context.notes, pin: context.pin }) },
    initial: 'mailing',
    states: {
      mailing: { on: { MAILED: 'locked' } },
      locked: {
        on: {
          CODE: { actions: forwardTo('door') },
          OPENED: {
            guard: ({ context, event }) => event.pin === context.pin,
            target: 'open',
            actions: [
              assign({ ticket: ({ event }) => event.ticket, paid: fee }),
              raise(({ context }) => ({ type: 'CLOSE', tag: context.tag, round: context.round }), {
                delay: 3_600_000,
              }),
            ],
          },
        },
      },
      open: {
        on: {
          CLOSE: {
            guard: ({ context, event }) => event.tag === context.tag && event.round === 3,
            target: 'closed',
            actions: assign(() => {
              if (isBroken) throw new Error('the real error');
              return { day: new Date(0).toString() };
            }),
          },
        },
      },
      closed: {},
    },
  });
  return { parcel, mailed };
}

it('downloads a test that follows random values through a child and a delayed event, in any time zone', async () => {
  const { parcel, mailed } = createLocker();
  const { ask } = await ownNodes({ parcel });
  const path = '/actors/parcel/p';
  const actor = async () => (await ask('GET', path)).body;
  await ask('PUT', path, {});
  await expect.poll(actor, { timeout: 60_000 }).toMatchObject({ value: 'locked' });
  await ask('POST', path, { type: 'CODE', code: mailed[0] });
  expect((await ask('POST', `${path}/fire`, {})).body.value).toBe('closed');

  const steps = (await ask('GET', `${path}/history`, undefined, { accept: RICH_JSON })).body.items;
  // This is what a node in Tokyo would have stored.
  steps.at(-1).context.day = 'Thu Jan 01 1970 09:00:00 GMT+0900 (Japan Standard Time)';
  const recorded = { type: 'parcel', id: 'p', files: [], steps, isTruncated: false, version: null };
  const test = testOf({ ...recorded, timeZone: 'Asia/Tokyo', actor: await actor() });
  const ownZone = Temporal.Now.timeZoneId();
  runTest(test, { parcel });
  expect(Temporal.Now.timeZoneId()).toBe(ownZone);
  expect(() => runTest(test, createLocker({ isBroken: true }))).toThrow('the real error');
  // The difference has only the field that is wrong.
  const { value, context } = steps.at(-2);
  expect(() => runTest(test, createLocker({ fee: 2 }))).toThrow(
    expect.objectContaining({ actual: { value, context: { ...context, paid: 2 } } }),
  );
});

it('repeats a failure that depends on a random number', () => {
  const roll = () => {
    if (Math.random() < 0.2) throw new Error('unlucky');
  };
  const die = createMachine({ id: 'die', on: { ROLL: { actions: roll } } });
  const failed = { time: 1, cause: 'send', event: { type: 'ROLL' } };
  expect(() => replayHistory({ die }, 'die', 'd').step(failed)).toThrow('unlucky');
});

it('replays an id that a library takes from a pool, without a draw', () => {
  let pooled = 0;
  const user = createMachine({ id: 'user', context: () => ({ id: `id-${pooled++}` }) });
  const created = {
    time: 1,
    cause: 'create',
    event: { type: 'xstate.init' },
    value: {},
    context: { id: 'id-x' },
  };
  expect(replayHistory({ user }, 'user', 'u').step(created).context).toEqual({ id: 'id-x' });
});
