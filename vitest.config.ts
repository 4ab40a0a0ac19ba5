import { configDefaults, defineConfig } from 'vitest/config';

/** Tests that start processes or browsers, or simulate many runs. They take nine tenths of the time. */
const SLOW = [
  'test/{cli,end-to-end,machines/models,regressions,runtime/accelerate,testing/processes,testing/simulator,transport}/**/*.test.ts',
  'examples/**/*.test.ts',
  'test/**/*.property.test.ts',
  'test/{ui/play/{explain,page},ui/inspect/{page,panel},project/readme,server/{serve,namespaces,orders},testing/{report/browser,scenario/commands,workloads/nodes}}.test.ts',
];

/** These slow tests run first, each in a process of its own. */
const ISOLATED = [
  // They replace modules.
  'test/{runtime/accelerate/catalogue,regressions/two-processes-lock-one-directory}.test.ts',
  // They take longest. At the end of a run, they would leave the other core idle.
  'test/{runtime/accelerate/properties,machines/models/models,ui/play/explain,server/namespaces,project/readme}.test.ts',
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

const shared = {
  ...COMMON,
  name: 'shared',
  include: ['{test,examples}/**/*.test.ts'],
  exclude: [...configDefaults.exclude, ...(isQuick ? SLOW : ISOLATED)],
  // Files share their process. Otherwise each would load and compile the same modules again.
  isolate: false,
};
const isolated = { ...COMMON, name: 'isolated', include: ISOLATED };

export default defineConfig({
  test: {
    projects: (isQuick ? [shared] : [shared, isolated]).map((test) => ({ test })),
    // The node under test is the bundle that users run, so it is built once, before anything starts.
    globalSetup: ['test/support/build-once.ts'],
    reporters: ['default', './test/support/closing-line.ts'],
  },
});
