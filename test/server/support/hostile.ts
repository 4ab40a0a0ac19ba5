import { execFileSync } from 'node:child_process';
import { EventEmitter } from 'node:events';
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { createMachine, fromCallback, fromPromise } from 'xstate';
import { NOTES_FD, PINGS_FD, WATCHDOG_FD } from '../../../src/server/actors/executor/messages.ts';

/** A machine that commits each offence that must harm no other actor. */

function loop(): void {
  for (;;);
}

/** Each of these holds or ends the process that runs it. */
const OFFENCES = {
  loop,
  native: () => void execFileSync('sleep', ['600']),
  exit: () => process.exit(3),
  signal: () => void process.kill(process.pid, 'SIGKILL'),
} as const;

/** Fills the heap in small pieces, and lets other code run in between. */
async function leak(): Promise<void> {
  const kept: unknown[] = [];
  for (;;) {
    kept.push(new Array(500_000).fill(kept.length));
    await sleep(0);
  }
}

async function awaitForever(): Promise<void> {
  for (;;) await null;
}

/** Applications often end their process on an unhandled rejection. */
function rejectFatally(): void {
  process.once('unhandledRejection', function exit() {
    process.exit(3);
  });
  void Promise.reject(new Error('unhandled'));
}

/** Misuses the executor's channels to its node, and then fails in an ordinary way. */
async function meddle(): Promise<void> {
  process.disconnect!();
  for (const fd of [WATCHDOG_FD, NOTES_FD, PINGS_FD]) writeSync(fd, '{ no JSON\n5\n');
  await sleep(20);
  throw new Error('it has meddled');
}

/** Its listeners run in the async context of this timer, which belongs to no actor. */
const shared = new EventEmitter().setMaxListeners(0);
setInterval(() => shared.emit('tick'), 100).unref();

const promising = (work: () => unknown) => ({ invoke: { src: fromPromise(() => sleep(20).then(work)) } });

const states = {
  ...Object.fromEntries(
    Object.entries(OFFENCES).flatMap(([name, offend]) => [
      [`step-${name}`, { after: { 1: { actions: offend } } }],
      [`promise-${name}`, promising(offend)],
    ]),
  ),
  'promise-heap': promising(leak),
  'promise-microtasks': promising(awaitForever),
  'promise-rejection': promising(rejectFatally),
  'promise-meddle': promising(meddle),
  'result-signal': { invoke: { src: fromPromise(() => sleep(20)), onDone: { actions: OFFENCES.signal } } },
  'action-loop': { entry: () => void sleep(20).then(loop) },
  'listener-exit': { invoke: { src: fromCallback(() => void shared.on('tick', OFFENCES.exit)) } },
  'callback-flood': {
    invoke: {
      src: fromCallback(({ sendBack }) => {
        // One long loop would hold the thread of a busy machine for too long.
        const timer = setInterval(() => {
          for (let count = 0; count < 5000; count += 1) sendBack({ type: 'NOISE' });
        });
        return () => clearInterval(timer);
      }),
    },
  },
};

/** The events of `hostile`. Each leads to the state of the same name. */
export const HOSTILE_EVENTS = Object.keys(states);

export const hostile = createMachine({
  id: 'hostile',
  initial: 'idle',
  states: { idle: { on: Object.fromEntries(HOSTILE_EVENTS.map((name) => [name, name])) }, ...states },
});
