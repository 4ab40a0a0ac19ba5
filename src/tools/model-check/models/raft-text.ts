import { stateText } from '../../../core/runtime/plain-data.ts';
import { inWords } from '../../../core/util/usage.ts';
import { type NodeEvent, type RaftNode, retainedEntries } from './raft-node.ts';

/** The two columns of a counterexample. As in the paper's figures, each entry of a log is shown as its term. */

const showTerms = (entries: RaftNode['state']) => `[${entries.map(({ term }) => `t${term}`).join(' ')}]`;

/** For example: `follower, term 2, voted n1, log [t1 t1 t2], commit 2`. */
export function showNode({ snapshot, disk }: RaftNode): string {
  const { term, votedFor, log, commitIndex } = snapshot.context;
  const markUnlessStored = (isStored: boolean) => (isStored ? '' : ' (not on disk)');
  const [entries, stored] = [showTerms(retainedEntries(log)), showTerms(disk.entries)];
  return [
    snapshot.matches({ candidate: 'preVote' }) ? 'pre-candidate' : stateText(snapshot.value).split('.')[0],
    `term ${term}${markUnlessStored(term === disk.term)}`,
    ...(votedFor === null ? [] : [`voted ${votedFor}${markUnlessStored(votedFor === disk.votedFor)}`]),
    ...(log.base.index === 0 ? [] : [`snapshot to ${log.base.index}`]),
    `log ${entries}${entries === stored ? '' : ' (not synced)'}`,
    ...(commitIndex === 0 ? [] : [`commit ${commitIndex}`]),
  ].join(', ');
}

const EVENT_PHRASES: { readonly [type in NodeEvent['type']]?: string } = {
  campaign: 'times out and campaigns',
  crash: 'crashes and restarts',
  'lose-disk': 'restarts with an empty disk',
  synced: 'syncs its log to disk',
  read: 'gets a read from a client',
  'checkpoint.requested': 'is asked to compact its log',
  'election.timeout': 'stops waiting for its leader',
  'heartbeat.timeout': 'sends heartbeats',
  'quorum.timeout': 'checks that a majority responds',
  'batch.timeout': 'updates the followers that lag',
  'transfer.timeout': 'gives up the transfer',
};

/** A phrase that follows the name of the node that gets the event. */
export function describeEvent(event: NodeEvent): string {
  switch (event.type) {
    case 'write':
      return `gets the write x = ${event.number} from a client`;
    case 'add':
    case 'remove':
      return `is asked to ${event.type} ${inWords(event.nodes, 'and')}`;
    case 'transfer':
      return `is asked to hand over to ${event.to}`;
    case 'requests.proposed':
      return `gets a read that ${event.from} forwards`;
    case 'campaign.request':
      return `is told by ${event.from} to take over`;
    case 'prevote.request':
      return `is asked by ${event.from} for a pre-vote`;
    case 'prevote.response':
      return `${event.granted ? 'gets' : 'is refused'} the pre-vote of ${event.from}`;
    case 'vote.request':
      return `is asked by ${event.from} to vote in term ${event.term}`;
    case 'vote.response':
      return `${event.granted ? 'gets' : 'is refused'} the vote of ${event.from} in term ${event.term}`;
    case 'append.request':
      if (event.entries.length === 0) return `gets a heartbeat from ${event.from}`;
      return `gets ${showTerms(event.entries)} for index ${event.prevIndex + 1} from ${event.from}`;
    case 'append.response':
      return `hears that ${event.from} ${event.success ? `has index ${event.index}` : 'rejects its entries'}`;
    case 'snapshot.request':
      return `gets a snapshot from ${event.from}`;
    case 'snapshot.response':
      return `hears that ${event.from} ${event.done ? 'has' : 'lacks'} the snapshot`;
    default:
      return EVENT_PHRASES[event.type] ?? event.type;
  }
}
