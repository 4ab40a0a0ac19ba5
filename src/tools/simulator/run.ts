import { InvariantViolation } from '../../../machines/util/assert.ts';
import { hasLog } from '../../../machines/workloads.ts';
import type { ActorStep } from '../../core/runtime/chart-actor.ts';
import type { TraceSink } from '../../core/trace/format.ts';
import { Tracer } from '../../core/trace/tracer.ts';
import { formatSeconds, shortened } from '../../core/util/format.ts';
import { Prng } from '../../core/util/prng.ts';
import { isUsageError } from '../../core/util/usage.ts';
import { isFields } from '../../core/wire/values.ts';
import type { FaultBand } from '../faults/fault.ts';
import { hasCrashes } from '../faults/grammar.ts';
import { type HistoryEvent, hasDefiniteResult } from '../histories/history.ts';
import type { Leadership } from '../report/source.ts';
import type { Tallied } from '../util/tally.ts';
import { causeOfError, type Failure, RunFailure } from '../workloads/failure.ts';
import { WORKLOADS } from '../workloads/index.ts';
import { survivalOf } from '../workloads/lww-kv.ts';
import { clientTimeoutMs } from '../workloads/maelstrom.ts';
import {
  conclude,
  type Judgement,
  judgeHistory,
  limited,
  violated,
  withConclusion,
} from '../workloads/verdict.ts';
import type { Call, Figure, HistoryVerdict, Reply, Workload } from '../workloads/workload.ts';
import { hasFinalReads, headlineText } from '../workloads/workload.ts';
import { Clients, type ClientsOptions, type EndedCall } from './clients.ts';
import { type ClusterWatcher, SimulatedCluster } from './cluster.ts';
import type { HostEnvironment, SimulatedHost } from './host.ts';
import { MoveRunner } from './move-runner.ts';
import type { Move } from './moves.ts';
import { Network } from './network.ts';
import { type SimulationOptions, WITH_LARGE_VALUES } from './options.ts';
import { Schedule } from './schedule.ts';
import { GoodputChecker } from './stores/goodput.ts';
import type { ReferenceState } from './stores/reference.ts';
import { Trace } from './trace.ts';

/** The result of a simulation. */
export type RunResult<Stats extends object = object> = ReturnType<SimulatedRun<Stats>['run']>;

/** A period of a run: events happen until this virtual time, or until `isDone` holds. */
export type RunPeriod = { readonly untilMs: number; readonly isDone: () => boolean };
/** A part of a run. It yields each period, so that a page can show the run while it happens. */
export type Phase<Result = void> = Generator<RunPeriod, Result, undefined>;

/** The verdict of a workload's checker with further details, and all that a run has judged. */
export type Amended = { readonly verdict: HistoryVerdict; readonly judgements: readonly Judgement[] };

/** The user's machines, and the workload that uses them. */
export type OwnActors = Pick<HostEnvironment, 'createCore' | 'wireProtocol'> &
  Pick<ClientsOptions, 'openChart'> & {
    readonly workload: Workload;
    /** The nodes that clients use. Default: all. */
    readonly servers?: readonly string[];
    /** A second implementation of the nodes' state machine. Default: that of registers. */
    readonly reference?: typeof ReferenceState;
  };

const NEVER = () => false;

/** The period that ends at this virtual time in milliseconds, or earlier when `isDone` holds. */
export function until(untilMs: number, isDone: () => boolean = NEVER): RunPeriod {
  return { untilMs, isDone };
}

/** The common parts of all simulated clusters: time, network, nodes, faults and clients. */
export abstract class SimulatedRun<Stats extends object> implements ClusterWatcher {
  readonly options: SimulationOptions;
  readonly schedule = new Schedule();
  readonly network: Network;
  readonly clients: Clients;
  readonly cluster: SimulatedCluster;
  /** All other PRNGs of the run are forks of this one. */
  readonly prng: Prng;
  /** Called for each step of a chart, before the invariants are checked. */
  onWatch: ((host: SimulatedHost, step: ActorStep) => void) | null = null;
  protected recoveryMs: number | null = null;
  readonly workload: Workload;
  readonly #trace = new Trace();
  readonly #tracer: Tracer | null;
  readonly #observe: (line: string) => void;
  readonly #faults = new Map<string, number>();
  readonly #leaderships: Leadership[] = [];
  #events = 0;
  readonly #phases = this.phases();
  /** The current period; null when the run is over. */
  #period: RunPeriod | null = until(0);
  #failure: Failure | null = null;
  /** The node whose code has thrown. */
  #failedNode: string | null = null;
  readonly #moveRunner: MoveRunner;
  readonly #goodput: GoodputChecker | null;

  constructor(
    options: SimulationOptions,
    observe: (line: string) => void = () => {},
    records: TraceSink | null = null,
    actors?: OwnActors,
  ) {
    this.options = options;
    this.workload = actors?.workload ?? workloadOf(options);
    this.#tracer = records === null ? null : new Tracer(records, () => this.schedule.nowMs);
    this.#observe = observe;
    this.#goodput = GoodputChecker.of(options);
    const prng = new Prng(options.seed);
    this.prng = prng;
    const { minDelayMs, maxDelayMs, onlyLines = false, workload } = options;
    this.network = new Network(this.schedule, prng.fork(), this.#trace, {
      delayMs: [minDelayMs, maxDelayMs],
      tracer: this.#tracer,
      onlyLines,
      keepsMessages: options.nemesis.some(({ fault }) => fault === 'replay'),
      clientDelayMs: options.clientDelayMs,
    });
    const clientPrng = prng.fork();
    this.cluster = new SimulatedCluster({
      options,
      schedule: this.schedule,
      network: this.network,
      prng,
      tracer: this.#tracer,
      ...(hasLog(workload) && !options.protocol ? {} : { store: options }),
      createCore: actors?.createCore,
      wireProtocol: actors?.wireProtocol,
      watcher: this,
      record: (fault, nodes, text) => this.#recordFault(fault, nodes, text),
      request: (kind, node) => this.clients.single(kind, node),
      burst: (count) => this.clients.burst(count),
    });
    this.clients = new Clients(this.schedule, clientPrng, this.network, {
      workload: this.workload,
      count: options.concurrency,
      nodes: actors?.servers ?? this.cluster.names,
      openChart: actors?.openChart,
      keys: options.keys,
      moves: options.movesClients,
      valueBytes: actors === undefined && WITH_LARGE_VALUES.includes(workload) ? options.valueBytes : 0,
      maelstrom: options.protocol && {
        timeoutMs: clientTimeoutMs(this.workload, (minDelayMs + maxDelayMs) / 2, hasCrashes(options.nemesis)),
      },
      validateReply: (call, reply) => this.validateReply(call, reply),
      onEnd: (ended) => {
        this.#goodput?.onEnd(ended);
        this.onEnd(ended);
      },
    });
    this.#moveRunner = new MoveRunner(this, options.seconds * 1000);
  }

  /** Whether the run has ended, after its recovery or with a failure. */
  get isOver(): boolean {
    return this.#period === null;
  }

  /** Performs the rest of the run, and checks it. */
  run() {
    this.advance(Number.POSITIVE_INFINITY);
    return this.#result(this.#failure);
  }

  /**
   * Performs all events and moves up to this virtual time in milliseconds. Pauses do not change a run.
   * @param pauses asked after each event; the run pauses earlier if it holds
   */
  advance(toMs: number, pauses: () => boolean = NEVER): void {
    try {
      while (this.#period !== null) {
        const { untilMs, isDone } = this.#period;
        if (!isDone() && this.schedule.runNext(Math.min(untilMs, toMs))) {
          this.#events += 1;
          if (pauses()) return;
        } else if (!isDone() && untilMs > toMs) return;
        else this.#period = this.#phases.next().value ?? null;
      }
    } catch (error) {
      this.#failure = failureOf(error, this.#failedNode);
      this.#period = null;
    }
  }

  /** Runs load and faults, ends all faults, and then checks that the cluster recovers. */
  protected *phases(): Phase {
    const { seconds, concurrency, opsPerSecond, moves = [] } = this.options;
    this.cluster.start();
    for (const move of moves) this.add(move);
    yield* this.beforeClients();
    this.clients.run(opsPerSecond / concurrency, this.#goodput?.untilMs ?? seconds * 1000);
    yield until(seconds * 1000);
    this.cluster.heal();
    if (this.#goodput !== null) {
      yield until(this.#goodput.untilMs + this.clients.timeoutMs);
      this.#goodput.check();
    }
    yield* this.recover();
  }

  /** Schedules a move, which must not be in the past. The run is the same as with this move in its options. */
  add(move: Move): void {
    this.schedule.last(move.atMs, () => this.#moveRunner.make(move));
  }

  /** What the clients wait for. By default, they also meet nodes that are still starting. */
  protected *beforeClients(): Phase {}
  /** Checks that the cluster recovers after the end of all faults. */
  protected abstract recover(): Phase;
  /** Additional statistics of this kind of cluster. */
  protected abstract stats(): Stats & { readonly invariantChecks: number };
  /** The same statistics as texts. */
  protected abstract figures(): readonly Figure[];
  /** Adds this kind of run's own findings to the verdict of the workload. */
  protected amend(verdict: HistoryVerdict, ofHistory: readonly Judgement[]): Amended {
    // Of all that the checker of actors has not seen, only properties have just their name in quotes.
    const unseen = ((verdict.details.unseen ?? []) as readonly string[]).filter((one) => one.startsWith('"'));
    const limits = unseen.map((name) => limited(name, 'sample', `no run has exercised ${name}`));
    return { verdict, judgements: [...ofHistory, ...limits] };
  }
  /** The number of messages that the operations of the history have cost. */
  protected get messageCount(): number {
    return this.network.sent.total;
  }
  /** Returns the failure to report, which may be one that makes the given verdict meaningless. */
  protected findRootCause(failure: Failure | null): Failure | null {
    return failure;
  }
  protected onFault(): void {}
  protected validateReply(_call: Call, _reply: Reply): void {}
  /** Called when an operation has ended. */
  protected onEnd(_ended: EndedCall): void {}

  onStep(host: SimulatedHost, step: ActorStep): void {
    this.onWatch?.(host, step);
    this.traceStep(host.name, step);
  }

  /** Records a step of a node or of a client chart. */
  protected traceStep(name: string, step: ActorStep): void {
    this.#trace.step(this.schedule.nowMs, name, step.actor, step.event.type);
    this.#tracer?.step(name, step);
  }

  onError({ name }: SimulatedHost): void {
    this.#failedNode ??= name;
  }

  onElection({ name }: SimulatedHost, term: number): void {
    this.#leaderships.push({ timeMs: this.schedule.nowMs, node: name, term });
    this.#say(`${name} leads term ${term}`);
  }

  #result(failed: Failure | null) {
    const history = this.clients.recorder.events;
    const trace = this.#trace;
    const { circumstances, bands } = this.cluster.faults;
    const checked = this.workload.check(history, {
      isCancelled: () => false,
      circumstances,
      messages: this.messageCount,
      settings: this.options.settings,
      isStrict: this.options.protocol === undefined,
    });
    const amended = this.amend(checked, judgeHistory(checked));
    const broken = conclude(amended.judgements).headlines.filter(({ kind }) => kind === 'bad');
    // The history says more about a bug than a property does.
    const first = checked.headlines.find(({ kind }) => kind === 'bad') ?? broken[0];
    const ofHistory: Failure | null =
      first === undefined
        ? null
        : {
            text: headlineText(first),
            cause: { kind: 'anomaly', type: amended.verdict.anomalies[0]?.type ?? first.mark },
          };
    // A wrong reply says more than a missing one. But a stall may have come before the final reads.
    const isStall = failed?.cause.kind === 'missing-reply' || failed?.cause.kind === 'unserved';
    const isSecondary =
      isStall && !hasFinalReads(this.workload) && checked.anomalies[0]?.type !== 'missing-echo';
    const root = this.findRootCause(isSecondary ? (ofHistory ?? failed) : (failed ?? ofHistory));
    const failure = root?.text ?? null;
    const isKnown = failure === null || broken.some((one) => headlineText(one) === failure);
    const judgements = [
      ...amended.judgements,
      ...(isKnown ? [] : [violated('the run', failure.replace(/\.$/, ''))]),
    ];
    const verdict = withConclusion(amended.verdict, judgements);
    const lostWrites = survivalOf(verdict)?.lost;
    if (failure !== null) this.#tracer?.verdict('illegal', failure, lostWrites);
    else
      this.#tracer?.verdict(verdict.valid === true ? 'ok' : 'unknown', conclude(judgements).line, lostWrites);
    // Only requests name a node; faults and subscriptions do not.
    const requests = history.filter(({ node }) => node !== undefined);
    const count = (type: HistoryEvent['type']) => requests.filter((event) => event.type === type).length;
    return {
      options: this.options,
      /** What is wrong, in one line; null if no property is violated. */
      failure,
      /** The same as data. */
      cause: root?.cause ?? null,
      /** The verdict on the whole run, with the findings of the history's checker. */
      verdict,
      judgements,
      history: history as readonly HistoryEvent[],
      /** All faults of the run. */
      faults: bands as readonly FaultBand[],
      /** The faults that the nemesis has injected, for the option `timedFaults`. */
      timedFaults: this.cluster.faults.timedFaults,
      /** Cut links and wrong clocks. */
      circumstances,
      /** Messages between nodes over time, lost ones included. */
      messages: this.network.sent as Tallied,
      /** Empty if nodes have no leader. */
      leaderships: this.#leaderships as readonly Leadership[],
      traceHash: this.#trace.hash,
      /** Built on demand, because most runs never show it. */
      traceTail: () => trace.tail,
      stats: {
        virtualSeconds: this.schedule.nowMs / 1000,
        events: this.#events,
        ok: count('ok'),
        fail: count('fail'),
        /** Includes the operations that were still open when a failure ended the run. */
        info: count('invoke') - count('ok') - count('fail'),
        /** Operations that took effect or that the register refused, of `ok + fail + info`. */
        served: requests.filter(hasDefiniteResult).length,
        messages: Object.fromEntries([...this.network.sent.totals].sort(([a], [b]) => (a < b ? -1 : 1))),
        lost: this.network.lost,
        duplicated: this.network.duplicated,
        faults: Object.fromEntries(this.#faults),
        /** The time from the end of all faults until every node had recovered; null if that did not happen. */
        recoveryMs: this.recoveryMs,
        ...this.stats(),
        ...this.cluster.stats,
      },
      /** Additional figures of this kind of cluster. */
      figures: this.figures(),
    };
  }

  #recordFault(fault: string, nodes: readonly string[], text: string): void {
    this.onFault();
    this.#faults.set(fault, (this.#faults.get(fault) ?? 0) + 1);
    this.clients.recorder.nemesis(fault, nodes);
    this.#trace.add(`${this.schedule.moment} nemesis ${fault} ${nodes.join(' ')} ${text}`);
    this.#say(`${fault} ${text || nodes.join(', ')}`.trimEnd());
  }

  #say(text: string): void {
    this.#observe(`${formatSeconds(this.schedule.nowMs, 3).padStart(10)}  ${text}`);
  }
}

export function workloadOf({ workload, mode }: SimulationOptions): Workload {
  const found = WORKLOADS.find((one) => one.name === workload && (one.mode ?? mode) === mode);
  if (found === undefined) throw new Error(`there is no workload ${workload} with mode ${mode}`);
  return found;
}

/** Why a simulation ended early: the invariant that does not hold, or an error in the program. */
function failureOf(error: unknown, node: string | null): Failure {
  if (error instanceof InvariantViolation) {
    const text = `an invariant does not hold: ${describeViolation(error, node)}`;
    return { text, cause: { kind: 'property', name: error.rule } };
  }
  if (error instanceof RunFailure) return { text: error.message, cause: error.cause };
  const cause = causeOfError(error);
  if (isUsageError(error)) return { text: `${error.message}; ${error.hint}`, cause };
  return { text: error instanceof Error ? `${error.name}: ${error.message}` : String(error), cause };
}

/** The most characters for one value in the description of a violation. */
const LONGEST_VALUE = 200;

/** The rule, and in a second sentence how it is broken. */
function describeViolation({ rule, evidence }: InvariantViolation, node: string | null): string {
  if (typeof evidence === 'string') return `${rule}. ${evidence}`;
  if (evidence === undefined) return node === null ? rule : `${rule}. It is broken at ${node}`;
  const textOf = (value: unknown) =>
    shortened(typeof value === 'string' ? value : String(JSON.stringify(value)), LONGEST_VALUE);
  const values = isFields(evidence)
    ? Object.entries(evidence).map(([name, value]) => `${name} = ${textOf(value)}`)
    : [textOf(evidence)];
  return `${rule}. It is broken${node === null ? '' : ` at ${node}`} with ${values.join(', ')}`;
}
