import type { Json } from '../util/json.ts';
import { fromJson } from '../util/parse-json.ts';

/** A byte string, held in a JavaScript string with one code unit per byte. Such strings compare as their bytes do. */
export type Bytes = string;

/** The keys from `from` (inclusive) to `to` (exclusive). If `to` is null, the range has no upper bound. */
export type KeyRange = { readonly from: Bytes; readonly to: Bytes | null };

/**
 * The ways in which a stored string can represent a value that a client wrote as bytes: as JSON text, as other text, or
 * as raw `Bytes` (`binary`). JSON documents, such as backups, use `base64` in place of `binary`.
 */
export const ENCODINGS = ['json', 'text', 'binary', 'base64'] as const;
/** @useDeclaredType */
export type Encoding = (typeof ENCODINGS)[number];

/** A stored value. Without an encoding it was written as JSON, and may be any JSON value. */
export type KeyContent = { readonly value: Json; readonly encoding: Encoding | null };

/** The stored state of a key: its value, and the metadata of its writes. */
export type KeyState = KeyContent & {
  /** The revision of its latest write. */
  readonly written: number;
  /** The revision of the write that created it. */
  readonly created: number;
  /** The number of writes since it was created, from 1. */
  readonly version: number;
  /** The id of the lease that the key is attached to. */
  readonly lease: string | null;
};

export type KeyValue = KeyState & { readonly key: Bytes };

/**
 * The state of a key that does not exist. Conditional writes and transactions compare against these zeros, as in etcd.
 */
export const ABSENT: KeyState = {
  value: null,
  encoding: null,
  written: 0,
  created: 0,
  version: 0,
  lease: null,
};

/** Returns the state of a key after a write at `revision`. A write without a lease detaches the key from its lease. */
export function overwrite(
  before: KeyState,
  write: Pick<KeyState, 'value'> & Partial<Pick<KeyState, 'encoding' | 'lease'>>,
  revision: number,
): KeyState {
  return {
    value: write.value,
    encoding: write.encoding ?? null,
    written: revision,
    created: before.created || revision,
    version: before.version + 1,
    lease: write.lease ?? null,
  };
}

/** Returns a value as HTTP clients see it. Text is a string, and binary data is `{ "$base64": … }`. */
export function viewOf({ value, encoding }: KeyContent): Json {
  if (encoding === 'json') return fromJson(value as string) as Json;
  if (encoding === 'binary') return { $base64: btoa(value as string) };
  return encoding === 'base64' ? { $base64: value } : value;
}

export function rangeOfKey(key: Bytes): KeyRange {
  return { from: key, to: `${key}\0` };
}

export function rangeOfPrefix(prefix: Bytes): KeyRange {
  // This code unit is higher than any byte, so the range covers every key with the prefix.
  return { from: prefix, to: `${prefix}\u0100` };
}

export function isSingleKey({ from, to }: KeyRange): boolean {
  return to?.length === from.length + 1 && to.charCodeAt(from.length) === 0 && to.startsWith(from);
}

export function isInRange({ from, to }: KeyRange, key: Bytes): boolean {
  return key >= from && (to === null || key < to);
}
