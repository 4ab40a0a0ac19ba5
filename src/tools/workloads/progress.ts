import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { inWords } from '../../core/util/usage.ts';
import { isTolerated, listOutages } from '../faults/outage.ts';
import type { FailureCause } from './failure.ts';
import { type Judgement, unjudged, waived } from './verdict.ts';

/** What a protocol claims about progress. calm-load.ts tests the claims. */

export const RECOVERY_RULE = 'the cluster serves requests again';
export const TOLERANCE_RULE = 'the service goes on while the tolerated nodes are away';
export type ProgressRule = typeof RECOVERY_RULE | typeof TOLERANCE_RULE;

/** How long `sim` and `test` repeat the final reads at a node that may refuse them for ever. */
export const FINAL_READS_MS = 2000;

/** The caller lets the cluster run for this time, or until `isDone` holds. */
export type Wait = { readonly ms: number; readonly isDone?: () => boolean };
export type Waiting<Result> = Generator<Wait, Result, undefined>;

/** How a cluster has failed to make progress. The problem completes a sentence that begins with these nodes or this client. */
export type Stall = {
  readonly nodes: readonly string[];
  readonly problem: string;
  readonly cause: FailureCause;
  /** A further sentence, which applies only if the node has ignored the request. */
  readonly ifIgnored?: string;
};

/** Whether a protocol assumes that no message is lost and no node crashes, and claims a reply to every request. */
export function owesEveryReply({ network, roles, mayIgnoreRequests }: ProtocolDefinition): boolean {
  return !network.lossy && !mayIgnoreRequests && roles.every(({ failures }) => failures === 'none');
}

/** Why a protocol need not make progress while these nodes have crashed for good; null if it must. */
export function findWaiver(
  rule: ProgressRule,
  protocol: ProtocolDefinition,
  nodes: readonly string[],
  stopped: readonly string[] = [],
): Judgement | null {
  if (protocol.safetyOnly)
    return waived(rule, 'the protocol claims only safety, so progress was not required');
  if (rule === TOLERANCE_RULE && listOutages(protocol, nodes, []).length === 0)
    return waived(rule, 'service during a fault was not required');
  if (isTolerated(protocol, nodes, stopped)) return null;
  return waived(
    rule,
    'progress was not required after a permanent crash that the protocol does not tolerate',
  );
}

/** A property that a run has not judged, because it has left the protocol's assumption. */
export function outsideAssumption(property: string): Judgement {
  return unjudged(
    property,
    'assumption',
    `"${property}" could not be checked, because the run left "assuming"`,
  );
}

export const NOTHING_TO_TOLERATE = unjudged(
  TOLERANCE_RULE,
  'no operation',
  '"tolerates" could not be checked, because the protocol has neither a workload nor a liveness property',
);

/** @param isIgnored whether a node has ignored a message of the waiting client */
export function describeStall({ nodes, problem, ifIgnored }: Stall, isIgnored = false): string {
  return `${nodes.join(', ')} ${problem}${isIgnored && ifIgnored ? `. ${ifIgnored}` : ''}`;
}

/** The client whose request has got no reply, if that is the problem. */
export function findWaitingClient({ cause }: Stall): string | undefined {
  return cause.kind === 'missing-reply' ? cause.call.client : undefined;
}

/** `, while n1 and n2 were away`; empty without such nodes. */
export function describeAway(away: readonly string[]): string {
  return away.length === 0
    ? ''
    : `, while ${inWords(away, 'and')} ${away.length === 1 ? 'was' : 'were'} away`;
}
