import type { MessageInitShape as Init } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { firstValueFrom, merge, Observable, takeUntil } from 'rxjs';
import { type Bytes, type KeyRange, type KeyValue, rangeOfKey } from '../../../machines/register/index.ts';
import { randomLeaseId } from '../../core/platform/index.ts';
import {
  type Comparison,
  type PutStep,
  type ReadStep,
  type TransactionResult,
  type TransactionStep,
  transactionOf,
} from '../wire/transactions.ts';
import { RpcError } from './errors.ts';
import type { EtcdMember } from './member.ts';
import { asBuffer, checkKeyLength, toContent, toKey, toNumber } from './requests.ts';
import { formatContent, formatKey } from './responses.ts';
import type * as pb from './rpc_pb.ts';
import type { ResponseStream } from './stream.ts';

/**
 * The Lock and Election services. Each contender writes the key `NAME/LEASE`, and the oldest key below `NAME/` wins.
 * etcd's package `concurrency` uses the same keys, so these calls exclude `etcdctl lock` and `etcdctl elect`.
 */

/** The TTL of the lease that a request without one gets. */
const DEFAULT_TTL_MS = 60_000;

type Contender = Pick<pb.CampaignRequest, 'name' | 'lease' | 'value'>;
type Call = Pick<ResponseStream<unknown>, 'ended' | 'hasEnded'>;

export async function lock(
  member: EtcdMember,
  { name, lease }: pb.LockRequest,
  responses: ResponseStream<Init<typeof pb.LockResponseSchema>>,
) {
  const { key } = await acquire(member, { name, lease, value: new Uint8Array() }, responses);
  responses.send({ header: member.header(), key: formatKey(key) });
}

export async function unlock(member: EtcdMember, { key }: pb.UnlockRequest) {
  const { revision } = await member.evaluate(transactionOf(remove(toKey(key))));
  return { header: member.header(revision) };
}

export async function campaign(
  member: EtcdMember,
  request: pb.CampaignRequest,
  responses: ResponseStream<Init<typeof pb.CampaignResponseSchema>>,
) {
  const { key, created, lease } = await acquire(member, request, responses);
  const leader = { name: request.name, key: formatKey(key), rev: BigInt(created), lease: BigInt(lease ?? 0) };
  responses.send({ header: member.header(), leader });
}

export async function proclaim(member: EtcdMember, { leader, value }: pb.ProclaimRequest) {
  const { key, isLeader } = readLeaderKey(leader);
  const { succeeded, revision } = await runIf(member, isLeader, put(key, value, 'keep'));
  if (!succeeded) throw new RpcError(status.UNKNOWN, 'election: not leader');
  return { header: member.header(revision) };
}

export async function resign(member: EtcdMember, { leader }: pb.ResignRequest) {
  const { key, isLeader } = readLeaderKey(leader);
  const { revision } = await runIf(member, isLeader, remove(key));
  return { header: member.header(revision) };
}

export async function findLeader(member: EtcdMember, { name }: pb.LeaderRequest) {
  const result = await member.evaluate(transactionOf(getLeader(name)));
  const leader = findItem(result);
  if (leader === undefined) throw new RpcError(status.UNKNOWN, 'election: no leader');
  return { header: member.header(result.revision), kv: formatKeyValue(leader) };
}

/** Sends the present leader, and then each new leader and each proclaimed value. */
export async function observe(
  member: EtcdMember,
  { name }: pb.LeaderRequest,
  responses: ResponseStream<Init<typeof pb.LeaderResponseSchema>>,
) {
  await member.awaitReadable(false);
  let changed: number | null = null;
  let sent: KeyValue | undefined;
  while (!responses.hasEnded) {
    const read: ReadStep = { ...getLeader(name), ...(changed !== null && { revision: changed }) };
    const result = await member.evaluate(transactionOf(read), { isSerializable: true });
    const revision = read.revision ?? result.revision;
    const leader = findItem(result);
    if (leader !== undefined && (leader.key !== sent?.key || leader.written !== sent.written))
      responses.send({ header: member.header(revision), kv: formatKeyValue(leader) });
    sent = leader;
    await responses.ready();
    changed = await awaitChange(member, [leader ? rangeOfKey(leader.key) : read.range], revision, responses);
  }
}

/** Joins the queue, and returns the contender's key once it is the oldest. A call that ends before that leaves the queue. */
async function acquire(member: EtcdMember, contender: Contender, call: Call): Promise<KeyValue> {
  const own = await enqueue(member, contender);
  const ownRange = rangeOfKey(own.key);
  const isQueued = compare(own.key, 'created', own.created);
  const getPredecessor: ReadStep = {
    type: 'get',
    range: rangeOfQueue(contender.name),
    returns: 'keys',
    created: [0, own.created - 1],
    sort: { field: 'created', isDescending: true },
    limit: 1,
  };
  const query = { ...transactionOf(getPredecessor), compare: [isQueued] };
  try {
    while (!call.hasEnded) {
      // Older keys can only disappear, so the wait needs no leader.
      const result = await member.evaluate(query, { isSerializable: true });
      const predecessor = findItem(result);
      if (predecessor === undefined) break;
      await awaitChange(member, [rangeOfKey(predecessor.key), ownRange], result.revision, call);
    }
    // A lagging node may not have seen the lease end.
    if ((await runIf(member, isQueued)).succeeded && !call.hasEnded) return own;
    throw new RpcError(status.UNKNOWN, 'mutex: session is expired');
  } catch (error) {
    // If the deletion fails, the key ends with its lease.
    await dequeue(member, contender.name, own).catch(() => {});
    throw error;
  }
}

/** Deletes the key of a call that has failed, unless another call with the same lease may hold the lock through it. */
function dequeue(member: EtcdMember, name: Uint8Array, own: KeyValue): Promise<unknown> {
  const isLatestCall = compare(own.key, 'written', own.written);
  if (own.version === 1) return runIf(member, isLatestCall, remove(own.key));
  // The log decides whether an earlier call may have won, because this node may lag.
  const isOldest: Comparison = {
    range: rangeOfQueue(name),
    field: 'created',
    operator: '>',
    operand: own.created - 1,
  };
  return runIf(member, isLatestCall, {
    type: 'txn',
    compare: [isOldest],
    success: [],
    failure: [remove(own.key)],
  });
}

/** Writes the contender's key. One that exists keeps its create revision, and so its place. */
async function enqueue(member: EtcdMember, { name, lease, value }: Contender): Promise<KeyValue> {
  const id = lease === 0n ? randomLeaseId() : String(lease);
  const key = checkKeyLength(rangeOfQueue(name).from + BigInt(id).toString(16));
  if (lease === 0n) await member.request({ type: 'lease', action: 'grant', id, ttlMs: DEFAULT_TTL_MS });
  const get = { type: 'get', range: rangeOfKey(key), returns: 'keys' } as const;
  const result = await member.evaluate(transactionOf(put(key, value, id), get)).catch((error: RpcError) => {
    // In these services, etcd reports a missing lease without its usual code.
    throw error.code === status.NOT_FOUND ? new RpcError(status.UNKNOWN, error.message) : error;
  });
  return findItem(result)!;
}

/** Resolves with the revision of a change after `after`; with null if the history has lost it, or the call has ended. */
function awaitChange(
  { node }: EtcdMember,
  ranges: readonly KeyRange[],
  after: number,
  call: Call,
): Promise<number | null> {
  const watchRange = (range: KeyRange) =>
    new Observable<number | null>((subscriber) => {
      const watch = node.keys.watches.open(range, after, {
        isReady: () => true,
        send: ([change]) => subscriber.next(change?.revision ?? null),
        onCompacted: () => subscriber.next(null),
      });
      watch.resume();
      return () => watch.cancel();
    });
  return firstValueFrom(merge(...ranges.map(watchRange)).pipe(takeUntil(call.ended)), { defaultValue: null });
}

function readLeaderKey(leader: pb.LeaderKey | undefined) {
  if (leader === undefined) throw new RpcError(status.UNKNOWN, '"leader" field must be provided');
  const key = toKey(leader.key);
  return { key, isLeader: compare(key, 'created', toNumber(leader.rev)) };
}

function rangeOfQueue(name: Uint8Array): KeyRange {
  const text = asBuffer(name).toString('latin1');
  return { from: `${text}/`, to: `${text}0` };
}

function getLeader(name: Uint8Array): ReadStep {
  const sort = { field: 'created', isDescending: false } as const;
  return { type: 'get', range: rangeOfQueue(name), returns: 'values', sort, limit: 1 };
}

function put(key: Bytes, value: Uint8Array, lease: string): PutStep {
  return { type: 'put', key, content: toContent(value), lease, returnsPrevious: false };
}

function remove(key: Bytes): TransactionStep {
  return { type: 'delete', range: rangeOfKey(key), returnsPrevious: false };
}

function compare(key: Bytes, field: 'created' | 'written', operand: number): Comparison {
  return { range: rangeOfKey(key), field, operator: '=', operand };
}

function runIf(
  member: EtcdMember,
  condition: Comparison,
  ...steps: TransactionStep[]
): Promise<TransactionResult> {
  return member.evaluate({ ...transactionOf(...steps), compare: [condition] });
}

/** Returns the first key that a transaction has read. */
function findItem({ results }: TransactionResult): KeyValue | undefined {
  return results.find((result) => result.type === 'get')?.items[0];
}

function formatKeyValue(item: KeyValue): Init<typeof pb.KeyValueSchema> {
  return {
    key: formatKey(item.key),
    value: formatContent(item),
    createRevision: BigInt(item.created),
    modRevision: BigInt(item.written),
    version: BigInt(item.version),
    lease: BigInt(item.lease ?? 0),
  };
}
