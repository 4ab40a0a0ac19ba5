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

/** Routes the effects of the chart [maelstrom-io] to stdout, to the node's lifecycle, and to its replica. */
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

/** Connects the parts of a Raft replica. They are listed in the order in which a write passes through them. */
export function connectRaft(parts: RaftParts): void {
  const { clients, requests, peers, raft, applier, readers, sessions, responses, status, streams } = parts;

  // `clients` sends a read-your-writes read to `readers` on this node, with the token of the client's [session]. All
  // other requests need the leader, and go to `requests`.
  connect(clients.outlet, {
    submit: requests.inbox,
    'read.requested': readers.inbox,
    respond: [sessions.inbox, responses],
  });

  // The chart [request] forwards a request to the leader until it has a result. The client's [session] then records the
  // log index of the response.
  connect(requests.outlet, {
    forward: peers.inbox,
    respond: [sessions.inbox, responses],
    'read.settled': readers.inbox,
  });

  // `peers` turns the messages of other nodes into events, and also the requests that a leader forwards to itself.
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

  // The chart [raft] orders the requests. It emits each effect only once the writes that it depends on are durable.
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

  // `applier` runs committed entries on the state machine. The state machine sends each operation to its key's
  // [linear-register], and returns that chart's outcome (raft/registers/key-registers.ts).
  connect(applier.outlet, {
    'results.ready': requests.inbox,
    'incarnation.applied': requests.inbox,
    'checkpoint.requested': raft.inbox,
    'checkpoint.durable': raft.inbox,
    'checkpoint.skipped': raft.inbox,
  });

  // The chart [ryw-read] waits until this node has applied the log up to the read's token. `clients` sends the result
  // at the end of the turn.
  listen(streams.applied, () => emit(readers.inbox, { type: 'state.advanced' }));
  listen(streams.leaderChanges, ({ leader }) => emit(readers.inbox, { type: 'leader.changed', leader }));
  connect(readers.outlet, {
    'commit.awaited': peers.inbox,
    'read.finished': clients.inbox,
    'read.redirected': clients.inbox,
  });
}

/** Sends a core's responses to the chart [maelstrom-io], which numbers them. Only a user's protocol has `replies`. */
export function connectResponses({ responses, replies }: NodeCore, io: IoActor): void {
  listen(responses, (batch) => emit(io.inbox, { type: 'responses.ready', responses: batch }));
  if (replies) listen(replies, (reply) => emit(io.inbox, { type: 'reply.ready', ...reply }));
}
