import type { SnapshotFrom } from 'xstate';
import type { Entry, Origin } from '../../../../machines/raft/events.ts';
import type { RequestEvent, Submission } from '../../../../machines/requests/events.ts';
import { requestMachine } from '../../../../machines/requests/request.machine.ts';
import { Origins } from '../../../../src/core/replica/raft/origins.ts';
import { stateText } from '../../../../src/core/runtime/plain-data.ts';
import { createStepper } from '../../../../src/core/runtime/step.ts';
import type {
  EventOutcome,
  ExternalEvent,
  Model,
  Property,
  Sent,
  Witness,
} from '../../../../src/tools/model-check/model.ts';
import { symmetries } from '../../../../src/tools/model-check/model.ts';

/**
 * A model of how each write is applied once. It has the `request` charts of the nodes that receive them, and the check
 * for copies when entries are applied. One actor, `log`, stands for the cluster: it appends what the leader gets, and a
 * new leader may truncate what is not committed.
 */

export type RequestLimits = {
  /** The nodes that receive requests. */
  readonly nodes: number;
  readonly writes: number;
  /** How often another node becomes the leader. */
  readonly elections: number;
};

type Chart = SnapshotFrom<typeof requestMachine>;
type Receiver = { readonly term: number; readonly charts: readonly Chart[] };
type Log = {
  readonly term: number;
  readonly entries: readonly Pick<Entry, 'origin' | 'number'>[];
  /** How many entries are applied. */
  readonly applied: number;
  readonly origins: readonly (readonly [node: string, requests: Parameters<Origins['restore']>[1]])[];
};
type Local = Receiver | Log;

type Event =
  | { readonly type: 'submit' | 'elect' | 'leader'; readonly term: number }
  | { readonly type: 'forward'; readonly term: number; readonly origin: Origin; readonly number: number }
  | { readonly type: 'applied'; readonly number: number; readonly index: number }
  | { readonly type: 'commit' }
  | { readonly type: 'deadline'; readonly number: number };

type Write = { readonly applied: number; readonly outcome: RequestOutcome };
type RequestOutcome = 'open' | 'responded' | 'refused' | 'unknown';
export type RequestWorld = {
  readonly writes: number;
  readonly elections: number;
  /** For each write of each node: how often it was applied, and what the client knows. */
  readonly outcomes: { readonly [node: string]: readonly Write[] };
};
type Note = { readonly node: string; readonly number: number; readonly is: RequestOutcome | 'applied' };

const LOG = 'log';

/** @param machine another version of the chart, for tests that plant a bug */
export function requestsModel(
  limits: RequestLimits,
  machine = requestMachine,
): Model<Local, Event, RequestWorld> {
  const nodes = Array.from({ length: limits.nodes }, (_, i) => `n${i + 1}`);
  const stepper = createStepper(machine);

  /** Passes an event to some charts of a node, and carries out their effects. */
  function stepCharts(
    id: string,
    { term, charts }: Receiver,
    event: RequestEvent,
    isFor: (chart: Chart) => boolean,
  ): EventOutcome<Local, Event> {
    const sent: Sent<Event>[] = [];
    let note: Note | null = null;
    const floor = charts.find(({ status }) => status === 'active')?.context.first ?? charts.length + 1;
    const after = charts.map((chart) => {
      if (chart.status !== 'active' || !isFor(chart)) return chart;
      const { snapshot, effects } = stepper.step(chart, event);
      const number = snapshot.context.first;
      for (const effect of effects) {
        const origin = { node: id, incarnation: 1, floor };
        if (effect.type === 'forward')
          sent.push({ to: LOG, event: { type: 'forward', term, origin, number } });
        if (effect.type === 'respond') note = { node: id, number, is: outcomeOf(snapshot.value) };
      }
      return snapshot;
    });
    return { local: { term, charts: after }, sent, note };
  }

  return {
    actors: [LOG, ...nodes],
    symmetries: symmetries([nodes]),
    shared: { writes: limits.writes, elections: limits.elections, outcomes: {} },
    start: (id) => ({
      local: id === LOG ? { term: 0, entries: [], applied: 0, origins: [] } : { term: 0, charts: [] },
      sent: [],
      note: null,
    }),
    step(id, local, event) {
      if (id === LOG) return stepLog(nodes, local as Log, event);
      const node = local as Receiver;
      const due = { type: 'forward.due', nowMs: 0 } as const;
      switch (event.type) {
        case 'submit': {
          const number = node.charts.length + 1;
          const write: Submission = {
            client: 'c',
            msgId: number,
            op: { type: 'write', key: 'x', value: 1 },
            kind: 'command',
            bytes: 1,
            reader: null,
            sinceMs: 0,
            minIndex: 0,
          };
          const { snapshot } = stepper.start({ first: number, requests: [write] });
          const withRequest = { ...node, charts: [...node.charts, snapshot] };
          const note: Note = { node: id, number, is: 'open' };
          if (node.term === 0) return [{ local: withRequest, sent: [], note }];
          return [{ ...stepCharts(id, withRequest, due, (chart) => chart === snapshot), note }];
        }
        case 'leader':
          return event.term <= node.term
            ? []
            : [stepCharts(id, { ...node, term: event.term }, due, () => true)];
        case 'applied': {
          const { number, index } = event;
          const outcomes = [{ number, index, outcome: { type: 'write_ok' } }] as const;
          return [
            stepCharts(
              id,
              node,
              { type: 'outcomes.received', outcomes, servedBy: LOG },
              ({ context }) => context.first === number,
            ),
          ];
        }
        case 'deadline':
          return [
            stepCharts(
              id,
              node,
              { type: 'deadline.passed', text: 'no response' },
              ({ context }) => context.first === event.number,
            ),
          ];
        default:
          return [];
      }
    },
    timeouts: (id, local) => {
      if (id === LOG)
        return (local as Log).applied < (local as Log).entries.length ? [{ type: 'commit' }] : [];
      const open = (local as Receiver).charts.filter(({ status }) => status === 'active');
      return open.map(({ context }) => ({ type: 'deadline', number: context.first }));
    },
    externalEvents: (world) => externalEventsOf(nodes, world),
    record: (world, _id, note) => record(world, note as Note),
    view: (local) =>
      'charts' in local
        ? [local.term, local.charts.map(({ value, context }) => [value, context.forwardedMs])]
        : { ...local, origins: new Set(local.origins) },
    show: (local) =>
      'charts' in local
        ? local.charts.map(({ value }, i) => `write ${i + 1} ${stateText(value)}`).join(', ') || 'no requests'
        : `term ${local.term}, log ${local.entries.length}, applied ${local.applied}`,
    isRepeatable: () => true,
    properties: PROPERTIES,
  };
}

const PROPERTIES: readonly Property<Local, RequestWorld, Event>[] = [
  everyWrite('a write is applied at most once', ({ applied }) => applied <= 1, {
    name: 'a log with two copies of a write',
    holds: ({ actors }) => {
      const { entries } = actors[LOG] as Log;
      return new Set(entries.map(({ origin, number }) => `${origin?.node} ${number}`)).size < entries.length;
    },
  }),
  everyWrite(
    'a write that was refused is never applied',
    ({ applied, outcome }) => outcome !== 'refused' || applied === 0,
    someWrite(
      'a write that is applied, but misses its deadline',
      ({ applied, outcome }) => outcome === 'unknown' && applied > 0,
    ),
  ),
  everyWrite(
    'a write that was acknowledged is applied',
    ({ applied, outcome }) => outcome !== 'responded' || applied === 1,
    someWrite('an acknowledged write', ({ outcome }) => outcome === 'responded'),
  ),
  {
    kind: 'sometimes',
    name: 'a write is acknowledged',
    holds: ({ shared }) => writesOf(shared).some(({ outcome }) => outcome === 'responded'),
  },
];

function everyWrite(
  name: string,
  holds: (write: Write) => boolean,
  witness: Witness<Local, RequestWorld, Event>,
): Property<Local, RequestWorld, Event> {
  return { kind: 'always', name, holds: ({ shared }) => writesOf(shared).every(holds), witness };
}

function someWrite(name: string, holds: (write: Write) => boolean): Witness<Local, RequestWorld, Event> {
  return { name, holds: ({ shared }) => writesOf(shared).some(holds) };
}

function outcomeOf(state: Chart['value']): RequestOutcome {
  return state === 'responded' || state === 'refused' || state === 'unknown' ? state : 'open';
}

function stepLog(nodes: readonly string[], log: Log, event: Event): readonly EventOutcome<Local, Event>[] {
  const { term, entries, applied } = log;
  if (event.type === 'forward') {
    if (event.term !== term) return [];
    const { origin, number } = event;
    const copies = entries.filter((entry) => entry.number === number && entry.origin?.node === origin.node);
    // A leader finds copies in its log, but not those that were applied and truncated long ago.
    if (copies.length > 1 || entries.slice(applied).some((entry) => copies.includes(entry))) return [];
    return [{ local: { ...log, entries: [...entries, { origin, number }] }, sent: [], note: null }];
  }
  if (event.type === 'commit') {
    const { origin, number } = entries[applied]!;
    const { node } = origin!;
    const origins = new Origins();
    for (const [name, requests] of log.origins) origins.restore(name, requests);
    const isNew = origins.admit(origin!, number);
    const changed = new Map([...log.origins, ...origins.takeChanges()]);
    const local = { ...log, applied: applied + 1, origins: [...changed] };
    if (!isNew) return [{ local, sent: [], note: null }];
    const note: Note = { node, number, is: 'applied' };
    return [{ local, sent: [{ to: node, event: { type: 'applied', number, index: applied + 1 } }], note }];
  }
  if (event.type !== 'elect') return [];
  const sent = nodes.map((to) => ({ to, event: { type: 'leader', term: term + 1 } as const }));
  // The new leader may lack any entries that are not committed.
  return Array.from({ length: entries.length - applied + 1 }, (_, lost) => ({
    local: { ...log, term: term + 1, entries: entries.slice(0, entries.length - lost) },
    sent,
    note: null,
  }));
}

function externalEventsOf(
  nodes: readonly string[],
  world: RequestWorld,
): readonly ExternalEvent<Event, RequestWorld>[] {
  const { writes, elections } = world;
  return [
    ...(writes === 0
      ? []
      : nodes.map((to) => ({
          to,
          event: { type: 'submit', term: 0 } as const,
          shared: { ...world, writes: writes - 1 },
        }))),
    ...(elections === 0
      ? []
      : [
          {
            to: LOG,
            event: { type: 'elect', term: 0 } as const,
            shared: { ...world, elections: elections - 1 },
          },
        ]),
  ];
}

function record(world: RequestWorld, { node, number, is }: Note): RequestWorld {
  const writes = [...(world.outcomes[node] ?? [])];
  const write = writes[number - 1] ?? { applied: 0, outcome: 'open' };
  writes[number - 1] =
    is === 'applied' ? { ...write, applied: write.applied + 1 } : { ...write, outcome: is };
  return { ...world, outcomes: { ...world.outcomes, [node]: writes } };
}

function writesOf({ outcomes }: RequestWorld): readonly Write[] {
  return Object.values(outcomes).flat();
}
