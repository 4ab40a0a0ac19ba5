/** What the server uses of this folder. */

export { loadUnderTest } from './protocol/load.ts';
export type { Claim } from './protocol/properties.ts';
