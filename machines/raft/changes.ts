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
 * This file has the leader's side of membership changes (thesis chapter 4). The leader makes one change at a time, and
 * uses joint consensus if the voters change (section 4.3). It first has to commit an entry of its own term. Otherwise
 * it could overlook an unfinished change of an earlier leader (Ongaro's correction of 2015).
 *
 * Leadership transfer (section 3.10) is at the end of the file.
 */

type ContextPatch = Partial<RaftContext>;
type ChangeEvent = EventOf<RaftEvent, 'change.requested'>;
type TransferEvent = EventOf<RaftEvent, 'transfer.requested'>;

/** Whether an operator's request was sent to the leader of this term, and is not a duplicate of one already handled. */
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

/** Records the number of an operator's request, so that the leader ignores duplicates of it. */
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

/**
 * Starts a membership change by appending its entry to the log. The new membership takes effect at once, before it is
 * committed. If the voters change, it is a joint membership of the old and the new voters.
 */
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
 * Queues an operator's request like a read, because the members or the leader are already as requested. A deposed
 * leader could be wrong about that, so the response waits until a majority has confirmed that this node still leads.
 */
export function queueConfirmation(context: RaftContext, event: ChangeEvent | TransferEvent): ContextPatch {
  const by = event.by!;
  const { node, incarnation, number } = by;
  const { reads } = context;
  const op: QueuedRead['op'] =
    event.type === 'change.requested' ? event.change : { type: 'transfer_leadership', to: event.to };
  // `floor` serves to deduplicate log entries. A read does not enter the log, so any value will do.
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

/** Whether no membership change is in progress: the latest membership is committed, and is not a joint one. */
function isChangeOver(context: RaftContext): boolean {
  return !isJoint(context.membership) && isMembershipCommitted(context);
}

function isMembershipCommitted({ memberships, commitIndex }: RaftContext): boolean {
  return (memberships[memberships.length - 1]?.index ?? 0) <= commitIndex;
}

/**
 * Ends joint consensus: the leader appends a membership with only the new voters, and plans the messages of this turn.
 * It sends the entry to the removed voters too, so that they learn of their removal and start no elections. It does not
 * wait for their responses.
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
 * Plans the last messages of a leader that has been removed from the cluster. It sends the commit index to all
 * followers, and chooses the voter with the longest log as its successor (thesis section 4.2.2).
 */
export function planResignation(context: RaftContext): ContextPatch {
  const transferee = findLongestLog(context, context.membership.voters);
  return { ...planTurn({ ...context, ...markHeartbeat(context) }, false), transferee };
}

/** Responds to a membership change that the leader refuses, with the reason. */
export function refuseChange(context: RaftContext, { by, change }: ChangeEvent): readonly RaftEffect[] {
  const refusal = validateChange(context, change);
  return refusal === null ? [] : [respondTo(context, by, refusal)];
}

/** Whether this is a new request to transfer the leadership to the node that already has it. */
export function isTransferToSelf(context: RaftContext, event: TransferEvent): boolean {
  return event.to === context.settings.id && isNewRequest(context, event);
}

/** Responds to a leadership transfer that the leader refuses, with the reason. */
export function respondToTransfer(context: RaftContext, { by, to }: TransferEvent): readonly RaftEffect[] {
  return by === undefined ? [] : [respondTo(context, by, explainTransferRefusal(context, to))];
}

/**
 * Whether the leader may start this leadership transfer: the request is no duplicate, and its target is another voter.
 * The target must not be recovering from lost entries, because such a node does not start an election.
 */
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
 * Whether the leader should hand over because its own disk has stalled while the followers keep up. The disk has
 * stalled if it has completed no write since the last quorum check, and lacks an entry that was committed by then. The
 * followers keep up if a majority without the leader has all entries written before that check, and so can elect a
 * successor quickly.
 *
 * If a majority has slow disks, the leader stays. Otherwise slow nodes would keep passing the leadership around.
 */
export function hasStalledDisk(context: RaftContext): boolean {
  const { unconfirmed, durableIndex } = context.ownLog;
  if (unconfirmed === null || unconfirmed.commitIndex <= durableIndex) return false;
  return isQuorum(context.membership, (node) => isKeepingUp(context, node));
}

/**
 * Chooses a successor after the leader's disk has stalled: of the voters that keep up, the one with the longest log.
 */
export function chooseSuccessor(context: RaftContext): ContextPatch {
  const keepingUp = context.membership.voters.filter((node) => isKeepingUp(context, node));
  return { transferee: findLongestLog(context, keepingUp) };
}

/** Whether a follower has responded since the last quorum check, and has all entries written before that check. */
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

/** Appends a membership entry to the log. The membership takes effect at once, before it is committed. */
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
