import { compare, join, type VectorEntry, type VersionVector } from '../../machines/clocks/version-vector.ts';
import { parseActor } from '../../machines/register/lineage.ts';
import { isAlone, type Owner, ownActor, raisedFloor } from '../../machines/register/owner.ts';
import {
  contextOf,
  mergeAtOwner,
  NO_VERSIONS,
  read,
  remove,
  type Version,
  type Versions,
  write,
} from '../../machines/register/versions.ts';
import { canonical, type Json } from '../../machines/util/json.ts';
import type { RandomState } from '../../machines/util/random.ts';

/**
 * The number of a write or a deletion. A write stores its own number as the value, so each value identifies
 * its event.
 */
export type EventId = number;

/** What a client has seen of the key: the context from the store, and the true set of events. */
export type Observation = { readonly context: VersionVector; readonly past: ReadonlySet<EventId> };

/** One replica of one key, and the events that it has received. */
export type Replica = {
  readonly owner: Owner;
  /** The random state for the gaps between its event numbers. */
  readonly random: RandomState;
  readonly versions: Versions;
  readonly known: ReadonlySet<EventId>;
};

/**
 * The state of a replica at some moment. As a message, it may arrive later at any node, any number of times.
 */
export type Message = Pick<Replica, 'versions' | 'known'>;

/**
 * Replicas of one key, and the truth about them: for every event, all events that its client had seen,
 * directly or indirectly. The replicas do not use the truth. All values are immutable, so a schedule can
 * branch.
 */
export type World = {
  readonly replicas: readonly Replica[];
  /** For each event, all events that it had seen, including itself. */
  readonly pasts: readonly ReadonlySet<EventId>[];
  /** For each event, its incarnation and its number. */
  readonly positions: readonly VectorEntry[];
  readonly deletions: ReadonlySet<EventId>;
  /** Everything that a client could have seen so far. The first one has seen nothing. */
  readonly observations: readonly Observation[];
  readonly messages: readonly Message[];
};

/** The first incarnation of every node. A restart without memory begins the next one, named by the next letter. */
const FIRST_INCARNATION = 'a';

export const BLIND: Observation = { context: [], past: new Set() };

/** @param isServed whether a read of all siblings returns a context with wildcards, as in `actorum serve` */
export function newWorld(nodes: number, isServed = false): World {
  const cluster = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
  const replicas = cluster.map((node, i) => ({
    owner: {
      node,
      cluster: isServed ? null : cluster,
      lineage: {},
      incarnationId: FIRST_INCARNATION,
      floor: 0,
    },
    random: i,
    versions: NO_VERSIONS,
    known: new Set<EventId>(),
  }));
  return { replicas, pasts: [], positions: [], deletions: new Set(), observations: [BLIND], messages: [] };
}

/** A client that has seen `observation` writes or deletes the key at node `at`. */
export function act(
  world: World,
  f: 'write' | 'delete',
  at: number,
  observation: Observation,
  client = 'c1',
): World {
  const replica = replicaAt(world, at);
  const id = world.pasts.length;
  const { versions, vc } =
    f === 'write'
      ? write(replica.versions, id, observation.context, client, replica.owner)
      : remove(replica.versions, observation.context, client, replica.owner);
  const past = new Set([...observation.past, id]);
  const next = {
    ...spent(replica),
    versions,
    known: new Set([...replica.known, id]),
  };
  return seen(
    replaced(
      {
        ...world,
        pasts: [...world.pasts, past],
        positions: [...world.positions, [ownActor(replica.owner, 1), replica.owner.floor + 1]],
        deletions: f === 'delete' ? new Set([...world.deletions, id]) : world.deletions,
      },
      at,
      next,
    ),
    at,
    [{ context: vc, past }],
  );
}

/** A message arrives at node `at`. */
export function deliver(world: World, at: number, message: Message): World {
  return seen(replaced(world, at, hearing(replicaAt(world, at), message)), at, []);
}

function hearing(replica: Replica, message: Message): Replica {
  const { versions, vc } = mergeAtOwner(replica.versions, message.versions, replica.owner);
  return {
    ...(vc === null ? replica : spent(replica)),
    versions,
    known: new Set([...replica.known, ...message.known]),
  };
}

/** Restarts node `at` with an empty memory. */
export function restart(world: World, at: number): World {
  const { owner, random } = replicaAt(world, at);
  const incarnationId = String.fromCharCode(owner.incarnationId.charCodeAt(0) + 1);
  return replaced(world, at, {
    owner: { ...owner, incarnationId, floor: 0 },
    random,
    versions: NO_VERSIONS,
    known: new Set(),
  });
}

/** Delivers the state of every replica to every other, until nothing changes. */
export function converge(world: World): World {
  let now = world;
  for (let changed = true; changed;) {
    changed = false;
    for (let to = 0; to < now.replicas.length; to += 1) {
      for (const from of now.replicas) {
        const before = replicaAt(now, to);
        const after = hearing(before, from);
        changed ||= after.versions !== before.versions;
        now = replaced(now, to, after);
      }
    }
  }
  return now;
}

/** The events whose values exist at a replica. */
export function alive({ versions }: Pick<Replica, 'versions'>): readonly EventId[] {
  return read(versions).map(({ value }) => value as EventId);
}

/** The writes in `events` that no event in `by` has seen. */
function uncovered(world: World, events: Iterable<EventId>, by: Iterable<EventId>): readonly EventId[] {
  const covering = [...by];
  return [...events].filter(
    (event) =>
      !world.deletions.has(event) &&
      !covering.some((other) => other !== event && world.pasts[other]?.has(event)),
  );
}

export function serialize(value: unknown): string {
  return canonical(value as Json);
}

/**
 * Returns the errors in the current state, and after all replicas have exchanged their states. Empty if there
 * are none.
 *
 * Errors in the current state: a value exists although a known event has seen it; a value is missing although
 * no event has seen it; or the vectors of two concurrent values say that one has seen the other. Errors after
 * the exchange: the replicas differ, or do not have exactly the values that no event has seen. (Events that
 * were lost in a restart also count as having seen their past, because the values that they replaced need not
 * return.)
 */
export function problems(world: World): readonly string[] {
  const end = converge(world);
  const texts = new Set(end.replicas.map(({ versions }) => serialize(versions)));
  const forgot = end.replicas.some(({ owner }) => owner.incarnationId !== FIRST_INCARNATION);
  return [
    ...world.replicas.flatMap((replica) => [
      ...faults(world, replica, world.pasts.keys()),
      ...orderedVectors(replica),
    ]),
    ...(texts.size > 1 ? [`the replicas differ in the end: ${[...texts].join(' and ')}`] : []),
    ...end.replicas.flatMap((replica) =>
      faults(end, replica, forgot ? end.pasts.keys() : replica.known).map((fault) => `in the end ${fault}`),
    ),
  ];
}

/** @param seeing the events whose past may be missing */
function faults(world: World, replica: Replica, seeing: Iterable<EventId>): readonly string[] {
  const living = alive(replica);
  const standing = uncovered(world, living, replica.known);
  const expected = uncovered(world, replica.known, seeing);
  return [
    ...living
      .filter((event) => !standing.includes(event))
      .map((event) => `${event} is still at ${replica.owner.node}`),
    ...expected
      .filter((event) => !living.includes(event))
      .map((event) => `${event} is missing at ${replica.owner.node}`),
  ];
}

function orderedVectors({ owner, versions }: Replica): readonly string[] {
  const living = read(versions);
  return living.flatMap((a) =>
    living
      .filter((b) => a !== b && compare(a.vc, b.vc) !== 'concurrent')
      .map((b) => `at ${owner.node}, ${serialize(a)} is ${compare(a.vc, b.vc)} ${serialize(b)}`),
  );
}

function replicaAt({ replicas }: World, at: number): Replica {
  const replica = replicas[at];
  if (replica === undefined) throw new Error(`there is no node ${at}`);
  return replica;
}

/** Raises the floor of the replica's event numbers after one was used. */
function spent({ owner, random, ...replica }: Replica): Replica {
  if (isAlone(owner)) return { owner, random, ...replica };
  const next = raisedFloor(owner.floor, random);
  return { ...replica, owner: { ...owner, floor: next.floor }, random: next.random };
}

function replaced(world: World, at: number, next: Replica): World {
  return { ...world, replicas: world.replicas.map((replica, i) => (i === at ? next : replica)) };
}

/**
 * Adds what a client can now see at a node, all siblings or each alone, and the message that the node may
 * send.
 */
function seen(world: World, at: number, more: readonly Observation[]): World {
  const { versions, known } = replicaAt(world, at);
  const siblings = read(versions).map((version) => sightOf(world, [version]));
  const observations = new Map(world.observations.map((observation) => [nameOf(observation), observation]));
  for (const observation of [...more, observationAt(world, at), ...siblings]) {
    if (!observations.has(nameOf(observation))) observations.set(nameOf(observation), observation);
  }
  const message = { versions, known };
  const text = JSON.stringify(versions);
  const isKnown = world.messages.some((other) => JSON.stringify(other.versions) === text);
  return {
    ...world,
    observations: [...observations.values()],
    messages: isKnown || versions.length === 0 ? world.messages : [...world.messages, message],
  };
}

/** What a client has seen after it has read at node `at`: all siblings. */
export function observationAt(world: World, at: number): Observation {
  const { owner, versions, known } = replicaAt(world, at);
  if (owner.cluster !== null) return sightOf(world, read(versions));
  // The most that a node clock can include: an event, if the replica has it and all earlier ones of its incarnation.
  const hasMerged = ([actor, count]: VectorEntry) => {
    const earlier = [...world.positions.entries()].filter(
      ([, [incarnation, number]]) => incarnation === parseActor(actor)?.incarnation && number <= count,
    );
    return earlier.at(-1)?.[1][1] === count && earlier.every(([id]) => known.has(id));
  };
  return {
    context: contextOf(versions, owner.lineage, hasMerged),
    past: new Set([...known].flatMap((id) => [...world.pasts[id]!])),
  };
}

/** What a client has seen after it has read these versions. */
function sightOf(world: World, versions: readonly Version[]): Observation {
  return {
    context: versions.reduce<VersionVector>((all, { vc }) => join(all, vc), []),
    past: new Set(versions.flatMap(({ value }) => [...(world.pasts[value as EventId] ?? [])])),
  };
}

function nameOf({ context, past }: Observation): string {
  return JSON.stringify([context, [...past].sort((a, b) => a - b)]);
}
