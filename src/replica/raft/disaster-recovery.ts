import { listSteps } from '../../../machines/keys/transactions.ts';
import type { RecoveryOperation } from '../../../machines/operations.ts';
import type { Entry } from '../../../machines/raft/events.ts';
import type { KeyStore } from '../../server/stores/raft/keys/key-store.ts';
import { type RestorableState, skipRevisions } from '../../server/stores/raft/state/backup.ts';
import { STRING_KEY_PREFIX } from './registers/key-items.ts';
import { nameOfKey } from './registers/key-registers.ts';
import type { StateItems } from './state-items.ts';

/** The last revision that the lost cluster is known to share, and how far the latest recovery has moved later ones. */
const RECOVERY_ITEM = 'recovery';
type RecoveryItem = readonly [confirmed: number, jump: number];

/**
 * Returns the operations with which `admin recover` keeps a new cluster from repeating an index of the lost one.
 *
 * The lost nodes may have had a longer log, so the indexes jump. They may also have had other entries in place of the
 * survivor's uncommitted ones, so the keys and actors that those have changed get new indexes.
 * @param unconfirmedEntries the survivor's entries after its checkpoint. Some may not be committed
 */
export function planRecovery(unconfirmedEntries: readonly Entry[], wallMs: number): RecoveryOperation[] {
  const keys = new Set<string>();
  const actors = new Set<string>();
  for (const { op } of unconfirmedEntries) {
    if (op?.type === 'write' || op?.type === 'cas') keys.add(nameOfKey(op.key));
    if (op?.type === 'txn')
      for (const step of listSteps(op)) if (step.type === 'put') keys.add(STRING_KEY_PREFIX + step.key);
    if (op?.type === 'commit') actors.add(op.name);
  }
  return [
    { type: 'recovery', action: 'skip', wallMs: Math.floor(wallMs), unconfirmed: unconfirmedEntries.length },
    ...Array.from(keys, (name) => ({ type: 'recovery', action: 'renumberKey', name }) as const),
    ...Array.from(actors, (name) => ({ type: 'recovery', action: 'renumberActor', name }) as const),
  ];
}

/** Applies an operation of `planRecovery`, whose entry has this revision. */
export function applyRecovery(
  { items, actorTables, keys }: RestorableState,
  op: RecoveryOperation,
  revision: number,
): void {
  switch (op.action) {
    case 'skip': {
      const revisionJump = skipRevisions(items, revision, op.wallMs) - revision;
      return items.set(RECOVERY_ITEM, [revision - 1 - op.unconfirmed, revisionJump] satisfies RecoveryItem);
    }
    case 'renumberActor':
      return actorTables.renumber(op.name, revision);
    case 'renumberKey':
      return renumberKey(items, keys, op.name, revision);
  }
}

function renumberKey(items: StateItems, keys: KeyStore, name: string, revision: number): void {
  const [confirmedRevision, revisionJump] = items.get<RecoveryItem>(RECOVERY_ITEM) ?? [revision, 0];
  keys.renumber(name, ([, value, created, ...rest]) => {
    // All create revisions move by the same amount, because their order is the queue of a lock.
    const newCreated = created > confirmedRevision ? created + revisionJump : created;
    return [revision, value, newCreated, ...rest];
  });
}
