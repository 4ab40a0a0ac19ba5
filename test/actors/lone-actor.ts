import { deepStrictEqual } from 'node:assert';
import { isDeepStrictEqual } from 'node:util';
import { type AnyActorRef, type AnyStateMachine, createActor } from 'xstate';
import type { ActorState, ActorStep, Refusal } from '../../src/actors/actor-state.ts';
import { MachineType } from '../../src/actors/machine-type.ts';
import type { TrailEntry } from '../../src/actors/trail.ts';
import { standInMs } from '../../src/scenario/scenario.ts';
import { randomMachine } from '../accelerate/random-machine.ts';
import { Tape } from '../accelerate/tape.ts';
import type { Trial } from '../accelerate/trial.ts';
import { Calls, EVENT_TYPES } from '../accelerate/user-functions.ts';

type Waiting = { readonly dueMs: number; readonly fire: () => void };

/** A lone XState actor, whose clock and promises the test controls. */
export class LoneActor {
  nowMs: number;
  readonly timers = new Set<Waiting>();
  readonly actor: AnyActorRef;
  #emitted: unknown[] = [];
  /** The error that has ended the actor. */
  failure: unknown = null;
  /** Whether the actor has taken the latest event. */
  hasTaken = false;

  constructor(machine: AnyStateMachine, nowMs: number, id = 'x', delayMs = (ms: number) => ms) {
    this.nowMs = nowMs;
    const clock = {
      setTimeout: (fire: () => void, ms: number) => {
        const timer = { dueMs: this.nowMs + delayMs(ms), fire };
        this.timers.add(timer);
        return timer;
      },
      clearTimeout: (timer: Waiting) => this.timers.delete(timer),
    };
    const actor = createActor(machine, { clock: clock as never, input: { id }, logger: () => {} });
    this.actor = actor;
    actor.on('*', (event) => this.#emitted.push(event));
    actor.subscribe({
      error: (error) => {
        this.failure = error;
      },
    });
    actor.start();
  }

  /** Ends a promise in the way in which XState tells the promise's own logic. */
  settle(child: string, type: 'resolve' | 'reject', data: unknown): void {
    this.actor.getSnapshot().children[child].send({ type: `xstate.promise.${type}`, data });
  }

  fire(dueMs: number): void {
    const due = [...this.timers].find((one) => one.dueMs === dueMs);
    if (due === undefined) throw new Error(`the lone actor has no timer at ${dueMs}`);
    this.timers.delete(due);
    due.fire();
  }

  /** XState loses a timer when a state is entered again without having been left. It then fires, but nothing cancels it. */
  get hasLostTimer(): boolean {
    const { _snapshot: known } = this.actor.system as unknown as {
      readonly _snapshot: { readonly _scheduledEvents: object };
    };
    return this.timers.size > Object.keys(known._scheduledEvents).length;
  }

  sight() {
    const { value, context, status, output, children } = this.actor.getSnapshot();
    const emitted = this.#emitted;
    this.#emitted = [];
    const isOver = status !== 'active';
    const timers = isOver ? [] : [...this.timers].map(({ dueMs }) => dueMs).sort((a, b) => a - b);
    const running = Object.keys(children).filter((id) => children[id].getSnapshot().status === 'active');
    const invoked = isOver ? [] : running.sort();
    return plain({ value, context, status, output, emitted, timers, invoked });
  }
}

function sightOf({ state, emitted }: ActorStep) {
  const { value, context, status, output } = state;
  const timers = Object.values(state.timers ?? {}).map(({ dueMs }) => dueMs);
  const invoked = Object.keys(state.invoked ?? {}).sort();
  return plain({ value, context, status, output, emitted, timers: timers.sort((a, b) => a - b), invoked });
}

function plain<T>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T;
}

/**
 * Gives the same events to a replicated actor, which is stored as JSON in between, and to a lone one.
 *
 * @returns the number of steps that were compared
 * @throws Error that names the first difference
 */
export function compareWithLoneActor({ machine: bytes, events }: Trial): number {
  const calls = new Calls();
  const machine = randomMachine(new Tape(bytes), calls, true);
  const type = new MachineType('random', machine);
  const tape = new Tape(events);
  let lone = new LoneActor(machine, 0);
  let state: ActorState | null = null;
  let steps = 0;
  for (let index = 1; index <= events.length / 3; index += 1) {
    if (lone.failure !== null) return steps;
    calls.take();
    const now = { index, nowMs: lone.nowMs };
    const timers = Object.entries(state?.timers ?? {});
    // The lone actor's clock knows its timers only by their times.
    const timer = timers.find(([, one]) =>
      timers.every(([, other]) => other === one || other.dueMs !== one.dueMs),
    );
    const [child] = Object.entries(state?.invoked ?? {});
    const kind = tape.below(4);
    let step: ActorStep | Refusal | null;
    if (state !== null && timer !== undefined && kind === 2) {
      const [id, { dueMs }] = timer;
      lone.nowMs = Math.max(lone.nowMs, dueMs);
      step = type.fire('x', state, id, dueMs, { index, nowMs: lone.nowMs });
      calls.take();
      lone.fire(dueMs);
    } else if (state !== null && child !== undefined && kind === 3) {
      const [id, { since }] = child;
      const isGood = tape.chance(2, 3);
      step = type.settle('x', state, id, since, isGood ? { output: index } : { error: index }, now);
      calls.take();
      lone.settle(id, isGood ? 'resolve' : 'reject', index);
    } else {
      const event = { type: tape.pick(EVENT_TYPES), v: tape.below(3) };
      step = type.send('x', state, event, now);
      calls.take();
      const takes = canTake(lone.actor, event);
      if (takes === null) return steps;
      lone.hasTaken = takes;
      if (takes) lone.actor.send(event);
      else if (step !== null && !('text' in step))
        throw new Error(`only the lone actor refuses ${event.type}`);
    }
    // Functions of the machine have failed. That has tests of its own.
    if (lone.failure !== null || lone.hasLostTimer) return steps;
    if (step === null) throw new Error('a timer or a promise was not taken');
    if ('text' in step) {
      if (step.text.includes(' fails on ') || lone.hasTaken)
        throw new Error(`only the replicated actor refuses: ${step.text}`);
      if (state === null) lone = new LoneActor(machine, lone.nowMs);
      continue;
    }
    const [is, should] = [sightOf(step), lone.sight()];
    if (!isDeepStrictEqual(is, should)) {
      throw new Error(
        `the replicated actor is\n${JSON.stringify(is)}\nand should be\n${JSON.stringify(should)}`,
      );
    }
    state = plain(step.state);
    steps += 1;
  }
  return steps;
}

/** Null when a guard fails. */
function canTake(actor: AnyActorRef, event: object): boolean | null {
  try {
    const snapshot = actor.getSnapshot();
    return snapshot.status === 'active' && snapshot.can(event);
  } catch {
    return null;
  }
}

/**
 * Gives the events that a cluster has applied to lone actors, and compares the states after each.
 * @returns the number of steps that were compared
 */
export function compareTrailWithLoneActors(
  machine: AnyStateMachine,
  trail: readonly TrailEntry[],
  label: string,
): number {
  const actors = new Map<string, LoneActor>();
  let steps = 0;
  for (const [index, op, [change]] of trail) {
    if (change === undefined) continue;
    const lone = actors.get(op.id) ?? new LoneActor(machine, op.nowMs, op.id, standInMs);
    actors.set(op.id, lone);
    if (lone.failure !== null) continue;
    lone.nowMs = op.nowMs;
    if (op.type === 'send') lone.actor.send(op.event);
    else if ('output' in op.what) lone.settle(op.what.promise, 'resolve', op.what.output);
    else if ('error' in op.what) lone.settle(op.what.promise, 'reject', op.what.error);
    else {
      const { dueMs } = op.what;
      // The lone actor's clock knows its timers only by their times.
      if ([...lone.timers].filter((one) => one.dueMs === dueMs).length > 1) lone.failure = 'two equal timers';
      else lone.fire(dueMs);
    }
    if (lone.hasLostTimer) lone.failure = 'a lost timer';
    if (lone.timers.size > 256) lone.failure = 'more timers than a cluster allows';
    if (lone.failure !== null) continue;
    const [, state, emitted] = change;
    deepStrictEqual(
      [label, index, sightOf({ state, emitted, sent: [], actions: [] })],
      [label, index, lone.sight()],
    );
    steps += 1;
  }
  return steps;
}
