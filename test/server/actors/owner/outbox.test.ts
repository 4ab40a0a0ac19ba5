import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  createMachine,
  enqueueActions,
  raise,
} from 'xstate';
import { knowsEvent } from '../../../../src/server/actors/model/actor-types.ts';
import { Outbox } from '../../../../src/server/actors/owner/outbox.ts';
import { formatName } from '../../../../src/server/actors/step/refusals.ts';
import type { MessageQuery, OutboxMessage } from '../../../../src/server/wire/actor-changes.ts';
import { MORE } from '../../../support/more.ts';
import { MemoryOwner } from '../memory-owner.ts';

const range = (count: number) => Array.from({ length: count }, (_, position) => position);

/** Sends the `events` of TELL to `to`, a name or a ref. */
const teller = createMachine({
  id: 'teller',
  on: {
    TELL: {
      actions: enqueueActions(({ enqueue, system, event }) => {
        const { to, events } = event as AnyEventObject;
        for (const one of events) enqueue.sendTo(typeof to === 'string' ? system.get(to) : to, one);
      }),
    },
  },
});
const hear = assign({
  heard: ({ context, event }: { context: { heard: unknown[] }; event: AnyEventObject }) => [
    ...context.heard,
    event.n ?? event.type,
  ],
});
const inbox = (types: readonly string[], config: object = {}) =>
  createMachine({
    id: 'inbox',
    context: { heard: [] },
    initial: 'open',
    states: {
      open: { on: { ...Object.fromEntries(types.map((type) => [type, { actions: hear }])), END: 'ended' } },
      other: { on: { ELSEWHERE: { actions: hear } } },
      ended: { type: 'final' },
    },
    ...config,
  } as never) as unknown as AnyStateMachine;

const tell = (owner: MemoryOwner, ...types: string[]) =>
  owner.send('teller/a', { type: 'TELL', to: 'inbox/a', events: types.map((type) => ({ type })) });
const heard = (owner: MemoryOwner, name = 'inbox/a') =>
  (owner.readActor(name)?.context as { heard: unknown[] } | undefined)?.heard;
const kept = (owner: MemoryOwner) => [...owner.outbox.values()].filter((one) => one.isDeadLetter).length;
const ignored = (owner: MemoryOwner) =>
  owner.committed.map(({ step }) => JSON.parse(step?.cause ?? '{}')).filter((step) => step.ignored);

it.each([
  ['A', true],
  ['deep', true],
  ['forbidden', true],
  ['a', true],
  ['a.b.c', true],
  ['ab', false],
  ['A.b', false],
  ['CHILD', false],
])('whether a machine knows the event %s: %s', (type, isKnown) => {
  const machine = createMachine({
    on: { A: { actions: 'a' }, forbidden: undefined },
    invoke: { src: createMachine({ on: { CHILD: {} } }) },
    initial: 'first',
    states: { first: {}, second: { initial: 'inner', states: { inner: { on: { deep: {}, 'a.*': {} } } } } },
  });
  expect([knowsEvent(machine, type), knowsEvent(createMachine({ on: { '*': {} } }), type)]).toEqual([
    isKnown,
    true,
  ]);
});

describe('an event that the machine does not know', () => {
  it('blocks nothing, is logged once, and arrives once and in order under code that knows it', async () => {
    const owner = new MemoryOwner([teller, inbox(['OLD'])]);
    await tell(owner, 'OLD', 'B', 'A', 'B', 'NEVER', 'OLD');
    expect([heard(owner), kept(owner), owner.notices.length]).toEqual([['OLD', 'OLD'], 4, 3]);
    expect(owner.notices[0]).toMatch(/^inbox a keeps an event from teller a .* does not know B\./);
    // The first new owner counts one attempt of each dead letter.
    await owner.failover();
    const writes = owner.committed.length;
    await owner.failover();
    expect(owner.committed).toHaveLength(writes);
    await owner.failover(teller, inbox(['A', 'B']));
    await owner.failover();
    expect([heard(owner), kept(owner)]).toEqual([['OLD', 'OLD', 'B', 'A', 'B'], 1]);
  });

  it("does not create its receiver, and is kept while the code lacks the receiver's type", async () => {
    const owner = new MemoryOwner([teller, inbox(['OLD'])]);
    await tell(owner, 'NEW');
    await owner.failover(teller);
    expect([owner.rows.has('inbox/a'), kept(owner)]).toEqual([false, 1]);
    await owner.failover(teller, inbox(['NEW']));
    expect([heard(owner), owner.outbox.size]).toEqual([['NEW'], 0]);
  });

  it("is checked against the child's machine if it is addressed to a child", async () => {
    const parent = (...types: string[]) =>
      inbox(['NEW'], {
        invoke: {
          src: createMachine({
            entry: ({ system, self }) =>
              system.get('teller/a').send({ type: 'TELL', to: self, events: [{ type: 'NEW' }] }),
            on: Object.fromEntries(
              types.map((type) => [
                type,
                { actions: enqueueActions(({ enqueue }) => enqueue.sendParent({ type })) },
              ]),
            ),
          }),
        },
      });
    const owner = new MemoryOwner([teller, parent()]);
    await owner.create('inbox/a');
    expect([heard(owner), kept(owner)]).toEqual([[], 1]);
    await owner.failover(teller, parent('NEW'));
    expect([heard(owner), kept(owner)]).toEqual([['NEW'], 0]);
  });

  it('is also one that carries an instance of a class that the code lacks', async () => {
    class Money {}
    const withClass = inbox(['PAY', 'OLD'], { meta: { classes: { Money } } });
    const owner = new MemoryOwner([teller, withClass]);
    await owner.create('inbox/a');
    await owner.ask('inbox/a', { type: 'pause' });
    const events = [{ type: 'PAY', amount: new Money() }, { type: 'OLD' }];
    await owner.send('teller/a', { type: 'TELL', to: 'inbox/a', events });
    await owner.failover(teller, inbox(['PAY', 'OLD']));
    await owner.ask('inbox/a', { type: 'resume' });
    expect([heard(owner), kept(owner)]).toEqual([['OLD'], 1]);
    await owner.failover(teller, withClass);
    expect(heard(owner)).toEqual(['OLD', 'PAY']);
  });

  it("can be an actor's own delayed event that falls due after a rollback", async () => {
    const later = inbox(['NEW'], { entry: raise({ type: 'NEW' }, { delay: 100 }) });
    const owner = new MemoryOwner([later]);
    await owner.create('inbox/a');
    await owner.failover(inbox(['OLD']));
    await owner.advance(100);
    expect([heard(owner), kept(owner)]).toEqual([[], 1]);
    await owner.failover(later);
    expect([heard(owner), owner.outbox.size]).toEqual([['NEW'], 0]);
  });

  it.each(['discard', 'remove'])('is dropped when an operator sends "%s"', async (type) => {
    const owner = new MemoryOwner([teller, inbox(['OLD'])]);
    await tell(owner, 'OLD', 'NEW');
    await owner.ask('inbox/a', { type });
    expect(owner.notices.slice(1)).toEqual(
      type === 'remove' ? ['inbox a is deleted with 1 dead letter'] : [],
    );
    await tell(owner, 'NEWER');
    await owner.failover(teller, inbox(['NEW', 'NEWER']));
    expect(heard(owner)).toEqual(type === 'discard' ? ['OLD', 'NEWER'] : ['NEWER']);
  });
});

it('a known event that the state ignores is recorded in the history, even after the actor has finished', async () => {
  const owner = new MemoryOwner([teller, inbox(['OLD'])]);
  await tell(owner, 'ELSEWHERE', 'OLD', 'END', 'OLD', 'NEW');
  expect(ignored(owner)).toMatchObject([
    { from: 'teller/a', event: { type: 'ELSEWHERE' } },
    { from: 'teller/a', event: { type: 'OLD' } },
  ]);
  expect([owner.readActor('inbox/a'), kept(owner)]).toMatchObject([
    { status: 'done', context: { heard: ['OLD'] } },
    1,
  ]);
});

it('no event vanishes or arrives twice, whatever deploys, crashes and pauses come between', async () => {
  const TYPES = ['A', 'B', 'C'];
  const receiver = fc.constantFrom('inbox/a', 'inbox/a/b');
  const action = fc.oneof(
    fc.record({ to: receiver, types: fc.array(fc.constantFrom(...TYPES), { maxLength: 4 }) }),
    fc.record({ to: receiver, repair: fc.constantFrom('pause', 'resume') }),
    fc.record({ deploy: fc.subarray(TYPES) }),
  );
  const actions = fc.array(fc.tuple(action, fc.nat(8)), { minLength: 8, maxLength: 25 });
  const property = fc.property(actions, async (all) => {
    const owner = new MemoryOwner([teller, inbox(['A'])]);
    const typeOf: string[] = [];
    for (const [one, ms] of all) {
      if ('deploy' in one) owner.crash(teller, inbox(one.deploy));
      else if ('repair' in one) owner.begin(one.to, { type: one.repair });
      else {
        const events = one.types.map((type) => ({ type, n: typeOf.push(type) - 1 }));
        owner.begin('teller/a', {
          type: 'send',
          event: JSON.stringify({ type: 'TELL', to: one.to, events }),
        });
      }
      await owner.run(ms);
    }
    await owner.failover(teller, inbox(TYPES));
    for (const name of ['inbox/a', 'inbox/a/b']) {
      // Five crashes within one step count as its fault. If that step would create the receiver, an operator must.
      const isBlamed = owner.notices.some((text) => text.startsWith(`${formatName(name)} fails on`));
      if (isBlamed && !owner.rows.has(name)) {
        await owner.create(name);
        await owner.settle();
      }
      await owner.ask(name, { type: 'resume' });
      const messages = owner.committed.flatMap(({ sent = [] }) => sent.filter(({ to }) => to === name));
      const sent = messages.map(({ event }) => JSON.parse(event).n as number);
      // Events of one type also keep their order.
      const byType = (numbers: number[]) => TYPES.map((type) => numbers.filter((n) => typeOf[n] === type));
      expect(byType((heard(owner, name) ?? []) as number[])).toEqual(byType(sent));
    }
    expect(owner.outbox.size).toBe(0);
  });
  const crashes = [7, 8, 0, 0, 3].map((ms) => [{ deploy: [] }, ms]);
  const nothing = { to: 'inbox/a', types: [] };
  const crashLoop = [
    [{ to: 'inbox/a', types: ['A'] }, 2],
    ...crashes,
    [nothing, 6],
    [{ deploy: [] }, 0],
    [{ deploy: [] }, 6],
    [nothing, 3],
  ];
  await fc.assert(property, { numRuns: 40 * MORE + 1, examples: [[crashLoop as never]] });
});

it('the senders of a full mailbox wait, and lose nothing', async () => {
  const forward = (type: string) => ({
    actions: enqueueActions(({ enqueue, system }) => enqueue.sendTo(system.get('inbox/a'), { type })),
  });
  const relay = createMachine({ id: 'relay', on: { PASS: forward('PASSED') } });
  const clock = createMachine({ id: 'clock', after: { 10: forward('TIMED') } });
  const owner = new MemoryOwner([teller, relay, clock, inbox(['PASSED', 'TIMED', 'TOLD'])]);
  await owner.create('inbox/a');
  await owner.ask('inbox/a', { type: 'pause' });
  // A gigabyte waits, and takes no memory because all messages share one text.
  const event = JSON.stringify({ type: 'TOLD', n: 'x'.repeat(1_000_000) });
  for (const id of range(1000))
    owner.outbox.set(`${id}`, { id: `${id}`, from: 'a/a', to: 'inbox/a', sentMs: 0, event });
  await owner.failover();
  await owner.send('teller/a', { type: 'TELL', to: 'relay/a', events: [{ type: 'PASS' }, { type: 'PASS' }] });
  for (const name of ['clock/a', 'clock/b']) await owner.create(name);
  await owner.advance(10);
  expect(await tell(owner, 'TOLD')).toMatchObject({
    code: 11,
    text: expect.stringContaining('wait for inbox a'),
  });
  expect(await owner.ask('clock/b', { type: 'pause' })).toMatchObject({ status: 'paused' });
  expect([heard(owner), owner.notices]).toEqual([[], [expect.stringContaining('wait for inbox a')]]);
  await owner.ask('inbox/a', { type: 'remove' });
  await owner.settle();
  expect(heard(owner)?.toSorted()).toEqual(['PASSED', 'PASSED', 'TIMED']);
  await owner.ask('clock/b', { type: 'resume' });
  expect(heard(owner)).toHaveLength(4);
});

describe('the outbox', () => {
  /** An outbox on a store that has `count` messages of this size for each receiver. */
  function flooded(receivers: number, count: number, size: number) {
    const event = 'x'.repeat(size);
    const delivered: OutboxMessage[] = [];
    const readMessages = ({ to, limit, characters }: MessageQuery, done: (all: OutboxMessage[]) => void) =>
      done(
        range(Math.min(limit, Math.ceil(characters / size))).map((id) => ({
          id: `${id}`,
          from: 'a/a',
          to,
          sentMs: 0,
          event,
        })),
      );
    const outbox = new Outbox(
      { readMessages },
      {
        deliver: (one) => delivered.push(one) > 0,
        notify() {},
        setMessageFlow() {},
        releaseTimer() {},
        awaitsCreation: () => false,
        create() {},
      },
    );
    const add = (to: string, waiting: number) =>
      outbox.add([{ to, sender: `${to.slice(2)}/a`, waiting, characters: waiting * size, deadLetters: 0 }]);
    for (const id of range(receivers)) add(`b/${id}`, count);
    return { outbox, delivered, add };
  }

  it.each([
    [1, 50_000, 10, 256],
    [1, 2000, 100_000, 10],
    [10_000, 100, 10, 4096],
    [1000, 100, 100_000, 160],
  ])('with %i receivers of %i events of %i characters, has %i in memory', (receivers, count, size, most) => {
    expect(flooded(receivers, count, size).delivered).toHaveLength(most);
  });

  it('serves another receiver at once while thirty are flooded', () => {
    const { delivered, add } = flooded(30, 50_000, 10);
    add('c/quiet', 1);
    expect(delivered.at(-1)?.to).toBe('c/quiet');
  });

  it('reassigns the capacity of receivers that hold back their messages to other receivers', () => {
    const { outbox, delivered } = flooded(1000, 100, 100_000);
    for (const message of delivered) {
      const cause = { type: 'message', message } as const;
      outbox.settle(message.to, cause, { kind: 'held' });
      outbox.finish(message.to, cause);
    }
    expect([new Set(delivered.map(({ to }) => to)).size, outbox.counts.waiting]).toEqual([1000, 100_000]);
  });

  it.each([
    [99_999, 10, false],
    [100_000, 10, true],
    [10_000, 100_000, true],
  ])('is full with %i events of %i characters: %s', (count, size, isFull) => {
    expect(flooded(1, count, size).outbox.full).toEqual(isFull ? ['b/0'] : []);
  });
});
