import { setup } from 'xstate';
import { createRaftContext, type RaftContext, type RaftInput } from './context.ts';
import type { RaftEffect, RaftEvent } from './events.ts';
import { raftActions, raftGuards } from './raft.actions.ts';
import { leader } from './raft.leader.ts';

/**
 * Raft as a statechart. It follows Ongaro and Ousterhout's paper ("In Search of an Understandable Consensus
 * Algorithm", extended version), with PreVote, CheckQuorum, ReadIndex and leadership transfer from Ongaro's thesis.
 * It differs from the paper in four points:
 *
 * - A node handles all events that arrive together as one turn. The leader sends the results at the end
 *   (`turn.ended`), one batch for each follower.
 * - A follower has two states. In `following` it has a live leader, and refuses to vote for others. In `waiting` it
 *   has none.
 * - Each role gets only messages of its own term: see `terms.ts`.
 * - The leader sends entries first to the followers that made the last majority, and to the others a few milliseconds
 *   later (`planAppends`). This saves a fourth of the messages. But if the leader crashes, a follower that lacks the latest
 *   entries cannot win, so the election may take one more timeout.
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
  description: 'One node of a Raft cluster: who leads, what is in the log, and what of it is committed.',
  context: createRaftContext,
  initial: 'follower',
  on: {
    'term.seen': {
      target: '.follower.waiting',
      actions: ['adoptTerm', 'persistHardState', 'announceLeader'],
      description: 'A later term exists: the node becomes a follower in it (5.1).',
    },
    'message.stale': { actions: ['countStale', 'answerWithTerm'] },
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
        description: 'The term has a leader, and the logs agree where its message starts.',
      },
      {
        target: '.follower.following',
        actions: ['followLeader', 'announceNewLeader', 'reportRecovery', 'reject'],
        description: 'The term has a leader, whose log differs from this one before its message starts.',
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
        description: 'The next chunk is kept on disk, beside the state in use.',
      },
      {
        target: '.follower.following',
        actions: ['followLeader', 'announceNewLeader', 'askForChunk'],
        description: 'Another chunk is needed first.',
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
      actions: 'hastenCheckpoint',
      description: 'The next turn of a leader, or the next entries of a follower, start a checkpoint.',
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
    'turn.ended': { description: 'Only a leader has something to send at the end of a turn.' },
    'log.durable': { description: 'Only a leader counts copies of its entries.' },
    '*': {
      actions: 'countUnexpected',
      description:
        'This role does not expect the event, or it is late. Nodes repeat the messages that matter.',
    },
  },
  states: {
    follower: {
      description: 'Answers leaders and candidates (5.2).',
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
            'Knows no live leader. It may vote, and starts an election when its election timeout expires.',
          entry: 'setElectionTimer',
          on: {
            'election.timeout': [
              { guard: 'isAlone', target: '#raft.candidate.vote' },
              { guard: 'mayCampaign', target: '#raft.candidate.preVote' },
              { description: 'A learner, a removed node, or one without a cluster: it waits (thesis 4.2).' },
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
              description: 'A candidate cannot disrupt a live leader: it gets no answer (thesis 4.2.3).',
            },
            'prevote.request': { actions: 'refuse' },
            'vote.request': [
              {
                guard: 'mayVoteFor',
                actions: 'grant',
                description: 'A copy of the request with which this leader won: it has this vote already.',
              },
              { actions: 'refuse' },
            ],
            'election.timeout': { target: 'waiting', actions: ['loseLeader', 'announceLeader'] },
          },
        },
      },
    },
    candidate: {
      description: 'Has heard no leader for an election timeout, and tries to become the leader.',
      initial: 'preVote',
      exit: 'clearElectionTimer',
      on: {
        'vote.request': {
          guard: 'mayVoteFor',
          target: 'follower.waiting',
          actions: ['recordVote', 'persistHardState', 'grant'],
          description: 'Another candidate of this term gets the vote, and time to win.',
        },
      },
      states: {
        preVote: {
          description: 'Asks whether it could win an election, before it starts a new term (thesis 9.6).',
          entry: ['startPreVote', 'requestPreVotes', 'setElectionTimer'],
          on: {
            'prevote.response': { actions: 'recordAnswer' },
            'prevote.request': {
              guard: 'defersTo',
              target: '#raft.follower.waiting',
              actions: ['defer', 'grant'],
              description:
                'Two nodes ask at the same time: one goes first, so that they do not split the votes.',
            },
            'election.timeout': [
              {
                guard: 'mayFoundCluster',
                target: 'vote',
                description: 'The first election has waited for all voters, and goes on with a majority.',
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
            'vote.response': { actions: 'recordAnswer' },
            'election.timeout': {
              target: 'preVote',
              description: 'No candidate won in time: begin again, with another random timeout.',
            },
          },
          always: [
            { guard: 'hasMajority', target: '#raft.leader' },
            { guard: 'hasLost', target: '#raft.follower.waiting', actions: 'stepDown' },
          ],
        },
      },
    },
    leader,
  },
});
