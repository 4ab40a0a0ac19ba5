import type { SnapshotFrom } from 'xstate';
import { join, type VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Item, PackedItem } from '../../../../machines/conflict-store/items.ts';
import {
  type GossipEffect,
  type GossipEvent,
  gossipMachine,
} from '../../../../machines/gossip/gossip.machine.ts';
import type { Findings } from '../../../../machines/gossip/messages.ts';
import { NO_LINEAGE } from '../../../../machines/register/lineage.ts';
import { siblingsRegisterMachine } from '../../../../machines/register/siblings.machine.ts';
import { merge, NO_VERSIONS, read, type Versions } from '../../../../machines/register/versions.ts';
import { nameNodes } from '../../../core/maelstrom/protocol/roles.ts';
import { computeReply, startComparison } from '../../../core/replica/gossip/anti-entropy.ts';
import {
  buildItemId,
  Items,
  packItem,
  serializeItem,
  unpackItem,
} from '../../../core/replica/gossip/items.ts';
import { createStepper, type Stepper } from '../../../core/runtime/step.ts';
import type { EventOutcome, ExternalEvent, Model, Property, Sent } from '../model.ts';
import { createOutcome } from '../model.ts';

/**
 * A model of one key of the conflict store, with version vectors. Clients write blindly, or after a read. Nodes send
 * each other what has changed, and compare what they have.
 */

export type GossipLimits = {
  readonly nodes: number;
  readonly writes: number;
  /** How often a node begins to compare its items with another one's. */
  readonly rounds: number;
};

type Node = {
  readonly versions: Versions;
  /** The events of this node have higher numbers than this. */
  readonly floor: number;
  readonly peers: { readonly [name: string]: SnapshotFrom<typeof gossipMachine> };
};
type Event =
  | { readonly type: 'write'; readonly value: number; readonly isInformed: boolean }
  | { readonly type: 'tick' | 'reply'; readonly peer: string }
  | { readonly type: 'push'; readonly by: string; readonly items: readonly PackedItem[] }
  | {
      readonly type: 'compare' | 'differ';
      readonly by: string;
      readonly round: number;
      readonly step: number;
      readonly findings: Findings;
    };

export type GossipWorld = Omit<GossipLimits, 'nodes'> & {
  /** The values that no later writer has seen. */
  readonly current: readonly number[];
};
type Note = { readonly value: number; readonly saw: readonly number[] };

const KEY = '"x"';

const SIBLINGS_GOAL: Property<Node, GossipWorld, Event> = {
  kind: 'sometimes',
  name: 'two concurrent writes stand beside each other at every node',
  holds: ({ actors }) => Object.values(actors).every(({ versions }) => read(versions).length > 1),
};

/** @param register another version of the register's chart, for tests that plant a bug */
export function gossipModel(
  { nodes: count, ...limits }: GossipLimits,
  register = siblingsRegisterMachine,
): Model<Node, Event, GossipWorld> {
  const nodes = nameNodes(count);
  const links = createStepper(gossipMachine);
  const acquaintedLink = links.step(
    links.start({ intervalMs: 1, startDelayMs: 1, replyTimeoutMs: 1, seed: 1 }).snapshot,
    { type: 'peer.met' },
  ).snapshot;

  return {
    actors: nodes,
    // The model has no symmetry, because the names of the nodes order the entries of a version vector.
    symmetries: [new Map()],
    shared: { ...limits, current: [] },
    start(id) {
      const peers = Object.fromEntries(
        nodes.filter((name) => name !== id).map((name) => [name, acquaintedLink]),
      );
      return createOutcome({ versions: NO_VERSIONS, floor: 0, peers });
    },
    step: createStep(nodes, links, register),
    timeouts: (_id, { peers }) =>
      Object.entries(peers).flatMap(([peer, { value }]) =>
        JSON.stringify(value).includes('idle') ? [] : [{ type: 'reply', peer }],
      ),
    externalEvents: (world) => externalEventsOf(nodes, world),
    record(world, _id, note) {
      const { value, saw } = note as Note;
      return {
        ...world,
        current: [...world.current.filter((one) => !saw.includes(one)), value].sort((a, b) => a - b),
      };
    },
    view: ({ versions, floor, peers }) => [
      versions,
      floor,
      Object.fromEntries(
        Object.entries(peers).map(([name, { value, context }]) => [
          name,
          [value, { ...context, random: 0, waitMs: 0 }],
        ]),
      ),
    ],
    show: ({ versions }) => `values ${JSON.stringify(read(versions).map(({ value }) => value))}`,
    isRepeatable: () => true,
    properties: listProperties(limits),
  };
}

/** The steps of a node that run the chart of its register. */
function createRegisterSteps(nodes: string[], register: typeof siblingsRegisterMachine) {
  const registers = createStepper(register);
  const stepRegister = (node: Node, event: Parameters<typeof registers.step>[1]): Node => {
    const { snapshot, effects } = registers.step(
      registers.at(registers.start(undefined).snapshot, { versions: node.versions, vc: null }),
      event,
    );
    const hasUsedNumber = effects.some(({ type }) => type === 'number.spent');
    return { ...node, versions: snapshot.context.versions, floor: node.floor + (hasUsedNumber ? 1 : 0) };
  };
  const ownerOf = (id: string, { floor }: Node) => ({
    node: id,
    cluster: nodes,
    lineage: NO_LINEAGE,
    incarnationId: 'a',
    floor,
  });
  const mergeItems = (id: string, node: Node, items: readonly PackedItem[]): Node =>
    items.map(unpackItem).reduce(
      (current, item) =>
        item.kind === 'vv'
          ? stepRegister(current, {
              type: 'versions.merged',
              versions: item.versions,
              owner: ownerOf(id, current),
            })
          : current,
      node,
    );

  return { stepRegister, ownerOf, mergeItems };
}

/** What a node does on each event. */
function createStep(
  nodes: string[],
  links: Stepper<typeof gossipMachine>,
  register: typeof siblingsRegisterMachine,
): Model<Node, Event, GossipWorld>['step'] {
  const { stepRegister, ownerOf, mergeItems } = createRegisterSteps(nodes, register);

  /** Passes an event to the chart for one peer, or for all. */
  function stepLinks(
    id: string,
    node: Node,
    names: readonly string[],
    event: GossipEvent,
  ): EventOutcome<Node, Event> {
    const sent: Sent<Event>[] = [];
    const peers = { ...node.peers };
    for (const peer of names) {
      const { snapshot, effects } = links.step(peers[peer]!, event);
      peers[peer] = snapshot;
      for (const effect of effects) {
        const message = messageOf(id, node, effect);
        if (message !== null) sent.push({ to: peer, event: message });
      }
    }
    return createOutcome({ ...node, peers }, sent);
  }

  return (id, node, event) => {
    switch (event.type) {
      case 'write': {
        const { value, isInformed } = event;
        const seen = isInformed ? read(node.versions) : [];
        if (isInformed && seen.length === 0) return [];
        const context = seen.reduce<VersionVector>((all, { vc }) => join(all, vc), []);
        const after = stepRegister(node, {
          type: 'version.write',
          value,
          context,
          client: 'c',
          owner: ownerOf(id, node),
        });
        const note: Note = { value, saw: seen.map((version) => version.value as number) };
        const changed = { type: 'items.changed', items: [packItem(itemOf(after))] } as const;
        return [{ ...stepLinks(id, after, Object.keys(node.peers), changed), note }];
      }
      case 'tick':
      case 'reply':
        return [stepLinks(id, node, [event.peer], { type: `${event.type}.timeout` })];
      case 'push':
        return [createOutcome(mergeItems(id, node, event.items))];
      case 'compare':
      case 'differ': {
        const { type, by, round, step, findings } = event;
        const after = mergeItems(id, node, findings.items);
        const asked = {
          type: 'step.asked',
          round,
          step,
          response: computeReply(itemsOf(after), findings, round),
        } as const;
        const replied = {
          ...asked,
          type: 'step.replied',
          received: findings.items.length,
          cut: findings.cut,
        } as const;
        return [stepLinks(id, after, [by], type === 'compare' ? asked : replied)];
      }
    }
  };
}

function listProperties(limits: Pick<GossipLimits, 'writes'>): Property<Node, GossipWorld, Event>[] {
  return [
    {
      kind: 'always',
      name: 'no write is lost, except to a writer that has seen it',
      holds: ({ actors, shared }) => {
        const all = Object.values(actors).reduce(
          (known, { versions }) => merge(known, versions),
          NO_VERSIONS,
        );
        const values = read(all).map(({ value }) => value);
        return String(values.sort()) === String(shared.current);
      },
      witness: { name: 'two concurrent writes', holds: ({ shared }) => shared.current.length > 1 },
    },
    ...(limits.writes < 2 ? [] : [SIBLINGS_GOAL]),
    {
      kind: 'eventually',
      name: 'all nodes have the same versions, if every message arrives',
      holds: ({ actors, shared }) => shared.writes === 0 && haveSameVersions(actors),
      witness: {
        name: 'two nodes with different versions',
        holds: ({ actors }) => !haveSameVersions(actors),
      },
    },
  ];
}

function haveSameVersions(actors: { readonly [name: string]: Node }): boolean {
  return new Set(Object.values(actors).map(({ versions }) => JSON.stringify(versions))).size === 1;
}

function itemOf({ versions }: Node): Item {
  return { kind: 'vv', name: KEY, versions };
}

function itemsOf(node: Node): Items {
  const items = new Items();
  const item = itemOf(node);
  if (node.versions.length > 0) items.set(buildItemId(item), serializeItem(item));
  return items;
}

function messageOf(by: string, node: Node, effect: GossipEffect): Event | null {
  switch (effect.type) {
    case 'push':
      return { type: 'push', by, items: effect.items };
    case 'open':
      return { type: 'compare', by, round: effect.round, step: 0, findings: startComparison(itemsOf(node)) };
    case 'ask':
      return { type: 'compare', by, round: effect.round, step: effect.step, findings: effect.findings };
    case 'respond':
      return { type: 'differ', by, round: effect.round, step: effect.step, findings: effect.findings };
    default:
      return null;
  }
}

function externalEventsOf(
  nodes: readonly string[],
  world: GossipWorld,
): readonly ExternalEvent<Event, GossipWorld>[] {
  const { writes, rounds } = world;
  const found: ExternalEvent<Event, GossipWorld>[] = [];
  for (const to of nodes) {
    for (const isInformed of writes === 0 ? [] : [false, true]) {
      found.push({
        to,
        event: { type: 'write', value: writes, isInformed },
        shared: { ...world, writes: writes - 1 },
        isCertain: true,
      });
    }
    for (const peer of rounds === 0 ? [] : nodes) {
      if (peer !== to)
        found.push({ to, event: { type: 'tick', peer }, shared: { ...world, rounds: rounds - 1 } });
    }
  }
  return found;
}
