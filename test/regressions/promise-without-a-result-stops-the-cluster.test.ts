import { expect, it } from 'vitest';
import { keyValueProtocol } from '../../src/maelstrom/messages.ts';
import { peerMessage } from '../../src/maelstrom/peer-messages.ts';

/**
 * After a promise of an actor had ended without a result, no node accepted any further entry of the log.
 *
 * Cause: the output of such a promise is null. Followers took null for a missing output, and refused the message.
 */

it.each([{ output: null }, { error: null }, { output: 0 }])(
  'a follower accepts the end of a promise: %j',
  (result) => {
    const what = { promise: 'work', since: 1, ...result };
    const op = { type: 'settle', actor: 'job', id: 'a', nowMs: 5, what };
    const origin = { node: 'n1', incarnation: 1, floor: 1 };
    const entry = { term: 1, op, origin, number: 1, bytes: 100 };
    const body = {
      type: 'append.request',
      term: 1,
      prevIndex: 1,
      prevTerm: 1,
      entries: [entry],
      commitIndex: 1,
      round: 1,
    };
    expect(peerMessage('n1', body, keyValueProtocol('lin-kv'))).not.toBeNull();
  },
);
