/**
 * Tests an implementation against its machine: `planner.ts` plans the paths in the graph of a search, `execute.ts` takes
 * them in the implementation, and `shrink.ts` shortens one that fails. docs/test-your-machines.md shows how.
 * @module
 */

export { openWorld } from './async-world.ts';
export type { ModelTestResult } from './coverage.ts';
export type { ExampleStep } from './given-steps.ts';
export type { ModelTestOptions, ProtocolTestOptions, Stubs, TestWorld } from './options.ts';
export { testModel } from './test-model.ts';
export type { ModelStep } from './test-path.ts';
