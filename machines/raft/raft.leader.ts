/** The leader's states of Raft's chart (`raft.machine.ts`). */
export const leader = {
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
      description: 'Followers that are missing entries or the commit index receive them in a single message.',
    },
    'quorum.timeout': [
      { guard: 'hasActiveMajority', actions: ['forgetActivity', 'sendChunks', 'setQuorumTimer'] },
      {
        target: 'follower',
        actions: ['stepDown', 'announceLeader'],
        description: 'CheckQuorum: the leader steps down if it does not hear from a majority (thesis 6.2).',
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
} as const;
