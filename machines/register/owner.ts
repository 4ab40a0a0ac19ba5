import { type VersionVector, vectorOf } from '../clocks/version-vector.ts';
import { fraction, nextRandom, type RandomState } from '../random.ts';
import { isWildcard, type Lineage, parseActor } from './lineage.ts';

/**
 * The actors of version vectors. Two writes must never have the same event, so each actor has one owner, which never
 * uses a number twice:
 *
 * - In a cluster, the actors of node n1 are `n1@L`, `n1@L/2`, `n1@L/3` and so on. L is a random name, which the node
 *   draws at every start, because its directory may be an old copy. All events of L are numbered in ascending order,
 *   with gaps, whatever their key.
 * - On a single node, the actors are its clients. From the 17th client of a key on, they are the node itself: `n1`,
 *   `n1/2` and so on. Each actor counts its events of the key.
 *
 * docs/decisions/0012-version-vector-actors.md gives the reasons.
 */
export type Owner = {
  readonly node: string;
  /** All nodes of the cluster, including this one; null for `actorum serve`, whose members can change. */
  readonly cluster: readonly string[] | null;
  readonly lineage: Lineage;
  /** L, as above: letters and digits. */
  readonly incarnationId: string;
  /**
   * New events have higher numbers than this. In a cluster, it is not lower than any number used in L
   * (`raisedFloor`). On a single node, it is the highest number in removed versions; 0 if there are none.
   */
  readonly floor: number;
};

/** The highest number of an event, which is also the highest in a context (docs/protocol.md). */
export const MAX_COUNT = Number.MAX_SAFE_INTEGER - 1;

/** How many actors of a key a single node names after clients. */
export const MAX_NAMES = 16;

/** The smallest gap between two event numbers. */
const MIN_EVENT_GAP = 4096;

/** Whether this is the only node, and will remain so. */
export function isAlone({ cluster }: Owner): boolean {
  return cluster?.length === 1;
}

/** The owner's nth actor, from 1. On a single node, clients come before these. */
export function ownActor(owner: Owner, n: number): string {
  const name = isAlone(owner) ? owner.node : `${owner.node}@${owner.incarnationId}`;
  return n === 1 ? name : `${name}/${n}`;
}

/** Whether the owner, and no other node, creates this actor's events. */
export function isOwn(owner: Owner, actor: string): boolean {
  if (isAlone(owner)) return true;
  const firstActor = ownActor(owner, 1);
  return actor === firstActor || (actor.startsWith(`${firstActor}/`) && parseActor(actor) !== null);
}

/**
 * Returns the part of a client's context that can be true. `actorum serve` signs its contexts, so they are true. The
 * plain vectors of `actorum node` may be edited, or belong to another key, and never have wildcards.
 *
 * - In a cluster, an actor belongs to one of its nodes. The owner knows all events of its own actors, so a context
 *   with a later one is wrong, and says nothing about what the client has seen.
 * - On a single node, any name may be a client's. New names are accepted only while the key has fewer than MAX_NAMES,
 *   so that no context can fill the store.
 *
 * @param known the actors of the key, with the number of their latest event
 */
export function plausible(
  context: VersionVector,
  known: ReadonlyMap<string, number>,
  owner: Owner,
): VersionVector {
  const { cluster } = owner;
  if (cluster === null) return vectorOf(context);
  const sorted = vectorOf(context).filter(([actor]) => !isWildcard(actor));
  if (!isAlone(owner)) {
    return sorted.filter(([actor, count]) =>
      isOwn(owner, actor)
        ? count <= (known.get(actor) ?? 0)
        : cluster.includes(parseActor(actor)?.node ?? ''),
    );
  }
  let namesLeft = MAX_NAMES - known.size;
  return sorted.filter(([actor]) => {
    if (known.has(actor)) return true;
    namesLeft -= 1;
    return namesLeft >= 0;
  });
}

/**
 * The floor after a new event in a cluster. It rises by a random number between `MIN_EVENT_GAP` and twice that. So a
 * wrong context, such as one of another key, almost never names a future event exactly, and never if it is off by less
 * than `MIN_EVENT_GAP`. The owner detects all other wrong numbers (`mergeAtOwner` in versions.ts).
 *
 * @param random the state of a random generator; the next state is returned
 */
export function raisedFloor(floor: number, random: RandomState): { floor: number; random: RandomState } {
  const next = nextRandom(random);
  return { floor: floor + MIN_EVENT_GAP + Math.floor(fraction(next) * MIN_EVENT_GAP), random: next };
}
