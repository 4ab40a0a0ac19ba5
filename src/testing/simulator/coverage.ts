import type { ActorStep } from '../../runtime/chart-actor.ts';
import { stateText } from '../../runtime/plain-data.ts';
import { formatNemesis } from '../faults/grammar.ts';
import type { SimulationOptions } from './options.ts';

/**
 * What a run reaches: the transitions of its charts, and the states that a chart entered during a fault, such as a new
 * leader during a partition.
 */
export class Coverage {
  readonly #points = new Set<string>();
  /** The latest chart for each state and event. Most steps repeat a point, and building its text is slow. */
  readonly #reached = new Map<string, Map<string, string>>();

  /** @param faults returns the active faults */
  step({ chart, event, before, snapshot }: ActorStep, faults: () => readonly string[]): void {
    const [from, to] = [stateOf(before), stateOf(snapshot)];
    const events = this.#reached.get(to) ?? new Map<string, string>();
    if (events.get(event.type) !== chart) {
      this.#reached.set(to, events.set(event.type, chart));
      this.#points.add(`${chart} ${event.type} ${to}`);
    }
    if (from === to && !event.type.startsWith('snapshot.')) return;
    for (const fault of faults()) this.#points.add(`${fault} ${event.type} ${to}`);
  }

  get points(): readonly string[] {
    return [...this.#points];
  }
}

/** The text of each state value. The accelerator uses one object for all equal values. */
const STATE_TEXTS = new WeakMap<object, string>();

/** All active states, also those of parallel regions. */
function stateOf(snapshot: unknown): string {
  const value = (snapshot as { readonly value?: unknown } | null)?.value;
  if (typeof value !== 'object' || value === null) return String(value);
  const text = STATE_TEXTS.get(value) ?? stateText(value);
  STATE_TEXTS.set(value, text);
  return text;
}

/** The number of seeds to choose from for each later run. */
const CANDIDATES = 4;
/** The weight of the latest run in the averages. */
const LATEST_SHARE = 0.1;

/**
 * Chooses the seeds of many runs. The first ones are consecutive. For each later run it compares the options that a few
 * seeds draw, and takes the seed whose options have led earlier runs to points that few runs have reached.
 *
 * A choice depends only on runs that are at least `ahead` places before it. These have ended by then, however many
 * processes there are, so the number of processes does not change the choices.
 */
export class GuidedSeeds {
  readonly #first: number;
  readonly #ahead: number;
  readonly #optionsOf: (seed: number) => SimulationOptions;
  readonly #chosen: number[] = [];
  /** The points that finished runs have reached and that are not counted yet, by the places of the runs. */
  readonly #waiting = new Map<number, readonly string[]>();
  /** The number of runs that have reached each point. */
  readonly #counts = new Map<string, number>();
  /** For each option, how rare the points are that runs with it reach, compared with an average run. */
  readonly #worth = new Map<string, number>();
  #averageRarity = 0;

  constructor(first: number, ahead: number, optionsOf: (seed: number) => SimulationOptions) {
    this.#first = first;
    this.#ahead = ahead;
    this.#optionsOf = optionsOf;
  }

  /** The highest seed so far. */
  get last(): number {
    return (this.#first + (this.#chosen.at(-1) ?? 0)) >>> 0;
  }

  /** The options of a run, by its place. The first requests for each place must come in order. */
  optionsOf(position: number): SimulationOptions {
    this.#chosen[position] ??= position < this.#ahead ? position : this.#choose(position);
    return this.#optionsOf((this.#first + this.#chosen[position]) >>> 0);
  }

  /** Called when a run has ended. */
  learn(position: number, points: readonly string[]): void {
    this.#waiting.set(position, points);
  }

  #choose(position: number): number {
    const known = position - this.#ahead;
    this.#count(this.optionsOf(known), this.#waiting.get(known) ?? []);
    this.#waiting.delete(known);
    const first = this.#ahead + known * CANDIDATES;
    let [best, most] = [first, -1];
    for (let candidate = first; candidate < first + CANDIDATES; candidate += 1) {
      const traits = traitsOf(this.#optionsOf((this.#first + candidate) >>> 0));
      const worth = traits.reduce((sum, trait) => sum + (this.#worth.get(trait) ?? 2), 0) / traits.length;
      if (worth > most) [best, most] = [candidate, worth];
    }
    return best;
  }

  #count(options: SimulationOptions, points: readonly string[]): void {
    let rarity = 0;
    for (const point of points) {
      const count = (this.#counts.get(point) ?? 0) + 1;
      this.#counts.set(point, count);
      rarity += 1 / count;
    }
    this.#averageRarity += (rarity - this.#averageRarity) * (this.#averageRarity === 0 ? 1 : LATEST_SHARE);
    const relative = this.#averageRarity === 0 ? 1 : rarity / this.#averageRarity;
    for (const trait of traitsOf(options)) {
      const before = this.#worth.get(trait) ?? 1;
      this.#worth.set(trait, before + (relative - before) * LATEST_SHARE);
    }
  }
}

/**
 * The options that a seed has drawn, as texts: each fault, each pair of faults, and the size of the cluster and of its
 * logs.
 */
function traitsOf({ nodes, checkpointEntries, nemesis }: SimulationOptions): readonly string[] {
  const faults = nemesis.map((injection) => formatNemesis([injection]));
  const pairs = nemesis.flatMap((a, i) => nemesis.slice(i + 1).map((b) => `${a.fault} ${b.fault}`));
  return [`nodes ${nodes}`, `checkpoint ${checkpointEntries}`, ...faults, ...pairs];
}
