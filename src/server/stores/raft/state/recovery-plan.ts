import type { Entry } from '../../../../../machines/raft/index.ts';
import type { RecoveryOperation } from '../../../../core/replica/raft/index.ts';
import { nameOfKey, STRING_KEY_PREFIX } from '../../../../core/replica/raft/registers/index.ts';
import { registerOperations } from '../../../../core/wire/index.ts';
import type { CommitOperation } from '../../../wire/actor-encoding.ts';
import type { LoggedOperation } from '../../../wire/operations.ts';
import { listSteps } from '../../../wire/transactions.ts';

/** Like `renumberKey`, `renumberActor` gives an actor the index of its entry. */
export type ServedRecovery =
  RecoveryOperation | { readonly type: 'recovery'; readonly action: 'renumberActor'; readonly name: string };

/** All commands in the log of `actorum serve`. */
export type ServedCommand = LoggedOperation | CommitOperation | ServedRecovery;

/**
 * Returns the operations with which `admin recover` keeps a new cluster from repeating an index of the lost one.
 *
 * The lost nodes may have had a longer log, so the indexes jump. They may also have had other entries in place of the
 * survivor's uncommitted ones, so the keys and actors that those have changed get new indexes.
 * @param unconfirmedEntries the survivor's entries after its checkpoint. Some may not be committed
 */
export function planRecovery(unconfirmedEntries: readonly Entry[], wallMs: number): ServedRecovery[] {
  const keys = new Set<string>();
  const actors = new Set<string>();
  for (const entry of unconfirmedEntries) {
    const op = entry.op as ServedCommand | null;
    if (op !== null && 'key' in op && registerOperations.kindOf(op) === 'command')
      keys.add(nameOfKey(op.key));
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
