/** The mutants that lack a transition, or its only action. */
function lacking(transition: string, action = 'action 1'): string[] {
  return [`${transition}: removed`, `${transition}: without ${action}`];
}

/** The reason for which an action that only sends messages survives without its update. */
const NO_UPDATE = 'the action has no update';

/** A Raft leader that keeps the match indexes of its earlier term. */
export const STALE_MATCH_INDEX = 'leader exit: without action 1';

/** For each solution, the mutants that a campaign passes, by the reason. */
export const SURVIVORS: Record<string, Record<string, readonly string[]>> = {
  broadcast: {
    [NO_UPDATE]: ['resend without its update'],
    'without acknowledgements, nodes only repeat more messages': [
      '(root) gossip: without action 2',
      ...lacking('(root) gossip_ok'),
    ],
    'the first retry delivers what the batch would have': [
      'batches.idle (always) [hasUnsent]: removed',
      ...lacking('batches.collecting after 50 ms', 'sendNew'),
      'sendNew without its messages',
    ],
    'only the intervals of batches and retries change': [
      'batches.idle (always) [hasUnsent]: without hasUnsent',
      'sendNew without its update',
      'retries.waiting after retry: without backOff',
      ...lacking('retries.waiting (always)', 'resetBackoff'),
    ],
  },
  kafka: {
    'a poll writes the unchanged log back': [
      'handler access deciding (always) #1 [changesLog]: without changesLog',
    ],
  },
  'txn-read-committed': {
    'read committed allows every read to return the initial state': ['txn without its update'],
  },
  'txn-rw-register': { [NO_UPDATE]: ['confirmBatch without its update'] },
  lww: {
    [NO_UPDATE]: ['gossip without its update'],
    'the request is optional': lacking('(root) kv_merge', 'mergeEntries'),
  },
  'version-vectors': { 'the request is optional': lacking('(root) set_mode') },
  'read-your-writes': {
    'no token is ahead of a durable log': lacking('(root) ryw_read #1 [isAheadOfLeader]'),
    'the leader serves the reads in place of the followers': [
      '(root) ryw_read #2: removed',
      ...lacking('leader fetch'),
      ...lacking('follower entries'),
      'follower after 200 ms: removed',
      'follower entry: without action 1',
    ],
  },
  raft: {
    [NO_UPDATE]: ['replicate without its update'],
    'the guard is false only for a planted bug': [
      'follower after electionTimeout [mayCampaign]: without mayCampaign',
    ],
    'only a cluster of one node needs it': [
      'follower (always) [isAlone]: removed',
      'leader.replicating entry: without commit',
    ],
    'a real bug that 100 runs miss: a node must lead twice, and lose a part of its log in between': [
      'leader appended [hasThisTerm]: without hasThisTerm',
    ],
    'a real bug that needs five nodes, because two of three already commit an entry': [STALE_MATCH_INDEX],
    'only a property reads the terms that a node has led': ['leader entry: without recordLeadership'],
    'the next heartbeat commits': ['leader appended [hasThisTerm]: without commit'],
    'requests replicate the log, and an idle cluster only holds more elections': [
      'leader.replicating after 100 ms: removed',
    ],
    'the leader applies its whole log again, and clients ignore repeated replies': [
      'commit without its update',
    ],
  },
};
