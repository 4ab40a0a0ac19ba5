import { TICK_MS } from '../../../../machines/server/index.ts';
import { NamedTimers } from '../../../core/platform/index.ts';
import { ExecutorProcess, type ProcessListener } from './child-process.ts';
import type { ExecutorSettings } from './messages.ts';

/** A spare is killed once the running executor has not been slow for this long. */
const KEEP_MS = 5000;

/**
 * The next executor, started while the running one is blocked. If that one has to be killed, other actors then need not
 * wait for the user's modules to load. A spare runs no actors, and its failure has no consequence: a module may need a
 * port or a lock that the running executor still holds.
 */
export class SpareExecutor {
  readonly #timers = new NamedTimers();
  readonly #hasCodeChanged: () => Promise<boolean>;
  /** Null while none is wanted. After a failure, no other is started until this one has expired. */
  #spare: { readonly settings: ExecutorSettings; process: ExecutorProcess | null } | null = null;

  constructor(hasCodeChanged: () => Promise<boolean>) {
    this.#hasCodeChanged = hasCodeChanged;
  }

  /** Starts a spare, or keeps the present one for longer. */
  async prepare(settings: ExecutorSettings, onOutput: ProcessListener['onOutput']): Promise<void> {
    this.#timers.set('expiry', KEEP_MS, () => this.discard());
    if (this.#spare !== null) return;
    this.#spare = { settings, process: null };
    const spare = this.#spare;
    const ignore = () => {};
    const fail = () => {
      spare.process?.kill();
      spare.process = null;
    };
    const listener: ProcessListener = {
      onOutput,
      onLoad: () => this.#keepPinging(),
      onHeartbeat: ignore,
      onSlow: ignore,
      onError: ignore,
      // Without commands, it reports only uncaught errors.
      onReports: fail,
      onRefusal: fail,
      onEnd: fail,
    };
    // On a busy node, the check takes as long as the start of a process, so both run at once.
    spare.process = new ExecutorProcess(settings, listener, true);
    if (!(await this.#hasCodeChanged())) spare.process?.load();
    else if (this.#spare === spare) fail();
  }

  /** Returns an executor with these settings: the spare if it has them, and otherwise a new one. */
  launch(settings: ExecutorSettings, listener: ProcessListener): ExecutorProcess {
    const spare = this.#spare?.settings.reportsTasks === settings.reportsTasks ? this.#spare.process : null;
    if (spare !== null) this.#spare = null;
    this.discard();
    spare?.handOver(listener);
    return spare ?? new ExecutorProcess(settings, listener);
  }

  discard(): void {
    this.#timers.clearAll();
    this.#spare?.process?.kill();
    this.#spare = null;
  }

  #keepPinging(): void {
    if (!this.#spare?.process) return;
    this.#spare.process.ping();
    this.#timers.set('ping', TICK_MS, () => this.#keepPinging());
  }
}
