import type { ExecutorEnding, ExecutorTask } from '../../../../machines/server/index.ts';
import type { CodeVersion } from './code-version.ts';
import type { EncodedCommand, EncodedReport } from './encoding.ts';
import type { Outline } from './outline.ts';
import type { ErrorOrigin } from './ports.ts';

/**
 * The channels between a node and its executor process. Commands and reports use Node's IPC channel. Three extra sockets
 * keep working while the executor's main thread is blocked, or is about to crash.
 */

/** The file descriptor of the socket on which the executor's watchdog thread responds to the node's pings. */
export const WATCHDOG_FD = 4;
/** The file descriptor to which the executor writes each `ExecutorNote` synchronously, so that notes survive a crash. */
export const NOTES_FD = 5;
/**
 * The file descriptor on which the watchdog receives the node's pings. They have a socket of their own, because Node.js
 * drops a socket's unread data when a write fails, and a ping fails once the executor has ended.
 */
export const PINGS_FD = 6;

/** The settings of the executor process. They are passed as JSON in its only command-line argument. */
export type ExecutorSettings = {
  readonly files: readonly string[];
  readonly stepTimeoutMs: number;
  readonly timeoutMs: number;
  /** Whether to tell the node about every task switch, so that it can identify the task behind a sudden crash. */
  readonly reportsTasks: boolean;
  /** Whether the node has an `onError` hook of its own. */
  readonly forwardsErrors: boolean;
};

export type ToExecutor =
  | { readonly type: 'commands'; readonly commands: readonly EncodedCommand[] }
  /** Asks the executor to open the Node.js inspector, so that a debugger can attach. */
  | { readonly type: 'inspect'; readonly host: string; readonly port: number }
  | { readonly type: 'finish' };

export type FromExecutor =
  | { readonly type: 'error'; readonly encoded: string; readonly where: ErrorOrigin }
  | { readonly type: 'loaded'; readonly outline: Outline; readonly version: CodeVersion }
  /** Reports that the user's modules are invalid, with the message and hint of the `UsageError`. */
  | { readonly type: 'refused'; readonly message: string; readonly hint: string }
  | { readonly type: 'reports'; readonly reports: readonly EncodedReport[] }
  /** Reports that the executor has received SIGTERM or SIGINT, and goes on running. */
  | { readonly type: 'signalled' };

export type ExecutorNote =
  /** The label of the task that the executor has just switched to. */
  | { readonly running: string }
  /** The label of the task that has allocated the most memory. */
  | { readonly allocating: string }
  | { readonly ending: ExecutorEnding };

/** The task label while no user code is running. */
export const IDLE = '';
/** The label of user code that belongs to no task, such as a timer that a module has set while loading. */
export const MODULE = 'module';

export function formatLabel({ id, actor }: ExecutorTask): string {
  return `${id} ${actor}`;
}

export function parseLabel(label: string): ExecutorEnding['suspect'] {
  if (label === IDLE) return null;
  if (label === MODULE) return 'module';
  const space = label.indexOf(' ');
  return { id: Number(label.slice(0, space)), actor: label.slice(space + 1) };
}

/** Describes the end of an executor that ran out of memory while `suspect` was running. */
export function describeFullHeap(suspect: ExecutorEnding['suspect']): ExecutorEnding {
  return { reason: 'it has filled the heap', suspect, isCertain: false, isOutOfMemory: true };
}
