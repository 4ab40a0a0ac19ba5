import { AsyncLocalStorage } from 'node:async_hooks';
import { type Logger, sleepReally } from '../../../core/platform/index.ts';
import type { OpenedDisk } from '../../../core/replica/index.ts';
import { Prng, runToEnd } from '../../../core/util/index.ts';
import { PLAIN, SimulatedDrive } from '../../../tools/simulator/index.ts';
import { Executor, type Launch } from '../../actors/executor/executor.ts';
import { launchInProcess } from '../../actors/executor/in-process.ts';
import { NO_SANDBOX } from '../../actors/executor/ports.ts';
import type { ActorTypes } from '../../actors/model/actor-types.ts';
import { type HttpServer, openHttp } from '../../backends/app.ts';
import { raftBackend } from '../../backends/raft-backend.ts';
import { createHook } from '../../http/authorization.ts';
import { createServerCalls } from '../../http/executor-calls.ts';
import type { OpenBackend } from '../../http/route-context.ts';
import type { RaftOptions } from '../../options/serve-options.ts';
import { logNotice } from '../../start/log-notice.ts';
import { NetworkNode } from '../../stores/raft/network-node.ts';
import { NO_PEERS } from '../../transport/peer-transport.ts';
import { MachineClock, type OpenClock } from './test-clock.ts';
import type { VirtualTime } from './virtual-time.ts';

/** A single node has no use for heartbeats, and each costs time. */
const SETTINGS = { heartbeatMs: 30_000, electionTimeoutMs: 60_000 } as const;

const MINUTE_MS = 60_000;

type Started = { readonly node: NetworkNode; readonly http: HttpServer };

/** The Raft node of `actorum serve` and its HTTP interface, on the simulator's drive and in virtual time. */
export class VirtualNode {
  readonly #time: VirtualTime;
  readonly #options: RaftOptions;
  readonly #log: Logger;
  readonly #machineClock: MachineClock;
  readonly #drive: SimulatedDrive<unknown>;
  /** The ids of the running promises that `awaitPromises` has not given up on. */
  readonly #promises = new Set<number>();
  #promiseEnd = new AbortController();
  #clock: OpenClock | undefined;
  #started: Started | undefined;
  #starts = 0;

  constructor(time: VirtualTime, options: RaftOptions, log: Logger) {
    this.#time = time;
    this.#options = options;
    this.#log = log;
    this.#machineClock = new MachineClock(time.nowMs);
    this.#drive = new SimulatedDrive<unknown>(new Prng(0), PLAIN, time.defer);
  }

  /** The HTTP interface of the latest start. */
  get http(): HttpServer {
    return this.#started!.http;
  }

  /** Starts the node from what its drive has. */
  async start(types: ActorTypes): Promise<void> {
    const time = this.#time;
    const { id, clusterName, maxPromises, settings, access } = this.#options;
    const storage = await this.#openDrive();
    const node = new NetworkNode({
      id,
      voters: [id],
      joins: false,
      storage,
      transport: NO_PEERS,
      clusterName,
      types,
      executor: this.#createExecutor(types),
      maxPromises,
      settings: { ...settings, ...SETTINGS },
      clock: { nowMs: time.nowMs, wallMs: time.nowMs, timers: time.createTimers(), defer: time.defer },
    });
    node.start();
    node.notices.subscribe((notice) => logNotice(this.#log, notice));
    node.applied.subscribe(() => time.stayBusy());
    const { authorize, ...names } = access;
    const hook = authorize === undefined ? null : createHook(authorize, types.codec);
    const backend: OpenBackend = (options) => {
      const opened = raftBackend(node)(options);
      return { ...opened, actors: { ...opened.actors, wallMs: time.nowMs } };
    };
    // A test node has no real data, so it also serves the requests of a proxy.
    const door = { host: 'localhost', port: null, isInsecure: true };
    const http = await openHttp({ backend, ...door, log: this.#log, hook, ...names });
    this.#started = { node, http };
    await time.settle();
  }

  /** Stops the node without a handover. Running promises are aborted, and their results are lost. */
  async kill(): Promise<void> {
    const { node, http } = this.#started!;
    const close = () => Promise.all([node.close(), this.#time.settle()]);
    // Actors in a loop keep the node from draining. A stopped node closes at once.
    const abort = () => {
      node.stop();
      return close();
    };
    await (this.#time.hasFoundLoop ? abort() : close().catch(abort));
    await new Promise<void>((resolve) => node.executor.stop(resolve));
    await http.close();
    this.#drive.crash('lost');
    this.#promises.clear();
    this.#clock?.[Symbol.dispose]();
  }

  /** Moves the clock to this time, or to the next timer, back-off or timeout before it. */
  async moveClock(untilMs: number): Promise<void> {
    const { node } = this.#started!;
    const { idempotency, actorTables } = node.replica.stateMachine;
    const fromMs = this.#time.nowMs();
    const next = Iterator.from(actorTables.timers(null)).find(({ dueMs }) => dueMs > fromMs);
    this.#time.moveTowards(Math.min(untilMs, next?.dueMs ?? untilMs));
    // A leader counts the minutes of idempotency keys one by one, with a timer. The jump has skipped those.
    const skipped = Math.floor(this.#time.nowMs() / MINUTE_MS) - Math.floor(fromMs / MINUTE_MS);
    if (skipped === 0) return;
    const minute = idempotency.minute + skipped;
    do await node.request({ type: 'expire_keys', minute }, 0);
    while (node.failure === null && runToEnd(idempotency.isSweeping()));
  }

  /** Resolves when the node is idle and no promise runs, except those that have been silent for `waitMs` of real time. */
  async awaitPromises(waitMs: number): Promise<void> {
    await this.#time.settle();
    while (this.#promises.size > 0) {
      this.#promiseEnd = new AbortController();
      if (await sleepReally(waitMs, this.#promiseEnd.signal)) this.#promises.clear();
      await this.#time.settle();
    }
  }

  #openDrive(): Promise<OpenedDisk> {
    const { id } = this.#options;
    // Two starts need different times.
    this.#starts += 1;
    return new Promise((resolve, reject) =>
      this.#drive.open({ node: id, cluster: [id] }, this.#time.nowMs() + this.#starts, (opening) =>
        'refused' in opening ? reject(new Error(opening.text)) : resolve({ ...opening, isDurable: true }),
      ),
    );
  }

  #createExecutor(types: ActorTypes): Executor {
    const { nowMs, defer } = this.#time;
    const ports = { timers: this.#time.createTimers(), defer };
    const clock = this.#machineClock.open();
    this.#clock = clock;
    const launch = launchInProcess({
      ...ports,
      types,
      sandbox: {
        ...NO_SANDBOX,
        isolate: AsyncLocalStorage.snapshot(),
        // The task of an invocation has the id 0.
        as: (task, call) => clock.run(task.id !== 0, call),
      },
      onError: this.#options.onError,
      calls: createServerCalls(types),
      nowMs,
      wallMs: nowMs,
    });
    return new Executor(this.#followPromises(launch), ports);
  }

  #followPromises(launch: Launch): Launch {
    const forget = (id: number) => (this.#promises.delete(id) ? this.#promiseEnd.abort() : undefined);
    return (listener, reportsTasks) => {
      const onReports: typeof listener.onReports = (reports) => {
        for (const report of reports) if (report.type === 'settled') forget(report.id);
        listener.onReports(reports);
      };
      const link = launch({ ...listener, onReports }, reportsTasks);
      const send: typeof link.send = (commands) => {
        for (const command of commands) {
          if (command.type === 'stop') forget(command.id);
          if (command.type === 'start' && command.attempt.invocation.kind === 'promise')
            this.#promises.add(command.attempt.id);
        }
        link.send(commands);
      };
      return { ...link, send };
    };
  }
}
