import { inspect } from 'node:util';
import { expect, it } from 'vitest';
import * as newest from 'xstate';
import * as oldest from 'xstate-oldest';
import { type ActorType, knowsEvent } from '../../../src/actors/model/actor-types.ts';
import { machineOf } from '../../../src/actors/model/xstate-internals.ts';
import { LiveActor } from '../../../src/actors/step/live-actor.ts';
import { load } from '../../../src/actors/step/restore.ts';
import { STILL } from '../../../src/testing/scenario/world.ts';
import { Prng } from '../../../src/util/prng.ts';
import { Tape } from '../../runtime/accelerate/tape.ts';
import { MORE, SOAK, soakOnly } from '../../support/more.ts';
import { MemoryOwner } from '../memory-owner.ts';
import { EVENTS, randomSystem, VALUES, World } from '../random-system.ts';

/**
 * Gives the same events, times and results to a stock XState actor and to a durable one. The durable one is stored and
 * loaded between any two steps, and often gets a new owner. `SEED=17 npx vitest run actors/step/differential` runs one seed.
 */

const NAME = 'm0/a';
const MOVES = 25;
/** More events than this at once are an endless loop, which would block the stock actor. */
const MAX_EVENTS = 300;

type Ref = newest.AnyActorRef & { readonly _processingStatus: number };

/** An actor with all its children as text. Refs are named by their labels, and ids that XState makes up are left out. */
function describe(root: Ref): string {
  const numbers = new Map<Ref, number>();
  const seen = new Map<object, number>();
  const walk = (value: unknown): unknown => {
    if (typeof value === 'string') return value.replace(/x:\d+/, 'x');
    if (typeof value !== 'object' || value === null || value instanceof Date) return value;
    if ('sessionId' in value)
      return `ref ${numbers.get(value as Ref) ?? numbers.set(value as Ref, numbers.size).size - 1}`;
    if (seen.has(value)) return `same as ${seen.get(value)}`;
    seen.set(value, seen.size);
    if (value instanceof Map || value instanceof Set) return [value.constructor.name, [...value].map(walk)];
    const fields = value instanceof Error ? { ...value, message: value.message, cause: value.cause } : value;
    return [value.constructor?.name, ...Object.entries(fields).map(([name, field]) => [name, walk(field)])];
  };
  walk(root);
  const all: unknown[] = [];
  for (const ref of numbers.keys()) {
    // An object that two actors share is stored once for each.
    seen.clear();
    const { status, value, context, output, children = {} } = ref.getSnapshot();
    const runs = ref._processingStatus === 1 && root.getSnapshot().status === 'active';
    all.push([
      status,
      value,
      walk(context),
      walk(output),
      runs ? Object.values(children).map(walk) : 'ended',
    ]);
  }
  return inspect(all, { depth: null, breakLength: 150, maxArrayLength: null });
}

/** Seeds in which a delayed event is kept as a dead letter. */
const WITH_DEAD_LETTERS = [61, 117];
/** Seeds that notice the bugs of scripts/mutants.list.ts. */
const WITH_PLANTED_BUGS = [17, 26];

const firstSeeds = (count: number) => Array.from({ length: count }, (_, i) => i + 1);

/**
 * Returns the number of comparisons.
 * @param restarts the chance of a new owner after each step
 */
async function compare(
  x: typeof newest,
  seed: number,
  restarts = 0.3,
  widths: readonly number[] = [],
): Promise<number> {
  const prng = new Prng(seed);
  const bytes = Uint8Array.from({ length: 8000 }, () => prng.below(256));
  const [stockWorld, world] = [new World(), new World()];
  const owner = new MemoryOwner([randomSystem(x, new Tape(bytes), world, widths)]);
  let timers: { dueMs: number; fire: () => void }[] = [];
  const clock = {
    setTimeout: (fire: () => void, ms: number) => timers[timers.push({ dueMs: owner.wallMs + ms, fire }) - 1],
    clearTimeout: (timer: unknown) => {
      timers = timers.filter((one) => one !== timer);
    },
  };
  let events = 0;
  const stock = x.createActor(randomSystem(x, new Tape(bytes), stockWorld, widths), {
    input: { id: 'a' },
    clock,
  });
  const system = stock.system as unknown as {
    _relay(source: Ref, target: Ref, event: newest.EventObject): void;
  };
  const { _relay } = system;
  let isDelayed = false;
  let hasWithheld = false;
  system._relay = (source, target, event) => {
    // A durable actor keeps a delayed event that its receiver does not know. A stock receiver would ignore it, but
    // still publish a snapshot, which its parent's `onSnapshot` would take.
    const machine = isDelayed ? machineOf((target as { logic?: unknown }).logic) : null;
    isDelayed = false;
    if (machine !== null && !knowsEvent(machine, event.type)) {
      hasWithheld = true;
      return;
    }
    // XState ignores an event for a stopped actor, too, but its development build warns.
    if (++events <= MAX_EVENTS && target._processingStatus !== 2) _relay(source, target, event);
  };
  const emitted: unknown[] = [];
  stock.on('*', (event) => emitted.push(event));
  stock.subscribe({ error() {} });

  const story: string[] = [];
  const moves: readonly (() => Promise<unknown> | null)[] = [
    () => {
      const event = { type: prng.pick(EVENTS) };
      const make = prng.pick(VALUES);
      story.push(event.type);
      stock.send({ ...event, value: make() });
      return events > MAX_EVENTS ? null : owner.send(NAME, { ...event, value: make() });
    },
    () => {
      const dueMs = Math.min(owner.wallMs + 50, ...timers.map((timer) => timer.dueMs));
      story.push(`${dueMs - owner.wallMs} ms`);
      owner.wallMs = dueMs;
      for (const timer of timers.filter((one) => one.dueMs === dueMs)) {
        if (!timers.includes(timer)) continue;
        clock.clearTimeout(timer);
        isDelayed = true;
        timer.fire();
      }
      return events > MAX_EVENTS ? null : owner.settle();
    },
    async () => {
      if (stockWorld.open.size === 0) return;
      const [label, make, flag] = [
        prng.pick([...stockWorld.open.keys()]),
        prng.pick(VALUES),
        prng.chance(0.3),
      ];
      story.push(`${label} ${flag}`);
      stockWorld.open.get(label)?.end(make(), flag);
      await new Promise(setImmediate);
      if (events > MAX_EVENTS) return;
      world.open.get(label)?.end(make(), flag);
      await owner.settle();
    },
  ];
  stock.start();
  if (events > MAX_EVENTS) return 0;
  let answer: unknown = await owner.create(NAME);
  for (let move = 0; move < MOVES; move += 1) {
    const where = `seed ${seed}, after ${story.join(', ')}`;
    if (stock.getSnapshot().status === 'error') {
      // A durable actor keeps its state instead.
      expect(
        JSON.stringify([answer, owner.readActor(NAME)]),
        `${where}: ${inspect(stock.getSnapshot().error)}`,
      ).toContain(' fails on ');
      return move;
    }
    if (prng.chance(restarts)) await owner.restart();
    const live = new LiveActor(owner.types, owner.types.get('m0') as ActorType, NAME, STILL);
    expect(owner.rows.has(NAME), `${where}: ${owner.notices}`).toBe(true);
    load(live, owner.rows.get(NAME)?.[1] as never);
    expect(
      owner.notices.filter((text) => !hasWithheld || !text.includes('as a dead letter')),
      where,
    ).toEqual([]);
    expect(describe(live.root as never), where).toBe(describe(stock as never));
    expect(
      owner.committed.flatMap((change) => JSON.parse(change.emitted ?? '[]')),
      where,
    ).toEqual(emitted);
    if (stock.getSnapshot().status !== 'active') return move;
    const openIn = ({ open }: World) => Object.fromEntries([...open].map(([label, { got }]) => [label, got]));
    expect(openIn(world), where).toEqual(openIn(stockWorld));
    events = 0;
    answer = await prng.pick(moves)();
    if (events > MAX_EVENTS) return move;
  }
  return MOVES;
}

it.each([
  ['newest', newest, SOAK ? firstSeeds(26 * MORE) : [...firstSeeds(6), ...WITH_PLANTED_BUGS]],
  ['oldest', oldest as unknown as typeof newest, firstSeeds(SOAK ? 6 * MORE : 2)],
])(
  'a durable actor equals a stock actor of the %s supported XState',
  async (_, x, chosen) => {
    const { SEED } = process.env;
    const seeds = SEED === undefined ? [...WITH_DEAD_LETTERS, ...chosen] : [Number(SEED)];
    let compared = 0;
    for (const seed of seeds) compared += await compare(x, seed);
    expect(compared).toBeGreaterThan(SEED === undefined ? 8 * seeds.length : 0);
  },
  120_000 * MORE,
);

it.each([
  ['newest', newest],
  ...soakOnly<[[string, typeof newest]]>(['oldest', oldest as unknown as typeof newest]),
])(
  'wide and nested children equal those of the %s XState, with and without a restart after each step',
  async (_, x) => {
    const { SEED } = process.env;
    let compared = 0;
    for (const seed of SEED === undefined ? firstSeeds(SOAK ? 8 * MORE : 2) : [Number(SEED)]) {
      const steady = await compare(x, seed, 0, [20, 3]);
      expect(await compare(x, seed, 1, [20, 3]), `seed ${seed}`).toBe(steady);
      compared += steady;
    }
    expect(compared).toBeGreaterThan(SEED === undefined ? 15 : 0);
  },
  120_000 * MORE,
);
