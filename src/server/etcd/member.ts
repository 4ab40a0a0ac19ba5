import { createHash } from 'node:crypto';
import { isReadOnly, type Transaction, type TransactionResult } from '../../../machines/keys/transactions.ts';
import { ERROR, type KeyOperation, type Outcome } from '../../../machines/operations.ts';
import { yieldToEventLoop } from '../../host/clock.ts';
import type { ServedNode } from '../../stores/raft/served-node.ts';
import { ENVELOPE_BYTES } from '../http/route-helpers.ts';
import { awaitReadable, readInSlices } from '../routes/raft-requests.ts';
import { etcdError, toRpcError } from './errors.ts';

/** Clients of etcd list whole ranges without pages. */
const READ_RESULT = { isJson: false, maxLength: 128 * 1024 * 1024 };

/** The most renewals in one log entry, and the size of each. */
const RENEWALS = { count: 500, bytes: 24 } as const;

/** Returns the 64-bit id under which etcd's clients know the member or the cluster with this name. */
export function idOf(name: string): bigint {
  return createHash('sha256').update(name).digest().readBigUInt64BE() >> 1n;
}

type Success<Op extends KeyOperation> = Extract<Outcome, { type: `${Op['type']}_ok` }>;

/** A node in the role of an etcd member. */
export class Member {
  readonly node: ServedNode;
  readonly #clusterId: bigint;
  readonly #memberId: bigint;
  /**
   * The highest index that this port has answered. A follower learns an outcome from the leader before it has applied
   * the entry, whereas a member of etcd has always applied what it has answered.
   */
  #answeredIndex = 0;
  #answeredRevision = 0;
  /** The renewals that have arrived in this turn, from all streams. */
  #renewals: { readonly ids: string[]; readonly ttlsMs: Promise<readonly number[]> } | null = null;

  constructor(node: ServedNode) {
    this.node = node;
    this.#clusterId = idOf(`cluster ${node.invitation().cluster}`);
    this.#memberId = idOf(node.id);
  }

  /** Builds the header of a response. */
  header(revision = Math.max(this.#answeredRevision, this.node.keys.revision)) {
    this.#answeredRevision = Math.max(this.#answeredRevision, revision);
    return {
      clusterId: this.#clusterId,
      memberId: this.#memberId,
      revision: BigInt(revision),
      raftTerm: BigInt(this.node.status().term),
    };
  }

  /** Waits until the node's own state may be read. A serializable read needs no leader. */
  async awaitReadable(isSerializable: boolean): Promise<void> {
    await awaitReadable(this.node, isSerializable ? this.#answeredIndex : null);
  }

  /** Sends an operation to the leader. @throws RpcError */
  async request<Op extends KeyOperation>(
    op: Op,
    bytes = 0,
  ): Promise<{ readonly outcome: Success<Op>; readonly index: number }> {
    const { outcome, index } = await this.node.request(op, bytes + ENVELOPE_BYTES);
    this.#answeredIndex = Math.max(this.#answeredIndex, index ?? 0);
    if (outcome.type !== 'error' && index !== null) return { outcome: outcome as Success<Op>, index };
    const isRefused = outcome.type === 'error' && outcome.code === ERROR.temporarilyUnavailable;
    throw isRefused && this.node.status().leader === null ? etcdError('noLeader') : toRpcError(outcome);
  }

  /** Renews a lease, and returns its TTL, or 0 if it has ended. The renewals of a turn share a log entry. @throws RpcError */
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

  /** Runs a transaction. One that only reads enters no log. @throws RpcError */
  async transact(transaction: Transaction, isSerializable = false): Promise<TransactionResult> {
    if (!isReadOnly(transaction)) {
      const { outcome } = await this.request(transaction, JSON.stringify(transaction).length);
      return JSON.parse(outcome.result) as TransactionResult;
    }
    await this.awaitReadable(isSerializable);
    const result = await readInSlices(this.node, this.node.keys.query(transaction, READ_RESULT));
    if (result.type === 'error') throw toRpcError(result);
    return result;
  }
}
