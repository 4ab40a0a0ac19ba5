import { Subject } from 'rxjs';
import { invariant } from '../../../machines/assert.ts';

/**
 * The newest format that this release reads and writes. One number covers all that another release may have to read:
 * data directories, rows and functions in PostgreSQL, and messages between nodes. Backups and exports have versions of
 * their own. Decision 0080 explains how to change it.
 */
export const FORMAT = 24;
/** The oldest format that this release reads and writes. It is at most the `FORMAT` of the previous release. */
export const OLDEST_FORMAT = 24;

/** The formats that a release supports, both ends included. */
export type FormatRange = { readonly oldest: number; readonly newest: number };

const SUPPORTED: FormatRange = { oldest: OLDEST_FORMAT, newest: FORMAT };

export function isSupported(format: number, { oldest, newest } = SUPPORTED): boolean {
  return Number.isInteger(format) && format >= oldest && format <= newest;
}

/** Returns "format 10" or "formats 10 to 11". */
export function describeFormats({ oldest, newest } = SUPPORTED): string {
  return oldest === newest ? `format ${newest}` : `formats ${oldest} to ${newest}`;
}

/** Names the writer of data in an unsupported format, for an error that continues "was written by". */
export function describeWriter(format: number): string {
  const which = format > FORMAT ? 'a newer' : 'an earlier';
  return `${which} version of actorum (format ${format}; this version reads ${describeFormats()})`;
}

/**
 * The format that a node may write, like etcd's cluster version. It rises once all members support a newer one, and
 * never falls. Until then an upgraded node writes only what the previous release can read.
 */
export class ClusterFormat {
  readonly supported: FormatRange;
  /** Emits each new format. Subscribers record it at once, so that the record precedes all data in that format. */
  readonly raises = new Subject<number>();
  #current: number;

  /** @param current the format of the node's data. A node without data starts with the oldest one */
  constructor(current = OLDEST_FORMAT, supported = SUPPORTED) {
    this.#current = current;
    this.supported = supported;
  }

  get current(): number {
    return this.#current;
  }

  /** Does nothing unless `format` is newer than the current one. */
  raise(format: number): void {
    if (format <= this.#current) return;
    invariant(
      isSupported(format, this.supported),
      'a node adopts only a format that it supports',
      () => format,
    );
    this.#current = format;
    this.raises.next(format);
  }
}
