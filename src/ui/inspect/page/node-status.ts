import { greatest } from 'd3-array';
import { SERVICE_NAMES } from '../../../trace/format.ts';
import { type ActorView, activeIds, type NodeView, type World } from '../../../trace/world.ts';

/** The state of a node at one moment, for pictures, cards and the headline. */
export type NodeStatus = {
  readonly name: string;
  readonly role: Role;
  /** The role in words. */
  readonly text: string;
  /** The current term of the node; null for nodes without elections. */
  readonly term: number | null;
  /** Whether all messages to and from the node are dropped. */
  readonly isCutOff: boolean;
};

export type Role =
  | 'leader'
  /** A leader that has not learned yet that another node leads a later term. */
  | 'old-leader'
  | 'candidate'
  | 'follower'
  | 'down'
  | 'paused'
  | 'starting'
  /** A node without elections, as in the conflict store. */
  | 'other';

export function statusesOf(world: World, nodes: readonly string[]): NodeStatus[] {
  const leader = leaderIn(world);
  return nodes.map((name) => {
    if (SERVICE_NAMES.includes(name))
      return { name, role: 'other', text: 'service', term: null, isCutOff: false };
    const node = world.nodes.get(name);
    const role = roleOf(node, termOf(node) === termOf(world.nodes.get(leader ?? name)));
    const text = role === 'other' ? 'running' : role.replace('-', ' ');
    return { name, role, text, term: termOf(node), isCutOff: isCutOff(world, name) };
  });
}

/** @param leads whether no other node leads a later term */
export function roleOf(node: NodeView | undefined, leads: boolean): Role {
  if (node?.up === false) return 'down';
  if (node?.paused === true) return 'paused';
  if (node === undefined || (node.actors.size === 0 && !node.isOpaque)) return 'starting';
  const raft = node.actors.get('raft');
  if (raft === undefined) return 'other';
  const state = activeIds(raft.chart, raft.state)[1]?.split('.').at(-1);
  if (state === 'leader') return leads ? 'leader' : 'old-leader';
  return state === 'candidate' ? 'candidate' : 'follower';
}

/** The leader with the highest term. A paused leader counts, too. */
export function leaderIn(world: World): string | null {
  const leaders = [...world.nodes].filter(([, { actors }]) => {
    const raft = actors.get('raft');
    return raft !== undefined && activeIds(raft.chart, raft.state).includes('raft.leader');
  });
  leaders.sort(([, a], [, b]) => (termOf(b) ?? 0) - (termOf(a) ?? 0));
  return leaders[0]?.[0] ?? null;
}

export function termOf(node: NodeView | undefined): number | null {
  const term = node?.actors.get('raft')?.context.term;
  return typeof term === 'number' ? term : null;
}

function isCutOff(world: World, name: string): boolean {
  const others = [...world.nodes.keys()].filter((other) => other !== name);
  return others.length > 0 && others.every((other) => isCut(world, name, other) && isCut(world, other, name));
}

/** Whether a partition drops the messages from one node to another. */
export function isCut({ cut }: World, from: string, to: string): boolean {
  return cut.some(([a, b]) => a === from && b === to);
}

/** Whether a chart is one of the user's machines, as `src/actors/owner/owner.ts` names them. */
export function isDurable(chart: string): boolean {
  return chart.endsWith(' actor');
}

/** The name of the durable actor that has taken the latest step at this node. */
export function latestDurableOf(node: NodeView | undefined): string | undefined {
  const durable = [...(node?.actors ?? [])].filter(([, { chart }]) => isDurable(chart));
  return greatest(durable, ([, { t }]) => t)?.[0];
}

/** The actor that exchanges messages with the other nodes. */
export function mainActorOf(node: NodeView | undefined): readonly [string, ActorView] | null {
  if (node === undefined) return null;
  const raft = node.actors.get('raft');
  if (raft !== undefined) return ['raft', raft];
  const others = [...node.actors].filter(([name]) => !name.includes(' '));
  return others.find(([name]) => name !== 'io') ?? others[0] ?? null;
}
