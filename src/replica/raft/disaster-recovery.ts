import { listSteps } from '../../../machines/keys/transactions.ts';
import type { RecoveryOperation } from '../../../machines/operations.ts';
import type { Entry } from '../../../machines/raft/events.ts';
import type { ActorTables } from './actor-tables.ts';
import { skipRevisions } from './backup.ts';
import { type KeyItem, nameOfKey, STRING_KEYS } from './key-registers.ts';
import type { StateItems } from './state-items.ts';

/**
 * Returns the operations with which `admin recover` keeps a new cluster from repeating an index of the lost one.
 *
 * The lost nodes may have had a longer log, so the indexes jump. They may also have had other entries in place of the
 * survivor's uncommitted ones, so the keys and actors that those have changed get new indexes.
 * @param unconfirmed the survivor's entries after its checkpoint. Its disk does not say which of them were committed
 */
export function planRecovery(unconfirmed: readonly Entry[], wallMs: number): RecoveryOperation[] {
  const keys = new Set<string>();
  const actors = new Set<string>();
  for (const { op } of unconfirmed) {
    if (op?.type === 'write' || op?.type === 'cas') keys.add(nameOfKey(op.key));
    if (op?.type === 'txn')
      for (const step of listSteps(op)) if (step.type === 'put') keys.add(STRING_KEYS + step.key);
    if (op?.type === 'commit') actors.add(op.name);
  }
  return [
    { type: 'recovery', action: 'skip', wallMs: Math.floor(wallMs) },
    ...Array.from(keys, (name) => ({ type: 'recovery', action: 'renumberKey', name }) as const),
    ...Array.from(actors, (name) => ({ type: 'recovery', action: 'renumberActor', name }) as const),
  ];
}

/** Applies an operation of `planRecovery`, whose entry has this revision. */
export function applyRecovery(
  items: StateItems,
  tables: ActorTables,
  op: RecoveryOperation,
  revision: number,
): void {
  switch (op.action) {
    case 'skip':
      return skipRevisions(items, revision, op.wallMs);
    case 'renumberActor':
      return tables.renumber(op.name, revision);
    case 'renumberKey': {
      const item = items.get<KeyItem>(op.name);
      if (item !== undefined) items.set(op.name, [revision, ...item.slice(1)]);
    }
  }
}
