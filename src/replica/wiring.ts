/**
 * The wiring of a node: which outlet feeds which inbox. Both are RxJS subjects. The names in brackets are charts.
 *
 *   stdin ─► io ─► clients ─► requests ─► peers ─► raft ─► applier ◄─► registers
 *                     │        │   ▲                        │   │
 *                     │        │   └─────── results ────────┘   │
 *                     │        ▼                                │
 *                     │    responses ─► sessions, io ─► stdout  │
 *                     │        ▲                                │
 *                     └────► readers ◄───── applied index ──────┘
 *
 * Delivery is synchronous, and an error in a receiver is thrown at the sender (see `emit` in chart-actor.ts).
 */
import { connect, emit, listen } from '../runtime/chart-actor.ts';
import type { IoActor, NodeInboxes, RaftParts } from './parts.ts';
import type { NodeCore } from './replica.ts';

/** From [maelstrom-io] to the replica, which a node creates when `init` has arrived. */
export function connectIo(io: IoActor, { replica, stdout, lifecycle }: NodeInboxes): void {
  connect(io.outlet, {
    submit: replica, // On Raft, requests continue at `clients` below,
    deliver: replica, // and the messages of other nodes at `peers`.
    reply: stdout,
    start: lifecycle,
    drain: lifecycle,
    exit: lifecycle,
  });
}

/** Inside a Raft replica, in the order in which a write passes its parts. */
export function connectRaft(parts: RaftParts): void {
  const { clients, requests, peers, raft, applier, readers, sessions, responses, status, streams } = parts;

  // A read-your-writes read stays on this node, with the token of its [session]. Other requests need the leader.
  connect(clients.outlet, {
    submit: requests.inbox,
    'read.requested': readers.inbox,
    respond: [sessions.inbox, responses],
  });

  // [request] forwards a request until it has a result. The [session] remembers the index of the response.
  connect(requests.outlet, {
    forward: peers.inbox,
    respond: [sessions.inbox, responses],
    'read.settled': readers.inbox,
  });

  // The messages of other nodes, and the requests that a leader has forwarded to itself.
  connect(peers.outlet, {
    'requests.proposed': raft.inbox,
    'message.received': raft.inbox,
    'change.requested': raft.inbox,
    'transfer.requested': raft.inbox,
    'snapshot.unavailable': raft.inbox,
    'forward.response': requests.inbox,
    'forward.refusal': requests.inbox,
    'state.advanced': readers.inbox,
  });

  // [raft] orders the requests. An effect appears here once the writes that it depends on are durable.
  connect(raft.outlet, {
    send: peers.inbox,
    'snapshot.send': peers.inbox,
    'snapshot.end': peers.inbox,
    apply: applier.inbox,
    'reads.confirmed': applier.inbox,
    checkpoint: applier.inbox,
    'state.restore': applier.inbox,
    'request.settled': requests.inbox,
    'leader.changed': [peers.inbox, requests.inbox, status],
    recovery: status,
  });

  // The applier calls the state machine. That sends each operation to the inbox of its key's [linear-register], and
  // returns the outcome from the outlet (raft/registers/key-registers.ts).
  connect(applier.outlet, {
    'results.ready': requests.inbox,
    'incarnation.applied': requests.inbox,
    'checkpoint.requested': raft.inbox,
    'checkpoint.durable': raft.inbox,
    'checkpoint.skipped': raft.inbox,
  });

  // [ryw-read] waits until this node has applied its token. `clients` passes the result on at the end of the turn.
  listen(streams.applied, () => emit(readers.inbox, { type: 'state.advanced' }));
  listen(streams.leaderChanges, ({ leader }) => emit(readers.inbox, { type: 'leader.changed', leader }));
  connect(readers.outlet, {
    'commit.awaited': peers.inbox,
    'read.finished': clients.inbox,
    'read.redirected': clients.inbox,
  });
}

/** Back to [maelstrom-io], which numbers the replies. Only a user's protocol has `replies`. */
export function connectResponses({ responses, replies }: NodeCore, io: IoActor): void {
  listen(responses, (batch) => emit(io.inbox, { type: 'responses.ready', responses: batch }));
  if (replies) listen(replies, (reply) => emit(io.inbox, { type: 'reply.ready', ...reply }));
}
