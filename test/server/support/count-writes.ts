import { onTestFinished, vi } from 'vitest';
import { RowWrites } from '../../../src/server/stores/postgres/rows.ts';
import { ActorTables } from '../../../src/server/stores/raft/state/actor-tables.ts';
import { onPostgres } from '../../support/on-postgres.ts';

/** Returns a function that counts the characters which the store has got since its last call. */
export function countWrites(): () => number {
  const lists = vi.spyOn(RowWrites.prototype, 'lists');
  const apply = vi.spyOn(ActorTables.prototype, 'apply');
  onTestFinished(() => void vi.restoreAllMocks());
  return () => {
    const written = onPostgres() ? lists.mock.results : apply.mock.calls;
    const { length } = JSON.stringify(written);
    vi.clearAllMocks();
    return length;
  };
}
