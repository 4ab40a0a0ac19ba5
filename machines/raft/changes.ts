import type { EventOf } from '../chart.ts';
import type { ErrorOutcome } from '../operations.ts';
import type { AdminOutcome, ChangeMembersOperation } from './admin.ts';
import { explainTransferRefusal, validateChange } from './change-validation.ts';
import { decide, NOTHING_DECIDED, type Progress, type RaftContext } from './context.ts';
import type { Entry, Origin, QueuedRead, RaftEffect, RaftEvent } from './events.ts';
import { append, lastIndex } from './log.ts';
import { type Cluster, changeMembership, followLog, isJoint, isQuorum, isVoter } from './membership.ts';
import { createProgress } from './progress.ts';
import { countedMatch, recoveringMembers } from './recovery.ts';
import { markHeartbeat, planTurn } from './replication.ts';
import { endedSnapshots } from './snapshot-sender.ts';
import type { Membership, Requester } from './types.ts';

/**
 * How a leader changes the members of the cluster (thesis chapter 4): one change at a time, and by joint consensus if
 * voters change (section 4.3). The leader first has to commit an entry of its own term. Otherwise it could overlook
 * an unfinished change of an earlier leader (Ongaro's correction of 2015).
 *
 * The end of the file has the transfer of the leadership (section 3.10).
 */

type ContextPatch = Partial<RaftContext>;
type ChangeEvent = EventOf<RaftEvent, 'change.requested'>;
type TransferEvent = EventOf<RaftEvent, 'transfer.requested'>;

/** Whether the request is for this term, and is not a duplicate of one that the leader has already handled. */
export function isNewRequest(
  { term, adminRequests }: RaftContext,
  { by }: ChangeEvent | TransferEvent,
): boolean {
  if (by === undefined || by.term !== term) return false;
  const latestNumber = adminRequests[requesterKey(by)];
  return latestNumber === undefined || by.number > latestNumber;
}

/** Whether the request is new and valid, and asks for a different membership. */
export function mayChange(context: RaftContext, event: ChangeEvent): boolean {
  return isAcceptable(context, event) && !isUnchanged(context.membership, event.change);
}

/** Whether the request is new and valid, and asks for the membership that the cluster already has. */
export function changesNothing(context: RaftContext, event: ChangeEvent): boolean {
  return isAcceptable(context, event) && isUnchanged(context.membership, event.change);
}

function isAcceptable(context: RaftContext, event: ChangeEvent): boolean {
  return isNewRequest(context, event) && validateChange(context, event.change) === null;
}

function isUnchanged(membership: Membership, change: ChangeMembersOperation): boolean {
  return changeMembership(membership, change) === membership;
}

/** Records the request, so that copies of it are ignored. */
export function recordRequest(context: RaftContext, { by }: ChangeEvent | TransferEvent): ContextPatch {
  return { adminRequests: by === undefined ? context.adminRequests : withAdminRequest(context, by) };
}

function withAdminRequest({ adminRequests }: RaftContext, by: Requester): RaftContext['adminRequests'] {
  return { ...adminRequests, [requesterKey(by)]: by.number };
}

/**
 * The key of a node in `adminRequests`. It includes the incarnation, because request numbers start again at each
 * restart.
 */
function requesterKey({ node, incarnation }: Requester): string {
  return `${incarnation} ${node}`;
}

/** Starts a change. The new membership takes effect at once; if voters change, jointly with the old one. */
export function appendChange(context: RaftContext, event: ChangeEvent): ContextPatch {
  const { by, floor, change } = event;
  const { node, incarnation, number } = by;
  const next = appendMembership(
    context,
    changeMembership(context.membership, change),
    { node, incarnation, floor },
    number,
  );
  const progress = progressOfPeers(next.cluster, context);
  return {
    ...next.cluster,
    log: next.log,
    progress,
    adminRequests: withAdminRequest(context, by),
    decided: decide({ ended: endedSnapshots(context.progress, progress) }),
  };
}

/**
 * Queues a request that needs no change, because the members or the leader are already as requested. A deposed leader
 * could be wrong about that, so the response waits for a round of reads, which confirms that this node still leads.
 */
export function queueConfirmation(context: RaftContext, event: ChangeEvent | TransferEvent): ContextPatch {
  const by = event.by!;
  const { node, incarnation, number } = by;
  const { reads } = context;
  const op: QueuedRead['op'] =
    event.type === 'change.requested' ? event.change : { type: 'transfer_leadership', to: event.to };
  // The floor matters only for entries of the log.
  const read: QueuedRead = { origin: { node, incarnation, floor: 0 }, number, op, needsRound: true };
  const waiting = [...reads.waiting, read];
  return {
    reads: { ...reads, waiting },
    adminRequests: withAdminRequest(context, by),
    decided: NOTHING_DECIDED,
  };
}

/** Whether the joint membership is committed, so that the new voters can decide alone (thesis section 4.3). */
export function mayLeaveJoint(context: RaftContext): boolean {
  return isJoint(context.membership) && isMembershipCommitted(context);
}

/** Whether the change is committed, and this node is still a voter. */
export function isChangeComplete(context: RaftContext): boolean {
  return isChangeOver(context) && isVoter(context.membership, context.settings.id);
}

/** Whether the change is committed, and has removed this leader. */
export function isRemoved(context: RaftContext): boolean {
  return isChangeOver(context) && !isVoter(context.membership, context.settings.id);
}

function isChangeOver(context: RaftContext): boolean {
  return !isJoint(context.membership) && isMembershipCommitted(context);
}

function isMembershipCommitted({ memberships, commitIndex }: RaftContext): boolean {
  return (memberships[memberships.length - 1]?.index ?? 0) <= commitIndex;
}

/**
 * Appends the membership without the outgoing voters, and ends the turn. The outgoing voters get this entry, too. So
 * they learn that they were removed, and do not start elections. The leader does not wait for them.
 */
export function leaveJoint(context: RaftContext): ContextPatch {
  const { voters, learners } = context.membership;
  const { log, cluster } = appendMembership(context, { voters, outgoing: [], learners }, null, 0);
  const plan = planTurn({ ...context, ...markHeartbeat(context), log }, true);
  const progress = progressOfPeers(cluster, { ...context, progress: plan.progress });
  const chunks = plan.decided.chunks.filter(({ to }) => cluster.peers.includes(to));
  const ended = endedSnapshots(context.progress, progress);
  return { ...plan, ...cluster, log, progress, decided: { ...plan.decided, chunks, ended } };
}

/**
 * The last turn of a removed leader: it sends the commit index to all, and asks the voter with the longest log to
 * start an election (thesis section 4.2.2).
 */
export function planResignation(context: RaftContext): ContextPatch {
  const transferee = findLongestLog(context, context.membership.voters);
  return { ...planTurn({ ...context, ...markHeartbeat(context) }, false), transferee };
}

/** Responds with the reason for the refusal. */
export function refuseChange(context: RaftContext, { by, change }: ChangeEvent): readonly RaftEffect[] {
  const refusal = validateChange(context, change);
  return refusal === null ? [] : [respondTo(context, by, refusal)];
}

/** Whether the request is new, and names this leader. */
export function isTransferToSelf(context: RaftContext, event: TransferEvent): boolean {
  return event.to === context.settings.id && isNewRequest(context, event);
}

/** Responds with the reason for the refusal. */
export function respondToTransfer(context: RaftContext, { by, to }: TransferEvent): readonly RaftEffect[] {
  return by === undefined ? [] : [respondTo(context, by, explainTransferRefusal(context, to))];
}

/** Whether the request is new, and for another voter. A recovering voter would not start the election. */
export function isTransferable(context: RaftContext, event: TransferEvent): boolean {
  const { to, by } = event;
  if (by !== undefined && !isNewRequest(context, event)) return false;
  if (to === context.settings.id || recoveringMembers(context).includes(to)) return false;
  return isVoter(context.membership, to);
}

export function chooseTransferee(context: RaftContext, event: TransferEvent): ContextPatch {
  return { ...recordRequest(context, event), transferee: event.to };
}

/**
 * Whether another node should lead, because this leader's disk is much slower than the others: it has confirmed nothing
 * since the last check of the quorum, and lacks an entry that was committed by then. A majority without this node has
 * everything that was written by then, so it can elect a successor quickly.
 *
 * If the disks of a majority are slow, the leader stays. So nodes with slow disks do not hand over to each other.
 */
export function hasStalledDisk(context: RaftContext): boolean {
  const { unconfirmed, durableIndex } = context.ownLog;
  if (unconfirmed === null || unconfirmed.commitIndex <= durableIndex) return false;
  return isQuorum(context.membership, (node) => isKeepingUp(context, node));
}

/** Transfers the leadership to the voter with the longest log among those that keep up. */
export function chooseSuccessor(context: RaftContext): ContextPatch {
  const keepingUp = context.membership.voters.filter((node) => isKeepingUp(context, node));
  return { transferee: findLongestLog(context, keepingUp) };
}

/** Whether a follower has responded since the last check of the quorum, and has everything that was written by then. */
function isKeepingUp({ progress, commitIndex, ownLog: { unconfirmed } }: RaftContext, node: string): boolean {
  const follower = Object.hasOwn(progress, node) ? progress[node] : undefined;
  if (follower?.active !== true || unconfirmed === null) return false;
  return countedMatch(commitIndex, follower) >= unconfirmed.writtenIndex;
}

function findLongestLog({ progress, commitIndex }: RaftContext, nodes: readonly string[]): string {
  const match = (node: string) => {
    const follower = progress[node];
    return follower === undefined ? 0 : countedMatch(commitIndex, follower);
  };
  return nodes.reduce((best, node) => (match(node) > match(best) ? node : best));
}

function respondTo(
  { commitIndex }: RaftContext,
  by: Requester,
  outcome: AdminOutcome | ErrorOutcome,
): RaftEffect {
  const { node, incarnation, number } = by;
  return { type: 'request.settled', origin: { node, incarnation }, number, index: commitIndex, outcome };
}

/** Appends a membership, which takes effect at once. */
function appendMembership(
  context: RaftContext,
  membership: Membership,
  origin: Origin | null,
  number: number,
): { readonly log: RaftContext['log']; readonly cluster: Cluster } {
  const { log, memberships, settings, term } = context;
  const op = { type: 'members', membership } as const;
  const entry: Entry = { term, op, origin, number, bytes: 100 + JSON.stringify(membership).length };
  const cluster = followLog(settings.id, memberships, lastIndex(log), [entry]);
  return { log: append(log, [entry]), cluster: cluster! };
}

/** Returns the progress for a new list of peers. Existing followers keep theirs, and new ones start in `probing`. */
function progressOfPeers({ peers }: Cluster, { progress, log }: RaftContext): RaftContext['progress'] {
  const keepOrCreateProgress = (peer: string): Progress =>
    Object.hasOwn(progress, peer) ? progress[peer]! : createProgress(log);
  return Object.fromEntries(peers.map((peer) => [peer, keepOrCreateProgress(peer)]));
}
