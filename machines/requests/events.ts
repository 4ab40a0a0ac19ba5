import type { ClientRequest, ClientResponse } from '../maelstrom/events.ts';
import type { Opaque } from '../operations.ts';
import type { ForwardedOutcome, Incarnation } from '../raft/events.ts';

/**
 * The kind of an operation says what the leader does with it. The leader appends a `command` to the log. It serves a
 * `query` from the applied state, once a majority has confirmed that it leads. It passes a `call` to its application,
 * such as the durable actors.
 */
export type OperationKind = 'command' | 'query' | 'call';

/** A request that only the leader can serve, from a client, an operator or a session read. */
export type Submission = Pick<ClientRequest, 'client' | 'msgId' | 'bytes' | 'earlierMs'> & {
  readonly op: Opaque;
  /** What the leader does with the request. An operator's request has the kind `query`. */
  readonly kind: OperationKind;
  /**
   * If a session read (`ryw_read`) has redirected this request to the leader, the id of that read, which gets the
   * outcome. Null if the outcome goes straight to the client.
   */
  readonly reader: number | null;
  /** When the client's request arrived. */
  readonly sinceMs: number;
  /** For a read, the lowest log index that the serving state must have applied, such as the client's session token. */
  readonly minIndex: number;
};

/** The outcome of a session read that the leader served. */
export type SettledRead = {
  readonly reader: number;
  readonly outcome: Opaque;
  /** The log index at which the node `servedBy` read the value. Both are null if this node produced an error itself. */
  readonly index: number | null;
  readonly servedBy: string | null;
};

/** The outcome of an operation that this node has applied or served, and the node that received the request. */
export type Result = Omit<ForwardedOutcome, 'outcome'> & {
  readonly outcome: Opaque;
  readonly origin: Incarnation;
  /**
   * For a query, the number of bytes that the requesting node has reserved for a large response. With 0, the leader
   * sends only the size of a large value, and the node asks again.
   */
  readonly capacity?: number | undefined;
};

/** The events of the request chart. All times are in milliseconds on this node's monotonic clock. */
export type RequestEvent =
  /**
   * It is time to send the requests to the leader: they are new, the leader is new, or it has not responded in time.
   */
  | { readonly type: 'forward.due'; readonly nowMs: number }
  /** Outcomes of some of the requests, at most one for each, reported by the node `servedBy`. */
  | {
      readonly type: 'outcomes.received';
      readonly outcomes: readonly ForwardedOutcome[];
      readonly servedBy: string;
    }
  /** The requests have timed out. `text` tells the client what they were waiting for. */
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
  /**
   * Submit these reads again as large requests. The leader has sent only the size of each value, which is in `bytes`.
   */
  | { readonly type: 'reads.postponed'; readonly reads: readonly Submission[] }
  /** Pass outcomes to the session reads that wait for them. */
  | { readonly type: 'reads.settled'; readonly reads: readonly SettledRead[] };
