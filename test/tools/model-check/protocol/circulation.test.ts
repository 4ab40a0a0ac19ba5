import { expect, it } from 'vitest';
import { type AnyEventObject, createMachine } from 'xstate';
import { handle, protocol, reply } from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/index.ts';
import { TrafficMeter } from '../../../../src/tools/processes/traffic-meter.ts';
import { findFailure } from '../../workloads/campaign.ts';

/** @param style `token`: one message carries all values around the ring. `flood`: a node also forwards what it knows */
function broadcast(style: 'once' | 'flood' | 'token') {
  const node = createMachine({
    types: {} as { events: AnyEventObject },
    context: ({ input }: { input: { id: string; nodes: string[] } }) => ({
      next: input.nodes[(input.nodes.indexOf(input.id) + 1) % input.nodes.length]!,
      isFirst: input.id === input.nodes[0],
      messages: [] as number[],
    }),
    entry: handle(({ context, send }) => {
      if (style === 'token' && context.isFirst) send(context.next, { type: 'gossip', messages: [] });
    }),
    on: {
      broadcast: {
        actions: handle(({ context, event, send, reply }) => {
          reply({ type: 'broadcast_ok' });
          if (style !== 'token') send(context.next, { type: 'gossip', messages: [event.message] });
          return { messages: [...new Set([...context.messages, event.message])].sort() };
        }),
      },
      gossip: {
        actions: handle(({ context, event, send }) => {
          const messages = [...new Set([...context.messages, ...event.messages])].sort();
          if (style !== 'once' || messages.length > context.messages.length)
            send(context.next, { type: 'gossip', messages: style === 'token' ? messages : event.messages });
          return { messages };
        }),
      },
      read: { actions: reply(({ context }) => ({ type: 'read_ok', messages: context.messages })) },
    },
  });
  return protocol({
    node,
    workload: 'broadcast',
    network: { lossy: false, duplicating: false },
    failures: 'none',
    requests: [['n1', { type: 'broadcast', message: 7 }]],
  });
}

const CALM = { nemesis: [], seconds: 2, opsPerSecond: 60, minDelayMs: 1, maxDelayMs: 30 };

it('check and sim name a message of which each request leaves one more circulating', () => {
  expect(check(broadcast('flood'))).toMatchObject({
    verdict: 'unknown',
    reason: expect.stringContaining('the message "gossip" circulates for ever'),
  });
  expect(findFailure(broadcast('flood'), 1, CALM)).toContain('the message "gossip" circulates for ever');
});

it('a token passes, and check names it', () => {
  expect(check(broadcast('token'))).toMatchObject({
    verdict: 'holds',
    text: expect.stringContaining('"gossip" circulates'),
  });
  expect(findFailure(broadcast('token'), 1, CALM)).toBeNull();
});

it('traffic that ends is not named', () => {
  expect(check(broadcast('once'))).toMatchObject({
    verdict: 'holds',
    text: expect.not.stringContaining('circulates'),
  });
});

it.each([
  ['a flood', 20_000, 5, true],
  ['heartbeats', 200, 0, false],
  ['a heavy load', 20_000, 1000, false],
])(
  'test names only traffic that timers and operations do not explain: %s',
  (_, messages, operations, isNamed) => {
    const meter = new TrafficMeter(5);
    for (let sent = 0; sent < 30_000; sent += 1)
      meter.count('gossip', (1000 * sent) / messages, Math.floor((operations * sent) / messages));
    expect(meter.note?.includes('"gossip" seems to circulate') ?? false).toBe(isNamed);
  },
);
