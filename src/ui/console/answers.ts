import type { IndexedFields } from '../../../machines/durable/changes.ts';
import type { Json } from '../../../machines/json.ts';
import type { OpenInvocation, PendingTimer } from '../../client/snapshots.ts';
import type { StateValue } from '../../trace/format.ts';

/** The answers of a node, as docs/http.md describes them. Times are in milliseconds since 1970. */

export type Chart = {
  readonly type: string;
  readonly version: string | null;
  readonly hash: string;
  /** The names of its `meta.indexes`. */
  readonly indexes: readonly string[];
};
export type Charts = { readonly items: readonly Chart[]; readonly files: readonly string[] };

export type Summary = {
  readonly value: StateValue;
  readonly status: string;
  readonly version: string | null;
  readonly since: number | null;
};
export type Group = Summary & { readonly count: number; readonly retrying?: true };
export type Listed = Summary & {
  readonly id: string;
  readonly fields: IndexedFields;
  readonly retrying?: true;
};
export type Page<Item, Next> = { readonly items: readonly Item[]; readonly next: Next | null };

export type Step = {
  readonly index: number;
  readonly time: number;
  readonly cause: string;
  readonly from?: string;
  readonly ignored?: true;
  readonly event: { readonly type: string; readonly [field: string]: Json };
  readonly value: StateValue;
  readonly context: Json;
  readonly status: string;
  readonly output: Json;
  /** Only in the richer encoding. */
  readonly $types?: readonly (readonly Json[])[];
};

/** The dead letters of an actor. Both fields are left out without any. */
export type Undelivered = {
  readonly undelivered?: readonly { readonly from: string; readonly event: Step['event'] }[];
  readonly undeliveredCount?: number;
};

export type Actor = Summary &
  Undelivered &
  Pick<Step, 'index' | 'context' | 'output'> & {
    readonly takes: readonly string[];
    readonly timers: readonly PendingTimer[];
    readonly invocations: readonly OpenInvocation[];
    readonly children: readonly {
      id: string;
      src: string;
      value: StateValue;
      context?: Json;
      parent?: string;
      ended: boolean;
    }[];
    readonly error: { readonly message: Json; readonly stack: string | null } | null;
  };

export type RaftMembers = {
  readonly leader: string | null;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  readonly match?: { readonly [node: string]: number };
  readonly unreachable?: readonly string[];
};
export type ConflictNodes = {
  readonly mode: string;
  readonly nodes: readonly string[];
  readonly unreachable: readonly string[];
};

/** `store` is left out by the Raft store, and only the conflict store has a `mode`. */
export type Health = {
  readonly node: string;
  readonly store?: 'postgres' | 'conflict';
  readonly mode?: string;
};

export type Register = {
  readonly chart: string;
  readonly state: string;
  readonly versions: readonly ({ readonly value: Json } & (
    | { readonly index: number }
    | { readonly ts: number }
    | { readonly vector: { readonly [actor: string]: number } }
  ))[];
  readonly context?: string;
};
