import { Subject } from 'rxjs';
import { invariant } from '../../../machines/util/assert.ts';

/**
 * The newest format that this release reads and writes. One number covers all that another release may have to read:
 * data directories, rows and functions in PostgreSQL, and messages between nodes. Backups and exports have versions of
 * their own. docs/storage.md#change-a-released-format explains how to change it.
 */
export const FORMAT = 27;
/**
 * The `FORMAT` of the previous release. It is the oldest format that this release writes, and the oldest one of a node
 * that it runs beside.
 */
export const PREVIOUS_FORMAT = 26;
/** The oldest format of stored data that this release opens. It never rises. */
export const OLDEST_FORMAT = 18;

/** A range of formats, both ends included. */
export type FormatRange = { readonly oldest: number; readonly newest: number };

const WRITABLE: FormatRange = { oldest: PREVIOUS_FORMAT, newest: FORMAT };

/** Whether this release opens a data directory or a schema of this format. */
export function canOpen(format: number): boolean {
  return isWithin(format, { oldest: OLDEST_FORMAT, newest: FORMAT });
}

function isWithin(format: number, { oldest, newest }: FormatRange): boolean {
  return Number.isInteger(format) && format >= oldest && format <= newest;
}

/** Names the writer of data that this release cannot open, for an error that continues "was written by". */
export function describeWriter(format: number): string {
  const which = format > FORMAT ? 'a newer' : 'an earlier';
  return `${which} version of actorum (format ${format}; this version reads formats ${OLDEST_FORMAT} to ${FORMAT})`;
}

/** What to do about a running node that is older than the previous release. */
export const FULL_STOP_ADVICE =
  'stop the whole cluster, upgrade every node, and then start them again (docs/upgrades.md)';

/**
 * The format that a node may write, like etcd's cluster version. It rises once all members support a newer one, and
 * never falls. Until then an upgraded node writes only what the previous release can read.
 */
export class ClusterFormat {
  /** The formats that this node can write. */
  readonly supported: FormatRange;
  /** Emits each new format. Subscribers record it at once, so that the record precedes all data in that format. */
  readonly raises = new Subject<number>();
  #current: number;

  /** @param current the format of the node's data. A node without data starts with that of the previous release */
  constructor(current = PREVIOUS_FORMAT, supported = WRITABLE) {
    this.#current = current;
    this.supported = supported;
  }

  get current(): number {
    return this.#current;
  }

  /** Does nothing unless `format` is newer than the current one. */
  raise(format: number): void {
    if (format <= this.#current) return;
    invariant(isWithin(format, this.supported), 'a node adopts only a format that it supports', () => format);
    this.#current = format;
    this.raises.next(format);
  }
}
