import { filter, map, merge, type Observable, take } from 'rxjs';
import { afterThisTurn, type Logger, sleepActive } from '../../core/platform/index.ts';
import { findInitialMembers, hashMembers } from '../../core/replica/index.ts';
import { UsageError } from '../../core/util/index.ts';
import type { Notice } from '../../core/wire/index.ts';
import type { MemberOptions, RaftOptions } from '../options/serve-options.ts';
import type { NetworkNode } from '../stores/raft/network-node.ts';
import { readSavedInvitation, saveInvitation } from '../stores/saved-invitation.ts';
import { listMemberNames, openTransport } from './peer-port.ts';

/** Guards that keep a member without data from bootstrapping a second cluster. */

/**
 * How long a starting node waits for members of an existing cluster to connect to it. The wait is longer than a
 * member's reconnect delay plus one heartbeat interval.
 */
export const LISTENING_MS = 1000;

/** A conflict store may have grown out of a single node, whose options then do not name its peers. */
export async function refuseSecondCluster(options: MemberOptions, log: Logger): Promise<void> {
  if ((await listenForMembers(options, log)) === null) return;
  throw new UsageError(
    `${options.dataDir} is empty, and other nodes expect ${options.id} as a member of their cluster`,
    `name all members in ${options.formatOption('cluster')}`,
  );
}

/**
 * Waits for members of an existing cluster to connect to this node, which is about to bootstrap a single-node
 * cluster. If they do, this node is a member that has lost its data directory. It must rejoin instead of bootstrapping,
 * or it would acknowledge writes that the other members never receive.
 * @returns null if none connects. Otherwise the cluster's initial members, which its log does not name, if this node
 *   was one of several; or else an empty list
 */
export async function listenForMembers(
  options: MemberOptions,
  log: Logger,
): Promise<readonly string[] | null> {
  const { id, members, clusterName, listen } = options;
  const hasNewAddress = listen.endsWith(':0');
  if (listMemberNames(members, id).length > 1 || hasNewAddress) return null;
  let initialMembers: readonly string[] = [];
  const transport = await openTransport(options, members, {
    id,
    cluster: clusterName,
    getClusterId: () => undefined,
    onAnnouncement({ clusterId = '', addresses }) {
      const found = findInitialMembers(clusterId, Object.keys(addresses)) ?? [];
      if (found.length > 1 && found.includes(id)) initialMembers = found;
    },
    onMessages() {},
    onWarning: log.warn,
  });
  await sleepActive(LISTENING_MS);
  // Members connect even when they have nothing to send, so waiting is enough to detect them.
  const isCalled = transport.peers().some(({ silentMs }) => silentMs !== null);
  await transport.close();
  return isCalled ? initialMembers : null;
}

/** True until the first membership change. `actorum admin recover` counts as a membership change. */
export function hasInitialMembers(node: NetworkNode): boolean {
  return node.replica.raft.snapshot.context.memberships.at(-1)?.index === 0 && !isReceivingSnapshot(node);
}

/** A node that receives a snapshot belongs to a running cluster, even if its log is empty. */
export function isReceivingSnapshot(node: NetworkNode): boolean {
  return node.replica.raft.snapshot.context.snapshots.incoming !== null;
}

/**
 * Guards against split brain on a node that has bootstrapped a single-node cluster. The node may really be a member of
 * an older cluster that was unreachable when the node restarted with an empty data directory.
 * So the node halts if it is contacted by a member of another cluster whose first node had this node's name. The guard
 * no longer applies once the membership of this node's cluster has changed.
 */
export async function guardBootstrap(
  node: NetworkNode,
  refused: Observable<Notice['stranger']>,
  { id, dataDir, isManualInit, formatOption }: RaftOptions,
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
