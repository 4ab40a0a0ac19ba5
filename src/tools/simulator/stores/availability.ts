import { isQuorum, isVoter } from '../../../../machines/raft/membership.ts';
import type { Membership } from '../../../../machines/raft/types.ts';
import { formatSeconds } from '../../../core/util/format.ts';
import type { Links } from '../../faults/links.ts';
import { RunFailure } from '../../workloads/failure.ts';
import { CLIENT_TIMEOUT_MS } from '../clients.ts';
import type { SimulatedHost } from '../host.ts';
import type { Schedule } from '../schedule.ts';

export type AvailabilityOptions = {
  readonly schedule: Pick<Schedule, 'nowMs'>;
  readonly links: Pick<Links, 'isSound'>;
  readonly hosts: readonly Pick<SimulatedHost, 'name' | 'crashes' | 'isUp' | 'isDiskSound'>[];
  /** The memberships that may be in force now: the latest in the log of each node. None is empty. */
  memberships(): readonly Membership[];
  /** How long a healthy majority may fail to serve its clients, in milliseconds: see `availabilityLimitMs`. */
  readonly limitMs: number;
};

/** A client operation that has ended. */
export type EndedOperation = {
  readonly f: string;
  readonly node: string;
  readonly startedMs: number;
  readonly isServed: boolean;
};

/** The state of reads, or of writes: when the last one was served, and those that have failed since. */
type Service = { servedMs: number; failed: Pick<EndedOperation, 'node' | 'startedMs'>[] };

/** How many operations must have failed. A single one can fail because its messages were lost. */
const FAILURES = 3;

const ELECTION_TIMEOUT_MS = 400;
/** How many elections in a row may fail because of split votes. */
const SPLIT_VOTES = 3;

/**
 * How long a cluster may need to serve again after a fault, in milliseconds:
 * - two election timeouts until a leader steps down that does not hear from a majority (CheckQuorum), and two until a
 *   follower becomes a candidate;
 * - two for each split vote;
 * - the timeout of a client;
 * - thirty times the longest delay of a message: on slow links messages take longer, and votes are split more often.
 */
export function availabilityLimitMs(maxDelayMs: number): number {
  return (4 + 2 * SPLIT_VOTES) * ELECTION_TIMEOUT_MS + CLIENT_TIMEOUT_MS + 30 * maxDelayMs;
}

/** A healthy majority did not serve its clients. The message says which one, and since when. */
export class Unavailable extends RunFailure {
  override readonly name = 'Unavailable';

  constructor(text: string) {
    super(text, { kind: 'unavailable' });
  }
}

/**
 * Checks whether a cluster serves its clients while faults are active. A majority is healthy while its nodes run, are
 * connected to each other and have working disks. This class gets that from the simulated machines and links, not from
 * the nodes. So only a fault excuses a node. A state that the node has chosen, such as a restart after a discard, does not.
 *
 * The time starts again when a fault can cause an election: it affects a possible leader, members change, or a message
 * of an election is lost. A slow disk does not restart it, because a leader with a slow disk has to hand over.
 */
export class Availability {
  readonly #options: AvailabilityOptions;
  readonly #crashes = new Map<string, number>();
  /** Since when each node has been running with a working disk. */
  readonly #healthyMs = new Map<string, number>();
  /** Since when two running nodes have been connected, by both names in either order. */
  readonly #linkedMs = new Map<string, number>();
  /** The possible leaders: nodes that are connected to a majority, even if their disks are slow. */
  #candidates: readonly string[] = [];
  /** The last time at which an election may have become necessary. */
  #disturbedMs = 0;
  readonly #reads: Service = { servedMs: 0, failed: [] };
  readonly #writes: Service = { servedMs: 0, failed: [] };

  constructor(options: AvailabilityOptions) {
    this.#options = options;
  }

  /** Called when a fault has begun or ended, or a node has started. */
  update(): void {
    const { hosts, links } = this.#options;
    for (const host of hosts) {
      const { name, crashes } = host;
      const hasNotCrashed = this.#crashes.get(name) === crashes;
      this.#crashes.set(name, crashes);
      if (!hasNotCrashed) {
        this.#healthyMs.delete(name);
        if (this.#candidates.includes(name)) this.disturb();
      }
      this.#mark(this.#healthyMs, name, host.isUp && host.isDiskSound);
      for (const other of hosts) {
        if (other === host) continue;
        const isLinked = host.isUp && other.isUp && links.isSound(name, other.name);
        for (const link of [`${name} ${other.name}`, `${other.name} ${name}`]) {
          if (!hasNotCrashed) this.#linkedMs.delete(link);
          this.#mark(this.#linkedMs, link, isLinked);
        }
      }
    }
    const candidates = this.#findCandidates();
    if (!this.#candidates.every((name) => candidates.includes(name))) this.disturb();
    this.#candidates = candidates;
  }

  /** Called when an election may have become necessary. */
  disturb(): void {
    this.#disturbedMs = this.#options.schedule.nowMs;
  }

  /** Called when a message was lost or delayed by chance, and not by a cut link. */
  messageFailed(src: string, dest: string, type: string): void {
    if (type.includes('vote.') && this.#linkedMs.has(`${src} ${dest}`)) this.disturb();
  }

  /** @throws Unavailable if a healthy majority has not served its clients for too long */
  ended({ f, node, startedMs, isServed }: EndedOperation): void {
    // A follower serves these reads without a majority.
    if (f === 'ryw_read') return;
    const service = f === 'read' ? this.#reads : this.#writes;
    const { schedule, limitMs } = this.#options;
    if (isServed) {
      service.servedMs = schedule.nowMs;
      service.failed = [];
      return;
    }
    service.failed.push({ node, startedMs });
    if (schedule.nowMs - service.servedMs <= limitMs) return;
    // A disk may have failed since the last fault began.
    this.update();
    this.#check(service);
  }

  #check(service: Service): void {
    const { schedule, limitMs } = this.#options;
    const { nowMs } = schedule;
    const majority = this.#majoritySince(nowMs - limitMs);
    if (majority === null || nowMs - this.#disturbedMs <= limitMs) return;
    const healthyMs = this.#sinceOf(majority);
    const fromMs = Math.max(healthyMs, service.servedMs, this.#disturbedMs);
    // A node that is not a voter may not know the leader.
    const failed = service.failed.filter(({ node, startedMs }) => startedMs >= fromMs && this.#isVoter(node));
    if (this.#candidates.some((leader) => this.#countNear(leader, failed) < FAILURES)) return;
    const operations = service === this.#reads ? 'reads' : 'writes';
    const isAlone = majority.length === 1;
    const state = isAlone ? 'ran and its disk worked' : 'could reach each other and their disks worked';
    throw new Unavailable(
      `${majority.join(', ')} ${state} from ${formatSeconds(healthyMs)} to ${formatSeconds(nowMs)}, ` +
        `but since ${formatSeconds(fromMs)} none of ${failed.length} ${operations} succeeded; the limit is ${formatSeconds(limitMs)}`,
    );
  }

  #mark(sinceMs: Map<string, number>, name: string, holds: boolean): void {
    if (!holds) sinceMs.delete(name);
    else if (!sinceMs.has(name)) sinceMs.set(name, this.#options.schedule.nowMs);
  }

  /** The largest majority that has been healthy since this time; null for none. */
  #majoritySince(untilMs: number): readonly string[] | null {
    const isSince = (ms = Number.POSITIVE_INFINITY) => ms < untilMs;
    let found: readonly string[] | null = null;
    const grow = (group: readonly string[], rest: readonly string[]) => {
      if (group.length > (found?.length ?? 0) && this.#isMajority(group)) found = group;
      for (const [position, name] of rest.entries()) {
        const linked = rest
          .slice(position + 1)
          .filter((other) => isSince(this.#linkedMs.get(`${name} ${other}`)));
        grow([...group, name], linked);
      }
    };
    const healthy = [...this.#healthyMs].filter(([name, ms]) => isSince(ms) && this.#isVoter(name));
    grow([], healthy.map(([name]) => name).sort());
    return found;
  }

  #sinceOf(group: readonly string[]): number {
    const links = group.flatMap((a) => group.map((b) => this.#linkedMs.get(`${a} ${b}`) ?? 0));
    return Math.max(...links, ...group.map((name) => this.#healthyMs.get(name) ?? 0));
  }

  #findCandidates(): readonly string[] {
    const running = this.#options.hosts.filter(({ name, isUp }) => isUp && this.#isVoter(name));
    const names = running.map(({ name }) => name);
    const near = (name: string) =>
      names.filter((other) => other === name || this.#linkedMs.has(`${name} ${other}`));
    return names.filter((name) => this.#isMajority(near(name)));
  }

  #isMajority(group: readonly string[]): boolean {
    const memberships = this.#options.memberships();
    return memberships.every((membership) => isQuorum(membership, (node) => group.includes(node)));
  }

  #isVoter(name: string): boolean {
    return this.#options.memberships().every((membership) => isVoter(membership, name));
  }

  /** How many of these operations were sent to this node, or to one that was connected to it all the time. */
  #countNear(leader: string, operations: Service['failed']): number {
    return operations.filter(({ node, startedMs }) => {
      const linkedMs = node === leader ? 0 : this.#linkedMs.get(`${node} ${leader}`);
      return linkedMs !== undefined && linkedMs <= startedMs;
    }).length;
  }
}

/** How long a node without a leader may need to start, or to finish a slow sync that began during a fault. */
const SETTLING_MS = 1000;

/**
 * Checks the availability of a cluster without a leader. A node that runs with a working disk must serve every request,
 * even if it reaches no other node.
 */
export class NodeAvailability {
  readonly #options: Pick<AvailabilityOptions, 'schedule' | 'hosts'>;
  readonly #healthy = new Map<string, { readonly crashes: number; readonly sinceMs: number }>();

  constructor(options: Pick<AvailabilityOptions, 'schedule' | 'hosts'>) {
    this.#options = options;
  }

  /** Called when a fault has begun or ended. */
  update(): void {
    const { hosts, schedule } = this.#options;
    for (const { name, crashes, isUp, isDiskSound } of hosts) {
      if (!isUp || !isDiskSound) this.#healthy.delete(name);
      else if (this.#healthy.get(name)?.crashes !== crashes)
        this.#healthy.set(name, { crashes, sinceMs: schedule.nowMs });
    }
  }

  /** @throws Unavailable if a healthy node did not serve this operation */
  ended({ f, node, startedMs, isServed }: EndedOperation): void {
    if (isServed && this.#healthy.has(node)) return;
    this.update();
    const sinceMs = this.#healthy.get(node)?.sinceMs;
    if (isServed || sinceMs === undefined || startedMs < sinceMs + SETTLING_MS) return;
    throw new Unavailable(
      `${node} ran and its disk worked since ${formatSeconds(sinceMs)}, but it did not serve the ${f} of ${formatSeconds(startedMs)}`,
    );
  }
}
