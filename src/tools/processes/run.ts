import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { membersByRole } from '../../core/maelstrom/protocol/roles.ts';
import { sleep } from '../../core/platform/clock.ts';
import { RunTrace } from '../../core/trace/run-trace.ts';
import { counted } from '../../core/util/format.ts';
import { Prng } from '../../core/util/prng.ts';
import { NodeFailures } from '../faults/assumptions.ts';
import type { FaultBand, ParameterValue } from '../faults/fault.ts';
import { hasCrashes, someFault } from '../faults/grammar.ts';
import { FaultScheduler } from '../faults/scheduler.ts';
import type { Circumstances } from '../histories/index.ts';
import { Recovery } from '../monitor/recovery.ts';
import type { RunSource } from '../report/source.ts';
import { clientTimeoutMs } from '../workloads/maelstrom.ts';
import { describeAway, FINAL_READS_MS, type Stall, type Waiting } from '../workloads/progress.ts';
import type { Recorder } from '../workloads/recorder.ts';
import type { ReplyShapes } from '../workloads/replies.ts';
import { isLiveness } from '../workloads/user-protocol.ts';
import type { Judgement } from '../workloads/verdict.ts';
import { hasFinalReads, type Reply, type Request } from '../workloads/workload.ts';
import { ChartConnection } from './chart-connection.ts';
import { Client, ProcessClients, SamplingRecorder } from './clients.ts';
import { NO_LINE_BREAK, ProcessCluster, StartError } from './cluster.ts';
import { FaultyProcesses } from './faulty-processes.ts';
import { type ProcessFinding, ProcessFindings } from './findings.ts';
import { LagMeter } from './lag-meter.ts';
import { LeaderWatch } from './leader-watch.ts';
import { Network } from './network.ts';
import { Pace } from './pace.ts';
import { QueuedMonitor, type StepReport } from './queued-monitor.ts';
import { awaitAgreement, awaitAllReplies, awaiting, type RecoveryOptions, waitFor } from './recovery.ts';
import { argsOf, type RunDependencies, type RunOptions } from './run-options.ts';
import { TrafficMeter } from './traffic-meter.ts';
import { WallClocks } from './wall-clocks.ts';

const ASK_TIMEOUT_MS = 1000;
/** After the last fault, the cluster must report its members within this time. */
const SETTLE_TIMEOUT_MS = 10_000;
/** The number of the run's own first client, above those of the load and those that send `init`. */
const FIRST_CLIENT = 2_000_001;
/** The most that the timers of a protocol add to the time for which its goals are watched. */
const MAX_TIMER_WAIT_MS = 60_000;
/** After an interrupt, the steps that wait in the queue are checked for this long. */
const INTERRUPTED_CHECK_MS = 1000;
const ONLY_ERRORS = 'responds only with errors after the load, which Maelstrom allows';
const UNHOOKED =
  'has a correct clock, unless it reads $ACTORUM_CLOCK_FILE: clock-skew has hooks only for Node, Python and Ruby';

/**
 * One run: a cluster under load and faults, from its start to its end. Failures of nodes never throw here; they become
 * findings. Load and faults follow the wall clock. Timeouts do not count time in which this process is stalled, because
 * no message moves then.
 */
export class ProcessRun {
  readonly options: RunOptions;
  readonly findings = new ProcessFindings();
  readonly recorder = new SamplingRecorder(() => this.sinceStartMs());
  readonly leaders = new LeaderWatch(
    () => this.sinceStartMs(),
    ({ node, term }) => this.#tell(`${node} leads, term ${term}`),
  );
  readonly network: Network;
  /** The time of load and faults. Null until the load is over, and if the cluster did not start. */
  load: RunSource['load'] = null;
  /** How the load has differed from the one that the options describe. */
  readonly loadNotes: string[] = [];
  readonly #deps: RunDependencies;
  readonly #monitor: QueuedMonitor | undefined;
  readonly #startMs: number;
  readonly #prng: Prng;
  readonly #timeoutMs: number;
  /** Aborted when the run must end early: the user interrupts it, or a crash or a property decides the verdict. */
  readonly #abandon = new AbortController();
  readonly #abandoned = this.#abandon.signal;
  /** Aborted when all faults have ended. It stops their timers. */
  readonly #healed = new AbortController();
  /** Null if nothing is recorded. */
  readonly trace: RunTrace | null;
  readonly #cluster: ProcessCluster;
  readonly #traffic: TrafficMeter;
  readonly #clocks: WallClocks | undefined;
  readonly #failures: NodeFailures | undefined;
  #faulty: FaultyProcesses | null = null;
  #faults: FaultScheduler | null = null;
  /** Null until the faults have ended. */
  #recovery: Recovery | null = null;
  #clients = FIRST_CLIENT;

  constructor(options: RunOptions, deps: RunDependencies) {
    const { nowMs, interrupted, trace, logDir } = deps;
    this.options = options;
    this.#deps = deps;
    const monitor =
      deps.monitor &&
      new QueuedMonitor(deps.monitor, {
        file: join(logDir, 'unchecked-steps'),
        nowMs: () => this.sinceStartMs(),
        onViolation: ({ text }) => this.#endLoadEarly(text),
        tell: (text) => this.#tell(text),
      });
    this.#monitor = monitor;
    this.#startMs = nowMs();
    this.#prng = new Prng(options.seed);
    this.#failures = monitor && new NodeFailures(monitor.protocol, options.nodes);
    this.#timeoutMs = clientTimeoutMs(options.workload, options.latency.meanMs, hasCrashes(options.nemesis));
    interrupted.addEventListener('abort', () => this.#abandon.abort());
    // Every wait in the run listens to one of these signals.
    setMaxListeners(0, this.#abandoned, this.#healed.signal);
    this.trace = trace ? new RunTrace(trace, this.#startMs, () => this.sinceStartMs()) : null;
    this.#traffic = new TrafficMeter(options.nodes.length);
    this.network = new Network({
      latency: options.latency,
      protocol: monitor && { assumptions: monitor.protocol, nemesis: options.nemesis },
      prng: this.#prng.fork(),
      nowMs: () => this.sinceStartMs(),
      onTraffic: (event, text) =>
        options.logs?.includes(event) && deps.log?.(this.sinceStartMs(), `${event} ${text}`),
      onViolation: (node, problem) => this.#note('protocol', node, problem),
      onNote: (node, text) => this.findings.mention(node, text),
      onStepReport:
        monitor && ((node, body, length) => monitor.observeNode(node, body as StepReport, length)),
      onPeerMessage: (message) => {
        this.leaders.watch(message);
        this.#countTraffic(message.body.type);
        this.#faults?.observeSend(message.src);
      },
      tracer: this.trace?.tracer ?? null,
    });
    if (!options.program.injectsFaults && someFault(options.nemesis, ({ shiftsClocks }) => shiftsClocks))
      this.#clocks = new WallClocks(join(logDir, 'clocks'), options.nodes);
    this.#cluster = new ProcessCluster({
      ...options,
      logDir,
      network: this.network,
      argsOf: (node) => argsOf(node, options, deps.dataDir ?? null),
      variablesOf: (node) => this.#clocks?.variablesOf(node),
      setup: options.workload.setup?.(options.nodes, options.settings),
      onExit: (node, how) => this.#lose(node, how),
      onCrash: (node) => monitor?.observeCrash(node),
      onTraceLine: this.trace?.takeLine,
      onStderrLine: options.logs?.includes('stderr')
        ? (node, line) => deps.log?.(this.sinceStartMs(), `${node}: ${line}`)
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

  /** What the run has shown about progress. A failure is a finding. */
  get judgements(): Judgement[] {
    return this.#recovery?.judgements ?? [];
  }

  /** The number of messages that the operations of the history have cost. */
  get messageCount(): number {
    return this.#recovery?.messages ?? this.network.sent.total;
  }

  /** Whether mistakes that Maelstrom accepts are only notes. */
  get #isLenient(): boolean {
    return this.options.workload.isMaelstroms === true && !this.options.program.isOurs;
  }

  /** When a step has violated a property of the protocol, in milliseconds since the start. */
  get violatedMs(): number | undefined {
    return this.#monitor?.violatedMs;
  }

  sinceStartMs(): number {
    return this.#deps.nowMs() - this.#startMs;
  }

  /**
   * Starts the nodes, runs load and faults, ends all faults, makes the final calls at every node, and checks the
   * remaining steps.
   */
  async start(): Promise<void> {
    try {
      await this.#runCluster();
      await this.#checkRemainingSteps();
    } finally {
      this.#monitor?.close();
    }
  }

  #countTraffic(type: string): void {
    // Each operation has two events.
    const note = this.#traffic.count(type, this.sinceStartMs(), Math.ceil(this.recorder.events.length / 2));
    if (note === null) return;
    this.#tell(note);
    this.loadNotes.push(note);
  }

  async #checkRemainingSteps(): Promise<void> {
    const { interrupted, nowMs } = this.#deps;
    const fromMs = nowMs();
    await this.#monitor?.catchUp(() => interrupted.aborted && nowMs() > fromMs + INTERRUPTED_CHECK_MS);
  }

  /** After the load, a run goes on despite a violation, because the final reads may explain it. */
  #endLoadEarly(violation: string): void {
    if (this.#healed.signal.aborted || this.#abandoned.aborted) return;
    this.#tell(violation);
    this.#abandon.abort();
  }

  async #runCluster(): Promise<void> {
    if (!(await this.#startNodes())) return;
    const { workload, concurrency, keys, nodes, settings } = this.options;
    const drawn = workload.clients({
      prng: this.#prng.fork(),
      count: concurrency,
      nodes: () => this.#servers,
      keys,
      settings,
    });
    const clients = new ProcessClients({
      drawn,
      count: concurrency,
      prng: this.#prng,
      network: this.network,
      timeoutMs: this.#timeoutMs,
      replies: workload.replies,
      recorder: this.recorder,
      isUp: (node) => this.#cluster.member(node).isRunning,
      onError: () => this.#abandon.abort(),
      nowMs: this.#deps.nowMs,
      // A protocol's own requests have the same senders as in `check`. Its chart never sees those of `init`.
      firstAddress: workload.script ? null : nodes.length + 1,
      openChart: this.#monitor?.protocol.client ? (id, replies) => this.#openChart(id, replies) : undefined,
    });
    try {
      await this.#loadAndFaults(clients)
        .then(() => this.#recover(clients))
        .finally(() => clients.close());
      if (!this.#abandoned.aborted) this.#requireSuccesses();
      this.#blameLineBreak();
    } finally {
      this.network.close();
      await this.#cluster.stop();
    }
  }

  #openChart(id: string, replies: ReplyShapes): ChartConnection {
    const { nodes } = this.options;
    const monitor = this.#monitor!;
    this.#recovery?.addClient(id);
    return new ChartConnection(id, {
      monitor,
      nodes,
      network: this.network,
      replies,
      prng: this.#prng.fork(),
      nowMs: this.#deps.nowMs,
      tracer: this.trace?.tracer,
      onError: (problem) => this.#lose(id, `failed: ${problem}`),
    });
  }

  #requireSuccesses(): void {
    if (this.options.workload.eachKindMustSucceed && !this.#monitor?.protocol.safetyOnly)
      this.findings.requireEachKind(this.recorder.events);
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
    const { interrupted } = this.#deps;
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

  async #loadAndFaults(clients: ProcessClients): Promise<void> {
    const { rate, timeMs, workload, extraRequests = [] } = this.options;
    const pace = new Pace(rate, this.#prng.fork(), this.#deps.nowMs);
    const fromMs = this.sinceStartMs();
    this.#startFaults();
    const monitor = this.#monitor;
    if (monitor && this.options.nemesis.length === 0)
      clients.waitWhileBlocked(monitor.protocol, workload, this.#timeoutMs);
    if (workload.script) clients.runScript(workload.script, Number.POSITIVE_INFINITY);
    else clients.run(pace);
    for (const [index, requests] of extraRequests.entries())
      clients.runExtra(`extra ${index}`, requests, timeMs);
    const lag = new LagMeter(this.#deps.nowMs);
    await this.#sleep(fromMs + timeMs - this.sinceStartMs(), this.#abandoned);
    const toMs = this.sinceStartMs();
    const shortfall = pace.end();
    const notes = [workload.script ? null : shortfall, lag.stop()];
    // Endless traffic explains both, so their advice would mislead.
    if (!this.#abandoned.aborted && this.#traffic.note === null)
      this.loadNotes.push(...notes.filter((note) => note !== null));
    await this.#heal();
    this.load = { fromMs, toMs };
    monitor?.endLoad();
  }

  /** Waits by the clock of the run. Node's timers may fire a little early. */
  async #sleep(ms: number, signal: AbortSignal): Promise<void> {
    const untilMs = this.sinceStartMs() + ms;
    do await sleep(Math.min(Math.max(0, untilMs - this.sinceStartMs()), this.options.timeMs), signal);
    while (this.sinceStartMs() < untilMs && !signal.aborted);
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
        after: (delayMs, run) => this.#sleep(delayMs, this.#healed.signal).then(run),
      },
      prng: this.#prng.fork(),
      cluster: faulty.target,
      roles: membersByRole(this.#monitor?.protocol.roles ?? [], this.options.nodes),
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

  /** Checks that the cluster makes progress when the faults have ended. */
  async #recover(clients: ProcessClients): Promise<void> {
    if (this.#abandoned.aborted) return;
    const { workload, settings, rate, recoveryTimeoutMs, servers, nemesis } = this.options;
    const monitor = this.#monitor;
    const nodes = this.#faulty!.memberNames;
    this.#recovery = new Recovery({
      workload,
      monitor,
      clients,
      nodes,
      servers: servers ?? nodes,
      stopped: [...(this.#failures?.stopped ?? [])],
      settings,
      faults: this.#faults!,
      nemesis,
      prng: this.#prng.fork(),
      limitMs: recoveryTimeoutMs,
      resumesLoad: rate > 0,
      mayIgnoreRequests: monitor?.protocol.mayIgnoreRequests ?? this.options.mayIgnoreRequests ?? false,
      mayLeaveOut: false,
      nowMs: this.#deps.nowMs,
      countMessages: () => this.network.sent.total,
      // A node that has failed the final reads needs no second finding.
      isAbandoned: () => this.#abandoned.aborted || this.findings.count > 0,
      drain: () => this.#drain(clients),
      watchGoals: () => this.#watchGoals(),
      settle: (sinceMs) => this.#settle(sinceMs),
      readFinally: (members, recorder) => this.#readFinally(members, clients, recorder),
      onStall: (stall) => this.#noteStall(stall),
    });
    for (const wait of this.#play(this.#recovery)) {
      await waitFor(wait, this.#abandoned);
      if (this.#abandoned.aborted) return;
    }
  }

  *#play(recovery: Recovery): Waiting<void> {
    if (this.#monitor) yield* this.#monitor.updateAssumption();
    yield* recovery.play();
  }

  /** A stall does not count if the run had left its assumption, which only the queued steps may show. */
  #noteStall({ nodes, problem, cause, ifIgnored }: Stall): void {
    if (this.#abandoned.aborted) return;
    const monitor = this.#monitor;
    const kind = cause.kind === 'unsupported' ? 'workload' : 'progress';
    // The harness cannot see whether a process has ignored a request.
    const text = ifIgnored ? `${problem}. ${ifIgnored}` : problem;
    const note = () => this.#note(kind, nodes.join(' '), text);
    if (monitor?.protocol.assuming) monitor.inOrder(() => monitor.hasLeft || note());
    else note();
  }

  *#drain(clients: ProcessClients): Waiting<void> {
    const monitor = this.#monitor;
    yield* awaiting(this.#faulty!.settled());
    yield { ms: Number.POSITIVE_INFINITY, isDone: () => !clients.awaitsReply };
    // A fault lasts until the last message that it has delayed arrives.
    if (monitor) yield { ms: Math.max(0, this.network.arrivedMs - this.sinceStartMs()) };
  }

  *#watchGoals(): Waiting<boolean> {
    const { settleMs = 0 } = this.options;
    const monitor = this.#monitor;
    if (!monitor?.protocol.properties.some(isLiveness)) return false;
    this.#tell(`the nodes get ${settleMs / 1000} s to reach their goals (--settle-time)`);
    return yield* monitor.watchGoals(this.faults.length > 0, (longestDelayMs) => {
      const timersMs = Math.min(3 * longestDelayMs, MAX_TIMER_WAIT_MS);
      return { deadlineMs: settleMs + timersMs, stableMs: Math.max(settleMs / 2, timersMs) };
    });
  }

  *#settle(sinceMs: number): Waiting<void> {
    const { workload, settleMs = 0 } = this.options;
    if (!workload.settles) return;
    this.#tell(`the nodes get ${settleMs / 1000} s to converge (--settle-time)`);
    yield { ms: Math.max(0, sinceMs + settleMs - this.#deps.nowMs()) };
  }

  *#readFinally(members: readonly string[], clients: ProcessClients, recorder: Recorder): Waiting<boolean> {
    const { rate, workload } = this.options;
    // With `--rate 0`, Maelstrom makes only the final reads of the workloads that settle.
    if (rate === 0 && !workload.settles) return true;
    if (this.#monitor && hasFinalReads(workload)) {
      yield* this.#monitor.updateAssumption();
      if (this.#monitor.hasLeft) return true;
    }
    return (yield* awaiting(this.#makeFinalCalls(members, clients, recorder))) ?? false;
  }

  /**
   * Checks that every node replies, and that stores hold the same data.
   * @returns whether some node has served all final calls
   */
  async #makeFinalCalls(
    members: readonly string[],
    clients: ProcessClients,
    recorder: Recorder,
  ): Promise<boolean> {
    const { recoveryTimeoutMs: limitMs, workload } = this.options;
    const monitor = this.#monitor;
    const away = monitor ? this.#recovery!.away : [];
    const options: RecoveryOptions = {
      workload: workload.name,
      clients: clients.drawn,
      nowMs: this.#deps.nowMs,
      limitMs,
      abandoned: this.#abandoned,
      onLate: (node, problem) => this.#noteLate('progress', node, problem, limitMs, away),
      onUnsupported: (node, problem) => this.#note('workload', node, problem),
    };
    const performer = () => clients.openReader(recorder);
    if (monitor && !hasFinalReads(workload)) {
      // The nodes of a protocol may ignore these reads. A client chart that does not complete one is found later.
      const reading = { ...options, limitMs: Math.min(limitMs, FINAL_READS_MS), onLate: () => {} };
      let served: readonly boolean[] | null = null;
      const over = new AbortController();
      void awaitAllReplies({ ...reading, abandoned: over.signal }, members, performer).then((all) => {
        served = all;
      });
      await waitFor({ ms: limitMs, isDone: () => served !== null }, this.#abandoned);
      over.abort();
      return (served as readonly boolean[] | null)?.includes(true) ?? false;
    }
    if (workload.nodesMustAgree) {
      // These calls are not in the history.
      const about = { timeoutMs: this.#timeoutMs, replies: workload.replies };
      const readers = members.map(() => this.#client(about));
      const onLate = (names: string, problem: string) =>
        this.#noteLate('not-converged', names, problem, limitMs, away);
      await awaitAgreement({ ...options, onLate }, members, readers);
      for (const reader of readers) reader.close();
    }
    if (this.#abandoned.aborted) return false;
    const before = recorder.events.length;
    // Maelstrom's lin-kv has no final reads. A follower there may reply to every request with "not a leader".
    const excuse = (node: string, problem: string) =>
      this.findings.mention(node, `${ONLY_ERRORS}: it ${problem}`);
    const onExcused = this.#isLenient && !workload.settles ? excuse : undefined;
    const served = await awaitAllReplies(options, members, performer, onExcused);
    if (!served.includes(false) && recorder.events.length > before)
      this.#tell('every node has replied to the final reads');
    return served.includes(true);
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
    if (this.#deps.interrupted.aborted) return;
    this.#note('crash', node, how);
    this.trace?.tracer.fault({ fault: 'crash', nodes: [node], text: `${node} ${how}` });
    this.#abandon.abort();
  }

  #noteLate(
    kind: ProcessFinding['kind'],
    node: string,
    problem: string,
    limitMs: number,
    away: readonly string[] = [],
  ): void {
    if (this.#abandoned.aborted) return;
    this.#note(kind, node, `${problem} within ${limitMs / 1000} s after the last fault${describeAway(away)}`);
  }

  #note(kind: ProcessFinding['kind'], node: string, text: string): void {
    const isKept = this.findings.add({ kind, node, timeMs: this.sinceStartMs(), text });
    if (isKept) this.#tell(`${node} ${text}`);
  }

  #tell(text: string): void {
    this.#deps.tell(this.sinceStartMs(), text);
  }
}
