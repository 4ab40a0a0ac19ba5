import type { RecoveryOperation } from '../../../machines/operations.ts';
import type { KeyTable } from './registers/key-table.ts';
import { skipRevisions } from './restore-status.ts';
import type { StateItems } from './state-items.ts';

/** The last revision that the lost cluster is known to share, and how far the latest recovery has moved later ones. */
const RECOVERY_ITEM = 'recovery';
type RecoveryItem = readonly [confirmed: number, jump: number];

/**
 * Applies an entry with which `admin recover` keeps a new cluster from repeating a revision of the lost one. The first
 * such entry makes the revisions jump, and each further one gives a key the revision of that entry.
 * @param op `skip` or `renumberKey`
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
  const [, value, created, ...rest] = item;
  // All create revisions move by the same amount, because their order is the queue of a lock.
  const newCreated = created > confirmedRevision ? created + revisionJump : created;
  keyTable.put(name, [revision, value, newCreated, ...rest]);
}
