import { configDefaults, defineConfig } from 'vitest/config';

/** Tests that start processes or browsers, or simulate many runs. They take nine tenths of the time. */
const SLOW = [
  'test/{accelerate,harness,models,process,properties,regressions,sim,transport,workers}/**/*.test.ts',
  'examples/**/*.test.ts',
  'test/**/*.property.test.ts',
  'test/{play/explain,play/page,inspect/page,inspect/panel,report/browser,readme,serve/serve,serve/namespaces,serve/orders,scenario/commands,workloads/nodes}.test.ts',
];

// `npm test` alone leaves them out. `npm cit`, `npm run check` and `npx vitest run` run everything.
const isQuick = process.env.npm_command === 'test' && process.argv.slice(2).join(' ') === 'run';

const COMMON = {
  // For machines that are slow or busy: the slowest test takes 10 s on two idle cores.
  testTimeout: 120_000,
  hookTimeout: 120_000,
  pool: 'forks',
  maxWorkers: 2,
  // Tests of clusters start several processes each, and two cores are all there may be.
  maxConcurrency: 3,
};

const quick = {
  ...COMMON,
  name: 'quick',
  include: ['test/**/*.test.ts'],
  exclude: [...configDefaults.exclude, ...SLOW],
  // Half the time of quick tests would go into loading the same modules again.
  isolate: false,
};
const slow = { ...COMMON, name: 'slow', include: SLOW };

export default defineConfig({
  test: {
    projects: (isQuick ? [quick] : [quick, slow]).map((test) => ({ test })),
    // The node under test is the bundle that users run, so it is built once, before anything starts.
    globalSetup: ['test/build-once.ts'],
    reporters: ['default', './test/closing-line.ts'],
  },
});
