import * as fc from 'fast-check';
import { Pair } from './differential.ts';
import { randomMachine } from './random-machine.ts';
import { Tape } from './tape.ts';
import { Calls, EVENT_TYPES } from './user-functions.ts';

/** Cache sizes: some are never reached, and some are so small that entries are removed often. */
const LIMITS = [10_000, 10_000, 10_000, 20, 3] as const;
const MAX_MACHINE_BYTES = 300;
const MAX_EVENTS = 16;

/** The input of one trial: the bytes that define a machine and its events. */
export type Trial = { readonly machine: Uint8Array; readonly events: Uint8Array };

export const trials: fc.Arbitrary<Trial> = fc.record({
  machine: bytes(MAX_MACHINE_BYTES),
  events: bytes(3 + 3 * MAX_EVENTS),
});

function bytes(length: number): fc.Arbitrary<Uint8Array> {
  return fc.uint8Array({ maxLength: length, size: 'max' });
}

/**
 * Runs a random machine twice with the same events, accelerated and in XState.
 *
 * @returns the number of compared steps
 * @throws Error that names the first difference
 */
export function runTrial({ machine, events }: Trial): number {
  const calls = new Calls();
  const tape = new Tape(events);
  const limit = tape.pick(LIMITS);
  const pair = new Pair(randomMachine(new Tape(machine), calls), calls, limit);
  pair.start();
  const steps = Math.ceil(events.length / 3);
  for (let i = 0; i < steps; i++) {
    if (tape.chance(1, 12)) pair.restore();
    else pair.send({ type: tape.pick(EVENT_TYPES), v: tape.below(3) });
  }
  return steps;
}
