import type { GossipMessage } from '../gossip/messages.ts';
import type { JsonEvent, Opaque } from '../operations.ts';
import type { PeerMessage } from '../raft/events.ts';
import type { Json } from '../util/json.ts';

/** The messages between nodes. The workload decides which of them a cluster uses. */
export type NodeMessage = PeerMessage | GossipMessage;

/**
 * A message for a protocol that a user has written. It comes from a node, a client or a Maelstrom service, and only the
 * user's chart interprets its body.
 */
export type RawMessage = { readonly type: 'raw'; readonly from: string; readonly body: JsonEvent };

/** A valid request of a client. */
export type ClientRequest = {
  readonly client: string;
  /** The request's `msg_id`. If it is null, the request is carried out, but gets no reply. */
  readonly msgId: number | null;
  readonly op: Opaque;
  /** The length of the request in bytes. */
  readonly bytes: number;
  /**
   * How many milliseconds earlier than the node's own timeout the client stops waiting. The leader does not start a
   * call to its application after the client's deadline.
   */
  readonly earlierMs?: number | undefined;
};

/** The outcome of a client's request. */
export type ClientResponse = {
  readonly client: string;
  readonly msgId: number | null;
  readonly outcome: Opaque;
  /** The log index at which the operation was applied or read; null for operations without one. */
  readonly index: number | null;
};

/**
 * The `msg_id` of a received message, which the reply repeats as `in_reply_to`. It is null if the message has none, and
 * then there is no reply. Only a malformed message has a string, a fraction or a negative number here.
 */
export type ReplyTo = number | string | null;

/** The events of the I/O chart. */
export type MaelstromEvent =
  /** Maelstrom's `init` has arrived, with the name of this node, and the names of all nodes including this one. */
  | {
      readonly type: 'init.received';
      readonly client: string;
      readonly msgId: number | null;
      readonly nodeId: string;
      readonly nodeIds: readonly string[];
      /** The `id` in the message's envelope. Maelstrom numbers all messages of a test with it, from 0. */
      readonly envelopeId?: number;
    }
  /** An `init` with invalid node names has arrived. `text` names the field, its value and what is allowed. */
  | {
      readonly type: 'init.malformed';
      readonly dest: string;
      readonly client: string;
      readonly msgId: ReplyTo;
      readonly text: string;
    }
  /** Valid requests that have arrived together, in order. `dest` is the receiver in their envelope. */
  | { readonly type: 'requests.received'; readonly dest: string; readonly requests: readonly ClientRequest[] }
  /** An echo request. */
  | {
      readonly type: 'echo.received';
      readonly dest: string;
      readonly client: string;
      readonly msgId: number | null;
      readonly echo: Json;
    }
  /** A malformed message: its type is unknown, or a field is missing or wrong. */
  | {
      readonly type: 'invalid.received';
      readonly dest: string;
      readonly client: string;
      readonly msgId: ReplyTo;
      readonly code: number;
      readonly text: string;
    }
  /** Messages of other nodes, in order. */
  | { readonly type: 'peers.received'; readonly messages: readonly (NodeMessage | RawMessage)[] }
  /** The outcomes of submitted requests. */
  | { readonly type: 'responses.ready'; readonly responses: readonly ClientResponse[] }
  /** A user's protocol has produced a reply to a client. The I/O chart adds the `msg_id`, and sends it. */
  | ({ readonly type: 'reply.ready' } & RawReply)
  /** The node must shut down, because standard input has ended, or it has received SIGTERM or SIGINT. */
  | { readonly type: 'input.ended' }
  /** The node has responded to every open request that it could finish without further input, so it can exit. */
  | { readonly type: 'drain.completed' }
  /**
   * The disk has failed. This event comes once, after the responses to all open requests. `text` says what failed and
   * what to do.
   */
  | { readonly type: 'node.failed'; readonly text: string };

/** A reply from a user's protocol to a client. Its body already has `in_reply_to`, but no `msg_id` yet. */
export type RawReply = { readonly client: string; readonly body: { readonly [name: string]: Json } };

/** The effects of the I/O chart. */
export type MaelstromEffect =
  /**
   * Write a reply to a client. `body` is complete. Replies before `init_ok` have no `msg_id`, because numbering starts
   * there.
   */
  | {
      readonly type: 'reply';
      readonly src: string;
      readonly dest: string;
      readonly body: { readonly [name: string]: Json };
    }
  /** Start the node's protocols, now that `init` has named it. This effect comes after the reply to `init`. */
  | { readonly type: 'start'; readonly nodeId: string; readonly nodeIds: readonly string[] }
  /** Pass these client requests to the protocol. */
  | { readonly type: 'submit'; readonly requests: readonly ClientRequest[] }
  /** Pass these messages of other nodes to the protocol. */
  | { readonly type: 'deliver'; readonly messages: readonly (NodeMessage | RawMessage)[] }
  /** Finish the open requests that need no further input, and respond with `drain.completed`. */
  | { readonly type: 'drain' }
  /** Flush the output and end the process. */
  | { readonly type: 'exit' };
