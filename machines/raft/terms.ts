import type { PeerMessage, RaftEvent, RaftMessage } from './events.ts';

/**
 * Compares a message's term with the node's, and returns the event that the chart gets for it (paper section 5.1). This
 * happens before the chart sees the message, so each role receives only messages of its own term.
 *
 * - A later term: the chart first gets `term.seen`, and decides whether to adopt that term. A node with a live leader
 *   does not adopt the term of a candidate (thesis section 4.2.3). Then the message is ignored.
 * - An earlier term: the chart gets `message.stale` instead of the message.
 *
 * @param seen whether the chart has had `term.seen` for this message
 * @returns the next event for the chart. After `term.seen`, call again with the chart's new term. Null if the chart
 *   has not adopted the term.
 */
export function triage(term: number, message: RaftMessage, seen: boolean): RaftEvent | null {
  if (message.term === term) return message;
  const { from } = message;
  if (message.term < term) return { type: 'message.stale', from, term: message.term, by: message.type };
  if (seen) return null;
  return { type: 'term.seen', from, term: message.term, by: message.type, transfer: isTransfer(message) };
}

function isTransfer(message: PeerMessage): boolean {
  return message.type === 'vote.request' && message.transfer;
}
