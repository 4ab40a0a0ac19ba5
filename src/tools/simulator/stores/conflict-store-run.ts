import type { Item } from '../../../../machines/conflict-store/items.ts';
import { itemId } from '../../../../machines/gossip/messages.ts';
import { includes, type Lineage, NO_LINEAGE } from '../../../../machines/register/lineage.ts';
import { eventOf, read, type Slot, type Versions } from '../../../../machines/register/versions.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import { canonical, type Json, sameJson } from '../../../../machines/util/json.ts';
import { isTombstone, readEntry, readVersions } from '../../../core/replica/gossip/items.ts';
import type { ActorStep } from '../../../core/runtime/chart-actor.ts';
import { counted, formatNumber } from '../../../core/util/format.ts';
import type { DiskCopy } from '../../faults/fault.ts';
import { hasDefiniteResult } from '../../histories/history.ts';
import type { Figure } from '../../workloads/workload.ts';
import { CLIENT_TIMEOUT_MS, type EndedCall } from '../clients.ts';
import type { ClusterWatcher } from '../cluster.ts';
import type { SimulatedHost } from '../host.ts';
import { type Phase, SimulatedRun, until } from '../run.ts';
import { NodeAvailability } from './availability.ts';
import { SessionChecker } from './session-checker.ts';

/** After the end of all faults, all nodes must hold exactly the same data within this time. */
const CONVERGENCE_LIMIT_MS = 20_000;
/** The interval between two comparisons of their data. */
const PROBE_MS = 50;
/** After the nodes agree, there are no requests for this time. Nodes may forget tombstones, and nothing else may change. */
const QUIET_MS = 3000;
/** How often the run looks for writes that have reached all disks. */
const REPLICATION_CHECK_MS = 100;

export type StoreStats = {
  /** The number of events of version vectors. */
  readonly minted: number;
  /** The most values that one key had at one time. */
  readonly mostSiblings: number;
  /** The number of tombstones over all nodes: when all nodes agreed, and at the end. */
  readonly tombstones: readonly [agreed: number, end: number];
  /** How often a node was checked for the writes of a session. */
  readonly sessionChecks: number;
};

/**
 * Simulates one cluster of the conflict store in virtual time: clients and faults for a while, then recovery. At the
 * end all nodes must hold the same data, and every acknowledged write must be accounted for. A crash loses unsynced
 * writes. If the disk of a node is corrupt, writes that only this node had are not checked. If an operator replaces a
 * disk, the same holds for writes that have never been on all disks.
 */
export class ConflictStoreRun extends SimulatedRun<StoreStats> implements ClusterWatcher {
  readonly #availability = new NodeAvailability({ schedule: this.schedule, hosts: this.cluster.hosts });
  readonly #invariants = new ConflictStoreInvariants();
  readonly #sessions = new SessionChecker(this.options.mode, this.cluster.hosts);
  readonly #tombstones: [number, number] = [0, 0];
  /** The acknowledged writes that have not been on the disks of all nodes at once. No maintenance may lose the others. */
  readonly #unreplicated = new Set<Acknowledged>();
  /** The nodes that were rolled back, and have not synced with a filled peer since. Alone, they are ready all the same. */
  readonly #rolledBack = new Set<SimulatedHost>();
  /** When a disk was last replaced. */
  #replacedMs = Number.NEGATIVE_INFINITY;
  #checkedMs = 0;
  readonly #acknowledged: Acknowledged[] = [];
  /** Whether a node has warned that a value may have been deleted before. */
  #hasWarned = false;

  protected override *recover(): Phase {
    this.#sessions.stop();
    yield* this.#converge();
    this.#tombstones[0] = this.#countTombstones();
    if (this.#hasWarned) this.#excuseReturnedWrites();
    yield* this.#readEverything();
    const [agreed = ''] = this.#snapshots(isAlive);
    yield until(this.schedule.nowMs + QUIET_MS);
    // Nodes do not forget deletions at the same time. They agree again when all have done so.
    yield* this.#awaitAgreement();
    this.#tombstones[1] = this.#countTombstones();
    const after = this.#snapshots(isAlive);
    invariant(
      after.every((snapshot) => snapshot === agreed),
      'without writes no value changes',
      () => ({ agreed, after }),
    );
  }

  protected override stats() {
    const { minted, checks, mostSiblings } = this.#invariants;
    return {
      minted,
      invariantChecks: checks,
      mostSiblings,
      tombstones: this.#tombstones,
      sessionChecks: this.#sessions.checks,
    };
  }

  protected override figures(): readonly Figure[] {
    const { mostSiblings, tombstones, sessionChecks } = this.stats();
    const [agreed, end] = tombstones;
    return [
      ...(this.options.mode === 'vv'
        ? [['siblings', `at most ${counted(mostSiblings, 'value')} under one key`] as const]
        : []),
      ['tombstones', `${formatNumber(agreed)} when the nodes agreed, ${formatNumber(end)} at the end`],
      ['sessions', `${counted(sessionChecks, 'check')} of read-your-writes`],
    ];
  }

  override onStep(host: SimulatedHost, step: ActorStep): void {
    super.onStep(host, step);
    this.#invariants.check(host.name, step);
  }

  onStart({ name, node }: SimulatedHost): void {
    this.#invariants.restarted(name, node?.storeReplica?.items() ?? []);
    node?.notices.subscribe(({ text }) => {
      this.#hasWarned ||= text.includes('older than a removed tombstone');
    });
  }

  onCrash(host: SimulatedHost): void {
    this.#invariants.crashed(host.name);
    this.#sessions.onCrash(host);
  }

  protected override onEnd(ended: EndedCall): void {
    this.#checkAvailability(ended);
    const { call, outcome, reply, startedMs } = ended;
    if (this.schedule.nowMs >= this.#checkedMs + REPLICATION_CHECK_MS) this.#checkReplication();
    const { operation, node } = call;
    // Sessions belong to the random load. A run of moves alone, as in the playground, has only the player's keys.
    if (outcome.type === 'ok' && this.options.opsPerSecond > 0)
      this.#sessions.visit(this.cluster.hosts.find(({ name }) => name === node)!);
    if (outcome.type !== 'ok' || operation.saw === undefined || typeof reply === 'string') return;
    const vc = new Map(Object.entries((reply.vc ?? {}) as { readonly [writer: string]: number }));
    const { key, value } = operation;
    const write = { id: value as number, key: key as number, node, ts: outcome.ts ?? null, vc };
    this.#acknowledged.push(write);
    this.#unreplicated.add(write);
    // The disk of the node may have been corrupted or replaced while the reply was on its way.
    const isCorrupt = this.cluster.refused.includes(node) && !this.#isKnown(write);
    if (isCorrupt || startedMs <= this.#replacedMs) this.#forget([write]);
  }

  /** Called when a disk is corrupt. Writes that no running node knows are lost with it. */
  onLoss(host: SimulatedHost): void {
    this.#sessions.hasLostDisk = true;
    this.#forget(
      [...this.#unreplicated].filter((write) => write.node === host.name && !this.#isKnown(write)),
    );
  }

  mayMaintain(): boolean {
    const { hosts, memberships } = this.cluster;
    for (const host of this.#rolledBack) {
      if (host.node?.storeReplica?.peers.some(({ synced }) => synced === 'filled'))
        this.#rolledBack.delete(host);
    }
    if (hosts.length === 1 || memberships.corrupt.size > 0 || this.#rolledBack.size > 0) return false;
    if (!hosts.every(({ isRunning, node }) => isRunning && node?.storeReplica?.readiness.state === 'ready'))
      return false;
    this.#checkReplication();
    return true;
  }

  onDiskReplacement(host: SimulatedHost, records: DiskCopy): void {
    this.#sessions.hasLostDisk = true;
    if (records.length > 0) this.#rolledBack.add(host);
    this.#replacedMs = this.schedule.nowMs;
    this.#forget([...this.#unreplicated]);
  }

  /**
   * In mode lww, a last write of a lost disk may return after its deletion, with a warning
   * (docs/operate-a-conflict-store.md#maintenance).
   */
  #excuseReturnedWrites(): void {
    const replica = this.#survivors[0]?.node?.storeReplica;
    const isUndone = ({ key, ts }: Acknowledged) => {
      const entry = replica?.entry(canonical(key));
      return entry?.event !== undefined && !replica?.hasSeen(entry.event) && entry.ts < (ts ?? 0);
    };
    this.#forget(this.#acknowledged.filter(isUndone));
  }

  #checkReplication(): void {
    this.#checkedMs = this.schedule.nowMs;
    const { hosts } = this.cluster;
    if (hosts.some(({ node }) => node === null)) return;
    const disks = hosts.map((host) => new DiskView(host));
    for (const write of this.#unreplicated) {
      if (disks.every((disk) => disk.knows(write))) this.#unreplicated.delete(write);
    }
  }

  #isKnown(write: Acknowledged): boolean {
    return this.cluster.hosts.some((host) => host.node !== null && new DiskView(host).knows(write));
  }

  #forget(writes: readonly Acknowledged[]): void {
    if (writes.length === 0) return;
    for (const write of writes) this.#unreplicated.delete(write);
    this.clients.recorder.nemesis(
      'forget',
      writes.map(({ id }) => id),
    );
  }

  #checkAvailability({ call, startedMs, outcome, isLost }: EndedCall): void {
    const { syncMs, clientDelayMs } = this.options;
    // A request may wait for a running sync, and then for its own.
    if (isLost || 2 * (syncMs + clientDelayMs) > CLIENT_TIMEOUT_MS / 2) return;
    this.#availability.ended({
      f: call.operation.f,
      node: call.node,
      startedMs,
      isServed: hasDefiniteResult(outcome),
    });
  }

  protected override onFault(): void {
    this.#availability.update();
  }

  /** The machines without corrupt disks: all of them run after the end of the faults. */
  get #survivors(): readonly SimulatedHost[] {
    return this.cluster.hosts.filter(({ isDown }) => !isDown);
  }

  /** Waits for the last requests and for the agreement of all nodes, and records the time. */
  *#converge(): Phase {
    const healedMs = this.schedule.nowMs;
    // The last requests may still be on their way, or wait at a node that was paused.
    yield until(healedMs + CLIENT_TIMEOUT_MS);
    yield* this.#awaitAgreement();
    this.recoveryMs = this.schedule.nowMs - healedMs;
  }

  /**
   * Waits until all nodes hold the same data. If a disk failed just before the end of the faults, its node has to
   * restart first. It then lacks its unsynced writes until another node sends them.
   */
  *#awaitAgreement(): Phase {
    let untilMs = this.schedule.nowMs + CONVERGENCE_LIMIT_MS;
    // A late message of a node with a corrupt disk may have the only copy of a write.
    const isSilent = ({ name, isDown }: SimulatedHost) =>
      !isDown || this.network.arrivedMs(name) + PROBE_MS <= this.schedule.nowMs;
    const agree = () =>
      this.cluster.hosts.every(isSilent) &&
      this.#survivors.every(({ isRunning }) => isRunning) &&
      new Set(this.#snapshots()).size === 1;
    while (!agree()) {
      if (!this.cluster.hosts.every(isSilent)) untilMs = this.schedule.nowMs + CONVERGENCE_LIMIT_MS;
      invariant(
        this.schedule.nowMs < untilMs,
        `all nodes hold the same within ${CONVERGENCE_LIMIT_MS} ms after healing`,
        () => this.#describeDisagreement(),
      );
      yield until(this.schedule.nowMs + PROBE_MS);
    }
  }

  #describeDisagreement(): string {
    const stopped = this.#survivors.find(({ isRunning }) => !isRunning);
    if (stopped !== undefined) return `${stopped.name} does not run`;
    const snapshots = this.#snapshots();
    const other = snapshots.findIndex((snapshot) => snapshot !== snapshots[0]);
    return `${this.#survivors[0]?.name} and ${this.#survivors[other]?.name} still hold different data`;
  }

  *#readEverything(): Phase {
    let waiting = this.#survivors.length;
    for (const { name } of this.#survivors) {
      this.clients.finish(name, () => {
        waiting -= 1;
      });
    }
    yield until(this.schedule.nowMs + CONVERGENCE_LIMIT_MS, () => waiting === 0);
    invariant(waiting === 0, 'every node responds at once when there are no faults', () => waiting);
  }

  /** The data of each node as one string. The strings are equal if all data is equal. */
  #snapshots(isShown: (item: Item) => boolean = () => true): string[] {
    return this.#survivors.map(({ node }) => {
      const items = [...(node?.storeReplica?.items() ?? [])];
      return items.filter(isShown).map(canonical).sort().join('\n');
    });
  }

  #countTombstones(): number {
    const items = this.#survivors.flatMap(({ node }) => [...(node?.storeReplica?.items() ?? [])]);
    return items.filter(isTombstone).length;
  }
}

function isAlive(item: Item): boolean {
  return !isTombstone(item);
}

type Context = { readonly versions?: Versions };

/** An acknowledged write or delete, with the data of its reply, which shows which nodes know it. */
export type Acknowledged = {
  readonly id: number;
  readonly key: number;
  /** The node that acknowledged it. */
  readonly node: string;
  readonly ts: number | null;
  readonly vc: ReadonlyMap<string, number>;
};

/**
 * The properties of the registers, checked after every step of every node: an event of a version vector always stands
 * for the same write, at every node.
 */
class ConflictStoreInvariants {
  /** What each event wrote, and the nodes that have it, by register, actor and number. */
  readonly #events = new Map<string, { readonly wrote: Json; readonly nodes: Set<string> }>();
  /** The number of checked steps. Zero would mean that nothing was checked. */
  checks = 0;
  /** The most values that one key had at one time. */
  mostSiblings = 0;

  /** The number of different events so far. */
  get minted(): number {
    return this.#events.size;
  }

  /** @throws InvariantViolation that names the property that does not hold */
  check(node: string, { actor, event, snapshot }: ActorStep): void {
    const { versions } = (snapshot as { readonly context: Context }).context;
    if (versions === undefined || event.type === 'versions.read') return;
    this.checks += 1;
    const alive = read(versions);
    this.mostSiblings = Math.max(this.mostSiblings, alive.length);
    this.#meet(node, actor, versions);
    const values = alive.map(({ value }) => canonical(value));
    invariant(new Set(values).size === values.length, 'a node holds each write once', () => ({
      node,
      actor,
      values,
    }));
  }

  /**
   * Called when a node crashes. Events that no other node has may not have been durable, so they do not count any more,
   * and may be used for other writes. Durable events are checked again after the restart.
   */
  crashed(node: string): void {
    for (const [name, { nodes }] of this.#events) {
      nodes.delete(node);
      if (nodes.size === 0) this.#events.delete(name);
    }
  }

  /** Called when a node has started. @param items the data that it has restored from its disk */
  restarted(node: string, items: Iterable<Item>): void {
    for (const item of items) {
      if (item.kind === 'vv') this.#meet(node, `siblings ${item.name}`, item.versions);
    }
  }

  #meet(node: string, actor: string, versions: Versions): void {
    for (const { actor: writer, count, version } of versions) {
      if (version === null) continue;
      const name = `${actor}\n${writer}\n${count}`;
      const wrote = [version.value, version.vc];
      const known = this.#events.get(name);
      if (known === undefined) this.#events.set(name, { wrote, nodes: new Set([node]) });
      else known.nodes.add(node);
      invariant(known === undefined || sameJson(known.wrote, wrote), 'no two writes share an event', () => ({
        node,
        event: [writer, count],
        writes: [known?.wrote, wrote],
      }));
    }
  }
}

/** The items on the disk of a running node, at one moment. */
class DiskView {
  readonly #items: ReadonlyMap<string, string>;
  readonly #lineage: Lineage;
  readonly #versions = new Map<string, Versions>();

  constructor({ diskChecker, node }: SimulatedHost) {
    this.#items = diskChecker.items;
    this.#lineage = node?.storeReplica?.metadata.value.lineage ?? NO_LINEAGE;
  }

  /**
   * Whether the node knows an acknowledged write or deletion, or its effects. A node may have a later event of the same
   * actor in a context, without ever having received this write. Then it knows that the write was replaced, but not
   * what the write itself had replaced.
   */
  knows({ key, ts, vc }: Acknowledged): boolean {
    const id = itemId(ts === null ? 'vv' : 'lww', canonical(key));
    const text = this.#items.get(id);
    if (text === undefined) return false;
    if (ts !== null) return readEntry(text).ts >= ts;
    const versions = this.#versions.getOrInsertComputed(id, () => readVersions(text));
    const events = [...vc];
    const isStale = (slot: Slot) =>
      slot.version !== null &&
      events.some((event) => includes(event, eventOf(slot), this.#lineage)) &&
      !sameJson(slot.version.vc, events);
    const hasAll = events.every((event) =>
      versions.some((slot) => includes(eventOf(slot), event, this.#lineage)),
    );
    return hasAll && !versions.some(isStale);
  }
}
