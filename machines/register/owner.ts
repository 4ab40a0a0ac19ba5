import { type VersionVector, vectorOf } from '../clocks/version-vector.ts';
import { fraction, nextRandom, type RandomState } from '../util/random.ts';
import { isWildcard, type Lineage, parseActor } from './lineage.ts';

/**
 * An owner is a node in its role as the issuer of version vector events. An event is an actor's name with a number, and
 * identifies one write. (These actors are the writers that a vector counts, and have nothing to do with XState.) Two
 * writes must never have the same event, so each actor has one owner, which never uses a number twice:
 *
 * - In a cluster, the actors of node n1 are `n1@L`, `n1@L/2`, `n1@L/3` and so on. L is a random name, which the node
 *   draws at every start, because its directory may be an old copy. All events of L are numbered in ascending order,
 *   with gaps, whatever their key.
 * - On a single node, the actors are its clients. From the 17th client of a key on, they are the node itself: `n1`,
 *   `n1/2` and so on. Each actor counts its events of the key.
 *
 * docs/design/conflict-store.md#why-each-node-has-several-writers gives the reasons.
 */
export type Owner = {
  readonly node: string;
  /** All nodes of the cluster, including this one; null for `actorum serve`, whose members can change. */
  readonly cluster: readonly string[] | null;
  readonly lineage: Lineage;
  /** The random id of this run of the node: the `L` in the actor name `n1@L`. It consists of letters and digits. */
  readonly incarnationId: string;
  /**
   * The node's next event gets a number above this floor. In a cluster, the floor is at least every number that this
   * incarnation has used (`raisedFloor`). On a single node, it is the highest number among the versions that have been
   * removed, or 0.
   */
  readonly floor: number;
};

/** The highest number that an event may have. It also limits the counts in a client's context (docs/protocol.md). */
export const MAX_COUNT = Number.MAX_SAFE_INTEGER - 1;

/**
 * On a single node, a key's version vector has an entry for each client, up to this many. Further clients write under
 * the node's own name, so that clients cannot make the vector grow without bound.
 */
export const MAX_NAMES = 16;

/** The minimum distance between two event numbers of a node in a cluster. `raisedFloor` explains why they have gaps. */
const MIN_EVENT_GAP = 4096;

/** Whether this is the only node, and will remain so. */
export function isAlone({ cluster }: Owner): boolean {
  return cluster?.length === 1;
}

/**
 * Returns the name of this node's nth actor, counted from 1: `n1@L`, `n1@L/2` and so on, or `n1`, `n1/2` on a single
 * node. A node needs several actors for a key, because each can have only one current sibling.
 */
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
 * Filters the causal context that a client has sent with a write, and keeps only the entries that can be genuine.
 * `actorum serve` signs its contexts, so it keeps them whole. `actorum node` takes plain vectors, which a client may
 * have edited or taken from another key. It drops their wildcards, and applies these rules:
 *
 * - In a cluster, each actor must belong to one of its nodes. A node knows all events of its own actors, so it drops an
 *   entry that names a later one.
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
 * Returns a node's new floor for event numbers, after it has used one in a cluster. The floor rises by a random amount
 * between `MIN_EVENT_GAP` and twice that. The gaps protect against a client that sends a wrong context, such as one of
 * another key. That context almost never names a future event exactly, and never if it is off by less than
 * `MIN_EVENT_GAP`. The node detects all other wrong numbers (`mergeAtOwner` in versions.ts).
 *
 * @param random the state of a random generator; the next state is returned
 */
export function raisedFloor(floor: number, random: RandomState): { floor: number; random: RandomState } {
  const next = nextRandom(random);
  return { floor: floor + MIN_EVENT_GAP + Math.floor(fraction(next) * MIN_EVENT_GAP), random: next };
}
