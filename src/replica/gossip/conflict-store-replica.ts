import type { Item } from '../../../machines/conflict-store/items.ts';
import type { Mode, StoreOutcome, VectorPairs } from '../../../machines/conflict-store/operations.ts';
import { canonical, type Json } from '../../../machines/json.ts';
import type { ClientRequest } from '../../../machines/maelstrom/events.ts';
import { type ClientOutcome, ERROR } from '../../../machines/operations.ts';
import type { LwwEntry } from '../../../machines/register/lww-entry.ts';
import type { Versions } from '../../../machines/register/versions.ts';
import type { Ports } from '../../runtime/ports.ts';
import type { ReplicaOptions, Streams } from '../replica.ts';
import { ConflictRegisters } from './conflict-registers.ts';
import { Timestamps } from './item-journal.ts';
import { LeaderlessReplica } from './leaderless-replica.ts';
import { checkContextLimit, checkWriteLimits } from './siblings-limit.ts';

type VersionWrite = { readonly key: Json; readonly value: Json; readonly context: VectorPairs };
type Written = Extract<StoreOutcome, { type: 'versioned' }>['reply'];

/** The replica of the conflict store (`lww-kv`). Its registers use timestamps or version vectors. */
export class ConflictStoreReplica extends LeaderlessReplica {
  readonly #ports: Ports;
  /** The number of nodes in the cluster. */
  readonly #nodes: number;
  readonly #registers: ConflictRegisters;
  /** The mode for `kv_read`, `kv_write` and `kv_delete`. The `vv_` operations always use version vectors. */
  #mode: Mode;
  readonly #timestamps: Timestamps;

  constructor(
    id: string,
    cluster: readonly string[],
    ports: Ports,
    options: ReplicaOptions,
    streams: Streams,
  ) {
    super(id, cluster, ports, options, streams);
    const { counters } = this;
    this.#ports = ports;
    this.#mode = options.store.mode;
    this.#nodes = cluster.length;
    this.#timestamps = new Timestamps(counters);
    const owner = { node: id, cluster, incarnationId: counters.life, floor: counters.floor };
    const keepFloor = (floor: number) => this.journal?.count('floor', floor);
    this.#registers = new ConflictRegisters(this.gossip, owner, keepFloor, options.seed, streams.steps);
    this.journal?.count('life', counters.life);
  }

  /** Returns a key's last-writer-wins entry, or null if it has none. The entry may not be durable yet. */
  entry(name: string): LwwEntry | null {
    return this.gossip.items.entry(name);
  }

  /** Returns a key's versions in version-vector mode. They may not be durable yet. */
  versions(name: string): Versions {
    return this.gossip.items.versions(name);
  }

  /** This node's id in version vectors. It changes only if the node loses its disk. */
  get incarnationId(): string {
    return this.counters.life;
  }

  /** The number of stored keys, summed over the `lww` and `vv` modes, including tombstones. */
  get size(): number {
    return this.gossip.items.size;
  }

  /**
   * Yields the keys stored in the given mode as canonical JSON, in no particular order. Includes deleted keys that
   * still have a tombstone.
   */
  names(mode: Mode): Generator<string, void> {
    return this.gossip.items.names(mode);
  }

  protected override merge(item: Item): void {
    if (item.kind === 'lww') this.#registers.mergeEntry(item.name, item.entry);
    else if (item.kind === 'vv') this.#registers.mergeVersions(item.name, item.versions);
  }

  protected override forget(item: Item): void {
    this.#registers.forget(item);
    if (item.kind !== 'lww') return;
    this.#timestamps.remove(item.entry);
    this.journal?.count('removedTs', this.#timestamps.removedTs);
  }

  protected override operate({ client, op, bytes }: ClientRequest): ClientOutcome {
    switch (op.type) {
      case 'set_mode':
        this.#mode = op.mode;
        return { type: 'mode.set' };
      case 'kv_merge':
        return { type: 'merged', updated: this.#mergeEntries(op.entries) };
      case 'kv_write':
        if (this.#mode === 'vv') return this.#write('write_ok', client, op, bytes);
        return this.#put('write_ok', op.key, false, op.value);
      case 'kv_delete':
        if (this.#mode === 'vv') return this.#remove('kv_delete_ok', client, op.key, op.context);
        return this.#put('kv_delete_ok', op.key, true, null);
      case 'kv_read':
        return this.#mode === 'vv' ? this.#siblings('kv_read_ok', op.key) : this.#entry(op.key);
      case 'vv_write':
        return this.#write('vv_write_ok', client, op, bytes);
      case 'vv_delete':
        return this.#remove('vv_delete_ok', client, op.key, op.context);
      case 'vv_read':
        return this.#siblings('vv_read_ok', op.key);
      default:
        throw new Error(`a request of type ${op.type} does not belong to this workload`);
    }
  }

  #put(reply: 'write_ok' | 'kv_delete_ok', key: Json, deleted: boolean, value: Json): ClientOutcome {
    const name = canonical(key);
    const ts = this.#timestamps.next(this.#ports.wallMs(), () => this.entry(name));
    this.journal?.count('lastTs', this.#timestamps.lastTs);
    this.#registers.put(name, { ts, deleted, value });
    return { type: 'stamped', reply, ts };
  }

  #entry(key: Json): ClientOutcome {
    const outcome = this.#registers.readEntry(canonical(key));
    if (outcome.type === 'entry') return { type: 'entry', key, value: outcome.value, ts: outcome.ts };
    return { type: 'error', code: ERROR.keyDoesNotExist, text: 'Key not found' };
  }

  /** Merges last-writer-wins entries, and returns the number of keys that changed. */
  #mergeEntries(entries: readonly (readonly [key: string, entry: LwwEntry])[]): number {
    return entries.filter(([key, entry]) => this.#registers.mergeEntry(canonical(key), entry)).length;
  }

  #write(
    reply: Written,
    client: string,
    { key, value, context }: VersionWrite,
    bytes: number,
  ): ClientOutcome {
    const name = canonical(key);
    const refusal = checkWriteLimits(this.versions(name), bytes, context, this.#nodes);
    if (refusal !== null) return refusal;
    return { type: 'versioned', reply, vc: this.#registers.write(name, value, context, client) };
  }

  #remove(reply: Written, client: string, key: Json, context: VectorPairs): ClientOutcome {
    const name = canonical(key);
    const refusal = checkContextLimit(this.versions(name), context, this.#nodes);
    if (refusal !== null) return refusal;
    const vc = this.#registers.remove(name, context, client);
    return { type: 'versioned', reply, vc };
  }

  #siblings(reply: 'kv_read_ok' | 'vv_read_ok', key: Json): ClientOutcome {
    return { type: 'siblings', reply, key, values: this.#registers.readVersions(canonical(key)) };
  }
}
