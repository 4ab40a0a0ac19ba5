import type { ExecutorEnding } from '../../../../machines/server/index.ts';
import type { Ports } from '../../../core/runtime/index.ts';
import type { FaultyExecutor } from '../../../tools/faults/index.ts';
import { Executor, type ExecutorLink, FINISHED, type LinkListener } from '../../actors/executor/executor.ts';
import { NO_SANDBOX } from '../../actors/executor/ports.ts';
import { Runner } from '../../actors/executor/runner.ts';
import type { ActorTypes } from '../../actors/model/actor-types.ts';

type ClockPorts = Pick<Ports, 'timers' | 'nowMs' | 'wallMs'>;

/** The time that a message takes between a node and its executor. */
const MESSAGE_MS = 0.05;
const LOAD_MS = 20;
/** Shorter than in production, so that a run sees the end of a hang. */
const TIMEOUT_MS = 1000;
const KILLED: ExecutorEnding = { reason: 'it was ended by SIGKILL', suspect: null, isCertain: false };

/** The supervisor of `actorum serve`, with executor processes in virtual time. */
export class SimulatedExecutor extends Executor implements FaultyExecutor {
  readonly #latest: { process: SimulatedProcess | null };

  constructor(types: ActorTypes, ports: ClockPorts) {
    const latest: { process: SimulatedProcess | null } = { process: null };
    let count = 0;
    const after = (ms: number, run: () => void) => ports.timers.set(`executor ${++count}`, ms, run);
    const launch = (listener: LinkListener) => {
      latest.process = new SimulatedProcess(types, { ...ports, after }, listener);
      return latest.process;
    };
    super(launch, { timers: ports.timers, defer: (run) => after(0, run) }, TIMEOUT_MS);
    this.#latest = latest;
  }

  hang(): () => void {
    return this.#latest.process!.hang();
  }

  kill(): void {
    // A real node exits if its first executor ends while it loads. The fault `kill` covers that.
    if (this.isRunning || this.restarts > 0) this.#latest.process?.kill();
  }
}

class SimulatedProcess implements ExecutorLink {
  readonly #runner: Runner;
  readonly #listener: LinkListener;
  readonly #after: (ms: number, run: () => void) => void;
  /** What the process will do when its hang is over; null while it does not hang. */
  #postponed: (() => void)[] | null = null;
  #hasEnded = false;

  constructor(
    types: ActorTypes,
    { timers, nowMs, wallMs, after }: ClockPorts & { after(ms: number, run: () => void): void },
    listener: LinkListener,
  ) {
    this.#listener = listener;
    this.#after = after;
    this.#runner = new Runner({
      types,
      sandbox: NO_SANDBOX,
      timers: {
        set: (name, ms, fire) => timers.set(name, ms, () => this.#run(fire)),
        clear: (name) => timers.clear(name),
      },
      nowMs,
      wallMs,
      defer: (run) => this.#runSoon(run),
      send: (reports) => after(MESSAGE_MS, () => (this.#hasEnded ? undefined : listener.onReports(reports))),
    });
    after(LOAD_MS, () => (this.#hasEnded ? undefined : listener.onLoad()));
  }

  send(commands: Parameters<ExecutorLink['send']>[0]): void {
    this.#runSoon(() => this.#runner.receive(commands));
  }

  ping(): void {
    this.#runSoon(this.#listener.onHeartbeat);
  }

  finish(): void {
    this.#runSoon(() => this.#end(FINISHED));
  }

  kill(): void {
    this.#end(KILLED);
  }

  /** Stops all work, until the returned function is called or the node kills the process. */
  hang(): () => void {
    this.#postponed ??= [];
    return () => {
      // A timer resumes the work, because it is dropped if the node has crashed in the meantime.
      this.#after(0, () => {
        const postponed = this.#postponed ?? [];
        this.#postponed = null;
        for (const run of postponed) this.#run(run);
      });
    };
  }

  #end(ending: ExecutorEnding): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#after(MESSAGE_MS, () => this.#listener.onEnd(ending));
  }

  #runSoon(run: () => void): void {
    this.#after(MESSAGE_MS, () => this.#run(run));
  }

  #run(run: () => void): void {
    if (this.#postponed !== null) this.#postponed.push(run);
    else if (!this.#hasEnded) run();
  }
}
