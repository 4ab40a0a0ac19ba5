/**
 * Overdue timers fired before every stored event, however old that was. So an order that was paid in time during an outage
 * was cancelled. Messages had no time, and the simulator's checker did not compare them with timers.
 */
import { expect, it } from 'vitest';
import {
  assign,
  cancel,
  createActor,
  createMachine,
  fromCallback,
  raise,
  SimulatedClock,
  sendTo,
} from 'xstate';
import { Prng } from '../../../src/core/util/prng.ts';
import { MORE } from '../../support/more.ts';
import { MemoryOwner } from '../actors/memory-owner.ts';

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Any = any;

const TIMERS = ['0', '1', '2', '3'];
const teller = createMachine({
  id: 'teller',
  on: {
    TELL: {
      actions: sendTo(
        ({ system }) => system.get('log/a'),
        ({ event }: Any) => event.event,
      ),
    },
  },
});

/** Logs events and timers. An event cancels a timer, so a wrong order also changes which timers fire. */
function createLog(world: { isBroken: boolean; sendBack?(event: { type: string }): void }) {
  const note = assign(({ context, event }) => {
    if (world.isBroken) throw new Error('a bug');
    return { seen: [...context.seen, event.name] };
  });
  const src = fromCallback(({ sendBack }) => {
    world.sendBack = sendBack;
  });
  const arm = (id: string) =>
    raise({ type: 'TIMER', name: `timer ${id}` } as Any, { id, delay: ({ event }: Any) => event.ms[id] });
  return createMachine({
    id: 'log',
    context: { seen: [] },
    invoke: { src },
    on: {
      ARM: { actions: TIMERS.flatMap((id) => [cancel(id), arm(id)]) },
      TIMER: { actions: note },
      EVENT: { actions: [note, cancel(({ event }: Any) => event.cancels)] },
    },
  } as never);
}

const OUTAGES = ['none', 'crash', 'pause', 'suspension', 'slow executor'] as const;

it.each(Array.from({ length: 10 * MORE }, (_, seed) => seed))(
  'events and timers keep the order of stock XState through outages (seed %i)',
  async (seed) => {
    const prng = new Prng(seed);
    const world: Parameters<typeof createLog>[0] = { isBroken: false };
    const owner = new MemoryOwner([teller, createLog(world)]);
    const clock = new SimulatedClock();
    const stock = createActor(createLog({ isBroken: false }), { clock }).start();
    let count = 0;
    const nextEvent = () => {
      const event = { type: 'EVENT', name: `event ${++count}`, cancels: `${prng.below(12)}` };
      stock.send(event);
      return event;
    };
    const pass = (ms: number) => {
      clock.increment(ms);
      owner.wallMs += ms;
    };
    const request = (event: object) => owner.begin('log/a', { type: 'send', event: JSON.stringify(event) });

    for (const outage of OUTAGES) {
      // Events come at multiples of 10 ms, so nothing ties.
      const arm = { type: 'ARM', ms: TIMERS.map((id) => 10 * prng.below(20) + Number(id) + 1) };
      stock.send(arm);
      await owner.send('log/a', arm);
      if (outage === 'pause') await owner.ask('log/a', { type: 'pause' });
      world.isBroken = outage === 'suspension';
      owner.isExecutorHeld = outage === 'slow executor';
      if (world.isBroken && prng.chance(0.5)) world.sendBack?.(nextEvent());
      for (let round = 0; round < 6; round += 1) {
        if (outage === 'crash') {
          // Sometimes there are more messages than the owner loads at a time.
          for (let left = prng.chance(0.05) ? 300 : 1; left > 0; left -= 1) {
            const event = JSON.stringify(nextEvent());
            owner.outbox.set(`${count}`, {
              id: `${count}`,
              from: 'a/a',
              to: 'log/a',
              sentMs: owner.wallMs,
              event,
            });
          }
        } else if (outage === 'slow executor') request(nextEvent());
        else await owner.send('teller/a', { type: 'TELL', event: nextEvent() });
        pass(10 * prng.below(6));
      }
      pass(200);
      world.isBroken = false;
      owner.isExecutorHeld = false;
      if (outage === 'crash') owner.crash();
      if (outage === 'pause') owner.begin('log/a', { type: 'resume' });
      if (outage === 'suspension') owner.begin('log/a', { type: 'retry' });
      // A client's event follows all timers. It has no order with the messages after the last of them.
      request({ type: 'EVENT', name: outage, cancels: '0' });
      await owner.settle();

      const { seen } = (owner.readActor('log/a')?.context ?? {}) as { seen: string[] };
      expect(
        seen.filter((name) => /\d/.test(name)),
        outage,
      ).toEqual(stock.getSnapshot().context.seen);
      expect(seen.indexOf(outage), outage).toBeGreaterThan(
        seen.findLastIndex((name) => name.startsWith('timer')),
      );
    }
  },
);

it('a timer fires after earlier events that become dead letters, and so change nothing', async () => {
  const owner = new MemoryOwner([teller, createLog({ isBroken: false })]);
  await owner.send('log/a', { type: 'ARM', ms: [10, 99, 99, 99] });
  const message = { from: 'a/a', to: 'log/a', sentMs: owner.wallMs, event: '{"type":"UNKNOWN"}' };
  for (let id = 0; id < 600; id += 1) owner.outbox.set(`${id}`, { ...message, id: `${id}` });
  owner.wallMs += 20;
  await owner.failover();
  expect(owner.readActor('log/a')?.context).toEqual({ seen: ['timer 0'] });
});

it('a timer waits for an earlier event that waits for a full mailbox', async () => {
  const waiting = {
    after: { 10: 'late' },
    on: { TELL: { ...(teller.config.on?.TELL as object), target: 'told' } },
  };
  const relay = createMachine({ id: 'relay', initial: 'waiting', states: { waiting, late: {}, told: {} } });
  const owner = new MemoryOwner([relay, createMachine({ id: 'log' })]);
  for (const name of ['log/a', 'relay/a']) await owner.create(name);
  await owner.ask('log/a', { type: 'pause' });
  const message = { from: 'a/a', to: 'log/a', sentMs: owner.wallMs, event: `{"type":"${'x'.repeat(1e6)}"}` };
  for (let id = 0; id < 1000; id += 1) owner.outbox.set(`${id}`, { ...message, id: `${id}` });
  owner.outbox.set('m', {
    ...message,
    id: 'm',
    to: 'relay/a',
    event: '{"type":"TELL","event":{"type":"A"}}',
  });
  await owner.failover();
  await owner.advance(20);
  const responses = owner.begin('relay/a', { type: 'send', event: '{"type":"LATER"}' });
  await owner.settle();
  expect([owner.readActor('relay/a')?.value, responses]).toEqual(['waiting', []]);
  await owner.ask('log/a', { type: 'remove' });
  expect([owner.readActor('relay/a')?.value, responses.length]).toEqual(['told', 1]);
});
