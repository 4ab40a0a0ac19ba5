/** The actor that speaks the Maelstrom protocol. This file lists it and the other parts that `wiring.ts` connects. */
import type { EventOf } from '../../../machines/chart.ts';
import type { MaelstromEffect } from '../../../machines/maelstrom/events.ts';
import type { maelstromIoMachine } from '../../../machines/maelstrom/maelstrom-io.machine.ts';
import type { RaftEffect } from '../../../machines/raft/events.ts';
import type { ChartActor, Inbox } from '../runtime/chart-actor.ts';
import type { Applier } from './raft/applier.ts';
import type { Clients } from './raft/clients.ts';
import type { Peers } from './raft/peers.ts';
import type { RaftCore } from './raft/raft-core.ts';
import type { Readers } from './raft/readers.ts';
import type { Requests, Respond } from './raft/requests.ts';
import type { Sessions } from './raft/sessions.ts';
import type { NodeStreams } from './replica.ts';

export type IoActor = ChartActor<typeof maelstromIoMachine>;

export type NodeInboxes = {
  readonly replica: Inbox<EventOf<MaelstromEffect, 'submit' | 'deliver'>>;
  readonly stdout: Inbox<EventOf<MaelstromEffect, 'reply'>>;
  readonly lifecycle: Inbox<EventOf<MaelstromEffect, 'start' | 'drain' | 'exit'>>;
};

export type RaftParts = {
  readonly clients: Clients;
  readonly requests: Requests;
  readonly peers: Peers;
  readonly raft: RaftCore;
  readonly applier: Applier;
  readonly readers: Readers;
  readonly sessions: Sessions;
  /** Receives the responses to clients, and passes them out of the replica through `Replica.responses`. */
  readonly responses: Inbox<Respond>;
  /** Receives leader changes and recovery events, and publishes them on `streams` for observers. */
  readonly status: Inbox<EventOf<RaftEffect, 'leader.changed' | 'recovery'>>;
  readonly streams: NodeStreams;
};
