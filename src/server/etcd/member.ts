import { createHash } from 'node:crypto';
import { ERROR } from '../../../machines/error-codes.ts';
import { fromJson, type Json } from '../../../machines/util/index.ts';
import { HEAP_LIMIT_BYTES, yieldToEventLoop } from '../../core/platform/index.ts';
import { estimateSize } from '../../core/replica/raft/index.ts';
import type { Sliced } from '../../core/util/index.ts';
import { ENVELOPE_BYTES } from '../http/route-helpers.ts';
import { awaitReadable, readInSlices, unlessRestoring } from '../routes/raft-requests.ts';
import type { KeyView } from '../stores/raft/keys/key-view.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import type { KeyOperation, Outcome } from '../wire/operations.ts';
import {
  isReadOnly,
  type KeyTransaction,
  type StepResult,
  type TransactionResult,
} from '../wire/transactions.ts';
import { etcdError, toRpcError } from './errors.ts';
import { encodeResult } from './responses.ts';

/** Several reads build their results at the same time, so each gets only a part of a small heap. */
export const MAX_RESPONSE_BYTES = Math.min(128 * 1024 * 1024, Math.floor(HEAP_LIMIT_BYTES / 16));
/** Clients of etcd list whole ranges without pages, or ask for pages of 10,000 keys of any size. */
const READ_RESULT = { isJson: false, maxLength: MAX_RESPONSE_BYTES, pageLength: MAX_RESPONSE_BYTES / 8 };
const DEFERRED_RESULT = { ...READ_RESULT, defersValues: true };

/** The most renewals in one request to the leader, and the size of each. */
const RENEWALS = { count: 500, bytes: 24 } as const;

/** Returns the 64-bit id under which etcd's clients know the member or the cluster with this name. */
export function idOf(name: string): bigint {
  return createHash('sha256').update(name).digest().readBigUInt64BE() >> 1n;
}

type Select = (result: TransactionResult) => StepResult;
type Success<Op extends KeyOperation> = Extract<Outcome, { type: `${Op['type']}_ok` }>;

/** A node in the role of an etcd member. */
export class EtcdMember {
  readonly node: ServedNode;
  readonly #clusterId: bigint;
  readonly #memberId: bigint;
  /**
   * The highest index in a response of this port. A follower learns an outcome from the leader before it has applied
   * the entry, whereas a member of etcd has always applied what it has acknowledged.
   */
  #reportedIndex = 0;
  #reportedRevision = 0;
  /** The linearizable reads of a turn share one request to the leader. */
  #barrier: Promise<unknown> | null = null;
  /** The renewals that have arrived in this turn, from all streams. */
  #renewals: { readonly ids: string[]; readonly ttlsMs: Promise<readonly number[]> } | null = null;

  constructor(node: ServedNode) {
    this.node = node;
    this.#clusterId = idOf(`cluster ${node.invitation().cluster}`);
    this.#memberId = idOf(node.id);
  }

  /** Whether the node is no member of its cluster: it was removed, or is not added yet. */
  get isRemoved(): boolean {
    return this.node.status().readObstacle === 'notMember';
  }

  /** Builds the header of a response. */
  header(revision = Math.max(this.#reportedRevision, this.node.keys.revision)) {
    this.#reportedRevision = Math.max(this.#reportedRevision, revision);
    return {
      clusterId: this.#clusterId,
      memberId: this.#memberId,
      revision: BigInt(revision),
      raftTerm: BigInt(this.node.status().term),
    };
  }

  /** Waits until the node's own state may be read. A serializable read needs no leader. */
  awaitReadable(isSerializable: boolean): Promise<unknown> {
    if (isSerializable) return awaitReadable(this.node, this.#reportedIndex);
    this.#barrier ??= yieldToEventLoop().then(() => {
      // A read that arrives from now on may follow a write that the leader's response does not cover.
      this.#barrier = null;
      return awaitReadable(this.node, null);
    });
    return this.#barrier;
  }

  /**
   * Sends an operation to the leader.
   * @param timeoutMs see `ActorService.request`
   * @throws RpcError
   */
  async request<Op extends KeyOperation>(
    op: Op,
    bytes = 0,
    timeoutMs?: number,
  ): Promise<{ readonly outcome: Success<Op>; readonly index: number }> {
    const { outcome, index } = await this.node.request(op, bytes + ENVELOPE_BYTES, timeoutMs);
    this.#reportedIndex = Math.max(this.#reportedIndex, index ?? 0);
    if (outcome.type !== 'error' && index !== null) return { outcome: outcome as Success<Op>, index };
    const isRefused = outcome.type === 'error' && outcome.code === ERROR.temporarilyUnavailable;
    throw isRefused && this.node.status().leader === null ? etcdError('noLeader') : toRpcError(outcome);
  }

  /** Renews a lease, and returns its TTL, or 0 if it has ended. The renewals of a turn share a request. @throws RpcError */
  renew(id: string): Promise<number> {
    if (this.#renewals === null || this.#renewals.ids.length === RENEWALS.count) {
      const ids: string[] = [];
      this.#renewals = { ids, ttlsMs: this.#renewAfterTurn(ids) };
    }
    const position = this.#renewals.ids.push(id) - 1;
    return this.#renewals.ttlsMs.then((ttlsMs) => ttlsMs[position] ?? 0);
  }

  async #renewAfterTurn(ids: readonly string[]): Promise<readonly number[]> {
    await yieldToEventLoop();
    this.#renewals = null;
    const { outcome } = await this.request({ type: 'renew_leases', ids }, ids.length * RENEWALS.bytes);
    return outcome.ttlsMs;
  }

  /**
   * Runs a transaction, and returns the work that builds its response. One that only reads enters no log, and is a part
   * of that work.
   * @param select the part of the result that the client has asked for
   * @throws RpcError, as the work does
   */
  async transact(
    transaction: KeyTransaction,
    isSerializable: boolean,
    select: Select,
    timeoutMs?: number,
  ): Promise<Sliced<Buffer>> {
    if (!isReadOnly(transaction)) return this.#encode(await this.#commit(transaction, timeoutMs), select);
    await this.awaitReadable(isSerializable);
    return unlessRestoring(this.node, this.#query(transaction, select));
  }

  /** Runs a transaction with a small result. @throws RpcError */
  async evaluate(transaction: KeyTransaction, { isSerializable = false } = {}): Promise<TransactionResult> {
    if (!isReadOnly(transaction)) return this.#commit(transaction);
    await this.awaitReadable(isSerializable);
    const result = await readInSlices(this.node, this.node.keys.query(transaction, READ_RESULT));
    if (result.type === 'error') throw toRpcError(result);
    return result;
  }

  async #commit(transaction: KeyTransaction, timeoutMs?: number): Promise<TransactionResult> {
    const { outcome } = await this.request(transaction, estimateSize(transaction as Json), timeoutMs);
    return fromJson(outcome.result) as TransactionResult;
  }

  *#query(transaction: KeyTransaction, select: Select): Sliced<Buffer> {
    const response = yield* this.node.keys.view((keys) => this.#respondFrom(keys, transaction, select));
    if (!Buffer.isBuffer(response)) throw toRpcError(response);
    return response;
  }

  /** Each large value goes from the disk into the response. A list of all of them would burden the garbage collector. */
  *#respondFrom(keys: KeyView, transaction: KeyTransaction, select: Select): Sliced<Buffer> {
    const result = yield* this.node.keys.evaluate(keys, transaction, DEFERRED_RESULT);
    if (result.type === 'error') throw toRpcError(result);
    return yield* encodeResult(this.header(result.revision), select(result), keys);
  }

  #encode(result: TransactionResult, select: Select): Sliced<Buffer> {
    return encodeResult(this.header(result.revision), select(result));
  }
}
