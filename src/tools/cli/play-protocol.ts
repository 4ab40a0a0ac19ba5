import { loadProtocol } from '../../core/maelstrom/protocol/load.ts';
import type { ViewerStream } from '../../core/trace/feed.ts';
import { messageOf } from '../../core/util/format.ts';
import { UsageError, withHint } from '../../core/util/usage.ts';
import type { ProtocolBounds } from '../model-check/protocol/check.ts';
import type { ProtocolStep } from '../model-check/protocol/counterexample.ts';
import { ManualRuns, type ManualTrace } from '../model-check/protocol/manual-run.ts';
import type { NextSteps } from '../steps/next-steps.ts';
import { type InspectServer, readPage, startServer } from '../ui/inspect/server.ts';
import { createHeader } from './observers.ts';
import { watchModules } from './run-after-changes.ts';
import { ignoreProcessEnd, startWorkers } from './worker-pool.ts';

/**
 * The server of `play FILE` and `check --inspect`. It keeps the chosen steps. The user's module runs in a worker process,
 * because Node loads a module only once, and because a chart may never return.
 */

type Subject = { readonly file: string; readonly bounds: ProtocolBounds; readonly command: string };
type Method = 'record' | 'inspect';
type Task = Subject & { readonly method: Method; readonly steps: readonly ProtocolStep[] };

const TASK_LIMIT_MS = 60_000;

let runs: ManualRuns | undefined;

/** Performs a task in the worker. @returns its result, or the text of its error */
export async function performPlayTask({ file, bounds, method, steps }: Task) {
  try {
    runs ??= new ManualRuns(await loadProtocol(file), bounds);
    return runs[method](steps);
  } catch (error) {
    return messageOf(withHint(error));
  }
}

/**
 * Serves the viewer, and follows the changes of the file.
 * @param first the run that the page shows first; by default, the initial state
 * @throws UsageError if the file exports no valid protocol; Error if the port is in use
 */
export async function serveProtocol(
  subject: Subject,
  port: number,
  first?: ManualTrace,
): Promise<InspectServer> {
  const session = new PlaySession(subject);
  const unwatch = watchModules([subject.file], () => session.reload());
  const close = () => {
    unwatch();
    return session.close();
  };
  try {
    await session.begin(first);
    const answer = (query: URLSearchParams) => session.answer(query);
    const server = await startServer({ feed: session, answer, page: () => readPage(true), port });
    return { url: server.url, close: () => server.close().then(close) };
  } catch (error) {
    await close();
    throw error;
  }
}

class PlaySession {
  readonly #subject: Subject;
  readonly #viewers = new Set<ViewerStream>();
  #worker = startWorker();
  /** The steps that an edit has disabled stay here until the next choice, so undoing the edit restores them. */
  #chosen: readonly ProtocolStep[] = [];
  #shown: ManualTrace = { nodes: [], steps: [], records: [] };
  #revision = 0;
  #problems: readonly string[] = [];
  /** Requests and reloads take turns. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(subject: Subject) {
    this.#subject = subject;
  }

  async begin(first: ManualTrace | undefined): Promise<void> {
    const trace = first ?? (await this.#ask('record', []));
    if (typeof trace === 'string') throw new UsageError(trace, 'see docs/first-protocol.md');
    this.#shown = trace;
    this.#chosen = trace.steps;
  }

  attach(viewer: ViewerStream): () => void {
    this.#viewers.add(viewer);
    this.#send(viewer);
    return () => this.#viewers.delete(viewer);
  }

  /**
   * Describes the state after `at` steps. With `take`, it also takes the enabled step of that index, in place of all later
   * ones, unless the run has changed since `revision`.
   */
  answer(query: URLSearchParams): Promise<NextSteps> {
    return this.#enqueue(async () => {
      const before = this.#shown.steps.slice(0, Math.max(0, Number(query.get('at'))));
      const state = await this.#ask('inspect', before);
      if (typeof state === 'string')
        return { at: before.length, enabled: [], properties: [], problems: [state] };
      const { steps, ...next } = state;
      const step = steps[Number(query.get('take') ?? -1)];
      if (step !== undefined && query.get('revision') === String(this.#revision)) {
        this.#chosen = [...before.slice(0, next.at), step];
        await this.#replay();
      }
      return { ...next, problems: [...this.#problems, ...next.problems] };
    });
  }

  reload(): void {
    void this.close();
    this.#worker = startWorker();
    void this.#enqueue(() => this.#replay());
  }

  async close(): Promise<void> {
    await this.#worker.destroy().catch(ignoreProcessEnd);
  }

  async #replay(): Promise<void> {
    const trace = await this.#ask('record', this.#chosen);
    if (typeof trace === 'string') this.#problems = [trace];
    else {
      const { length } = trace.steps;
      const problem = `The replay ends early, because step ${length + 1} of ${this.#chosen.length} is no longer enabled.`;
      this.#problems = length < this.#chosen.length ? [problem] : [];
      this.#shown = trace;
    }
    this.#revision += 1;
    for (const viewer of this.#viewers) this.#send(viewer);
  }

  #send(viewer: ViewerStream): void {
    const { nodes, records } = this.#shown;
    const header = createHeader({
      ran: 'check',
      command: this.#subject.command,
      seed: 0,
      nodes,
      time: 'virtual',
    });
    const lines = [{ ...header, revision: this.#revision }, ...records, { end: true }];
    viewer.write(lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work);
    this.#queue = result;
    return result;
  }

  /** @returns the result, or the text of an error */
  #ask<M extends Method>(method: M, steps: Task['steps']): Promise<ReturnType<ManualRuns[M]> | string> {
    const { file } = this.#subject;
    const worker = this.#worker;
    const signal = AbortSignal.timeout(TASK_LIMIT_MS);
    return worker.run({ ...this.#subject, method, steps }, { name: 'play', signal }).catch((error) => {
      if (!signal.aborted) ignoreProcessEnd(error);
      if (worker !== this.#worker) return this.#ask(method, steps);
      return signal.aborted
        ? `${file} has not returned within ${TASK_LIMIT_MS / 1000} s; look for an endless loop`
        : `the process that runs ${file} has ended; the terminal may show why`;
    });
  }
}

/** If an idle process ends, the pool starts another one for the next task. */
function startWorker() {
  return startWorkers(1).on('error', () => {});
}
