import { ReplaySubject, Subject } from 'rxjs';
import {
  type ExecutorEffect,
  type ExecutorEnding,
  type ExecutorEvent,
  executorMachine,
  TICK_MS,
} from '../../../../machines/server/index.ts';
import { ChartActor, createStepper, emit, listen, type Timers } from '../../../core/runtime/index.ts';
import { innerFrames, TransientMap } from '../../../core/util/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import { formatName } from '../step/refusals.ts';
import type { RunnerDependencies } from './ports.ts';
import type { ActorReport, CallResult, Command, ExecutorReport } from './protocol.ts';

/** Starts an executor, which runs the user's code either in a child process or in this process. */
export type Launch = (listener: LinkListener, reportsTasks: boolean) => ExecutorLink;

/** The connection to one executor. */
export type ExecutorLink = {
  send(commands: readonly Command[]): void;
  ping(): void;
  /** Asks the executor to stop its invocations and to exit. */
  finish(): void;
  kill(): void;
};

/** Callbacks for the messages from one executor. None is called after `onEnd`. */
export type LinkListener = {
  onLoad(): void;
  onHeartbeat(): void;
  onReports(reports: readonly ExecutorReport[]): void;
  onEnd(ending: ExecutorEnding): void;
};

/** Reports that an executor has exited, so that the steps and invocations it was running are lost. */
export type ExecutorLoss = Extract<ExecutorEffect, { type: 'recover' }>;

type ExecutorOwner = {
  receive(message: ActorReport | ExecutorLoss): void;
  /** Called when a new executor is ready for steps. */
  wake(): void;
};

type PendingCall = {
  readonly command: Extract<Command, { type: 'call' }>;
  /** The ping count when the call was made. Pings are periodic, so the count gives the call's age. */
  readonly pings: number;
  done(returned: CallResult<unknown>): void;
};

/** The default limit on how long one actor may block the executor's thread, in milliseconds. */
export const EXECUTOR_TIMEOUT_MS = 5000;
/** The maximum number of pending calls. Further calls fail at once, so that a blocked executor cannot fill memory. */
const MAX_CALLS = 10_000;
/**
 * The minimum timeout of a call. Without a timeout, promises that never settle would count against `MAX_CALLS` forever.
 */
const MIN_CALL_TIMEOUT_MS = 30_000;
/** A restart that takes longer than this counts as a `problem`. */
const SLOW_START_MS = 15_000;

const stepper = createStepper(executorMachine);

/**
 * The node's handle to its executor, the process that runs user code. It starts and restarts the executor as the
 * statechart `executorMachine` directs, and buffers commands while no executor is running.
 */
export class Executor {
  readonly notices = new Subject<Notice>();
  /** Emits the reason once `fail` has stopped the executor for good. */
  readonly failures = new ReplaySubject<string>(1);
  failure: string | null = null;
  /** The number of times that an executor has crashed or was killed, and had to be restarted. */
  restarts = 0;
  /** Set when the node begins to shut down. From then on, failed promises and most new ones are left to the next owner. */
  isDraining = false;
  readonly #launch: Launch;
  readonly #timers: Timers;
  readonly #callTimeoutMs: number;
  readonly #defer: (run: () => void) => void;
  readonly #chart = new ChartActor('executor', stepper);
  readonly #calls = new TransientMap<number, PendingCall>();
  readonly #onStopped: (() => void)[] = [];
  /** The reason why the latest executor failed to start. Null once one has loaded the user's modules. */
  #startError: string | null = null;
  #link: ExecutorLink | null = null;
  #owner: ExecutorOwner | null = null;
  /** Whether the current executor has run steps or invocations. If so, it is replaced when the owner detaches. */
  #isUsed = false;
  #commands: Command[] = [];
  #isRunning = false;
  #isFlushDue = false;
  #lastId = 0;
  #pingCount = 0;

  /** @param timeoutMs the executor is killed if it sends no heartbeat for this long. Calls get at least as long. */
  constructor(
    launch: Launch,
    ports: Pick<RunnerDependencies, 'timers' | 'defer'>,
    timeoutMs = EXECUTOR_TIMEOUT_MS,
  ) {
    this.#launch = launch;
    this.#timers = ports.timers;
    this.#callTimeoutMs = Math.max(MIN_CALL_TIMEOUT_MS, timeoutMs);
    this.#defer = ports.defer;
    listen(this.#chart.outlet, (effect) => this.#carryOut(effect));
    this.#chart.start({ maxSilentTicks: Math.ceil(timeoutMs / TICK_MS) });
  }

  /** Whether an executor is running and accepts commands. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** The reason why this node cannot run the user's code, and should leave its actors to other nodes; otherwise null. */
  get problem(): string | null {
    if (this.#isRunning) return null;
    const { hasLoaded, ticks } = this.#chart.snapshot.context;
    const isSlow = hasLoaded && ticks * TICK_MS >= SLOW_START_MS;
    return (
      this.failure ??
      this.#startError ??
      (isSlow ? `the executor has not started within ${SLOW_START_MS} ms` : null)
    );
  }

  /** Whether the user's code may have ended the actors' previous owner. Code in a process of its own cannot. */
  get mayHaveEndedOwner(): boolean {
    return false;
  }

  /** Returns a new id for a step, an attempt or a call. Ids are never reused while this node runs. */
  createId(): number {
    this.#lastId += 1;
    return this.#lastId;
  }

  /** Routes the executor's reports about actors to `owner`, until `detach` is called. */
  attach(owner: ExecutorOwner): void {
    this.#owner = owner;
  }

  /** Disconnects the owner. If the executor has run the owner's actors, it is replaced, so that their code stops. */
  detach(): void {
    this.#owner = null;
    this.#commands = this.#commands.filter(({ type }) => type === 'call');
    if (this.#isUsed) this.#sendToChart({ type: 'ownership.ended' });
  }

  /** Queues a command for the executor. Nothing is sent until `flush` is called. */
  send(command: Command): void {
    this.#commands.push(command);
  }

  flush(): void {
    if (!this.#isRunning || this.#commands.length === 0) return;
    const commands = this.#commands;
    this.#commands = [];
    this.#isUsed ||= commands.some(({ type }) => type !== 'call');
    this.#link?.send(commands);
  }

  /** Calls the function named `method` in the executor. The argument and `T` are not checked against its signature. */
  call<T>(method: string, argument: unknown, done: (returned: CallResult<T>) => void): void {
    if (this.#chart.snapshot.status !== 'active')
      return done({ failure: this.failure ?? 'the node has stopped', isLost: true });
    if (this.problem !== null) return done({ failure: this.problem, isLost: true });
    if (this.#calls.size >= MAX_CALLS) return done({ failure: 'too many calls are queued', isLost: true });
    const command = { type: 'call', id: this.createId(), method, argument } as const;
    this.#calls.set(command.id, { command, pings: this.#pingCount, done: done as PendingCall['done'] });
    this.#commands.push(command);
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#defer(() => {
      this.#isFlushDue = false;
      this.flush();
    });
  }

  /** Stops the executor without restarting it, and calls `done` when it has exited. */
  stop(done: () => void = () => {}): void {
    if (this.#chart.snapshot.status !== 'active') return done();
    this.#onStopped.push(done);
    this.#sendToChart({ type: 'stop' });
  }

  /** Stops the executor, because this node must not run the user's code any more. `reason` tells the operator why. */
  fail(reason: string): void {
    if (this.#chart.snapshot.status !== 'active' || this.failure !== null) return;
    this.failure = reason;
    this.stop();
    this.failures.next(reason);
  }

  #sendToChart(event: ExecutorEvent): void {
    // Ignore events that the statechart no longer expects, such as a heartbeat that was already in flight.
    if (this.#chart.snapshot.status !== 'active' || !this.#expects(event)) return;
    emit(this.#chart.inbox, event);
    if (this.#chart.snapshot.status === 'active') return;
    this.#timers.clear('executor');
    this.#failCalls('the node has stopped');
    for (const done of this.#onStopped.splice(0)) done();
  }

  #expects({ type }: ExecutorEvent): boolean {
    if (type === 'heartbeat' || type === 'ownership.ended') return this.#isRunning;
    return type !== 'stop' || this.#chart.snapshot.value !== 'stopping';
  }

  #carryOut(effect: ExecutorEffect): void {
    if (effect.type === 'spawn') this.#spawn(effect.reportsTasks);
    else if (effect.type === 'wait')
      this.#timers.set('executor', effect.ticks * TICK_MS, () => this.#sendToChart({ type: 'tick' }));
    else if (effect.type === 'ping') this.ping();
    else if (effect.type === 'resume') this.#resume();
    else if (effect.type === 'kill') this.#link?.kill();
    else if (effect.type === 'recover') this.#recover(effect);
    else if (effect.type === 'complain') this.#reportStartFailure(effect.ending);
    else {
      this.#isRunning = false;
      this.#link?.finish();
    }
  }

  /** Pings the executor, and fails the calls that have timed out. */
  protected ping(): void {
    this.#link?.ping();
    this.#pingCount += 1;
    const limitMs = this.#callTimeoutMs;
    const timedOut = [...this.#calls.values()].filter(
      ({ pings }) => (this.#pingCount - pings) * TICK_MS > limitMs,
    );
    for (const { command } of timedOut)
      this.#completeCall(command.id, { failure: `it timed out after ${limitMs} ms` });
  }

  #spawn(reportsTasks: boolean): void {
    this.#isUsed = false;
    const listener: LinkListener = {
      onLoad: () => this.#sendToChart({ type: 'loaded' }),
      onHeartbeat: () => this.#sendToChart({ type: 'heartbeat' }),
      onReports: (reports) => this.#receive(reports),
      onEnd: (ending) => {
        this.#isRunning = false;
        this.#sendToChart({ type: 'ended', ending });
      },
    };
    this.#link = this.#launch(listener, reportsTasks);
  }

  /** Starts using a new executor, and resends the calls that were in flight to the previous one. */
  #resume(): void {
    this.#isRunning = true;
    this.#startError = null;
    const calls = [...this.#calls.values()].map(({ command }) => command);
    this.#commands = [...this.#commands.filter(({ type }) => type !== 'call'), ...calls];
    this.flush();
    this.#owner?.wake();
  }

  #receive(reports: readonly ExecutorReport[]): void {
    for (const report of reports) {
      if (report.type === 'notice') emit(this.notices, report);
      else if (report.type === 'return') this.#completeCall(report.id, report);
      else if (report.type === 'interrupted') this.fail(describeInterruption(report.actor));
      else if (this.#isRunning) this.#owner?.receive(report);
    }
  }

  #completeCall(id: number, returned: CallResult<unknown>): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    call?.done(returned);
  }

  #failCalls(failure: string): void {
    for (const id of [...this.#calls.keys()]) this.#completeCall(id, { failure, isLost: true });
  }

  #recover(loss: ExecutorLoss): void {
    const { ending } = loss;
    const { suspect, isCertain, reason: failure } = ending;
    const culprit = isCertain ? suspect : null;
    this.restarts += 1;
    this.#commands = [];
    const frames = innerFrames(ending.stack, 3);
    const where = frames.length === 0 ? '' : `, ${frames.join(' ')}`;
    const text = `the executor restarts${describeCulprit(culprit)}: ${ending.reason}${where}`;
    emit(this.notices, { kind: 'executor', text });
    if (typeof suspect === 'object' && suspect?.actor === '')
      this.#completeCall(suspect.id, isCertain ? { failure } : { failure, isLost: true, isSuspect: true });
    // If no actor is to blame, a pending call may have caused the crash. Fail all calls instead of resending them.
    if (culprit === null || culprit === 'module') this.#failCalls('the executor has restarted');
    this.#owner?.receive(loss);
  }

  #reportStartFailure({ reason }: ExecutorEnding): void {
    this.#startError = `the executor cannot start: ${reason}`;
    emit(this.notices, { kind: 'executor', text: this.#startError });
    this.#failCalls(this.#startError);
  }
}

function describeCulprit(culprit: ExecutorEnding['suspect']): string {
  if (culprit === null) return '';
  if (culprit === 'module') return ' because of code that belongs to no actor';
  return ` because of ${describeCode(culprit.actor)}`;
}

function describeCode(actor: string): string {
  return actor === '' ? 'a schema, a migration or a hook' : formatName(actor);
}

function describeInterruption(actor: string): string {
  return (
    `${describeCode(actor)} did not return and was interrupted, which may have left any state of this process half changed, so this node runs no more actors; ` +
    'restart the program, and give `actors` as a path, so that machines run in a process that can be replaced'
  );
}

/** Describes the exit of an executor that stopped at the node's request. */
export const FINISHED: ExecutorEnding = { reason: 'the node has ended it', suspect: null, isCertain: false };
