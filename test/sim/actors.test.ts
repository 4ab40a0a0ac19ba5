import { expect, it } from 'vitest';
import { assign, fromPromise, setup } from 'xstate';
import type { SendOperation, SettleOperation } from '../../machines/operations.ts';
import type { Entry } from '../../machines/raft/events.ts';
import { storedState } from '../../src/actors/actor-state.ts';
import { listen } from '../../src/actors/cell.ts';
import { ACTOR } from '../../src/actors/machine-actors.ts';
import { MachineType } from '../../src/actors/machine-type.ts';
import { Origins } from '../../src/actors/origins.ts';
import { Dice } from '../../src/kit/dice.ts';
import { SimulatedHost } from '../../src/sim/host.ts';
import { Schedule } from '../../src/sim/schedule.ts';
import { LoneActor } from '../actors/lone-actor.ts';
import { MORE } from '../support/more.ts';

/**
 * Actors of a user's machine on three nodes in virtual time, with lost messages, crashes and changes of leader. Clients
 * repeat each event. Afterwards, a lone XState actor gets what the log says, and must come to the same state.
 * `MORE=8 npx vitest run test/sim/actors.test.ts -t "seed 20"` runs one seed of the first 48.
 */

const NAMES = ['n1', 'n2', 'n3'];
const ACTORS = ['a', 'b', 'c'];
const FAULTS_MS = 20_000;

/** A job that notes everything that happens to it. @param work runs for some virtual time */
function jobMachine(work: () => Promise<void>) {
  return setup({
    types: {
      context: {} as { seen: string[] },
      events: {} as { type: 'START' | 'CANCEL' | 'NOTE'; n: number },
    },
    actors: { work: fromPromise(work) },
    guards: { again: ({ context }) => context.seen.length % 5 !== 0 },
    actions: {
      note: assign({ seen: ({ context, event }) => [...context.seen, `${event.type} ${event.n ?? ''}`] }),
    },
  }).createMachine({
    id: 'job',
    context: { seen: [] },
    initial: 'idle',
    on: { NOTE: { actions: 'note' } },
    states: {
      idle: {
        on: { START: { target: 'working', actions: 'note' } },
        after: { 2500: { target: 'bored', actions: 'note' } },
      },
      // Both states are entered again several times, so that a late copy of a result or a timer meets the next one.
      working: {
        invoke: {
          id: 'work',
          src: 'work',
          onDone: [
            { guard: 'again', target: 'working', reenter: true, actions: 'note' },
            { target: 'resting', actions: 'note' },
          ],
        },
        on: { CANCEL: { target: 'idle', actions: 'note' } },
      },
      resting: {
        after: {
          100: [
            { guard: 'again', target: 'resting', reenter: true, actions: 'note' },
            { target: 'idle', actions: 'note' },
          ],
        },
      },
      bored: { on: { START: { target: 'working', actions: 'note' } } },
    },
  });
}

/** Simulates a cluster, and returns the state of each actor on each node, and the log. */
async function simulate(seed: number) {
  const dice = new Dice(seed);
  const schedule = new Schedule();
  /** Work that takes virtual time, and never ends if its node crashes. */
  const workOn = (name: string) => () => {
    const host = hosts.find((one) => one.name === name);
    const life = host?.life;
    return new Promise<void>((end) => {
      schedule.after(dice.between(1, 1200), () => {
        if (host?.life === life) end();
      });
    });
  };
  const log = new Map<number, Entry>();
  let loss = 0.05;
  const hosts: readonly SimulatedHost[] = NAMES.map(
    (name) =>
      new SimulatedHost(name, NAMES, {
        schedule,
        dice: new Dice(dice.seed()),
        workload: 'lin-kv',
        rywWaitMs: 100,
        syncMs: () => 2,
        settings: { checkpointEntries: 20, trailingEntries: 5 },
        machines: new Map([['job', new MachineType('job', jobMachine(workOn(name)))]]),
        watcher: {
          onStart: ({ node }) => {
            if (node === null) return;
            listen(node.applied, ({ index, entries }) => {
              entries.forEach((entry, i) => {
                log.set(index - entries.length + 1 + i, entry);
              });
            });
          },
        },
        send(src, dest, body) {
          const text = JSON.stringify({ src, dest, body });
          if (dice.chance(loss)) return;
          schedule.after(dice.between(1, 50), () => hosts.find(({ name }) => name === dest)?.deliver(text));
        },
      }),
  );
  const run = async (ms: number) => {
    const untilMs = schedule.nowMs + ms;
    // Promises of the actors go on in between.
    while (schedule.runNext(untilMs)) await new Promise(setImmediate);
  };
  const submit = (op: SendOperation) => {
    const { node, isRunning } = dice.pick(hosts);
    if (!isRunning || node?.raftReplica == null) return;
    const { nowMs } = schedule;
    // Nobody waits for the outcome.
    const request = { client: '', msgId: null, op, bytes: 100, reader: 0, sinceMs: nowMs, minIndex: 0 };
    node.raftReplica.requests.submit([request], nowMs);
    node.endTurn();
  };
  for (const host of hosts) host.start();
  await run(3000);
  const events: SendOperation[] = [];
  for (const endMs = schedule.nowMs + FAULTS_MS; schedule.nowMs < endMs; await run(dice.between(10, 300))) {
    const n = events.length;
    const event = { type: dice.pick(['START', 'START', 'CANCEL', 'NOTE']), n };
    const once = { series: 'c1', number: n, floor: 0 };
    const nowMs = 1_700_000_000_000 + Math.floor(schedule.nowMs);
    events.push({ type: 'send', actor: 'job', id: dice.pick(ACTORS), event, nowMs, once });
    for (const op of events.slice(-3)) submit(op);
    // Mostly the leader, so that another node continues its work.
    const host = hosts.find(({ leads }) => leads && dice.chance(0.8)) ?? dice.pick(hosts);
    if (dice.chance(0.2)) host.transferLeadership(dice.pick(NAMES));
    if (!dice.chance(0.1) || hosts.some(({ isDown }) => isDown)) continue;
    host.crash();
    schedule.after(dice.between(10, 2000), () => host.start());
  }
  loss = 0;
  await run(10_000);
  const states = hosts.map(({ node }) => {
    const entries = [...(node?.raftReplica?.registers.entries() ?? [])];
    return Object.fromEntries(entries.map(([name, [, state]]) => [name, storedState(state)]));
  });
  return { states, log };
}

/** Gives a lone actor what the log says about it. Copies of a request count once. */
function replay(id: string, log: ReadonlyMap<number, Entry>) {
  const machine = jobMachine(() => new Promise(() => {}));
  const seen = new Set<string>();
  let actor: LoneActor | null = null;
  let promise: { readonly child: unknown; readonly since: number } | null = null;
  const counts = { repeated: 0, late: 0, settled: 0 };
  const entries = [...log].sort(([a], [b]) => a - b);
  // Until a node has said which machines it has, events are refused, and clients try again.
  const declared = entries.findIndex(([, { op }]) => op?.type === 'declare');
  const origins = new Origins();
  for (const [index, { op, origin, number }] of entries) {
    if (op === null || origin === null || op.type === 'members' || !origins.admit(origin, number)) continue;
    if (index <= declared) continue;
    if ((op.type !== 'send' && op.type !== 'settle') || op.id !== id) continue;
    if (op.type === 'send') {
      const name = String(op.once?.number);
      if (seen.has(name)) counts.repeated += 1;
      if (seen.has(name)) continue;
      seen.add(name);
      const next: LoneActor = actor ?? new LoneActor(machine, op.nowMs, id);
      next.nowMs = op.nowMs;
      if (!next.actor.getSnapshot().can(op.event)) continue;
      actor = next;
      actor.actor.send(op.event);
    } else if (actor === null || !settle(actor, op, promise?.since)) counts.late += 1;
    else counts.settled += 1;
    const child = actor?.actor.getSnapshot().children.work;
    if (child !== promise?.child) promise = { child, since: index };
  }
  return { sight: actor?.sight(), counts };
}

/** Returns false for a timer or a promise that the actor does not wait for any more. */
function settle(lone: LoneActor, { what, nowMs }: SettleOperation, since: number | undefined): boolean {
  lone.nowMs = nowMs;
  if ('timer' in what) {
    if (![...lone.timers].some(({ dueMs }) => dueMs === what.dueMs)) return false;
    lone.fire(what.dueMs);
    return true;
  }
  const child = lone.actor.getSnapshot().children[what.promise];
  if (child?.getSnapshot().status !== 'active' || what.since !== since) return false;
  lone.settle(what.promise, 'resolve', 'output' in what ? what.output : null);
  return true;
}

it.each(Array.from({ length: 6 * MORE }, (_, i) => i + 1))(
  'actors come to the states of lone XState actors, whatever fails (seed %i)',
  async (seed) => {
    const { states, log } = await simulate(seed);
    expect(Math.max(...log.keys()), 'all entries were seen').toBe(log.size);
    expect(states[1]).toEqual(states[0]);
    expect(states[2]).toEqual(states[0]);
    for (const id of ACTORS) {
      const { sight, counts } = replay(id, log);
      const state = states[0]?.[`${ACTOR}job/${id}`];
      if (state === undefined) throw new Error(`job ${id} does not exist`);
      const { value, context, status, timers, invoked } = state;
      expect({ value, context, status }).toEqual({
        value: sight?.value,
        context: sight?.context,
        status: sight?.status,
      });
      expect([timers, invoked], 'nothing is waited for for ever').toEqual([undefined, undefined]);
      expect(counts.settled).toBeGreaterThan(3);
    }
  },
  60_000,
);
