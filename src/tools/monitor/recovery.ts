import { listClients } from '../../core/maelstrom/protocol/definition.ts';
import { counted } from '../../core/util/format.ts';
import type { Prng } from '../../core/util/prng.ts';
import { type Injection, losesMessages } from '../faults/grammar.ts';
import { listOutages, mayReturn, Outage } from '../faults/outage.ts';
import type { FaultScheduler } from '../faults/scheduler.ts';
import { type CalmCluster, CalmLoad, type Script } from '../workloads/calm-load.ts';
import type { ClientDriver } from '../workloads/client-driver.ts';
import { judgeOptionalRequest } from '../workloads/optional-request.ts';
import {
  describeAway,
  FINAL_READS_MS,
  findWaiver,
  NOTHING_TO_TOLERATE,
  outsideAssumption,
  owesEveryReply,
  type ProgressRule,
  RECOVERY_RULE,
  type Stall,
  TOLERANCE_RULE,
  type Waiting,
} from '../workloads/progress.ts';
import type { Recorder } from '../workloads/recorder.ts';
import { isReader } from '../workloads/routing.ts';
import { excuseStopped, isLiveness } from '../workloads/user-protocol.ts';
import { held, type Judgement, limited, unjudged } from '../workloads/verdict.ts';
import { type Headline, hasFinalReads, type Settings } from '../workloads/workload.ts';
import type { PropertyMonitor } from './property-monitor.ts';

/** The time after which the final reads are first tried during an outage. */
const FIRST_LOOK_MS = 1000;
/**
 * Bursts of about 300 ms. Most ticks are quiet, so that a node also meets a single request, and a batch that is not full.
 * With the gaps, a request also arrives during the second or third round trip of another one.
 */
const BURSTS = { count: 3, ticks: 15, shares: [0, 0, 0.1, 0.1, 0.5], gapsMs: [0, 2, 4] };
const MIN_CLIENTS = 3;

/** What `Recovery` needs of a run of `sim` or `test` whose faults have ended. */
export type RecoveringRun = Pick<
  CalmCluster,
  'workload' | 'limitMs' | 'activity' | 'mayIgnoreRequests' | 'mayLeaveOut' | 'nowMs'
> & {
  readonly clients: ClientDriver;
  /** Absent if the nodes are not those of a user's protocol. */
  readonly monitor:
    | Pick<PropertyMonitor, 'protocol' | 'violation' | 'hasLeft' | 'allowsAway' | 'keepAway'>
    | undefined;
  readonly nodes: readonly string[];
  /** The nodes that get the workload's requests. */
  readonly servers: readonly string[];
  /** The nodes that have crashed for good. */
  readonly stopped: readonly string[];
  readonly settings: Settings | undefined;
  readonly faults: FaultScheduler;
  readonly nemesis: readonly Injection[];
  readonly prng: Prng;
  /** Whether the load may go on after the faults. */
  readonly resumesLoad: boolean;
  /** The number of messages between nodes so far. */
  countMessages(): number;
  isAbandoned(): boolean;
  /** Waits for the messages that the faults have delayed, and for the load's clients without a chart. */
  drain(): Waiting<void>;
  /** @returns whether the protocol's goals were watched */
  watchGoals(): Waiting<boolean>;
  /** Gives the nodes time to converge. It includes the time for the goals. */
  settle(sinceMs: number): Waiting<void>;
  /**
   * Makes the final reads at these nodes, and reports a node that must serve them and does not.
   * @returns whether some node has served all of them
   */
  readFinally(nodes: readonly string[], recorder: Recorder): Waiting<boolean>;
  onStall(stall: Stall): void;
};

/** The end of a run of `sim` or `test`: it applies the rule of progress, with and without an outage. */
export class Recovery {
  /** The time until the cluster served again with all its nodes; null if it has not. */
  recoveryMs: number | null = null;
  /** The number of messages up to the last operation of the history; null while that is all of them. */
  messages: number | null = null;
  readonly #run: RecoveringRun;
  readonly #judgements = new Map<ProgressRule, Judgement>();
  /** What the protocol does not claim, as the calm load has shown. */
  readonly #waivers: Judgement[] = [];
  #recorder: Recorder;
  #outage: Outage | null = null;
  #away: readonly string[];
  #hasStalled = false;

  constructor(run: RecoveringRun) {
    this.#run = run;
    this.#recorder = run.clients.recorder;
    this.#away = run.stopped;
    for (const rule of this.#listRules()) {
      const waiver = run.monitor && findWaiver(rule, run.monitor.protocol, run.nodes, run.stopped);
      this.#judgements.set(rule, waiver ?? unjudged(rule, 'no operation', `"${rule}" was not tested`));
    }
  }

  get judgements(): Judgement[] {
    return [...this.#judgements.values(), ...this.#waivers, ...this.#judgeLoad()];
  }

  /** A property may depend on how often a request is sent, so only a workload's operations are repeated. */
  #judgeLoad(): Judgement[] {
    const { workload, monitor, resumesLoad } = this.#run;
    const count = monitor && workload.script && resumesLoad ? listClients(monitor.protocol).flat().length : 0;
    if (count === 0) return [];
    const text = `more load than ${counted(count, 'request')} in a run; to repeat requests, list them in workload: { operations }`;
    return [limited('the load', 'sample', text)];
  }

  /** The servers that are down or cut off for good. */
  get away(): string[] {
    return this.#run.servers.filter((name) => this.isAway(name));
  }

  isAway(node: string): boolean {
    return this.#away.includes(node);
  }

  /** Call it for each client chart that starts. */
  addClient(name: string): void {
    this.#outage?.addClient(name);
  }

  /**
   * An outage right after the faults finds a node that cannot catch up without the others. But its requests could also
   * hide a missing repair, so half of the runs have it at their end. With final reads, the early one has no load, and
   * comes in addition to the late one.
   */
  *play(): Waiting<void> {
    const run = this.#run;
    const { workload, monitor } = run;
    const onlyReads = hasFinalReads(workload);
    const mayBeFirst =
      this.#isDue(TOLERANCE_RULE) &&
      mayReturn(monitor!.protocol) &&
      (!onlyReads || run.faults.bands.length > 0);
    const early = mayBeFirst && run.prng.chance(0.5) ? this.#drawOutage() : undefined;
    if (early !== undefined) yield* this.#playOutage(early, false);
    if (!this.#hasStalled) yield* this.#recover();
    if (this.#hasStalled || (early !== undefined && !onlyReads) || !this.#isDue(TOLERANCE_RULE)) return;
    const late = this.#drawOutage();
    if (late !== undefined) yield* this.#playOutage(late, true);
    else if (monitor!.protocol.assuming)
      this.#judgements.set(TOLERANCE_RULE, outsideAssumption(TOLERANCE_RULE));
  }

  #listRules(): ProgressRule[] {
    const { monitor, workload, nodes, resumesLoad } = this.#run;
    if (!resumesLoad) return [];
    if (monitor === undefined) return [RECOVERY_RULE];
    if (workload.script === undefined || monitor.protocol.safetyOnly) return [RECOVERY_RULE, TOLERANCE_RULE];
    return findWaiver(TOLERANCE_RULE, monitor.protocol, nodes) === null ? [TOLERANCE_RULE] : [];
  }

  #isDue(rule: ProgressRule): boolean {
    return this.#judgements.get(rule)?.status === 'unjudged';
  }

  *#recover(): Waiting<void> {
    const run = this.#run;
    const { workload, monitor } = run;
    const beganMs = run.nowMs();
    yield* run.drain();
    let calmMs = run.nowMs();
    const isWaived = monitor && findWaiver(RECOVERY_RULE, monitor.protocol, run.nodes, run.stopped);
    const { drawn } = run.clients;
    const scenario: Script = (client) => drawn.scenario?.(client) ?? [];
    if (workload.script !== undefined || isWaived)
      yield {
        ms: workload.script ? run.limitMs : FINAL_READS_MS,
        isDone: () => !run.clients.listOpen().some(({ client }) => run.clients.charts.has(client)),
      };
    else {
      // The final reads observe the effects of the open operations, and of the scenario.
      const isScenarioDue = hasFinalReads(workload) && this.#isDue(RECOVERY_RULE);
      const stall = yield* this.#createLoad().prepare(isScenarioDue ? scenario : undefined);
      if (stall !== null) return this.#stall(stall);
      calmMs = run.nowMs();
    }
    yield* run.watchGoals();
    yield* run.settle(calmMs);
    // Outside the assumption, the nodes need not converge.
    const isExcused = monitor?.hasLeft === true && hasFinalReads(workload);
    const hasRead = isExcused || (yield* run.readFinally(this.#listReaders(), this.#recorder));
    if (hasFinalReads(workload)) {
      // The checker takes no write after the final reads.
      this.messages = run.countMessages();
      this.#recorder = run.clients.recorder.copy(({ f }) => f !== 'final_read' && f !== 'final_poll');
    }
    // If no node has served all final reads, as with shards, some node must serve each of them.
    const reads = hasRead ? [] : [...drawn.finalCalls(run.nodes[0]!)];
    function* script(client: number) {
      yield* reads.map((read) => () => ({
        ...read,
        variant: `of key ${JSON.stringify(read.operation.key)}`,
      }));
      yield* scenario(client);
    }
    if (this.#isDue(RECOVERY_RULE))
      yield* this.#judge(RECOVERY_RULE, hasFinalReads(workload) ? undefined : script);
    if (this.#hasStalled) return;
    this.recoveryMs = run.nowMs() - beganMs;
    yield* this.#judgeOptionalRequest();
  }

  *#judgeOptionalRequest(): Waiting<void> {
    const run = this.#run;
    const { optionalRequest } = run.workload;
    if (optionalRequest === undefined || this.#judgements.get(RECOVERY_RULE)?.status !== 'held') return;
    const about = { ...run, protocol: run.monitor?.protocol, servers: this.#listServers() };
    const result = yield* judgeOptionalRequest(about, optionalRequest);
    if (run.isAbandoned() || run.monitor?.hasLeft) return;
    // If the run's own history is not valid either, its verdict says more.
    if (!('problem' in result)) this.#waivers.push(result);
    else if (findViolation(run) === undefined) this.#stall(result);
  }

  /** Draws tolerated nodes whose absence keeps the protocol's assumption, and that leave a server. */
  #drawOutage(): readonly string[] | undefined {
    const { monitor, nodes, stopped, servers, prng } = this.#run;
    const possible = listOutages(monitor!.protocol, nodes, stopped).filter(
      (away) => servers.some((name) => !away.includes(name)) && monitor!.allowsAway(away),
    );
    // Most faults need as many nodes to be away as the protocol tolerates.
    const most = Math.max(...possible.map(({ length }) => length));
    const candidates = prng.chance(0.75) ? possible.filter(({ length }) => length === most) : possible;
    return candidates.length === 0 ? undefined : prng.pick(candidates);
  }

  *#playOutage(away: readonly string[], isFinal: boolean): Waiting<void> {
    const run = this.#run;
    const monitor = run.monitor!;
    const leaving = away.filter((name) => !run.stopped.includes(name));
    this.#away = away;
    monitor.keepAway(leaving);
    this.#outage = new Outage(run.faults, monitor.protocol, run.nodes, leaving, { prng: run.prng, isFinal });
    yield* run.drain();
    if (run.workload.script !== undefined) this.#judgements.set(TOLERANCE_RULE, yield* this.#judgeGoals());
    else if (isFinal || !hasFinalReads(run.workload)) yield* this.#judge(TOLERANCE_RULE);
    else {
      const stall = yield* this.#createLoad().prepare();
      if (stall !== null) this.#stall(stall);
    }
    if (hasFinalReads(run.workload) && !this.#hasStalled && !monitor.hasLeft)
      yield* this.#requireConvergence();
    if (isFinal || this.#hasStalled || monitor.violation !== null) return;
    this.#outage.end();
    this.#away = run.stopped;
    monitor.keepAway([]);
  }

  /** Without a workload, the service of a protocol is to reach its goals. */
  *#judgeGoals(): Waiting<Judgement> {
    const monitor = this.#run.monitor!;
    if (!monitor.protocol.properties.some(isLiveness)) return NOTHING_TO_TOLERATE;
    if (yield* this.#run.watchGoals()) return held(TOLERANCE_RULE);
    return monitor.hasLeft ? outsideAssumption(TOLERANCE_RULE) : this.#judgements.get(TOLERANCE_RULE)!;
  }

  /** The remaining nodes get as long as the whole cluster has got, but most need far less. */
  *#requireConvergence(): Waiting<void> {
    const run = this.#run;
    const servers = this.#listReaders();
    const beganMs = run.nowMs();
    let violation: Headline | undefined;
    for (const isLast of [false, true]) {
      if (isLast) yield* run.settle(beganMs);
      else yield { ms: FIRST_LOOK_MS };
      const recorder = this.#recorder.copy(() => true);
      yield* run.readFinally(servers, recorder);
      violation = run.isAbandoned() ? undefined : findViolation(run, recorder.events, this.#away);
      // If the run's own history is not valid either, its verdict says more.
      if (violation === undefined || findViolation(run)) return;
    }
    this.#stall({
      nodes: servers,
      problem: `did not converge${describeAway(this.#away)}: ${violation!.text}`,
      cause: { kind: 'diverged' },
    });
  }

  *#judge(rule: ProgressRule, script?: Script): Waiting<void> {
    const result = yield* this.#createLoad().judge(rule, script);
    if ('problem' in result) return this.#stall(result);
    if (this.#run.isAbandoned()) return;
    this.#judgements.set(rule, result[0]!);
    this.#waivers.push(...result.slice(1));
  }

  #stall(stall: Stall): void {
    this.#hasStalled = true;
    this.#run.onStall(stall);
  }

  #listServers(): string[] {
    return this.#run.servers.filter((name) => !this.#away.includes(name));
  }

  #listReaders(): string[] {
    const { workload, clients } = this.#run;
    return this.#listServers().filter((name) => isReader(workload, clients.drawn, name));
  }

  /** A test cluster has no load, and its test may have lost any message. */
  get #owesEveryReply(): boolean {
    const { monitor, resumesLoad, nemesis } = this.#run;
    if (monitor === undefined || !resumesLoad || this.#away.length > 0) return false;
    return owesEveryReply(monitor.protocol) && !nemesis.some(losesMessages);
  }

  #createLoad(): CalmLoad {
    const run = this.#run;
    const recorder = this.#recorder;
    const { monitor, clients } = run;
    const servers = this.#listServers();
    const clientKind = monitor?.protocol.client ? 'chart' : 'default';
    return new CalmLoad({
      ...run,
      servers,
      away: this.#away,
      hadFaults: run.faults.bands.length > 0 || this.#away.length > 0,
      owesEveryReply: this.#owesEveryReply,
      bursts: { ...BURSTS, clients: Math.max(MIN_CLIENTS, servers.length) },
      clientKind: monitor === undefined ? 'program' : clientKind,
      isOver: () => run.isAbandoned() || monitor?.hasLeft === true,
      listIdle: () => clients.listIdle(),
      reserveClient: () => clients.reserveClient(),
      drawCall: (client) => clients.drawn.next(client),
      begin: (client, call) => clients.begin(client, call, recorder),
      listOpen: () => clients.listOpen(),
      listUnanswered: () => clients.listUnanswered(),
      listAwaited: (client) => [...(clients.charts.get(client)?.awaited ?? [])],
      giveUp: () => clients.giveUp(),
      history: () => recorder.events,
      hasLateReply: (client) => clients.hasLateReply(client),
    });
  }
}

function findViolation(
  run: RecoveringRun,
  history = run.clients.recorder.events,
  outage?: readonly string[],
): Headline | undefined {
  const { workload, settings } = run;
  const context = { isCancelled: () => false, circumstances: {}, settings, mustAgree: outage !== undefined };
  return workload
    .check(excuseStopped(workload, history, outage ?? run.stopped), context)
    .headlines.find(({ kind }) => kind === 'bad');
}
