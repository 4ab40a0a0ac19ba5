import { Subject } from 'rxjs';
import type { HttpAddress, Logger } from '../../core/platform/index.ts';
import { type AdminTransport, hasRandomPart, type OpenedDisk } from '../../core/replica/index.ts';
import type { NodeStorage } from '../../core/replica/open-disk.ts';
import { reserveBytesOf } from '../../core/storage/files/index.ts';
import { inWords, UsageError } from '../../core/util/index.ts';
import type { ClusterFormat, Notice } from '../../core/wire/index.ts';
import type { HttpServer } from '../backends/app.ts';
import { raftBackend } from '../backends/raft-backend.ts';
import type { EtcdServer } from '../etcd/index.ts';
import { AuditLog } from '../http/audit-log.ts';
import { ByteBudget } from '../http/byte-budget.ts';
import { listAdminTokens } from '../http/credential-files.ts';
import { LIMITS } from '../http/limits.ts';
import type { RaftOptions } from '../options/serve-options.ts';
import { httpTransport } from '../stores/raft/admin-transport.ts';
import { fetchInvitation, joinCluster, NoResponse } from '../stores/raft/joining.ts';
import { NetworkNode } from '../stores/raft/network-node.ts';
import { rediscoverMembers } from '../stores/raft/rediscovery.ts';
import { type Invitation, readSavedInvitation } from '../stores/saved-invitation.ts';
import { formatHostAndPort } from '../transport/sockets.ts';
import type { Closers } from './closers.ts';
import { openDataDirectory, openDiskOf } from './data-directory.ts';
import { logNotice } from './log-notice.ts';
import { listMemberNames, openTransport } from './peer-port.ts';
import { openInterface, type SharedByPorts, type Started, type UserCode } from './running-node.ts';
import {
  guardBootstrap,
  hasInitialMembers,
  isReceivingSnapshot,
  LISTENING_MS,
  listenForMembers,
} from './second-cluster.ts';

/**
 * Starts a node of the Raft store.
 * @returns null if the data directory is corrupt or was refused. The reason is logged
 */
export async function startRaft(
  options: RaftOptions,
  code: UserCode,
  log: Logger,
  closers: Closers,
): Promise<Started | null> {
  const storage = await openDataDirectory(options, 'ryw-kv', log, closers);
  if (storage === null) return null;
  const { id, members, joinUrl, settings, formatOption } = options;
  // To join a cluster, a node needs an invitation: the cluster's name and peer addresses. Only a new node waits for
  // one, because a restarted node has it on disk.
  const isNew = storage.identity === null;
  const invitation =
    joinUrl === null || !isNew ? null : await fetchInvitation(joinUrl, readJoinAccess(options), formatOption);
  const joined =
    joinUrl !== null
      ? initialMembersWith(id, invitation)
      : isNew
        ? await listenForMembers(options, log)
        : null;
  const voters = storage.identity?.cluster ?? joined ?? listMemberNames(members, id);
  if (options.isManualInit && isNew && voters.length === 1) {
    throw new UsageError(
      `${options.dataDir} is empty, no member has connected, and ${formatOption('manualInit')} prevents bootstrapping a new cluster`,
      'start the other members first. To bootstrap a cluster with this node alone, start it once without that option',
    );
  }
  const disk = await openDiskOf(storage, id, voters, log);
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
  closers.add(() => transport.close());
  const running = new NetworkNode({
    id,
    voters,
    joins: voters.length === 0,
    isManualInit: options.isManualInit || joined !== null,
    listeningMs: LISTENING_MS,
    storage: disk,
    space: storage.space,
    format: storage.format,
    transport,
    clusterName,
    types: code.types,
    executor: code.executor,
    maxPromises: options.maxPromises,
    settings: fitToDisk(settings, storage),
  });
  running.start();
  closers.add(() => running.close());
  const stopping = new AbortController();
  closers.add(() => stopping.abort());
  node = running;
  if (joinUrl === null && !hasData(running)) explainWaiting(options, joined === null ? voters : [], log);
  logEvents(running, log);
  const others = Object.keys(members).filter((name) => name !== id);
  // The other nodes would bootstrap a cluster of their own, and both clusters would acknowledge writes.
  if (others.length > 0 && voters.length === 1 && hasInitialMembers(running)) {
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
    return null;
  }
  const httpServer = await openRaftPorts(options, running, storage.format, code, log, closers);
  // The only member has no other node to wait for, and its first request may need the newest format.
  if (isOnlyMember(running)) storage.format.raise(storage.format.supported.newest);
  // Transfer leadership first, so that requests that still arrive here are forwarded to the new leader.
  // That also drains the executor, which a node that restarts still needs.
  closers.add(async () => {
    if (!running.replica.hasDiscardedState)
      await new Promise<void>((resolve) => running.handOver(resolve, options.stopTimeoutMs));
  });
  if (joinUrl !== null) {
    const { signal } = stopping;
    if (!running.status().membership.voters.includes(id))
      joinInBackground(running, joinUrl, options, log, signal);
    const ask = () => fetchInvitation(joinUrl, { ...readJoinAccess(options), signal }, formatOption);
    void rediscoverMembers({ node: running, transport, fetchInvitation: ask, warn: log.warn, signal });
  }
  return {
    ...httpServer,
    id,
    store: options.dataDir,
    node: running,
    failures: running.failures,
    ready: () => running.ready().then(() => running.failure),
  };
}

/**
 * Removes the records of a state that was discarded for a snapshot, before more of that snapshot arrives.
 * @returns false if the disk has failed. The reason is logged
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

/** Opens the HTTP port, and the etcd port if the options name one. They close together. */
async function openRaftPorts(
  options: RaftOptions,
  node: NetworkNode,
  format: ClusterFormat,
  code: UserCode,
  log: Logger,
  closers: Closers,
): Promise<HttpServer> {
  const shared = { auditLog: new AuditLog(log), budget: new ByteBudget(LIMITS) };
  const etcd = await openEtcdPort(options, node, log, shared);
  let http: HttpServer | undefined;
  closers.add(() => Promise.all([http?.close(), etcd?.close()]));
  http = await openInterface(options, raftBackend(node, format), code, log, {
    ...shared,
    etcdMetrics: etcd?.metrics,
  });
  return http;
}

async function openEtcdPort(
  { etcd, credentials, rateLimit, isInsecure, formatOption }: RaftOptions,
  node: NetworkNode,
  log: Logger,
  shared: SharedByPorts,
): Promise<EtcdServer | null> {
  if (etcd === null) return null;
  const { openEtcd } = await import('../etcd/index.ts');
  const server = await openEtcd(node, {
    ...etcd,
    ...shared,
    credentials,
    isInsecure,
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

function readJoinAccess({ credentials }: RaftOptions): Omit<HttpAddress, 'url'> {
  const { tls, tokens } = credentials.current;
  return { token: listAdminTokens(tokens)[0], ca: tls?.ca };
}

/** Asks the cluster to add this node. The node serves HTTP meanwhile. */
function joinInBackground(
  running: NetworkNode,
  url: string,
  options: RaftOptions,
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

/** Logs why a node with an empty log is waiting. Logs nothing if it bootstraps a cluster alone. */
function explainWaiting({ id, isManualInit }: RaftOptions, voters: readonly string[], log: Logger): void {
  if (voters.length === 0) {
    log.warn(
      `${id} belongs to an existing cluster and is waiting for data from its leader. ` +
        'For a new cluster, stop all nodes and move their directories away',
    );
  } else if (isManualInit) {
    log.warn(
      `${id} has no data and is waiting for the leader of its cluster. For a new cluster, start all initial members, and run: ` +
        'npx actorum admin init --via URL',
    );
  } else if (voters.length > 1) {
    log.info(
      `${id} has no data. A new cluster starts when ${inWords(voters, 'and')} are all running, and all empty. ` +
        'If one of them has data, keep its directory, which may be the only copy; GET /status says what to do',
    );
  }
}

/** Takes smaller checkpoints on a small file system. Without any, the log for followers must fit in memory. */
function fitToDisk(settings: RaftOptions['settings'], { space }: NodeStorage): RaftOptions['settings'] {
  const { checkpointBytes, retainedBytes } = settings;
  if (space === null) return { ...settings, retainedBytes: Math.min(retainedBytes, 2 * checkpointBytes) };
  return {
    ...settings,
    checkpointBytes: Math.min(checkpointBytes, reserveBytesOf(space.measure().totalBytes) / 16),
  };
}

function hasData(node: NetworkNode): boolean {
  return node.status().lastIndex > 0 || isReceivingSnapshot(node);
}

/** Returns the cluster's initial members if there were several and this node, now empty, was one. Otherwise []. */
function initialMembersWith(id: string, invitation: Invitation | null): readonly string[] {
  const voters = invitation?.bootstrapVoters ?? [];
  return voters.length > 1 && voters.includes(id) ? voters : [];
}

function isMember(node: NetworkNode): boolean {
  const { voters, learners } = node.status().membership;
  return voters.includes(node.id) || learners.includes(node.id);
}

function isOnlyMember(node: NetworkNode): boolean {
  const { voters, outgoing, learners } = node.status().membership;
  return voters.includes(node.id) && [...voters, ...outgoing, ...learners].every((id) => id === node.id);
}
