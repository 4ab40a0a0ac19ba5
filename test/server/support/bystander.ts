import { setTimeout as sleep } from 'node:timers/promises';
import * as v from 'valibot';
import { fromCallback, fromPromise, setup, type UnknownActorLogic } from 'xstate';
import type { Authorize } from '../../../src/server/index.ts';

/** Correct machines that print what they do, with the id of the process that runs them. */

const announce = (what: string, key: string) =>
  void process.stdout.write(`${what} ${key} in ${process.pid}\n`);
const calling = (work: () => unknown) => ({
  invoke: {
    src: fromPromise(async ({ self }) => {
      announce('call', self.id);
      await work();
    }),
    onDone: 'over',
  },
});

export const bystander = setup({
  actors: {} as { [name: string]: UnknownActorLogic },
  schemas: { events: v.object({ type: v.string(), to: v.optional(v.string()) }) },
}).createMachine({
  id: 'bystander',
  initial: 'idle',
  states: {
    idle: { on: { PING: { actions: () => {} }, LISTEN: 'listening', WAIT: 'waiting', COMPUTE: 'computing' } },
    // It has no cleanup, so only the end of its process stops it.
    listening: { invoke: { src: fromCallback(({ self }) => announce('listen', self.sessionId)) } },
    waiting: calling(() => sleep(1500)),
    computing: calling(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2200)),
    over: {},
  },
});

export const authorize: Authorize = async ({ id, request, snapshot }) => {
  if (id === 'spin') for (;;);
  if (id !== 'secret') return true;
  return (await snapshot()) === undefined || { deny: `${request.method} is refused` };
};
