import type { RestoreOperation } from '../../machines/operations.ts';
import type { Answer } from './actor-service.ts';

/** The records of a backup as JSON, a page at a time. */
export type BackupPages = Iterable<readonly string[]> | AsyncIterable<readonly string[]>;

/** Backups and restores, as the HTTP interface sees them. The Raft store and the PostgreSQL store both implement it. */
export type BackupStore = {
  /**
   * Calls `send` with a snapshot that includes every acknowledged change, and holds the snapshot until `send` has ended.
   * @throws HttpError when the store cannot answer
   */
  backup(
    send: (header: { readonly cluster: string; readonly index: number }, pages: BackupPages) => Promise<void>,
  ): Promise<void>;
  restore(op: RestoreOperation, bytes: number): Promise<Answer>;
};
