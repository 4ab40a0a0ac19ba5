import { posix } from 'node:path';
import { COMMAND } from './code-rules.ts';
import { type Import, importsOf, type Source } from './sources.ts';
import type { Violation } from './violation.ts';

/**
 * The allowed imports of each folder. For example, the checkers of histories share no code with the
 * protocols, and a chart never depends on the code that runs it.
 */
export const IMPORTS = 'Allowed imports';

type Folder = {
  /** The path of a folder, which ends with `/`, or of one file. */
  readonly path: string;
  /** The other folders and files that it may import. */
  readonly folders: readonly string[];
  /** The packages that it may import. `node:` allows all modules of Node, and `*` every package. */
  readonly packages: readonly string[];
  /** It may import types and pure functions from `machines/`, but no charts. */
  readonly runsNoChart?: true;
};

const EVERYTHING = ['machines/', 'src/'];
/** Shared code of the commands: options and usage errors. */
const USAGE = 'src/host/command-line.ts';
/** The options for traces and the live view. */
const OBSERVERS = 'src/cli/observers.ts';

/** Accepts requests of operators on a local socket. */
const OPERATORS = 'src/maelstrom/admin/operators.ts';

/** Merges the traces of several nodes. */
const RUN_TRACE = 'src/testing/processes/run-trace.ts';

/** The data that a run passes to its report. */
const REPORT_SOURCE = 'src/testing/report/source.ts';
const SUMMARY = 'src/testing/report/summary.ts';

/** All folders with their allowed imports. A new folder needs an entry here. */
export const FOLDERS: readonly Folder[] = [
  { path: 'machines/', folders: [], packages: ['xstate'] },
  { path: 'src/testing/histories/', folders: [], packages: ['edn-data'] },
  // An independent library, which needs only the type of JSON values, and the types of the user's machines.
  { path: 'src/client/', folders: ['machines/json.ts'], packages: ['rxjs', 'xstate'] },
  // Membership changes over any transport. Its command opens the connection.
  { path: 'src/maelstrom/admin/', folders: ['machines/', 'src/host/', 'src/protocol/'], packages: [] },
  // Works with any XState machine.
  { path: 'src/runtime/accelerate/', folders: [], packages: ['xstate'] },
  {
    path: 'src/replica/',
    folders: ['machines/', 'src/runtime/accelerate/', 'src/util/due-queue.ts'],
    packages: ['rxjs', 'xstate'],
  },
  // Uses no modules of Node, because the simulator runs it, too.
  {
    path: 'src/actors/',
    folders: ['machines/', 'src/replica/', 'src/util/'],
    packages: ['devalue', 'xstate'],
  },
  { path: 'src/protocol/', folders: ['machines/'], packages: ['valibot'], runsNoChart: true },
  // Solutions reach the node only through one file.
  {
    path: 'src/maelstrom/handlers/',
    folders: ['machines/', 'src/replica/handler.ts', 'src/protocol/'],
    packages: ['valibot'],
  },
  // Uses no modules of Node, because it also runs in the simulator.
  {
    path: 'src/storage/',
    folders: ['machines/', 'src/runtime/ports.ts'],
    packages: ['@noble/hashes'],
    runsNoChart: true,
  },
  // Implements the storage engine and other ports.
  {
    path: 'src/host/',
    folders: [
      'src/storage/',
      'src/util/',
      'src/runtime/ports.ts',
      'src/actors/ports.ts',
      'machines/long-strings.ts',
    ],
    packages: ['*', 'node:'],
  },
  // Uses no modules of Node, because browsers read traces, too. It needs one type of `src/replica/`.
  {
    path: 'src/trace/',
    folders: ['machines/', 'src/runtime/chart-actor.ts', 'src/runtime/introspection/model.ts'],
    packages: [],
  },
  // A random generator, queues and counts, which several folders share.
  { path: 'src/util/', folders: ['machines/'], packages: [] },
  // Creates pages and pictures, also in browsers.
  { path: 'src/util/html/', folders: [], packages: ['d3-array'] },
  // Uses no modules of Node, because the simulator also runs in browsers.
  {
    path: 'src/testing/faults/',
    folders: ['src/util/', 'src/trace/', 'src/testing/histories/'],
    packages: [],
  },
  // The simulator uses the workloads, too.
  {
    path: 'src/testing/workloads/',
    folders: ['machines/', 'src/util/', 'src/util/html/', 'src/testing/histories/'],
    packages: [],
    runsNoChart: true,
  },
  // These two run the user's machines with the streams of `serve`, and so do not run in browsers.
  ...['src/testing/simulator/actor-run.ts', 'src/testing/simulator/subscribers.ts'].map((path) => ({
    path,
    folders: [
      'machines/',
      ...['sim', 'actors', 'durable', 'scenario', 'serve', 'kit', 'page', 'trace', 'workloads'].map(
        (name) => `src/${name}/`,
      ),
    ],
    packages: ['rxjs'],
  })),
  {
    path: 'src/testing/simulator/',
    folders: [
      'machines/',
      'src/replica/',
      'src/maelstrom/handlers/',
      'src/protocol/',
      'src/testing/histories/',
      'src/storage/',
      'src/testing/faults/',
      'src/testing/workloads/',
      'src/util/',
      'src/trace/',
      'src/util/html/',
      REPORT_SOURCE,
      USAGE,
      OBSERVERS,
    ],
    packages: ['rxjs', 'xstate', 'node:crypto', 'node:fs', 'node:path', 'node:url'],
  },
  { path: 'src/new/', folders: ['src/host/'], packages: ['node:'] },
  // Runs the simulator in a browser, and draws it with parts of the live view.
  {
    path: 'src/ui/play/',
    folders: [
      'machines/',
      'src/runtime/chart-actor.ts',
      'src/testing/faults/',
      'src/ui/inspect/page/',
      'src/util/',
      'src/util/html/',
      'src/testing/simulator/',
      'src/trace/',
      'src/testing/histories/',
    ],
    packages: ['preact', 'xstate'],
  },
  // The user's machines as a workload, and as a model.
  {
    path: 'src/testing/scenario/',
    folders: [
      'machines/',
      'src/replica/',
      'src/ui/charts/',
      'src/util/',
      'src/util/html/',
      'src/testing/histories/',
      'src/testing/workloads/',
      'src/actors/',
      'src/testing/faults/deploy.ts',
      'src/host/',
      'src/server/node.ts',
    ],
    packages: ['xstate', 'node:'],
  },
  // Simulates seeds on other machines.
  {
    path: 'src/testing/simulator/remote/',
    folders: ['src/host/', 'src/util/', 'src/transport/', 'src/testing/simulator/worker-pool.ts'],
    packages: ['@nats-io/transport-node', 'node:'],
  },
  {
    path: 'src/testing/processes/',
    folders: [
      'machines/',
      'src/protocol/',
      'src/host/',
      'src/util/',
      'src/testing/histories/',
      'src/testing/faults/',
      'src/testing/workloads/',
      'src/maelstrom/admin/',
      'src/trace/',
      'src/util/html/',
      REPORT_SOURCE,
      SUMMARY,
      USAGE,
      OBSERVERS,
      OPERATORS,
    ],
    packages: ['node:', 'rxjs'],
    runsNoChart: true,
  },
  {
    path: 'src/ui/lab/',
    // It steps charts directly, in virtual time.
    folders: ['machines/', 'src/runtime/step.ts', 'src/util/', 'src/util/html/'],
    packages: ['d3-array', 'd3-scale', 'd3-shape'],
  },
  // Shows traces, so it does not need the code that runs a cluster.
  {
    path: 'src/ui/inspect/',
    folders: ['machines/', 'src/trace/', 'src/host/', 'src/util/html/', 'src/ui/charts/', RUN_TRACE],
    packages: ['node:', 'd3-array', 'preact', 'ws', 'xstate'],
  },
  // Explores protocols and machines of users, and shares no code with the simulator.
  {
    path: 'src/testing/model-check/',
    folders: [
      'machines/',
      'src/runtime/accelerate/',
      'src/replica/',
      'src/runtime/introspection/labels.ts',
      'src/actors/',
      'src/testing/histories/',
      'src/host/clock.ts',
      'src/host/load-module.ts',
      'src/trace/xstate-actors.ts',
      'src/testing/scenario/',
      'src/util/usage.ts',
      'src/trace/',
      USAGE,
      OBSERVERS,
    ],
    packages: ['xstate', 'node:fs', 'node:os', 'node:path', 'node:url', 'node:worker_threads'],
  },
  // Draws the data of a run, partly in a browser. It reads the script of its page from a file.
  {
    path: 'src/testing/report/',
    folders: [
      'src/util/',
      'src/util/html/',
      'src/testing/histories/',
      'src/testing/faults/',
      'src/testing/workloads/',
      'src/host/',
    ],
    packages: ['node:', 'd3-array', 'd3-scale', 'd3-shape'],
  },
  // Tests for any XState chart. It needs only the function that steps charts.
  {
    path: 'src/testing/paths/',
    folders: ['src/runtime/step.ts', 'src/runtime/introspection/labels.ts'],
    packages: ['xstate'],
  },
  // Draws any XState machine, also in a browser.
  {
    path: 'src/ui/charts/',
    folders: ['src/util/html/', 'src/util/usage.ts'],
    packages: ['xstate', 'elkjs', '@resvg/resvg-js'],
  },
  // Connects the nodes of `actorum serve`.
  {
    path: 'src/transport/',
    folders: ['src/host/', 'src/protocol/', 'machines/long-strings.ts'],
    packages: ['node:net', 'node:tls', 'valibot', '@nats-io/transport-node'],
  },
  // The doors of a node for applications.
  // Copies all keys of a running cluster, over HTTP.
  {
    path: 'src/server/backup/',
    folders: ['src/host/', 'src/protocol/values.ts', 'src/server/served-node.ts'],
    packages: [],
    runsNoChart: true,
  },
  { path: 'src/server/', folders: EVERYTHING, packages: ['*', 'node:'] },
  { path: 'src/maelstrom/', folders: EVERYTHING, packages: ['*', 'node:'] },
  { path: 'src/cli/main.ts', folders: EVERYTHING, packages: ['*', 'node:'] },
];

const COMMANDS: Folder = { path: 'src/*/command.ts', folders: EVERYTHING, packages: ['*', 'node:'] };

export function importViolations(sources: readonly Source[]): Violation[] {
  return sources.flatMap((source) => {
    const { file } = source;
    const folder = COMMAND.test(file) ? COMMANDS : FOLDERS.find(({ path }) => within(path, file));
    if (folder === undefined) {
      const text = 'its folder is unknown: add it to FOLDERS in test/project/architecture/imports.ts';
      return [{ rule: IMPORTS, file, line: 1, text }];
    }
    return importsOf(source).flatMap((imported) => {
      const text = fault(folder, file, imported);
      return text === null ? [] : [{ rule: IMPORTS, file, line: imported.line, text }];
    });
  });
}

function fault(folder: Folder, file: string, { specifier, typeOnly }: Import): string | null {
  if (specifier === null) return 'a computed import cannot be checked: write the name of the module';
  if (!specifier.startsWith('.')) return packageFault(folder, specifier);
  const target = posix.join(posix.dirname(file), specifier);
  if (within(folder.path, target)) return null;
  if (!folder.folders.some((path) => within(path, target))) {
    return `${folder.path} may not import ${target}: it may import ${list(folder.folders)}`;
  }
  if (folder.runsNoChart && !typeOnly && isChart(target)) {
    return `${folder.path} runs no charts, so it may import only types from ${target}`;
  }
  return null;
}

function packageFault(folder: Folder, specifier: string): string | null {
  const { path, packages } = folder;
  if (specifier.startsWith('node:')) {
    if (packages.includes('node:') || packages.includes(specifier)) return null;
    return `${path} may not import ${specifier}: only src/host/ uses the operating system`;
  }
  const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/');
  if (packages.includes('*') || packages.includes(name)) return null;
  return `${path} may not import ${specifier}: its allowed packages are ${list(packages)}`;
}

function isChart(target: string): boolean {
  return target.endsWith('.machine.ts') || target === 'machines/index.ts';
}

function within(path: string, file: string): boolean {
  return path.endsWith('/') ? file.startsWith(path) : file === path;
}

function list(names: readonly string[]): string {
  return names.length === 0 ? 'nothing' : names.join(', ');
}
