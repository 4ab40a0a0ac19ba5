import { join } from '../../../../machines/clocks/version-vector.ts';
import type { Mode } from '../../../../machines/conflict-store/operations.ts';
import { monotonicMs, sleep } from '../../../core/platform/index.ts';
import { listCurrentMembers, type StoreCounters } from '../../../core/replica/gossip/index.ts';
import { NodeStreams } from '../../../core/replica/index.ts';
import { StorageError, type Superblock } from '../../../core/storage/index.ts';
import { keyValueProtocol } from '../../../core/wire/index.ts';
import { isForeign, type PeerTransport, type TransportOptions } from '../../transport/peer-transport.ts';
import { PeerWire } from '../peer-wire.ts';

/** The options that a served node records in its directory, and must get again at every start. */
export type DirectoryLabel = { readonly mode: Mode; readonly clusterName: string };

type Cluster = NonNullable<StoreCounters['cluster']>;

type StartingNode = DirectoryLabel & {
  readonly id: string;
  /** The names in its `cluster` option; empty without that option. */
  readonly members: readonly string[];
  formatOption(field: keyof DirectoryLabel | 'cluster'): string;
  /** Opens a transport to its peers that writes nothing to the directory. */
  connect(clusterId: string | null, onMessages: TransportOptions['onMessages']): Promise<PeerTransport>;
};

/** How long a starting node waits for its peers to name their cluster. */
const PROBE_MS = 1000;
const POLL_MS = 20;

/**
 * Checks that a directory fits the options of a starting node, and belongs to the cluster of the peers that respond.
 * @throws StorageError if it does not
 */
export async function checkDirectory(
  { identity, counters, store }: Superblock,
  node: StartingNode,
): Promise<void> {
  if (identity.node !== node.id) {
    const fault = `the directory belongs to node ${identity.node}, and this is node ${node.id}`;
    throw new StorageError('identity', fault, 'give each node its own directory');
  }
  const stored = counters as Partial<DirectoryLabel & StoreCounters>;
  const { cluster = null } = stored;
  // A first start with wrong options must not bind the directory to them.
  const isUnused = cluster === null && store.count === 0;
  for (const field of ['mode', 'clusterName'] as const) {
    if (isUnused || stored[field] === undefined || stored[field] === node[field]) continue;
    const option = node.formatOption(field);
    throw new StorageError(
      'identity',
      `the directory was written with ${option} ${stored[field]}, and this node has ${option} ${node[field]}`,
      `start it with ${option} ${stored[field]}, or give it another directory`,
    );
  }
  checkMembers(identity.cluster, cluster && (await confirmCluster(cluster, node)), node);
}

/** The option may lag behind changes of the members, but cannot make any. */
function checkMembers(initial: readonly string[], cluster: Cluster | null, node: StartingNode): void {
  if (node.members.length === 0) return;
  const current = cluster === null ? initial : listCurrentMembers(cluster);
  const known = [...initial, ...(cluster?.memberships.map(([name]) => name) ?? [])];
  const adds = node.members.some((name) => !known.includes(name));
  const removes = initial.some((name) => current.includes(name) && !node.members.includes(name));
  if (!adds && !removes) return;
  throw new StorageError(
    'identity',
    `the directory belongs to a node of the cluster ${current.join(', ')}, and this is a node of the cluster ${node.members.join(', ')}`,
    `start it with the earlier ${node.formatOption('cluster')}; "actorum admin add" and "actorum admin remove" change the members`,
  );
}

/**
 * Compares the cluster's id with that of the peers, because two clusters can have the same options.
 * @returns the cluster with the latest members, which a restored directory may lack
 */
async function confirmCluster(cluster: Cluster, node: StartingNode): Promise<Cluster> {
  const { clusters, strangers } = await askPeers(cluster, node);
  const same = [...clusters.values()].find(({ id }) => id === cluster.id);
  if (same !== undefined) return { ...cluster, memberships: join(cluster.memberships, same.memberships) };
  if (strangers.length === 0) return cluster;
  throw new StorageError(
    'identity',
    `the directory belongs to another cluster than the running peers: ${strangers.join(', ')}`,
    'give this node its own directory or an empty one. If a peer has the wrong directory, stop that peer first',
  );
}

/** Returns the cluster of each peer that has responded, and the peers of other clusters. Stops at the expected id. */
async function askPeers(cluster: Cluster, node: StartingNode) {
  const clusters = new Map<string, Cluster>();
  const peers = [...new Set([...listCurrentMembers(cluster), ...node.members])].filter(
    (name) => name !== node.id,
  );
  if (peers.length === 0) return { clusters, strangers: [] };
  let wire: PeerWire | null = null;
  const transport = await node.connect(cluster.id, (lines, from) => {
    for (const message of wire?.decode(lines, from) ?? []) {
      if (message.type === 'gossip.hello') clusters.set(from, message.metadata);
    }
  });
  wire = new PeerWire(node.id, transport, keyValueProtocol('lww-kv'), new NodeStreams());
  const hello = {
    type: 'gossip.hello',
    epoch: 0,
    to: 0,
    fence: 0,
    digest: '',
    metadata: { ...cluster, lineage: {} },
  };
  for (const peer of peers) wire.send(node.id, peer, hello);
  // The transport drops the question if it cannot connect.
  const isDown = (peer: string) => transport.peers().some(({ id, dropped }) => id === peer && dropped > 0);
  const isOver = () =>
    [...clusters.values()].some(({ id }) => id === cluster.id) ||
    peers.every((peer) => clusters.has(peer) || isDown(peer));
  const endMs = monotonicMs() + PROBE_MS;
  while (!isOver() && monotonicMs() < endMs) await sleep(POLL_MS);
  const strangers = transport.peers().filter(isForeign);
  await transport.close();
  return { clusters, strangers: strangers.map(({ id }) => id) };
}
