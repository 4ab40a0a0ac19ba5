/**
 * Why a node takes each transition of the raft chart, in one sentence. The keys are states, and then events with their
 * guards. A sentence follows the name of the node. `{from}` is the sender of the message; `{term}` is the node's term,
 * and `{entry}` its last committed entry. A leading `~` marks routine, which happens many times a second.
 */
export const SENTENCES: { readonly [state: string]: { readonly [transition: string]: string } } = {
  raft: {
    'term.seen': 'learns that term {term} has begun, and becomes a follower in it.',
    'message.stale': '~rejects a message of an earlier term.',
    'append.request matchesLog': '~accepts the entries of its leader {from}, because their logs match.',
    'append.request': 'cannot accept the entries of {from} yet, because its log differs before them.',
    'snapshot.request holdsSnapshot':
      'does not need the snapshot of {from}, because it has all those entries.',
    'snapshot.request completesSnapshot':
      'replaces its log by the snapshot of {from}, which is now complete.',
    'snapshot.request extendsSnapshot': 'stores the next chunk of the snapshot of {from}.',
    'snapshot.request': 'asks {from} for another chunk, because this one is out of order.',
    'vote.request mayVoteFor': 'votes for {from}, because it remembers no other vote in term {term}.',
    'vote.request': 'refuses {from} its vote: it has voted in this term, or has a newer log.',
    'prevote.request isUpToDate': 'would vote for {from}, because it hears no leader either.',
    'prevote.request': 'would not vote for {from}, whose log may lack committed entries.',
    'checkpoint.requested': '~takes its next checkpoint early, to free space or to shorten its next start.',
    'checkpoint.skipped isSkipped': '~postpones a checkpoint, because its disk has no space for it.',
    'checkpoint.skipped': '~ignores a skipped checkpoint that it no longer waits for.',
    'checkpoint.durable isAwaited': '~truncates its log, because a checkpoint is on its disk.',
    'checkpoint.durable': '~ignores a checkpoint that a snapshot has replaced.',
    'turn.ended hasUselessChunks': 'removes the chunks of a snapshot that no leader will complete.',
    'turn.ended': '~has nothing more to send, because it does not lead.',
    'log.durable': '~does not count copies of entries, because it does not lead.',
    '*': '~ignores an event that is too late to matter.',
  },
  'raft.follower': {
    'campaign.request isVoter': 'starts an election at once, because the leader {from} hands over.',
  },
  'raft.follower.waiting': {
    'election.timeout isAlone': 'elects itself, because it is the only voter.',
    'election.timeout mayCampaign': 'has waited for a leader long enough, and asks who would vote for it.',
    'election.timeout': 'keeps waiting, because it may not become the leader.',
  },
  'raft.follower.following': {
    'term.seen isDisruptive': 'ignores a candidate, because it still hears its leader.',
    'prevote.request': 'would not vote for {from}, because it still hears its leader.',
    'vote.request mayVoteFor': 'repeats its vote for {from}, because the request came twice.',
    'vote.request': 'refuses {from} its vote, because it still hears its leader.',
    'election.timeout': 'stops trusting its leader, because the heartbeats have stopped.',
  },
  'raft.candidate': {
    'vote.request mayVoteFor': 'gives up and votes for {from}, which has already begun its election.',
  },
  'raft.candidate.preVote': {
    'prevote.response': '~notes whether {from} would vote for it.',
    'prevote.request defersTo': 'lets {from} go first, so that they do not split the votes.',
    'election.timeout mayFoundCluster':
      'starts the first term with a majority, because some nodes stay silent.',
    'election.timeout': 'asks again who would vote for it, because too few nodes agreed.',
    'always hasMajority': 'starts term {term} and asks for votes, because a majority would vote for it.',
    'always hasLost': 'gives up, because too many nodes would not vote for it.',
  },
  'raft.candidate.vote': {
    'vote.response': '~counts the response of {from}.',
    'election.timeout': 'begins again, because no candidate won in time.',
    'always hasMajority': 'becomes the leader of term {term}, because a majority has voted for it.',
    'always hasLost': 'gives up, because too many nodes refused their votes.',
  },
  'raft.leader': {
    'always majorityHoldsEntryOfThisTerm': 'commits {entry}, because a majority has it on disk.',
    'always majorityConfirmedRound': 'serves a read, because it concludes that it still leads.',
    'requests.proposed isForThisTerm': 'accepts a client request, because it is the leader.',
    'append.response isFromPeer': '~notes how much of the log {from} has.',
    'snapshot.response isFromPeer': '~notes how much of the snapshot {from} has.',
    'log.durable isForThisTerm': '~counts its own copy of the entries, which is now on disk.',
    'snapshot.unavailable isSendingSnapshot': 'sends a later snapshot, because the earlier one is gone.',
    'turn.ended': '~sends its followers what they lack.',
    'heartbeat.timeout': '~sends heartbeats, so that no follower starts an election.',
    'batch.timeout': '~updates the followers that were not needed for the majority.',
    'quorum.timeout hasActiveMajority': '~stays the leader, because a majority has responded lately.',
    'quorum.timeout': 'steps down, because no majority responds to it any more.',
    'term.seen isDisruptive': 'ignores a candidate, because it still leads.',
    'prevote.request': 'would not vote for {from}, because it still leads.',
    'change.requested isNewRequest': 'refuses a membership change that is not safe now.',
    'transfer.requested isTransferToSelf':
      'confirms that it still leads, because a request names it as the leader.',
    'transfer.requested isNewRequest': 'responds to a request to hand over, without starting a transfer.',
  },
  'raft.leader.establishing': {
    'always isEstablishedInChange': 'completes a membership change that an earlier leader has begun.',
    'always isEstablished': 'may serve reads now, because an entry of its own term is committed.',
  },
  'raft.leader.serving': {
    'turn.ended': '~sends its followers what they lack, or a heartbeat for waiting reads.',
    'quorum.timeout hasStalledDisk': 'hands over, because its disk is much slower than the others.',
    'transfer.requested isTransferable': 'hands over, because an operator asks for it.',
    'change.requested mayChange': 'begins a membership change, because no other one is in progress.',
    'change.requested changesNothing': 'confirms the members, because the request changes nothing.',
  },
  'raft.leader.changing': {
    'turn.ended mayLeaveJoint': 'lets the new voters decide alone, because both majorities know the change.',
    'turn.ended isRemoved': 'resigns, because the cluster has removed it.',
    'turn.ended': '~sends old and new members what they lack.',
    'always isChangeComplete': 'completes the membership change, because it is committed.',
  },
  'raft.leader.resigning': { always: 'steps down, because it is no longer a member.' },
  'raft.leader.transferring': {
    'requests.proposed': 'refuses requests, because it is handing over.',
    'turn.ended successorHasWholeLog':
      '~tells its successor to start an election, because it has the whole log.',
    'transfer.timeout': 'remains the leader, because its successor took too long.',
  },
};
