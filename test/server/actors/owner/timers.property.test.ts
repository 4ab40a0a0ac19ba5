/** Every due timer must fire, however the quota of its type fills and empties. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { TimerPoller } from '../../../../src/server/actors/owner/timers.ts';
import { Schedule, simulatedTimers } from '../../../../src/tools/simulator/schedule.ts';
import { MORE } from '../../../support/more.ts';
import { MemoryOwner } from '../memory-owner.ts';

/** How many actors of one type may have an unfinished job. */
const QUOTA = 1000;
const TYPES = ['order', 'invoice'];

/** A poller between a store that reports each timer once, and a queue whose jobs end when the test says so. */
class PolledActors {
  readonly schedule = new Schedule();
  /** The due times of the timers that have not fired, by actor. */
  readonly pending = new Map<string, number[]>();
  /** The unfinished jobs. A blocked one no longer counts toward the quota. */
  jobs: { readonly name: string; readonly untilMs: number; isBlocked: boolean }[] = [];
  readonly #unreported = new Set<string>();
  readonly #poller: TimerPoller;

  constructor(storeLatencyMs: number) {
    const { schedule } = this;
    const store = {
      dueTimers: (nowMs: number, limit: number, done: (names: string[], nextMs: number | null) => void) => {
        const names = [...this.#unreported].slice(0, limit);
        for (const name of names) this.#unreported.delete(name);
        const nextMs = this.#unreported.size > 0 ? nowMs : null;
        schedule.after(storeLatencyMs, () => done(names, nextMs));
      },
    };
    const deps = { timers: simulatedTimers(schedule, (run) => run()), wallMs: () => schedule.nowMs };
    const queue = {
      submit: (name: string, { untilMs }: { untilMs: number }) => {
        this.jobs.push({ name, untilMs, isBlocked: false });
        return true;
      },
    };
    this.#poller = new TimerPoller(store as never, deps as never, queue as never);
  }

  addDueTimer(name: string): void {
    this.pending.set(name, [...(this.pending.get(name) ?? []), this.schedule.nowMs]);
    this.#unreported.add(name);
    this.#poller.pollAt(this.schedule.nowMs);
  }

  /** Runs the oldest jobs. Each fires the timers of its actor up to the time of its poll. */
  finishJobs(count: number): void {
    for (const { name, untilMs, isBlocked } of this.jobs.splice(0, count)) {
      const later = (this.pending.get(name) ?? []).filter((dueMs) => dueMs > untilMs);
      if (later.length > 0) this.pending.set(name, later);
      else this.pending.delete(name);
      if (!isBlocked) this.#poller.freeQuota(name);
    }
  }

  blockJobs(count: number): void {
    for (const job of this.jobs.filter(({ isBlocked }) => !isBlocked).slice(-count)) {
      job.isBlocked = true;
      this.#poller.freeQuota(job.name);
    }
  }

  wait(ms: number): void {
    const untilMs = this.schedule.nowMs + ms;
    this.schedule.after(ms, () => {});
    while (this.schedule.runNext(untilMs));
  }

  countRunning(type: string): number {
    return this.jobs.filter(({ name, isBlocked }) => !isBlocked && name.startsWith(type)).length;
  }
}

const count = fc.constantFrom(1, 3, QUOTA - 1, QUOTA + 200);
const pollerAction = fc.oneof(
  fc.record({ type: fc.constantFrom(...TYPES), firstId: fc.constantFrom(0, 2, QUOTA), due: count }),
  fc.record({ finish: count }),
  fc.record({ block: count }),
  fc.record({ waitMs: fc.integer({ min: 1, max: 12 }) }),
);

it('every due timer gets a job, and a type waits only while its own quota is full', async () => {
  await fc.assert(
    fc.property(fc.nat(5), fc.array(pollerAction, { maxLength: 14, size: 'max' }), (latencyMs, actions) => {
      const actors = new PolledActors(latencyMs);
      for (const action of actions) {
        if ('finish' in action) actors.finishJobs(action.finish);
        else if ('block' in action) actors.blockJobs(action.block);
        else if ('waitMs' in action) actors.wait(action.waitMs);
        else
          for (let i = 0; i < action.due; i += 1) actors.addDueTimer(`${action.type}/${action.firstId + i}`);
        for (const type of TYPES) expect(actors.countRunning(type)).toBeLessThanOrEqual(QUOTA);
      }
      actors.wait(1000);
      const withJob = new Set(actors.jobs.map(({ name }) => name));
      const waiting = [...actors.pending.keys()].filter((name) => !withJob.has(name));
      for (const type of TYPES.filter((one) => waiting.some((name) => name.startsWith(one))))
        expect(actors.countRunning(type)).toBe(QUOTA);
      while (actors.jobs.length > 0) actors.finishJobs(actors.jobs.length);
      expect([...actors.pending.keys()].slice(0, 5)).toEqual([]);
    }),
    { numRuns: 40 * MORE },
  );
});

/** Each event starts a chain of three timers, unless one is running. */
const countdown = createMachine({
  id: 'countdown',
  context: { started: 0, finished: 0 },
  initial: 'idle',
  states: {
    idle: {
      on: { START: { target: 'first', actions: assign({ started: ({ context }) => context.started + 1 }) } },
    },
    first: { after: { 1: 'second' } },
    second: { after: { 4: 'third' } },
    third: {
      after: { 20: { target: 'idle', actions: assign({ finished: ({ context }) => context.finished + 1 }) } },
    },
  },
});

const NAMES = ['countdown/a', 'countdown/b'];
const ownerAction = fc.record({
  kind: fc.constantFrom('send', 'send', 'pause', 'resume', 'holdExecutor', 'stallStore', 'crash'),
  name: fc.constantFrom(...NAMES),
  waitMs: fc.nat(30),
  loadMs: fc.constantFrom(1, 15),
});

it('an owner fires every timer once, whatever delays its jobs', async () => {
  await fc.assert(
    fc.property(fc.array(ownerAction, { maxLength: 15, size: 'max' }), async (actions) => {
      const owner = new MemoryOwner([countdown]);
      for (const name of NAMES) await owner.send(name, { type: 'START' });
      for (const { kind, name, waitMs, loadMs } of actions) {
        owner.loadMs = loadMs;
        owner.isExecutorHeld = kind === 'holdExecutor';
        owner.isStalled = kind === 'stallStore';
        if (kind === 'send') owner.begin(name, { type: 'send', event: '{"type":"START"}' });
        if (kind === 'pause' || kind === 'resume') owner.begin(name, { type: kind });
        if (kind === 'crash') owner.crash();
        await owner.run(waitMs);
      }
      Object.assign(owner, { isExecutorHeld: false, isStalled: false });
      await owner.run(1000);
      for (const name of NAMES) owner.begin(name, { type: 'resume' });
      await owner.run(5000);
      for (const name of NAMES) {
        const { value, context } = Object(owner.readActor(name));
        expect([value, context.finished]).toEqual(['idle', context.started]);
      }
    }),
    { numRuns: 25 * MORE },
  );
});
