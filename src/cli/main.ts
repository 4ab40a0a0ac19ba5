import { isUsageError, partOfPackage, UsageError } from '../host/command-line.ts';
import { packageVersion } from '../host/package.ts';
import { ADMIN_HELP, adminCommand } from './admin.ts';
import { INSPECT_HELP, inspectCommand } from './inspect.ts';
import { INSPECT_DATA_HELP, inspectDataCommand } from './inspect-data.ts';
import { NODE_HELP, nodeCommand } from './node.ts';

const HELP = `actorum: run statecharts as a distributed system, break it, and see why a write was lost

Usage: actorum <command> [options]

Try:
  npx actorum play                               break a Raft cluster by hand, in your browser
  npx actorum test --nemesis kill,partition      break a cluster of five processes, then check it
  npx actorum test --bin ./my-node.py            check your own Maelstrom node
  npx actorum sim --runs 1000                    run 1,000 random fault schedules in one process
  npx actorum check raft                         explore every order of messages, timeouts and crashes
  npx actorum serve                              start a replicated store that curl can talk to
  npx actorum lab skew-loss                      see how a fast clock loses a write

Commands:
  test          test a cluster of processes, also of your own program: clients, faults, a verdict and a report
  verify        check a history from a file, also one of Jepsen or Maelstrom
  new           write a minimal Maelstrom node in TypeScript, JavaScript, Python or Go
  sim           simulate a whole cluster in one process, in virtual time; a seed repeats a run exactly
  play          play with a simulated cluster in the browser, follow six stories, or replay a seed
  worker        simulate seeds for "actorum sim" on another machine
  check         explore every state of a protocol, or of your own machines
  lab           compare eight ways to order writes when clocks are wrong
  inspect       watch a recorded run in the browser
  charts        draw the statecharts
  serve         run a replicated key-value store on one or several machines, with an HTTP interface
  node          run one Maelstrom node on stdin and stdout (the default when stdin is not a terminal)
  admin         show or change the members of a running cluster
  backup        copy all keys of a running cluster into a file
  restore       write the keys of a backup into a running cluster
  inspect-data  show and verify the data directory of a node
  version       print the version

"actorum <command> --help" explains a command.
`;

type Command = {
  readonly run: (args: readonly string[]) => Promise<number>;
  readonly help: () => string | Promise<string>;
};

/** Bundles of their own: a node starts faster without their code. */
const backup = () => partOfPackage(() => import('./backup.ts'));
const test = () => partOfPackage(() => import('./test.ts'));
const verify = () => partOfPackage(() => import('./verify.ts'));
const sim = () => partOfPackage(() => import('./sim.ts'));
const play = () => partOfPackage(() => import('./play.ts'));
const check = () => partOfPackage(() => import('./check.ts'));
const charts = () => partOfPackage(() => import('./charts.ts'));
const workers = () => partOfPackage(() => import('./worker.ts'));
const serve = () => partOfPackage(() => import('./serve.ts'));
const create = () => partOfPackage(() => import('./new.ts'));
const lab = () => partOfPackage(() => import('./lab.ts'));

const COMMANDS: { readonly [name: string]: Command } = {
  node: { run: nodeCommand, help: () => NODE_HELP },
  sim: { run: async (args) => (await sim()).simCommand(args), help: async () => (await sim()).SIM_HELP },
  test: { run: async (args) => (await test()).testCommand(args), help: async () => (await test()).TEST_HELP },
  verify: {
    run: async (args) => (await verify()).verifyCommand(args),
    help: async () => (await verify()).VERIFY_HELP,
  },
  play: { run: async (args) => (await play()).playCommand(args), help: async () => (await play()).PLAY_HELP },
  check: {
    run: async (args) => exit(await (await check()).checkCommand(args)),
    help: async () => (await check()).CHECK_HELP,
  },
  worker: {
    run: async (args) => exit(await (await workers()).workerCommand(args)),
    help: async () => (await workers()).WORKER_HELP,
  },
  lab: { run: async (args) => (await lab()).labCommand(args), help: async () => (await lab()).LAB_HELP },
  serve: {
    run: async (args) => exit(await (await serve()).serveCommand(args)),
    help: async () => (await serve()).SERVE_HELP,
  },
  new: {
    run: async (args) => (await create()).newCommand(args),
    help: async () => (await create()).NEW_HELP,
  },
  admin: { run: adminCommand, help: () => ADMIN_HELP },
  backup: {
    run: async (args) => (await backup()).backupCommand(args),
    help: async () => (await backup()).BACKUP_HELP,
  },
  restore: {
    run: async (args) => (await backup()).restoreCommand(args),
    help: async () => (await backup()).RESTORE_HELP,
  },
  inspect: { run: inspectCommand, help: () => INSPECT_HELP },
  'inspect-data': { run: inspectDataCommand, help: () => INSPECT_DATA_HELP },
  charts: {
    run: async (args) => exit(await (await charts()).chartsCommand(args)),
    help: async () => (await charts()).CHARTS_HELP,
  },
};

/** Ends the process when its output is written. The modules that a command has loaded may have started timers. */
function exit(code: number): Promise<never> {
  return new Promise(() => process.stdout.write('', () => process.exit(code)));
}

async function main(args: readonly string[]): Promise<number> {
  const [first, ...rest] = args;
  if (first === undefined && !process.stdin.isTTY) return nodeCommand([]);
  if (first === 'version' || first === '--version') return print(`${packageVersion()}\n`);
  if (first === undefined || first === 'help' || first === '--help' || first === '-h') {
    return print(rest[0] === undefined ? HELP : await commandNamed(rest[0]).help());
  }
  if (first.startsWith('-')) return commandless(args);
  return commandNamed(first).run(rest);
}

/** Runs a node: Maelstrom passes options without a command. An option of `actorum test` without the command gets a hint. */
async function commandless(args: readonly string[]): Promise<number> {
  try {
    return await nodeCommand(args);
  } catch (error) {
    // Other mistakes have advice of their own.
    if (!isUsageError(error) || !error.message.startsWith('there is no option')) throw error;
    const hint =
      'without a command this starts a node (actorum node --help); to test a cluster, write: actorum test …';
    throw new UsageError(error.message, hint);
  }
}

function commandNamed(name: string): Command {
  const command = Object.hasOwn(COMMANDS, name) ? COMMANDS[name] : undefined;
  if (command !== undefined) return command;
  throw new UsageError(
    `there is no command "${name}"`,
    `the commands are ${Object.keys(COMMANDS).join(', ')}`,
  );
}

function print(text: string): number {
  process.stdout.write(text);
  return 0;
}

/** The text for stderr: one line for a usage error, and the stack for a bug. */
function explain(error: unknown): string {
  if (isUsageError(error)) return `${error.message}; ${error.hint}`;
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}

// The reader of stdout may close it early (`| head`); that is not an error. A node handles its own output.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') process.exit();
});

main(process.argv.slice(2)).then(
  (code) => {
    process.exitCode = code;
  },
  (error: unknown) => {
    process.stderr.write(`actorum: ${explain(error)}\n`);
    // 1 means that a checked property does not hold. 2 means that the command could not check it.
    process.exitCode = 2;
  },
);
