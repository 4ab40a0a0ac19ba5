/** What the server uses of this folder. */

export { LARGE_BYTES } from './context.ts';
export type { OperationKind, Result } from './events.ts';
