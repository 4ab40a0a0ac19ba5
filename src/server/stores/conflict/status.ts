import type { PeerProgress } from '../../../core/replica/gossip/index.ts';
import { formatMs } from '../../../core/util/index.ts';
import type { ConflictNode } from './conflict-node.ts';

/** The limits above which `GET /status` warns. examples/alerts.yml has the same. */
const MAX_LAG_MS = 60_000;
const MAX_SKEW_MS = 1000;

/** Another member, as this node last saw it. */
export type PeerStatus = Pick<PeerProgress, 'lagMs' | 'clockSkewMs'> & {
  readonly id: string;
  readonly isReachable: boolean;
  /** Whether it lacks the space for the writes of other nodes. */
  readonly isFull: boolean;
};

/** The response of `GET /status`. */
export type ConflictStatus = {
  readonly node: string;
  readonly mode: string;
  /** The number of this node's keys, including tombstones. */
  readonly keys: number;
  /** The number of its keys that have several values. */
  readonly conflicts: number;
  /** The used share of the heap that keys may take. From 1 on, the node refuses new ones. */
  readonly keyMemoryRatio: number;
  readonly peers: readonly PeerStatus[];
  /** One sentence for each problem. */
  readonly warnings: readonly string[];
};

export function describePeers(node: ConflictNode): PeerStatus[] {
  return node.progress.map(({ name, contact, space, lagMs, clockSkewMs }) => ({
    id: name,
    isReachable: contact === 'reachable' && node.isConnected(name),
    isFull: space !== 'free',
    lagMs: Math.round(lagMs),
    clockSkewMs: Math.round(clockSkewMs),
  }));
}

export function describeStatus(node: ConflictNode): ConflictStatus {
  const { id, mode, size, conflictCount, keyMemoryRatio } = node;
  const peers = describePeers(node);
  const warnings = [
    ...[node.failure, node.obstacle, node.shortage].filter((text) => text !== null),
    ...peers.flatMap((peer) => [...listWarnings(id, peer)]),
  ];
  return { node: id, mode, keys: size, conflicts: conflictCount, keyMemoryRatio, peers, warnings };
}

function* listWarnings(self: string, { id, isReachable, isFull, lagMs, clockSkewMs }: PeerStatus) {
  if (!isReachable) yield `${self} cannot reach ${id}; both keep accepting writes`;
  else if (isFull) yield `${id} has no space for the writes of other nodes; its log says what to do`;
  else if (lagMs > MAX_LAG_MS)
    yield `${self} and ${id} have not completed a comparison for ${formatMs(lagMs)}; check their network and their load`;
  if (Math.abs(clockSkewMs) <= MAX_SKEW_MS) return;
  const side = clockSkewMs > 0 ? 'ahead of' : 'behind';
  yield `the clock of ${id} is ${formatMs(Math.abs(clockSkewMs))} ${side} that of ${self}; synchronize the clocks`;
}
