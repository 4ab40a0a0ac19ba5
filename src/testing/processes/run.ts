import { once, setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { sleepActive } from '../../host/clock.ts';
import { CLIENT_MUST_COMPLETE } from '../../maelstrom/protocol/chart-client.ts';
import type { Cause } from '../../maelstrom/protocol/node-actor.ts';
import { listMembers } from '../../maelstrom/protocol/roles.ts';
import { RunTrace } from '../../trace/run-trace.ts';
import { counted } from '../../util/format.ts';
import { Prng } from '../../util/prng.ts';
import { NodeFailures } from '../faults/assumptions.ts';
import type { FaultBand, ParameterValue } from '../faults/fault.ts';
import { hasCrashes, someFault } from '../faults/grammar.ts';
import { FaultScheduler } from '../faults/scheduler.ts';
import type { Circumstances } from '../histories/index.ts';
import type { RunSource } from '../report/source.ts';
import { clientTimeoutMs, describeNoSuccess, successesIn } from '../workloads/maelstrom.ts';
import { mustRecover } from '../workloads/recovery.ts';
import type { ReplyShapes } from '../workloads/replies.ts';
import { drawRequestTimes } from '../workloads/requests.ts';
import { isLiveness } from '../workloads/user-protocol.ts';
import type { Clients, Reply, Request } from '../workloads/workload.ts';
import { hasFinalReads } from '../workloads/workload.ts';
import { ChartConnection } from './chart-connection.ts';
import { Client, ClientRunner, SamplingRecorder } from './clients.ts';
import { Cluster, NO_LINE_BREAK, StartError } from './cluster.ts';
import { FaultyProcesses } from './faulty-processes.ts';
import { type Finding, Findings } from './findings.ts';
import { LeaderWatch } from './leader-watch.ts';
import { Network } from './network.ts';
import { Pace } from './pace.ts';
import { awaitAgreement, awaitAllReplies, awaitService, type RecoveryOptions } from './recovery.ts';
import { argsOf, type RunHost, type RunOptions } from './run-options.ts';
import { WallClocks } from './wall-clocks.ts';

const ASK_TIMEOUT_MS = 1000;
/** How often a client looks whether the node for its next request runs again. */
const RECONNECT_MS = 50;
/** After the last fault, the cluster must report its members within this time. */
const SETTLE_TIMEOUT_MS = 10_000;
/** The number of the run's own first client, above those of the load and those that send `init`. */
const FIRST_CLIENT = 2_000_001;
/** The most that the timers of a protocol add to the time for which its goals are watched. */
const MAX_TIMER_WAIT_MS = 60_000;
const ONLY_ERRORS = 'responds only with errors after the load, which Maelstrom allows';
const UNHOOKED =
  'has a correct clock, unless it reads $ACTORUM_CLOCK_FILE: clock-skew has hooks only for Node, Python and Ruby';

/**
 * One run: a cluster under load and faults, from its start to its end. Failures of nodes never throw here; they become
 * findings. Load, faults and timeouts do not count time in which this process is stalled, because no message moves then.
 */
export class Run {
  readonly options: RunOptions;
  readonly findings = new Findings();
  readonly recorder = new SamplingRecorder(() => this.sinceStartMs());
  readonly leaders = new LeaderWatch(
    () => this.sinceStartMs(),
    ({ node, term }) => this.#tell(`${node} leads, term ${term}`),
  );
  readonly network: Network;
  /** The time of load and faults. Null until the load is over, and if the cluster did not start. */
  load: RunSource['load'] = null;
  readonly #host: RunHost;
  readonly #startMs: number;
  readonly #prng: Prng;
  readonly #timeoutMs: number;
  /** Aborted when the run must end early: the user interrupts it, or a node has crashed, which decides the verdict. */
  readonly #abandon = new AbortController();
  readonly #abandoned = this.#abandon.signal;
  /** Aborted when all faults have ended. It stops their timers. */
  readonly #healed = new AbortController();
  /** Null if nothing is recorded. */
  readonly trace: RunTrace | null;
  readonly #cluster: Cluster;
  readonly #clocks: WallClocks | undefined;
  readonly #failures: NodeFailures | undefined;
  #faulty: FaultyProcesses | null = null;
  #faults: FaultScheduler | null = null;
  #clients = FIRST_CLIENT;

  constructor(options: RunOptions, host: RunHost) {
    const { nowMs, interrupted, trace, logDir, monitor } = host;
    this.options = options;
    this.#host = host;
    this.#startMs = nowMs();
    this.#prng = new Prng(options.seed);
    this.#failures = monitor && new NodeFailures(monitor.protocol, options.nodes);
    this.#timeoutMs = clientTimeoutMs(options.workload, options.latency.meanMs, hasCrashes(options.nemesis));
    interrupted.addEventListener('abort', () => this.#abandon.abort());
    // Every wait in the run listens to one of these signals.
    setMaxListeners(0, this.#abandoned, this.#healed.signal);
    this.trace = trace ? new RunTrace(trace, this.#startMs, () => this.sinceStartMs()) : null;
    this.network = new Network({
      latency: options.latency,
      protocol: monitor && { assumptions: monitor.protocol, nemesis: options.nemesis },
      prng: this.#prng.fork(),
      nowMs: () => this.sinceStartMs(),
      onTraffic: (event, text) =>
        options.logs?.includes(event) && host.log?.(this.sinceStartMs(), `${event} ${text}`),
      onViolation: (node, problem) => this.#note('protocol', node, problem),
      onNote: (node, text) => this.findings.mention(node, text),
      onStepReport: monitor && ((node, body) => monitor.replay(node, body as Cause & { readings: number[] })),
      onPeerMessage: (message) => {
        this.leaders.watch(message);
        this.#faults?.observeSend(message.src);
      },
      tracer: this.trace?.tracer ?? null,
    });
    if (!options.program.isOurs && someFault(options.nemesis, ({ shiftsClocks }) => shiftsClocks))
      this.#clocks = new WallClocks(join(logDir, 'clocks'), options.nodes);
    this.#cluster = new Cluster({
      ...options,
      logDir,
      network: this.network,
      argsOf: (node) => argsOf(node, options, host.dataDir ?? null),
      variablesOf: (node) => this.#clocks?.variablesOf(node),
      setup: options.workload.setup?.(options.nodes, options.settings),
      onExit: (node, how) => this.#lose(node, how),
      onCrash: (node) => monitor?.observeCrash(node),
      onTraceLine: this.trace?.takeLine,
      onStderrLine: options.logs?.includes('stderr')
        ? (node, line) => host.log?.(this.sinceStartMs(), `${node}: ${line}`)
        : undefined,
      onStart: (node) => {
        this.trace?.started(node);
        this.leaders.started(node);
      },
    });
  }

  /** The latest known members of the cluster, without those that have crashed for good. */
  get members(): readonly string[] {
    return (this.#faulty?.memberNames ?? this.options.nodes).filter(
      (name) => !this.#failures?.stopped.has(name),
    );
  }

  /** The members that get the workload's requests. If all of these have crashed for good, clients still try them. */
  get #servers(): readonly string[] {
    const { servers } = this.options;
    const running = this.members.filter((name) => servers?.includes(name) ?? true);
    return running.length > 0 ? running : (servers ?? this.options.nodes);
  }

  /** All faults so far. */
  get faults(): readonly FaultBand[] {
    return this.#faults?.bands ?? [];
  }

  /** The parameter of each of `faults`, such as `leader`. */
  get faultParameters(): readonly ParameterValue[] {
    return this.#faults?.timedFaults.map(({ parameter }) => parameter) ?? [];
  }

  /** Possible causes of lost writes: wrong clocks and cut links. */
  get circumstances(): Required<Circumstances> {
    const always = { fromMs: 0, toMs: Number.POSITIVE_INFINITY };
    const offsets = Object.entries(this.options.clockOffsetsMs);
    const { clocks, cuts } = this.#faults?.circumstances ?? { clocks: [], cuts: [] };
    return {
      clocks: [...offsets.map(([node, offsetMs]) => ({ node, offsetMs, ...always })), ...clocks],
      cuts,
    };
  }

  /** Whether mistakes that Maelstrom accepts are only notes. */
  get #isLenient(): boolean {
    return this.options.workload.isMaelstroms === true && !this.options.program.isOurs;
  }

  sinceStartMs(): number {
    return this.#host.nowMs() - this.#startMs;
  }

  /** Starts the nodes, runs load and faults, ends all faults, and makes the final calls at every node. */
  async start(): Promise<void> {
    if (!(await this.#startNodes())) return;
    const { workload, concurrency, rate, mix, keys, nodes, settings } = this.options;
    const clients = workload.clients({
      prng: this.#prng.fork(),
      count: concurrency,
      nodes: () => this.#servers,
      mix,
      keys,
      settings,
    });
    const runner = new ClientRunner(clients, {
      network: this.network,
      timeoutMs: this.#timeoutMs,
      replies: workload.replies,
      observer: this.recorder,
      nowMs: this.#host.nowMs,
      // A protocol's own requests have the same senders as in `check`. Its chart never sees those of `init`.
      firstClient: workload.script ? 1 : nodes.length + 1,
      openChart: this.#host.monitor?.protocol.client
        ? (id, replies) => this.#openChart(id, replies)
        : undefined,
    });
    try {
      await this.#loadAndFaults(runner);
      await this.#settle();
      // With `--rate 0`, Maelstrom makes only the final reads of the workloads that settle.
      if (rate > 0 || workload.settles) await this.#awaitRecovery(runner, clients);
      if (!this.#abandoned.aborted) this.#requireSuccesses();
      this.#blameLineBreak();
    } finally {
      runner.close();
      this.network.close();
      await this.#cluster.stop();
    }
  }

  #openChart(id: string, replies: ReplyShapes): ChartConnection {
    const { nodes, workload, recoveryTimeoutMs } = this.options;
    const monitor = this.#host.monitor!;
    const healed = this.#healed.signal;
    return new ChartConnection(id, {
      monitor,
      nodes,
      network: this.network,
      replies,
      prng: this.#prng.fork(),
      nowMs: this.#host.nowMs,
      tracer: this.trace?.tracer,
      awaitDeadline: async (request, isOver) => {
        if (!healed.aborted) await once(healed, 'abort', { signal: isOver }).catch(() => {});
        if (isOver.aborted) return;
        await this.#faulty?.settled();
        const isRequired = workload.script !== undefined || this.#mustComplete(request);
        await sleepActive(isRequired ? recoveryTimeoutMs : this.#timeoutMs, isOver);
      },
      onStuck: (request) => {
        if (this.#abandoned.aborted || !this.#mustComplete(request)) return;
        const problem = `did not complete its "${request.type}" within ${recoveryTimeoutMs / 1000} s after the last fault`;
        this.#note(
          'progress',
          id,
          `${problem}. Either the nodes are stuck, or the client is: ${CLIENT_MUST_COMPLETE}`,
        );
      },
      onError: (problem) => this.#lose(id, `failed: ${problem}`),
    });
  }

  /** Whether a client chart must complete this operation when the faults have ended. */
  #mustComplete(request: Request): boolean {
    const { workload } = this.options;
    if (this.#host.monitor?.hasLeft || this.#mayBlock(request)) return false;
    return hasFinalReads(workload) ? this.#failures?.stopped.size === 0 : this.#mustRecover();
  }

  #mayBlock(request: Request): boolean {
    return this.options.workload.mayBlock?.(request, this.recorder.events) ?? false;
  }

  #mustRecover(): boolean {
    const { workload, nodes } = this.options;
    return mustRecover(workload, this.#host.monitor!.protocol, nodes, [...(this.#failures?.stopped ?? [])]);
  }

  #requireSuccesses(): void {
    const { workload } = this.options;
    const { events } = this.recorder;
    if (workload.eachKindMustSucceed) this.findings.requireEachKind(events);
    // Maelstrom does not ask this of key-value stores, but `sim` asks it of every protocol.
    const text = this.#host.monitor && describeNoSuccess(successesIn(workload, events));
    if (text && this.findings.count === 0)
      this.#note('no-success', this.members.join(' '), `ran, but ${text}`);
  }

  /** A correct node may also be in the middle of a line, so this is only a hint for missing replies. */
  #blameLineBreak(): void {
    if (!this.findings.kept.some(({ kind }) => kind === 'progress' || kind === 'no-success')) return;
    for (const { id, process } of this.#cluster.members)
      if (process.isWithinLine) this.findings.mention(id, `has an unfinished message: ${NO_LINE_BREAK}`);
  }

  /** @returns false if they did not start, which is a finding */
  async #startNodes(): Promise<boolean> {
    const { program, nodes } = this.options;
    const { interrupted } = this.#host;
    try {
      await this.#cluster.start(interrupted);
    } catch (error) {
      if (!(error instanceof StartError)) throw error;
      if (!interrupted.aborted) this.#note('start', error.node, error.how);
      return false;
    }
    this.#tell(`${counted(nodes.length, 'process', 'processes')} of ${program.name} replied to init`);
    for (const node of nodes)
      if (this.#clocks?.isHooked(node) === false) this.findings.mention(node, UNHOOKED);
    return true;
  }

  async #loadAndFaults(runner: ClientRunner): Promise<void> {
    const { rate, concurrency, timeMs, workload } = this.options;
    const pace = new Pace(rate, this.#prng.fork(), this.#host.nowMs);
    const fromMs = this.sinceStartMs();
    this.#startFaults();
    const working = workload.script ? runner.runScript(workload.script) : runner.run(concurrency, pace);
    const clientsDone = Promise.all([working, this.#sendExtraRequests(runner, fromMs)]);
    // A user's function that creates requests may throw. Its error is thrown again below, after the faults have ended.
    clientsDone.catch(() => this.#abandon.abort());
    await sleepActive(timeMs, this.#abandoned);
    const toMs = this.sinceStartMs();
    pace.end();
    await this.#heal();
    if (this.#abandoned.aborted) runner.giveUp();
    await clientsDone;
    this.load = { fromMs, toMs };
  }

  /** Sends the protocol's requests that are not the workload's, each when its time has come and its node runs. */
  async #sendExtraRequests(runner: ClientRunner, fromMs: number): Promise<void> {
    const { extraRequests = [], timeMs } = this.options;
    const healed = this.#healed.signal;
    const sending = extraRequests.map((requests) => {
      const timesMs = drawRequestTimes(requests.length, timeMs, this.#prng);
      return runner.runExtra(requests, this.recorder, async (index, node) => {
        await sleepActive(Math.max(0, fromMs + timesMs[index]! - this.sinceStartMs()), healed);
        while (!healed.aborted && !this.#cluster.member(node).isRunning)
          await sleepActive(RECONNECT_MS, healed);
        return !healed.aborted;
      });
    });
    await Promise.all(sending);
  }

  #startFaults(): void {
    const sinceStartMs = () => this.sinceStartMs();
    const faulty = new FaultyProcesses({
      network: this.network,
      processes: this.#cluster.members,
      clocks: this.#clocks,
      failures: this.#failures,
      initialMembers: this.options.nodes,
      leader: () => this.leaders.leader,
      ask: (node, request) => this.#ask(node, request),
      sinceStartMs,
      tracer: this.trace?.tracer,
      note: (kind, node, text) => (kind === 'crash' ? this.#lose(node, text) : this.#note(kind, node, text)),
      abandoned: this.#abandoned,
    });
    this.#faulty = faulty;
    // A program that shows no leader for a third of the load probably has none, or none that can be detected.
    const firstLeaderDeadlineMs = sinceStartMs() + this.options.timeMs / 3;
    this.#faults = new FaultScheduler({
      clock: {
        get nowMs() {
          return sinceStartMs();
        },
        // After the end of all faults, `run` does nothing.
        after: (delayMs, run) => sleepActive(delayMs, this.#healed.signal).then(run),
      },
      prng: this.#prng.fork(),
      cluster: faulty.target,
      roles: listMembers(this.#host.monitor?.protocol.roles ?? [], this.options.nodes),
      expectsLeader: () => this.leaders.seen.length > 0 || sinceStartMs() < firstLeaderDeadlineMs,
      load: { loadMs: this.options.timeMs, intervalMs: this.options.nemesisIntervalMs },
      record: (fault, nodes, text) => {
        this.recorder.nemesis(fault, nodes);
        this.network.channels?.release();
        this.#tell(text === '' ? fault.replace(/-end$/, ' ends') : `${fault}: ${text}`);
      },
      tracer: this.trace?.tracer ?? null,
    });
    this.#faults.begin(this.options.nemesis);
  }

  /** Ends all faults; resolves when no link is cut and every node runs. */
  async #heal(): Promise<void> {
    const { nemesis, spares } = this.options;
    this.#faults?.heal();
    this.#healed.abort();
    await this.#faulty?.settled();
    if (spares.length > 0) {
      const known = await this.#faulty?.learnMembers(this.sinceStartMs() + SETTLE_TIMEOUT_MS);
      if (!known)
        this.#noteLate('progress', this.members.join(' '), 'did not report the members', SETTLE_TIMEOUT_MS);
    }
    if (nemesis.length === 0 || this.#abandoned.aborted) return;
    this.recorder.nemesis('heal', []);
    this.trace?.tracer.fault({ fault: 'recovery', text: 'all faults end, and every node runs' });
  }

  /** Gives the nodes time to converge, and to reach the goals of their protocol. */
  async #settle(): Promise<void> {
    const { workload, settleMs = 0 } = this.options;
    const { monitor } = this.#host;
    if (this.#abandoned.aborted || !(workload.settles || monitor?.protocol.properties.some(isLiveness)))
      return;
    this.#tell(`the nodes get ${settleMs / 1000} s to converge (--settle-time)`);
    // A fault lasts until the last message that it has delayed arrives.
    if (monitor)
      await sleepActive(Math.max(0, this.network.arrivedMs - this.sinceStartMs()), this.#abandoned);
    const horizonFor = (longestDelayMs: number) => {
      const timersMs = Math.min(3 * longestDelayMs, MAX_TIMER_WAIT_MS);
      return { deadlineMs: settleMs + timersMs, stableMs: Math.max(settleMs / 2, timersMs) };
    };
    let leftMs = workload.settles ? settleMs : 0;
    for (const waitMs of monitor?.watchGoals(this.faults.length > 0, horizonFor) ?? []) {
      await sleepActive(waitMs, this.#abandoned);
      if (this.#abandoned.aborted) return;
      leftMs -= waitMs;
    }
    await sleepActive(Math.max(0, leftMs), this.#abandoned);
  }

  /** Checks that every node replies, and that stores hold the same data. */
  async #awaitRecovery(runner: ClientRunner, clients: Clients): Promise<void> {
    const { recoveryTimeoutMs: limitMs, workload } = this.options;
    const members = this.#servers;
    const options: RecoveryOptions = {
      workload: workload.name,
      clients,
      nowMs: this.#host.nowMs,
      limitMs,
      abandoned: this.#abandoned,
      onLate: (node, problem) => this.#noteLate('progress', node, problem, limitMs),
      onUnsupported: (node, problem) => this.#note('workload', node, problem),
    };
    const { monitor } = this.#host;
    if (monitor && !hasFinalReads(workload)) {
      const onLate = (nodes: string, problem: string) => {
        if (!monitor.hasLeft) options.onLate(nodes, problem);
      };
      const mayBlock = (request: Request) => this.#mayBlock(request);
      if (this.#mustRecover() && !monitor.hasLeft)
        await awaitService({ ...options, onLate }, members, () => runner.performer(-1), mayBlock);
      return;
    }
    if (workload.nodesMustAgree) {
      // These calls are not in the history.
      const about = { timeoutMs: this.#timeoutMs, replies: workload.replies };
      const readers = members.map(() => this.#client(about));
      const onLate = (nodes: string, problem: string) =>
        this.#noteLate('not-converged', nodes, problem, limitMs);
      await awaitAgreement({ ...options, onLate }, members, readers);
      for (const reader of readers) reader.close();
    }
    if (this.#abandoned.aborted) return;
    const { events } = this.recorder;
    const before = events.length;
    // Maelstrom's lin-kv has no final reads. A follower there may reply to every request with "not a leader".
    const excuse = (node: string, problem: string) =>
      this.findings.mention(node, `${ONLY_ERRORS}: it ${problem}`);
    const onExcused = this.#isLenient && !workload.settles ? excuse : undefined;
    const isServed = await awaitAllReplies(options, members, () => runner.performer(-1), onExcused);
    if (isServed && events.length > before) this.#tell('every node has replied to the final reads');
  }

  #client(options: ConstructorParameters<typeof Client>[2]): Client {
    this.#clients += 1;
    return new Client(`c${this.#clients}`, this.network, options);
  }

  async #ask(node: string, request: Request): Promise<Reply> {
    const client = this.#client({ timeoutMs: ASK_TIMEOUT_MS });
    const reply = await client.call(node, request);
    client.close();
    return reply;
  }

  #lose(node: string, how: string): void {
    if (this.#host.interrupted.aborted) return;
    this.#note('crash', node, how);
    this.trace?.tracer.fault({ fault: 'crash', nodes: [node], text: `${node} ${how}` });
    this.#abandon.abort();
  }

  #noteLate(kind: Finding['kind'], node: string, problem: string, limitMs: number): void {
    if (this.#abandoned.aborted) return;
    this.#note(kind, node, `${problem} within ${limitMs / 1000} s after the last fault`);
  }

  #note(kind: Finding['kind'], node: string, text: string): void {
    const isKept = this.findings.add({ kind, node, timeMs: this.sinceStartMs(), text });
    if (isKept) this.#tell(`${node} ${text}`);
  }

  #tell(text: string): void {
    this.#host.tell(this.sinceStartMs(), text);
  }
}
