import type { Encoding } from '../../../machines/register/index.ts';
import type { Json } from '../../../machines/util/index.ts';
import type { OutboxMessage } from './actor-changes.ts';
import type { EncodedRow, EncodedStep } from './actor-encoding.ts';

/**
 * The newest version of backups. It does not follow the cluster format, although it began as that number. In version
 * 19, an event in the outbox can have an input. docs/storage.md#change-backups-or-exports explains how to change it.
 */
export const BACKUP_VERSION = 19;
/** This never rises: every later release restores these backups. */
export const OLDEST_BACKUP_VERSION = 18;

/** Returns why a backup of this version cannot be restored, and what to do; null if it can. */
export function explainUnreadable(version: number): string | null {
  if (!Number.isInteger(version)) return 'the backup has no valid version';
  if (version > BACKUP_VERSION)
    return `the backup has version ${version}, and this release reads up to ${BACKUP_VERSION}; upgrade actorum on the nodes and for this command`;
  if (version >= OLDEST_BACKUP_VERSION) return null;
  return (
    `the backup has version ${version}, and this release reads ${OLDEST_BACKUP_VERSION} or later; restore it with the ` +
    'build that wrote it, and copy the keys and actors from there (docs/reference/upgrades.md#backups-and-exports)'
  );
}

/**
 * A line of a backup. It names no item of a store, so the layout of the state can change without it. Indexes, such as
 * those of timers, are derived from these records.
 */
export type BackupRecord =
  /** A key, with the index of its latest write. One that was written only once lacks `created` and `version`. */
  | {
      readonly key: Json;
      readonly value: Json;
      readonly index: number;
      readonly created?: number;
      readonly version?: number;
      readonly lease?: string;
      readonly encoding?: Encoding;
    }
  /** A lease. A restore gives it a whole TTL. */
  | { readonly lease: string; readonly ttlMs: number; readonly owner?: string }
  /** An actor. Its history has the steps with the numbers from `steps[0]` up to, and without, `steps[1]`. */
  | {
      readonly actor: string;
      readonly index: number;
      readonly since: number;
      readonly steps: readonly [first: number, next: number];
      readonly row: EncodedRow;
    }
  /** A step in the history of an actor. `before` is the index of the step before it, or 0. */
  | {
      readonly history: string;
      readonly number: number;
      readonly index: number;
      readonly before: number;
      readonly step: EncodedStep;
    }
  /** An event in the outbox, waiting or a dead letter, with its position in its commit. */
  | { readonly message: OutboxMessage; readonly index: number; readonly place: number }
  /**
   * The idempotency records of a client: `floor` is its `ackedBelow`, and `results` has the stored result of each number.
   * `retentionMs` is the rest of their retention. Default: an hour.
   */
  | {
      readonly requests: string;
      readonly floor: number;
      readonly results: readonly Json[];
      readonly retentionMs?: number;
    };
