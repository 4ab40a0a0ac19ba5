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
        'An entry of this term is on the disks of a majority: it is committed, with all entries before it (5.3, 5.4.2).',
    },
    {
      guard: 'majorityConfirmedRound',
      actions: ['confirmReads', 'serveReads'],
      description: 'A majority has answered since these reads arrived: this node still leads (thesis 6.4).',
    },
  ],
  on: {
    'requests.proposed': { guard: 'isForThisTerm', actions: 'acceptRequests' },
    'append.response': { guard: 'isFromPeer', actions: ['recordAcknowledgement', 'reportRecovery'] },
    'snapshot.response': { guard: 'isFromPeer', actions: ['recordSnapshotAnswer', 'reportRecovery'] },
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
      description: 'Some followers lack entries or the commit index: they get them all in one message.',
    },
    'quorum.timeout': [
      { guard: 'hasActiveMajority', actions: ['forgetActivity', 'sendChunks', 'setQuorumTimer'] },
      {
        target: 'follower',
        actions: ['stepDown', 'announceLeader'],
        description: 'CheckQuorum: a leader that a majority does not answer steps down (thesis 6.2).',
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
        description: 'This node may have been deposed, so it answers only after a round of reads.',
      },
      { guard: 'isNewRequest', actions: ['recordRequest', 'answerTransfer'] },
    ],
  },
  states: {
    establishing: {
      description:
        'Has not committed an entry of its own term yet, so it does not know what is committed: reads wait (thesis 6.4).',
      always: [
        {
          guard: 'isEstablishedInChange',
          target: 'changing',
          description: 'An earlier leader has begun a change of members: this one completes it.',
        },
        { guard: 'isEstablished', target: 'serving' },
      ],
    },
    serving: {
      description: 'Takes requests, and confirms rounds of reads with a majority.',
      on: {
        'turn.ended': { actions: ['planTurnWithReads', 'carryOutPlan'] },
        'quorum.timeout': {
          guard: 'hasStalledDisk',
          target: 'transferring',
          actions: ['chooseSuccessor', 'setQuorumTimer'],
          description:
            "The leader's disk has confirmed nothing for an election timeout, while a majority kept up: another node should lead.",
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
        'Serves while the members change: old and new voters decide together until the joint membership is committed, then the new ones alone (thesis 4.3).',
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
            description: 'A membership without this node is committed: it led until then (thesis 4.2.2).',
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
        'Takes no new requests, brings its successor up to date, and asks it to start an election (thesis 3.10).',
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
