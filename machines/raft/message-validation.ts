import type { RaftContext } from './context.ts';
import type { RaftMessage } from './events.ts';
import { lastIndex } from './log.ts';

/**
 * This file detects messages that no correct node of this cluster can have sent, such as those of a faulty program or
 * ones typed by hand. The node ignores them. Otherwise one such message could violate an invariant and stop the node,
 * or block its cluster forever.
 */

/**
 * The most by which a message's term may exceed the node's own. A cluster would need one election per millisecond for
 * 49 days to get that far ahead. Without a limit, one message with a term near the largest integer would leave no terms
 * for further elections.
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
