// Every Node process of the tests loads this file first: see decision 0062.
// Test processes and commands optimize later, and collect garbage on one thread, in a young generation that
// grows at once. Small programs and Maelstrom nodes gain nothing, and later versions of V8 have other flags.
const [, program = '', command = ''] = process.argv;
const gains = /vitest|tinypool/.test(program) || /^(serve|sim|check|charts|lab|test|play)$/.test(command);
if (gains && process.versions.node.startsWith('20.')) {
  require('node:v8').setFlagsFromString(
    '--interrupt-budget=1000000 --no-parallel-scavenge --semi-space-growth-factor=16',
  );
}
