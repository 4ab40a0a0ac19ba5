import type { SnapshotFrom } from 'xstate';
import type { RaftContext, RestoredState } from '../../../../machines/raft/context.ts';
import type { RaftEvent } from '../../../../machines/raft/events.ts';
import { entryAt, type Log, lastIndex, termAt } from '../../../../machines/raft/log.ts';
import type { raftMachine } from '../../../../machines/raft/raft.machine.ts';
import type { ExternalEvent, Property } from '../model.ts';
import { complete, invoke, isLinearizable, type Operations } from '../operations.ts';

/** What may happen to a Raft cluster in a check, what its properties remember, and the properties. */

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
  /** How often an operator removes voters. */
  readonly changes: number;
};

/** A node: its chart, and what is on its disk. */
export type RaftNode = {
  readonly snapshot: SnapshotFrom<typeof raftMachine>;
  readonly disk: Disk;
  /** The number of this incarnation: 1 for the first. */
  readonly incarnation: number;
  /** How often this node may still lose its disk. Until then, its term can decrease. */
  readonly lossesLeft: number;
};

export type Disk = Pick<RestoredState, 'term' | 'votedFor' | 'recovering' | 'entries'>;

/** Events that the chart does not have. */
type Outside =
  | { readonly type: 'campaign' | 'crash' | 'lose-disk' | 'synced' }
  | { readonly type: 'write' | 'read'; readonly number: number }
  | { readonly type: 'remove'; readonly nodes: readonly string[] };
export type NodeEvent = (RaftEvent | Outside) & {
  /** The answers to this message are under way already. */
  readonly isAnswered?: true;
};

/** What the properties need to remember, and what may still happen. */
export type RaftWorld = {
  readonly left: Omit<RaftLimits, 'nodes' | 'deposed'>;
  /** The leader of each term. */
  readonly leaders: { readonly [term: number]: string };
  /** The committed log: the term and the number of each entry. */
  readonly committed: readonly Mark[];
  readonly operations: Operations;
  /** For each read in order, how many entries were committed when it began; 0 once it is answered. */
  readonly readIndexes: readonly number[];
  /** The property that was broken. */
  readonly broken: string | null;
};

export type Mark = readonly [term: number, number: number];

/** What happened in one turn of a node. */
export type Note = {
  readonly leads: number | null;
  readonly applied: { readonly from: number; readonly marks: readonly Mark[] } | null;
  readonly written: readonly number[];
  readonly read: readonly {
    readonly number: number;
    readonly value: number | null;
    readonly index: number;
  }[];
};

const ELECTION_SAFETY = 'Election Safety: a term has at most one leader';
const STATE_MACHINE_SAFETY = 'State Machine Safety: no two nodes apply different entries at one index';
const LINEARIZABILITY = 'the clients’ history is linearizable';
const READ_INDEX = 'ReadIndex: a read sees every entry that was committed when it began';

export function propertiesOf({ writes, reads }: RaftLimits): readonly Property<RaftNode, RaftWorld>[] {
  const unbroken = [ELECTION_SAFETY, STATE_MACHINE_SAFETY, LINEARIZABILITY, READ_INDEX].map((name) => ({
    kind: 'always' as const,
    name,
    holds: ({ shared }: { readonly shared: RaftWorld }) => shared.broken !== name,
  }));
  const answers = [writes > 0 ? 'write' : null, reads > 0 ? 'read' : null].filter((kind) => kind !== null);
  return [
    ...unbroken,
    {
      kind: 'always',
      name: 'Log Matching: equal index and term mean equal logs up to there',
      holds: ({ actors }) => {
        const logs = Object.values(actors).map(({ snapshot }) => snapshot.context.log);
        return logs.every((log, i) => logs.slice(i + 1).every((other) => matches(log, other)));
      },
    },
    {
      kind: 'always',
      name: 'Leader Completeness: a leader has every entry that was committed in an earlier term',
      holds: ({ actors, shared: { committed } }) =>
        Object.values(actors).every(
          ({ snapshot }) => !snapshot.matches('leader') || hasAll(snapshot.context, committed),
        ),
    },
    {
      kind: 'sometimes',
      name: 'a node leads',
      holds: ({ shared }) => Object.keys(shared.leaders).length > 0,
    },
    ...answers.map((kind) => ({
      kind: 'sometimes' as const,
      name: `a ${kind} is answered`,
      holds: ({ shared }: { readonly shared: RaftWorld }) =>
        shared.operations.some((one) => one.kind === kind && one.until !== null),
    })),
  ];
}

export function externalEventsOf(
  nodes: readonly string[],
  world: RaftWorld,
): readonly ExternalEvent<NodeEvent, RaftWorld>[] {
  const { left, operations } = world;
  const found: ExternalEvent<NodeEvent, RaftWorld>[] = [];
  const offer = (
    what: keyof typeof left,
    events: (node: string) => readonly NodeEvent[],
    shared: Partial<RaftWorld> = {},
  ) => {
    if (left[what] === 0) return;
    const after = { ...world, left: { ...left, [what]: left[what] - 1 }, ...shared };
    for (const to of nodes) for (const event of events(to)) found.push({ to, event, shared: after });
  };
  const next = (kind: 'write' | 'read') => operations.filter((one) => one.kind === kind).length + 1;
  offer('timeouts', () => [{ type: 'campaign' }]);
  offer('heartbeats', () => [{ type: 'heartbeat.timeout' }, { type: 'quorum.timeout' }]);
  offer('crashes', () => [{ type: 'crash' }]);
  offer('lost-disks', (node) => (node === nodes.at(-1) ? [{ type: 'lose-disk' }] : []));
  offer('writes', () => [{ type: 'write', number: next('write') }], {
    operations: invoke(operations, 'write', next('write')),
  });
  offer('reads', () => [{ type: 'read', number: next('read') }], {
    operations: invoke(operations, 'read', next('read')),
    readIndexes: [...world.readIndexes, world.committed.length],
  });
  offer('changes', (node) => {
    const others = nodes.filter((other) => other !== node);
    return [...others.map((other) => [other]), others].map((removed) => ({ type: 'remove', nodes: removed }));
  });
  return found;
}

export function record(world: RaftWorld, id: string, { leads, applied, written, read }: Note): RaftWorld {
  let { leaders, committed, operations, readIndexes, broken } = world;
  if (leads !== null) {
    if (Object.hasOwn(leaders, leads) && leaders[leads] !== id) broken ??= ELECTION_SAFETY;
    leaders = { ...leaders, [leads]: id };
  }
  if (applied !== null) {
    const { from, marks } = applied;
    const isSame = marks.every((mark, i) => String(committed[from - 1 + i] ?? mark) === String(mark));
    if (!isSame || from - 1 > committed.length) broken ??= STATE_MACHINE_SAFETY;
    if (from - 1 + marks.length > committed.length) committed = [...committed.slice(0, from - 1), ...marks];
  }
  for (const number of written) operations = complete(operations, 'write', number, null);
  for (const { number, value } of read) operations = complete(operations, 'read', number, value);
  if (operations !== world.operations && !isLinearizable(operations)) broken ??= LINEARIZABILITY;
  for (const { number, index } of read) {
    if (index < (readIndexes[number - 1] as number)) broken ??= READ_INDEX;
    readIndexes = readIndexes.with(number - 1, 0);
  }
  return { left: world.left, leaders, committed, operations, readIndexes, broken };
}

/** Whether the logs are equal up to the last entry that has the same index and term in both. */
function matches(log: Log, other: Log): boolean {
  let isEqual = false;
  for (let index = Math.min(lastIndex(log), lastIndex(other)); index > 0; index -= 1) {
    const same = termAt(log, index) === termAt(other, index);
    if (same && entryAt(log, index).number !== entryAt(other, index).number) return false;
    if (isEqual && !same) return false;
    isEqual ||= same;
  }
  return true;
}

function hasAll({ log, term }: RaftContext, committed: readonly Mark[]): boolean {
  return committed.every(([of, number], i) => {
    if (of > term) return true;
    return i < lastIndex(log) && termAt(log, i + 1) === of && entryAt(log, i + 1).number === number;
  });
}
