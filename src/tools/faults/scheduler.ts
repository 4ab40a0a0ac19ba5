import type { RoleMembers } from '../../core/maelstrom/protocol/roles.ts';
import type { Tracer } from '../../core/trace/tracer.ts';
import { Prng } from '../../core/util/prng.ts';
import type { Circumstances } from '../histories/index.ts';
import { DATA_LOSS_FAULTS, losesData } from './data-loss.ts';
import type {
  DirectedLink,
  Fault,
  FaultBand,
  FaultyCluster,
  FaultyNode,
  InjectedFault,
  WriteOutcome,
} from './fault.ts';
import { crashesNode, type Injection, listTargets, type TimedFault } from './grammar.ts';
import { ALL_FAULTS, FAULTS } from './index.ts';
import { kill, killOne } from './kill.ts';
import { isLoadFault, LOAD_FAULTS } from './load.ts';
import { SendClassifier } from './sends.ts';

export type FaultSchedulerOptions = {
  /** Virtual or real time, in milliseconds. */
  readonly clock: {
    readonly nowMs: number;
    after(delayMs: number, run: () => void, drawDelayMs?: () => number): unknown;
  };
  readonly prng: Prng;
  readonly cluster: Omit<FaultyCluster, 'prng' | 'draw'>;
  /** The nodes of each role of a user's protocol, for the faults that name a role. */
  readonly roles?: RoleMembers;
  /** Faults without a rate take turns within this load. If absent, they occur at random, at their default rates. */
  readonly load?: Load;
  /** Whether a fault with `:leader` waits for a leader. Otherwise it hits any node while there is none. */
  expectsLeader(): boolean;
  /** Called when a fault begins, and as `<name>-end` when it ends. @param text details; empty at the end */
  record(fault: string, nodes: readonly string[], text: string): void;
  readonly tracer: Tracer | null;
};

type Open = {
  readonly fault: Fault;
  readonly nodes: readonly string[];
  readonly cuts: readonly Cut[];
  readonly end: () => void;
  readonly index: number;
};

/** A fault of the nemesis, with its parameter. */
type Planned = {
  readonly fault: Fault;
  /** Null if it names nodes or roles. */
  readonly parameter: Injection['parameter'];
  readonly prng: Prng;
  inject(): InjectedFault | null;
};

/** A fault of the nemesis that follows messages, from the time `readyMs` on. */
type Triggered = Injection & Required<Pick<Fault, 'trigger'>> & { readonly prng: Prng; readyMs: number };

type Cut = NonNullable<Circumstances['cuts']>[number];
type Clock = NonNullable<Circumstances['clocks']>[number];

/** The duration of a temporary fault that does not define its own, in milliseconds. */
const LASTS_MS = [500, 3000] as const;
/** In the simulator, the share of faults whose first injection is early, and its time in milliseconds. */
const EARLY_SHARE = 0.5;
const EARLY_MS = [100, 1000] as const;
/** A fault that has no target yet, or cannot be injected at the start of its turn, tries again after this time. */
const RETRY_MS = 100;
/** The share of its turn for which a fault lasts at least, if it has waited for its target. */
const LEAST_TURN_SHARE = 0.5;
/** A fault with `:sender` follows each message with this chance, after less time than a message takes. */
const SENDER_SHARE = 0.2;
const SENDER_DELAY_MS = 0.01;

/** Starts the faults of a run, each at its own rate, and ends them. */
export class FaultScheduler {
  /** All faults so far, in the order in which they began. */
  readonly bands: FaultBand[] = [];
  /** The faults that the nemesis has injected so far. `repeat` takes them. */
  readonly timedFaults: TimedFault[] = [];
  /** Possible causes of lost writes: cut links and wrong clocks. */
  readonly circumstances: { readonly cuts: Cut[]; readonly clocks: Clock[] } = { cuts: [], clocks: [] };
  readonly #options: FaultSchedulerOptions;
  readonly #wrongClocks = new Map<string, Clock>();
  readonly #open = new Set<Open>();
  /** The active phases that end early on a condition. */
  readonly #waiting = new Map<Open, { readonly until: () => boolean; readonly expire: () => void }>();
  /** The faults with `:sender` that wait for a message, each with the function that begins it. */
  readonly #awaitingSender = new Map<Planned, () => void>();
  /** The injections with `targets` whose latest fault has not ended, by their views of the cluster. */
  readonly #busyTargets = new Set<FaultyCluster>();
  /** When each node has sent its latest message. */
  readonly #sentMs = new Map<string, number>();
  readonly #sends = new SendClassifier();
  readonly #triggered: Triggered[] = [];
  #isOver = false;

  constructor(options: FaultSchedulerOptions) {
    this.#options = options;
  }

  /** The names of all faults that are active now. */
  get open(): readonly string[] {
    return [...this.#open].map(({ fault }) => fault.name);
  }

  /** Starts the faults. Each has its own PRNG, so that a run without one of them has the same other faults. */
  begin(injections: readonly Injection[]): void {
    const { prng, load } = this.#options;
    const byTurns = injections.filter(({ perSecond }) => perSecond === null);
    const faults = [
      ...FAULTS,
      ...(injections.some(isLoadFault) ? LOAD_FAULTS : []),
      ...(injections.some(losesData) ? DATA_LOSS_FAULTS : []),
    ];
    for (const fault of faults) {
      const own = prng.fork();
      for (const injection of injections) {
        if (injection.fault !== fault.name) continue;
        const cluster = this.#clusterFor(fault, own.fork(), injection.parameter);
        const inject = () => this.#inject(fault, cluster, injection.parameter);
        const parameter = cluster.targets === undefined ? injection.parameter : null;
        const planned = { fault, inject, parameter, prng: cluster.prng };
        const perSecond = injection.perSecond ?? fault.perSecond;
        if (injection.perSecond === null && load !== undefined) {
          const turns =
            perSecond === null
              ? steadyTurnsOf(load)
              : turnsOf(load, byTurns.indexOf(injection), cluster.prng);
          for (const turn of turns) this.#takeTurn(turn, planned);
        } else if (perSecond === null) this.#begin(fault, inject, null);
        else {
          // Many bugs need a fault during the first election, or before the first entries are on all disks.
          const isEarly = load === undefined && cluster.prng.chance(EARLY_SHARE);
          const firstMs = isEarly ? cluster.prng.between(...EARLY_MS) : cluster.prng.waitMs(perSecond);
          // Some protocols send all their messages at the start.
          this.#often(perSecond, planned, isEarly && planned.parameter === 'sender' ? 0 : firstMs);
        }
      }
    }
    for (const injection of injections) {
      const trigger = ALL_FAULTS.find(({ name }) => name === injection.fault)?.trigger;
      if (trigger) this.#triggered.push({ ...injection, trigger, prng: prng.fork(), readyMs: 0 });
    }
  }

  /** Schedules one injection, such as one of an earlier run. */
  repeat({ fault: name, parameter, atMs, seed, sender }: TimedFault): void {
    const { clock } = this.#options;
    const fault = ALL_FAULTS.find((one) => one.name === name)!;
    const prng = new Prng(seed);
    const inject = () => this.#inject(fault, this.#clusterFor(fault, prng, parameter, sender), parameter);
    if (atMs === 0) return this.#begin(fault, inject, null);
    clock.after(atMs - clock.nowMs, () => {
      // A copy of the PRNG gives the same duration each time.
      const lasts = ({ lastsMs = LASTS_MS }: InjectedFault) => new Prng(prng.state).between(...lastsMs);
      if (!this.#isOver) this.#begin(fault, inject, lasts);
    });
  }

  /** Begins a fault that lasts until `lift` or `heal`. */
  impose(fault: Fault, inject: (cluster: FaultyCluster) => InjectedFault | null): void {
    this.#begin(fault, () => inject(this.#clusterFor(fault, this.#options.prng)), null);
  }

  /** Ends the active faults for which `isMeant` holds. */
  lift(isMeant: (fault: Fault, nodes: readonly string[], cuts: readonly Cut[]) => boolean): void {
    for (const open of [...this.#open]) if (isMeant(open.fault, open.nodes, open.cuts)) this.#end(open);
  }

  /** Crashes a node, and restarts it after `forMs`. @param outcome what becomes of an unfinished write */
  kill(node: FaultyNode, outcome: WriteOutcome, forMs: number): void {
    if (node.isDown || this.#isOver) return;
    const { prng } = this.#options;
    this.#begin(
      kill,
      () => killOne(this.#clusterFor(kill, prng), node, outcome),
      () => forMs,
    );
  }

  /** Ends the phases whose moment has come, right after the current event. Call it after each step of a node. */
  observe(): void {
    for (const { until, expire } of this.#waiting.values()) if (until()) this.#options.clock.after(0, expire);
  }

  /** Call it when a node sends a message to a node. */
  observeSend(node: string): void {
    const { clock } = this.#options;
    this.#sentMs.set(node, clock.nowMs);
    for (const [planned, begin] of this.#awaitingSender) {
      if (!planned.prng.chance(SENDER_SHARE)) continue;
      this.#awaitingSender.delete(planned);
      clock.after(SENDER_DELAY_MS, () => this.#isOver || begin());
    }
  }

  /** Draws the triggered faults. Call it when a node sends a message to any receiver. */
  trigger(sender: string, type: string, isToClient: boolean): void {
    if (this.#isOver || this.#triggered.length === 0) return;
    const { nowMs } = this.#options.clock;
    const send = this.#sends.classify(sender, type, isToClient, nowMs);
    if (send === null) return;
    for (const one of this.#triggered) {
      const { fault, parameter, trigger, prng } = one;
      if (nowMs < one.readyMs || !prng.chance(trigger.chance(send, parameter))) continue;
      one.readyMs = nowMs + trigger.pauseMs;
      const atMs = nowMs + SENDER_DELAY_MS + prng.between(0, prng.pick(trigger.maxDelaysMs(parameter)));
      this.repeat({ fault, parameter, atMs, seed: prng.seed(), sender });
    }
  }

  /** Ends all faults, and starts no others. */
  heal(): void {
    this.#isOver = true;
    this.lift(() => true);
  }

  #inject(fault: Fault, cluster: FaultyCluster, parameter: Injection['parameter']): InjectedFault | null {
    if ([...this.#waiting.keys()].some((open) => open.fault === fault)) return null;
    // A run with fewer nodes or faults than the original may lack the sender.
    if (fault.trigger && cluster.sender === undefined) return null;
    // An injection that names a role affects one of its nodes at a time.
    if (this.#busyTargets.has(cluster)) return null;
    const fixed = { fault: fault.name, parameter, atMs: this.#options.clock.nowMs, seed: cluster.prng.state };
    const isFirst =
      this.#options.load !== undefined && !this.timedFaults.some((one) => one.fault === fault.name);
    const injected = fault.inject(cluster, cluster.targets === undefined ? parameter : null, isFirst);
    if (injected === null) return null;
    this.timedFaults.push(cluster.sender ? { ...fixed, sender: cluster.sender.name } : fixed);
    if (fault.trigger) this.lift((other) => other === fault);
    const { end } = injected;
    if (cluster.targets === undefined || end === undefined) return injected;
    this.#busyTargets.add(cluster);
    return {
      ...injected,
      end: () => {
        this.#busyTargets.delete(cluster);
        end();
      },
    };
  }

  #often(perSecond: number, planned: Planned, waitMs = planned.prng.waitMs(perSecond)): void {
    const { prng } = planned;
    const begin = () => {
      this.#begin(planned.fault, planned.inject, ({ lastsMs = LASTS_MS }) => prng.between(...lastsMs));
      this.#often(perSecond, planned);
    };
    if (waitMs === 0) return this.#awaitTarget(planned, begin);
    this.#options.clock.after(
      waitMs,
      () => this.#awaitTarget(planned, begin),
      () => prng.waitMs(perSecond),
    );
  }

  /** @param turn its times count from now */
  #takeTurn({ fromMs, toMs }: Turn, planned: Planned): void {
    const { clock } = this.#options;
    const attempt = (leftMs: number): void => {
      if (this.#isOver) return;
      const before = this.bands.length;
      this.#begin(planned.fault, planned.inject, toMs === null ? null : () => leftMs);
      if (this.bands.length === before && leftMs > RETRY_MS)
        clock.after(RETRY_MS, () => attempt(leftMs - RETRY_MS));
    };
    const lengthMs = (toMs ?? Number.POSITIVE_INFINITY) - fromMs;
    const begin = (waitedMs: number) => attempt(Math.max(lengthMs - waitedMs, lengthMs * LEAST_TURN_SHARE));
    if (fromMs === 0) this.#awaitTarget(planned, begin);
    else clock.after(fromMs, () => this.#awaitTarget(planned, begin));
  }

  /** Calls `begin` as soon as the fault has its target, unless all faults end first. */
  #awaitTarget(planned: Planned, begin: (waitedMs: number) => void, waitedMs = 0): void {
    if (this.#isOver) return;
    const { clock, expectsLeader } = this.#options;
    const mustWait =
      planned.parameter === 'leader' && expectsLeader() && this.#findLeader(planned.fault) === undefined;
    if (mustWait) clock.after(RETRY_MS, () => this.#awaitTarget(planned, begin, waitedMs + RETRY_MS));
    else if (planned.parameter === 'sender') this.#awaitingSender.set(planned, () => begin(0));
    else begin(waitedMs);
  }

  /** @param lasts returns the duration in milliseconds; null for a fault that lasts until `heal` */
  #begin(
    fault: Fault,
    begin: () => InjectedFault | null,
    lasts: ((injected: InjectedFault) => number) | null,
  ): void {
    const { clock, cluster } = this.#options;
    const leaders = cluster.nodes.filter(({ leads }) => leads).map(({ name }) => name);
    const cutBefore = this.circumstances.cuts.length;
    const injected = begin();
    if (injected === null) return;
    const { nodes, end, next, until } = injected;
    const text = describe(injected, leaders);
    const fromMs = clock.nowMs;
    const index = this.bands.length;
    this.bands.push({ fault: fault.name, nodes, text, fromMs, toMs: end === undefined ? fromMs : null });
    this.#watchClocks();
    this.#tell(fault, fault.name, nodes, text);
    if (end === undefined) return;
    const open = { fault, nodes, cuts: this.circumstances.cuts.slice(cutBefore), end, index };
    this.#open.add(open);
    if (lasts === null) return;
    const expire = () => {
      if (!this.#open.has(open)) return;
      if (next === undefined) return this.#end(open);
      this.#end(open, () => {});
      // The start of a later phase is the seed of its duration. The fault's PRNG also serves further attempts to inject
      // it, and `repeat` makes none of those.
      const prng = new Prng(Math.round(clock.nowMs * 1000));
      this.#begin(fault, next, ({ lastsMs = LASTS_MS }) => prng.between(...lastsMs));
    };
    if (until !== undefined) this.#waiting.set(open, { until, expire });
    clock.after(lasts(injected), expire, () => lasts(injected));
  }

  #end(open: Open, end = open.end): void {
    if (!this.#open.delete(open)) return;
    this.#waiting.delete(open);
    const { fault, nodes, index } = open;
    end();
    this.bands[index] = { ...this.bands[index]!, toMs: this.#options.clock.nowMs };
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

  #cut(links: readonly DirectedLink[]): () => void {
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

  #clusterFor(
    fault: Fault,
    prng: Prng,
    parameter: Injection['parameter'] = null,
    sender?: string,
  ): FaultyCluster {
    const { cluster, roles = {} } = this.#options;
    const targets = listTargets({ fault: fault.name, parameter }, roles);
    const isEligible = ({ name }: FaultyNode) =>
      (targets?.flat().includes(name) ?? true) &&
      !(crashesNode(fault.name) && cluster.failures?.of(name) === 'none');
    const draw = (isLeader = false) => {
      const leader = isLeader ? this.#findLeader(fault) : undefined;
      const eligible = cluster.nodes.filter(isEligible);
      const node = leader ?? (eligible.length === 0 ? null : prng.pick(eligible));
      return node === null || this.#isAffected(fault, node) ? null : node;
    };
    const drawSender = () => {
      const latestMs = Math.max(...this.#sentMs.values());
      const senders = cluster.nodes.filter(({ name }) => this.#sentMs.get(name) === latestMs);
      return senders.length === 0 ? null : prng.pick(senders);
    };
    const cut = (links: readonly DirectedLink[]) => this.#cut(links);
    const isActive = (faults: readonly Fault[]) =>
      [...this.#open].some((open) => faults.includes(open.fault));
    return Object.create(cluster, {
      prng: { value: prng },
      targets: { value: targets },
      draw: { value: draw },
      drawSender: { value: drawSender },
      sender: { value: cluster.nodes.find(({ name }) => name === sender) },
      cut: { value: cut },
      isActive: { value: isActive },
    });
  }

  /** Finds a running leader that this fault does not affect yet. A killed process may not have exited yet. */
  #findLeader(fault: Fault): FaultyNode | undefined {
    const isKilled = ({ name }: FaultyNode) =>
      [...this.#open].some((open) => open.fault === kill && open.nodes.includes(name));
    return this.#options.cluster.nodes.find(
      (node) => node.isRunning && node.leads && !isKilled(node) && !this.#isAffected(fault, node),
    );
  }

  /** Whether this fault affects this node, and no other, now. */
  #isAffected(fault: Fault, { name }: FaultyNode): boolean {
    return this.#open
      .values()
      .some((open) => open.fault === fault && open.nodes.length === 1 && open.nodes[0] === name);
  }
}

/** `n3 (leader): 350 ms longer`. A text that already names the nodes is used alone. */
function describe({ nodes, text = '' }: InjectedFault, leaders: readonly string[]): string {
  const names = nodes.map((name) => (leaders.includes(name) ? `${name} (leader)` : name)).join(', ');
  if (text === '' || names === '') return names + text;
  return nodes.every((name) => text.includes(name)) ? text : `${names}: ${text}`;
}

/** The times at which faults of real processes are on. Times are milliseconds since the load began. */

type Load = {
  readonly loadMs: number;
  /** The mean length of a fault, and of the time between two, if the load is long enough. */
  readonly intervalMs: number;
};

/** A period in which a fault is on. `toMs` is null if it lasts until the load ends. */
type Turn = { readonly fromMs: number; readonly toMs: number | null };

/** Whatever the interval is, a load has a turn for each 5 s, up to three turns. */
const MS_PER_SURE_TURN = 5000;
const SURE_TURNS = 3;
/** The largest share of the load that the long turn takes, if it is the only turn and if it is not. */
const LONG_SHARE = { alone: 1 / 3, among: 0.45 };

/**
 * Plans a fault that is off and on by turns. Each kind of turn finds other bugs:
 * - At least one turn ends under load. New messages then race with those that the nodes send again.
 * - One turn lasts the whole interval, or almost half of a short load. It outlasts limited retries.
 * - The last of several turns lasts until the load ends. No later request then hides a missing repair.
 *
 * The other lengths are random, so that several faults overlap in different ways.
 * @param index the position of this fault among those of the run, which selects the long turn
 */
export function turnsOf({ loadMs, intervalMs }: Load, index: number, prng: Prng): Turn[] {
  const sure = Math.min(SURE_TURNS, Math.floor(loadMs / MS_PER_SURE_TURN));
  const count = Math.max(1, sure, Math.round(loadMs / (2 * intervalMs)));
  const longMs = Math.min(intervalMs, loadMs * (count === 1 ? LONG_SHARE.alone : LONG_SHARE.among));
  // The periods are off, on, off, on, and so on.
  const long = 2 * (index % Math.max(1, count - 1)) + 1;
  const weights = Array.from({ length: Math.max(3, 2 * count) }, (_, period) =>
    period === long ? 0 : prng.between(0.6, 1.4),
  );
  const unitMs = (loadMs - longMs) / weights.reduce((sum, weight) => sum + weight);
  let timeMs = 0;
  const endsMs = weights.map((weight, period) => {
    timeMs += period === long ? longMs : weight * unitMs;
    return timeMs;
  });
  return Array.from({ length: count }, (_, turn) => ({
    fromMs: endsMs[2 * turn]!,
    toMs: 2 * turn + 2 === endsMs.length ? null : endsMs[2 * turn + 1]!,
  }));
}

/** Plans a fault that is always on, such as `loss`. It has one break, so that it also ends under load. */
function steadyTurnsOf({ loadMs }: Load): Turn[] {
  return [
    { fromMs: 0, toMs: 0.6 * loadMs },
    { fromMs: 0.75 * loadMs, toMs: null },
  ];
}
