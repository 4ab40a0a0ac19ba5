/** What the server uses of this folder. */

export { isLater } from './contents.ts';
export { createCorruptionError, isStorageError, StorageError } from './storage-error.ts';
export type { Superblock } from './superblock.ts';
