import { inspect } from 'node:util';
import { expect, it } from 'vitest';
import * as newest from 'xstate';
import { withoutTypes } from '../../../../machines/util/json-text.ts';
import { revive } from '../../../../src/client/wire/rich-json.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { knowsEvent } from '../../../../src/server/actors/model/actor-types.ts';
import { machineOf, saveHistory } from '../../../../src/server/actors/model/xstate.ts';
import { exportActor } from '../../../../src/server/actors/step/export.ts';
import { packImport } from '../../../../src/server/actors/step/import.ts';
import { LiveActor } from '../../../../src/server/actors/step/live-actor.ts';
import { load } from '../../../../src/server/actors/step/restore.ts';
import { STILL } from '../../../../src/server/testing/scenario/world.ts';
import {
  type Build,
  EVENTS,
  randomSystem,
  TIMEOUT_MS,
  VALUES,
  World,
} from '../../../core/runtime/accelerate/random-system.ts';
import { Tape } from '../../../core/runtime/accelerate/tape.ts';
import { MORE, SOAK, soakOnly } from '../../../support/more.ts';
import { MemoryOwner } from '../memory-owner.ts';

/**
 * Gives the same events, times and results to a stock XState actor and to a durable one, both with two levels of
 * children. Between any two events, the durable one may suffer a disruption that must change nothing.
 * `SEED=17 npx vitest run actors/step/differential` runs one seed, and `SEED=1-1000` a range.
 */

const MOVES = 25;
/** More events than this at once are an endless loop, which would block the stock actor. */
const MAX_EVENTS = 300;

type Ref = newest.AnyActorRef & { readonly _processingStatus: number; readonly logic: unknown };
const isRunning = (ref: Ref) => ref._processingStatus === 1;

/**
 * An actor with all its children as text. Each comment in it justifies something that is not compared.
 * @param version the version of the child machines
 */
function describe(root: Ref, version: number): string {
  const numbers = new Map<Ref, number>();
  const seen = new Map<object, number>();
  const walk = (value: unknown): unknown => {
    // XState numbers generated ids per process, and Actorum per actor.
    if (typeof value === 'string') return value.replace(/x:\d+/, 'x');
    if (typeof value !== 'object' || value === null || value instanceof Date) return value;
    if ('sessionId' in value)
      return `ref ${numbers.get(value as Ref) ?? numbers.set(value as Ref, numbers.size).size - 1}`;
    if (seen.has(value)) return `same as ${seen.get(value)}`;
    seen.set(value, seen.size);
    if (value instanceof Map || value instanceof Set) return [value.constructor.name, [...value].map(walk)];
    // The stacks of errors differ, because the callers do.
    const fields = value instanceof Error ? { ...value, message: value.message, cause: value.cause } : value;
    const entries = Object.entries(fields).map(([name, field]) => [
      name,
      name === 'version' ? Number(field) - version : walk(field),
    ]);
    return [value.constructor?.name, ...entries];
  };
  walk(root);
  // A finished root takes no further step, so it frees the children that its context does not refer to.
  const isActive = root.getSnapshot().status === 'active';
  const all: unknown[] = [isActive && walk(root.system.get('known'))];
  for (const ref of numbers.keys()) {
    // An object that two actors share is stored once for each, as in XState's persisted snapshots.
    seen.clear();
    const snapshot = ref.getSnapshot();
    const { status, value, context, output, error, children = {} } = snapshot;
    const family = isActive && [isRunning(ref), walk(Object.entries(children))];
    all.push([status, value, saveHistory(snapshot), walk([context, output, error]), family]);
  }
  return inspect(all, { depth: null, breakLength: 150, maxArrayLength: null });
}

/** Changes a value in place, as a sender does that reuses its buffer. */
function overwrite(value: unknown): void {
  if (value instanceof Date) value.setTime(99);
  else if (value instanceof Map) for (const inner of value.values()) inner.clear();
  else if (Array.isArray(value)) value.length = 0;
  else if (Object(value) === value) Object.assign(value as object, { x: 'overwritten' });
}

/** The reference: a stock actor on a manual clock. */
class Stock {
  readonly actor: newest.Actor<newest.AnyStateMachine>;
  readonly emitted: unknown[] = [];
  timers: { dueMs: number; fire: () => void }[] = [];
  events = 0;
  hasWithheld = false;
  #isDelayed = false;

  constructor(x: typeof newest, machine: newest.AnyStateMachine, wallMs: () => number) {
    const clock = {
      setTimeout: (fire: () => void, ms: number) =>
        this.timers[this.timers.push({ dueMs: wallMs() + ms, fire }) - 1],
      clearTimeout: (timer: unknown) => this.#clear(timer),
    };
    const children = new Map<unknown, Ref[]>();
    // XState leaves some children of an ended machine running. A durable actor stops them.
    const stopChildren = (parent: Ref) => {
      for (const child of children.get(parent) ?? []) {
        if (child._processingStatus === 0) stopChildren(child);
        Reflect.get(child.system, '_unregister')(child);
        Reflect.get(child, '_stop').call(child);
      }
    };
    const inspect = ({ type, actorRef }: newest.InspectionEvent) => {
      const child = actorRef as Ref;
      if (type !== '@xstate.actor' || child._parent === undefined) return;
      children.set(child._parent, [...(children.get(child._parent) ?? []), child]);
      child.subscribe({ error: () => stopChildren(child), complete: () => stopChildren(child) });
    };
    this.actor = x.createActor(machine, { input: { id: 'a' }, clock, inspect });
    const system = this.actor.system as unknown as {
      _relay(source: Ref, target: Ref, event: newest.EventObject): void;
    };
    const { _relay } = system;
    system._relay = (source, target, event) => {
      // A durable actor keeps a delayed event that its receiver does not know. A stock receiver would ignore it, but
      // still publish a snapshot, which its parent's `onSnapshot` would take.
      const receiver = this.#isDelayed ? machineOf(target.logic) : null;
      this.#isDelayed = false;
      if (receiver !== null && !knowsEvent(receiver, event.type)) this.hasWithheld = true;
      // XState ignores an event for a stopped actor, too, but its development build warns.
      else if (++this.events <= MAX_EVENTS && target._processingStatus !== 2) _relay(source, target, event);
    };
    this.actor.on('*', (event) => this.emitted.push(event));
    this.actor.subscribe({ error() {} });
    this.actor.start();
  }

  get isLooping(): boolean {
    return this.events > MAX_EVENTS;
  }

  fire(dueMs: number): void {
    for (const timer of this.timers.filter((one) => one.dueMs === dueMs)) {
      if (!this.timers.includes(timer)) continue;
      this.#clear(timer);
      this.#isDelayed = true;
      timer.fire();
    }
  }

  #clear(timer: unknown): void {
    this.timers = this.timers.filter((one) => one !== timer);
  }
}

class Comparison {
  readonly #moves: Prng;
  /** Disruptions have their own numbers, so that a seed has the same moves with and without them. */
  readonly #faults: Prng;
  readonly #rate: number;
  readonly #world = new World();
  readonly #stockWorld = new World();
  readonly #compile: (build: Build, world?: World) => newest.AnyStateMachine;
  readonly #owner: MemoryOwner;
  readonly #stock: Stock;
  readonly #story: string[];
  #name = 'm0/a';
  #version = 0;

  /** @param rate the chance of a disruption after each move */
  constructor(x: typeof newest, seed: number, rate: number, widths: readonly number[]) {
    this.#moves = new Prng(seed);
    this.#faults = new Prng(seed).fork();
    this.#rate = rate;
    this.#story = [`seed ${seed}`];
    const bytes = Uint8Array.from({ length: 8000 }, () => this.#moves.below(256));
    this.#compile = (build, world = this.#world) => randomSystem(x, new Tape(bytes), world, widths, build);
    this.#owner = new MemoryOwner([this.#compile({ version: 0 })]);
    this.#owner.hasExecutorProcess = true;
    this.#stock = new Stock(x, this.#compile({ version: 0 }, this.#stockWorld), () => this.#owner.wallMs);
  }

  /** Returns the number of moves. */
  async run(): Promise<number> {
    if (this.#stock.isLooping) return 0;
    let answer: unknown = await this.#owner.create(this.#name);
    for (let move = 0; move < MOVES; move += 1) {
      const { status } = this.#stock.actor.getSnapshot();
      if (status === 'error') {
        // A durable actor keeps its state instead.
        this.#expect(JSON.stringify([answer, this.#owner.readActor(this.#name)])).toContain(' fails on ');
        return move;
      }
      if (status === 'active' && this.#faults.chance(this.#rate)) await this.#disrupt();
      this.#compareStates(this.#version);
      this.#compareEffects();
      if (status !== 'active') return move;
      this.#expect([...this.#world.open.keys()].sort()).toEqual([...this.#stockWorld.open.keys()].sort());
      this.#stock.events = 0;
      answer = await this.#moves.pick([this.#send, this.#passTime, this.#endWork]).call(this);
      if (this.#stock.isLooping) return move;
    }
    return MOVES;
  }

  async #disrupt(): Promise<void> {
    // Older code gets past the children only if all have finished. That is rare, so it is not left to chance.
    const machines = this.#listChildMachines();
    const haveFinished = machines.length > 0 && !machines.some(isRunning) && this.#faults.chance(0.5);
    const [name, disrupt] = haveFinished
      ? ['rollback', this.#disruptions.rollback]
      : this.#faults.pick(Object.entries(this.#disruptions));
    this.#story.push(name);
    await disrupt();
  }

  #listChildMachines(): readonly Ref[] {
    const { children, context } = this.#stock.actor.getSnapshot();
    return [...Object.values(children), ...context.refs].filter(({ logic }) => machineOf(logic));
  }

  readonly #disruptions = {
    restart: () => this.#owner.restart(),
    deploy: async () => {
      this.#version += 1;
      await this.#owner.restart(this.#compile({ version: this.#version }));
    },
    rollback: async () => {
      await this.#disruptions.deploy();
      await this.#ask('migrate');
      await this.#visit({
        version: this.#version - 1,
        ...(this.#faults.chance(0.5) && { change: 'lacks children' }),
      });
    },
    'migration to the end': async () => {
      if (this.#listChildMachines().some(isRunning))
        await this.#visit({ version: this.#version + 1, change: 'migrates to the end' });
    },
    pause: async () => {
      await this.#ask('pause');
      await this.#ask('resume');
      await this.#sendLate();
    },
    timeout: async () => {
      await this.#owner.settle(TIMEOUT_MS);
      await this.#sendLate();
    },
    'export and import': async () => {
      const [live, row] = this.#open();
      const text = exportActor(live, row);
      const exported = revive(JSON.parse(this.#faults.chance(0.5) ? text : withoutTypes(text)));
      await this.#ask('remove');
      this.#name += '+';
      const { types } = this.#owner;
      const body = { ...exported, promises: 'restart' };
      const context = { ...STILL, token: `import${this.#name.length}` };
      // Every other import takes the way of a large one.
      const state =
        text.length % 2 === 0
          ? types.codec.encode(body, String)
          : packImport(new LiveActor(types, live.type, this.#name, context), body);
      this.#expect((await this.#owner.ask(this.#name, { type: 'import', state })).text).toBeUndefined();
    },
  };

  /** Lets other code store the actor, unless it refuses to read it, and returns to the present code. */
  async #visit(build: Build): Promise<void> {
    await this.#owner.restart(this.#compile(build));
    const { text } = await this.#ask('migrate');
    if (text === undefined && build.change !== 'lacks children') this.#compareStates(build.version);
    await this.#owner.restart(this.#compile({ version: this.#version }));
    this.#allowNotices('cannot be read by this code');
  }

  async #sendLate(): Promise<void> {
    for (const send of this.#world.abandoned.splice(0)) send();
    await this.#owner.settle();
    this.#allowNotices('it ignores A from an attempt');
  }

  /** Sometimes gives the next move to a new owner, before it has restarted any callback. */
  #mayCrash(): void {
    if (!this.#faults.chance(this.#rate / 3)) return;
    this.#story.push('crash');
    this.#owner.crash();
  }

  async #send(): Promise<unknown> {
    const type = this.#moves.pick(EVENTS);
    const make = this.#moves.pick(VALUES);
    this.#mayCrash();
    this.#story.push(type);
    this.#stock.actor.send({ type, value: make() });
    return this.#stock.isLooping || this.#owner.send(this.#name, { type, value: make() });
  }

  async #passTime(): Promise<unknown> {
    const dueMs = Math.min(this.#owner.wallMs + 50, ...this.#stock.timers.map((timer) => timer.dueMs));
    this.#mayCrash();
    this.#story.push(`${dueMs - this.#owner.wallMs} ms`);
    this.#owner.wallMs = dueMs;
    this.#stock.fire(dueMs);
    return this.#stock.isLooping || this.#owner.settle();
  }

  async #endWork(): Promise<unknown> {
    const world = this.#world;
    if (world.open.size === 0) return;
    const label = this.#moves.pick([...this.#stockWorld.open.keys()]);
    const make = this.#moves.pick(VALUES);
    const flag = this.#moves.chance(0.3);
    this.#story.push(`${label} ${flag}`);
    this.#stockWorld.open.get(label)?.end(make(), flag);
    await new Promise(setImmediate);
    if (this.#stock.isLooping) return;
    const value = make();
    world.open.get(label)?.end(value, flag);
    // XState has handled the event by now.
    await new Promise(setImmediate);
    overwrite(value);
    world.hasBug = world.open.has(label) && this.#faults.chance(this.#rate);
    await this.#owner.settle();
    world.hasBug = false;
    return this.#allowNotices('a passing bug') && this.#ask('retry');
  }

  #compareStates(version: number): void {
    const [live, row] = this.#open();
    this.#expect(() => load(live, row)).not.toThrow();
    this.#expect(describe(live.root as never, version)).toBe(describe(this.#stock.actor as never, 0));
  }

  #compareEffects(): void {
    const { notices, committed, rows } = this.#owner;
    if (this.#stock.hasWithheld) this.#allowNotices('dead letter');
    this.#expect([notices, [...rows.keys()]]).toEqual([[], [this.#name]]);
    this.#expect(committed.flatMap(({ emitted = '[]' }) => JSON.parse(emitted))).toEqual(this.#stock.emitted);
    // A callback that begins and ends within one step never starts.
    const expected = [...this.#world.received.keys()].map((label) => [
      label,
      this.#stockWorld.received.get(label),
    ]);
    this.#expect([...this.#world.received]).toEqual(expected);
  }

  /** Removes the lines of the log that have this text, and returns whether there were any. */
  #allowNotices(text: string): boolean {
    const all = this.#owner.notices.splice(0);
    return this.#owner.notices.push(...all.filter((one) => !one.includes(text))) < all.length;
  }

  #open(): Parameters<typeof load> {
    const { types, rows } = this.#owner;
    return [new LiveActor(types, types.get('m0')!, this.#name, STILL), rows.get(this.#name)?.[1] as never];
  }

  #ask(type: string) {
    return this.#owner.ask(this.#name, { type });
  }

  #expect(value: unknown) {
    return expect(value, this.#story.join(', '));
  }
}

/** Seeds that notice the bugs of scripts/mutants.list.ts. */
const WITH_PLANTED_BUGS = [1, 2, 7, 9, 11, 16, 27, 48];

const range = (first: number, last = first) =>
  Array.from({ length: last - first + 1 }, (_, at) => first + at);

async function compare(x: unknown, usual: readonly number[], rate = 0.4, widths: readonly number[] = []) {
  const [first, last] = process.env.SEED?.split('-').map(Number) ?? [];
  let moves = 0;
  for (const seed of first === undefined ? usual : range(first, last))
    moves += await new Comparison(x as typeof newest, seed, rate, widths).run();
  if (first === undefined) expect(moves).toBeGreaterThan(7 * usual.length);
}

const TIMEOUT = { timeout: process.env.SEED === undefined ? 120_000 * MORE : 0 };

it('a durable actor behaves like a plain actor of the newest supported XState', TIMEOUT, () =>
  compare(newest, [...WITH_PLANTED_BUGS, ...soakOnly(...range(101, 100 + 8 * MORE))]),
);

it('many children and nested children behave as in XState', TIMEOUT, async () => {
  for (const rate of SOAK ? [0, 1] : [0.3])
    await compare(newest, range(1, SOAK ? 2 * MORE : 1), rate, [20, 3]);
});
