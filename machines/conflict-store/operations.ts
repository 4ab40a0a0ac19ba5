import type { Json } from '../util/json.ts';

/**
 * These types describe the operations of the conflict store, and their outcomes. They use lists of pairs in place of
 * maps, so that everything is JSON.
 */

/** The conflict resolution modes: last-writer-wins and version vectors. */
export const MODES = ['lww', 'vv'] as const;
export type Mode = (typeof MODES)[number];

/** A version vector in messages. Each actor has one pair; an actor that is missing has 0. */
export type VectorPairs = readonly (readonly [actor: string, count: number])[];

/** An entry that a client copies from another store. A deleted one has the value null. */
export type MergedEntry = { readonly ts: number; readonly deleted: boolean; readonly value: Json };

/**
 * The fields that a write and a deletion share. In mode lww, a change with `supersedes` gets a timestamp above that of
 * the node's current entry. So it always wins on that node. `actorum serve` sets it, and a Maelstrom node does not.
 * The timestamp is then also above `afterTs`, that of an earlier write of the client which this node may lack.
 */
type Change = {
  readonly key: Json;
  readonly context: VectorPairs;
  readonly supersedes?: boolean;
  readonly afterTs?: number;
};

/** The operations that a client can request. `context` is the version vector of what the client has seen of the key. */
export type StoreOperation =
  /**
   * `kv_write`, `kv_read` and `kv_delete` use the node's current mode. The `vv_` operations always use version vectors.
   */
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

/** The outcomes of the conflict store's operations. `reply` is the `type` of the message that the client gets. */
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
