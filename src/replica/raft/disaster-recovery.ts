import { decodeKey, encodeKey, valueBytesOf, valueIdOf } from '../../wire/key-item.ts';
import type { KeyTable } from './registers/key-table.ts';
import { skipRevisions } from './restore-status.ts';
import type { StateItems } from './state-items.ts';

/** Appended by `admin recover`, so that the new cluster repeats no index of the lost one. */
export type RecoveryOperation =
  /**
   * Later entries get indexes above all that a cluster can have used by this time, in ms since 1970. The `unconfirmed`
   * entries before this one may differ from those of the lost cluster.
   */
  | {
      readonly type: 'recovery';
      readonly action: 'skip';
      readonly wallMs: number;
      readonly unconfirmed: number;
    }
  /** Gives a key the index of this entry, if it exists. `name` is its name in the replicated state. */
  | { readonly type: 'recovery'; readonly action: 'renumberKey'; readonly name: string };

/** The last revision that the lost cluster is known to share, and how far the latest recovery has moved later ones. */
const RECOVERY_ITEM = 'recovery';
type RecoveryItem = readonly [confirmed: number, jump: number];

/**
 * Applies an entry with which `admin recover` keeps a new cluster from repeating a revision of the lost one. The first
 * such entry makes the revisions jump, and each further one gives a key the revision of that entry.
 */
export function applyRecovery(
  items: StateItems,
  keyTable: KeyTable,
  op: RecoveryOperation,
  revision: number,
): void {
  if (op.action !== 'skip') return renumberKey(items, keyTable, op.name, revision);
  const revisionJump = skipRevisions(items, revision, op.wallMs) - revision;
  items.set(RECOVERY_ITEM, [revision - 1 - op.unconfirmed, revisionJump] satisfies RecoveryItem);
}

function renumberKey(items: StateItems, keyTable: KeyTable, name: string, revision: number): void {
  const [confirmedRevision, revisionJump] = items.get<RecoveryItem>(RECOVERY_ITEM) ?? [revision, 0];
  const item = keyTable.find(name);
  if (item === undefined) return;
  const state = decodeKey(item);
  // All create revisions move by the same amount, because their order is the queue of a lock.
  const created = state.created > confirmedRevision ? state.created + revisionJump : state.created;
  keyTable.put(
    name,
    encodeKey({ ...state, written: revision, created }, valueIdOf(item), valueBytesOf(item)),
  );
}
