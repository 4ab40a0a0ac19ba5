import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex, utf8ToBytes } from '@noble/hashes/utils.js';
import type { ActorRow, IndexedFields } from './actor-changes.ts';
import { groupKey, isSameSummary } from './stored-actors.ts';

/**
 * The entries of `meta.indexes`, as both stores keep them. An entry is the text `field/group/id`, and has no content.
 * `field` is a digest of the actor type, the index and the value. `group` is the actor's `groupKey`, so that a lookup with
 * a state or a status reads only its matches. A store derives the entries from the rows, so logs and backups have none.
 */

/** Selects the actors whose field `name` has a value that reads as `text`. */
export type FieldCondition = { readonly name: string; readonly text: string };

export function matchesField(fields: IndexedFields, { name, text }: FieldCondition): boolean {
  return Object.hasOwn(fields, name) && String(fields[name]) === text;
}

/**
 * Returns the first part of the entries that match a condition, with its slash. Clients choose the values, so the digest
 * must resist collisions.
 * @param type the type's name followed by a slash
 */
export function fieldPrefix(type: string, { name, text }: FieldCondition): string {
  return `${bytesToHex(sha256(utf8ToBytes(JSON.stringify([type, name, text]))).subarray(0, 12))}/`;
}

/** Returns the entries to remove and to add when an actor's row changes. A row is null if the actor does not exist. */
export function diffEntries(
  name: string,
  before: ActorRow | null,
  after: ActorRow | null,
): { readonly removed: readonly string[]; readonly added: readonly string[] } {
  return { removed: listMissing(name, before, after), added: listMissing(name, after, before) };
}

/** Lists the entries of `row` that `other` lacks. */
function listMissing(name: string, row: ActorRow | null, other: ActorRow | null): readonly string[] {
  if (row === null || row.summary.stamp === '') return [];
  const type = name.slice(0, name.indexOf('/') + 1);
  const shared = other !== null && isSameSummary(row.summary, other.summary) ? other.fields : {};
  const suffix = `${groupKey(type, row.summary)}/${name.slice(type.length)}`;
  return Object.entries(row.fields)
    .map(([field, value]) => ({ name: field, text: String(value) }))
    .filter((condition) => !matchesField(shared, condition))
    .map((condition) => fieldPrefix(type, condition) + suffix);
}
