import type { FastifyRequest } from 'fastify';
import { monotonicMs } from '../../core/platform/index.ts';
import { READ_REFUSALS } from '../../core/replica/raft/index.ts';
import type { Sliced } from '../../core/util/index.ts';
import type { StoreResponse } from '../actors/actor-service.ts';
import { findClient, parseDeadline } from '../http/deadlines.ts';
import { parseIdempotencyHeaders, scopeNumberedKey } from '../http/headers.ts';
import { ENVELOPE_BYTES, failure, withConditions } from '../http/route-helpers.ts';
import { describeStall } from '../stores/raft/advice.ts';
import type { NodeStatus, ServedNode } from '../stores/raft/served-node.ts';
import { RESTORING_ERROR } from '../stores/raft/state/backup.ts';
import { tokenRefused, unavailable } from '../util/http-error.ts';
import { RETENTION_MS, scopeToTarget } from '../wire/idempotency.ts';
import { type ClientOperation, type IdempotencyKey, isPlainKey } from '../wire/operations.ts';
import { type KeyTransaction, listSteps } from '../wire/transactions.ts';

/** How routes read and change the state of the Raft store. */

/** How long a request waits for this node to apply the log index that it needs. After that, it gets 503. */
export const CATCH_UP_MS = 5_000;

/**
 * Applies an operation under the idempotency key of its request.
 * @param target what a key that the caller has chosen belongs to
 * @param isChecked whether this client is subject to the `authorize` hook
 * @throws HttpError if the operation is refused, or its outcome is unknown
 */
export async function commit(
  node: ServedNode,
  op: ClientOperation,
  request: FastifyRequest,
  target: string,
  isChecked: boolean,
): Promise<StoreResponse & { readonly index: number }> {
  const given = parseIdempotencyHeaders(request);
  const scoped = given && scopeToTarget(isChecked ? scopeNumberedKey(target, given) : given, target);
  const key = scoped && isPlainKey(scoped) ? { ...scoped, retentionMs: RETENTION_MS.plain } : scoped;
  const length = typeof request.body === 'string' ? request.body.length : 0;
  const bytes = op.type === 'txn' ? weigh(op, key) : length;
  const timeoutMs = parseDeadline(request) - monotonicMs();
  const { outcome, index } = await node.request(
    withConditions(op, null, key),
    bytes + ENVELOPE_BYTES,
    timeoutMs,
    findClient(request),
  );
  if (index === null || outcome.type === 'error') throw failure(outcome);
  return { outcome, index };
}

/** What a stored result counts for. Memory holds it until a checkpoint, which only the bytes of entries bring about. */
const RESULT_BYTES = 12 * 1024;

/** Returns the bytes of a transaction's entry. Under the caller's own key, what it reads is stored for days. */
function weigh(transaction: KeyTransaction, key: IdempotencyKey | null): number {
  const storesReads =
    key !== null && isPlainKey(key) && listSteps(transaction).some(({ type }) => type === 'get');
  return JSON.stringify(transaction).length + (storesReads ? RESULT_BYTES : 0);
}

/**
 * Waits until a stream can begin after `after`, or now if that is null, and returns that index. It asks the leader in
 * both cases: a node that is cut off would otherwise open a stream that never delivers a change or an error.
 */
export async function awaitStreamStart(node: ServedNode, after: number | null): Promise<number> {
  const latest = await awaitReadable(node, null);
  await catchUp(node, after ?? latest);
  return after ?? latest;
}

type ReadNode = Pick<ServedNode, 'id' | 'status' | 'request' | 'reaches'>;

/**
 * Waits until a request may read this node's own state. Every route calls it before such a read.
 * @param seen the token of the client's session, or null for a linearizable read
 * @returns the index that the node had to reach
 * @throws HttpError 503 if the client should ask another node, or ask again later; 410 if `seen` was never issued
 */
export async function awaitReadable(node: ReadNode, seen: number | null): Promise<number> {
  const status = node.status();
  const { readObstacle } = status;
  // These can last long, and another node serves a session at once.
  if (seen !== null && (readObstacle === 'notMember' || readObstacle === 'recovering'))
    throw unavailable(`${node.id} ${READ_REFUSALS[readObstacle]}`);
  const needsLeader = seen === null || readObstacle === 'starting' || isBeyondLog(status, seen);
  const index = needsLeader ? await latestIndex(node) : seen;
  checkIssued(seen, index);
  await catchUp(node, index);
  return index;
}

/** Whether a token is ahead of all entries of this node. Only the leader can tell if the cluster has issued it. */
export function isBeyondLog({ revision, lastIndex, appliedIndex }: NodeStatus, seen: number): boolean {
  return seen > revision + lastIndex - appliedIndex;
}

/** Throws an `HttpError` 410 if a token is ahead of a read. No earlier response is ahead of a linearizable one. */
export function checkIssued(seen: number | null, readIndex: number): void {
  if (seen !== null && seen > readIndex)
    throw tokenRefused(
      `${seen} was not issued by this cluster, whose latest index is ${readIndex}`,
      String(readIndex),
    );
}

/**
 * Runs a read of this node's own state in slices. Call `awaitReadable` first.
 * @throws HttpError 503 if a restore has begun while the read waited for its turn
 */
export function readInSlices<T>(node: ServedNode, work: Sliced<T>): Promise<T> {
  return node.keys.readSlicer.run(unlessRestoring(node, work));
}

export function* unlessRestoring<T>(node: ServedNode, work: Sliced<T>): Sliced<T> {
  if (node.status().isRestoring) throw failure(RESTORING_ERROR);
  return yield* work;
}

/** Performs a linearizable read, and returns its log index. No write completed before this call has a higher index. */
async function latestIndex(node: ReadNode): Promise<number> {
  const { outcome, index } = await node.request({ type: 'read', key: null }, ENVELOPE_BYTES);
  if (index === null || outcome.type === 'error') throw failure(outcome);
  return index;
}

/**
 * Waits until this node has applied the log up to `index`.
 * @throws HttpError 503 on timeout, if the node is stalled, or while a backup is being restored
 */
async function catchUp(node: ReadNode, index: number): Promise<void> {
  const { revision, isStalled } = node.status();
  if (revision < index && isStalled) throw unavailable(describeStall(node.id));
  if (revision < index && !(await node.reaches(index, CATCH_UP_MS)))
    throw unavailable(`this node has not reached index ${index} yet`);
  if (node.status().isRestoring) throw failure(RESTORING_ERROR);
}
