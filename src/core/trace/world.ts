import type { Json } from '../../../machines/util/json.ts';
import { formatStatePath } from '../util/state-paths.ts';
import type { Edit, FaultRecord, StateValue, StepRecord, TraceRecord, VerdictRecord } from './format.ts';

/** The state of the cluster at one record of a trace: every node, and the state and context of every actor. */
export type TraceWorld = {
  /** The time of the latest record. */
  t: number;
  readonly nodes: Map<string, NodeView>;
  /** Links that are cut now, as source and destination. */
  cut: readonly (readonly [string, string])[];
  /** The definitions of charts that are not ours, by their ids. */
  charts: { readonly [chart: string]: string };
  verdict: Pick<VerdictRecord, 'verdict' | 'text' | 'lostWrites' | 'diagnosis'> | null;
};

export type NodeView = {
  readonly up: boolean;
  /** Why the node is not running, in one sentence; null while it runs. */
  readonly reason: string | null;
  readonly paused: boolean;
  /** The node sends messages, but records no steps: it is not one of our programs. */
  readonly isOpaque?: true;
  /** The context of its raft chart just before its latest crash. */
  readonly crashedRaft?: TracedActor['context'] | undefined;
  /** Its running timers, in a user's protocol. */
  readonly timers?: readonly string[];
  /** Ordered by their latest record, the oldest first. */
  readonly actors: Map<string, TracedActor>;
};

export type TracedActor = {
  readonly chart: string;
  readonly state: StateValue;
  /** The state before the latest event. */
  readonly from: StateValue;
  readonly context: { readonly [field: string]: Json };
  /** What the latest event has changed, in a user's protocol. */
  readonly edits?: readonly Edit[];
  /** The latest event has enabled no transition. */
  readonly ignored?: true;
  /** The type of the latest event, and its time. */
  readonly event: string;
  readonly t: number;
};

/** The most actors that are kept for each node. Those without recent records are removed first. */
const MAX_ACTORS = 200;

export function emptyWorld(nodes: readonly string[]): TraceWorld {
  const world: TraceWorld = { t: 0, nodes: new Map(), cut: [], charts: {}, verdict: null };
  for (const node of nodes) nodeIn(world, node);
  return world;
}

/** A copy that later records do not change. */
export function copyOf(world: TraceWorld): TraceWorld {
  const nodes = new Map(
    [...world.nodes].map(([name, node]) => [name, { ...node, actors: new Map(node.actors) }]),
  );
  return { ...world, nodes };
}

/** Applies one record. */
export function apply(world: TraceWorld, record: TraceRecord): void {
  world.t = record.t;
  switch (record.kind) {
    case 'step':
      return applyStep(world, record);
    case 'fault':
      return applyFault(world, record);
    case 'send':
      if (record.body?.type === 'init_ok' && world.nodes.get(record.from)?.actors.size === 0)
        change(world, record.from, { isOpaque: true });
      return;
    case 'cluster':
      for (const node of record.nodes) nodeIn(world, node);
      return;
    case 'chart':
      world.charts = { ...world.charts, [record.chart]: record.definition };
      return;
    case 'verdict':
      world.verdict = record;
      return;
  }
}

function applyStep(world: TraceWorld, record: StepRecord): void {
  const { actors, up, crashedRaft } = nodeIn(world, record.node);
  const { actor, ended, timers } = record;
  // A process takes a moment to die. Its last steps belong to the incarnation that has crashed, and revive no actor.
  if (!up) {
    if (actor === 'raft')
      change(world, record.node, { crashedRaft: record.context ?? { ...crashedRaft, ...record.changed } });
    return;
  }
  if (timers) change(world, record.node, { timers });
  const known = actors.get(actor);
  actors.delete(actor);
  // Forget an actor that has ended, unless it is the root of a protocol: properties can check its final state.
  if (ended && actor !== 'node') return;
  actors.set(actor, actorAfter(record, known));
  if (actors.size > MAX_ACTORS) forgetOne(actors);
}

/** @param known the actor before the step */
export function actorAfter(record: StepRecord, known: TracedActor | undefined): TracedActor {
  const { chart, state, event, t, context, changed } = record;
  // One message may cause several events, of which the last changes nothing.
  const edits = record.edits ?? (known?.t === t ? known.edits : undefined);
  return {
    chart,
    state,
    from: known?.state ?? state,
    context: context ?? { ...known?.context, ...changed },
    ...(edits && { edits }),
    ...(record.ignored && { ignored: true }),
    event: event.type,
    t,
  };
}

/**
 * Removes one register, session or other actor of which there are many. The main actors of a node have no space or
 * slash in their names, and are kept.
 */
function forgetOne(actors: Map<string, TracedActor>): void {
  for (const name of actors.keys()) {
    if (!/[ /]/.test(name)) continue;
    actors.delete(name);
    return;
  }
}

function applyFault(world: TraceWorld, { fault, nodes = [], cut = [], text }: FaultRecord): void {
  switch (fault) {
    case 'partition':
      world.cut = cut;
      return;
    case 'heal':
      world.cut = [];
      return;
    case 'recovery':
      world.cut = [];
      for (const name of world.nodes.keys()) change(world, name, RUNNING);
      return;
    case 'pause':
    case 'resume':
      for (const name of nodes) change(world, name, { paused: fault === 'pause' });
      return;
    case 'crash':
      for (const name of nodes) {
        const node = nodeIn(world, name);
        const crashedRaft = node.actors.get('raft')?.context ?? node.crashedRaft;
        world.nodes.set(name, { up: false, reason: text, paused: false, crashedRaft, actors: new Map() });
      }
      return;
    case 'restart':
      for (const name of nodes) change(world, name, RUNNING);
      return;
  }
}

const RUNNING = { up: true, reason: null, paused: false } as const;

function change(world: TraceWorld, name: string, patch: Partial<Omit<NodeView, 'actors'>>): void {
  world.nodes.set(name, { ...nodeIn(world, name), ...patch });
}

function nodeIn(world: TraceWorld, name: string): NodeView {
  return world.nodes.getOrInsertComputed(name, () => ({ ...RUNNING, actors: new Map() }));
}

/** A world as JSON: maps become lists of pairs. */
export type WorldJson = {
  readonly t: number;
  readonly nodes: readonly (readonly [
    string,
    Omit<NodeView, 'actors'> & { readonly actors: readonly (readonly [string, TracedActor])[] },
  ])[];
} & Pick<TraceWorld, 'cut' | 'charts' | 'verdict'>;

export function worldToJson({ nodes, ...more }: TraceWorld): WorldJson {
  return { ...more, nodes: [...nodes].map(([name, node]) => [name, { ...node, actors: [...node.actors] }]) };
}

export function worldFromJson({ nodes, ...more }: WorldJson): TraceWorld {
  const entries = nodes.map(([name, node]) => [name, { ...node, actors: new Map(node.actors) }] as const);
  return { ...more, nodes: new Map(entries) };
}

/**
 * The ids of all active states, the outermost first. They begin with the id of the chart: `raft`, `raft.leader`, …
 */
export function activeIds(chart: string, state: StateValue): string[] {
  if (typeof state === 'string')
    return state === '' ? [chart] : [chart, `${chart}.${formatStatePath([state])}`];
  const below = Object.entries(state).map(([key, inner = '']) =>
    activeIds(`${chart}.${formatStatePath([key])}`, inner),
  );
  return [chart, ...below.flat()];
}
