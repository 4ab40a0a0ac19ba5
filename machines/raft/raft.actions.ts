import { chartActions } from '../chart.ts';
import * as changes from './changes.ts';
import * as checkpoints from './checkpoints.ts';
import type { RaftContext } from './context.ts';
import * as election from './election.ts';
import type { RaftEffect, RaftEvent } from './events.ts';
import * as following from './following.ts';
import { isSoleVoter, isVoter } from './membership.ts';
import * as proposals from './proposals.ts';
import * as reads from './reads.ts';
import * as recovery from './recovery.ts';
import * as replication from './replication.ts';
import * as receiver from './snapshot-receiver.ts';
import * as sender from './snapshot-sender.ts';

/** The actions and guards of the raft chart. Each is a pure function in a file beside this one. */

const { update, effects, guard } = chartActions<RaftContext, RaftEvent, RaftEffect>();

export const raftActions = {
  // Elections
  adoptTerm: update('term.seen', election.adoptTerm),
  stepDown: update(election.stepDown),
  defer: update(election.defer),
  loseLeader: update(election.loseLeader),
  startPreVote: update(election.startPreVote),
  retryPreVote: update(election.retryPreVote),
  loseCampaign: update(election.loseCampaign),
  startVote: update(election.startVote),
  recordVoteResponse: update('vote.response', 'prevote.response', election.recordVoteResponse),
  recordVote: update('vote.request', election.recordVote),
  countStale: update((context) => election.countDropped(context, 'stale')),
  countDisruptive: update((context) => election.countDropped(context, 'disruptive')),
  countUnexpected: update((context) => election.countDropped(context, 'unexpected')),
  persistHardState: effects(recovery.persistHardState),
  requestPreVotes: effects(election.requestPreVotes),
  requestVotes: effects(election.requestVotes),
  grant: effects('vote.request', 'prevote.request', (context, event) =>
    election.respondToVote(context, event, true),
  ),
  refuse: effects('vote.request', 'prevote.request', (context, event) =>
    election.respondToVote(context, event, false),
  ),
  respondWithTerm: effects('message.stale', election.respondWithTerm),
  announceLeader: effects(({ leader, term }) => [{ type: 'leader.changed', leader, term }]),
  announceNewLeader: effects(({ leader, term, decided }) =>
    decided.isNewLeader ? [{ type: 'leader.changed', leader, term }] : [],
  ),

  // Replication
  becomeLeader: update(replication.becomeLeader),
  acceptRequests: update('requests.proposed', proposals.acceptRequests),
  planTurn: update((context) => replication.planTurn(context, false)),
  planTurnWithReads: update((context) => replication.planTurn(context, true)),
  recordAcknowledgement: update('append.response', replication.recordAcknowledgement),
  recordDurable: update('log.durable', replication.recordDurable),
  acceptEntries: update('append.request', following.acceptEntries),
  followLeader: update('append.request', 'snapshot.request', following.followLeader),
  markHeartbeat: update(replication.markHeartbeat),
  endBatch: update(replication.endBatch),
  forgetActivity: update(replication.forgetActivity),
  commit: update(replication.commit),
  /** Sends entries and snapshots to the followers, writes the log, takes a checkpoint and serves reads, as planned. */
  carryOutPlan: effects((context) => [
    ...replication.sendAppends(context),
    ...sender.sendChunks(context),
    ...replication.persistLog(context),
    ...checkpoints.takeCheckpoint(context),
    ...reads.serveReads(context),
    ...replication.setBatchTimer(context),
  ]),
  persistLog: effects(replication.persistLog),
  persistUnwritten: effects(replication.persistUnwritten),
  acknowledge: effects('append.request', following.acknowledge),
  reject: effects('append.request', following.reject),
  applyCommitted: effects(replication.applyCommitted),

  reportRecovery: effects(recovery.reportRecovery),

  // Checkpoints and compaction
  hastenCheckpoint: update(checkpoints.hastenCheckpoint),
  retryCheckpoint: update(checkpoints.retryCheckpoint),
  compactLog: update('checkpoint.durable', checkpoints.compactLog),
  takeCheckpoint: effects(checkpoints.takeCheckpoint),
  persistCompaction: effects(checkpoints.persistCompaction),

  // Sending snapshots
  recordSnapshotResponse: update('snapshot.response', replication.recordSnapshotResponse),
  restartSnapshot: update('snapshot.unavailable', replication.restartSnapshot),
  sendChunks: effects(sender.sendChunks),
  endSnapshots: effects(sender.endSnapshots),

  // Receiving snapshots
  commitThroughSnapshot: update('snapshot.request', receiver.commitThroughSnapshot),
  takeChunk: update('snapshot.request', receiver.takeChunk),
  installSnapshot: update('snapshot.request', receiver.installSnapshot),
  abandonSnapshot: update(receiver.abandonSnapshot),
  removeChunks: effects(() => [{ type: 'snapshot.abandon' }]),
  stageChunk: effects('snapshot.request', receiver.stageChunk),
  persistSnapshot: effects('snapshot.request', receiver.persistSnapshot),
  restoreState: effects('snapshot.request', receiver.restoreState),
  acknowledgeSnapshot: effects('snapshot.request', receiver.acknowledgeSnapshot),
  askForChunk: effects('snapshot.request', receiver.askForChunk),

  // Reads
  confirmReads: update(reads.confirmReads),
  serveReads: effects(reads.serveReads),

  // Changes of members
  appendChange: update('change.requested', changes.appendChange),
  queueConfirmation: update('change.requested', 'transfer.requested', changes.queueConfirmation),
  leaveJoint: update(changes.leaveJoint),
  planResignation: update(changes.planResignation),
  recordRequest: update('change.requested', 'transfer.requested', changes.recordRequest),
  refuseChange: effects('change.requested', changes.refuseChange),

  // Leadership transfer
  chooseTransferee: update('transfer.requested', changes.chooseTransferee),
  chooseSuccessor: update(changes.chooseSuccessor),
  respondToTransfer: effects('transfer.requested', changes.respondToTransfer),
  forgetTransferee: update(() => ({ transferee: null })),
  sendCampaign: effects(({ term, transferee }) =>
    transferee === null
      ? []
      : [{ type: 'send', to: transferee, message: { type: 'campaign.request', term } }],
  ),

  // Timers
  setElectionTimer: effects(({ electionTimeout: { ms } }) => [{ type: 'timer.set', timer: 'election', ms }]),
  setLeaseTimer: effects(({ settings }) => [
    { type: 'timer.set', timer: 'election', ms: settings.electionTimeoutMs },
  ]),
  setHeartbeatTimer: effects(({ settings }) => [
    { type: 'timer.set', timer: 'heartbeat', ms: settings.heartbeatMs },
  ]),
  setQuorumTimer: effects(({ settings }) => [
    { type: 'timer.set', timer: 'quorum', ms: settings.electionTimeoutMs },
  ]),
  setTransferTimer: effects(({ settings }) => [
    { type: 'timer.set', timer: 'transfer', ms: settings.electionTimeoutMs },
  ]),
  clearElectionTimer: effects(() => [{ type: 'timer.clear', timer: 'election' }]),
  clearLeaderTimers: effects(() => [
    { type: 'timer.clear', timer: 'heartbeat' },
    { type: 'timer.clear', timer: 'batch' },
    { type: 'timer.clear', timer: 'quorum' },
  ]),
  clearTransferTimer: effects(() => [{ type: 'timer.clear', timer: 'transfer' }]),
};

export const raftGuards = {
  /**
   * This node is the only voter, so its own vote is a majority. Its log must be intact, because a node that has lost
   * entries may have lost the one that added other voters.
   */
  isAlone: guard(
    (context) => isSoleVoter(context.membership, context.settings.id) && election.hasWholeLog(context),
  ),
  isDisruptive: guard('term.seen', election.isDisruptive),
  defersTo: guard('prevote.request', election.defersTo),
  isUpToDate: guard('prevote.request', election.isCandidateUpToDate),
  mayVoteFor: guard('vote.request', election.mayVoteFor),
  hasMajority: guard(election.hasMajority),
  mayFoundCluster: guard(election.mayFoundCluster),
  hasLost: guard(election.hasLost),
  matchesLog: guard('append.request', following.matchesLog),
  majorityHoldsEntryOfThisTerm: guard(replication.majorityHoldsEntryOfThisTerm),
  majorityConfirmedRound: guard(reads.majorityConfirmedRound),
  successorHasWholeLog: guard(replication.successorHasWholeLog),
  isEstablished: guard(replication.isEstablished),
  isFromPeer: guard('append.response', 'snapshot.response', replication.isFromPeer),
  isAwaited: guard('checkpoint.durable', checkpoints.isAwaited),
  isSkipped: guard('checkpoint.skipped', checkpoints.isAwaited),
  holdsSnapshot: guard('snapshot.request', receiver.holdsSnapshot),
  completesSnapshot: guard('snapshot.request', receiver.completesSnapshot),
  extendsSnapshot: guard('snapshot.request', receiver.extendsSnapshot),
  hasUselessChunks: guard(receiver.hasUselessChunks),
  isSendingSnapshot: guard('snapshot.unavailable', (context, { to }) =>
    sender.isSendingSnapshot(context, to),
  ),
  hasActiveMajority: guard(replication.hasActiveMajority),
  hasStalledDisk: guard(changes.hasStalledDisk),
  /**
   * The event belongs to the current term: its requests were sent to this term's leader, or its entry is of this term.
   */
  isForThisTerm: guard('requests.proposed', 'log.durable', ({ term }, event) => event.term === term),
  isTransferable: guard('transfer.requested', changes.isTransferable),
  /** This node is an old or a new voter in the latest membership of its log, and has its whole log. */
  isVoter: guard(
    (context) => isVoter(context.membership, context.settings.id) && election.hasWholeLog(context),
  ),
  mayCampaign: guard(election.mayCampaign),
  isNewRequest: guard('change.requested', 'transfer.requested', changes.isNewRequest),
  mayChange: guard('change.requested', changes.mayChange),
  isTransferToSelf: guard('transfer.requested', changes.isTransferToSelf),
  changesNothing: guard('change.requested', changes.changesNothing),
  /** An entry of this term is committed, and a change of members is not complete. */
  isEstablishedInChange: guard(
    (context) => replication.isEstablished(context) && !changes.isChangeComplete(context),
  ),
  mayLeaveJoint: guard(changes.mayLeaveJoint),
  isChangeComplete: guard(changes.isChangeComplete),
  isRemoved: guard(changes.isRemoved),
};
