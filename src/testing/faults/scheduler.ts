import type { Tracer } from '../../trace/tracer.ts';
import { Dice } from '../../util/prng.ts';
import type { Circumstances } from '../histories/index.ts';
import type { Fate, Fault, FaultBand, FaultyCluster, FaultyNode, Link, Strike } from './fault.ts';
import type { FixedStrike, Injection } from './grammar.ts';
import { FAULTS } from './index.ts';
import { kill, killed } from './kill.ts';
import { type Load, steadyTurnsOf, type Turn, turnsOf } from './turns.ts';

export type FaultSchedulerOptions = {
  /** Virtual or real time, in milliseconds. */
  readonly clock: {
    readonly nowMs: number;
    after(delayMs: number, run: () => void, drawDelayMs?: () => number): unknown;
  };
  readonly dice: Dice;
  readonly cluster: Omit<FaultyCluster, 'dice' | 'draw'>;
  /** Faults without a rate take turns within this load. If absent, they strike at random, at their default rates. */
  readonly load?: Load;
  /** Called when a fault begins, and as `<name>-end` when it ends. @param text details; empty at the end */
  record(fault: string, nodes: readonly string[], text: string): void;
  readonly tracer: Tracer | null;
};

type Open = {
  readonly fault: Fault;
  readonly nodes: readonly string[];
  readonly cuts: readonly Cut[];
  readonly end: () => void;
  readonly place: number;
};

type Cut = NonNullable<Circumstances['cuts']>[number];
type Clock = NonNullable<Circumstances['clocks']>[number];

/** The duration of a temporary fault that does not define its own, in milliseconds. */
const LASTS_MS = [500, 3000] as const;
/** In the simulator, the share of faults whose first strike is early, and the time of that strike in milliseconds. */
const EARLY_SHARE = 0.5;
const EARLY_MS = [100, 1000] as const;
/** A fault that cannot strike at the start of its turn, as without a leader, tries again after this time. */
const RETRY_MS = 100;

/** Starts the faults of a run, each at its own rate, and ends them. */
export class FaultScheduler {
  /** All faults so far, in the order in which they began. */
  readonly bands: FaultBand[] = [];
  /** The strikes of the nemesis so far. `repeat` takes them. */
  readonly strikes: FixedStrike[] = [];
  /** Possible causes of lost writes: cut links and wrong clocks. */
  readonly circumstances: { readonly cuts: Cut[]; readonly clocks: Clock[] } = { cuts: [], clocks: [] };
  readonly #options: FaultSchedulerOptions;
  readonly #wrongClocks = new Map<string, Clock>();
  readonly #open = new Set<Open>();
  #isOver = false;

  constructor(options: FaultSchedulerOptions) {
    this.#options = options;
  }

  /** The names of all faults that are active now. */
  get open(): readonly string[] {
    return [...this.#open].map(({ fault }) => fault.name);
  }

  /** Starts the faults. Each has its own dice, so that a run without one of them has the same other faults. */
  begin(injections: readonly Injection[]): void {
    const { dice, load } = this.#options;
    const byTurns = injections.filter(({ perSecond }) => perSecond === null);
    for (const fault of FAULTS) {
      const own = dice.fork();
      for (const injection of injections) {
        if (injection.fault !== fault.name) continue;
        const cluster = this.#clusterFor(fault, own.fork());
        const strike = () => this.#strike(fault, cluster, injection.parameter);
        const perSecond = injection.perSecond ?? fault.perSecond;
        if (injection.perSecond === null && load !== undefined) {
          const turns =
            perSecond === null
              ? steadyTurnsOf(load)
              : turnsOf(load, byTurns.indexOf(injection), cluster.dice);
          for (const turn of turns) this.#takeTurn(turn, fault, strike);
        } else if (perSecond === null) this.#begin(fault, strike, null);
        else {
          // Many bugs need a fault during the first election, or before the first entries are on all disks.
          const isEarly = load === undefined && cluster.dice.chance(EARLY_SHARE);
          const firstMs = isEarly ? cluster.dice.between(...EARLY_MS) : cluster.dice.waitMs(perSecond);
          this.#often(perSecond, fault, cluster.dice, strike, firstMs);
        }
      }
    }
  }

  /** Schedules a strike of an earlier run. Call it at time 0. */
  repeat({ fault: name, parameter, atMs, seed }: FixedStrike): void {
    const fault = FAULTS.find((one) => one.name === name) as Fault;
    const dice = new Dice(seed);
    const strike = () => this.#strike(fault, this.#clusterFor(fault, dice), parameter);
    if (atMs === 0) return this.#begin(fault, strike, null);
    this.#options.clock.after(atMs, () => {
      // A copy of the dice gives the same duration each time.
      const lasts = ({ lastsMs = LASTS_MS }: Strike) => new Dice(dice.state).between(...lastsMs);
      if (!this.#isOver) this.#begin(fault, strike, lasts);
    });
  }

  /** Begins a fault that lasts until `lift` or `heal`. */
  impose(fault: Fault, strike: (cluster: FaultyCluster) => Strike | null): void {
    this.#begin(fault, () => strike(this.#clusterFor(fault, this.#options.dice)), null);
  }

  /** Ends the active faults for which `isMeant` holds. */
  lift(isMeant: (fault: Fault, nodes: readonly string[], cuts: readonly Cut[]) => boolean): void {
    for (const open of [...this.#open]) if (isMeant(open.fault, open.nodes, open.cuts)) this.#end(open);
  }

  /** Crashes a node, and restarts it after `forMs`. @param fate what becomes of an unfinished write */
  kill(node: FaultyNode, fate: Fate, forMs: number): void {
    if (node.isDown || this.#isOver) return;
    const { dice } = this.#options;
    this.#begin(
      kill,
      () => killed(this.#clusterFor(kill, dice), [node], fate),
      () => forMs,
    );
  }

  /** Ends all faults, and starts no others. */
  heal(): void {
    this.#isOver = true;
    this.lift(() => true);
  }

  #strike(fault: Fault, cluster: FaultyCluster, parameter: Injection['parameter']): Strike | null {
    const fixed = { fault: fault.name, parameter, atMs: this.#options.clock.nowMs, seed: cluster.dice.state };
    const isFirst = this.#options.load !== undefined && !this.strikes.some((one) => one.fault === fault.name);
    const strike = fault.strike(cluster, parameter, isFirst);
    if (strike !== null) this.strikes.push(fixed);
    return strike;
  }

  #often(
    perSecond: number,
    fault: Fault,
    dice: Dice,
    strike: () => Strike | null,
    waitMs = dice.waitMs(perSecond),
  ): void {
    this.#options.clock.after(
      waitMs,
      () => {
        if (this.#isOver) return;
        this.#begin(fault, strike, ({ lastsMs = LASTS_MS }) => dice.between(...lastsMs));
        this.#often(perSecond, fault, dice, strike);
      },
      () => dice.waitMs(perSecond),
    );
  }

  /** @param turn its times count from now */
  #takeTurn({ fromMs, toMs }: Turn, fault: Fault, strike: () => Strike | null): void {
    const { clock } = this.#options;
    const endMs = clock.nowMs + (toMs ?? Number.POSITIVE_INFINITY);
    const attempt = (): void => {
      if (this.#isOver) return;
      const before = this.bands.length;
      this.#begin(fault, strike, toMs === null ? null : () => Math.max(0, endMs - clock.nowMs));
      if (this.bands.length === before && clock.nowMs + RETRY_MS < endMs) clock.after(RETRY_MS, attempt);
    };
    if (fromMs === 0) attempt();
    else clock.after(fromMs, attempt);
  }

  /** @param lasts returns the duration in milliseconds; null for a fault that lasts until `heal` */
  #begin(fault: Fault, begin: () => Strike | null, lasts: ((strike: Strike) => number) | null): void {
    const { clock, cluster } = this.#options;
    const leader = cluster.nodes.find(({ leads }) => leads)?.name;
    const cutBefore = this.circumstances.cuts.length;
    const strike = begin();
    if (strike === null) return;
    const { nodes, end } = strike;
    const text = describe(strike, leader);
    const fromMs = clock.nowMs;
    const place = this.bands.length;
    this.bands.push({ fault: fault.name, nodes, text, fromMs, toMs: end === undefined ? fromMs : null });
    this.#watchClocks();
    this.#tell(fault, fault.name, nodes, text);
    if (end === undefined) return;
    const open = { fault, nodes, cuts: this.circumstances.cuts.slice(cutBefore), end, place };
    this.#open.add(open);
    if (lasts !== null)
      clock.after(
        lasts(strike),
        () => this.#end(open),
        () => lasts(strike),
      );
  }

  #end(open: Open): void {
    if (!this.#open.delete(open)) return;
    const { fault, nodes, end, place } = open;
    end();
    this.bands[place] = { ...(this.bands[place] as FaultBand), toMs: this.#options.clock.nowMs };
    this.#watchClocks();
    this.#tell(fault, `${fault.name}-end`, nodes, '');
  }

  #tell({ isTraced }: Fault, name: string, nodes: readonly string[], text: string): void {
    const { tracer, record } = this.#options;
    record(name, nodes, text);
    if (isTraced !== true) tracer?.fault({ fault: name, nodes, text: `${name}: ${text || nodes.join(' ')}` });
  }

  #watchClocks(): void {
    const { clock, cluster } = this.#options;
    for (const { name, clockOffsetMs } of cluster.nodes) {
      const known = this.#wrongClocks.get(name);
      if ((known?.offsetMs ?? 0) === clockOffsetMs) continue;
      if (known !== undefined) (known as { toMs: number }).toMs = clock.nowMs;
      this.#wrongClocks.delete(name);
      if (clockOffsetMs === 0) continue;
      const wrong = {
        node: name,
        offsetMs: clockOffsetMs,
        fromMs: clock.nowMs,
        toMs: Number.POSITIVE_INFINITY,
      };
      this.#wrongClocks.set(name, wrong);
      this.circumstances.clocks.push(wrong);
    }
  }

  #cut(links: readonly Link[]): () => void {
    const { clock, cluster } = this.#options;
    const undo = cluster.cut(links);
    const period = { fromMs: clock.nowMs, toMs: Number.POSITIVE_INFINITY };
    const cuts = links.map(([src, dest]) => ({ src, dest, ...period }));
    this.circumstances.cuts.push(...cuts);
    return () => {
      undo();
      for (const cut of cuts) cut.toMs = clock.nowMs;
    };
  }

  #clusterFor(fault: Fault, dice: Dice): FaultyCluster {
    const { cluster } = this.#options;
    const draw = (isLeader = false) => {
      const leader = isLeader ? cluster.nodes.find(({ isRunning, leads }) => isRunning && leads) : undefined;
      const node = leader ?? dice.pick(cluster.nodes);
      return this.#strikes(fault, node) ? null : node;
    };
    const cut = (links: readonly Link[]) => this.#cut(links);
    return Object.create(cluster, { dice: { value: dice }, draw: { value: draw }, cut: { value: cut } });
  }

  /** Whether this fault affects this node, and no other, now. */
  #strikes(fault: Fault, { name }: FaultyNode): boolean {
    for (const open of this.#open) {
      if (open.fault === fault && open.nodes.length === 1 && open.nodes[0] === name) return true;
    }
    return false;
  }
}

/** `n3 (it leads): 350 ms longer`. A text that already names the nodes is used alone. */
function describe({ nodes, text = '' }: Strike, leader: string | undefined): string {
  const names = nodes.map((name) => (name === leader ? `${name} (it leads)` : name)).join(', ');
  if (text === '' || names === '') return names + text;
  return nodes.every((name) => text.includes(name)) ? text : `${names}: ${text}`;
}
