import { isDeepStrictEqual } from 'node:util';
import type { KeyValue } from '../../../../machines/register/values.ts';
import type { ReferenceChange } from './served-reference.ts';

/** The checkers of watches, locks and leases. Each returns what is wrong, or null. */

/** What a watcher has got, over all its connections. The nodes say that these are all changes up to `through`. */
export type Watched = {
  readonly prefix: string;
  readonly after: number;
  through: number;
  readonly batches: ReferenceChange[][];
};

/** All times are the simulator's own, which no fault changes. */
export type HeldLease = {
  readonly id: string;
  /** A TTL after the client has sent its latest acknowledged renewal. */
  lastsUntilMs: number;
  revokedMs: number | null;
  /** When the first node has applied its expiry. */
  expiredMs: number | null;
  lock: { readonly token: number; readonly askedMs: number; readonly grantedMs: number } | null;
};

/** @param committed the changes of the committed log, according to the reference */
export function checkWatch(
  { prefix, after, through, batches }: Watched,
  committed: readonly ReferenceChange[],
): string | null {
  const watch = `the watch of "${prefix}" after ${after}`;
  const got = batches.flat();
  if (got.some(({ index }, i) => index < (got[i - 1]?.index ?? 0))) return `${watch} is out of order`;
  if (batches.some((batch, i) => batch[0]?.index === batches[i - 1]?.at(-1)?.index))
    return `${watch} splits a revision`;
  const wanted = committed.filter(
    ({ name, index }) => name.startsWith(`kv/${prefix}`) && index > after && index <= through,
  );
  return isDeepStrictEqual(got, wanted) ? null : `${watch} differs from the committed changes`;
}

/** All keys and their number, as one read has returned them. */
export type Listing = {
  readonly revision: number;
  readonly items: readonly KeyValue[];
  readonly count: number;
};

export function checkListing(
  { revision, items, count }: Listing,
  committed: readonly ReferenceChange[],
): string | null {
  const wanted = new Map<string, unknown>();
  for (const { index, name, value } of committed) {
    if (index > revision || !name.startsWith('kv/')) continue;
    if (value === undefined) wanted.delete(name);
    else wanted.set(name, value);
  }
  const got = new Map(items.map(({ key, value }) => [`kv/${key}`, value]));
  return count === wanted.size && isDeepStrictEqual(got, wanted)
    ? null
    : `a list is not the state at revision ${revision}`;
}

export function checkLocks(leases: readonly HeldLease[]): string | null {
  const holders = leases.flatMap(({ lock, lastsUntilMs, revokedMs }) =>
    lock === null ? [] : { ...lock, untilMs: Math.min(lastsUntilMs, revokedMs ?? lastsUntilMs) },
  );
  for (const one of holders) {
    for (const other of holders.filter((holder) => holder !== one)) {
      if (one.token === other.token || (one.grantedMs < other.askedMs && one.token > other.token))
        return `the fencing token ${other.token} follows ${one.token}`;
      if (one.token < other.token && other.grantedMs < one.untilMs)
        return `${one.token} and ${other.token} hold the lock together`;
    }
  }
  return null;
}

export function checkLeases(leases: readonly HeldLease[]): string | null {
  const early = leases.find(({ expiredMs, lastsUntilMs }) => expiredMs !== null && expiredMs < lastsUntilMs);
  return early === undefined ? null : `a lease has ended early: ${JSON.stringify(early)}`;
}
