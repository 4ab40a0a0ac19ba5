import type { SnapshotFrom } from 'xstate';
import type { RywReadEffect, RywReadEvent } from '../../../../machines/session/ryw-read.machine.ts';
import { rywReadMachine } from '../../../../machines/session/ryw-read.machine.ts';
import { sessionMachine } from '../../../../machines/session/session.machine.ts';
import { nameNodes } from '../../../core/maelstrom/protocol/roles.ts';
import { stateText } from '../../../core/runtime/plain-data.ts';
import { createStepper } from '../../../core/runtime/step.ts';
import {
  createOutcome,
  type EventOutcome,
  type ExternalEvent,
  type Model,
  type Sent,
  symmetries,
} from '../model.ts';

/**
 * A model of one client that writes and reads at any node. A read carries the client's token, or relies on the session
 * that the node remembers. The leader, n1, never changes, and commits at once; entries reach the followers in any
 * order, and are applied in log order.
 */

export type SessionLimits = {
  readonly nodes: number;
  readonly writes: number;
  readonly reads: number;
  /** How often a follower restarts without its memory. */
  readonly crashes: number;
};

type Node = {
  /** The log up to here is applied. The value of the register after entry i is i. */
  readonly applied: number;
  /** What the node remembers of the client; null for nothing. */
  readonly session: SnapshotFrom<typeof sessionMachine> | null;
  readonly read: SnapshotFrom<typeof rywReadMachine> | null;
  /** The number of that read. */
  readonly reading: number;
  readonly hasRestarted: boolean;
};

type Event =
  | { readonly type: 'crash' | 'wait.timeout' }
  | { readonly type: 'entry'; readonly index: number }
  /** `number` says which operation of the client it is. */
  | { readonly type: 'write'; readonly number: number }
  | { readonly type: 'forward.write' | 'forward.read'; readonly number: number; readonly by: string }
  | { readonly type: 'written' | 'value'; readonly number: number; readonly index: number }
  /** `token` is null if the node has to remember it. */
  | { readonly type: 'read'; readonly number: number; readonly token: number | null };

export type SessionWorld = Omit<SessionLimits, 'nodes'> & {
  /** The operation that the client waits for, and the least index that its response may have; null for none. */
  readonly open: { readonly number: number; readonly at: string; readonly least: number } | null;
  /** How many operations the client has begun. */
  readonly begun: number;
  /** The latest index that each node has shown to the client. */
  readonly shown: { readonly [node: string]: number };
  readonly isStale: boolean;
  readonly hasRead: boolean;
};
type Note = { readonly number: number; readonly index: number; readonly isRead: boolean };

const LEADER = 'n1';
const NEW_NODE: Node = { applied: 0, session: null, read: null, reading: 0, hasRestarted: false };

/** @param machine another version of the chart, for tests that plant a bug */
export function sessionModel(
  { nodes: count, ...limits }: SessionLimits,
  machine = rywReadMachine,
): Model<Node, Event, SessionWorld> {
  const nodes = nameNodes(count);
  return {
    actors: nodes,
    symmetries: symmetries([nodes.slice(1)]),
    shared: { ...limits, open: null, begun: 0, shown: {}, isStale: false, hasRead: false },
    start: () => createOutcome(NEW_NODE),
    step: createStep(nodes, machine),
    timeouts: (_id, { read }) => (read?.matches('waitingForApply') ? [{ type: 'wait.timeout' }] : []),
    externalEvents: (world) => externalEventsOf(nodes, world),
    record(world, id, note) {
      const { number, index, isRead } = note as Note;
      const { open, shown } = world;
      if (open?.number !== number) return world;
      return {
        ...world,
        open: null,
        shown: { ...shown, [id]: Math.max(shown[id] ?? 0, index) },
        isStale: world.isStale || index < open.least,
        hasRead: world.hasRead || isRead,
      };
    },
    view: ({ applied, session, read, reading, hasRestarted }) => [
      applied,
      read === null ? 0 : reading,
      session?.context,
      read?.value,
      read?.context,
      hasRestarted,
    ],
    show: ({ applied, read }) =>
      `applied ${applied}${read === null ? '' : `, read ${stateText(read.value)}`}`,
    // A client's operation and its response arrive once; entries of the log may be repeated.
    isRepeatable: ({ type }) => type === 'entry',
    properties: [
      {
        kind: 'always',
        name: 'a client reads its writes, and never an older state than before',
        holds: ({ shared }) => !shared.isStale,
        witness: {
          name: 'a read at a node that lacks what the client has seen',
          holds: ({ actors, shared: { open } }) => open !== null && actors[open.at]!.applied < open.least,
        },
      },
      { kind: 'sometimes', name: 'a read is served', holds: ({ shared }) => shared.hasRead },
    ],
  };
}

/** The steps of a node that run the charts of a session and of a read. */
function createChartSteps(machine: typeof rywReadMachine) {
  const [reads, sessions] = [createStepper(machine), createStepper(sessionMachine)];

  /** The response to the client, which the node remembers. */
  const respondToClient = (
    node: Node,
    number: number,
    index: number,
    isRead: boolean,
  ): EventOutcome<Node, Event> => {
    const session = sessions.step(node.session ?? sessions.start(undefined).snapshot, {
      type: 'index.shown',
      index,
    }).snapshot;
    return createOutcome({ ...node, session }, [], { number, index, isRead } satisfies Note);
  };

  const stepRead = (
    id: string,
    node: Node,
    before: NonNullable<Node['read']>,
    event: RywReadEvent,
  ): EventOutcome<Node, Event> => {
    const { snapshot, effects } = reads.step(before, event);
    const read = snapshot.status === 'active' ? snapshot : null;
    const final = effects.find(({ type }: RywReadEffect) => type === 'serve' || type === 'respond');
    const sent: Sent<Event>[] = effects.some(({ type }) => type === 'redirect')
      ? [{ to: LEADER, event: { type: 'forward.read', number: node.reading, by: id } }]
      : [];
    if (final === undefined) return createOutcome({ ...node, read }, sent);
    const outcome = final.type === 'respond' ? final.outcome : null;
    const index = outcome?.type === 'ryw_read_ok' ? outcome.index : node.applied;
    return respondToClient({ ...node, read }, node.reading, index, true);
  };

  const beginRead = (
    id: string,
    node: Node,
    event: Extract<Event, { type: 'read' }>,
  ): EventOutcome<Node, Event> => {
    const { applied, session } = node;
    const token = event.token ?? session?.context.lastSeenIndex ?? 0;
    const remembers = event.token !== null || !node.hasRestarted || session !== null;
    const { snapshot } = reads.start({
      id,
      key: 'x',
      token,
      preferFollower: true,
      sinceMs: 0,
      waitMs: 1,
      appliedIndex: applied,
      leads: id === LEADER,
    });
    const reading = { ...node, reading: event.number };
    const begun = reads.at(snapshot, { ...snapshot.context, remembers });
    return stepRead(id, reading, begun, { type: 'read.began' });
  };

  return { respondToClient, stepRead, beginRead };
}

/** What a node does on each event. */
function createStep(
  nodes: readonly string[],
  machine: typeof rywReadMachine,
): Model<Node, Event, SessionWorld>['step'] {
  const { respondToClient, stepRead, beginRead } = createChartSteps(machine);
  return (id, node, event) => {
    const { applied, read } = node;
    const send = (to: string, message: Event) => [createOutcome(node, [{ to, event: message }])];
    switch (event.type) {
      case 'write':
        return send(LEADER, { type: 'forward.write', number: event.number, by: id });
      case 'forward.write': {
        const index = applied + 1;
        const entries = nodes.slice(1).map((to) => ({ to, event: { type: 'entry', index } as const }));
        const written = { to: event.by, event: { type: 'written', number: event.number, index } as const };
        return [createOutcome<Node, Event>({ ...node, applied: index }, [...entries, written])];
      }
      case 'written':
        return [respondToClient(node, event.number, event.index, false)];
      case 'entry': {
        if (event.index !== applied + 1) return [];
        const after = { ...node, applied: event.index };
        if (read === null) return [createOutcome(after)];
        return [stepRead(id, after, read, { type: 'applied', index: event.index, nowMs: 0 })];
      }
      case 'read':
        return [beginRead(id, node, event)];
      case 'forward.read':
        return send(event.by, { type: 'value', number: event.number, index: applied });
      case 'value': {
        if (read === null || event.number !== node.reading) return [];
        const outcome = { type: 'read_ok', value: event.index } as const;
        return [
          stepRead(id, node, read, {
            type: 'leader.responded',
            outcome,
            index: event.index,
            servedBy: LEADER,
            nowMs: 0,
          }),
        ];
      }
      case 'wait.timeout':
        return read === null ? [] : [stepRead(id, node, read, { type: 'wait.timeout' })];
      case 'crash':
        return id === LEADER ? [] : [createOutcome({ ...NEW_NODE, hasRestarted: true })];
    }
  };
}

/** The client begins its next operation when it has the response to the last one, or when the node that it asked has crashed. */
function externalEventsOf(
  nodes: readonly string[],
  world: SessionWorld,
): readonly ExternalEvent<Event, SessionWorld>[] {
  const { writes, reads, crashes, open, begun, shown } = world;
  const seen = Math.max(0, ...Object.values(shown));
  const number = begun + 1;
  const found: ExternalEvent<Event, SessionWorld>[] = [];
  for (const to of nodes) {
    if (crashes > 0) {
      const left = open?.at === to ? null : open;
      found.push({ to, event: { type: 'crash' }, shared: { ...world, crashes: crashes - 1, open: left } });
    }
    if (open !== null) continue;
    const after = (least: number) => ({ ...world, begun: number, open: { number, at: to, least } });
    if (writes > 0) {
      found.push({ to, event: { type: 'write', number }, shared: { ...after(0), writes: writes - 1 } });
    }
    for (const token of reads > 0 ? [seen, null] : []) {
      const shared = { ...after(token ?? shown[to] ?? 0), reads: reads - 1 };
      found.push({ to, event: { type: 'read', number, token }, shared });
    }
  }
  return found;
}
