import type { ClientRequest, ClientResponse } from '../maelstrom/events.ts';
import type { Opaque } from '../operations.ts';
import type { ForwardedOutcome, Incarnation } from '../raft/events.ts';

/**
 * What the leader does with a request. It appends a `command` to the log, serves a `query` from the applied state once a
 * majority has confirmed that it leads, and passes a `call` to its application.
 */
export type OperationKind = 'command' | 'query' | 'call';

/** A request that only the leader can serve, from a client, an operator or a session read. */
export type Submission = Pick<ClientRequest, 'client' | 'msgId' | 'bytes' | 'earlierMs'> & {
  readonly op: Opaque;
  /** Operators' requests count as queries. */
  readonly kind: OperationKind;
  /** The number of the session read that is waiting for the outcome; null if the client itself is. */
  readonly reader: number | null;
  /** When the client's request arrived. */
  readonly sinceMs: number;
  /** A read must show the store at this index or later. */
  readonly minIndex: number;
};

/** The outcome of a session read that the leader served. */
export type SettledRead = {
  readonly reader: number;
  readonly outcome: Opaque;
  /** The log index at which the value was read, and the node that read it; null for errors of this node. */
  readonly index: number | null;
  readonly servedBy: string | null;
};

/** The outcome of an operation that this node has applied or served, and the node that received the request. */
export type Result = Omit<ForwardedOutcome, 'outcome'> & {
  readonly outcome: Opaque;
  readonly origin: Incarnation;
  /** Only for a query: the number of bytes that the node has reserved for a large response, or 0. */
  readonly capacity?: number | undefined;
};

/** What can happen to requests that wait for their outcome. Times are this node's monotonic clock, in milliseconds. */
export type RequestEvent =
  /** The requests are to be sent to the leader: it is a new one, or it has not responded in time. */
  | { readonly type: 'forward.due'; readonly nowMs: number }
  /** Outcomes of some of the requests, at most one for each, reported by the node `servedBy`. */
  | {
      readonly type: 'outcomes.received';
      readonly outcomes: readonly ForwardedOutcome[];
      readonly servedBy: string;
    }
  /** The client is about to stop waiting. `text` says what was missing. */
  | { readonly type: 'deadline.passed'; readonly text: string }
  /** Too many requests wait at this node already. */
  | { readonly type: 'queue.full'; readonly text: string }
  /** This node has stopped, for the reason in `text`, and will learn no more outcomes. */
  | { readonly type: 'node.failed'; readonly text: string };

export type RequestEffect =
  /** Send all requests that have no response yet to the leader. */
  | { readonly type: 'forward' }
  /** Respond to clients. */
  | { readonly type: 'respond'; readonly responses: readonly ClientResponse[] }
  /** Read again: the value is large, and `bytes` says how large. */
  | { readonly type: 'reads.postponed'; readonly reads: readonly Submission[] }
  /** Pass outcomes to the session reads that wait for them. */
  | { readonly type: 'reads.settled'; readonly reads: readonly SettledRead[] };
