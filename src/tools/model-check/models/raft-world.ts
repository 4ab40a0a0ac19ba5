import type { ExternalEvent } from '../model.ts';
import { complete, invoke, isLinearizable, type ModelOperations } from '../operations.ts';
import type { EntryId, NodeEvent, TurnNote } from './raft-node.ts';

/** What may happen to a Raft cluster in a check, and what its properties remember. */

/** How much may happen in a run. Messages may always be lost, delayed and reordered. */
export type RaftLimits = {
  readonly nodes: number;
  /** With 1, the search begins with a leader that does not know of its successor, and that successor has stopped. */
  readonly deposed: number;
  /** How often a node may start an election. A follower may lose its leader at any time. */
  readonly timeouts: number;
  /** How often a leader sends heartbeats, or checks its quorum. */
  readonly heartbeats: number;
  readonly writes: number;
  readonly reads: number;
  /** How often a node crashes and restarts with what is on its disk. */
  readonly crashes: number;
  /** How often the last node restarts with an empty disk. */
  readonly 'lost-disks': number;
  /** How many of the last nodes may discard their log and their state once, to make room for a snapshot. */
  readonly discards: number;
  /** How often an operator removes voters. */
  readonly changes: number;
  /** How often an operator adds a removed node as a learner, or promotes a learner. */
  readonly additions: number;
  /** How often a node compacts its log. */
  readonly checkpoints: number;
  /** How often an operator transfers the leadership. */
  readonly transfers: number;
};

/** Nothing happens to a cluster of three nodes. */
export const NO_EVENTS: RaftLimits = {
  nodes: 3,
  deposed: 0,
  timeouts: 0,
  heartbeats: 0,
  writes: 0,
  reads: 0,
  crashes: 0,
  'lost-disks': 0,
  discards: 0,
  changes: 0,
  additions: 0,
  checkpoints: 0,
  transfers: 0,
};

/** What the properties need to remember, and what may still happen. */
export type RaftWorld = {
  readonly left: Omit<RaftLimits, 'nodes' | 'deposed' | 'discards'>;
  /** The leader of each term. */
  readonly leaders: { readonly [term: number]: string };
  /** The committed log. An entry may be committed in a later term than its own. */
  readonly committed: readonly { readonly mark: EntryId; readonly inTerm: number }[];
  readonly operations: ModelOperations;
  /** For each read in order, how many entries were committed when it began; 0 once it has completed. */
  readonly readIndexes: readonly number[];
  /** The property that was broken. */
  readonly broken: string | null;
};

export const ELECTION_SAFETY = 'Election Safety: a term has at most one leader';
export const STATE_MACHINE_SAFETY = 'State Machine Safety: no two nodes apply different entries at one index';
export const LINEARIZABILITY = 'the clients’ history is linearizable';
export const READ_INDEX = 'ReadIndex: a read sees every entry that was committed when it began';

/** A client begins its next write or read at the node `to`. */
export function beginOperation(
  world: RaftWorld,
  type: 'write' | 'read',
  to: string,
): ExternalEvent<NodeEvent, RaftWorld> {
  const number = world.operations.filter(({ kind }) => kind === type).length + 1;
  const operations = invoke(world.operations, type, number);
  const readIndexes = type === 'read' ? [...world.readIndexes, world.committed.length] : world.readIndexes;
  return { to, event: { type, number }, shared: { ...world, operations, readIndexes } };
}

export function externalEventsOf(
  nodes: readonly string[],
  world: RaftWorld,
): readonly ExternalEvent<NodeEvent, RaftWorld>[] {
  const { left } = world;
  const events: ExternalEvent<NodeEvent, RaftWorld>[] = [];
  const spend = (limit: keyof typeof left) => ({ ...world, left: { ...left, [limit]: left[limit] - 1 } });
  for (const to of nodes) {
    const offer = (limit: keyof typeof left, event: NodeEvent) => {
      if (left[limit] > 0) events.push({ to, event, shared: spend(limit) });
    };
    offer('timeouts', { type: 'campaign' });
    offer('heartbeats', { type: 'heartbeat.timeout' });
    offer('heartbeats', { type: 'quorum.timeout' });
    offer('checkpoints', { type: 'checkpoint.requested' });
    offer('crashes', { type: 'crash' });
    if (to === nodes.at(-1)) offer('lost-disks', { type: 'lose-disk' });
    if (left.writes > 0) events.push(beginOperation(spend('writes'), 'write', to));
    if (left.reads > 0) events.push(beginOperation(spend('reads'), 'read', to));
    const others = nodes.filter((other) => other !== to);
    for (const other of others) offer('transfers', { type: 'transfer', to: other });
    for (const other of others) offer('additions', { type: 'add', nodes: [other] });
    for (const node of nodes) offer('changes', { type: 'remove', nodes: [node] });
    offer('changes', { type: 'remove', nodes: others });
  }
  return events;
}

export function record(world: RaftWorld, id: string, { leads, applied, written, read }: TurnNote): RaftWorld {
  let { leaders, committed, operations, readIndexes, broken } = world;
  if (leads !== null) {
    if (Object.hasOwn(leaders, leads) && leaders[leads] !== id) broken ??= ELECTION_SAFETY;
    leaders = { ...leaders, [leads]: id };
  }
  if (applied !== null) {
    const { term, marks } = applied;
    const isSame = marks.every((mark, i) => String(committed[i]?.mark ?? mark) === String(mark));
    if (!isSame) broken ??= STATE_MACHINE_SAFETY;
    committed = [...committed, ...marks.slice(committed.length).map((mark) => ({ mark, inTerm: term }))];
  }
  for (const number of written) operations = complete(operations, 'write', number, null);
  for (const { number, value } of read) operations = complete(operations, 'read', number, value);
  if (operations !== world.operations && !isLinearizable(operations)) broken ??= LINEARIZABILITY;
  for (const { number, index } of read) {
    if (index < readIndexes[number - 1]!) broken ??= READ_INDEX;
    readIndexes = readIndexes.with(number - 1, 0);
  }
  return { left: world.left, leaders, committed, operations, readIndexes, broken };
}
