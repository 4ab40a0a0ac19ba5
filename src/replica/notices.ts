import type { RaftContext } from '../../machines/raft/context.ts';
import type { RaftMessage } from '../../machines/raft/events.ts';
import { lastIndex } from '../../machines/raft/log.ts';
import { isVoter } from '../../machines/raft/membership.ts';
import { isRecovering, recoveringMembers } from '../../machines/raft/recovery.ts';
import type { Notice } from '../wire/notice.ts';

/** Builds the notice that `node` has lost acknowledged log entries, or that it has recovered them. */
export function recoveryNotice(node: string, hasRecovered: boolean): Notice {
  if (hasRecovered)
    return { kind: 'log restored', text: `${node} has recovered its log and is voting again` };
  return {
    kind: 'log lost',
    text:
      `${node} has lost log entries: its data directory is empty or an old copy. ${node} does not vote and does not ` +
      'count towards a majority until it has recovered them, which is automatic while a majority of the other members is running',
  };
}

/**
 * Returns a warning if this node started with an empty disk and finds that the cluster already has a leader, which
 * means that the node has probably lost log entries. Otherwise returns an empty list.
 */
export function logLossNotices(context: RaftContext): readonly Notice[] {
  const { leader, term, membership, settings } = context;
  // In term 1, an empty log more likely means that this node started later than the others.
  const hasLostEntries =
    isRecovering(context) && leader !== null && term > 1 && isVoter(membership, settings.id);
  return hasLostEntries ? [recoveryNotice(settings.id, false)] : [];
}

/**
 * Returns a suffix for timeout errors that lists the nodes that have lost log entries. Returns '' if there are no such
 * nodes, or if this node's log is empty, because the cluster may then simply be new.
 */
export function recoveryHint(context: RaftContext): string {
  if (lastIndex(context.log) === 0) return '';
  const nodes = recoveringMembers(context).join(', ');
  return nodes === ''
    ? ''
    : ` (${nodes} lost log entries and cannot vote until the others have restored them)`;
}

/** Builds the warning that a message was ignored because it came from another cluster. */
export function foreignMessageNotice(from: string, cluster = ''): Notice {
  const text =
    `ignored a message from ${JSON.stringify(from)}, which belongs to another cluster; ` +
    'route messages only between nodes of one cluster. If that cluster has replaced this one, or the other way round, ' +
    'start the old node with an empty data directory and --join';
  return { kind: 'foreign message', text, stranger: { from, cluster } };
}

/** Builds the warning that a message was ignored because no correct Raft node could have sent it. */
export function impossibleMessageNotice({ type, from }: RaftMessage, reason: string): Notice {
  return {
    kind: 'impossible message',
    text: `ignored an impossible ${type} from ${JSON.stringify(from)}: ${reason}`,
  };
}
