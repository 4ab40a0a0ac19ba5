import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex, utf8ToBytes } from '@noble/hashes/utils.js';
import type { ActorRow, IndexedFields } from './actor-changes.ts';
import { groupKey, isSameSummary } from './stored-actors.ts';
import { listZoneNames } from './zone-aliases.ts';

/**
 * The entries of `meta.indexes`, as both stores keep them. An entry is the text `field/group/id`, and has no content.
 * `field` is a digest of the actor type, the index and the value. `group` is the actor's `groupKey`, so that a lookup with
 * a state or a status reads only its matches. A store derives the entries from the rows, so logs and backups have none.
 */

/** Selects the actors whose field `name` has a value that reads as `text`, or as another text of the same time. */
export type FieldCondition = { readonly name: string; readonly text: string };

const INSTANT = /^([+-]?\d{4,6}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{3}|\d?[1-9]))?Z$/;
const ZONED = /^([+-]?\d{4,6}-\d\d-\d\dT[\d:.]+[+-]\d\d:\d\d\[)([^\]]+)(\](?:\[u-ca=[\w-]+\])?)$/;

/** Returns the texts that a `Date` and an `Instant` have for one moment, or those of equal zoned times, or just `text`. */
function listSpellings(text: string): readonly string[] {
  const [, seconds, fraction = ''] = INSTANT.exec(text) ?? [];
  if (seconds !== undefined) {
    const digits = `.${fraction.padEnd(3, '0')}`;
    return [...new Set([digits, digits.replace(/\.?0+$/, '')])].map((part) => `${seconds}${part}Z`);
  }
  const [, before, zone, after] = ZONED.exec(text) ?? [];
  return zone === undefined ? [text] : listZoneNames(zone).map((name) => before + name + after);
}

/** Returns a function that tests the fields of an actor. */
export function createFieldTest({ name, text }: FieldCondition): (fields: IndexedFields) => boolean {
  const texts = listSpellings(text);
  return (fields) => Object.hasOwn(fields, name) && texts.includes(String(fields[name]));
}

/**
 * Returns the first parts of the entries that match a condition, with their slashes.
 * @param type the type's name followed by a slash
 */
export function listFieldPrefixes(type: string, { name, text }: FieldCondition): readonly string[] {
  return listSpellings(text).map((spelling) => fieldPrefix(type, name, spelling));
}

/** Clients choose the values, so the digest must resist collisions. */
function fieldPrefix(type: string, name: string, text: string): string {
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
    .filter(([field, value]) => !Object.hasOwn(shared, field) || String(shared[field]) !== String(value))
    .map(([field, value]) => fieldPrefix(type, field, String(value)) + suffix);
}
