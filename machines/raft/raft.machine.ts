import { setup } from 'xstate';
import { createRaftContext, type RaftContext, type RaftInput } from './context.ts';
import type { RaftEffect, RaftEvent } from './events.ts';
import { raftActions, raftGuards } from './raft.actions.ts';

/**
 * Raft as a statechart. It follows Ongaro and Ousterhout's paper ("In Search of an Understandable Consensus
 * Algorithm", extended version), with PreVote, CheckQuorum, ReadIndex and leadership transfer from Ongaro's thesis.
 * docs/raft.md lists where it differs from the paper, and why. Three differences shape this chart:
 *
 * - A node handles all events that arrive together as one turn. The leader sends the results at the end
 *   (`turn.ended`), one batch for each follower.
 * - A follower has two states. In `following` it has a live leader, and refuses to vote for others. In `waiting` it
 *   has none.
 * - Each role gets only messages of its own term: see `terms.ts`.
 */
export const raftMachine = setup({
  types: {
    context: {} as RaftContext,
    events: {} as RaftEvent,
    emitted: {} as RaftEffect,
    input: {} as RaftInput,
  },
  actions: raftActions,
  guards: raftGuards,
}).createMachine({
  id: 'raft',
  description: 'One node of a Raft cluster: its role, its log and its commit index.',
  context: createRaftContext,
  initial: 'follower',
  on: {
    'term.seen': {
      target: '.follower.waiting',
      actions: ['adoptTerm', 'persistHardState', 'announceLeader'],
      description: 'The node has seen a newer term, and becomes a follower in it (5.1).',
    },
    'message.stale': { actions: ['countStale', 'respondWithTerm'] },
    'append.request': [
      {
        guard: 'matchesLog',
        target: '.follower.following',
        actions: [
          'acceptEntries',
          'announceNewLeader',
          'reportRecovery',
          'persistLog',
          'acknowledge',
          'applyCommitted',
          'takeCheckpoint',
        ],
        description: "The log matches the leader's at the entry that precedes the new ones.",
      },
      {
        target: '.follower.following',
        actions: ['followLeader', 'announceNewLeader', 'reportRecovery', 'reject'],
        description: "The log does not match the leader's at the entry that precedes the new ones.",
      },
    ],
    'snapshot.request': [
      {
        guard: 'holdsSnapshot',
        target: '.follower.following',
        actions: ['commitThroughSnapshot', 'announceNewLeader', 'acknowledgeSnapshot', 'applyCommitted'],
        description: 'The log has everything that is in the snapshot (figure 13, step 6).',
      },
      {
        guard: 'completesSnapshot',
        target: '.follower.following',
        actions: [
          'installSnapshot',
          'announceNewLeader',
          'persistSnapshot',
          'acknowledgeSnapshot',
          'restoreState',
        ],
        description: 'The last chunk: the snapshot replaces log and state (figure 13, steps 7 and 8).',
      },
      {
        guard: 'extendsSnapshot',
        target: '.follower.following',
        actions: ['takeChunk', 'announceNewLeader', 'stageChunk', 'askForChunk'],
        description: 'The next chunk is stored on disk, separately from the current state.',
      },
      {
        target: '.follower.following',
        actions: ['followLeader', 'announceNewLeader', 'askForChunk'],
        description: 'The chunk is out of order.',
      },
    ],
    'vote.request': [
      {
        guard: 'mayVoteFor',
        actions: ['recordVote', 'persistHardState', 'grant', 'setElectionTimer'],
        description: 'One vote in each term, for a candidate whose log is up to date (5.4.1).',
      },
      { actions: 'refuse' },
    ],
    'prevote.request': [{ guard: 'isUpToDate', actions: 'grant' }, { actions: 'refuse' }],
    'checkpoint.requested': {
      actions: ['hastenCheckpoint', 'takeCheckpoint'],
      description: 'A checkpoint starts now, unless nothing was applied or another one is being written.',
    },
    'checkpoint.durable': [
      {
        guard: 'isAwaited',
        actions: ['compactLog', 'persistCompaction'],
        description:
          'The checkpoint is durable: the log before it is truncated, except for a short tail (7).',
      },
      { actions: 'countUnexpected' },
    ],
    'checkpoint.skipped': [
      {
        guard: 'isSkipped',
        actions: 'retryCheckpoint',
        description: 'The log is not truncated, and the next checkpoint is due at once.',
      },
      { actions: 'countUnexpected' },
    ],
    'turn.ended': [
      {
        guard: 'hasUselessChunks',
        actions: ['abandonSnapshot', 'removeChunks'],
        description: 'No leader will complete the snapshot that this node was receiving.',
      },
      { description: 'Only a leader has something to send at the end of a turn.' },
    ],
    'log.durable': { description: 'Only a leader tracks the replication of its entries.' },
    '*': {
      actions: 'countUnexpected',
      description: 'The event is late, or unexpected in this role. Messages that matter are retransmitted.',
    },
  },
  states: {
    follower: {
      description: 'Responds to leaders and candidates (5.2).',
      initial: 'waiting',
      on: {
        'campaign.request': {
          guard: 'isVoter',
          target: 'candidate.vote',
          description: 'The leader transfers its leadership to this node (thesis 3.10).',
        },
      },
      states: {
        waiting: {
          description:
            'Knows of no live leader. It may vote, and starts an election when its election timeout expires.',
          entry: 'setElectionTimer',
          on: {
            'election.timeout': [
              { guard: 'isAlone', target: '#raft.candidate.vote' },
              { guard: 'mayCampaign', target: '#raft.candidate.preVote' },
              {
                description:
                  'Learners, removed nodes and nodes that lack their log never start an election (thesis 4.2).',
              },
            ],
          },
        },
        following: {
          description:
            'Has heard from the leader within the shortest election timeout, and refuses to vote for others.',
          entry: 'setLeaseTimer',
          on: {
            'term.seen': {
              guard: 'isDisruptive',
              actions: 'countDisruptive',
              description:
                'The request is ignored, so that a candidate cannot disrupt a live leader (thesis 4.2.3).',
            },
            'prevote.request': { actions: 'refuse' },
            'vote.request': [
              {
                guard: 'mayVoteFor',
                actions: 'grant',
                description:
                  'A duplicate of the request that elected this leader. The vote has already been granted.',
              },
              { actions: 'refuse' },
            ],
            'election.timeout': { target: 'waiting', actions: ['loseLeader', 'announceLeader'] },
          },
        },
      },
    },
    candidate: {
      description: 'Has not heard from a leader for an election timeout, and tries to become the leader.',
      initial: 'preVote',
      exit: 'clearElectionTimer',
      on: {
        'vote.request': {
          guard: 'mayVoteFor',
          target: 'follower.waiting',
          actions: ['recordVote', 'persistHardState', 'grant'],
          description: 'Votes for another candidate in this term, and gives it time to win.',
        },
      },
      states: {
        preVote: {
          description: 'Asks whether it could win an election, before it starts a new term (thesis 9.6).',
          entry: ['startPreVote', 'requestPreVotes', 'setElectionTimer'],
          on: {
            'prevote.response': { actions: 'recordVoteResponse' },
            'prevote.request': {
              guard: 'defersTo',
              target: '#raft.follower.waiting',
              actions: ['defer', 'grant'],
              description: 'When two nodes campaign at the same time, one yields to avoid a split vote.',
            },
            'election.timeout': [
              {
                guard: 'mayFoundCluster',
                target: 'vote',
                description: 'The first election stops waiting for all voters, and proceeds with a majority.',
              },
              { actions: ['retryPreVote', 'requestPreVotes', 'setElectionTimer'] },
            ],
          },
          always: [
            { guard: 'hasMajority', target: 'vote' },
            { guard: 'hasLost', target: '#raft.follower.waiting', actions: 'loseCampaign' },
          ],
        },
        vote: {
          description: 'Starts a new term, votes for itself, and asks the others for their votes (5.2).',
          entry: ['startVote', 'persistHardState', 'announceLeader', 'requestVotes', 'setElectionTimer'],
          on: {
            'vote.response': { actions: 'recordVoteResponse' },
            'election.timeout': {
              target: 'preVote',
              description: 'No candidate won in time, so the node starts over with a new random timeout.',
            },
          },
          always: [
            { guard: 'hasMajority', target: '#raft.leader' },
            { guard: 'hasLost', target: '#raft.follower.waiting', actions: 'stepDown' },
          ],
        },
      },
    },
    leader: {
      description: 'The only leader of its term: orders the requests, and replicates its log (5.3).',
      initial: 'establishing',
      entry: ['becomeLeader', 'announceLeader', 'setHeartbeatTimer', 'setQuorumTimer'],
      exit: ['clearLeaderTimers', 'endSnapshots', 'persistUnwritten'],
      always: [
        {
          guard: 'majorityHoldsEntryOfThisTerm',
          actions: ['commit', 'applyCommitted'],
          description:
            'An entry from this term is durable on a majority, so it and all earlier entries are committed (5.3, 5.4.2).',
        },
        {
          guard: 'majorityConfirmedRound',
          actions: ['confirmReads', 'serveReads'],
          description:
            'A majority has responded since these reads arrived, so this node is still the leader (thesis 6.4).',
        },
      ],
      on: {
        'requests.proposed': { guard: 'isForThisTerm', actions: 'acceptRequests' },
        'append.response': { guard: 'isFromPeer', actions: ['recordAcknowledgement', 'reportRecovery'] },
        'snapshot.response': { guard: 'isFromPeer', actions: ['recordSnapshotResponse', 'reportRecovery'] },
        'log.durable': {
          guard: 'isForThisTerm',
          actions: 'recordDurable',
          description: "The leader's own copy counts towards a majority when it is durable (thesis 10.2.1).",
        },
        'snapshot.unavailable': { guard: 'isSendingSnapshot', actions: 'restartSnapshot' },
        'turn.ended': { actions: ['planTurn', 'carryOutPlan'] },
        'heartbeat.timeout': { actions: ['markHeartbeat', 'setHeartbeatTimer'] },
        'batch.timeout': {
          actions: 'endBatch',
          description:
            'Followers that are missing entries or the commit index receive them in a single message.',
        },
        'quorum.timeout': [
          { guard: 'hasActiveMajority', actions: ['forgetActivity', 'sendChunks', 'setQuorumTimer'] },
          {
            target: 'follower',
            actions: ['stepDown', 'announceLeader'],
            description:
              'CheckQuorum: the leader steps down if it does not hear from a majority (thesis 6.2).',
          },
        ],
        'term.seen': { guard: 'isDisruptive', actions: 'countDisruptive' },
        'prevote.request': { actions: 'refuse' },
        'change.requested': {
          guard: 'isNewRequest',
          actions: ['recordRequest', 'refuseChange'],
          description: 'The leader refuses this change, and says why.',
        },
        'transfer.requested': [
          {
            guard: 'isTransferToSelf',
            actions: 'queueConfirmation',
            description: 'This node may have been deposed, so it confirms its leadership before responding.',
          },
          { guard: 'isNewRequest', actions: ['recordRequest', 'respondToTransfer'] },
        ],
      },
      states: {
        establishing: {
          description:
            'Has not yet committed an entry in its own term, so it does not know the commit index, and reads must wait (thesis 6.4).',
          always: [
            {
              guard: 'isEstablishedInChange',
              target: 'changing',
              description: 'Completes a membership change that an earlier leader started.',
            },
            { guard: 'isEstablished', target: 'serving' },
          ],
        },
        serving: {
          description: 'Accepts requests, and confirms each round of reads with a majority.',
          on: {
            'turn.ended': { actions: ['planTurnWithReads', 'carryOutPlan'] },
            'quorum.timeout': {
              guard: 'hasStalledDisk',
              target: 'transferring',
              actions: ['chooseSuccessor', 'setQuorumTimer'],
              description:
                "The leader's disk has stalled for an election timeout while a majority kept up, so another node should lead.",
            },
            'transfer.requested': {
              guard: 'isTransferable',
              target: 'transferring',
              actions: 'chooseTransferee',
            },
            'change.requested': [
              {
                guard: 'mayChange',
                target: 'changing',
                actions: ['appendChange', 'sendChunks'],
                description: 'One change at a time, after an entry of this term is committed (thesis 4.1).',
              },
              { guard: 'changesNothing', actions: 'queueConfirmation' },
            ],
          },
        },
        changing: {
          description:
            'Keeps serving during a membership change. Decisions need both the old and the new voters until the joint membership is committed, and then only the new ones (thesis 4.3).',
          on: {
            'turn.ended': [
              {
                guard: 'mayLeaveJoint',
                actions: ['leaveJoint', 'carryOutPlan'],
                description:
                  'Both majorities have the joint membership: from now on the new voters decide alone.',
              },
              {
                guard: 'isRemoved',
                target: 'resigning',
                actions: ['planResignation', 'carryOutPlan', 'sendCampaign'],
                description:
                  'The leader stays in office until the membership that removes it is committed (thesis 4.2.2).',
              },
              { actions: ['planTurnWithReads', 'carryOutPlan'] },
            ],
          },
          always: { guard: 'isChangeComplete', target: 'serving' },
        },
        resigning: {
          description:
            'Was removed from the cluster. It has sent the commit index to the others, and steps down.',
          always: { target: '#raft.follower', actions: ['stepDown', 'announceLeader'] },
        },
        transferring: {
          description:
            'Accepts no new requests, brings its successor up to date, and asks it to start an election (thesis 3.10).',
          entry: 'setTransferTimer',
          exit: 'clearTransferTimer',
          on: {
            'requests.proposed': { actions: 'countUnexpected' },
            'turn.ended': {
              guard: 'successorHasWholeLog',
              actions: ['planTurn', 'carryOutPlan', 'sendCampaign'],
            },
            'transfer.timeout': { target: 'serving', actions: 'forgetTransferee' },
          },
        },
      },
    },
  },
});
