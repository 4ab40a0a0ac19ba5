import type { JsonEvent } from '../../../machines/operations.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { ChartClient } from '../../core/maelstrom/protocol/chart-client.ts';
import type { ProtocolDefinition, ScriptedRequest } from '../../core/maelstrom/protocol/definition.ts';
import {
  type Cause,
  isClient,
  type NodeActor,
  type NodeStep,
} from '../../core/maelstrom/protocol/node-actor.ts';
import {
  createReadings,
  type ProtocolDependencies,
  ProtocolReplica,
} from '../../core/maelstrom/protocol/replica.ts';
import {
  type Readings,
  withInstalledGlobals,
  withLabelledConsole,
} from '../../core/platform/virtual-globals.ts';
import { SERVICE_NAMES, type TraceSink } from '../../core/trace/format.ts';
import { roundTime } from '../../core/trace/tracer.ts';
import { counted, formatSeconds } from '../../core/util/format.ts';
import { encode } from '../../core/wire/codec.ts';
import { Channels, SYNCHRONOUS_DELAY_MS } from '../faults/assumptions.ts';
import { show } from '../histories/json.ts';
import { PropertyMonitor } from '../monitor/property-monitor.ts';
import { Recovery } from '../monitor/recovery.ts';
import { type Failure, RunFailure } from '../workloads/failure.ts';
import {
  describeAway,
  describeStall,
  FINAL_READS_MS,
  findWaitingClient,
  type Waiting,
} from '../workloads/progress.ts';
import type { Recorder } from '../workloads/recorder.ts';
import { type ReplyBody, replyProblem } from '../workloads/replies.ts';
import { routeByRole } from '../workloads/routing.ts';
import { askService, createServices } from '../workloads/services.ts';
import { RECOVERY_MS, TimeLimit } from '../workloads/time-limit.ts';
import {
  bindToNodes,
  excuseStopped,
  findOversized,
  listExtraRequests,
  listServers,
  livenessHorizon,
  workloadOf,
} from '../workloads/user-protocol.ts';
import type { Judgement } from '../workloads/verdict.ts';
import {
  type Call,
  type HistoryVerdict,
  hasFinalReads,
  type Reply,
  type Workload,
} from '../workloads/workload.ts';
import { CirculationWatch } from './circulation-watch.ts';
import { DeterminismChecker } from './determinism.ts';
import { EPOCH_MS, type SimulatedHost } from './host.ts';
import { type SimulationOptions, simulatedNodes } from './options.ts';
import { type Amended, type Phase, SimulatedRun, until } from './run.ts';
import type { NetworkBody } from './trace.ts';

/** The time without faults and requests before the final reads, as in Maelstrom. */
const SETTLE_MS = 10_000;
/** Enough for a request to reach a node that has just restarted, and for a node to read what has arrived. */
const ARRIVAL_MS = 100;
/** So many steps of a run that has passed are repeated: more if its seed is a multiple of `sampleEvery`. */
const REPEATED_STEPS = { always: 60, sampled: 1500, sampleEvery: 20 };
/** These end a run in which something doubles, before it fills the heap. */
const MAX_PER_NODE = { values: 500_000, timers: 50_000, messages: 10_000 };

/** The reply of a service, and the latest value if that reply is stale. */
export type ServiceStep = ReturnType<typeof askService>;

/** A run of a user's protocol. Its workload's checker and its own properties judge it. */
export class ProtocolRun extends SimulatedRun<object> {
  readonly definition: ProtocolDefinition;
  protected readonly monitor: PropertyMonitor;
  /** For each client beside those of the workload, its requests. */
  protected readonly extraRequests: ReadonlyMap<string, readonly ScriptedRequest[]>;
  /** The nodes that get the workload's requests. */
  readonly #servers: readonly string[];
  readonly #determinism: DeterminismChecker;
  readonly #channels: Channels;
  readonly #crashPrng = this.prng.fork();
  protected readonly servicePrng = this.prng.fork();
  readonly #services = createServices(this.servicePrng);
  /** The node or client that has begun the latest step. */
  #stepping = '';
  /** The nodes that have not replied to the workload's setup since they started. */
  readonly #awaitedSetups = new Set<string>();
  /** The clients of which a node has ignored a message. */
  readonly #ignoredClients = new Set<string | undefined>();
  readonly #circulation = new CirculationWatch(this.options.nodes);
  readonly #activity = { longestDelayMs: 0, stepCount: 0 };
  /** Null until the faults have ended. */
  #recovery: Recovery | null = null;

  constructor(
    definition: ProtocolDefinition,
    options: SimulationOptions,
    observe: (line: string) => void = () => {},
    records: TraceSink | null = null,
    adapt = (workload: Workload) => workload,
  ) {
    const names = simulatedNodes(options);
    const protocol = bindToNodes(definition, names);
    const monitor = new PropertyMonitor(protocol, names);
    const chosen = options.protocol?.isWorkloadReplaced ? options.workload : protocol.workload;
    const workload = adapt(
      routeByRole(workloadOf({ ...protocol, workload: chosen }, options.mode), protocol, names),
    );
    const servers = listServers(protocol, chosen, names);
    const deps: ProtocolDependencies = {
      isStrict: true,
      isAccelerated: true,
      isVirtual: true,
      drawSeed: () => this.prng.seed(),
      performStep: (id, cause, actor, read) => this.performStep(id, cause, actor, read),
      onStep: (id, cause, step, actor) => this.#observeStep(id, cause, step, actor),
      onError(error) {
        throw error;
      },
    };
    super(options, observe, records, {
      workload: {
        ...workload,
        check: (history, context) =>
          workload.check(excuseStopped(workload, history, monitor.stopped), context),
      },
      servers,
      createCore: (...parts) => new ProtocolReplica(protocol, deps, parts),
      openChart: protocol.client === null ? undefined : (name) => this.#openClientChart(name, deps),
    });
    this.#servers = servers;
    this.definition = definition;
    this.extraRequests = new Map(
      listExtraRequests(protocol, chosen).map((own, index) => [`extra ${index}`, own]),
    );
    const { network } = this;
    this.monitor = monitor;
    this.#determinism = new DeterminismChecker(protocol);
    const { synchronous } = protocol.network;
    // On a synchronous network, a message does not wait for the restart of its receiver.
    const isReachable = (src: string, dest: string) =>
      (network.isUp(dest) || (synchronous && monitor.down.has(dest))) && !network.links.isCut(src, dest);
    this.#channels = new Channels(protocol, options.nemesis, isReachable);
    if (synchronous) network.calmDelayMs = [SYNCHRONOUS_DELAY_MS.least, SYNCHRONOUS_DELAY_MS.most];
    network.channels = this.#channels;
    for (const name of this.#services.keys())
      network.attach(name, (line) => this.#serve(name, line, records));
  }

  override advance(toMs: number, pauses?: () => boolean): void {
    const label = () => `[${formatSeconds(this.schedule.nowMs, 3)} ${this.#stepping}]`;
    withLabelledConsole(label, () => withInstalledGlobals(() => super.advance(toMs, pauses)));
  }

  protected performStep(id: string, cause: Cause, actor: NodeActor, read: Readings): NodeStep {
    this.#stepping = id;
    return actor.step(cause, read);
  }

  /** @returns a function that cancels the timer */
  protected startClientTimer(_client: string, delayMs: number, fire: () => void): () => void {
    const timer = this.schedule.after(delayMs, fire);
    return () => this.schedule.cancel(timer);
  }

  protected askService(name: string, src: string, body: JsonEvent): ServiceStep {
    return askService(this.#services.get(name)!, src, body);
  }

  #observeStep(id: string, cause: Cause, step: NodeStep, actor: NodeActor): void {
    this.#determinism.record(id, cause, step, actor);
    this.#noteActivity(cause, step);
    this.monitor.observe(id, cause, step, actor);
    this.#failOnViolation();
    const growth = this.#findGrowth(id, cause, step, actor);
    if (growth !== null) throw new RunFailure(growth, { kind: 'growth' });
  }

  #noteActivity(cause: Cause, { timers, transitions, sent }: NodeStep): void {
    const activity = this.#activity;
    activity.stepCount += 1;
    for (const delayMs of timers.values())
      if (Number.isFinite(delayMs)) activity.longestDelayMs = Math.max(activity.longestDelayMs, delayMs!);
    if (cause.type !== 'message' || !isClient(cause.src) || sent.length + timers.size > 0) return;
    if (transitions.every(({ before, snapshot }) => before === snapshot)) this.#ignoredClients.add(cause.src);
  }

  #openClientChart(name: string, { drawSeed, onError }: ProtocolDependencies): ChartClient {
    const { schedule, network } = this;
    const clocks = { nowMs: () => schedule.nowMs, wallMs: () => EPOCH_MS + Math.floor(schedule.nowMs) };
    const client = new ChartClient(this.monitor.protocol, name, {
      nodes: this.cluster.names,
      isStrict: true,
      isAccelerated: true,
      read: createReadings(clocks, drawSeed),
      after: (delayMs, fire) => this.startClientTimer(name, delayMs, fire),
      performStep: (cause, actor, read) => this.performStep(name, cause, actor, read),
      send: (dest, body) =>
        SERVICE_NAMES.includes(dest)
          ? network.sendForService(name, dest, body)
          : network.send(name, dest, body),
      onStep: (cause, step, actor) => {
        for (const transition of step.transitions) this.traceStep(name, transition);
        this.#observeStep(name, cause, step, actor);
      },
      onError,
    });
    network.peerClients.add(name);
    this.#recovery?.addClient(name);
    network.attach(name, (line) => {
      const { src, body } = fromJson(line) as { src: string; body: JsonEvent };
      client.receive(src, body);
    });
    return client;
  }

  // biome-ignore lint/correctness/useYield: the clients wait for nothing, but some are started here.
  protected override *beforeClients(): Phase {
    if (this.options.nemesis.length === 0)
      this.clients.waitWhileBlocked(this.monitor.protocol, this.workload, this.clients.timeoutMs);
    for (const [label, requests] of this.extraRequests)
      this.clients.runExtra(label, requests, this.options.seconds * 1000);
  }

  /** Replies to a request for a service, and notes in the trace if the reply is stale. */
  #serve(name: string, line: string, records: TraceSink | null): void {
    const { src, body } = fromJson(line) as { src: string; body: JsonEvent };
    const { reply, missed } = this.askService(name, src, body);
    this.network.sendForService(name, src, {
      ...reply,
      ...('msg_id' in body && { in_reply_to: body.msg_id }),
    } as NetworkBody);
    if (missed === undefined) return;
    const seen = reply.type === 'read_ok' ? show(reply.value) : (reply.text ?? reply.type);
    const text = `${name}  STALE ${body.type} of key ${show(body.key)} by ${src}: replies ${seen}, but the latest value is ${show(missed)}`;
    records?.({ kind: 'note', t: roundTime(this.schedule.nowMs), text });
  }

  onStart(host: SimulatedHost): void {
    const { name, incarnation } = host;
    this.onFault();
    const request = this.workload.setup?.(this.cluster.names, this.options.settings);
    if (request === undefined) return;
    const client = this.clients.addressOf(`setup ${name} ${incarnation}`);
    this.#awaitedSetups.add(name);
    this.network.attachClient(client, (reply) => {
      this.#checkReply(name, request.type, reply as ReplyBody);
      if (reply.in_reply_to === 1 && reply.type !== 'error') this.#awaitedSetups.delete(name);
    });
    host.deliver(encode(client, name, { ...(request as NetworkBody), msg_id: 1 }));
  }

  onCrash(host: SimulatedHost): void {
    // Otherwise the crash would lose messages that nobody sends again.
    if (!this.monitor.protocol.network.lossy || this.workload.script) host.finishInput();
    this.#awaitedSetups.delete(host.name);
    this.#channels.crash(host.name, this.#crashPrng);
    this.monitor.observeCrash(host.name);
    // After the crash has been recorded.
    this.schedule.after(0, () => this.#failOnViolation());
  }

  protected override onFault(): void {
    this.schedule.after(0, () => this.#channels.release());
  }

  protected override validateReply({ node, request }: Call, reply: Reply): void {
    if (typeof reply !== 'string') this.#checkReply(node, request.type, reply);
  }

  #checkReply(node: string, type: string, reply: ReplyBody): void {
    const problem = replyProblem(this.workload.replies, type, reply, node);
    const subject = this.monitor.protocol.client === null || type === 'topology' ? node : 'the client chart';
    if (problem !== undefined) throw new RunFailure(`${subject} ${problem}`, { kind: 'malformed-reply' });
  }

  #failOnViolation(): void {
    const { violation } = this.monitor;
    if (violation !== null) throw new RunFailure(violation.text, violation.cause);
  }

  #findGrowth(id: string, cause: Cause, step: NodeStep, { timers }: NodeActor): string | null {
    const oversized = findOversized(step, MAX_PER_NODE.values);
    if (oversized !== null) return `${id}: ${oversized}`;
    if (timers.size > MAX_PER_NODE.timers)
      return `${id} has more than ${counted(MAX_PER_NODE.timers, 'running timer')}`;
    const isCalm = this.#recovery !== null || this.options.nemesis.length === 0;
    const endless =
      isCalm && this.#circulation.observe(cause, step, this.#channels.delayed, this.schedule.nowMs);
    if (endless) return endless;
    const maxMessages = MAX_PER_NODE.messages * this.options.nodes;
    const [message] = step.sent;
    if (message === undefined || this.#channels.delayed <= maxMessages) return null;
    return `more than ${counted(maxMessages, 'message')} are in flight, and ${id} sends another "${message.body.type}"; forward only what is new`;
  }

  /** Whether the load goes on after the faults, to test progress. */
  protected get resumesLoad(): boolean {
    return true;
  }

  protected override *recover(): Phase {
    const { schedule, workload, cluster, clients, monitor, options } = this;
    for (const host of cluster.hosts) host.clockOffsetMs = 0;
    this.#recovery = new Recovery({
      workload,
      monitor,
      clients,
      nodes: cluster.names,
      servers: this.#servers,
      stopped: [...cluster.stopped],
      settings: options.settings,
      faults: cluster.faults,
      prng: this.prng.fork(),
      nemesis: options.nemesis,
      limitMs: RECOVERY_MS,
      activity: this.#activity,
      mayIgnoreRequests: monitor.protocol.mayIgnoreRequests,
      mayLeaveOut: true,
      resumesLoad: this.resumesLoad,
      nowMs: () => schedule.nowMs,
      countMessages: () => this.network.sent.total,
      isAbandoned: () => false,
      drain: () => this.#drain(),
      watchGoals: () => this.#watchGoals(),
      settle: (sinceMs) => this.#settle(sinceMs),
      readFinally: (nodes, recorder) => this.#readFinally(nodes, recorder),
      onStall: (stall) => {
        const isIgnored = this.#ignoredClients.has(findWaitingClient(stall));
        throw new RunFailure(describeStall(stall, isIgnored), stall.cause);
      },
    });
    for (const { ms, isDone } of this.#recovery.play()) yield until(schedule.nowMs + ms, isDone);
    this.recoveryMs = this.#recovery.recoveryMs;
  }

  *#drain(): Waiting<void> {
    const { schedule, network, clients, options } = this;
    // A fault lasts until the last message that it has delayed arrives.
    const arrivedMs = Math.max(schedule.nowMs, ...this.cluster.names.map((name) => network.arrivedMs(name)));
    yield { ms: arrivedMs - schedule.nowMs + ARRIVAL_MS };
    yield { ms: clients.timeoutMs, isDone: () => !clients.awaitsReply };
    // An outage may pause a node that has just restarted.
    const listAwaited = () => [...this.#awaitedSetups].filter((name) => !this.#recovery?.isAway(name));
    yield { ms: clients.timeoutMs, isDone: () => listAwaited().length === 0 };
    if (listAwaited().length > 0 && !options.nemesis.some(({ fault }) => fault === 'client-loss'))
      throw new RunFailure(`${listAwaited().join(', ')} did not respond to topology with topology_ok`, {
        kind: 'unserved',
        type: 'topology',
      });
  }

  *#watchGoals(): Waiting<boolean> {
    const isDecided = yield* this.monitor.watchGoals(this.cluster.faults.bands.length > 0, livenessHorizon);
    this.#failOnViolation();
    return isDecided;
  }

  *#settle(sinceMs: number): Waiting<void> {
    const { workload, schedule } = this;
    if (hasFinalReads(workload) || workload.script)
      yield { ms: Math.max(0, sinceMs + SETTLE_MS - schedule.nowMs) };
  }

  /** As in Maelstrom, some nodes may refuse all requests, unless the workload compares their final reads. */
  *#readFinally(nodes: readonly string[], recorder: Recorder): Waiting<boolean> {
    const mustAllServe = hasFinalReads(this.workload);
    if (!mustAllServe && !this.resumesLoad) return true;
    const waiting = new Set(nodes);
    const stops: (() => void)[] = [];
    const limit = new TimeLimit(() => this.schedule.nowMs, this.#activity);
    const wait = (optionalMs: number, isDone: () => boolean) =>
      mustAllServe ? limit.wait(isDone) : [{ ms: optionalMs, isDone }];
    for (const name of nodes) {
      stops.push(this.clients.finish(name, () => waiting.delete(name), recorder));
      yield* wait(ARRIVAL_MS, () => !waiting.has(name));
    }
    yield* wait(FINAL_READS_MS, () => waiting.size === 0);
    for (const stop of stops) stop();
    if (!mustAllServe || waiting.size === 0) return waiting.size < nodes.length;
    const away = describeAway(this.#recovery!.away);
    const failure = `${[...waiting].join(', ')} served no request ${limit.text} after the last fault${away}`;
    throw new RunFailure(failure, { kind: 'unserved', type: 'final read' });
  }

  protected override get messageCount(): number {
    return this.#recovery?.messages ?? super.messageCount;
  }

  protected override amend(ofWorkload: HistoryVerdict, ofHistory: readonly Judgement[]): Amended {
    const { nemesis, maxDelayMs, syncMs } = this.options;
    const verdict = this.monitor.annotate(ofWorkload, nemesis, maxDelayMs + syncMs);
    const judgements = [...this.monitor.judgements, ...ofHistory, ...(this.#recovery?.judgements ?? [])];
    return { verdict, judgements };
  }

  protected override findRootCause(failure: Failure | null): Failure | null {
    const { always, sampled, sampleEvery } = REPEATED_STEPS;
    const afterPass = this.options.seed % sampleEvery === 0 ? sampled : always;
    const maxSteps = failure === null ? afterPass : undefined;
    const text = withInstalledGlobals(() => this.#determinism.check(maxSteps));
    return text === null ? failure : { text, cause: { kind: 'nondeterminism' } };
  }

  protected override stats() {
    return { invariantChecks: 0 };
  }

  protected override figures() {
    return [];
  }
}
