import { Subject } from 'rxjs';
import {
  type Ending,
  type ExecutorEffect,
  type ExecutorEvent,
  executorMachine,
  TICK_MS,
} from '../../../machines/durable/executor.machine.ts';
import type { Notice } from '../../protocol/notice.ts';
import { ChartActor, emit, listen } from '../../runtime/chart-actor.ts';
import type { Timers } from '../../runtime/ports.ts';
import { createStepper } from '../../runtime/step.ts';
import { innerFrames } from '../../util/format.ts';
import { TransientMap } from '../../util/transient-map.ts';
import { formatName } from '../step.ts';
import type { RunnerHost } from './ports.ts';
import type { ActorReport, Command, Report } from './protocol.ts';
import { Runner } from './runner.ts';

/** Starts one executor: a child process, or a `Runner` in this process. */
export type Launch = (listener: LinkListener, reportsTasks: boolean) => Link;

/** The connection to one executor. */
export type Link = {
  send(commands: readonly Command[]): void;
  ping(): void;
  /** Asks the executor to stop its invocations and to exit. */
  finish(): void;
  kill(): void;
};

/** Receives the messages of one executor. `onEnd` is the last call. */
export type LinkListener = {
  onLoad(): void;
  onHeartbeat(): void;
  onReports(reports: readonly Report[]): void;
  onEnd(ending: Ending): void;
};

/** An executor has ended, and all its running work is lost. */
export type Loss = Extract<ExecutorEffect, { type: 'recover' }>;

/** The result of a call, or why it has none. `isLost` means that the executor has ended for another reason. */
export type Returned<T> =
  | { readonly value: T; readonly failure?: undefined }
  | { readonly failure: string; readonly isLost?: true };

type ExecutorOwner = {
  receive(message: ActorReport | Loss): void;
  /** Called when a new executor is ready for steps. */
  wake(): void;
};

type PendingCall = {
  readonly command: Extract<Command, { type: 'call' }>;
  /** The number of pings before the call. */
  readonly pings: number;
  done(returned: Returned<unknown>): void;
};

/** The default time for which one actor may hold the executor's thread, in milliseconds. */
export const EXECUTOR_TIMEOUT_MS = 5000;
/** Further calls fail at once, so that their arguments do not pile up while the executor is held. */
const MAX_CALLS = 10_000;
/** A call fails after this long. Otherwise promises that never settle would use up `MAX_CALLS` for good. */
const CALL_MS = 30_000;

const stepper = createStepper(executorMachine);

/**
 * The node's side of `protocol.ts`. It keeps an executor running, as `executorMachine` directs, and holds commands back
 * while there is none.
 */
export class Executor {
  readonly notices = new Subject<Notice>();
  /** How often an executor has ended without a request to do so. */
  restarts = 0;
  /** Why the latest start has failed; null once an executor has loaded the user's modules. */
  problem: string | null = null;
  readonly #launch: Launch;
  readonly #timers: Timers;
  readonly #defer: (run: () => void) => void;
  readonly #chart = new ChartActor('executor', stepper);
  readonly #calls = new TransientMap<number, PendingCall>();
  readonly #onStopped: (() => void)[] = [];
  #link: Link | null = null;
  #owner: ExecutorOwner | null = null;
  /** The present executor has got commands of the owner. */
  #isUsed = false;
  #commands: Command[] = [];
  #isRunning = false;
  #isFlushDue = false;
  #lastId = 0;
  #pings = 0;

  /** @param timeoutMs an executor is killed if it sends no heartbeat for this long */
  constructor(launch: Launch, ports: Pick<RunnerHost, 'timers' | 'defer'>, timeoutMs = EXECUTOR_TIMEOUT_MS) {
    this.#launch = launch;
    this.#timers = ports.timers;
    this.#defer = ports.defer;
    listen(this.#chart.outlet, (effect) => this.#carryOut(effect));
    this.#chart.start({ maxSilentTicks: Math.ceil(timeoutMs / TICK_MS) });
  }

  /** Whether an executor takes commands now. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Returns an id for a step, an attempt or a call. It is unique for all owners of this node. */
  createId(): number {
    this.#lastId += 1;
    return this.#lastId;
  }

  /** Sends all reports about actors to this owner, until `detach`. */
  attach(owner: ExecutorOwner): void {
    this.#owner = owner;
  }

  /** Ends the ownership. An executor that has run code for it is replaced. */
  detach(): void {
    this.#owner = null;
    this.#commands = this.#commands.filter(({ type }) => type === 'call');
    if (this.#isUsed) this.#tell({ type: 'ownership.ended' });
  }

  /** Queues a command of the owner, which must call `flush` afterwards. */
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

  /** Calls a function of `RunnerHost.calls`. The caller's types must match that function. */
  call<T>(method: string, argument: unknown, done: (returned: Returned<T>) => void): void {
    if (this.#chart.snapshot.status !== 'active')
      return done({ failure: 'the node has stopped', isLost: true });
    if (this.problem !== null) return done({ failure: this.problem, isLost: true });
    if (this.#calls.size >= MAX_CALLS) return done({ failure: 'too many calls wait', isLost: true });
    const command = { type: 'call', id: this.createId(), method, argument } as const;
    this.#calls.set(command.id, { command, pings: this.#pings, done: done as PendingCall['done'] });
    this.#commands.push(command);
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#defer(() => {
      this.#isFlushDue = false;
      this.flush();
    });
  }

  /** Stops the executor for good, and calls `done` when it has ended. */
  stop(done: () => void = () => {}): void {
    if (this.#chart.snapshot.status !== 'active') return done();
    this.#onStopped.push(done);
    this.#tell({ type: 'stop' });
  }

  #tell(event: ExecutorEvent): void {
    // A process can send a message just before the node changes its state.
    if (this.#chart.snapshot.status !== 'active' || !this.#expects(event)) return;
    this.#chart.inbox.next(event);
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
      this.#timers.set('executor', effect.ticks * TICK_MS, () => this.#tell({ type: 'tick' }));
    else if (effect.type === 'ping') this.#ping();
    else if (effect.type === 'resume') this.#resume();
    else if (effect.type === 'kill') this.#link?.kill();
    else if (effect.type === 'recover') this.#recover(effect);
    else if (effect.type === 'complain') this.#complain(effect.ending);
    else {
      this.#isRunning = false;
      this.#link?.finish();
    }
  }

  /** Also fails the calls that have waited for too long. */
  #ping(): void {
    this.#link?.ping();
    this.#pings += 1;
    const late = [...this.#calls.values()].filter(({ pings }) => (this.#pings - pings) * TICK_MS > CALL_MS);
    for (const { command } of late)
      this.#return(command.id, { failure: `it has not ended within ${CALL_MS} ms` });
  }

  #spawn(reportsTasks: boolean): void {
    this.#isUsed = false;
    const listener: LinkListener = {
      onLoad: () => this.#tell({ type: 'loaded' }),
      onHeartbeat: () => this.#tell({ type: 'heartbeat' }),
      onReports: (reports) => this.#receive(reports),
      onEnd: (ending) => {
        this.#isRunning = false;
        this.#tell({ type: 'ended', ending });
      },
    };
    this.#link = this.#launch(listener, reportsTasks);
  }

  /** Starts to use a new executor. It also gets the calls that the previous one has not answered. */
  #resume(): void {
    this.#isRunning = true;
    this.problem = null;
    const calls = [...this.#calls.values()].map(({ command }) => command);
    this.#commands = [...this.#commands.filter(({ type }) => type !== 'call'), ...calls];
    this.flush();
    this.#owner?.wake();
  }

  #receive(reports: readonly Report[]): void {
    for (const report of reports) {
      if (report.type === 'notice') emit(this.notices, report);
      else if (report.type === 'return') this.#return(report.id, report as Returned<unknown>);
      else if (this.#isRunning) this.#owner?.receive(report);
    }
  }

  #return(id: number, returned: Returned<unknown>): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    call?.done(returned);
  }

  #failCalls(failure: string): void {
    for (const id of [...this.#calls.keys()]) this.#return(id, { failure, isLost: true });
  }

  #recover(loss: Loss): void {
    const { ending, culprit } = loss;
    this.restarts += 1;
    this.#commands = [];
    const frames = innerFrames(ending.stack, 3);
    const where = frames.length === 0 ? '' : `, ${frames.join(' ')}`;
    const text = `the executor restarts${describeCulprit(culprit)}: ${ending.reason}${where}`;
    emit(this.notices, { kind: 'executor', text });
    if (typeof culprit === 'object' && culprit?.actor === '')
      this.#return(culprit.id, { failure: ending.reason });
    // An unknown culprit may be a call, so none is repeated.
    if (culprit === null || culprit === 'module') this.#failCalls('the executor has restarted');
    this.#owner?.receive(loss);
  }

  #complain({ reason }: Ending): void {
    this.problem = `the executor cannot start: ${reason}`;
    emit(this.notices, { kind: 'executor', text: this.problem });
    this.#failCalls(this.problem);
  }
}

function describeCulprit(culprit: Loss['culprit']): string {
  if (culprit === null) return '';
  if (culprit === 'module') return ' because of code that belongs to no actor';
  return ` because of ${culprit.actor === '' ? 'a schema, a migration or the authorize hook' : formatName(culprit.actor)}`;
}

/** The ending of an executor that the node has asked to end. */
export const FINISHED: Ending = { reason: 'the node has ended it', suspect: null, isCertain: false };

/** Runs the user's code in this process, on the thread of the node. */
export function launchInProcess(host: Omit<RunnerHost, 'send'>, onRunner?: (runner: Runner) => void): Launch {
  return (listener) => {
    const runner = new Runner({ ...host, send: listener.onReports });
    let hasEnded = false;
    const end = () => {
      if (hasEnded) return;
      hasEnded = true;
      runner.close();
      host.defer(() => listener.onEnd(FINISHED));
    };
    onRunner?.(runner);
    host.defer(() => (hasEnded ? undefined : listener.onLoad()));
    return {
      send: (commands) => runner.receive(commands),
      ping: listener.onHeartbeat,
      finish: end,
      kill: end,
    };
  };
}
