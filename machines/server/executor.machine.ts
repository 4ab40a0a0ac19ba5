import { setup } from 'xstate';
import { chartActions } from '../chart.ts';

/**
 * This chart supervises a node's executor, the child process that runs the user's code. The node restarts an executor
 * that exits or stops responding (Armstrong 2003, Making reliable distributed systems in the presence of software
 * errors, 5.2).
 *
 * The chart counts ticks of the node's timer instead of reading a clock. So a pause of the node itself is not mistaken
 * for a silent executor.
 */

/**
 * A task is one run of the user's code in the executor: a step of an actor, an invocation, or a call such as a schema's
 * validation.
 */
export type ExecutorTask = {
  /**
   * The actor for which the code runs. It is empty for a call that belongs to no actor, such as a schema's validation.
   */
  readonly actor: string;
  /** The id of the step or call; 0 for an invocation. */
  readonly id: number;
};

/** Describes why the executor process has exited, and which of the user's code may be to blame. */
export type ExecutorEnding = {
  /** The cause, worded for an error message about the user's code, such as `it has called process.exit(1)`. */
  readonly reason: string;
  readonly stack?: string | undefined;
  /**
   * The task that was running at the exit. It is `module` for code outside of all tasks, and null if no code was
   * running, or if that is unknown.
   */
  readonly suspect: ExecutorTask | 'module' | null;
  /** Whether the suspect has certainly caused the exit. False for a signal or a full heap, which can hit any code. */
  readonly isCertain: boolean;
  readonly isOutOfMemory?: boolean;
};

export type ExecutorContext = {
  /** A running executor is killed after this many ticks without a heartbeat. */
  readonly maxSilentTicks: number;
  /** The ticks since the latest heartbeat, or since the state was entered. */
  readonly ticks: number;
  /** True once any executor of this node has loaded the user's modules. After that, a failed start is retried. */
  readonly hasLoaded: boolean;
  /** The number of consecutive failed starts, which sets the backoff before the next one. */
  readonly failedStarts: number;
  /**
   * True once an executor has exited without a certain culprit. Later executors then announce each task before they run
   * it, so that the node can tell which one crashes. That costs time, so it is off at first.
   */
  readonly reportsTasks: boolean;
};

export type ExecutorEvent =
  | { readonly type: 'loaded' }
  | { readonly type: 'heartbeat' }
  | { readonly type: 'tick' }
  | { readonly type: 'ended'; readonly ending: ExecutorEnding }
  /** The node no longer owns the actors whose code this executor has run. */
  | { readonly type: 'ownership.ended' }
  | { readonly type: 'stop' };

export type ExecutorEffect =
  | { readonly type: 'spawn'; readonly reportsTasks: boolean }
  /** Send `tick` after this many tick intervals. */
  | { readonly type: 'wait'; readonly ticks: number }
  | { readonly type: 'ping' }
  /** Send the commands that have waited for an executor. */
  | { readonly type: 'resume' }
  /** Ask the executor to stop its invocations and to exit. */
  | { readonly type: 'finish' }
  | { readonly type: 'kill' }
  /**
   * Recover from the executor's exit, which has lost all its running work. Suspend the actor that caused it, if there
   * is one, and start the other work again.
   */
  | { readonly type: 'recover'; readonly ending: ExecutorEnding }
  /** Report that the user's modules cannot be loaded. */
  | { readonly type: 'complain'; readonly ending: ExecutorEnding };

export const TICK_MS = 250;
/** An executor that was asked to exit is killed after this many ticks, which is one second. */
const FINISH_TICKS = 4;
/**
 * A restarted executor is killed if it has not loaded the user's modules after this many ticks, which is one minute.
 * The first start has no limit.
 */
const LOAD_TICKS = 240;
const MAX_BACKOFF_TICKS = 20;

const { update, effects, guard } = chartActions<ExecutorContext, ExecutorEvent, ExecutorEffect>();

export const executorMachine = setup({
  types: {
    context: {} as ExecutorContext,
    events: {} as ExecutorEvent,
    emitted: {} as ExecutorEffect,
    input: {} as { readonly maxSilentTicks: number },
  },
  actions: {
    countTick: update(({ ticks }) => ({ ticks: ticks + 1 })),
    clearTicks: update(() => ({ ticks: 0 })),
    noteLoad: update(() => ({ hasLoaded: true, failedStarts: 0, ticks: 0 })),
    noteFailedStart: update(({ failedStarts }) => ({ failedStarts: failedStarts + 1 })),
    noteEnding: update('ended', ({ reportsTasks }, { ending }) => ({
      reportsTasks: reportsTasks || !ending.isCertain,
      ticks: 0,
    })),
    spawn: effects(({ reportsTasks }) => [{ type: 'spawn', reportsTasks }]),
    wait: effects(() => [{ type: 'wait', ticks: 1 }]),
    backOff: effects(({ failedStarts }) => [
      { type: 'wait', ticks: Math.min(MAX_BACKOFF_TICKS, 2 ** (failedStarts - 1)) },
    ]),
    ping: effects(() => [{ type: 'ping' }]),
    resume: effects(() => [{ type: 'resume' }]),
    finish: effects(() => [{ type: 'finish' }]),
    kill: effects(() => [{ type: 'kill' }]),
    recover: effects('ended', (_context, { ending }) => [{ type: 'recover', ending }]),
    complain: effects('ended', (_context, { ending }) => [{ type: 'complain', ending }]),
  },
  guards: {
    hasLoaded: guard(({ hasLoaded }) => hasLoaded),
    isSilent: guard(({ ticks, maxSilentTicks }) => ticks >= maxSilentTicks),
    isSlowToLoad: guard(({ ticks, hasLoaded }) => hasLoaded && ticks >= LOAD_TICKS),
    isSlowToExit: guard(({ ticks }) => ticks >= FINISH_TICKS),
  },
}).createMachine({
  id: 'executor',
  description: "The process that runs the user's code, supervised by its node.",
  context: ({ input }) => ({
    maxSilentTicks: input.maxSilentTicks,
    ticks: 0,
    hasLoaded: false,
    failedStarts: 0,
    reportsTasks: false,
  }),
  initial: 'starting',
  states: {
    starting: {
      description:
        "A new process is loading the user's modules. Steps are queued, and the node keeps serving other requests.",
      entry: ['spawn', 'wait'],
      on: {
        loaded: { target: 'running', actions: 'noteLoad' },
        tick: [{ guard: 'isSlowToLoad', actions: 'kill' }, { actions: ['countTick', 'wait'] }],
        ended: [
          { guard: 'hasLoaded', target: 'backingOff', actions: ['complain', 'noteFailedStart'] },
          { target: 'stopped', actions: 'complain' },
        ],
        stop: { target: 'stopped', actions: 'kill' },
      },
    },
    backingOff: {
      description: 'The modules failed to load. The node retries with backoff.',
      entry: 'backOff',
      on: { tick: { target: 'starting', actions: 'clearTicks' }, stop: 'stopped' },
    },
    running: {
      description:
        'Runs steps and invocations. A watchdog thread responds to pings, and kills the process if an actor blocks it.',
      entry: ['wait', 'resume'],
      on: {
        heartbeat: { actions: 'clearTicks' },
        tick: [{ guard: 'isSilent', actions: 'kill' }, { actions: ['countTick', 'wait', 'ping'] }],
        ended: { target: 'starting', actions: ['recover', 'noteEnding'] },
        'ownership.ended': 'retiring',
        stop: 'stopping',
      },
    },
    retiring: {
      description:
        'Another node may now own these actors. Restarting the process stops any work that ignores its abort signal.',
      entry: ['clearTicks', 'wait', 'finish'],
      on: {
        tick: [{ guard: 'isSlowToExit', actions: 'kill' }, { actions: ['countTick', 'wait'] }],
        ended: { target: 'starting', actions: 'clearTicks' },
        stop: 'stopping',
      },
    },
    stopping: {
      description: 'The node is shutting down. The process has one second to exit.',
      entry: ['clearTicks', 'wait', 'finish'],
      on: {
        tick: [{ guard: 'isSlowToExit', actions: 'kill' }, { actions: ['countTick', 'wait'] }],
        ended: 'stopped',
      },
    },
    stopped: { description: 'The process has exited and will not be restarted.', type: 'final' },
  },
});
