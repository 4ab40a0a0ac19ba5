import { pause } from '../../../core/platform/index.ts';
import { describeReplay, READ_REFUSALS } from '../../../core/replica/raft/index.ts';
import { describeStall } from './advice.ts';
import { describeCatchUp } from './catch-up.ts';
import type { ServedNode } from './served-node.ts';

/** A node counts as ready only if it applies a committed entry within this time. */
const MAX_LAG_MS = 500;

/**
 * Checks that a node serves requests, has caught up, and counts towards the quorum, so that another node can safely be
 * stopped. Returns the log index that the node has reached, or the reason why it is not ready.
 */
export async function checkReadiness(
  node: ServedNode,
): Promise<{ readonly index: number } | { readonly obstacle: string }> {
  // A linearizable read shows that the leader has a quorum, and returns an index that includes all completed writes.
  const { outcome, index } = await node.request({ type: 'read', key: null }, 0);
  if (outcome.type === 'error') return { obstacle: outcome.text };
  if (index === null || !(await node.reaches(index, MAX_LAG_MS)))
    return { obstacle: describeLag(node, index) };
  // Wait briefly: a node that started with an empty disk gets its vote back one message after it has caught up.
  if (node.status().isRecovering) await pause(MAX_LAG_MS / 2);
  if (node.status().isRecovering) return { obstacle: `${node.id} does not vote until it has the whole log` };
  return { index };
}

/** Describes the progress of a node that is replaying its log after a start; null for any other node. */
export function findReplay(node: Pick<ServedNode, 'id' | 'status'>): string | null {
  const { replay } = node.status();
  return replay === null ? null : describeReplay(node.id, replay);
}

/** Returns why a node's streams would miss changes, so that their clients must resume elsewhere; otherwise null. */
export function findStreamObstacle(node: Pick<ServedNode, 'id' | 'status'>): string | null {
  const { failure, readObstacle, isStalled } = node.status();
  if (failure !== null) return `${node.id} accepts no more requests: ${failure}`;
  if (readObstacle === 'notMember') return describeRemoval(node.id);
  return isStalled ? describeStall(node.id) : null;
}

/** The error for the clients of a node that was removed, or is not added yet. */
export function describeRemoval(node: string): string {
  return `${node} ${READ_REFUSALS.notMember}`;
}

function describeLag(node: ServedNode, index: number | null): string {
  const own = node.health().members.find(({ id }) => id === node.id);
  if (own?.catchUp) return describeCatchUp(node.id, own.lagEntries ?? 0, own.catchUp);
  return `${node.id} is catching up: it has applied index ${node.status().revision} of ${index}`;
}
