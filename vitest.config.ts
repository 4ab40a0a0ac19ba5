import { configDefaults, defineConfig } from 'vitest/config';

/** Tests that start processes or browsers, or simulate many runs. They take nine tenths of the time. */
const SLOW = [
  'test/{accelerate,harness,models,process,properties,regressions,sim,transport}/**',
  'test/**/*.property.test.ts',
  'test/{play/explain,play/page,inspect/page,inspect/panel,report/browser,readme,serve/serve,serve/namespaces,serve/orders,scenario/commands,workloads/nodes}.test.ts',
];

// `npm test` alone leaves them out. `npm cit`, `npm run check` and `npx vitest run` run everything.
const isQuick = process.env.npm_command === 'test' && process.argv.slice(2).join(' ') === 'run';

export default defineConfig({
  test: {
    include: ['test/**/*.test.ts', 'examples/**/*.test.ts'],
    exclude: [...configDefaults.exclude, ...(isQuick ? SLOW : [])],
    // The node under test is the bundle that users run, so it is built once, before anything starts.
    globalSetup: ['test/build-once.ts'],
    // For machines that are slow or busy: the slowest test takes 10 s on two idle cores.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    reporters: ['default', './test/closing-line.ts'],
    pool: 'forks',
    // Half the time of quick tests would go into loading the same modules again.
    isolate: !isQuick,
    maxWorkers: 2,
    // Tests of clusters start several processes each, and two cores are all there may be.
    maxConcurrency: 3,
  },
});
