import type { Json } from '../json.ts';

/** The operations of the conflict store, and their outcomes. Lists of pairs stand for maps, so everything is JSON. */

/** The conflict resolution modes: last-writer-wins and version vectors. */
export const MODES = ['lww', 'vv'] as const;
export type Mode = (typeof MODES)[number];

/** A version vector in messages. Each actor has one pair; an actor that is missing has 0. */
export type VectorPairs = readonly (readonly [actor: string, count: number])[];

/** An entry that a client copies from another store. A deleted one has the value null. */
export type MergedEntry = { readonly ts: number; readonly deleted: boolean; readonly value: Json };

/** A change of one key. In mode lww, that of a session always replaces the entry that its node holds. */
type Change = { readonly key: Json; readonly context: VectorPairs; readonly isInSession?: boolean };

/** The operations of a client. `context` is what the client has seen of the key. */
export type StoreOperation =
  /** A plain write, read or delete uses the node's mode. */
  | ({ readonly type: 'kv_write'; readonly value: Json } & Change)
  | { readonly type: 'kv_read'; readonly key: Json }
  | ({ readonly type: 'kv_delete' } & Change)
  | { readonly type: 'kv_merge'; readonly entries: readonly (readonly [key: string, entry: MergedEntry])[] }
  | { readonly type: 'set_mode'; readonly mode: Mode }
  | { readonly type: 'vv_write'; readonly key: Json; readonly value: Json; readonly context: VectorPairs }
  | { readonly type: 'vv_read'; readonly key: Json }
  | { readonly type: 'vv_delete'; readonly key: Json; readonly context: VectorPairs };

/** One of the values of a key, and the version vector of its write. */
export type Sibling = { readonly value: Json; readonly vc: VectorPairs };

/** The outcomes of these operations. `reply` is the type of the reply. */
export type StoreOutcome =
  | { readonly type: 'stamped'; readonly reply: 'write_ok' | 'kv_delete_ok'; readonly ts: number }
  | {
      readonly type: 'versioned';
      readonly reply: 'write_ok' | 'kv_delete_ok' | 'vv_write_ok' | 'vv_delete_ok';
      readonly vc: VectorPairs;
    }
  | { readonly type: 'entry'; readonly key: Json; readonly value: Json; readonly ts: number }
  | {
      readonly type: 'siblings';
      readonly reply: 'kv_read_ok' | 'vv_read_ok';
      readonly key: Json;
      readonly values: readonly Sibling[];
    }
  | { readonly type: 'merged'; readonly updated: number }
  | { readonly type: 'mode.set' };
