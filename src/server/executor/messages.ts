import type { Ending, Task } from '../../../machines/durable/executor.machine.ts';
import type { Command, Report } from '../../actors/executor/protocol.ts';
import type { Outline } from './outline.ts';

/**
 * The channels between a node and its executor process. Messages of `protocol.ts` use Node's IPC channel. Two further
 * sockets work while the main thread of the executor is held, or just before it dies.
 */

/** The socket of the watchdog thread; see `watchdog.ts`. */
export const WATCHDOG_FD = 4;
/** The socket to which the main thread writes each `Note` synchronously, as a line of JSON. */
export const NOTES_FD = 5;

/** The executor's only argument, as JSON. */
export type ExecutorSettings = {
  readonly files: readonly string[];
  readonly stepTimeoutMs: number;
  readonly timeoutMs: number;
  /** Whether to write a note whenever another task runs. */
  readonly reportsTasks: boolean;
  /** Whether to list the files of the loaded modules. */
  readonly listsModules: boolean;
};

export type ToExecutor =
  | { readonly type: 'commands'; readonly commands: readonly Command[] }
  /** Opens Node's inspector, for a debugger. */
  | { readonly type: 'inspect'; readonly host: string; readonly port: number }
  | { readonly type: 'finish' };

export type FromExecutor =
  | { readonly type: 'loaded'; readonly outline: Outline; readonly modules: readonly string[] }
  /** The modules cannot be used. These are the fields of a `UsageError`. */
  | { readonly type: 'refused'; readonly message: string; readonly hint: string }
  | { readonly type: 'reports'; readonly reports: readonly Report[] };

export type Note =
  /** The label of the code that runs from now on. */
  | { readonly running: string }
  /** The label of the task that has allocated the most memory. */
  | { readonly allocating: string }
  | { readonly ending: Ending };

/** The label while the event loop waits, or runs this package's own code. */
export const IDLE = '';
/** The label of user code that belongs to no task, such as a timer that a module has set while loading. */
export const MODULE = 'module';

export function formatLabel({ id, actor }: Task): string {
  return `${id} ${actor}`;
}

export function parseLabel(label: string): Ending['suspect'] {
  if (label === IDLE) return null;
  if (label === MODULE) return 'module';
  const space = label.indexOf(' ');
  return { id: Number(label.slice(0, space)), actor: label.slice(space + 1) };
}
