// One node of npm run bench:actors, with clients in its own process. The parent sends it phases.

import type { ClientOperation, JsonEvent } from '../../machines/operations.ts';
import { ActorTypes } from '../../src/actors/actor-types.ts';
import { readServeOptions } from '../../src/cli/serve.ts';
import { monotonicMs } from '../../src/host/clock.ts';
import { tuneHeap } from '../../src/host/heap.ts';
import { createLogger } from '../../src/host/log.ts';
import { callActor } from '../../src/server/actor-calls.ts';
import type { ServeOptions } from '../../src/server/options.ts';
import type { Serving } from '../../src/server/running-node.ts';
import { serve } from '../../src/server/serving.ts';
import { counter, NAMES, type Phase, type PhaseResult } from './task.ts';

tuneHeap();
const types = new ActorTypes([{ name: counter.id, machine: counter }]);
const options = readServeOptions(process.argv.slice(2), {}) as ServeOptions;
const { node, actors, url } = (await serve(options, types, createLogger('warn'))) as Required<Serving>;

async function perform(op: ClientOperation): Promise<void> {
  const { outcome } = await node.request(op, 100);
  if (outcome.type === 'error') throw new Error(outcome.text);
}

/** As `send` of `actorum/node` does it. */
async function send(actor: string, id: string, event: JsonEvent): Promise<void> {
  await callActor({ actors, ask: null, isRich: false, headers: null }, { type: 'send', actor, id, event });
}

const OPERATIONS: { readonly [kind in Phase['kind']]: (number: number) => Promise<void> } = {
  write: (number) => perform({ type: 'write', key: `k-${number % NAMES}`, value: number }),
  add: (number) => send('counter', `c-${number % NAMES}`, { type: 'ADD', amount: 1 }),
};

async function run({ kind, clients, forMs }: Phase): Promise<PhaseResult> {
  const untilMs = monotonicMs() + forMs;
  const latencies: number[] = [];
  let number = 0;
  const work = async () => {
    for (let beganMs = monotonicMs(); beganMs < untilMs; beganMs = monotonicMs()) {
      number += 1;
      await OPERATIONS[kind](number);
      latencies.push(monotonicMs() - beganMs);
    }
  };
  await Promise.all(Array.from({ length: clients }, work));
  return { latencies };
}

await node.ready();
process.on('message', (phase: Phase) => void run(phase).then((result) => process.send?.(result)));
process.on('disconnect', () => process.exit());
process.send?.(url);
