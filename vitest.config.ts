import { readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { MORE, SOAK, soakOnly } from './test/support/more.ts';

const FILES = ['test', 'examples']
  .flatMap((folder) =>
    readdirSync(new URL(folder, import.meta.url), { recursive: true }).map((name) => `${folder}/${name}`),
  )
  .filter((file) => file.endsWith('.test.ts') && !file.includes('node_modules'))
  .filter((file) => SOAK || !file.endsWith('.soak.test.ts'));

/** The project of a test file, by its path. `npm test` runs `core` and `isolated`, and `npm run test:all` all four. */
function projectOf(file: string): 'core' | 'isolated' | 'extended' | 'e2e' {
  // A test that replaces modules needs a process of its own.
  if (/\/(catalogue|new-filter)\.soak\.test\.ts$/.test(file)) return 'isolated';
  // Only `e2e` installs the packages of this example.
  if (file.startsWith('examples/agent/')) return 'e2e';
  // The parts of the server that mostly compute.
  if (/^(test\/server\/(actors|testing|wire|stores\/raft\/(keys|state))|examples)\//.test(file))
    return 'extended';
  if (/^test\/(server|client|end-to-end)\/|\.e2e\.test\.ts$/.test(file)) return 'e2e';
  if (/^test\/tools\/(util\/|cli\/disk-inspection|model-test\/async-world)/.test(file)) return 'core';
  // The tools around the core, and the rules of this repository. Model-based testing (`paths`) belongs to the core.
  if (/^test\/(tools(?!\/(paths|lab|ui)\/)|tools\/ui\/play|core\/maelstrom\/protocol|project)\//.test(file))
    return 'extended';
  return 'core';
}

/** The files that run first, in this order. At the end of a run, a long file would leave a core idle. */
const FIRST = [
  ...soakOnly(
    /\/(full-disk|backlog-limits|large-deletion-[\w-]+|small-objects-[\w-]+|lagging-[\w-]+)\.test\.ts$/,
  ),
  /\/guarantees\/(killed-leader|maelstrom)\.test\.ts$|\.pipes\.test\.ts$/,
  /\/(conformance|store|trouble|repairs|models|reductions|actor-run|disk-space\.model\.soak)\.test\.ts$/,
  // These keep the cores busy while the others wait.
  /\/(installed-package|client-package|nodes|actors|durable|large-actors|sandbox|charts|test|page)(\.e2e)?\.test\.ts$/,
  /\/(readme|first-node-starts-a-second-cluster|conflict-store|hostile-actors|ready-before-catching-up)(\.e2e)?\.test\.ts$/,
  /\/(commands|indexes|full-disk|backup|mistakes|tcp|faults|deploys?|pages|draw|large)(\.e2e)?\.test\.ts$/,
  // Vitest starts the smallest files last, and these take long for their size.
  /\/(real-subjects|stores|edited-chart-[\w-]+)\.e2e\.test\.ts$/,
  /\/(conflict-store-outgrows-its-heap|backlog-never-loads-over-a-slow-link)\.test\.ts$/,
];

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // A change of the project ends a process, and the next one has to load and optimize all modules again.
    const rank = ({ project, moduleId }: TestSpecification) =>
      project.name === 'isolated' ? -1 : [...FIRST, /./].findIndex((names) => names.test(moduleId));
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

const COMMON = {
  // For machines that are slow or busy. A soak has the real sizes, however few its runs are.
  testTimeout: SOAK ? 120_000 * Math.max(10, MORE) : 300_000,
  hookTimeout: 120_000,
  expect: { poll: { timeout: 60_000 } },
  pool: 'forks',
  setupFiles: [
    ...(process.env.CPU_TIMES ? ['test/support/measure-cpu.ts'] : []),
    'test/support/fast-check.ts',
  ],
  // Tests of clusters start several processes each.
  maxConcurrency: 3,
  env: {
    // Node parses these certificates at every start, which triples its cost. The tests start it thousands of
    // times. Only the test that reaches a registry needs them.
    NODE_EXTRA_CA_CERTS: '',
    REGISTRY_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? '',
  },
};

const SHARED = {
  ...COMMON,
  // Files share their process. Otherwise each would load and compile the same modules again.
  isolate: false,
  setupFiles: ['test/support/compiler.ts', ...COMMON.setupFiles],
  // Node imports the modules itself. Vite's runner calls a getter at each use of an import: see
  // docs/testing.md#where-the-tests-are. Coverage needs that runner, because it can only map code that Vite has
  // transformed.
  experimental: { viteModuleRunner: process.argv.includes('--coverage'), nodeLoader: false },
};

// Each process has to optimize the same code again, so files that compute get few processes. The one beyond the cores
// covers the files that wait.
const CPU_BOUND = { maxWorkers: availableParallelism() + 1, sequence: { groupOrder: 1 } };
// A project's setup runs only if one of its files does, so `npm test` installs nothing.
const WITH_AGENT = { globalSetup: ['scripts/install-agent.mjs'] };
const PROJECTS = {
  core: { ...SHARED, ...CPU_BOUND },
  isolated: { ...COMMON, ...CPU_BOUND },
  extended: { ...SHARED, maxWorkers: availableParallelism(), sequence: { groupOrder: 2 } },
  // Files that wait need more processes than cores. But each starts servers, which starve on a slow machine.
  e2e: { ...SHARED, ...WITH_AGENT, maxWorkers: 5, sequence: { groupOrder: 3 } },
};

export default defineConfig({
  test: {
    projects: Object.entries(PROJECTS).map(([name, options]) => ({
      test: { ...options, name, include: FILES.filter((file) => projectOf(file) === name) },
    })),
    // The node under test is the bundle that users run, so it is built once, before anything starts.
    globalSetup: ['test/support/build-once.ts'],
    sequence: { sequencer: LongestFirst },
    // Only for `npm run coverage`. Code that runs in child processes or in a browser is not counted.
    coverage: {
      include: ['src/**/*.ts', 'machines/**/*.ts'],
      reporter: ['text-summary', 'html'],
      reportOnFailure: true,
    },
    reporters: ['default', './test/support/closing-line.ts'],
  },
});
