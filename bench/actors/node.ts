// One node of npm run bench:actors, with clients in its own process. The parent sends it phases.

import { existsSync, readFileSync } from 'node:fs';
import { order } from '../../examples/order/order.ts';
import type { ClientOperation, JsonEvent } from '../../machines/operations.ts';
import { ActorTypes } from '../../src/actors/actor-types.ts';
import { readServeOptions } from '../../src/cli/serve.ts';
import { monotonicMs, sleep } from '../../src/host/clock.ts';
import { tuneHeapForActors } from '../../src/host/heap.ts';
import { createLogger } from '../../src/host/log.ts';
import { callActor } from '../../src/server/actor-routes.ts';
import type { ServeOptions } from '../../src/server/options.ts';
import { type Serving, serve } from '../../src/server/serving.ts';
import { counter, NAMES, type Phase, type PhaseResult } from './task.ts';

tuneHeapForActors();
const types = new ActorTypes([counter, order].map((machine) => ({ name: machine.id, machine })));
const options = readServeOptions(process.argv.slice(2), {}) as ServeOptions;
const { node, url } = (await serve(options, types, createLogger('warn'))) as Serving;

async function perform(op: ClientOperation): Promise<void> {
  const { outcome } = await node.request(op, 100);
  if (outcome.type === 'error') throw new Error(outcome.text);
}

/** As `send` of `actorum/node` does it. */
async function send(actor: string, id: string, event: JsonEvent): Promise<void> {
  await callActor(node, { type: 'send', actor, id, event });
}

const OPERATIONS: { readonly [kind in Phase['kind']]: (number: number) => Promise<void> } = {
  write: (number) => perform({ type: 'write', key: `k-${number % NAMES}`, value: number }),
  add: (number) => send('counter', `c-${number % NAMES}`, { type: 'ADD', amount: 1 }),
  fill: (number) => perform({ type: 'write', key: `k-${number}`, value: number }),
  pay: (number) => send('order', `o-${number}`, { type: 'PAY', amount: 5 }),
  ship: (number) => send('order', `o-${number}`, { type: 'SHIP' }),
};

async function run({ kind, clients, forMs = 1e9, count = 1e9 }: Phase): Promise<PhaseResult> {
  const untilMs = monotonicMs() + forMs;
  const latencies: number[] = [];
  let number = 0;
  const work = async () => {
    for (let beganMs = monotonicMs(); beganMs < untilMs && number < count; beganMs = monotonicMs()) {
      number += 1;
      await OPERATIONS[kind](number);
      if (kind === 'write' || kind === 'add') latencies.push(monotonicMs() - beganMs);
    }
  };
  await Promise.all(Array.from({ length: clients }, work));
  // Promises and checkpoints come to their end.
  if (number === count) {
    await sleep(2000);
    globalThis.gc?.();
    await sleep(1000);
  }
  const { heapUsed, rss } = process.memoryUsage();
  const status = existsSync('/proc/self/status') ? readFileSync('/proc/self/status', 'utf8') : '';
  return { latencies, heapUsed, rss, mapped: 1024 * Number(/RssFile:\s*(\d+)/.exec(status)?.[1] ?? 0) };
}

await node.ready();
process.on('message', (phase: Phase) => void run(phase).then((result) => process.send?.(result)));
process.on('disconnect', () => process.exit());
process.send?.(url);
