import type { DescMessage, DescMethod, MessageInitShape as Init, MessageShape } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { membersOf } from '../../../machines/raft/index.ts';
import { TTL_MS } from '../../../machines/server/index.ts';
import { lengthOf } from '../../../machines/util/index.ts';
import { randomLeaseId } from '../../core/platform/index.ts';
import type { Sliced } from '../../core/util/index.ts';
import { bytesToText } from '../../core/wire/index.ts';
import { readInSlices } from '../routes/raft-requests.ts';
import { createByteBudget, type NamePage } from '../stores/raft/keys/leases.ts';
import { type TransactionStep, transactionOf } from '../wire/transactions.ts';
import { etcdError, RpcError, unimplemented } from './errors.ts';
import { campaign, findLeader, lock, observe, proclaim, resign, unlock } from './locks.ts';
import { type EtcdMember, idOf, MAX_RESPONSE_BYTES } from './member.ts';
import { checkHealth, watchHealth } from './probes.ts';
import { toDelete, toNumber, toPut, toRead, toTransaction } from './requests.ts';
import { encodeLease, encodeLeases, encodeRenewal, encodeResult } from './responses.ts';
import * as pb from './rpc_pb.ts';
import type { ResponseStream } from './stream.ts';
import { serveWatches } from './watch.ts';

/** Clients choose features by this version, and some reject any other form of it. */
export const VERSION = { etcdserver: '3.5.30', etcdcluster: '3.5.0' } as const;
/** The most renewals of one stream that are on their way through the log. */
const MAX_RENEWALS = 256;

/** Returns its response, or work that encodes a large one. */
type Unary<I extends DescMessage, O extends DescMessage> = (
  member: EtcdMember,
  request: MessageShape<I>,
  timeoutMs: number,
) => Promise<Init<O> | Sliced<Buffer>>;
type Streaming<I extends DescMessage, O extends DescMessage> = (
  member: EtcdMember,
  requests: AsyncIterable<MessageShape<I>>,
  responses: ResponseStream<Init<O>>,
) => Promise<void>;

/** `path` follows `/v3/` in the gateway; null for a call that only gRPC has. */
type Named = { readonly rpc: DescMethod; readonly path: string | null };
export type UnaryMethod = Named & { readonly kind: 'unary'; readonly serve: Unary<DescMessage, DescMessage> };
export type StreamingMethod = Named & {
  readonly kind: 'streaming';
  readonly serve: Streaming<DescMessage, DescMessage>;
};

export type Rpc<I, O> = Omit<DescMethod, 'input' | 'output'> & { readonly input: I; readonly output: O };

function unary<I extends DescMessage, O extends DescMessage>(
  rpc: Rpc<I, O>,
  path: Named['path'],
  serve: Unary<I, O>,
) {
  return { kind: 'unary', rpc, path, serve } as UnaryMethod;
}

function streaming<I extends DescMessage, O extends DescMessage>(
  rpc: Rpc<I, O>,
  path: Named['path'],
  serve: Streaming<I, O>,
) {
  return { kind: 'streaming', rpc, path, serve } as StreamingMethod;
}

/** A call with one request that lasts as long as its client wants. It has the limits of a stream, and ends like one. */
function lasting<I extends DescMessage, O extends DescMessage>(
  rpc: Rpc<I, O>,
  path: Named['path'],
  serve: (member: EtcdMember, request: MessageShape<I>, responses: ResponseStream<Init<O>>) => Promise<void>,
) {
  return streaming(rpc, path, async (member, requests, responses) => {
    for await (const request of requests) return serve(member, request, responses);
    throw new RpcError(status.INVALID_ARGUMENT, `${rpc.name} needs a request, and none was sent`);
  });
}

const PACKAGES: { readonly [service: string]: string } = {
  Lock: 'v3lockpb',
  Election: 'v3electionpb',
  Health: 'grpc.health.v1',
};

export function grpcPath({ parent, name }: Pick<DescMethod, 'parent' | 'name'>): string {
  return `/${PACKAGES[parent.name] ?? 'etcdserverpb'}.${parent.name}/${name}`;
}

/** The calls that a node serves, over gRPC and the gateway alike. */
export const METHODS = [
  unary(pb.KV.method.range, 'kv/range', range),
  unary(pb.KV.method.put, 'kv/put', put),
  unary(pb.KV.method.deleteRange, 'kv/deleterange', deleteRange),
  unary(pb.KV.method.txn, 'kv/txn', transact),
  unary(pb.KV.method.compact, 'kv/compaction', compact),
  streaming(pb.Watch.method.watch, 'watch', serveWatches),
  unary(pb.Lease.method.leaseGrant, 'lease/grant', grant),
  unary(pb.Lease.method.leaseRevoke, 'lease/revoke', revoke),
  streaming(pb.Lease.method.leaseKeepAlive, 'lease/keepalive', keepAlive),
  unary(pb.Lease.method.leaseTimeToLive, 'lease/timetolive', describeLease),
  unary(pb.Lease.method.leaseLeases, 'lease/leases', listLeases),
  unary(pb.Cluster.method.memberList, 'cluster/member/list', listMembers),
  unary(pb.Maintenance.method.status, 'maintenance/status', describeMember),
  unary(pb.Maintenance.method.alarm, 'maintenance/alarm', listAlarms),
  // After this error, a client that has a password goes on without it.
  unary(pb.Auth.method.authenticate, 'auth/authenticate', () => Promise.reject(etcdError('authDisabled'))),
  lasting(pb.Lock.method.lock, 'lock/lock', lock),
  unary(pb.Lock.method.unlock, 'lock/unlock', unlock),
  lasting(pb.Election.method.campaign, 'election/campaign', campaign),
  unary(pb.Election.method.proclaim, 'election/proclaim', proclaim),
  unary(pb.Election.method.leader, 'election/leader', findLeader),
  lasting(pb.Election.method.observe, 'election/observe', observe),
  unary(pb.Election.method.resign, 'election/resign', resign),
  unary(pb.Health.method.check, null, checkHealth),
  lasting(pb.Health.method.watch, null, watchHealth),
];

function runStep(member: EtcdMember, step: TransactionStep, timeoutMs: number, isSerializable = false) {
  return member.transact(transactionOf(step), isSerializable, ({ results }) => results[0]!, timeoutMs);
}

function range(member: EtcdMember, request: pb.RangeRequest, timeoutMs: number) {
  return runStep(member, toRead(request), timeoutMs, request.serializable);
}

async function put(member: EtcdMember, request: pb.PutRequest, timeoutMs: number) {
  const step = toPut(request);
  const { key, content, lease } = step;
  // If both the lease and the key are missing, etcd reports the lease here, but the key within a transaction.
  if (content === 'keep' && request.lease !== 0n)
    await member.request({ type: 'read_lease', id: String(request.lease) });
  if (content === 'keep' || lease === 'keep' || step.returnsPrevious) return runStep(member, step, timeoutMs);
  // A plain write costs each node less than a transaction.
  const { value, encoding } = content;
  const op = { type: 'write', key: bytesToText(key), value, encoding, lease } as const;
  const { index } = await member.request(op, key.length + lengthOf(value), timeoutMs);
  return encodeResult(member.header(index), { type: 'put', revision: index, previous: null });
}

function deleteRange(member: EtcdMember, request: pb.DeleteRangeRequest, timeoutMs: number) {
  return runStep(member, toDelete(request), timeoutMs);
}

function transact(member: EtcdMember, request: pb.TxnRequest, timeoutMs: number) {
  const ops = [...request.success, ...request.failure].map((op) => op.request);
  const isSerializable =
    ops.length > 0 && ops.every((op) => op.case === 'requestRange' && op.value.serializable);
  return member.transact(toTransaction(request), isSerializable, (result) => result, timeoutMs);
}

async function compact(member: EtcdMember, { revision }: pb.CompactionRequest) {
  await member.request({ type: 'compact', revision: toNumber(revision) });
  return { header: member.header() };
}

async function grant(member: EtcdMember, { ID, TTL }: pb.LeaseGrantRequest) {
  const ttlMs = Math.max(TTL_MS.min, Number(TTL) * 1000);
  if (ttlMs > TTL_MS.max) throw etcdError('ttlTooLarge');
  const id = ID === 0n ? randomLeaseId() : String(ID);
  const { outcome } = await member.request({ type: 'lease', action: 'grant', id, ttlMs });
  return { header: member.header(outcome.revision), ID: BigInt(id), TTL: toSeconds(ttlMs) };
}

async function revoke(member: EtcdMember, { ID }: pb.LeaseRevokeRequest) {
  if (ID === 0n) throw etcdError('leaseNotFound');
  const { outcome } = await member.request({ type: 'lease', action: 'revoke', id: String(ID) });
  return { header: member.header(outcome.revision) };
}

/** Renews leases concurrently, and responds in the order of the requests. */
async function keepAlive(
  member: EtcdMember,
  requests: AsyncIterable<pb.LeaseKeepAliveRequest>,
  responses: ResponseStream<Init<typeof pb.LeaseKeepAliveResponseSchema>>,
) {
  let open = 0;
  let latest: Promise<void> | undefined;
  const renewInOrder = async (id: bigint, earlier: typeof latest) => {
    try {
      const ttlMs = await (id === 0n ? 0 : member.renew(String(id)));
      await earlier;
      responses.sendEncoded(encodeRenewal(member.header(), id, toSeconds(ttlMs)));
    } catch (error) {
      responses.end(error as RpcError);
    }
    open -= 1;
  };
  for await (const { ID } of requests) {
    open += 1;
    latest = renewInOrder(ID, latest);
    if (open === MAX_RENEWALS) await latest;
  }
  await latest;
}

async function describeLease(member: EtcdMember, { ID, keys: withKeys }: pb.LeaseTimeToLiveRequest) {
  const found = await unlessEnded(ID, (id) => member.request({ type: 'read_lease', id }));
  if (found === null) return { header: member.header(), ID, TTL: -1n };
  await member.awaitReadable(true);
  const { remainingMs, ttlMs } = found.outcome;
  const keys = withKeys
    ? await listAll(
        member,
        member.node.keys.leases.listKeys(String(ID), createByteBudget(MAX_RESPONSE_BYTES)),
      )
    : [];
  return encodeLease(
    member.header(),
    { ID, TTL: toSeconds(remainingMs), grantedTTL: toSeconds(ttlMs) },
    keys,
  );
}

/** @throws RpcError if the list is incomplete, because etcd's calls for leases have no pages */
async function listAll(member: EtcdMember, work: Sliced<NamePage>): Promise<readonly string[]> {
  const { names, hasMore } = await readInSlices(member.node, work);
  if (!hasMore) return names;
  throw new RpcError(
    status.RESOURCE_EXHAUSTED,
    `the list has more than ${MAX_RESPONSE_BYTES} bytes; read the keys in pages instead, which name their leases`,
  );
}

/** Runs a request for a lease, and returns null if that does not exist. */
async function unlessEnded<T>(id: bigint, request: (id: string) => Promise<T>): Promise<T | null> {
  try {
    return id === 0n ? null : await request(String(id));
  } catch (error) {
    if (error instanceof RpcError && error.code === status.NOT_FOUND) return null;
    throw error;
  }
}

function toSeconds(ms: number): bigint {
  return BigInt(Math.floor(ms / 1000));
}

async function listLeases(member: EtcdMember) {
  await member.awaitReadable(false);
  const ids = await listAll(member, member.node.keys.leases.list(createByteBudget(MAX_RESPONSE_BYTES)));
  return encodeLeases(member.header(), ids);
}

async function listMembers(member: EtcdMember, { linearizable }: pb.MemberListRequest) {
  if (linearizable) await member.awaitReadable(false);
  const { node } = member;
  const { membership } = node.status();
  const addresses = new Map(Object.entries(node.invitation().addresses));
  const urls = new Map(node.health().members.map(({ id, etcdUrl }) => [id, etcdUrl]));
  const members = membersOf(membership).map((name) => ({
    ID: idOf(name),
    name,
    peerURLs: addresses.has(name) ? [`tcp://${addresses.get(name)}`] : [],
    clientURLs: [urls.get(name)].filter((url) => url !== undefined),
    isLearner: membership.learners.includes(name),
  }));
  return { header: member.header(0), members };
}

async function describeMember(member: EtcdMember) {
  const { node } = member;
  const { leader, term, commitIndex, appliedIndex, role } = node.status();
  const { fileBytes = 0, reusableBytes = 0 } =
    node.health().members.find(({ id }) => id === node.id)?.disk ?? {};
  const alarms = findAlarms(member).map(({ memberID }) => `memberID:${memberID} alarm:NOSPACE`);
  return {
    header: member.header(),
    version: VERSION.etcdserver,
    dbSize: BigInt(fileBytes),
    dbSizeInUse: BigInt(Math.round(fileBytes - reusableBytes)),
    leader: leader === null ? 0n : idOf(leader),
    raftIndex: BigInt(commitIndex),
    raftTerm: BigInt(term),
    raftAppliedIndex: BigInt(appliedIndex),
    errors: leader === null ? [etcdError('noLeader').message, ...alarms] : alarms,
    isLearner: role === 'learner',
  };
}

async function listAlarms(member: EtcdMember, { action, alarm }: pb.AlarmRequest) {
  if (action !== pb.AlarmRequest_AlarmAction.GET)
    throw unimplemented(
      'changes of alarms',
      '"actorum admin compact", or add disk space. NOSPACE then clears automatically',
    );
  return { header: member.header(), alarms: alarm === pb.AlarmType.CORRUPT ? [] : findAlarms(member) };
}

function findAlarms({ node }: EtcdMember) {
  const full = node.health().members.filter(({ disk }) => node.isFull && disk?.isFull);
  return full.map(({ id }) => ({ memberID: idOf(id), alarm: pb.AlarmType.NOSPACE }));
}
