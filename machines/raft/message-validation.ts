import type { RaftContext } from './context.ts';
import type { RaftMessage } from './events.ts';
import { lastIndex } from './log.ts';

/**
 * Detects messages that no correct node of this cluster can have sent: those of a broken program, or of a person who types
 * them. The node ignores them. Otherwise it would have to stop, or a single message could stop its cluster for ever.
 */

/**
 * The most terms that a cluster can begin while a node is away: one in every millisecond for 49 days. A node that adopted a
 * term near the largest integer could start no later one, and neither could any other node.
 */
const MAX_TERM_STEP = 2 ** 32;

/** Returns why no correct node can have sent the message, or null if the message is plausible. */
export function findProtocolViolation(context: RaftContext, message: RaftMessage): string | null {
  const { term, log, reads, settings, leader } = context;
  if (message.term > term + MAX_TERM_STEP) {
    return `its term is ${message.term}, and this node is in term ${term}`;
  }
  if (message.term !== term) return null;
  switch (message.type) {
    case 'append.request':
    case 'snapshot.request':
      if (leader !== null && leader !== message.from) return `${leader} leads term ${term}`;
      break;
    case 'append.response':
    case 'snapshot.response': {
      if (leader !== settings.id) break;
      const { index, round } = message;
      if (index > lastIndex(log)) return `it is about entry ${index}, and the log ends at ${lastIndex(log)}`;
      if (round > reads.round) return `it confirms round ${round}, and the latest one is ${reads.round}`;
      break;
    }
    default:
  }
  return null;
}
