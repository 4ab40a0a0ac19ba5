/** What the server uses of this folder. */

export { type DiskUse, reserveBytesOf, spaceForDeletions } from './disk-space.ts';
export { syncDirectory } from './journal-file.ts';
