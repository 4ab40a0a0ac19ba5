import { invariant } from '../../../machines/assert.ts';
import type { Item } from '../../../machines/conflict-store/items.ts';
import { canonical, type Json, sameJson } from '../../../machines/json.ts';
import type { LwwEntry } from '../../../machines/register/lww-entry.ts';
import { read, type Slot, type Versions } from '../../../machines/register/versions.ts';
import type { ConflictStoreReplica } from '../../replica/gossip/conflict-store-replica.ts';
import { isTombstone } from '../../replica/gossip/items.ts';
import type { ActorStep } from '../../runtime/chart-actor.ts';
import type { TraceSink } from '../../trace/format.ts';
import { counted, formatNumber } from '../../util/format.ts';
import type { Figure } from '../workloads/workload.ts';
import type { EndedCall } from './clients.ts';
import type { ClusterWatcher } from './cluster.ts';
import type { SimulatedHost } from './host.ts';
import { LeaderlessRun } from './leaderless-run.ts';
import type { SimulationOptions } from './options.ts';
import { type Phase, type RunResult, until } from './run.ts';

/** After the nodes agree, there are no requests for this time. Nodes may forget tombstones, and nothing else may change. */
const QUIET_MS = 3000;

/**
 * Simulates one cluster of the conflict store in virtual time: clients and faults for a while, then recovery. At the
 * end all nodes must hold the same data, and every acknowledged write must be accounted for. A crash loses unsynced
 * writes. If the disk of a node is damaged, writes that only this node had are not checked.
 */
export function simulateConflictStore(
  options: SimulationOptions,
  observe: (line: string) => void = () => {},
  records: TraceSink | null = null,
): StoreSimulationResult {
  return new ConflictStoreRun(options, observe, records).run();
}

export type StoreStats = {
  /** The number of events of version vectors. */
  readonly minted: number;
  /** The most values that one key had at one time. */
  readonly mostSiblings: number;
  /** The number of tombstones over all nodes: when all nodes agreed, and at the end. */
  readonly tombstones: readonly [agreed: number, end: number];
};
export type StoreSimulationResult = RunResult<StoreStats>;

/** A run of the conflict store: see `simulateConflictStore`. */
export class ConflictStoreRun extends LeaderlessRun<StoreStats> implements ClusterWatcher {
  readonly #invariants = new ConflictStoreInvariants();
  readonly #tombstones: [number, number] = [0, 0];
  readonly #acknowledged: Acknowledged[] = [];

  protected override *recover(): Phase {
    yield* this.converge();
    this.#tombstones[0] = this.#countTombstones();
    yield* this.readEverything();
    const [agreed = ''] = this.snapshots(isAlive);
    yield until(this.schedule.nowMs + QUIET_MS);
    // Nodes do not forget deletions at the same time. They agree again when all have done so.
    yield* this.awaitAgreement();
    this.#tombstones[1] = this.#countTombstones();
    const after = this.snapshots(isAlive);
    invariant(
      after.every((snapshot) => snapshot === agreed),
      'without writes no value changes',
      () => ({ agreed, after }),
    );
  }

  protected override stats() {
    const { minted, checks, mostSiblings } = this.#invariants;
    return { minted, invariantChecks: checks, mostSiblings, tombstones: this.#tombstones };
  }

  protected override figures(): readonly Figure[] {
    const { mostSiblings, tombstones } = this.stats();
    const [agreed, end] = tombstones;
    return [
      ...(this.options.mode === 'vv'
        ? [['siblings', `at most ${counted(mostSiblings, 'value')} under one key`] as const]
        : []),
      ['tombstones', `${formatNumber(agreed)} when the nodes agreed, ${formatNumber(end)} at the end`],
    ];
  }

  override onStep(host: SimulatedHost, step: ActorStep): void {
    super.onStep(host, step);
    this.#invariants.check(host.name, step);
  }

  onStart({ name, node }: SimulatedHost): void {
    this.#invariants.restarted(name, node?.storeReplica?.items() ?? []);
  }

  onCrash({ name }: SimulatedHost): void {
    this.#invariants.crashed(name);
  }

  protected override onEnd(ended: EndedCall): void {
    super.onEnd(ended);
    const { call, outcome, reply } = ended;
    const { operation, node } = call;
    if (outcome.type !== 'ok' || operation.saw === undefined || typeof reply === 'string') return;
    const vc = new Map(Object.entries((reply.vc ?? {}) as { readonly [writer: string]: number }));
    const { key, value } = operation;
    const write = { id: value as number, key: key as number, node, ts: outcome.ts ?? null, vc };
    this.#acknowledged.push(write);
    // The disk of the node may have been damaged while the reply was on its way.
    if (this.cluster.refused.includes(node) && !this.#isKnown(write)) this.#forget([write]);
  }

  /** Called when a disk is damaged. Writes that no running node knows are lost with it. */
  onLoss(host: SimulatedHost): void {
    this.#forget(this.#acknowledged.filter((write) => write.node === host.name && !this.#isKnown(write)));
  }

  #isKnown(write: Acknowledged): boolean {
    return this.cluster.hosts.some(({ node }) => {
      const replica = node?.storeReplica;
      return replica !== null && replica !== undefined && this.#invariants.knows(replica, write);
    });
  }

  #forget(writes: readonly Acknowledged[]): void {
    if (writes.length === 0) return;
    this.clients.recorder.nemesis(
      'forget',
      writes.map(({ id }) => id),
    );
  }

  #countTombstones(): number {
    const items = this.survivors.flatMap(({ node }) => [...(node?.storeReplica?.items() ?? [])]);
    return items.filter(isTombstone).length;
  }
}

function isAlive(item: Item): boolean {
  return !isTombstone(item);
}

type Context = { readonly versions?: Versions; readonly entry?: LwwEntry | null };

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
export class ConflictStoreInvariants {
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

  /**
   * Whether a node knows an acknowledged write or deletion, or its effects. A node may have a later event of the same
   * actor in a context, without ever having received this write. Then it knows that the write was replaced, but not
   * what the write itself had replaced.
   */
  knows(replica: ConflictStoreReplica, { key, ts, vc }: Acknowledged): boolean {
    const name = canonical(key);
    if (ts !== null) return (replica.entry(name)?.ts ?? -1) >= ts;
    const versions = replica.versions(name);
    const known = new Map(versions.map(({ actor: writer, count }) => [writer, count]));
    const seen = new Map(vc);
    const isReplaced = ({ actor: writer, count, version }: Slot) =>
      version === null || count > (seen.get(writer) ?? 0) || canonical(version.vc) === canonical([...vc]);
    return (
      [...vc].every(([writer, count]) => (known.get(writer) ?? 0) >= count) && versions.every(isReplaced)
    );
  }
}
