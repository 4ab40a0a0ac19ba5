import { assignRoles } from '../../maelstrom/protocol/roles.ts';
import type { Assumptions } from '../faults/assumptions.ts';
import { type Call, type Clients, hasFinalReads, type Workload } from './workload.ts';

/**
 * The rule by which `check`, `sim` and `test` judge whether a user's protocol recovers. After the faults end, each of the
 * workload's requests must be served again by some running node. The others may refuse or ignore it, as a follower
 * does. A workload with final reads asks for more: every running node must serve those.
 */

export const RECOVERY_RULE = 'the cluster serves requests again';
/** How long the cluster gets to serve one request. */
export const RECOVERY_MS = 30_000;
/** How long `sim` and `test` repeat the final reads at a node that may refuse them for ever. */
export const FINAL_READS_MS = 2000;
/** The pause after each node has been asked once. It doubles. */
const PAUSE_MS = { first: 100, most: 1600 };

/** One request that must be served. It returns a new call for each attempt, because some writes must be unique. */
export type Probe = (node: string) => Call;

/**
 * Whether the rule applies while these nodes are down. A protocol without a workload has only its properties. Each role
 * needs as many of its nodes as the workload needs of a whole cluster.
 */
export function mustRecover(
  workload: Workload,
  { roles }: Pick<Assumptions, 'roles'>,
  nodes: readonly string[],
  down: readonly string[],
): boolean {
  if (workload.script !== undefined || hasFinalReads(workload)) return false;
  return assignRoles(roles, nodes).every(({ members }) => {
    const running = members.filter((name) => !down.includes(name)).length;
    return workload.needs === 'majority' ? 2 * running > members.length : running > 0;
  });
}

/**
 * The probes for a workload's own clients: the final reads, and then a write, or else any operation.
 * @param hasRead whether some node has served all final reads already
 */
export function listProbes(clients: Clients, anyNode: string, hasRead: boolean): Probe[] {
  const reads = hasRead ? [] : [...clients.finalCalls(anyNode)];
  return [
    ...reads.map((read) => (node: string) => ({ ...read, node })),
    (node) => clients.single?.('write', node) ?? { ...clients.next(0), node },
  ];
}

/**
 * Asks the nodes in turn until one has served each probe. The caller waits for `pauseMs`, makes the call, and passes
 * back whether it was served. A request that may block needs no attempt, and counts as served.
 * @returns what has not been served in time; null if the cluster has recovered
 */
export function* probeRecovery(
  probes: readonly Probe[],
  nodes: readonly string[],
  nowMs: () => number,
  limitMs = RECOVERY_MS,
): Generator<{ readonly pauseMs: number; readonly call: Call }, string | null, boolean> {
  let turn = 0;
  for (const probe of probes) {
    const deadlineMs = nowMs() + limitMs;
    for (let attempts = 0; ; attempts += 1, turn += 1) {
      const rounds = attempts / nodes.length;
      const isNewRound = rounds > 0 && Number.isInteger(rounds);
      const pauseMs = isNewRound ? Math.min(PAUSE_MS.first * 2 ** (rounds - 1), PAUSE_MS.most) : 0;
      const call = probe(nodes[turn % nodes.length]!);
      if (yield { pauseMs, call }) break;
      if (nowMs() >= deadlineMs && attempts + 1 >= nodes.length) return `served no "${call.request.type}"`;
    }
  }
  return null;
}
