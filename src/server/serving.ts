import { filter, map, merge, type Observable, Subject, take } from 'rxjs';
import { afterThisTurn, sleepActive } from '../core/host/clock.ts';
import type { HttpAddress } from '../core/host/http-address.ts';
import type { Logger } from '../core/host/log.ts';
import { hashMembers, hasRandomPart } from '../core/replica/cluster-identity.ts';
import type { AdminTransport } from '../core/replica/membership-changes.ts';
import { type NodeStorage, openStorage } from '../core/replica/open-disk.ts';
import type { OpenedDisk } from '../core/replica/replica.ts';
import { reserveBytesOf } from '../core/storage/files/disk-space.ts';
import { UsageError } from '../core/util/usage.ts';
import type { ClusterFormat } from '../core/wire/format.ts';
import type { Notice } from '../core/wire/notice.ts';
import { conflictBackend } from './conflict-backend.ts';
import type { EtcdServer } from './etcd/index.ts';
import { AuditLog } from './http/audit-log.ts';
import { ByteBudget } from './http/byte-budget.ts';
import { listAdminTokens, selectPeerCredentials } from './http/credential-files.ts';
import { LIMITS } from './http/limits.ts';
import type { ServeOptions } from './options.ts';
import { raftBackend } from './raft-backend.ts';
import { restartAfterDiscard } from './restarting-node.ts';
import {
  logFormatRaises,
  logNotice,
  openInterface,
  type Serving,
  type SharedByPorts,
  type UserCode,
} from './running-node.ts';
import { ConflictNode, type ConflictSettings } from './stores/conflict/conflict-node.ts';
import { checkDirectory } from './stores/conflict/directory.ts';
import { httpTransport } from './stores/raft/admin-transport.ts';
import { fetchInvitation, joinCluster, NoResponse } from './stores/raft/joining.ts';
import { NetworkNode } from './stores/raft/network-node.ts';
import type { Invitation } from './stores/raft/served-node.ts';
import { awaitSavedInvitation, readSavedInvitation, saveInvitation } from './stores/saved-invitation.ts';
import type { Addresses, PeerTransport, TransportOptions } from './transport/peer-transport.ts';
import { formatHostAndPort } from './transport/sockets.ts';
import { openTcp, type TcpOptions } from './transport/tcp.ts';
import { derive } from './util/live.ts';

/**
 * How long a starting node waits for members of an existing cluster to connect to it. The wait is longer than a
 * member's reconnect delay plus one heartbeat interval.
 */
const LISTENING_MS = 1000;
/** The conflict store has no elections. It needs the liveness thread only to exit if a disk blocks its event loop. */
const CONFLICT_CHECK_IN_MS = 2000;

/**
 * Starts a node on the store that the options select: Raft, PostgreSQL or the conflict store.
 * @param code the user's machines and their executor. The node closes it when it stops or fails to start
 * @returns null if the data directory is corrupt or belongs to another node. The reason is logged
 * @throws UsageError if an address or the data directory cannot be used
 */
export async function serve(options: ServeOptions, code: UserCode, log: Logger): Promise<Serving | null> {
  let serving: Serving | null = null;
  try {
    serving = await serveStore(options, code, log);
  } finally {
    if (serving === null) await code.close();
  }
  if (serving === null) return null;
  const { close } = serving;
  const failures = merge(serving.failures, code.executor.failures);
  const reloads = options.credentials.hasFiles ? options.credentials.watch(log) : null;
  // A copy would lose the getters of a node that can restart.
  return Object.assign(serving, {
    failures,
    close() {
      reloads?.unsubscribe();
      return close().finally(code.close);
    },
  });
}

async function serveStore(options: ServeOptions, code: UserCode, log: Logger): Promise<Serving | null> {
  const { postgres, conflict } = options;
  if (options.etcd !== null && (options.access.authorize ?? code.hook) !== null) {
    throw new UsageError(
      `${options.formatOption('etcd')} would bypass the authorize hook, which checks only HTTP requests`,
      'leave one out, or serve the clients of etcd from a cluster of their own',
    );
  }
  if (conflict !== null) return serveConflictStore(options, conflict, code, log);
  // Loading gRPC blocks the thread. A node that is already running would miss heartbeats.
  if (options.etcd !== null) await import('./etcd/index.ts');
  if (postgres === null) return restartAfterDiscard(() => serveRaft(options, code, log), log);
  const { serveOnPostgres } = await import('./postgres-backend.ts');
  return serveOnPostgres({ ...options, postgres }, code, log);
}

async function serveRaft(options: ServeOptions, code: UserCode, log: Logger): Promise<Serving | null> {
  const storage = await openStorage(options.dataDir, 'ryw-kv', log, {
    option: options.formatOption('dataDir'),
    validatesOnOpen: true,
  });
  if (storage === null) return null;
  const { id, members, joinUrl, settings, formatOption } = options;
  // To join a cluster, a node needs an invitation: the cluster's name and peer addresses. Only a new node fetches
  // one, because a restarted node has it on disk.
  const isNew = storage.identity === null;
  const invitation =
    joinUrl === null || !isNew ? null : await fetchInvitation(joinUrl, readJoinAccess(options), formatOption);
  const joins = joinUrl !== null || (isNew && (await isExpected(options, log)));
  const voters =
    storage.identity?.cluster ?? (joins ? initialMembersWith(id, invitation) : listMemberNames(members, id));
  if (options.isManualInit && isNew && voters.length === 1) {
    await storage.close();
    throw new UsageError(
      `${options.dataDir} is empty, no member has connected, and ${formatOption('manualInit')} prevents bootstrapping a new cluster`,
      'start the other members first. To bootstrap a cluster with this node alone, start it once without that option',
    );
  }
  const disk = await open(storage, id, voters, log);
  if (disk === null || !(await freeDiscardedState(storage, disk, log))) return null;
  const remembered = joinUrl === null ? null : readSavedInvitation(options.dataDir);
  const clusterName = invitation?.cluster ?? remembered?.cluster ?? options.clusterName;

  let node: NetworkNode | null = null;
  const strangers = new Subject<Notice['stranger']>();
  const transport = await openTransport(
    options,
    { ...invitation?.addresses, ...members },
    {
      id,
      cluster: clusterName,
      onMessages: (lines, from) => node?.receive(lines, from),
      getClusterId: () => (node !== null && hasRandomPart(node.clusterId) ? node.clusterId : undefined),
      onStranger: (from, cluster) => strangers.next({ from, cluster }),
      isMember: (name) => node?.needs(name) ?? isNew,
      format: storage.format,
      heartbeatMs: settings.heartbeatMs,
      listMembers: () => node?.listLedMembers() ?? null,
      onWarning: log.warn,
      onInfo: log.info,
    },
  );
  const running = new NetworkNode({
    id,
    voters,
    joins: voters.length === 0,
    isManualInit: options.isManualInit || joinUrl !== null,
    storage: disk,
    space: storage.space,
    transport,
    clusterName,
    types: code.types,
    executor: code.executor,
    maxPromises: options.maxPromises,
    settings: fitToDisk(settings, storage),
  });
  running.start();
  node = running;
  if (joinUrl === null && !hasData(running)) explainWaiting(options, voters, log);
  logEvents(running, log);
  const stopping = new AbortController();
  const stop = async () => {
    stopping.abort();
    await running.close();
    await transport.close();
    await awaitSavedInvitation(options.dataDir);
    await storage.close();
  };
  const others = Object.keys(members).filter((name) => name !== id);
  // The other nodes would bootstrap a cluster of their own, and both clusters would acknowledge writes.
  if (others.length > 0 && voters.length === 1 && hasInitialMembers(running)) {
    await stop();
    throw new UsageError(
      `${formatOption('cluster')} lists ${others.join(', ')}, but ${options.dataDir} belongs to a single-node cluster`,
      `to keep its data, remove that option and start the other nodes with empty directories and ${formatOption('join')}. ` +
        `For a new cluster, use an empty ${formatOption('dataDir')}`,
    );
  }
  if (joinUrl === null && others.length === 0 && voters.length === 1)
    await guardBootstrap(running, strangers, options, log);
  if (running.failure !== null && !running.replica.hasDiscardedState) {
    log.error(running.failure);
    await stop();
    return null;
  }
  const httpServer = await openRaftPorts(options, running, storage.format, code, log).catch(async (error) => {
    await stop();
    throw error;
  });
  if (joinUrl !== null && !running.status().membership.voters.includes(id))
    joinInBackground(running, joinUrl, options, log, stopping.signal);
  return {
    ...httpServer,
    id,
    store: options.dataDir,
    node: running,
    failures: running.failures,
    ready: () => running.ready().then(() => running.failure),
    async close() {
      // Transfer leadership first, so that requests that still arrive here are forwarded to the new leader.
      // That also drains the executor, which a node that restarts still needs.
      if (!running.replica.hasDiscardedState)
        await new Promise<void>((resolve) => running.handOver(resolve, options.stopTimeoutMs));
      await httpServer.close();
      await stop();
    },
  };
}

/**
 * Removes the records of a state that was discarded for a snapshot, before more of that snapshot arrives.
 * @returns false if the disk has failed. The reason is logged, and the storage is closed
 */
async function freeDiscardedState(
  storage: NodeStorage,
  { restored: { raft } }: OpenedDisk,
  log: Logger,
): Promise<boolean> {
  if (raft?.incoming == null || raft.checkpoint !== null) return true;
  log.info('freeing disk space for the rest of a snapshot');
  const failure = await storage.space?.dropGarbage();
  if (failure == null) return true;
  log.error(failure.text);
  await storage.close();
  return false;
}

function logEvents(node: NetworkNode, log: Logger): void {
  node.leaderChanges.subscribe(({ leader, term }) => {
    const who =
      leader === node.id
        ? 'this node is the leader'
        : leader === null
          ? 'no known leader'
          : `${leader} leads`;
    log.info(`${who}, term ${term}`);
  });
  node.notices.subscribe((notice) => logNotice(log, notice));
}

/** Opens the HTTP port, and the etcd port if the options name one. `close` closes both. */
async function openRaftPorts(
  options: ServeOptions,
  node: NetworkNode,
  format: ClusterFormat,
  code: UserCode,
  log: Logger,
) {
  const shared = { auditLog: new AuditLog(log), budget: new ByteBudget(LIMITS) };
  const etcd = await openEtcdPort(options, node, log, shared);
  const withMetrics = { ...shared, etcdMetrics: etcd?.metrics };
  const http = await openInterface(options, raftBackend(node, format), code, log, withMetrics).catch(
    async (error) => {
      await etcd?.close();
      throw error;
    },
  );
  return { ...http, close: () => Promise.all([http.close(), etcd?.close()]) };
}

async function openEtcdPort(
  { etcd, credentials, rateLimit, formatOption }: ServeOptions,
  node: NetworkNode,
  log: Logger,
  shared: SharedByPorts,
): Promise<EtcdServer | null> {
  if (etcd === null) return null;
  const { openEtcd } = await import('./etcd/index.ts');
  const server = await openEtcd(node, {
    ...etcd,
    ...shared,
    credentials,
    log,
    limits: { requestsPerSecond: rateLimit },
  }).catch((error: Error) => {
    throw new UsageError(
      `${formatOption('etcd')} ${formatHostAndPort(etcd)}: ${error.message}`,
      'choose another address',
    );
  });
  node.announceEtcd(etcd.advertisedUrl ?? server.url);
  log.info(`serving etcd's protocol at ${server.url}`);
  return server;
}

function readJoinAccess({ credentials }: ServeOptions): Omit<HttpAddress, 'url'> {
  const { tls, tokens } = credentials.current;
  return { token: listAdminTokens(tokens)[0], ca: tls?.ca };
}

/** Asks the cluster to add this node. The node serves HTTP meanwhile. */
function joinInBackground(
  running: NetworkNode,
  url: string,
  options: ServeOptions,
  log: Logger,
  signal: AbortSignal,
): void {
  const { id, formatOption } = options;
  const joining = { id, wasAdded: hasData(running), tell: log.info, signal };
  // Catching up can take longer than a token lasts.
  const connect = () => httpTransport({ url, ...readJoinAccess(options) });
  const transport: AdminTransport = {
    ...connect(),
    request: (to, body) => connect().request(to, body),
  };
  joinCluster(url, transport, joining).then(
    () => log.info('this node is a member of the cluster'),
    (error: Error) => {
      const text = `${formatOption('join')} ${url}: ${error.message}`;
      if (signal.aborted) return;
      // Halt only if this node was never added to the cluster. Once it is a member, the leader will contact it.
      if (error instanceof NoResponse && !isMember(running) && !isReceivingSnapshot(running))
        running.replica.halt(text);
      else log.error(text);
    },
  );
}

/** Logs why a node with an empty log is waiting. Logs nothing if the node will bootstrap a cluster by itself. */
function explainWaiting({ id, isManualInit }: ServeOptions, voters: readonly string[], log: Logger): void {
  if (voters.length === 0) {
    log.warn(
      `${id} belongs to an existing cluster and is waiting for data from its leader. ` +
        'For a new cluster, stop all nodes and delete their directories',
    );
  } else if (isManualInit) {
    log.warn(
      `${id} has no data and is waiting for the leader of its cluster. For a new cluster, start all initial members, and run: ` +
        'npx actorum admin init --via URL',
    );
  }
}

/** Takes smaller checkpoints on a small file system. Without any, the log for followers must fit in memory. */
function fitToDisk(settings: ServeOptions['settings'], { space }: NodeStorage): ServeOptions['settings'] {
  const { checkpointBytes, retainedBytes } = settings;
  if (space === null) return { ...settings, retainedBytes: Math.min(retainedBytes, 2 * checkpointBytes) };
  return {
    ...settings,
    checkpointBytes: Math.min(checkpointBytes, reserveBytesOf(space.measure().totalBytes) / 16),
  };
}

/**
 * Starts a node of the leaderless conflict store. It responds at once, and is ready when it has caught up.
 * @see serve
 */
async function serveConflictStore(
  options: ServeOptions,
  settings: ConflictSettings,
  code: UserCode,
  log: Logger,
): Promise<Serving | null> {
  const { id, members, dataDir, formatOption } = options;
  const label = { mode: settings.mode, clusterName: options.clusterName };
  // The name includes the mode, so that the transport rejects peers that are configured differently.
  const clusterName = `${options.clusterName} (lww-kv in mode ${settings.mode})`;
  const connect = (clusterId: string | null, onMessages: TransportOptions['onMessages']) =>
    openTransport(options, members, {
      id,
      cluster: clusterName,
      getClusterId: () => clusterId ?? undefined,
      onMessages,
      onWarning() {},
      onAddresses() {},
    });
  const storage = await openStorage(dataDir, 'lww-kv', log, {
    option: formatOption('dataDir'),
    validatesOnOpen: true,
    check: (superblock) =>
      checkDirectory(superblock, { ...label, id, members: Object.keys(members), formatOption, connect }),
  });
  if (storage === null) return null;
  const closeStorage = async (error: unknown) => {
    await storage.close();
    throw error;
  };
  if (storage.identity === null)
    await refuseSecondCluster({ ...options, clusterName }, log).catch(closeStorage);
  const nodes = storage.identity?.cluster ?? listMemberNames(members, id);
  const disk = await open(storage, id, nodes, log);
  if (disk === null) return null;
  let node: ConflictNode | null = null;
  const transport = await openTransport(options, members, {
    id,
    cluster: clusterName,
    onMessages: (lines, from) => node?.receive(lines, from),
    getClusterId: () => node?.clusterId ?? undefined,
    isMember: (name) => node?.nodes.includes(name) ?? true,
    format: storage.format,
    listMembers: () => (node?.obstacle === null ? node.nodes : null),
    heartbeatMs: CONFLICT_CHECK_IN_MS,
    onWarning: log.warn,
    onInfo: log.info,
  }).catch(closeStorage);
  const { tls, tokens } = options.credentials.current;
  const running = new ConflictNode({
    ...settings,
    id,
    nodes,
    clusterName: options.clusterName,
    hasCredentials: [tls, tokens, code.hook, options.access.authorize].some(Boolean),
    storage: disk,
    space: storage.space,
    transport,
  });
  node = running;
  running.notices.subscribe((notice) => logNotice(log, notice));
  const stop = async () => {
    await running.close();
    await transport.close();
    await awaitSavedInvitation(dataDir);
    await storage.close();
  };
  if (running.failure !== null) {
    log.error(`${formatOption('dataDir')} ${dataDir}: ${running.failure}`);
    await stop();
    return null;
  }
  const httpServer = await openInterface(
    options,
    conflictBackend(running, storage.format, code),
    code,
    log,
  ).catch(async (error) => {
    await stop();
    throw error;
  });
  return {
    ...httpServer,
    id,
    store: dataDir,
    failures: running.failures,
    started: () => running.waitFor(({ state }) => state !== 'syncing'),
    ready: () => running.waitFor(({ state }) => state === 'ready'),
    async close() {
      await httpServer.close();
      await running.handOver(options.stopTimeoutMs);
      await stop();
    },
  };
}

/** A conflict store may have grown out of a single node, whose options then do not name its peers. */
async function refuseSecondCluster(options: ServeOptions, log: Logger): Promise<void> {
  if (!(await isExpected(options, log))) return;
  throw new UsageError(
    `${options.dataDir} is empty, and other nodes expect ${options.id} as a member of their cluster`,
    `name all members in ${options.formatOption('cluster')}`,
  );
}

/**
 * Reports whether members of an existing cluster try to connect to this node, which is about to bootstrap a single-node
 * cluster. If they do, this node is a member that has lost its data directory. It must rejoin instead of bootstrapping,
 * or it would acknowledge writes that the other members never receive.
 */
async function isExpected(options: ServeOptions, log: Logger): Promise<boolean> {
  const { id, members, clusterName, listen } = options;
  const hasNewAddress = listen.endsWith(':0');
  if (listMemberNames(members, id).length > 1 || hasNewAddress) return false;
  const transport = await openTransport(options, members, {
    id,
    cluster: clusterName,
    getClusterId: () => undefined,
    onMessages() {},
    onWarning: log.warn,
  });
  await sleepActive(LISTENING_MS);
  // Members connect even when they have nothing to send, so waiting is enough to detect them.
  const isCalled = transport.peers().some(({ silentMs }) => silentMs !== null);
  await transport.close();
  return isCalled;
}

/** True until the first membership change. `actorum admin recover` counts as a membership change. */
function hasInitialMembers(node: NetworkNode): boolean {
  return node.replica.raft.snapshot.context.memberships.at(-1)?.index === 0 && !isReceivingSnapshot(node);
}

/** A node that receives a snapshot belongs to a running cluster, even if its log is empty. */
function isReceivingSnapshot(node: NetworkNode): boolean {
  return node.replica.raft.snapshot.context.snapshots.incoming !== null;
}

function hasData(node: NetworkNode): boolean {
  return node.status().lastIndex > 0 || isReceivingSnapshot(node);
}

/**
 * Guards against split brain on a node that has bootstrapped a single-node cluster. The node may really be a member of
 * an older cluster that was unreachable when the node restarted with an empty data directory.
 * So the node halts if it is contacted by a member of another cluster whose first node had this node's name. The guard
 * no longer applies once the membership of this node's cluster has changed.
 */
async function guardBootstrap(
  node: NetworkNode,
  refused: Observable<Notice['stranger']>,
  { id, dataDir, isManualInit, formatOption }: ServeOptions,
  log: Logger,
): Promise<void> {
  merge(refused, node.notices.pipe(map(({ stranger }) => stranger))).subscribe((stranger) => {
    if (stranger?.cluster.split('.')[0] !== hashMembers([id]) || !hasInitialMembers(node)) return;
    const text =
      `${id} has started a second cluster: ${stranger.from} belongs to an earlier cluster bootstrapped by a node named ${id}. To return ` +
      `to that cluster, move ${dataDir} away, and start ${id} with ${formatOption('join')}; it lacks all writes in that directory. To keep ` +
      'the new cluster, stop the nodes of the other one, and start this node again';
    saveInvitation(dataDir, node.invitation(), log.warn);
    afterThisTurn(() => node.failure === null && node.replica.halt(text));
  });
  const hasGrown = () => !isManualInit && node.status().membership.voters.length > 1;
  node.applied
    .pipe(filter(hasGrown), take(1))
    .subscribe(() =>
      log.warn(
        `${id} bootstrapped this cluster, and could bootstrap a second one if ${dataDir} is lost; ` +
          `add ${formatOption('manualInit')} to its options`,
      ),
    );
  // If a single-node cluster has saved addresses, the check above has probably halted this node in an earlier run. Give
  // the other cluster time to connect again before serving clients.
  if (hasInitialMembers(node) && readSavedInvitation(dataDir) !== null) await sleepActive(LISTENING_MS);
}

/** Returns the cluster's initial members if there were several and this node, now empty, was one. Otherwise []. */
function initialMembersWith(id: string, invitation: Invitation | null): readonly string[] {
  const voters = invitation?.bootstrapVoters ?? [];
  return voters.length > 1 && voters.includes(id) ? voters : [];
}

function listMemberNames(members: Addresses, id: string): readonly string[] {
  const names = Object.keys(members);
  return names.length === 0 ? [id] : names.toSorted();
}

function isMember(node: NetworkNode): boolean {
  const { voters, learners } = node.status().membership;
  return voters.includes(node.id) || learners.includes(node.id);
}

/**
 * Opens the TCP transport to the other nodes, and keeps their addresses saved in the data directory.
 * @throws UsageError if the node cannot listen on its peer address
 */
async function openTransport(
  { dataDir, listen, isAnyPort, members, credentials, formatOption }: ServeOptions,
  peers: Addresses,
  options: Omit<TcpOptions, 'listen' | 'peers' | 'tls'>,
): Promise<PeerTransport> {
  const onAddresses = (addresses: Addresses) =>
    saveInvitation(dataDir, { cluster: options.cluster, addresses }, options.onWarning);
  const known = { ...readSavedInvitation(dataDir)?.addresses, ...peers };
  const address = Object.hasOwn(members, options.id) ? members[options.id] : undefined;
  const open = (listenAddress: string) =>
    openTcp({
      onAddresses,
      ...options,
      listen: listenAddress,
      address,
      tls: derive(credentials, selectPeerCredentials),
      peers: known,
    });
  try {
    return await open(listen).catch((error: Error) => {
      if (!isAnyPort) throw error;
      return open(formatHostAndPort({ host: '127.0.0.1', port: 0 }));
    });
  } catch (error) {
    throw new UsageError(
      `${formatOption('listen')} ${listen}: ${(error as Error).message}`,
      'choose another address',
    );
  }
}

/**
 * Opens the storage for the node `id`. If the data directory is unusable, or belongs to another node or cluster, logs
 * the reason, closes the storage and returns null.
 */
function open(
  storage: NodeStorage,
  id: string,
  voters: readonly string[],
  log: Logger,
): Promise<OpenedDisk | null> {
  logFormatRaises(log, storage.format);
  return new Promise((resolve) => {
    storage.open(id, voters, (result) => {
      if ('disk' in result) return resolve(result);
      log.error('refusal' in result ? result.refusal : result.text);
      resolve(storage.close().then(() => null));
    });
  });
}
