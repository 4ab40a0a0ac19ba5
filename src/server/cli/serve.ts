import { readFileSync } from 'node:fs';
import { MODES } from '../../../machines/conflict-store/operations.ts';
import { fromJson } from '../../../machines/util/index.ts';
import {
  createLogger,
  describeFileError,
  formatFileOption,
  LOG_FORMATS,
  LOG_LEVELS,
  type Logger,
  onLauncherExit,
  tuneHeap,
} from '../../core/platform/index.ts';
import { decodeText, UsageError } from '../../core/util/index.ts';
import { choice, command, flagOf, number, parse, RARE, repeated } from '../../tools/cli/index.ts';
import { ActorTypes } from '../actors/model/actor-types.ts';
import { type Debuggable, runInChildProcess, runInProcess } from '../executor/user-code.ts';
import type { Hook } from '../http/authorization.ts';
import { DEFAULTS, type NodeOptions } from '../options/node-options.ts';
import { checkOptions, type ServeOptions } from '../options/serve-options.ts';
import type { Serving, UserCode } from '../start/running-node.ts';
import { allowExitOnHungDisk } from '../transport/liveness.ts';
import { loadServer } from './load-server.ts';
import { readVariables } from './variables.ts';

/** `checkOptions` knows the ranges. */
const amount = number(0, 1e9);

/** Each option but --actors and --config is a field of `NodeOptions`, and is checked there. */
const SERVE = command(
  'serve',
  'Runs a cluster node that serves a key-value store and durable actors. Applications connect over HTTP, and nodes communicate over TCP.',
)
  .option(
    '--actors <file>',
    'run the XState machines that this module exports; may be repeated (docs/actors.md)',
    repeated,
  )
  .option('--id <name>', `the name of this node (default: ${DEFAULTS.id})`)
  .option(
    '--cluster <name=address,…>',
    'initial members and their peer addresses (default: only this node). Later membership changes are stored in the data directory',
    membersIn,
  )
  .option('--join <url>', 'join a running cluster through the HTTP address of any member')
  .option(
    '--manual-init',
    'never bootstrap a cluster automatically; wait for existing members or for "actorum admin init". Recommended in production',
  )
  .option('--data-dir <dir>', 'the directory for durable state (default, on loopback: actorum-data/NAME)')
  .option('--http <address>', 'listen address for the HTTP API and the console', DEFAULTS.http)
  .option(
    '--etcd <address>',
    'also serve the etcd v3 API at this address, such as 127.0.0.1:2379 (docs/etcd.md)',
  )
  .option('--etcd-advertise <url>', "client URL in etcd's member list (default: from --etcd)")
  .option(
    '--listen <address>',
    "listen address for peers (default: this node's address in --cluster, or the --http port plus one)",
  )
  .option(
    '--cluster-name <name>',
    'name of the cluster; nodes connect only to peers with the same name',
    DEFAULTS.clusterName,
  )
  .optionsGroup('Conflict store (docs/conflict-store.md):')
  .option(
    '--workload <name>',
    'lww-kv serves the conflict store (default: the Raft store)',
    choice(['lww-kv'] as const),
  )
  .option(
    '--mode <mode>',
    `lww: the latest timestamp wins, and concurrent writes are lost\nvv: version vectors keep them as siblings (default: ${DEFAULTS.mode})`,
    choice(MODES),
  )
  .option(
    '--clock-offset-ms <n>',
    'skew the clock of this node, for experiments; may be negative',
    number(-1e15, 1e15),
  )
  .option(
    '--gossip-interval-ms <n>',
    `anti-entropy interval per peer (default: ${DEFAULTS.gossipIntervalMs})`,
    amount,
  )
  .option(
    '--tombstone-grace-ms <n>',
    `minimum time to keep a tombstone (default: ${DEFAULTS.tombstoneGraceMs})`,
    number(0, 1e15),
  )
  .optionsGroup('PostgreSQL store (docs/postgres.md):')
  .option(
    '--store <url>',
    'store actors at postgres://USER@HOST/DATABASE; PG* environment variables fill in the rest (default: the embedded Raft store)',
  )
  .option('--store-schema <name>', `the schema for the tables (default: ${DEFAULTS.storeSchema})`)
  .option(
    '--lease-ms <n>',
    `other workers take over when a worker is unresponsive for this long (default: ${DEFAULTS.leaseMs})`,
    amount,
  )
  .option('--advertise <address>', 'address that other workers connect to, if it differs from --listen')
  .optionsGroup('Security (beyond loopback, a node needs TLS and tokens or a hook, or --insecure):')
  .option('--tls-cert <file>', "this node's TLS certificate")
  .option('--tls-key <file>', "this node's TLS private key")
  .option('--tls-ca <file>', 'certificate of the CA that signed all node certificates')
  .option(
    '--etcd-client-ca <file>',
    'CA for etcd client certificates, required with TLS; authenticated clients can read and write all keys',
  )
  .option(
    '--token-file <file>',
    'client tokens, one per line, each followed by metrics, read, write or admin. Without TLS, peers must also share an admin token',
  )
  .option(
    '--allow-origin <origin>',
    'allow cross-origin requests from this origin, such as http://localhost:5173; may be repeated (docs/access.md)',
    repeated,
  )
  .option(
    '--allow-host <name>',
    "accept requests for this host name, such as a proxy's; needs tokens or a hook; may be repeated",
    repeated,
  )
  .option('--insecure', 'allow non-loopback addresses, proxies and --allow-host without TLS or tokens')
  .option(
    '--rate-limit <n>',
    'maximum requests per second from one IP address; excess requests get 429 (default: no limit)',
    amount,
  )
  .optionsGroup(RARE)
  .option(
    '--config <file>',
    'read options from a JSON file: {"id": "n1", "http": "127.0.0.1:7070"}. Environment variables work, too: ACTORUM_DATA_DIR=/var/lib/actorum',
  )
  .option('--log-level <level>', LOG_LEVELS.join(', '), choice(LOG_LEVELS), 'info')
  .option('--log-format <format>', 'text or json', choice(LOG_FORMATS), DEFAULTS.logFormat)
  .option(
    '--election-timeout-ms <n>',
    'minimum election timeout; the actual timeout is random, up to twice this',
    amount,
    DEFAULTS.electionTimeoutMs,
  )
  .option('--heartbeat-ms <n>', 'interval between leader heartbeats', amount, DEFAULTS.heartbeatMs)
  .option(
    '--step-timeout-ms <n>',
    `timeout for a single actor step (default: ${DEFAULTS.stepTimeoutMs})`,
    amount,
  )
  .option(
    '--executor-timeout-ms <n>',
    `how long an actor's code, such as a promise, may block the executor (default: ${DEFAULTS.executorTimeoutMs})`,
    amount,
  )
  .option(
    '--stop-timeout-ms <n>',
    'how long to wait for running promises during shutdown',
    amount,
    DEFAULTS.stopTimeoutMs,
  )
  .option(
    '--max-promises <n>',
    'maximum number of concurrent promise invocations',
    amount,
    DEFAULTS.maxPromises,
  )
  .addHelpText(
    'after',
    `
Examples:
  npx actorum serve --actors order.ts                                             one node on this machine
  npx actorum serve --actors order.ts \\
    --id n2 --join http://127.0.0.1:7070 --http 127.0.0.1:7072                    add a second one
  npx actorum serve --actors order.ts --store postgres://localhost/shop           a worker on PostgreSQL
  npx actorum serve --workload lww-kv --mode vv                                   the conflict store, with siblings

  npx actorum serve --id n1 --cluster n1=10.0.0.1:7071,n2=10.0.0.2:7071,n3=10.0.0.3:7071 --http 10.0.0.1:7070 \\
    --data-dir /var/lib/actorum --token-file tokens \\
    --tls-cert n1.pem --tls-key n1-key.pem --tls-ca ca.pem                        one of three machines (docs/deploy.md)`,
  );

/**
 * Reads the options: from the command line, else from the environment, else from the configuration file.
 * @returns null if it has printed the help
 * @throws UsageError that names the option, its value and what is allowed
 */
export function readServeOptions(args: readonly string[], environment: NodeJS.ProcessEnv) {
  const outer = [...fromEnvironment(environment), ...args];
  const first = parse(SERVE, outer);
  const given = first?.config === undefined ? first : parse(SERVE, [...fromFile(first.config), ...outer]);
  if (given === null) return null;
  const { operands, config, actors = [], tlsCert: cert, tlsKey: key, tlsCa: ca, ...fields } = given;
  // `checkOptions` says which of the three is missing.
  const tls = (cert ?? key ?? ca) === undefined ? undefined : ({ cert, key, ca } as NodeOptions['tls']);
  // The modules are loaded later. `checkOptions` needs to know only whether there are any.
  const machines = actors.length === 0 ? undefined : {};
  return { ...checkOptions({ ...fields, tls, actors: machines }, flagOf), actors };
}

/** `n1=10.0.0.1:7071,n2=10.0.0.2:7071`. */
function membersIn(text: string): { readonly [node: string]: string } {
  const members = new Map<string, string>();
  for (const part of text.split(',')) {
    const [, name = '', address = ''] = /^([^=]*)=?(.*)$/s.exec(part.trim()) ?? [];
    if (members.has(name))
      throw new UsageError(`--cluster names ${name} twice`, 'give each node its own name');
    members.set(name, address);
  }
  return Object.fromEntries(members);
}

/** Commander's own variables would take `false` for true. */
function fromEnvironment(environment: NodeJS.ProcessEnv): string[] {
  const names = SERVE.options.map((option) => option.name());
  return readVariables(environment, names).flatMap(([name, value]) => argument(name, value));
}

const REPEATED = ['actors', 'allow-origin', 'allow-host'];

/** @throws UsageError when the file cannot be read or is no object */
function fromFile(file: string): string[] {
  let content: unknown;
  try {
    content = fromJson(decodeText(readFileSync(file)));
  } catch (error) {
    // The parser's message may quote the file, which may have a password.
    const problem =
      error instanceof SyntaxError
        ? `it is not valid JSON${/ at position \d+/.exec(error.message)?.[0] ?? ''}`
        : describeFileError(error);
    throw new UsageError(
      `${formatFileOption('--config', file)}: ${problem}`,
      'it takes a JSON file with options',
    );
  }
  if (typeof content !== 'object' || content === null || Array.isArray(content)) {
    throw new UsageError(
      `--config ${file} does not contain a JSON object`,
      'write options such as {"id": "n1"}',
    );
  }
  return Object.entries(content).flatMap(([name, value]) => {
    if (REPEATED.includes(name) && Array.isArray(value)) return value.flatMap((one) => argument(name, one));
    const isMembers = name === 'cluster' && typeof value === 'object' && value !== null;
    if (typeof value === 'object' && !isMembers) {
      throw new UsageError(
        `--config ${file}: "${name}" is ${value === null ? 'null' : 'a list or an object'}`,
        'it takes a string, a number or a boolean',
      );
    }
    const text = isMembers
      ? Object.entries(value)
          .map(([id, address]) => `${id}=${address}`)
          .join()
      : String(value);
    return argument(name, text);
  });
}

function argument(name: string, value: string): string[] {
  const isFlag = SERVE.options.some((option) => option.name() === name && option.isBoolean());
  if (!isFlag) return [`--${name}=${value}`];
  if (value === 'true' || value === '1') return [`--${name}`];
  if (value === 'false' || value === '0') return [];
  throw new UsageError(`the option ${name} is "${value}"`, 'it takes true or false');
}

/** What `actorum dev` adds to its node. */
export type Supervisor = {
  /** Called when the machines are loaded. The node starts when it resolves. */
  onLoaded(code: UserCode & Debuggable): Promise<void>;
  /** Called in place of the welcome, when the node listens. */
  onListening(url: string): void;
  filter(log: Logger): Logger;
  /** Returns what takes the place of the application's hook. */
  wrap(hook: Hook): Hook;
};

/** Runs a node until SIGTERM or SIGINT. Resolves with the exit code. */
export async function serveCommand(args: readonly string[], supervisor?: Supervisor): Promise<number> {
  const options = readServeOptions(args, process.env);
  if (options === null) return 0;
  const logger = createLogger(options.logLevel, undefined, options.logFormat);
  const log = supervisor?.filter(logger) ?? logger;
  // Without such files, SIGHUP keeps its default, so that closing a terminal ends the node.
  if (options.credentials.hasFiles) process.on('SIGHUP', () => void options.credentials.reload(log, 'now'));
  allowExitOnHungDisk();
  // The executor loads the user's modules while this process loads the server.
  const opening = openCode(options, log, supervisor);
  const loading = loadServer({ usesPostgres: options.kind === 'postgres' }).catch(async (error) => {
    // A running executor would keep this process alive.
    await (await opening).close();
    throw error;
  });
  const [userCode, { serve }] = await Promise.all([opening, loading]);
  // V8 rejects cached code after a change of its flags, so this comes after the loading.
  if (options.actors.length > 0) tuneHeap('actors');
  else tuneHeap(options.kind === 'raft' && options.etcd !== null ? 'grpc' : 'keys');
  const serving = await serve(options, userCode, log);
  if (serving === null) return 1;
  if (supervisor === undefined) void printWelcome(options, serving, userCode);
  else supervisor.onListening(serving.url);
  const code = await new Promise<number>((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.once(signal, () => {
        log.info(`${signal}: finishing open requests`);
        // A second signal ends the process at once.
        resolve(0);
      });
    }
    onLauncherExit(() => resolve(0));
    serving.failures.subscribe((text) => {
      log.error(text);
      resolve(1);
    });
  });
  await serving.close();
  log.info('stopped');
  return code;
}

async function openCode(
  options: ServeOptions & { readonly actors: readonly string[] },
  log: Logger,
  supervisor?: Supervisor,
): Promise<UserCode> {
  if (options.actors.length === 0) return runInProcess(new ActorTypes([]), options);
  const code = await runInChildProcess(options.actors, options, log, supervisor !== undefined);
  if (supervisor === undefined) return code;
  await supervisor.onLoaded(code);
  return { ...code, hook: code.hook && supervisor.wrap(code.hook) };
}

/** Prints what to try next, as soon as the node can serve requests. */
async function printWelcome(options: ServeOptions, serving: Serving, { hook }: UserCode): Promise<void> {
  const { id, isOpen } = options;
  const { tls, tokens } = options.credentials.current;
  const { node, url, store } = serving;
  const others = node?.status().membership.voters.filter((name) => name !== id) ?? [];
  if (others.length > 0)
    process.stdout.write(`${id} is waiting for a majority of ${id}, ${others.join(', ')}\n`);
  if ((await serving.ready()) !== null) return;
  const auth = tokens === null ? '' : ' -H "Authorization: Bearer TOKEN"';
  const ca = tls === null ? '' : ' --cacert CA.pem';
  const curl = `curl${ca}${auth}`;
  const actors = serving.actors.types.all
    .map(({ name, isExplicit }) => {
      const actor = `${url}/actors/${encodeURIComponent(name)}/ID`;
      return `\n  ${curl} ${isExplicit ? `-X PUT ${actor} -d '{"input": {}}'` : `${actor} -d '{"type": "EVENT"}'`}`;
    })
    .join('');
  const keys = `\n  ${curl} -X PUT ${url}/kv/greeting -d '"hello"'\n  ${curl} ${url}/kv/greeting`;
  process.stdout.write(`${id} is ready at ${url} and keeps its data in ${store}
The console is at ${url}/ui/

Try:${actors}${options.kind !== 'postgres' ? keys : `\n  ${curl} ${url}/members`}

Press Ctrl-C to stop.
`);
  if (tokens === null && hook === null) {
    const who = isOpen ? 'Anyone who can reach this address' : 'Every user of this machine';
    process.stdout.write(`\n${who} can read and write; use --token-file to restrict access.\n`);
  }
}
