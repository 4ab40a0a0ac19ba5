import type { EventFromLogic, SnapshotFrom } from 'xstate';
import type { RaftInput } from '../../../machines/raft/context.ts';
import type { Entry } from '../../../machines/raft/events.ts';
import type { raftMachine } from '../../../machines/raft/raft.machine.ts';
import type { Model } from '../../../src/tools/paths/index.ts';
import { restored } from '../../support/raft-chart.ts';
import { type Bounds, raftDomain } from './raft.domain.ts';
import { isDefended, isHeard } from './raft.parts.ts';

type Machine = typeof raftMachine;
type Snapshot = SnapshotFrom<Machine>;
type Event = EventFromLogic<Machine>;

/** Models of nodes with truncated logs, in which checkpoints and snapshots are frequent. */

const old = (number: number): Entry => ({
  term: 1,
  op: { type: 'write', key: 'x', value: number },
  origin: { node: 'n2', incarnation: 1, floor: 1 },
  number,
  bytes: 100,
});

/**
 * A node that takes checkpoints often and has truncated its log. Its disk has the first chunk of a snapshot.
 */
function compacted(voters: readonly string[], learners: readonly string[] = []): RaftInput {
  return {
    id: 'n1',
    voters,
    seed: 7,
    settings: {
      checkpointEntries: 3,
      checkpointBytes: 500,
      trailingEntries: 2,
      retainedBytes: 1000,
      graceChecks: 2,
    },
    restored: {
      ...restored(1, [old(4), old(5), old(6)]),
      base: { index: 3, term: 1 },
      checkpoint: { index: 5, term: 1, membership: { voters: voters.toSorted(), outgoing: [], learners } },
      incoming: { index: 9, term: 1, after: 'a', leaderTerm: 1 },
    },
  };
}

const THREE = ['n1', 'n2', 'n3'];
const CAMPAIGN = ['election.timeout', 'prevote.response', 'vote.response'];
const OFFICE = [
  'heartbeat.timeout',
  'quorum.timeout',
  'transfer.timeout',
  'append.response',
  'log.durable',
  'snapshot.response',
  'snapshot.unavailable',
  'requests.proposed',
  'transfer.requested',
];

/** A leader that has truncated entries which n2 needs. n2 acknowledges no new entries. */
export function sending(bounds: Bounds, input = compacted(THREE)): Model<Machine> {
  const model = raftDomain(bounds, [input]);
  return {
    ...model,
    *events(snapshot) {
      const isLeader = snapshot.matches('leader');
      yield* often(snapshot, isLeader ? 4 : 0);
      let ends = 0;
      for (const event of model.events(snapshot)) {
        if (!isLeader) {
          if (CAMPAIGN.includes(event.type) && !('granted' in event && !event.granted)) yield event;
        } else if (event.type === 'term.seen' && !isDefended('leader.serving', event)) {
          // One event that deposes the leader is enough.
          ends += 1;
          if (ends === 1) yield event;
        } else if (OFFICE.includes(event.type) && !isProgressOfN2(snapshot, event)) {
          if (event.type !== 'quorum.timeout' || isHeard(snapshot.context)) yield event;
        }
      }
    },
  };
}

/** The same leader, which stays in office and never gives up a transfer. So snapshots are also sent during one. */
export function sendingInTransfer(bounds: Bounds): Model<Machine> {
  const model = sending(bounds);
  const endings = ['term.seen', 'quorum.timeout', 'transfer.timeout'];
  return {
    ...model,
    events: (snapshot) => [...model.events(snapshot)].filter(({ type }) => !endings.includes(type)),
  };
}

/** A leader whose learner n2 falls silent during its snapshot. The leader gives the snapshot up, or removes n2. */
export function abandoning(bounds: Bounds): Model<Machine> {
  const input = compacted(['n1', 'n3'], ['n2']);
  const model = sending(bounds, input);
  const all = raftDomain(bounds, [input]);
  return {
    ...model,
    *events(snapshot) {
      const isSending = Boolean(snapshot.context.progress.n2?.snapshot);
      // Only an established leader changes the members, so the snapshot begins after that.
      const isSilent = isSending || snapshot.matches({ leader: 'establishing' });
      for (const event of model.events(snapshot)) {
        if (ENDINGS.includes(event.type) || (isSilent && 'from' in event && event.from === 'n2')) continue;
        // The leader gives up only after several checks, so these are more likely.
        yield* Array(isSending && event.type === 'quorum.timeout' ? 8 : 1).fill(event);
      }
      if (isSending) yield* [...all.events(snapshot)].filter(({ type }) => type === 'change.requested');
    },
  };
}

/** These end a snapshot or a term in other ways. */
const ENDINGS = ['term.seen', 'snapshot.unavailable', 'transfer.requested'];

function isProgressOfN2({ context }: Snapshot, event: Event): boolean {
  if (event.type !== 'append.response' || event.from !== 'n2' || !event.success) return false;
  return event.index > (context.progress.n2?.match ?? 0);
}

const FOLLOWING = ['append.request', 'snapshot.request', 'vote.request'];

/**
 * A node that follows changing leaders, or a cluster of one. Its checkpoints become durable after some time.
 */
export function compacting(bounds: Bounds): Model<Machine> {
  const model = raftDomain(bounds, [compacted(THREE), compacted(['n1'])]);
  return {
    ...model,
    *events(snapshot) {
      yield* often(snapshot, 3);
      yield { type: 'checkpoint.requested' };
      const isAlone = snapshot.context.peers.length === 0;
      const kinds = isAlone ? [...CAMPAIGN, 'log.durable', 'requests.proposed'] : FOLLOWING;
      for (const event of model.events(snapshot)) {
        const isSuccessor = event.type === 'term.seen' && event.by === 'append.request';
        if (kinds.includes(event.type) || (isSuccessor && !isAlone)) yield event;
      }
    },
  };
}

/** A leader during a change of members. Its checkpoints become durable after some time. */
export function changing(bounds: Bounds, inputs: readonly RaftInput[]): Model<Machine> {
  const settings = { checkpointEntries: 2, trailingEntries: 1 };
  const model = raftDomain(
    bounds,
    inputs.map((input) => ({ ...input, settings })),
  );
  return {
    ...model,
    *events(snapshot) {
      const isLeader = snapshot.matches('leader');
      yield* often(snapshot, isLeader ? 3 : 0);
      const kinds = isLeader ? ['log.durable', 'requests.proposed', 'change.requested'] : CAMPAIGN;
      for (const event of model.events(snapshot)) {
        const isRefusal = 'granted' in event && !event.granted;
        if (kinds.includes(event.type) && !isRefusal) yield event;
        // Each of the two steps of a change needs acknowledgements of several followers, so these events are
        // more likely.
        if (isLeader && event.type === 'append.response' && event.success) yield* [event, event, event];
      }
    },
  };
}

/** A single node that requests checkpoints. Its disk sometimes has no space for them. */
export function skipping(bounds: Bounds): Model<Machine> {
  const model = raftDomain(bounds, [compacted(['n1'])]);
  const kinds = [...CAMPAIGN, 'log.durable'];
  return {
    ...model,
    *events(snapshot) {
      yield* often(snapshot, 1);
      yield { type: 'checkpoint.requested' };
      yield { type: 'checkpoint.skipped', index: snapshot.context.snapshots.checkpointing?.index ?? 0 };
      yield { type: 'checkpoint.skipped', index: 99 };
      yield* [...model.events(snapshot)].filter(({ type }) => kinds.includes(type));
    },
  };
}

/** Ends of turns and of checkpoint writes. */
function often({ context }: Snapshot, times: number): Event[] {
  const { checkpointing } = context.snapshots;
  const durable = { type: 'checkpoint.durable', index: checkpointing?.index ?? 0, stateBytes: 256 } as const;
  return Array.from({ length: times }, () => [{ type: 'turn.ended' } as const, durable]).flat();
}
