import { UsageError } from '../../util/usage.ts';

/**
 * Distributes many tasks, numbered from 0, over several workers. The results are returned in the order of the tasks, up
 * to the first one that makes all later tasks unnecessary. So they are the same as with a single worker.
 */

/** A worker performs one task at a time. */
export type Worker<T> = {
  /** Gives the worker a task. The next one may follow only when this one is finished. */
  give(task: T): void;
  /** Ends the worker at once, even during a task. */
  dismiss(): void;
};

/** The callbacks of a worker. None is called before `startWorker` has returned. */
export type WorkerEvents<R> = {
  /** Called once, when the worker is ready for its first task. */
  readonly onReady: () => void;
  /** Called when the worker has finished its task. */
  readonly onFinished: (result: R) => void;
  /** Called with the reason when the worker has ended. If it had a task, that task has failed. */
  readonly onEnd: (how: string) => void;
};

/** How a task ended: with a result, or with the reason why its worker ended before that. */
export type Ending<R> =
  | { readonly index: number; readonly result: R; readonly crash: null }
  | { readonly index: number; readonly result: null; readonly crash: string };

export type Work<T, R> = {
  /** The number of tasks and of workers. */
  readonly tasks: number;
  readonly workers: number;
  /** Must not throw. */
  readonly taskOf: (index: number) => T;
  readonly startWorker: (events: WorkerEvents<R>) => Worker<T>;
  /** Whether all later tasks are unnecessary after this result. They always are after a crash. */
  readonly decides: (result: R) => boolean;
  /** Called with the number of finished tasks, in any order. */
  readonly onProgress: (finished: number) => void;
};

/**
 * A task does not start if it is this far ahead of the first unfinished one. Results wait in memory for their turn, and
 * later seeds depend on what earlier runs have reached. With many tasks there may be many workers.
 */
export function mostAhead(tasks: number): number {
  return Math.min(4096, Math.max(64, Math.floor(tasks / 16)));
}

/**
 * Performs the tasks. All workers end with the generator, also when the caller leaves it early.
 * @throws UsageError if a worker ends before it has got a task, and there are tasks left
 */
export async function* inOrder<T, R>(work: Work<T, R>): AsyncGenerator<Ending<R>, void> {
  const { tasks, workers, taskOf, onProgress } = work;
  const ahead = mostAhead(tasks);
  const members = new Set<Member<T>>();
  /** Results that are not returned yet. */
  const endings = new Map<number, Ending<R>>();
  /** The next task to start, and the one whose result is returned next. */
  let [next, awaited, finished] = [0, 0, 0];
  let failure = null as Error | null;
  /** No task starts any more: a result has made all later ones unnecessary. */
  let isDecided = false;
  let isOver = false;
  let wake = (): void => {};
  const settle = (ending: Ending<R>): void => {
    isDecided ||= decides(work, ending);
    endings.set(ending.index, ending);
    wake();
  };
  const employ = (): void => {
    for (const member of members) {
      if (isDecided || isOver || next >= tasks || next - awaited >= ahead) return;
      if (!member.isReady || member.task !== null) continue;
      member.task = next;
      next += 1;
      member.worker.give(taskOf(member.task));
    }
  };
  const startWorker = (): void => {
    const worker = work.startWorker({
      onReady: () => {
        member.isReady = true;
        employ();
      },
      onFinished: (result) => {
        const index = member.task;
        if (index === null || isOver) return;
        member.task = null;
        finished += 1;
        onProgress(finished);
        settle({ index, result, crash: null });
        employ();
      },
      onEnd: (how) => {
        members.delete(member);
        if (member.task !== null) return settle({ index: member.task, result: null, crash: how });
        // A new process would probably end in the same way.
        if (isDecided || next >= tasks) return;
        const hint = 'try --jobs 1, which needs no worker processes';
        failure = new UsageError(`a worker process ${how} before its first run`, hint);
        wake();
      },
    });
    const member: Member<T> = { worker, isReady: false, task: null };
    members.add(member);
  };
  try {
    for (let i = 0; i < workers; i += 1) startWorker();
    for (; awaited < tasks; awaited += 1) {
      employ();
      while (!endings.has(awaited)) {
        if (failure !== null) throw failure;
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
      const ending = endings.get(awaited) as Ending<R>;
      endings.delete(awaited);
      yield ending;
      if (decides(work, ending)) return;
    }
  } finally {
    isOver = true;
    for (const { worker } of members) worker.dismiss();
  }
}

function decides<T, R>(work: Work<T, R>, { result, crash }: Ending<R>): boolean {
  return crash !== null || work.decides(result);
}

type Member<T> = { readonly worker: Worker<T>; isReady: boolean; task: number | null };
