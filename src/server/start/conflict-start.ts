import type { Logger } from '../../core/platform/index.ts';
import { conflictBackend } from '../backends/conflict-backend.ts';
import type { ConflictOptions } from '../options/serve-options.ts';
import { ConflictNode } from '../stores/conflict/conflict-node.ts';
import { checkDirectory } from '../stores/conflict/directory.ts';
import type { TransportOptions } from '../transport/peer-transport.ts';
import type { Closers } from './closers.ts';
import { openDataDirectory, openDiskOf } from './data-directory.ts';
import { logNotice } from './log-notice.ts';
import { listMemberNames, openTransport } from './peer-port.ts';
import { openInterface, type Started, type UserCode } from './running-node.ts';
import { refuseSecondCluster } from './second-cluster.ts';

/** The conflict store has no elections. It needs the liveness thread only to exit if a disk blocks its event loop. */
const CONFLICT_CHECK_IN_MS = 2000;

/**
 * Starts a node of the leaderless conflict store. It responds at once, and is ready when it has caught up.
 * @returns null if the data directory is corrupt or was refused. The reason is logged
 */
export async function startConflictStore(
  options: ConflictOptions,
  code: UserCode,
  log: Logger,
  closers: Closers,
): Promise<Started | null> {
  const { id, members, dataDir, settings, formatOption } = options;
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
  const storage = await openDataDirectory(options, 'lww-kv', log, closers, (superblock) =>
    checkDirectory(superblock, { ...label, id, members: Object.keys(members), formatOption, connect }),
  );
  if (storage === null) return null;
  if (storage.identity === null) await refuseSecondCluster({ ...options, clusterName }, log);
  const nodes = storage.identity?.cluster ?? listMemberNames(members, id);
  const disk = await openDiskOf(storage, id, nodes, log);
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
  });
  closers.add(() => transport.close());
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
  closers.add(() => running.close());
  node = running;
  running.notices.subscribe((notice) => logNotice(log, notice));
  if (running.failure !== null) {
    log.error(`${formatOption('dataDir')} ${dataDir}: ${running.failure}`);
    return null;
  }
  const httpServer = await openInterface(options, conflictBackend(running, storage.format, code), code, log);
  closers.add(() => httpServer.close().then(() => running.handOver(options.stopTimeoutMs)));
  return {
    ...httpServer,
    id,
    store: dataDir,
    failures: running.failures,
    started: () => running.waitFor(({ state }) => state !== 'syncing'),
    ready: () => running.waitFor(({ state }) => state === 'ready'),
  };
}
