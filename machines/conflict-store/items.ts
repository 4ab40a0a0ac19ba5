import type { VectorEntry, VersionVector } from '../clocks/version-vector.ts';
import type { LwwEntry } from '../register/lww-entry.ts';
import type { Versions } from '../register/versions.ts';
import type { Json } from '../util/json.ts';

/**
 * An item is the unit that nodes of the conflict store compare and replicate: all data of one key in one mode, either
 * last-writer-wins (`lww`) or version vectors (`vv`). `name` is the canonical JSON of the key.
 */
export type Item =
  | { readonly kind: 'lww'; readonly name: string; readonly entry: LwwEntry }
  | { readonly kind: 'vv'; readonly name: string; readonly versions: Versions };

/**
 * The compact form in which nodes store and send an item: tuples instead of objects. `id` names the mode and the key.
 */
export type PackedItem = readonly [id: string, content: PackedEntry | readonly PackedSlot[]];

/** The compact form of a last-writer-wins entry. A deletion has only its timestamp. */
export type PackedEntry =
  | readonly [ts: number]
  | readonly [ts: number, value: Json]
  | readonly [ts: number, value: Json, event: VectorEntry];

/**
 * The compact form of one writer's latest write to a key in mode vv (a `Slot`). It has no value if a later write has
 * replaced it, or if it was a deletion.
 */
export type PackedSlot =
  | readonly [actor: string, count: number]
  | readonly [actor: string, count: number, value: Json, vc: VersionVector];
