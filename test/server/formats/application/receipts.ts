import type { Lock } from '../../../../src/client/index.ts';

/** What the clients of the golden application have kept from the release that stored it. */

/** The first released format that has each feature. */
export const FIRST_FORMAT = { sessions: 21, signatures: 23, sendWithInput: 24 } as const;

/** The results of the requests in requests.ts, by their names. */
export type Results = Readonly<Record<string, unknown>>;

export type ActorReceipts = {
  readonly results: Results;
  /** The idempotency key of each order's invocation, by the id of the order. */
  readonly charges: Readonly<Record<string, string>>;
  /** When the last timer of `alarm/a` is due, in milliseconds since 1970. */
  readonly farDueMs: number;
  /** The position of a watcher after the first of three steps of `counter/watched`. */
  readonly index: number;
  /** The same, for a watcher under the `authorize` hook. */
  readonly signedCursor: string;
};

export type KeyReceipts = {
  readonly results: Results;
  /** The id of the lease of the key `leased/long`. */
  readonly lease: string;
  /** The holder of `locks/report`, and the lease of the client that waits behind it. */
  readonly lock: Pick<Lock, 'token' | 'isHeld'> & { readonly holder: string; readonly waiter: string };
  /** The session token after the write of `session`. */
  readonly cookie: string;
};

export type ConflictReceipts = {
  /** The session token after the writes that only n1 has. */
  readonly cookie?: string;
  /** In mode `vv`, the context of the siblings of `cart`, before the last one was added. */
  readonly context?: string;
};

type RaftReceipts = { readonly actors: ActorReceipts; readonly keys: KeyReceipts };
/** The position of a watcher of the prefix `watched/`, before two changes. */
type Watched = { readonly cursor: string };

/** The file `receipts.json`. Each field belongs to the stored data of that name. */
export type Receipts = {
  readonly 'raft-log': RaftReceipts & Watched;
  readonly 'raft-checkpoint': RaftReceipts & Watched;
  readonly 'raft-cluster': RaftReceipts;
  readonly postgres: { readonly actors: ActorReceipts };
  readonly lww: ConflictReceipts;
  readonly vv: ConflictReceipts;
  /** The session token of `actorum node --workload ryw-kv`, and the vector of a write to `lww-kv`. */
  readonly node: { readonly index: number; readonly vector: object };
};
