/** Why a node cannot start from its directory, or continue with it. */
export type StorageErrorKind =
  /** A record that was acknowledged is corrupt or missing. */
  | 'corrupt'
  /** The directory was written by a version of Actorum whose format this version cannot read. */
  | 'format'
  /** The directory belongs to another node or cluster. */
  | 'identity'
  /** Another process uses the directory. */
  | 'locked'
  /** The path is not a node's directory, or cannot be read or written. */
  | 'unusable';

/** A problem with stored state. Its message is one line: the fault, and what to do about it. */
export class StorageError extends Error {
  override readonly name = 'StorageError';
  readonly kind: StorageErrorKind;
  /** What is wrong, without the directory's name. */
  readonly fault: string;
  /** What to do about it. */
  readonly advice: string;

  constructor(kind: StorageErrorKind, fault: string, advice: string) {
    super(`${fault}; ${advice}`);
    this.kind = kind;
    this.fault = fault;
    this.advice = advice;
  }
}

/** Whether an error is a `StorageError`. Compares names, because each bundle has its own copy of the class. */
export function isStorageError(error: unknown): error is StorageError {
  return error instanceof Error && error.name === 'StorageError';
}

/** What to do when acknowledged data is lost. */
export const RESTORE_ADVICE =
  'if the rest of the cluster is running, move the directory away and start the node again to copy the data from its peers';

/** @param fault names the record and the corruption, such as "log record 17 is corrupt" */
export function createCorruptionError(fault: string): StorageError {
  return new StorageError(
    'corrupt',
    fault,
    `acknowledged data is lost on this node ("npx actorum inspect-data" lists all corruption); ${RESTORE_ADVICE}`,
  );
}

/** Creates the error for a node whose log contradicts its leader's at this index, or whose scrub there was outvoted. */
export function createDivergenceError(index: number): StorageError {
  return new StorageError(
    'corrupt',
    `the data of this node differs from that of the majority at index ${index}`,
    'do not delete its directory: if another node was restored from an old copy, it may be the only one with some acknowledged writes. ' +
      'To get them back, run "npx actorum admin recover" on this directory alone. To return the node to its cluster without them, ' +
      'move the directory away and start the node again, while the other members form a majority',
  );
}

/** Explains why a node stops whose committed entries, up to this index, are older than all terms that its leader knows. */
export function describeMissingEvidence(index: number): string {
  return (
    `the leader no longer knows the terms up to index ${index}, so this node cannot tell whether its data differs from that of the majority; ` +
    'if another member has run 0.4.0 or later since this node fell behind, make it the leader, and start this node again. ' +
    'Otherwise move the directory away and start the node again, while the other members form a majority. Keep the directory if ' +
    'another node may have been restored from an old copy, because it may then be the only one with some acknowledged writes'
  );
}
