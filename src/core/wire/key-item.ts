import type { Encoding, KeyState } from '../../../machines/register/values.ts';
import type { Json } from '../../../machines/util/json.ts';

/**
 * A `KeyState` in checkpoints and snapshots. With a `valueId`, the value is stored apart, and null here. Only this file
 * knows the positions.
 */
export type KeyItem =
  | readonly [...BasicFields]
  | readonly [...BasicFields, lease: string | null, encoding: Encoding | null]
  | readonly [
      ...BasicFields,
      lease: string | null,
      encoding: Encoding | null,
      valueId: number,
      valueBytes: number,
    ];
type BasicFields = [written: number, value: Json, created: number, version: number];

/** @param valueId where the value is stored apart, in `valueBytes` bytes */
export function encodeKey(state: KeyState, valueId?: number, valueBytes = 0): KeyItem {
  const { written, value, created, version, lease, encoding } = state;
  if (valueId !== undefined) return [written, null, created, version, lease, encoding, valueId, valueBytes];
  if (lease === null && encoding === null) return [written, value, created, version];
  return [written, value, created, version, lease, encoding];
}

/** The value is null if it is stored apart. */
export function decodeKey(item: KeyItem): KeyState {
  return {
    value: item[1],
    encoding: item[5] ?? null,
    written: item[0],
    created: item[2],
    version: item[3],
    lease: leaseOf(item),
  };
}

export function leaseOf(item: KeyItem | undefined): string | null {
  return item?.[4] ?? null;
}

/** Undefined for a value that is in the item itself. */
export function valueIdOf(item: KeyItem | undefined): number | undefined {
  return item?.[6];
}

/** The size of a value that is stored apart. */
export function valueBytesOf(item: KeyItem | undefined): number | undefined {
  return item?.[7];
}

export function inlineValueOf(item: KeyItem | undefined): Json | undefined {
  return item?.[1];
}
