/** What the server uses of this folder. */

export { addParents, prune } from './lineage.ts';
export type { LwwEntry } from './lww-entry.ts';
export { MAX_COUNT } from './owner.ts';
export {
  ABSENT,
  type Bytes,
  type Encoding,
  isInRange,
  isSingleKey,
  type KeyContent,
  type KeyRange,
  type KeyState,
  type KeyValue,
  overwrite,
  rangeOfKey,
  rangeOfPrefix,
  viewOf,
} from './values.ts';
export { read, type Versions } from './versions.ts';
