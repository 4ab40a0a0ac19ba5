import { join, type VectorEntry, type VersionVector, vectorOf } from '../clocks/version-vector.ts';

/**
 * For each incarnation of a node that started with data, the position from which it continues: the previous incarnation
 * of its directory, and that incarnation's highest event number on the disk. This is comparable to the timeline history
 * of PostgreSQL.
 *
 *     n1@a  1 ── 2 ── 3 ── 4        the directory is copied after event 2
 *                └─ n1@b  3 ── 4    a start from the copy: { 'n1@b': ['n1@a', 2] }
 *
 * The events of `n1@b` include 1 and 2 of `n1@a`, and are concurrent with 3 and 4. After an ordinary restart they
 * include all earlier events, so a vector needs no entries for earlier incarnations.
 */
export type Lineage = { readonly [incarnation: string]: VectorEntry };

export const NO_LINEAGE: Lineage = {};

const ACTOR_NAME_PATTERN = /^((.+)@[0-9A-Za-z]+)(\/(?:\*|[2-9]|[1-9][0-9]{1,8}))?$/s;

/** The suffix of a wildcard, an entry that stands for all actors of an incarnation, each with its count. */
export const WILDCARD = '/*';

export function isWildcard(actor: string): boolean {
  return actor.endsWith(WILDCARD) && actor.includes('@');
}

function includesSuffix(later: string, earlier: string): boolean {
  return later === earlier || later === WILDCARD;
}

/** The parts of an actor's name. For `n1@a/2` they are `n1`, `n1@a` and `/2`. */
type ActorName = { readonly node: string; readonly incarnation: string; readonly suffix: string };

/** Splits the name of an actor. Returns null if no node of a cluster can have this actor. */
export function parseActor(actor: string): ActorName | null {
  const [, incarnation, node, suffix = ''] = ACTOR_NAME_PATTERN.exec(actor) ?? [];
  return incarnation === undefined || node === undefined ? null : { node, incarnation, suffix };
}

/**
 * Whether the first event is the second one or follows it. An actor continues the actors of earlier incarnations that
 * have its suffix.
 */
export function includes(later: VectorEntry, [actor, count]: VectorEntry, lineage: Lineage): boolean {
  if (later[1] < count) return false;
  if (later[0] === actor) return true;
  if (lineage === NO_LINEAGE && !isWildcard(later[0])) return false;
  const laterName = parseActor(later[0]);
  const earlierName = parseActor(actor);
  if (
    laterName === null ||
    earlierName === null ||
    laterName.node !== earlierName.node ||
    !includesSuffix(laterName.suffix, earlierName.suffix)
  )
    return false;
  let position: VectorEntry = [laterName.incarnation, later[1]];
  while (position[0] !== earlierName.incarnation) {
    const parent = lineage[position[0]];
    // Event numbers decrease from each incarnation to its parent. Requiring that here ends the loop even if a corrupt
    // lineage has a cycle.
    if (parent === undefined || parent[1] < count || parent[1] >= position[1]) return false;
    position = parent;
  }
  return true;
}

/** Adds the position from which each actor continues. The result includes the same events as `vector`. */
export function addParents(vector: VersionVector, lineage: Lineage): VersionVector {
  return vector.reduce((result, [actor, count]) => {
    const name = parseActor(actor);
    if (name === null) return result;
    const parent = lineage[name.incarnation];
    if (parent === undefined || parent[1] >= count) return result;
    return join(result, [[parent[0] + name.suffix, parent[1]]]);
  }, vector);
}

/** Removes the entries of a vector that a wildcard or an entry of a later incarnation includes. */
export function prune(vector: VersionVector, lineage: Lineage): VersionVector {
  const wildcards = vector.filter(([actor]) => isWildcard(actor));
  const isNeeded = (entry: VectorEntry) =>
    !wildcards.some((wildcard) => wildcard !== entry && includes(wildcard, entry, lineage));
  return pruneIncarnations(wildcards.length === 0 ? vector : vector.filter(isNeeded), lineage);
}

function pruneIncarnations(vector: VersionVector, lineage: Lineage): VersionVector {
  if (vector.length < 2 || lineage === NO_LINEAGE) return vector;
  // A key can have hundreds of actors. Only those of one node with the same suffix need a comparison.
  const groups = new Map<string, VectorEntry[]>();
  for (const entry of vector) {
    const name = parseActor(entry[0]);
    const key = name === null ? entry[0] : `${name.node}@${name.suffix}`;
    groups.set(key, [...(groups.get(key) ?? []), entry]);
  }
  if (groups.size === vector.length) return vector;
  const keepLatest = (group: VectorEntry[]) =>
    group.filter((entry) => !group.some((other) => other !== entry && includes(other, entry, lineage)));
  return vectorOf([...groups.values()].flatMap(keepLatest));
}
