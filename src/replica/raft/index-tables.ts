import type { ActorRow } from '../../../machines/durable/changes.ts';
import { diffEntries, type FieldCondition, fieldPrefix } from '../../protocol/index-entries.ts';
import { sortable } from './key-registers.ts';
import type { StateItems } from './state-items.ts';

/** The key prefix of the secondary index entries (`meta.indexes`). `src/protocol/index-entries.ts` has their format. */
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

/** Returns one key prefix per actor group. Scanning a prefix yields the ids of the actors that match `condition`. */
export function listEntryPrefixes(
  type: string,
  condition: FieldCondition,
  groups: readonly { readonly key: string }[],
): readonly string[] {
  const prefix = FIELDS + fieldPrefix(type, condition);
  return groups.map(({ key }) => `${prefix}${key}/`);
}
