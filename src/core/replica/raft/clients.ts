import { Subject } from 'rxjs';
import type { EventOf } from '../../../../machines/chart.ts';
import type { ClientRequest, ClientResponse } from '../../../../machines/maelstrom/events.ts';
import { isAdminOperation } from '../../../../machines/raft/admin.ts';
import type { RaftContext } from '../../../../machines/raft/context.ts';
import { membersReply } from '../../../../machines/raft/members-reply.ts';
import type { Submission } from '../../../../machines/requests/events.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import { createInbox, emit } from '../../runtime/chart-actor.ts';
import type { ReadersEffect, ReadersEvent, ReadRequest } from './readers.ts';
import type { ReplicatedState } from './replicated-state.ts';
import type { RequestsEvent, Respond } from './requests.ts';
import type { Sessions } from './sessions.ts';

type ClientsDependencies = {
  readonly state: ReplicatedState;
  readonly sessions: Sessions;
  raftContext(): RaftContext;
  nowMs(): number;
  /** Whether an earlier run of this node may have responded to clients. */
  hasEarlierIncarnation(): boolean;
};

/**
 * The entry point for client requests at a Raft node. It starts read-your-writes reads on this node, and passes the
 * requests that need the leader to `Requests`. It sends the responses to local reads in one batch per turn.
 */
export class Clients {
  readonly inbox = createInbox<EventOf<ReadersEffect, 'read.finished' | 'read.redirected'>>((event) => {
    if (event.type === 'read.finished') this.#readResponses.push(event.response);
    else this.#redirectedReads.push(event.submission);
  });
  readonly outlet = new Subject<
    EventOf<RequestsEvent | ReadersEvent, 'submit' | 'read.requested'> | Respond
  >();
  readonly #deps: ClientsDependencies;
  /**
   * Output buffered until the current batch of input ends: `#readResponses` holds responses produced locally, and
   * `#redirectedReads` holds read-your-writes reads to forward to the leader.
   */
  #readResponses: ClientResponse[] = [];
  #redirectedReads: Submission[] = [];

  constructor(deps: ClientsDependencies) {
    this.#deps = deps;
  }

  /** Accepts client requests. Read-your-writes reads and local member queries start here; the rest go to the leader. */
  submit(requests: readonly ClientRequest[]): void {
    const nowMs = this.#deps.nowMs();
    const submissions: Submission[] = [];
    for (const request of requests) {
      const { client, msgId, op, bytes } = request;
      if (op.type === 'ryw_read') {
        this.#beginRead(request as ReadRequest);
      } else if (isAdminOperation(op) && op.type === 'members' && op.local) {
        const outcome = membersReply(this.#deps.raftContext(), op, this.#deps.state.appliedIndex);
        this.#readResponses.push({ client, msgId, outcome, index: null });
      } else {
        const kind = isAdminOperation(op) ? 'query' : this.#deps.state.stateMachine.kindOf(op);
        invariant(kind !== undefined, 'a node accepts only operations of its workload', () => op.type);
        submissions.push({
          client,
          msgId,
          op,
          kind,
          bytes,
          earlierMs: request.earlierMs,
          reader: null,
          sinceMs: nowMs,
          minIndex: 0,
        });
      }
    }
    if (submissions.length > 0) emit(this.outlet, { type: 'submit', submissions });
  }

  #beginRead(request: ReadRequest): void {
    const { client, op } = request;
    const token = op.lastWriteIndex ?? this.#deps.sessions.tokenOf(client);
    // The session's token tells how much the client has seen. A restart loses all sessions, so afterwards a missing
    // session does not prove that the client has seen nothing.
    const isTokenComplete =
      op.lastWriteIndex !== null ||
      !this.#deps.hasEarlierIncarnation() ||
      this.#deps.sessions.hasSession(client);
    emit(this.outlet, { type: 'read.requested', request, token, isTokenComplete });
  }

  /** Sends the buffered read responses to clients, and forwards the redirected reads to the leader. */
  flushReads(): void {
    if (this.#readResponses.length > 0) {
      const responses = this.#readResponses;
      this.#readResponses = [];
      emit(this.outlet, { type: 'respond', responses });
    }
    if (this.#redirectedReads.length > 0) {
      const submissions = this.#redirectedReads;
      this.#redirectedReads = [];
      emit(this.outlet, { type: 'submit', submissions });
    }
  }

  dropRedirectedReads(): void {
    this.#redirectedReads = [];
  }
}
