import { fileURLToPath } from 'node:url';
import { configDefaults, defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { MORE, soakOnly } from './test/support/more.ts';

/** These tests replace modules, so each needs a process of its own. */
const ISOLATED = ['test/regressions/two-processes-lock-one-directory.test.ts'];
/** So does this one. Only the soak runs it, because Vite would have to transform the whole simulator. */
const CATALOGUE = 'test/runtime/accelerate/catalogue.test.ts';

/** These files take longest. At the end of a run, they would leave a core idle. */
const LONGEST =
  /\/(conformance|installed-package|models|faults|trouble|store|page|pages|readme|namespaces|nodes|commands|actor-run|actors|dev|kill|seeds|imports|served-conflict-store|hostile-actors|sim-jobs|lost-directory)\.test\.ts$/;

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // A change of the project ends a process, and the next one has to load and optimize all modules again.
    const rank = ({ project, moduleId }: TestSpecification) =>
      project.name === 'isolated' ? 0 : LONGEST.test(moduleId) ? 1 : 2;
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

const V8_FLAGS = fileURLToPath(new URL('test/support/v8-flags.cjs', import.meta.url));

const COMMON = {
  // For machines that are slow or busy.
  testTimeout: 120_000 * MORE,
  hookTimeout: 120_000,
  pool: 'forks',
  setupFiles: ['test/support/measure-cpu.ts', 'test/support/fast-check.ts'],
  // More than the two cores that there may be, because many tests wait for timers, disks and other processes.
  maxWorkers: 5,
  // Tests of clusters start several processes each.
  maxConcurrency: 3,
  env: {
    // Node parses these certificates at every start, which triples its cost. The tests start it thousands of
    // times. Only the test that reaches a registry needs them.
    NODE_EXTRA_CA_CERTS: '',
    REGISTRY_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? '',
    NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(V8_FLAGS)}`,
  },
};

const shared = {
  ...COMMON,
  name: 'shared',
  include: ['{test,examples}/**/*.test.ts'],
  exclude: [...configDefaults.exclude, ...ISOLATED, CATALOGUE],
  // Files share their process. Otherwise each would load and compile the same modules again.
  isolate: false,
  // Node imports the modules itself. Vite's runner calls a getter at each use of an import: see decision 0062.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  setupFiles: ['test/support/typescript.mjs', ...COMMON.setupFiles],
};
const isolated = { ...COMMON, name: 'isolated', include: [...ISOLATED, ...soakOnly(CATALOGUE)] };

export default defineConfig({
  test: {
    projects: [shared, isolated].map((test) => ({ test })),
    // The node under test is the bundle that users run, so it is built once, before anything starts.
    globalSetup: ['test/support/build-once.ts'],
    sequence: { sequencer: LongestFirst },
    reporters: ['default', './test/support/closing-line.ts'],
  },
});
