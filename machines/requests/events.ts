import type { ClientRequest, ClientResponse } from '../maelstrom/events.ts';
import type {
  ActorOperation,
  AdminOperation,
  ForwardedOutcome,
  LoggedOperation,
  Outcome,
  UnloggedOperation,
} from '../operations.ts';
import type { Incarnation } from '../raft/events.ts';

/** A request that only the leader can serve, from a client, an operator or a session read. */
export type Submission = Pick<ClientRequest, 'client' | 'msgId' | 'bytes' | 'earlierMs'> & {
  readonly op: LoggedOperation | UnloggedOperation | ActorOperation | AdminOperation;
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
  readonly outcome: Outcome;
  /** The log index at which the value was read, and the node that read it; null for errors of this node. */
  readonly index: number | null;
  readonly servedBy: string | null;
};

/** The outcome of an operation that this node has applied or served, and the node that received the request. */
export type Result = ForwardedOutcome & {
  readonly outcome: Outcome;
  readonly origin: Incarnation;
  /**
   * For a read of a value that the node knows to be large: the number of bytes that it has reserved for the response.
   */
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
