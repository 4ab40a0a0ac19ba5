import type { GossipMessage } from '../gossip/messages.ts';
import type { Json } from '../json.ts';
import type { JsonEvent, Opaque } from '../operations.ts';
import type { PeerMessage } from '../raft/events.ts';

/** The messages between nodes. The workload decides which of them a cluster uses. */
export type NodeMessage = PeerMessage | GossipMessage;

/** A message for a user's protocol, from a node, a client or a service. Only the user's chart interprets its body. */
export type RawMessage = { readonly type: 'raw'; readonly from: string; readonly body: JsonEvent };

/** A valid request of a client. */
export type ClientRequest = {
  readonly client: string;
  /** Null if the request has no `msg_id`. It is carried out, but gets no reply. */
  readonly msgId: number | null;
  readonly op: Opaque;
  /** The length of the request in bytes. */
  readonly bytes: number;
  /** By how much the client's deadline precedes the node's. A call starts only if the client still waits. */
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
 * The `msg_id` of a message, which its reply repeats as `in_reply_to`; null without one, and then there is no reply.
 * Only a malformed message has a text, a fraction or a negative number here.
 */
export type ReplyTo = number | string | null;

/** The events of the I/O chart. */
export type MaelstromEvent =
  /** `init`: the name of this node, and the names of all nodes including this one. */
  | {
      readonly type: 'init.received';
      readonly client: string;
      readonly msgId: number | null;
      readonly nodeId: string;
      readonly nodeIds: readonly string[];
      /** The `id` beside the body, with which Maelstrom numbers all messages of a test from 0. */
      readonly envelopeId?: number;
    }
  /** An `init` with wrong names. `text` has the field, its value and what is allowed. */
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
  /** The chart of a protocol has replied to a client. The reply still needs its `msg_id`. */
  | ({ readonly type: 'reply.ready' } & RawReply)
  /** End of input, SIGTERM or SIGINT. */
  | { readonly type: 'input.ended' }
  /** Responses have been sent to all requests that need no further input. */
  | { readonly type: 'drain.completed' }
  /**
   * The disk has failed. This event comes once, after the responses to all open requests. `text` says what failed and what to
   * do.
   */
  | { readonly type: 'node.failed'; readonly text: string };

/** A reply of a protocol's chart, with `in_reply_to`. */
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
  /** The node has its name: start its protocols. Comes after the reply to `init`. */
  | { readonly type: 'start'; readonly nodeId: string; readonly nodeIds: readonly string[] }
  /** Pass these client requests to the protocol. */
  | { readonly type: 'submit'; readonly requests: readonly ClientRequest[] }
  /** Pass these messages of other nodes to the protocol. */
  | { readonly type: 'deliver'; readonly messages: readonly (NodeMessage | RawMessage)[] }
  /** Finish the open requests that need no further input, and respond with `drain.completed`. */
  | { readonly type: 'drain' }
  /** Flush the output and end the process. */
  | { readonly type: 'exit' };
