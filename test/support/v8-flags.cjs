// Every Node process of the tests loads this file first: see docs/testing.md#where-the-tests-are.
// Test processes, commands and nodes optimize later and inline nothing, so the compiler has less work. They collect
// garbage on one thread, in a young generation that grows at once, and do not shrink their heap.
// Later versions of V8 have other flags.
const [, program = ''] = process.argv;
const gains = /vitest|tinypool|actorum(\.js)?$|[/\\]dist[/\\]/.test(program);
if (gains && process.versions.node.startsWith('20.')) {
  require('node:v8').setFlagsFromString(
    '--interrupt-budget=1000000 --no-turbo-inlining --no-parallel-scavenge --semi-space-growth-factor=16 ' +
      '--no-allocation-site-pretenuring --no-memory-reducer --no-compact',
  );
}
