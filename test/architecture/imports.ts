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
const OBSERVERS = 'src/inspect/observers.ts';

/** Accepts requests of operators on a local socket. */
const OPERATORS = 'src/admin/operators.ts';

/** Merges the traces of several nodes. */
const RUN_TRACE = 'src/harness/run-trace.ts';

/** The data that a run passes to its report. */
const REPORT_SOURCE = 'src/report/source.ts';
const SUMMARY = 'src/report/summary.ts';

/** All folders with their allowed imports. A new folder needs an entry here. */
export const FOLDERS: readonly Folder[] = [
  { path: 'machines/', folders: [], packages: ['xstate'] },
  { path: 'src/verify/', folders: [], packages: ['edn-data'] },
  // An independent library, which needs only the type of JSON values, and the types of the user's machines.
  { path: 'src/client/', folders: ['machines/json.ts'], packages: ['rxjs', 'xstate'] },
  // Membership changes over any transport. Its command opens the connection.
  { path: 'src/admin/', folders: ['machines/', 'src/host/', 'src/maelstrom/'], packages: [] },
  // Works with any XState machine.
  { path: 'src/accelerate/', folders: [], packages: ['xstate'] },
  {
    path: 'src/actors/',
    folders: ['machines/', 'src/accelerate/', 'src/kit/due-queue.ts'],
    packages: ['rxjs', 'xstate'],
  },
  // Uses no modules of Node, because the simulator runs it, too.
  {
    path: 'src/durable/',
    folders: ['machines/', 'src/actors/', 'src/kit/'],
    packages: ['devalue', 'xstate'],
  },
  { path: 'src/maelstrom/', folders: ['machines/'], packages: ['valibot'], runsNoChart: true },
  // Solutions reach the node only through one file.
  {
    path: 'src/solutions/',
    folders: ['machines/', 'src/actors/solution.ts', 'src/maelstrom/'],
    packages: ['valibot'],
  },
  // Uses no modules of Node, because it also runs in the simulator.
  {
    path: 'src/storage/',
    folders: ['machines/', 'src/actors/ports.ts'],
    packages: ['@noble/hashes'],
    runsNoChart: true,
  },
  // Implements the storage engine and other ports.
  {
    path: 'src/host/',
    folders: [
      'src/storage/',
      'src/kit/',
      'src/actors/ports.ts',
      'src/durable/ports.ts',
      'machines/long-strings.ts',
    ],
    packages: ['*', 'node:'],
  },
  // Uses no modules of Node, because browsers read traces, too. It needs one type of `src/actors/`.
  { path: 'src/trace/', folders: ['machines/', 'src/actors/cell.ts', 'src/charts/model.ts'], packages: [] },
  // A random generator, queues and counts, which several folders share.
  { path: 'src/kit/', folders: ['machines/'], packages: [] },
  // Creates pages and pictures, also in browsers.
  { path: 'src/page/', folders: [], packages: ['d3-array'] },
  // Uses no modules of Node, because the simulator also runs in browsers.
  { path: 'src/faults/', folders: ['src/kit/', 'src/trace/', 'src/verify/'], packages: [] },
  // The simulator uses the workloads, too.
  {
    path: 'src/workloads/',
    folders: ['machines/', 'src/kit/', 'src/page/', 'src/verify/'],
    packages: [],
    runsNoChart: true,
  },
  // These two run the user's machines with the streams of `serve`, and so do not run in browsers.
  ...['src/sim/actor-run.ts', 'src/sim/subscribers.ts'].map((path) => ({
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
    path: 'src/sim/',
    folders: [
      'machines/',
      'src/actors/',
      'src/solutions/',
      'src/maelstrom/',
      'src/verify/',
      'src/storage/',
      'src/faults/',
      'src/workloads/',
      'src/kit/',
      'src/trace/',
      'src/page/',
      REPORT_SOURCE,
      USAGE,
      OBSERVERS,
    ],
    packages: ['rxjs', 'xstate', 'node:crypto', 'node:fs', 'node:path', 'node:url'],
  },
  { path: 'src/new/', folders: ['src/host/'], packages: ['node:'] },
  // Runs the simulator in a browser, and draws it with parts of the live view.
  {
    path: 'src/play/',
    folders: [
      'machines/',
      'src/actors/cell.ts',
      'src/faults/',
      'src/inspect/page/',
      'src/kit/',
      'src/page/',
      'src/sim/',
      'src/trace/',
      'src/verify/',
    ],
    packages: ['preact', 'xstate'],
  },
  // The user's machines as a workload, and as a model.
  {
    path: 'src/scenario/',
    folders: [
      'machines/',
      'src/actors/',
      'src/charts/',
      'src/kit/',
      'src/page/',
      'src/verify/',
      'src/workloads/',
      'src/durable/',
      'src/faults/deploy.ts',
      'src/host/',
      'src/serve/node.ts',
    ],
    packages: ['xstate', 'node:'],
  },
  // Simulates seeds on other machines.
  {
    path: 'src/workers/',
    folders: ['src/host/', 'src/kit/', 'src/transport/', 'src/sim/crew.ts'],
    packages: ['@nats-io/transport-node', 'node:'],
  },
  {
    path: 'src/harness/',
    folders: [
      'machines/',
      'src/maelstrom/',
      'src/host/',
      'src/kit/',
      'src/verify/',
      'src/faults/',
      'src/workloads/',
      'src/admin/',
      'src/trace/',
      'src/page/',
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
    path: 'src/lab/',
    // It steps charts directly, in virtual time.
    folders: ['machines/', 'src/actors/step.ts', 'src/kit/', 'src/page/'],
    packages: ['d3-array', 'd3-scale', 'd3-shape'],
  },
  // Shows traces, so it does not need the code that runs a cluster.
  {
    path: 'src/inspect/',
    folders: ['machines/', 'src/trace/', 'src/host/', 'src/page/', 'src/charts/', RUN_TRACE],
    packages: ['node:', 'd3-array', 'preact', 'ws', 'xstate'],
  },
  // Explores protocols and machines of users, and shares no code with the simulator.
  {
    path: 'src/check/',
    folders: [
      'machines/',
      'src/accelerate/',
      'src/actors/',
      'src/charts/words.ts',
      'src/durable/',
      'src/verify/',
      'src/host/clock.ts',
      'src/host/load-module.ts',
      'src/inspect/actors.ts',
      'src/scenario/',
      'src/kit/usage.ts',
      'src/trace/',
      USAGE,
      OBSERVERS,
    ],
    packages: ['xstate', 'node:fs', 'node:os', 'node:path', 'node:url', 'node:worker_threads'],
  },
  // Draws the data of a run, partly in a browser. It reads the script of its page from a file.
  {
    path: 'src/report/',
    folders: ['src/kit/', 'src/page/', 'src/verify/', 'src/faults/', 'src/workloads/', 'src/host/'],
    packages: ['node:', 'd3-array', 'd3-scale', 'd3-shape'],
  },
  // Tests for any XState chart. It needs only the function that steps charts.
  { path: 'src/testing/', folders: ['src/actors/step.ts', 'src/charts/words.ts'], packages: ['xstate'] },
  // Draws any XState machine, also in a browser.
  {
    path: 'src/charts/',
    folders: ['src/page/', 'src/kit/usage.ts'],
    packages: ['xstate', 'elkjs', '@resvg/resvg-js'],
  },
  // Connects the nodes of `actorum serve`.
  {
    path: 'src/transport/',
    folders: ['src/host/', 'src/maelstrom/', 'machines/long-strings.ts'],
    packages: ['node:net', 'node:tls', 'valibot', '@nats-io/transport-node'],
  },
  // The doors of a node for applications.
  // Copies all keys of a running cluster, over HTTP.
  {
    path: 'src/backup/',
    folders: ['src/host/', 'src/maelstrom/values.ts', 'src/serve/served-node.ts'],
    packages: [],
    runsNoChart: true,
  },
  { path: 'src/serve/', folders: EVERYTHING, packages: ['*', 'node:'] },
  { path: 'src/node/', folders: EVERYTHING, packages: ['*', 'node:'] },
  { path: 'src/main.ts', folders: EVERYTHING, packages: ['*', 'node:'] },
];

const COMMANDS: Folder = { path: 'src/*/command.ts', folders: EVERYTHING, packages: ['*', 'node:'] };

export function importViolations(sources: readonly Source[]): Violation[] {
  return sources.flatMap((source) => {
    const { file } = source;
    const folder = COMMAND.test(file) ? COMMANDS : FOLDERS.find(({ path }) => within(path, file));
    if (folder === undefined) {
      const text = 'its folder is unknown: add it to FOLDERS in test/architecture/imports.ts';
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
