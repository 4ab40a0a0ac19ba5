import type { ActorRow } from '../../../machines/durable/changes.ts';
import { diffEntries, type FieldCondition, fieldPrefix } from '../../protocol/index-entries.ts';
import { sortable } from './key-registers.ts';
import type { StateItems } from './state-items.ts';

/** The prefix of the items that hold the entries of `meta.indexes`. See `src/protocol/index-entries.ts`. */
export const FIELDS = 'fields/';

const NOTHING = [0, null] as const;

/** Updates the index entries of an actor whose row changes. */
export function writeIndexEntries(
  items: StateItems,
  name: string,
  before: ActorRow | null,
  after: ActorRow | null,
): void {
  const { removed, added } = diffEntries(name, before, after);
  for (const entry of removed) items.set(FIELDS + sortable(entry), undefined);
  for (const entry of added) items.add(FIELDS + sortable(entry), NOTHING);
}

/** Returns a prefix for each group. The ids of its actors that match the condition follow it. */
export function listEntryPrefixes(
  type: string,
  condition: FieldCondition,
  groups: readonly { readonly key: string }[],
): readonly string[] {
  const prefix = FIELDS + fieldPrefix(type, condition);
  return groups.map(({ key }) => `${prefix}${key}/`);
}
