import { decodeKey, encodeKey, valueBytesOf, valueIdOf } from '../../wire/key-item.ts';
import type { KeyTable } from './registers/key-table.ts';
import { skipRevisions } from './restore-status.ts';
import type { StateItems } from './state-items.ts';

/**
 * A log operation that `actorum admin recover` appends when it builds a new cluster from the data of a lost one. These
 * operations keep the new cluster from reusing a revision that the lost one has shown to clients.
 */
export type RecoveryOperation =
  /**
   * `skip` makes the revisions jump above any that a cluster can have used by `wallMs` (ms since 1970). `unconfirmed`
   * is the number of entries just before this one that the lost cluster may not have committed.
   */
  | {
      readonly type: 'recovery';
      readonly action: 'skip';
      readonly wallMs: number;
      readonly unconfirmed: number;
    }
  /** `renumberKey` gives a key this entry's revision, if the key exists. `name` is the name of its register. */
  | { readonly type: 'recovery'; readonly action: 'renumberKey'; readonly name: string };

/**
 * The name of the state item that describes the latest disaster recovery. It holds the last revision that the lost
 * cluster is known to have committed, and the amount by which the recovery has raised later revisions. The
 * recovery raises them so that it repeats no revision that a client may have seen.
 */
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
  // Raise all unconfirmed create revisions by the same amount. Their order must stay, because it is the order in which
  // clients wait for a lock.
  const created = state.created > confirmedRevision ? state.created + revisionJump : state.created;
  keyTable.put(
    name,
    encodeKey({ ...state, written: revision, created }, valueIdOf(item), valueBytesOf(item)),
  );
}
