import { map } from 'rxjs';
import { MODES } from '../../machines/conflict-store/operations.ts';
import type { Json } from '../../machines/json.ts';
import { hasLog, WORKLOADS } from '../../machines/operations.ts';
import { DEFAULT_LIMITS } from '../../machines/raft/settings.ts';
import { monotonicMs, monotonicOriginMs, NamedTimers, wallMs } from '../host/clock.ts';
import { numberOption, oneOf, parseOptions, UsageError } from '../host/command-line.ts';
import { freshSeed, randomId } from '../host/entropy.ts';
import type { Address } from '../host/line-server.ts';
import { createLogger, LOG_LEVELS, type Logger } from '../host/log.ts';
import { serveStdio } from '../host/stdio.ts';
import { addressOption, Operators, TOKEN_OPTION } from '../maelstrom/admin/operators.ts';
import { FaultHandler, slowed } from '../maelstrom/fault-handler.ts';
import { HANDLERS } from '../maelstrom/handlers/index.ts';
import { Node } from '../maelstrom/node.ts';
import { NodeTracer } from '../maelstrom/node-tracer.ts';
import { openStorage, volatileStorage } from '../maelstrom/open-disk.ts';
import { encodeForPipe } from '../protocol/codec.ts';
import { createReceiver, LINE_LIMIT_BYTES, type Line } from '../protocol/receiver.ts';
import type { LeaderChange } from '../replica/replica.ts';
import { type Disk, FAILURE_DETECTOR_TIMERS } from '../runtime/ports.ts';
import { stepWithStockXState } from '../runtime/step.ts';
import { Tracer } from '../trace/tracer.ts';
import {
  OBSERVER_OPTIONS,
  observerHelp,
  openObservers,
  readObservers,
  type Watched,
  withInspectValue,
} from './observers.ts';

export const NODE_HELP = `Usage: actorum node [options]

Runs one node of a cluster. It reads and writes Maelstrom messages on stdin and stdout, one JSON object per line, and
logs to stderr.

Examples:
  maelstrom test -w lin-kv --bin dist/actorum.js --time-limit 30 --concurrency 2n --nemesis partition
  ACTORUM_WORKLOAD=broadcast maelstrom test -w broadcast --bin dist/actorum.js
  npx actorum node --data-dir data/n1
  npx actorum node --workload lww-kv --mode vv
  echo '{"src":"c0","dest":"n1","body":{"type":"init","msg_id":1,"node_id":"n1","node_ids":["n1"]}}' | npx actorum node

Options:
  --workload NAME             lin-kv: linearizable reads, writes and compare-and-sets through Raft (default)
                              ryw-kv: the same, and followers serve reads that see the client's own writes
                              lww-kv: every node accepts every write at once and replicates in the background
                              kafka, txn-list-append, txn-rw-register: Maelstrom's workloads, through Raft
                              broadcast, g-set, g-counter, pn-counter: Maelstrom's workloads, by gossip
                              txn-read-committed: txn-rw-register by gossip, for --availability total
                              echo, unique-ids: Maelstrom's workloads, without messages between nodes
                              The variable ACTORUM_WORKLOAD changes the default
  --data-dir DIR              keep state in DIR, so that the node survives a crash (default: in memory)
  --listen ADDRESS            also accept requests on a local socket, for "actorum admin": a path, or
                              127.0.0.1:PORT
  --token-file FILE           with a port: the token that clients must send; FILE is created if it is missing
                              (default: $ACTORUM_TOKEN, or the file ~/.actorum/token)
  --seed N                    seed of the random timeouts (default: random; logged at level info)
  --log-level LEVEL           ${LOG_LEVELS.join(', ')} (default warn)
${observerHelp(30)}
  --no-accelerate             let XState execute the charts: the same answers, more slowly
  --sync-delay-ms N           delay every disk sync, for experiments (default 0)
  --allow-faults              accept "inject" messages that change clock and disk, for experiments
  --test-actors FILE          with ryw-kv: serve the clients of "actorum test --actors FILE"
  -h, --help                  print this text

Workloads through Raft:
  --join                      start outside any cluster and wait until "actorum admin add" adds this node; also needed
                              at each later start
  --election-timeout-ms N     shortest time without a leader before an election; the longest is twice that (default 400)
  --heartbeat-ms N            interval between heartbeats of the leader (default 80)
  --ryw-wait-ms N             how long a ryw_read waits for a follower that is behind, before the leader serves it
                              (default 100)
  --checkpoint-entries N      take a checkpoint and truncate the log after N applied entries (default 10000)
  --checkpoint-bytes N        the same, by the size of the entries (default 16777216)
  --trailing-entries N        entries to keep before a checkpoint, for followers that are slightly behind (default 1000)

lww-kv:
  --mode MODE                 lww: the write with the latest timestamp wins; concurrent writes are lost (default)
                              vv: version vectors keep concurrent writes side by side
  --clock-offset-ms N         skew the wall clock of this node, for experiments; may be negative (default 0)
  --gossip-interval-ms N      interval between comparisons with each other node, also for gossip workloads (default 500)
  --tombstone-grace-ms N      shortest time to remember a deletion (default 3600000)
`;

/** Well below the time limit of requests, so that the leader has enough time left to serve them. */
const MAX_RYW_WAIT_MS = 700;
const MAX_DELAY_MS = 60_000;
/** A hundred years, either way. */
const MAX_OFFSET_MS = 100 * 365 * 24 * 60 * 60 * 1000;
/** No timer waits for longer than 2^31 milliseconds, which is 24 days. */
const MAX_GRACE_MS = 2 ** 31 - 1;

function readOptions(args: readonly string[]) {
  const given = parseOptions('node', withInspectValue(args), {
    workload: { type: 'string' },
    'ryw-wait-ms': { type: 'string', default: '100' },
    'election-timeout-ms': { type: 'string', default: '400' },
    'heartbeat-ms': { type: 'string', default: '80' },
    mode: { type: 'string', default: 'lww' },
    'clock-offset-ms': { type: 'string', default: '0' },
    'gossip-interval-ms': { type: 'string', default: '500' },
    'tombstone-grace-ms': { type: 'string', default: '3600000' },
    'test-actors': { type: 'string' },
    'data-dir': { type: 'string' },
    'sync-delay-ms': { type: 'string', default: '0' },
    'checkpoint-entries': { type: 'string', default: String(DEFAULT_LIMITS.checkpointEntries) },
    'checkpoint-bytes': { type: 'string', default: String(DEFAULT_LIMITS.checkpointBytes) },
    'trailing-entries': { type: 'string', default: String(DEFAULT_LIMITS.trailingEntries) },
    join: { type: 'boolean', default: false },
    listen: { type: 'string' },
    ...TOKEN_OPTION,
    seed: { type: 'string' },
    'log-level': { type: 'string', default: 'warn' },
    ...OBSERVER_OPTIONS,
    'no-accelerate': { type: 'boolean', default: false },
    'allow-faults': { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  });
  const logLevel = oneOf('--log-level', given['log-level'], LOG_LEVELS);
  const delay = { min: 1, max: MAX_DELAY_MS, whole: true };
  const count = { min: 1, max: 2 ** 31 - 1, whole: true };
  const workload =
    given.workload === undefined
      ? oneOf('ACTORUM_WORKLOAD', process.env.ACTORUM_WORKLOAD || 'lin-kv', WORKLOADS)
      : oneOf('--workload', given.workload, WORKLOADS);
  if (given.join && !hasLog(workload)) {
    throw new UsageError(
      `--join does not work with --workload ${workload}`,
      'leave it out: without a log, the nodes are those that init lists',
    );
  }
  type Name = Extract<keyof typeof given, `${string}-${'ms' | 'entries' | 'bytes'}`>;
  const number = (name: Name, range: Parameters<typeof numberOption>[2]) =>
    numberOption(`--${name}`, given[name], range);
  const electionTimeoutMs = number('election-timeout-ms', delay);
  return {
    help: given.help,
    workload,
    rywWaitMs: number('ryw-wait-ms', { min: 0, max: MAX_RYW_WAIT_MS }),
    settings: {
      electionTimeoutMs,
      // A heartbeat interval as long as the election timeout would end every leadership at once.
      heartbeatMs: number('heartbeat-ms', { ...delay, max: Math.max(1, electionTimeoutMs - 1) }),
      checkpointEntries: number('checkpoint-entries', count),
      checkpointBytes: number('checkpoint-bytes', count),
      trailingEntries: number('trailing-entries', { ...count, min: 0 }),
    },
    dataDir: given['data-dir'] === undefined ? null : namedDirectory(given['data-dir']),
    actors: given['test-actors'],
    joins: given.join,
    listen: given.listen === undefined ? null : addressOption('--listen', given.listen, given['token-file']),
    syncDelayMs: number('sync-delay-ms', { ...delay, min: 0 }),
    clockOffsetMs: number('clock-offset-ms', { min: -MAX_OFFSET_MS, max: MAX_OFFSET_MS }),
    store: {
      mode: oneOf('--mode', given.mode, MODES),
      gossipIntervalMs: number('gossip-interval-ms', delay),
      tombstoneGraceMs: number('tombstone-grace-ms', { min: 0, max: MAX_GRACE_MS, whole: true }),
    },
    seed:
      given.seed === undefined
        ? freshSeed()
        : numberOption('--seed', given.seed, { min: 0, max: 2 ** 32 - 1, whole: true }),
    logLevel,
    watched: readObservers(given),
    isStock: given['no-accelerate'],
    allowsFaults: given['allow-faults'],
  };
}

/** Runs a node on this process's stdin and stdout until its input ends. Resolves with the exit code. */
export function nodeCommand(args: readonly string[]): Promise<number> {
  const options = readOptions(args);
  if (options.help) {
    process.stdout.write(NODE_HELP);
    return Promise.resolve(0);
  }
  const log = createLogger(options.logLevel);
  log.info(`seed ${options.seed}`);
  stepWithStockXState(options.isStock);
  return options.watched === null ? serve(options, log, null) : serveWatched(options, options.watched, log);
}

function namedDirectory(name: string): string {
  if (name !== '') return name;
  throw new UsageError('--data-dir is ""', 'it takes the path of a directory');
}

type NodeCommandOptions = ReturnType<typeof readOptions>;

/** Runs the node, and records everything that happens in a trace or a live page. */
async function serveWatched(options: NodeCommandOptions, watched: Watched, log: Logger): Promise<number> {
  const { seed, workload } = options;
  const startMs = monotonicMs();
  const command = `actorum node --workload ${workload} --seed ${seed}`;
  const startedAtMs = monotonicOriginMs() + startMs;
  const run = { ran: 'node', command, seed, nodes: [], time: 'real', startedAtMs } as const;
  // The address of the page is always printed, whatever the log level.
  const observers = await openObservers(watched, run, (text) =>
    process.stderr.write(`actorum node: ${text}\n`),
  );
  const tracer = new Tracer(observers.sink, () => monotonicMs() - startMs);
  const code = await serve(options, log, new NodeTracer(tracer, { messages: !watched.carriesMessages }));
  await observers.close();
  return code;
}

async function serve(options: NodeCommandOptions, log: Logger, tracer: NodeTracer | null): Promise<number> {
  const storage =
    options.dataDir === null ? volatileStorage() : await openStorage(options.dataDir, options.workload, log);
  if (storage === null) return 1;
  const handler = HANDLERS[options.workload];
  const { actors } = options;
  const createCore =
    actors === undefined
      ? undefined
      : await (await import('../testing/scenario/index.ts')).coreUnderTest(actors, log.warn);
  let hear: (lines: readonly Line[]) => void = () => {};
  const operators = await operatorsAt(options.listen, (line) => hear([line]), log);
  return new Promise((resolve) => {
    const timers = new NamedTimers(
      (name, delays) => FAILURE_DETECTOR_TIMERS.has(name) && (delays === 0 || stdio.isBehind),
    );
    const stdio = serveStdio({
      input: process.stdin,
      output: process.stdout,
      lineLimitBytes: LINE_LIMIT_BYTES,
      onLines: take,
      onEnd(reason) {
        log.info(`${reason}; answering what can still be answered, then exiting`);
        node.receive({ type: 'input.ended' });
      },
      onWarning: log.warn,
    });
    const usual = { clockOffsetMs: options.clockOffsetMs, syncDelayMs: options.syncDelayMs };
    const faults = new FaultHandler(usual, write);
    const delaying = (disk: Disk) =>
      slowed(
        disk,
        () => faults.syncDelayMs,
        (ms, fire) => timers.set('slow disk', ms, fire),
      );
    const clock = () => wallMs() + faults.clockOffsetMs;
    const node = new Node(
      { nowMs: monotonicMs, wallMs: clock, timers, wire: { send } },
      {
        seed: options.seed,
        nonce: freshSeed(),
        workload: options.workload,
        handler,
        createCore,
        joins: options.joins,
        rywWaitMs: options.rywWaitMs,
        settings: options.settings,
        store: { ...options.store, incarnationId: randomId() },
        open: (nodeId, nodeIds, opened) =>
          storage.open(nodeId, options.joins ? [] : nodeIds, (result) => {
            // Test harnesses show the stderr of a node, but rarely its reply to `init`.
            if ('refusal' in result) log.error(`--data-dir ${options.dataDir}: ${result.refusal}`);
            opened('disk' in result ? { ...result, disk: delaying(result.disk) } : result);
          }),
      },
    );
    let exitCode = 0;
    hear = take;
    const receiver = createReceiver(log.warn, options.workload, handler?.requests, createCore && clock);
    node.leaderChanges.pipe(map(describeLeader)).subscribe(log.info);
    node.notices.subscribe(({ kind, text }) => (kind === 'log restored' ? log.info : log.warn)(text));
    if (tracer !== null) node.steps.subscribe((step) => tracer.step(step));
    node.failures.subscribe({
      next({ text }) {
        exitCode = 1;
        log.error(text);
      },
      complete() {
        timers.clearAll();
        stdio
          .close()
          .then(() => operators?.close())
          .then(() => storage.close())
          .then(() => resolve(exitCode));
      },
    });

    function send(src: string, dest: string, body: { readonly [name: string]: Json }): void {
      tracer?.sent(src, dest, body);
      write(src, dest, body);
    }

    function write(src: string, dest: string, body: { readonly [name: string]: Json }): void {
      if (operators?.reply(src, dest, body) !== true) stdio.write(encodeForPipe(src, dest, body));
    }

    function take(arrived: readonly Line[]): void {
      const lines = options.allowsFaults ? faults.take(arrived) : arrived;
      let from = 0;
      while (node.isAlone && from < lines.length) {
        handle(lines.slice(from, from + 1));
        from += 1;
      }
      if (from < lines.length) handle(from === 0 ? lines : lines.slice(from));
    }

    function handle(lines: readonly Line[]): void {
      for (const event of receiver.receive(lines)) {
        tracer?.received(event);
        node.receive(event);
      }
      node.endTurn();
    }
  });
}

/** @throws UsageError if the address or the token cannot be used */
async function operatorsAt(
  address: Address | null,
  take: (line: Line) => void,
  log: Logger,
): Promise<Operators | null> {
  if (address === null) return null;
  const operators = await Operators.open(
    address,
    (request) => {
      const text = JSON.stringify(request);
      take({ text, bytes: Buffer.byteLength(text) });
      return null;
    },
    log.warn,
  );
  log.info(`operators can connect to ${operators.address}`);
  return operators;
}

/** The log line of a leader change. */
function describeLeader({ node, leader, term }: LeaderChange): string {
  const who = leader === node ? 'this node leads' : leader === null ? 'no known leader' : `${leader} leads`;
  return `${node}: ${who}, term ${term}`;
}
