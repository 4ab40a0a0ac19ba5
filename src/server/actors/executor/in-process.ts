import { TICK_MS } from '../../../../machines/server/index.ts';
import { Executor, FINISHED, type Launch } from './executor.ts';
import type { RunnerDependencies } from './ports.ts';
import { Runner } from './runner.ts';

/** The thread counts as blocked if a ping is this late. */
const BLOCKED_MS = 500;
/**
 * If the node loses its lease or its term within this time after the thread was blocked, the user's code may be the
 * cause.
 */
const BLAME_WINDOW_MS = 5000;

/**
 * The executor of an embedded node with machine objects. The user's code shares the node's thread, so it can end an
 * ownership by ending or blocking the process.
 */
export class InProcessExecutor extends Executor {
  readonly #nowMs: () => number;
  #lastPingMs: number;
  #lastBlockedMs = Number.NEGATIVE_INFINITY;
  #hasSeenOutage = false;

  constructor(launch: Launch, ports: Pick<RunnerDependencies, 'timers' | 'defer' | 'nowMs'>) {
    super(launch, ports);
    this.#nowMs = ports.nowMs;
    this.#lastPingMs = ports.nowMs();
  }

  /**
   * False if this process has outlived its previous ownership without being blocked, as in a network outage. Code that
   * does end each owner also ends this process, whose replacement then counts the crashes.
   */
  override get mayHaveEndedOwner(): boolean {
    return !this.#hasSeenOutage;
  }

  override detach(): void {
    this.#detectBlocking();
    this.#hasSeenOutage = this.#nowMs() - this.#lastBlockedMs > BLAME_WINDOW_MS;
    super.detach();
  }

  protected override ping(): void {
    this.#detectBlocking();
    super.ping();
  }

  #detectBlocking(): void {
    const nowMs = this.#nowMs();
    if (nowMs - this.#lastPingMs > TICK_MS + BLOCKED_MS) this.#lastBlockedMs = nowMs;
    this.#lastPingMs = nowMs;
  }
}

/** Returns a launcher for an executor that runs user code on the node's own thread, without a child process. */
export function launchInProcess(
  deps: Omit<RunnerDependencies, 'send'>,
  onRunner?: (runner: Runner) => void,
): Launch {
  return (listener) => {
    const runner = new Runner({ ...deps, send: listener.onReports });
    let hasEnded = false;
    const end = () => {
      if (hasEnded) return;
      hasEnded = true;
      runner.close();
      deps.defer(() => listener.onEnd(FINISHED));
    };
    onRunner?.(runner);
    deps.defer(() => (hasEnded ? undefined : listener.onLoad()));
    return {
      send: (commands) => runner.receive(commands),
      ping: listener.onHeartbeat,
      finish: end,
      kill: end,
    };
  };
}
