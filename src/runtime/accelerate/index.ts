/**
 * Steps XState machines several times faster, with the same results.
 * @module
 */

export { type AccelerateOptions, accelerate } from './accelerate.ts';
export { CannotAccelerate } from './operations.ts';
export { createScope } from './scope.ts';
export { withContext } from './xstate.ts';
