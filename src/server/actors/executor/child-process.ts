import { type ChildProcess, fork } from 'node:child_process';
import type { Duplex, Readable } from 'node:stream';
import type { ExecutorEnding } from '../../../../machines/server/index.ts';
import { fromJson } from '../../../../machines/util/index.ts';
import {
  builtModuleFile,
  createLineSplitter,
  sleep,
  yieldToEventLoop,
} from '../../../core/platform/index.ts';
import { NodeCodec } from './encoding.ts';
import type { ExecutorLink, LinkListener } from './executor.ts';
import {
  describeFullHeap,
  type ExecutorNote,
  type ExecutorSettings,
  type FromExecutor,
  IDLE,
  NOTES_FD,
  PINGS_FD,
  parseLabel,
  type ToExecutor,
  WATCHDOG_FD,
} from './messages.ts';
import { SLOW_LINE } from './task-board.ts';
import type { KillReport } from './watchdog.ts';

export type ProcessListener = Omit<LinkListener, 'onLoad'> & {
  onLoad(loaded: Extract<FromExecutor, { type: 'loaded' }>): void;
  /** Called repeatedly while a task has used more than half of its time. */
  onSlow(): void;
  /** Called if the user's modules are invalid. The process then exits, and `onEnd` is called. */
  onRefusal(refusal: Extract<FromExecutor, { type: 'refused' }>): void;
  /** Called for each failed step and each suspension, if `forwardsErrors` is set. */
  onError(error: Extract<FromExecutor, { type: 'error' }>): void;
  /** Called for each line that the user's code prints. */
  onOutput(text: string, stream: 'stdout' | 'stderr'): void;
};

const MAX_LINE_BYTES = 1024 * 1024;
/** Throttles the executor's output: the node logs this many lines, and then stops reading for `restMs`. */
const OUTPUT_THROTTLE = { lines: 200, restMs: 10 } as const;
/** How long to wait for the executor's sockets to close after its exit. A detached subprocess can keep them open. */
const SOCKET_CLOSE_TIMEOUT_MS = 100;
/** The time within which a signal for all processes is assumed to reach the node, too. */
const SIGNAL_MS = 250;

/** The node's handle to one executor child process. It relays messages and output, and reports why it ended. */
export class ExecutorProcess implements ExecutorLink {
  readonly #child: ChildProcess;
  readonly #codec = new NodeCodec();
  #listener: ProcessListener;
  #loaded: FromExecutor | null = null;
  /** The reports that wait after a signal, or null if reports are passed on at once. */
  #held: FromExecutor[] | null = null;
  /** The reason for the process's exit, if it is known from the process, from its watchdog, or from `kill`. */
  #ending: ExecutorEnding | null = null;
  #runningLabel = IDLE;
  #allocatingLabel = IDLE;
  #isOutOfMemory = false;
  #hasEnded = false;

  /** @param waitsToLoad if true, the process imports the user's modules only after `load` or `handOver` */
  constructor(settings: ExecutorSettings, listener: ProcessListener, waitsToLoad = false) {
    this.#listener = listener;
    this.#child = fork(builtModuleFile('executor'), [JSON.stringify(settings)], {
      execArgv: inheritFlags(process.execArgv),
      serialization: 'advanced',
      stdio: [waitsToLoad ? 'pipe' : 'ignore', 'pipe', 'pipe', 'ipc', 'pipe', 'pipe', 'pipe'],
      // Use a separate process group: the executor then misses Ctrl-C, and one signal kills all its subprocesses.
      detached: process.platform !== 'win32',
    });
    this.#child.on('message', (message: FromExecutor) => this.#receive(message));
    this.#child.on('error', ({ message }) =>
      this.#child.pid === undefined ? this.#end(message) : undefined,
    );
    this.#child.once('exit', (code, signal) => {
      const end = () =>
        this.#end(signal === null ? `it has exited with ${code}` : `it was ended by ${signal}`);
      this.#killGroup();
      this.#child.once('close', end);
      void sleep(SOCKET_CLOSE_TIMEOUT_MS).then(yieldToEventLoop).then(end);
    });
    // `stdio` is missing if the spawn has failed because the system ran out of file descriptors.
    if (this.#child.stdio === undefined) return;
    this.#forwardOutput('stdout');
    this.#forwardOutput('stderr');
    readLines(this.#socket(WATCHDOG_FD), (lines) => this.#readWatchdogLines(lines));
    readLines(this.#socket(NOTES_FD), (lines) => this.#readNotes(lines));
    // A ping fails if the process has exited. The `exit` event already reports that.
    this.#socket(PINGS_FD).on('error', () => {});
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  load(): void {
    this.#child.stdin?.destroy();
  }

  /** Replaces the listener. The new one also learns if the modules have loaded already. */
  handOver(listener: ProcessListener): void {
    this.#listener = listener;
    this.load();
    const loaded = this.#loaded;
    if (loaded !== null) queueMicrotask(() => this.#receive(loaded));
  }

  send(commands: Parameters<ExecutorLink['send']>[0]): void {
    this.post({ type: 'commands', commands: commands.map((command) => this.#codec.encode(command)) });
  }

  post(message: ToExecutor): void {
    if (this.#child.connected) this.#child.send(message);
  }

  ping(): void {
    this.#socket(PINGS_FD).write('\n');
  }

  finish(): void {
    this.post({ type: 'finish' });
  }

  kill(): void {
    this.#ending ??= { reason: 'it has not responded in time', suspect: null, isCertain: false };
    this.#killGroup();
  }

  #killGroup(): void {
    const { pid } = this.#child;
    try {
      if (pid !== undefined && !this.#hasEnded)
        process.kill(process.platform === 'win32' ? pid : -pid, 'SIGKILL');
    } catch {
      // The process group has already exited.
    }
  }

  #socket(fd: number): Duplex {
    return (this.#child.stdio as readonly unknown[])[fd] as Duplex;
  }

  #receive(message: FromExecutor): void {
    if (this.#hasEnded) return;
    if (message.type === 'signalled') this.#holdReports();
    else if (message.type === 'reports' && this.#held !== null) this.#held.push(message);
    else if (message.type === 'reports')
      this.#listener.onReports(message.reports.map((report) => this.#codec.decode(report)));
    else if (message.type === 'loaded') {
      this.#loaded = message;
      this.#listener.onLoad(message);
    } else if (message.type === 'error') this.#listener.onError(message);
    else if (message.type === 'refused') {
      this.#ending = { reason: `${message.message}; ${message.hint}`, suspect: null, isCertain: true };
      this.#listener.onRefusal(message);
    }
  }

  /**
   * A signal also ends the programs that promises have started, and the node must begin its shutdown before it hears of
   * those failures. The wait is on the node's own event loop, because a stalled node sees its signal late.
   */
  #holdReports(): void {
    if (this.#held !== null) return;
    const held: FromExecutor[] = [];
    this.#held = held;
    void sleep(SIGNAL_MS)
      .then(yieldToEventLoop)
      .then(() => {
        this.#held = null;
        for (const message of held) this.#receive(message);
      });
  }

  #readWatchdogLines(lines: readonly string[]): void {
    for (const { reason, stack, label, isHeapFull } of parseLines<KillReport>(lines)) {
      // If the blocking code belongs to no task, blame the user's modules rather than an actor.
      const suspect = label === null ? null : (parseLabel(label) ?? 'module');
      if (isHeapFull) this.#ending ??= describeFullHeap(suspect);
      this.#ending ??= { reason, stack, suspect, isCertain: true };
    }
    if (this.#hasEnded) return;
    this.#listener.onHeartbeat();
    if (lines.includes(SLOW_LINE)) this.#listener.onSlow();
  }

  #readNotes(lines: readonly string[]): void {
    for (const note of parseLines<ExecutorNote>(lines)) {
      if ('running' in note) this.#runningLabel = note.running;
      else if ('allocating' in note) this.#allocatingLabel = note.allocating;
      else if ('ending' in note) this.#ending ??= note.ending;
    }
  }

  #forwardOutput(name: 'stdout' | 'stderr'): void {
    const stream = this.#child[name]!;
    const print = (lines: readonly string[]) => {
      for (const text of lines) this.#listener.onOutput(text, name);
    };
    const printSlowly = (lines: string[]) => {
      print(lines.splice(0, this.#child.connected ? OUTPUT_THROTTLE.lines : lines.length));
      if (lines.length === 0) return void stream.resume();
      stream.pause();
      void sleep(OUTPUT_THROTTLE.restMs).then(() => printSlowly(lines));
    };
    const onLines = (lines: string[]) => {
      this.#isOutOfMemory ||= lines.some((text) => /^FATAL ERROR: .*out of memory/.test(text));
      printSlowly(lines);
    };
    readLines(stream, onLines, (text) =>
      this.#listener.onOutput(`${name} of the executor: ${text}`, 'stderr'),
    );
  }

  #end(reason: string): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#listener.onEnd(this.#ending ?? this.#explainExit(reason));
  }

  /** Guesses the cause of an unannounced exit: the task that was running or, if memory ran out, the top allocator. */
  #explainExit(reason: string): ExecutorEnding {
    const isLeak = this.#allocatingLabel !== IDLE && (this.#isOutOfMemory || this.#runningLabel === IDLE);
    const suspect = parseLabel(isLeak ? this.#allocatingLabel : this.#runningLabel);
    return this.#isOutOfMemory ? describeFullHeap(suspect) : { reason, suspect, isCertain: false };
  }
}

/** Parses lines of JSON objects. Other lines are skipped, because user code can write to the same file descriptor. */
function parseLines<T extends object>(lines: readonly string[]): readonly T[] {
  return lines.flatMap((line) => {
    try {
      return line.startsWith('{') ? [fromJson(line) as T] : [];
    } catch {
      return [];
    }
  });
}

/** Passes a stream's lines to `onLines`. `warn` is called for each line that is too long or is not text. */
function readLines(stream: Readable, onLines: (lines: string[]) => void, warn = (_text: string) => {}): void {
  const splitter = createLineSplitter({ limitBytes: MAX_LINE_BYTES, warn });
  stream.on('data', (chunk) => onLines(splitter.push(chunk).map(({ text }) => text)));
  stream.on('end', () => onLines(splitter.end().map(({ text }) => text)));
  // Ignore errors that the exit of the process causes. The `exit` event already reports that.
  stream.on('error', () => {});
}

/** Returns the Node.js flags to pass on to the executor: all except those for eval, debugging, watching and tests. */
export function inheritFlags(flags: readonly string[]): string[] {
  const inherited: string[] = [];
  let isSkipping = false;
  for (const flag of flags) {
    if (flag.startsWith('-'))
      isSkipping = /^(?:-[ep]+$|--(?:eval|print|input-type|inspect|debug|watch|test))/.test(flag);
    if (!isSkipping) inherited.push(flag);
  }
  return inherited;
}
