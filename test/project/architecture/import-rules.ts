import type { IForbiddenRuleType } from 'dependency-cruiser';
import { ENTRY_MODULES } from './entry-modules.ts';

/**
 * The parts of src/: the Maelstrom node, its tools, the client, the server, and the entry points that combine them.
 * Each imports only earlier ones, and machines/.
 */
const PARTS = ['core', 'tools', 'client', 'server', 'main'];

/** The folders of src/core/, in the same kind of order. */
const CORE = ['util', 'xstate', 'runtime', 'wire', 'platform', 'storage', 'replica', 'trace', 'maelstrom'];

/** The folders of src/server/actors/, in the same kind of order. */
const ACTORS = ['model', 'step', 'executor', 'owner'];

/** The folders of src/server/, in the same kind of order. */
const SERVER = [
  'util',
  'wire',
  'actors',
  'transport',
  'stores',
  'http',
  'routes',
  'etcd',
  'options',
  'backends',
  'start',
  'executor',
  'embedded',
  'testing',
  'console',
  'cli',
];

/** The first folders of src/tools/, in the same kind of order. They test a protocol or a machine. */
const TESTING = [
  'search',
  'histories',
  'paths',
  'faults',
  'workloads',
  'model-test',
  'steps',
  'report',
  'model-check',
  'monitor',
  'simulator',
  'shrink',
  'processes',
];

/** All folders of src/tools/. */
const TOOLS = ['util', 'html', ...TESTING, 'lab', 'ui', 'cli'];

const TESTING_PATH = `^src/tools/(${TESTING.join('|')})/`;

/** The folders of src/tools/ui/, in the same kind of order. */
const UI = ['charts', 'inspect', 'play'];

/** Code that runs in browsers, in the simulator, or in both. */
const PORTABLE = [
  '^src/core/(xstate|util|runtime|wire|storage|replica|trace)/',
  '^src/client/',
  '^src/tools/(util|html|search|histories|paths|faults|workloads|monitor|simulator|report/(draw|page)|lab)/',
  '^src/tools/ui/(charts/|play/|inspect/(page/|failure-window))',
  '^src/server/(util|wire|actors|stores/raft/(keys|state)|console|testing/simulator)/',
];

/** Parts of those folders that run only in Node. */
const NODE_ONLY = [
  '^src/core/trace/run-trace\\.ts$',
  '^src/core/storage/files/',
  '^src/core/replica/(open-disk|volatile-storage)\\.ts$',
  '^src/tools/simulator/invariant-sample\\.ts$',
  '^src/server/util/(hmac|transfer-size)\\.ts$',
  '^src/server/actors/step/actor-monitor\\.ts$',
  '^src/server/actors/executor/(child-process|code-version|sandbox|spare|task-board|task-tracker|thread-clock|watchdog)\\.ts$',
];

/** The files of commands that test or show something. All others belong to commands for production. */
const TOOL_COMMANDS =
  '^src/(tools|server)/cli/(check\\.|scenarios\\.|server-tools\\.|(inspect|lab|observers|options|play|sim|test|verify|worker-pool)[.-])';
/** These files load a tool only when the command line names it. */
const LOADERS = '^src/(tools/cli/(main|program)|main/actorum)\\.ts$';

/** The client, and the files that it shares with the nodes. */
const CLIENT = ['^src/client/', '^src/core/util/(abort|hash|state-paths)\\.ts$'];

/** The files of src/core/ that the Maelstrom node does not use. */
const CORE_FOR_OTHERS = [
  // Only these folders may name XState's private fields, and read clocks.
  '^src/core/xstate/',
  '^src/core/platform/(real-time|step-time)\\.ts$',
  // The server reaches the core through these.
  '/index\\.ts$',
  '^src/core/replica/raft/state-hash\\.ts$',
  // The tools share these with the server, which cannot import them from there.
  '^src/core/(replica/membership-changes|util/containers)\\.ts$',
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
        pathNot: [within(folders), '^src/server/(actors/[^/]+|(index|bundle-check)\\.ts)$'],
        numberOfDependentsLessThan: 100,
      },
    },
  ];
}

/** The rules for dependency-cruiser. Imports of types count, unless a rule excludes them. */
export const IMPORT_RULES: readonly IForbiddenRuleType[] = [
  ...ordered('layers', 'src', PARTS),
  ...ordered('core-layers', 'src/core', CORE),
  {
    name: 'core-for-the-node',
    comment: 'the Maelstrom node does not use this file: move it beside the code that does',
    from: { path: '^src/(tools/cli/node|core/maelstrom/protocol/index)\\.ts$' },
    to: {
      path: '^src/core/',
      pathNot: ['^src/core/maelstrom/protocol/index\\.ts$', ...CORE_FOR_OTHERS],
      reachable: false,
    },
  },
  ...ordered('tools-layers', 'src/tools', TOOLS),
  {
    name: 'server-on-demand',
    comment: 'load the server with import(), so that the executable and the workers start without it',
    from: { path: '^src/main/', pathNot: '^src/main/testing\\.ts$' },
    to: { path: '^src/(server|client)/', dependencyTypesNot: ['dynamic-import'] },
  },
  ...ordered('actors-layers', 'src/server/actors', ACTORS),
  ...ordered('server-layers', 'src/server', SERVER),
  ...ordered('ui-layers', 'src/tools/ui', UI),
  {
    name: 'top-files-last',
    comment: 'the entry points at the top of src/server/ build on its folders, not the reverse',
    from: { path: '^src/server/[^/]+/' },
    to: { path: '^src/server/[^/]+$' },
  },
  {
    name: 'top-files-last',
    comment: 'the files at the top of src/server/actors/ build on its folders, not the reverse',
    from: { path: '^src/server/actors/[^/]+/' },
    to: { path: '^src/server/actors/[^/]+$' },
  },
  {
    name: 'server-without-tools',
    comment: 'only the commands, the console and the test tools of the server build on the tools of the core',
    from: { path: '^src/(server|client)/', pathNot: '^src/server/(testing|console|cli)/' },
    to: { path: '^src/(tools|server/(testing|console|cli))/' },
  },
  {
    name: 'stores-without-maelstrom',
    comment: 'move what a store shares with the Maelstrom node to src/core/replica/',
    from: { path: '^src/server/stores/' },
    to: { path: '^src/core/maelstrom/' },
  },
  {
    name: 'actors-without-client',
    comment: 'move what durable actors share with the client to src/client/wire/',
    from: { path: '^src/server/actors/' },
    to: { path: '^src/client/', pathNot: '^src/client/wire/' },
  },
  {
    name: 'independent-stores',
    comment: 'move what two stores share out of their folders',
    from: { path: '^src/server/stores/([^/]+)/' },
    to: { path: '^src/server/stores/[^/]+/', pathNot: '^src/server/stores/$1/' },
  },
  {
    name: 'no-testing-in-production',
    comment: 'a command for production loads no test tool, not even through other files',
    from: { path: '^src/(tools|server)/cli/', pathNot: [TOOL_COMMANDS, LOADERS] },
    to: { path: [TESTING_PATH, '^src/server/testing/'], reachable: true },
  },
  {
    name: 'testing-on-demand',
    comment: 'load a test tool with import(), and only for the option that needs it',
    from: { path: LOADERS },
    to: { path: TESTING_PATH, dependencyTypesNot: ['dynamic-import'] },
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
    comment:
      'durable actors and the PostgreSQL store know nothing of Raft: move shared code to src/server/wire/',
    from: { path: '^src/server/(actors|stores/postgres)/' },
    to: { path: '^src/(core/replica/|server/stores/raft/)' },
  },
  {
    name: 'base-through-entries',
    comment:
      "export the name from its folder's index.ts, and import that; test/project/architecture/entry-modules.ts lists what the server may import",
    from: { path: '^src/(server|client)/' },
    to: {
      path: '^(machines|src/(core|tools))/',
      pathNot: ENTRY_MODULES.map((file) => `^${RegExp.escape(file)}$`),
    },
  },
  {
    name: 'core-without-server-charts',
    comment: 'only the server runs the charts in machines/server/; the catalogue and the tools may list them',
    from: { path: ['^machines/', '^src/core/'], pathNot: '^machines/(server/|index\\.ts$)' },
    to: { path: '^machines/(server/|index\\.ts$)' },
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
    from: { path: '^src/tools/histories/' },
    to: { path: '^(src|machines)/', pathNot: '^src/tools/(histories/|search/components)' },
  },
  {
    name: 'independent-client',
    comment:
      'the client is a library for other programs: it needs only rxjs, valibot, xstate, the session chart and a few shared definitions',
    from: { path: CLIENT },
    to: {
      pathNot: [
        ...CLIENT,
        '^machines/(util/(json|json-text|parse-json)|server/actor-requests|session/(session\\.machine|token))\\.ts$',
        '^src/core/util/(class-name|state-paths|transient-map)\\.ts$',
        packages('rxjs', 'valibot', 'xstate'),
      ],
    },
  },
  {
    name: 'independent-accelerator',
    comment: 'the accelerator works with any XState machine, and imports only xstate and src/core/xstate/',
    from: { path: '^src/core/runtime/accelerate/' },
    to: { pathNot: ['^src/core/(runtime/accelerate|xstate)/', packages('xstate')] },
  },
  {
    name: 'runs-no-chart',
    comment: 'this folder may import types and pure functions from machines/, but no chart',
    from: { path: '^src/(core/(wire|storage)|server/wire|tools/(workloads|processes))/' },
    to: { path: '^machines/(index|.*\\.machine)\\.ts$', dependencyTypesNot: ['type-only'] },
  },
  ...[
    { dependencyTypes: ['core' as const] },
    {
      path: ['^src/(core/platform|server/transport)/', ...NODE_ONLY],
      // They work with the globals of a browser, too.
      pathNot: '^src/core/platform/((virtual-globals|step-time)\\.ts$|world/)',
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
    from: { path: '^src/', pathNot: '^src/core/maelstrom/solutions\\.ts$' },
    to: { path: '^(test|scripts|bench|examples)/' },
  },
];
