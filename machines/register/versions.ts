import { join, type VectorEntry, type VersionVector, vectorOf } from '../clocks/version-vector.ts';
import { InvariantViolation } from '../util/assert.ts';
import type { Json } from '../util/json.ts';
import { includes, isWildcard, type Lineage, NO_LINEAGE, parseActor, prune, WILDCARD } from './lineage.ts';
import { isAlone, isOwn, MAX_COUNT, MAX_NAMES, type Owner, ownActor, plausible } from './owner.ts';

/**
 * The versions of a key in mode vv are its siblings: all writes that no other write has replaced.
 *
 * The list has one slot for each actor, that is, each writer's name in the key's version vectors (owner.ts). A slot has
 * the number of the actor's latest event, and the version that this event wrote. The version is null if it was
 * replaced, or if the event was a deletion. An actor writes again only after its version was replaced, so it never has
 * two. Therefore a plain version vector says exactly which versions a client has seen.
 *
 *     n1@a  3  "x"     the value "x"
 *     n2@b  5  null    replaced by a later write
 *
 * Nodes always send all versions of a key. So a node that learns of an actor's later event also learns which version
 * replaced the earlier one.
 */
export type Versions = readonly Slot[];

/** A slot records the latest write to a key by one actor of its version vector. */
export type Slot = {
  readonly actor: string;
  /** The number of the actor's latest event, at least 1. */
  readonly count: number;
  /** The version that this event wrote; null if it was replaced or is a deletion. */
  readonly version: Version | null;
};

/** A value, and the version vector of its write: what the writer had seen, and the event of the write. */
export type Version = { readonly value: Json; readonly vc: VersionVector };

/** The result of a write or deletion: the key's new versions, and the version vector of that write. */
export type Minted = { readonly versions: Versions; readonly vc: VersionVector };

/**
 * The result of `mergeAtOwner`. `versions` are the key's merged versions. `vc` is normally null. If this node had to
 * write one of its versions again, to save it from a wrong context, `vc` is the version vector of that write.
 */
export type Merged = { readonly versions: Versions; readonly vc: VersionVector | null };

/** The versions of a key that was never written. */
export const NO_VERSIONS: Versions = [];

/** The current versions, in the order of their actors (in code units). */
export function read(versions: Versions): readonly Version[] {
  return versions.flatMap(({ version }) => (version === null ? [] : [version]));
}

/**
 * Returns the causal context for a client that has read all versions of the key. It also covers the replaced versions,
 * which other nodes may still hold.
 *
 * To keep the context short, one wildcard entry replaces the entries of all actors of a node's incarnation. Its count
 * is the highest number up to which this node has all of that incarnation's writes to the key. A write with this
 * context then drops the slots of those actors. The result is the vector of a dotted version vector set (Almeida,
 * Baquero, Gonçalves, Preguiça, Fonte, "Scalable and Accurate Causality Tracking for Eventually Consistent Stores",
 * 2014).
 *
 * @param hasMerged whether this node is known to have merged all events of an incarnation up to this one
 */
export function contextOf(
  versions: Versions,
  lineage: Lineage,
  hasMerged: (event: VectorEntry) => boolean,
): VersionVector {
  const events = versions.map(eventOf);
  if (events.length < 2) return events;
  // A wildcard may rest only on a slot for which this node has all earlier writes of the same incarnation. A slot with
  // a value qualifies, because it was replicated together with them. A slot without one may come from a client's
  // context, which can have gaps.
  const complete = versions.filter((slot) => slot.version !== null || hasMerged(eventOf(slot)));
  const wildcards = vectorOf(
    complete.flatMap(({ actor, count }) => {
      const name = parseActor(actor);
      return name === null ? [] : [[name.incarnation + WILDCARD, count] as const];
    }),
  );
  const savesEntries = (wildcard: VectorEntry) =>
    events.filter((event) => includes(wildcard, event, lineage)).length > 1;
  return prune(join(events, wildcards.filter(savesEntries)), lineage);
}

/**
 * Adds a version. It replaces the versions that the context covers, including those that have not arrived here yet.
 *
 * @param context what the client has seen of the key; counts from 1 to MAX_COUNT
 * @param client on a single node, the client is the actor
 */
export function write(
  versions: Versions,
  value: Json,
  context: VersionVector,
  client: string,
  owner: Owner,
): Minted {
  const seen = plausible(context, countsOf(versions), owner);
  return addEvent(replaceCovered(versions, seen, owner), seen, client, owner, (vc) => ({ value, vc }));
}

/** Deletes the versions that the context covers. Without a context it deletes nothing. */
export function remove(versions: Versions, context: VersionVector, client: string, owner: Owner): Minted {
  const seen = plausible(context, countsOf(versions), owner);
  return addEvent(replaceCovered(versions, seen, owner), seen, client, owner, () => null);
}

/**
 * Merges the versions that two nodes have of one key. For each actor it keeps the later event. For equal events, the
 * knowledge that a version was replaced wins. The merge is commutative, associative and idempotent.
 *
 * @param lineage tells which actors continue those of earlier incarnations, and so take their place
 * @returns `a` itself if `b` adds nothing
 */
export function merge(a: Versions, b: Versions, lineage: Lineage = NO_LINEAGE): Versions {
  const slots = new Map(a.map((slot) => [slot.actor, slot]));
  for (const slot of b) {
    const existing = slots.get(slot.actor);
    if (existing === undefined || isLater(slot, existing)) slots.set(slot.actor, slot);
  }
  const merged = keepLatest(slots, lineage);
  return merged.length === a.length && merged.every((slot, i) => slot === a[i]) ? a : merged;
}

/**
 * Merges another node's versions of a key into this node's, and repairs the damage of a client's wrong context.
 *
 * Only this node, the owner, creates the events of its own actors. If another node knows a later one, a client must
 * have sent a context with an event that never happened. That false event would replace a version that the client has
 * not seen. So the owner writes that version again, under another of its actors. The signed contexts of `actorum serve`
 * are never wrong.
 */
export function mergeAtOwner(versions: Versions, other: Versions, owner: Owner): Merged {
  const merged = merge(versions, other, owner.lineage);
  if (merged === versions || isAlone(owner) || owner.cluster === null) return { versions: merged, vc: null };
  const counts = countsOf(versions);
  const falseEvents = merged.filter(
    ({ actor, count }) => isOwn(owner, actor) && count > (counts.get(actor) ?? 0),
  );
  const hiddenVersions = read(
    versions.filter((slot) =>
      falseEvents.some((later) => includes(eventOf(later), eventOf(slot), owner.lineage)),
    ),
  );
  return hiddenVersions.reduce<Merged>(
    (result, { value, vc }) =>
      addEvent(result.versions, vc, owner.node, owner, (newVector) => ({ value, vc: newVector })),
    { versions: merged, vc: null },
  );
}

/** Whether `a` has the later event, or knows that the version of the same event was replaced. */
function isLater(a: Slot, b: Slot): boolean {
  if (a.count !== b.count) return a.count > b.count;
  return a.version === null && b.version !== null;
}

/**
 * Marks the versions that the context covers as replaced. The marks stay, so they also remove such a version if it
 * reaches this node later.
 */
function replaceCovered(versions: Versions, context: VersionVector, { lineage }: Owner): Versions {
  return merge(
    versions,
    context.map(([actor, count]) => ({ actor, count, version: null })),
    lineage,
  );
}

function addEvent(
  versions: Versions,
  seen: VersionVector,
  client: string,
  owner: Owner,
  versionOf: (vc: VersionVector) => Version | null,
): Minted {
  const slots = new Map(versions.map((slot) => [slot.actor, slot]));
  const [actor, count] = nextEvent(slots, seen, client, owner);
  const vc = join(prune(seen, owner.lineage), [[actor, count]]);
  slots.set(actor, { actor, count, version: versionOf(vc) });
  return { versions: keepLatest(slots, owner.lineage), vc };
}

/**
 * Chooses the actor and the event number for a new write. The actor must have no current version of the key, because
 * the write would replace it. A single node uses the client's name if it can. Otherwise it prefers one of its own
 * actors that is already in the client's context, which keeps the vector short.
 */
function nextEvent(
  slots: ReadonlyMap<string, Slot>,
  seen: VersionVector,
  client: string,
  owner: Owner,
): VectorEntry {
  const seenActors = new Set(seen.map(([actor]) => actor));
  // There is one more candidate than the key has slots, so at least one of them is unused.
  const ownActors = Array.from({ length: slots.size + 1 }, (_, i) => ownActor(owner, 1 + i));
  const mayUseClientName =
    isAlone(owner) && !isWildcard(client) && (slots.has(client) || slots.size < MAX_NAMES);
  // An actor is also taken if the actor that it continues, from before a restart, still has a current version.
  const occupied = new Set([...slots.values()].map((slot) => findSuccessorActor(slot, owner)));
  for (const actor of [
    ...(mayUseClientName ? [client] : []),
    ...ownActors.filter((name) => seenActors.has(name)),
    ...ownActors,
  ]) {
    const slot = slots.get(actor);
    const count = nextEventNumber(slot?.count ?? 0, owner);
    if (slot?.version == null && count !== null && !occupied.has(actor)) return [actor, count];
  }
  throw new InvariantViolation(`${owner.node} has no actor left for an event above ${owner.floor}`);
}

/**
 * Returns the actor of this node that continues the slot's actor, so that its next write would replace the slot's
 * version. Returns null if there is none.
 */
function findSuccessorActor(slot: Slot, owner: Owner): string | null {
  if (slot.version === null || !slot.actor.startsWith(`${owner.node}@`)) return null;
  const successor = ownActor(owner, 1) + (parseActor(slot.actor)?.suffix ?? '');
  return includes([successor, owner.floor + 1], eventOf(slot), owner.lineage) ? successor : null;
}

/** Returns the number of an actor's next event, given its latest one, `last`. Returns null if the actor is unusable. */
function nextEventNumber(last: number, owner: Owner): number | null {
  if (isAlone(owner)) return Math.max(last, owner.floor) < MAX_COUNT ? Math.max(last, owner.floor) + 1 : null;
  // If `last` is above the floor, a wrong context has moved this actor ahead of its owner. The owner then stops using
  // it.
  return last <= owner.floor ? owner.floor + 1 : null;
}

function countsOf(versions: Versions): ReadonlyMap<string, number> {
  return new Map(versions.map(eventOf));
}

/** The latest event of a slot's actor. */
export function eventOf({ actor, count }: Slot): VectorEntry {
  return [actor, count];
}

/**
 * Returns a key's slots in their stored form. A slot is the entry of one writer (`actor`) in the key's version vector.
 * The slots are sorted by writer, and those that another slot already implies are dropped: see `prune`.
 */
function keepLatest(slots: ReadonlyMap<string, Slot>, lineage: Lineage): Versions {
  const ordered = [...slots.values()].sort((a, b) => (a.actor < b.actor ? -1 : 1));
  const latest = prune(ordered.map(eventOf), lineage);
  return latest.length === ordered.length ? ordered : latest.map(([actor]) => slots.get(actor)!);
}
