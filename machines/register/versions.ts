import { InvariantViolation } from '../assert.ts';
import { join, type VectorEntry, type VersionVector, vectorOf } from '../clocks/version-vector.ts';
import type { Json } from '../json.ts';
import { includes, isWildcard, type Lineage, NO_LINEAGE, parseActor, prune, WILDCARD } from './lineage.ts';
import { isAlone, isOwn, MAX_COUNT, MAX_NAMES, type Owner, ownActor, plausible } from './owner.ts';

/**
 * The versions of one key in mode vv: each write that no other write has replaced.
 *
 * For each actor that has written the key, there is the number of its latest event, and its version. The version is
 * null if it was replaced, or if the event was a deletion. An actor writes again only after its version was replaced
 * (owner.ts), so it never has two. Therefore a plain version vector says exactly which versions a client has seen.
 *
 *     n1@a  3  "x"     the value "x"
 *     n2@b  5  null    replaced by a later write
 *
 * Nodes always send all versions of a key. So a node that learns of an actor's later event also learns which version
 * replaced the earlier one.
 */
export type Versions = readonly Slot[];

/** What a node knows of one actor. */
export type Slot = {
  readonly actor: string;
  /** The number of its latest event, at least 1. */
  readonly count: number;
  /** The version that this event wrote; null if it was replaced or is a deletion. */
  readonly version: Version | null;
};

/** A value, and the version vector of its write: what the writer had seen, and the event of the write. */
export type Version = { readonly value: Json; readonly vc: VersionVector };

/** The versions after a write or deletion, and its version vector. */
export type Minted = { readonly versions: Versions; readonly vc: VersionVector };

/**
 * The versions after a merge. `vc` is the version vector of the write that the owner had to repeat; null for none
 * (`mergeAtOwner`).
 */
export type Merged = { readonly versions: Versions; readonly vc: VersionVector | null };

/** The versions of a key that was never written. */
export const NO_VERSIONS: Versions = [];

/** The current versions, in the order of their actors (in code units). */
export function read(versions: Versions): readonly Version[] {
  return versions.flatMap(({ version }) => (version === null ? [] : [version]));
}

/**
 * The context of a client that has read all versions. It also covers the replaced ones, which other nodes may still hold.
 *
 * One wildcard takes the place of an incarnation's actors, up to the number below which this node lacks no event of the
 * key. A write with this context then drops their slots. This is the vector of a dotted version vector set (Almeida,
 * Baquero, Gonçalves, Preguiça, Fonte, "Scalable and Accurate Causality Tracking for Eventually Consistent Stores", 2014).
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
  // A value arrives with all earlier events of its owner. A slot without one may come from a context, which has gaps.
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
 * For each actor, keeps the later event. For equal events, a replaced version wins over a live one. Commutative,
 * associative and idempotent.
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
 * Merges versions of another node into those of a node that owns some of the actors.
 *
 * Only the owner creates events of its actors. If another node knows a later event than the owner, a client has sent
 * a wrong context. That event would replace a version of the owner without a write. So the owner writes this version
 * again, with another of its actors. The signed contexts of `actorum serve` are never wrong.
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

/** Removes the versions that the context covers. If one of them arrives later, it is removed then. */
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
 * The event of a new write: of an actor without a current version. On a single node, that is the client if possible.
 * Otherwise an actor that the writer has seen is preferred, because this keeps the vector short.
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
  // An actor also continues those of earlier incarnations, which may still have their versions.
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

/** The owner's actor whose next event would include the version of this slot; null if there is none. */
function findSuccessorActor(slot: Slot, owner: Owner): string | null {
  if (slot.version === null || !slot.actor.startsWith(`${owner.node}@`)) return null;
  const successor = ownActor(owner, 1) + (parseActor(slot.actor)?.suffix ?? '');
  return includes([successor, owner.floor + 1], eventOf(slot), owner.lineage) ? successor : null;
}

/** The number of an actor's next event, after the event `last`; null if there is none. */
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

/** Orders slots by their actors, and drops those whose place a wildcard or a later incarnation has taken. */
function keepLatest(slots: ReadonlyMap<string, Slot>, lineage: Lineage): Versions {
  const ordered = [...slots.values()].sort((a, b) => (a.actor < b.actor ? -1 : 1));
  return prune(ordered.map(eventOf), lineage).map(([actor]) => slots.get(actor)!);
}
