/** What the server uses of this folder. */

export type { RywOutcome, RywReadOperation } from './operations.ts';
export type { TokenVerdict } from './token-wait.machine.ts';
