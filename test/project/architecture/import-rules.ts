import type { IForbiddenRuleType } from 'dependency-cruiser';

/** The folders of src/. Each imports only earlier ones, and machines/. */
const LAYERS = [
  'util',
  'runtime',
  'wire',
  'host',
  'client',
  'storage',
  'replica',
  'actors',
  'transport',
  'trace',
  'maelstrom',
  'stores',
  'server',
  'testing',
  'lab',
  'ui',
  'cli',
];

/** The folders of src/server/actors/, in the same kind of order. */
const ACTORS = ['model', 'step', 'executor', 'owner'];

/** The folders of src/server/, in the same kind of order. */
const SERVER = ['http', 'routes', 'etcd', 'executor'];

/** The folders of src/testing/, in the same kind of order. */
const TESTING = [
  'histories',
  'paths',
  'faults',
  'workloads',
  'report',
  'scenario',
  'model-check',
  'simulator',
  'test-node',
  'processes',
];

/** The folders of src/ui/, in the same kind of order. */
const UI = ['charts', 'inspect', 'console', 'play'];

/** Code that runs in browsers, in the simulator, or in both. */
const PORTABLE = [
  '^src/(util|runtime|wire|client|storage|replica|actors|trace|lab)/',
  '^src/testing/(histories|paths|faults|workloads|simulator|report/(draw|page))/',
  '^src/ui/(charts|console|play|inspect/page)/',
];

/** Parts of those folders that run only in Node. */
const NODE_ONLY = [
  '^src/trace/run-trace\\.ts$',
  '^src/storage/files/',
  '^src/replica/open-disk\\.ts$',
  '^src/actors/step/actor-monitor\\.ts$',
  '^src/server/actors/executor/(child-process|code-version|sandbox|task-board|task-tracker|watchdog)\\.ts$',
];

/** The files of src/cli/ that test or show something. All others belong to commands for production. */
const TOOLS = '^src/cli/(check|inspect|lab|observers|play|sim|test|verify|worker-pool)[.-]';
/** This file loads a tool only when the command line names it. */
const LOADERS = '^src/cli/main\\.ts$';

/** The client, and the files that it shares with the nodes. */
const CLIENT = [
  '^src/client/',
  '^src/wire/(actor-lists|machine-types|rich-json|snapshot-deltas)\\.ts$',
  '^src/util/hash\\.ts$',
];

const packages = (...names: string[]) => `(^|/)node_modules/(${names.join('|')})/`;

/** Each folder of `parent` is listed, and imports none that comes later. */
function ordered(name: string, parent: string, folders: readonly string[]): IForbiddenRuleType[] {
  const within = (some: readonly string[]) => `^${parent}/(${some.join('|')})/`;
  const comment = `the folders of ${parent}/ import only earlier ones: ${folders.join(', ')}`;
  return [
    ...folders.slice(0, -1).map((folder, i) => ({
      name,
      comment,
      from: { path: within([folder]) },
      to: { path: within(folders.slice(i + 1)) },
    })),
    {
      name: 'known-folders',
      comment: 'move the file, or give its folder a place in test/project/architecture/import-rules.ts',
      from: {},
      module: {
        path: `^${parent}/`,
        pathNot: [within(folders), '^src/testing/index\\.ts$', '^src/(actors|server)/[^/]+$'],
        numberOfDependentsLessThan: 100,
      },
    },
  ];
}

/** The rules for dependency-cruiser. Imports of types count, unless a rule excludes them. */
export const IMPORT_RULES: readonly IForbiddenRuleType[] = [
  ...ordered('layers', 'src', LAYERS),
  ...ordered('actors-layers', 'src/server/actors', ACTORS),
  ...ordered('server-layers', 'src/server', SERVER),
  ...ordered('testing-layers', 'src/testing', TESTING),
  ...ordered('ui-layers', 'src/ui', UI),
  {
    name: 'top-files-last',
    comment:
      'the files at the top of src/server/actors/ and src/server/ build on their folders, not the reverse',
    from: { path: '^src/(actors|server)/[^/]+/', pathNot: '^src/server/executor/' },
    to: { path: '^src/$1/[^/]+$' },
  },
  {
    name: 'stores-without-maelstrom',
    comment: 'move what a store shares with the Maelstrom node to src/replica/',
    from: { path: '^src/server/stores/' },
    to: { path: '^src/maelstrom/' },
  },
  {
    name: 'actors-without-client',
    comment: 'move what durable actors share with the client to src/wire/',
    from: { path: '^src/server/actors/' },
    to: { path: '^src/client/' },
  },
  {
    name: 'independent-stores',
    comment: 'move what two stores share out of their folders',
    from: { path: '^src/server/stores/([^/]+)/' },
    to: { path: '^src/server/stores/[^/]+/', pathNot: '^src/server/stores/$1/' },
  },
  {
    name: 'no-testing-in-production',
    comment: 'a command for production loads nothing of src/testing/, not even through other files',
    from: { path: '^src/cli/', pathNot: [TOOLS, LOADERS] },
    to: { path: '^src/testing/', reachable: true },
  },
  {
    name: 'testing-on-demand',
    comment: 'load src/testing/ with import(), and only for the option that needs it',
    from: { path: LOADERS },
    to: { path: '^src/testing/', dependencyTypesNot: ['dynamic-import'] },
  },
  {
    name: 'etcd-on-demand',
    comment: 'load src/server/etcd/ with import(), so that only nodes with --etcd load gRPC',
    from: { pathNot: '^src/server/etcd/' },
    to: { path: '^src/server/etcd/', dependencyTypesNot: ['dynamic-import', 'type-only'] },
  },
  {
    name: 'no-cycles',
    comment: 'move the shared code, such as a type, into a file that imports none of them',
    from: {},
    to: { circular: true },
  },
  {
    name: 'independent-of-raft',
    comment: 'durable actors and the PostgreSQL store know nothing of Raft: move shared code to src/wire/',
    from: { path: '^src/(actors|stores/postgres)/' },
    to: { path: '^src/(replica/|stores/raft/)' },
  },
  {
    name: 'pure-charts',
    comment: 'machines/ imports only xstate',
    from: { path: '^machines/' },
    to: { pathNot: ['^machines/', packages('xstate')] },
  },
  {
    name: 'independent-checkers',
    comment: 'the checkers of histories share no code with what they check, so one bug cannot hide in both',
    from: { path: '^src/testing/histories/' },
    to: { path: '^(src|machines)/', pathNot: '^src/testing/histories/' },
  },
  {
    name: 'independent-client',
    comment:
      'the client is a library for other programs: it needs only rxjs, xstate, the session chart and a few shared definitions',
    from: { path: CLIENT },
    to: {
      pathNot: [
        ...CLIENT,
        '^machines/(json|durable/requests|session/session\\.machine)\\.ts$',
        packages('rxjs', 'xstate'),
      ],
    },
  },
  {
    name: 'independent-accelerator',
    comment: 'the accelerator works with any XState machine, and imports only xstate',
    from: { path: '^src/runtime/accelerate/' },
    to: { pathNot: ['^src/runtime/accelerate/', packages('xstate')] },
  },
  {
    name: 'runs-no-chart',
    comment: 'this folder may import types and pure functions from machines/, but no chart',
    from: { path: '^src/(wire|storage|testing/(workloads|processes))/' },
    to: { path: '^machines/(index|.*\\.machine)\\.ts$', dependencyTypesNot: ['type-only'] },
  },
  ...[
    { dependencyTypes: ['core' as const] },
    {
      path: ['^src/(host|transport)/', ...NODE_ONLY],
      // It uses only globals that browsers have, too.
      pathNot: '^src/host/virtual-globals\\.ts$',
      dependencyTypesNot: ['type-only' as const],
    },
  ].map((to) => ({
    name: 'portable',
    comment: 'this code runs in browsers or in the simulator: reach Node through a port',
    from: { path: PORTABLE, pathNot: NODE_ONLY },
    to,
  })),
  {
    name: 'listed-dependencies',
    comment: 'add the package to package.json',
    from: {},
    to: { dependencyTypes: ['npm-no-pkg', 'npm-unknown', 'unknown', 'undetermined'] },
  },
  {
    name: 'no-test-code',
    comment:
      'the product does not import its tests, scripts, benchmarks or examples, except for the solutions',
    from: { path: '^src/', pathNot: '^src/maelstrom/solutions\\.ts$' },
    to: { path: '^(test|scripts|bench|examples)/' },
  },
];
