import { join, type VectorEntry, type VersionVector, vectorOf } from '../clocks/version-vector.ts';

/**
 * The lineage records which earlier run of a node each later run continues, much like PostgreSQL's timeline history. A
 * run is called an incarnation, and has a name such as `n1@b`. The lineage maps each incarnation that started with data
 * to its parent: the incarnation that last used the data directory, and its highest event number on that disk.
 *
 *     n1@a  1 ── 2 ── 3 ── 4        the directory is copied after event 2
 *                └─ n1@b  3 ── 4    a start from the copy: { 'n1@b': ['n1@a', 2] }
 *
 * The events of `n1@b` follow events 1 and 2 of `n1@a`, and are concurrent with 3 and 4. After an ordinary restart they
 * follow all earlier events, so a version vector needs no entries for earlier incarnations, and stays short.
 */
export type Lineage = { readonly [incarnation: string]: VectorEntry };

export const NO_LINEAGE: Lineage = {};

const ACTOR_NAME_PATTERN = /^((.+)@[0-9A-Za-z]+)(\/(?:\*|[2-9]|[1-9][0-9]{1,8}))?$/s;

/**
 * This suffix marks a wildcard in a version vector. One incarnation of a node can write under several actor names, such
 * as `n1@a` and `n1@a/2`. A wildcard entry stands for all of them, up to its count, which keeps the vector short.
 */
export const WILDCARD = '/*';

export function isWildcard(actor: string): boolean {
  return actor.endsWith(WILDCARD) && actor.includes('@');
}

function includesSuffix(later: string, earlier: string): boolean {
  return later === earlier || later === WILDCARD;
}

/** The parts of the name of a version vector's actor. For `n1@a/2` they are `n1`, `n1@a` and `/2`. */
type ActorName = { readonly node: string; readonly incarnation: string; readonly suffix: string };

/** Splits an actor's name such as `n1@a/2` into its parts. Returns null for any other form, such as a client's name. */
export function parseActor(actor: string): ActorName | null {
  const [, incarnation, node, suffix = ''] = ACTOR_NAME_PATTERN.exec(actor) ?? [];
  return incarnation === undefined || node === undefined ? null : { node, incarnation, suffix };
}

/**
 * Whether the version vector entry `later` covers the given event: it is that event, or follows it causally. It can do
 * so across restarts, because an actor such as `n1@b/2` continues the actor with the same suffix in its parent
 * incarnation, `n1@a/2`, up to the event that the lineage records.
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

/**
 * Adds to a version vector, for each of its actors, the event of the parent incarnation from which that actor
 * continues. The result covers the same events as `vector`, but names the parents explicitly.
 */
export function addParents(vector: VersionVector, lineage: Lineage): VersionVector {
  return vector.reduce((result, [actor, count]) => {
    const name = parseActor(actor);
    if (name === null) return result;
    const parent = lineage[name.incarnation];
    if (parent === undefined || parent[1] >= count) return result;
    return join(result, [[parent[0] + name.suffix, parent[1]]]);
  }, vector);
}

/**
 * Shortens a version vector by removing the entries that a wildcard or an entry of a later incarnation already covers.
 */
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
