import { type ChildProcess, fork } from 'node:child_process';
import type { Duplex, Readable } from 'node:stream';
import type { Ending } from '../../../machines/durable/executor.machine.ts';
import type { Link, LinkListener } from '../../actors/executor/executor.ts';
import type { LastWords } from '../../actors/executor/watchdog.ts';
import { sleep, yieldToEventLoop } from '../../host/clock.ts';
import { createLineSplitter } from '../../host/lines.ts';
import { builtModuleFile } from '../../host/package.ts';
import {
  type ExecutorSettings,
  type FromExecutor,
  IDLE,
  NOTES_FD,
  type Note,
  parseLabel,
  type ToExecutor,
  WATCHDOG_FD,
} from './messages.ts';

export type ProcessListener = Omit<LinkListener, 'onLoad'> & {
  onLoad(loaded: Extract<FromExecutor, { type: 'loaded' }>): void;
  /** The modules cannot be used. `onEnd` follows. */
  onRefusal(refusal: Extract<FromExecutor, { type: 'refused' }>): void;
  /** Called for each line that the user's code prints. */
  onOutput(text: string, stream: 'stdout' | 'stderr'): void;
};

const MAX_LINE_BYTES = 1024 * 1024;
/** The node reads this many lines of output in one go. Then it rests for as long, and the executor must wait. */
const OUTPUT = { lines: 200, restMs: 10 } as const;
/** A program that the executor has started in another process group can keep the sockets open. */
const CLOSE_MS = 100;

/** One executor process, as its node sees it. */
export class ExecutorProcess implements Link {
  readonly #child: ChildProcess;
  readonly #listener: ProcessListener;
  /** What the process, or its watchdog, has said about its end. */
  #ending: Ending | null = null;
  #running = IDLE;
  #allocating = IDLE;
  #isOutOfMemory = false;
  #hasEnded = false;

  constructor(settings: ExecutorSettings, listener: ProcessListener) {
    this.#listener = listener;
    this.#child = fork(builtModuleFile('executor'), [JSON.stringify(settings)], {
      execArgv: inheritFlags(process.execArgv),
      serialization: 'advanced',
      stdio: ['ignore', 'pipe', 'pipe', 'ipc', 'pipe', 'pipe'],
      // With its own process group, it does not get the terminal's Ctrl-C, and one signal ends all its programs.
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
      void sleep(CLOSE_MS).then(yieldToEventLoop).then(end);
    });
    // The sockets are missing if the system has run out of file descriptors.
    if (this.#child.stdio === undefined) return;
    this.#forwardOutput('stdout');
    this.#forwardOutput('stderr');
    readLines(this.#socket(WATCHDOG_FD), (lines) => this.#hearWatchdog(lines));
    readLines(this.#socket(NOTES_FD), (lines) => this.#takeNotes(lines));
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  send(commands: Parameters<Link['send']>[0]): void {
    this.post({ type: 'commands', commands });
  }

  post(message: ToExecutor): void {
    if (this.#child.connected) this.#child.send(message);
  }

  ping(): void {
    this.#socket(WATCHDOG_FD).write('\n');
  }

  finish(): void {
    this.post({ type: 'finish' });
  }

  kill(): void {
    this.#ending ??= { reason: 'it has not answered in time', suspect: null, isCertain: false };
    this.#killGroup();
  }

  #killGroup(): void {
    const { pid } = this.#child;
    try {
      if (pid !== undefined && !this.#hasEnded)
        process.kill(process.platform === 'win32' ? pid : -pid, 'SIGKILL');
    } catch {
      // All its processes have ended already.
    }
  }

  #socket(fd: number): Duplex {
    return (this.#child.stdio as readonly unknown[])[fd] as Duplex;
  }

  #receive(message: FromExecutor): void {
    if (this.#hasEnded) return;
    if (message.type === 'reports') this.#listener.onReports(message.reports);
    else if (message.type === 'loaded') this.#listener.onLoad(message);
    else if (message.type === 'refused') {
      this.#ending = { reason: `${message.message}; ${message.hint}`, suspect: null, isCertain: true };
      this.#listener.onRefusal(message);
    }
  }

  #hearWatchdog(lines: readonly string[]): void {
    for (const { reason, stack, label } of parseLines<LastWords>(lines)) {
      // Code that holds the thread outside of all callbacks belongs to no task.
      const suspect = label === null ? null : (parseLabel(label) ?? 'module');
      this.#ending ??= { reason, stack, suspect, isCertain: true };
    }
    if (!this.#hasEnded) this.#listener.onHeartbeat();
  }

  #takeNotes(lines: readonly string[]): void {
    for (const note of parseLines<Note>(lines)) {
      if ('running' in note) this.#running = note.running;
      else if ('allocating' in note) this.#allocating = note.allocating;
      else if ('ending' in note) this.#ending ??= note.ending;
    }
  }

  #forwardOutput(name: 'stdout' | 'stderr'): void {
    const stream = this.#child[name] as Readable;
    const print = (lines: readonly string[]) => {
      for (const text of lines) this.#listener.onOutput(text, name);
    };
    const printSlowly = (lines: string[]) => {
      print(lines.splice(0, this.#child.connected ? OUTPUT.lines : lines.length));
      if (lines.length === 0) return void stream.resume();
      stream.pause();
      void sleep(OUTPUT.restMs).then(() => printSlowly(lines));
    };
    const take = (lines: string[]) => {
      this.#isOutOfMemory ||= lines.some((text) => /^FATAL ERROR: .*out of memory/.test(text));
      printSlowly(lines);
    };
    readLines(stream, take, (text) => this.#listener.onOutput(`${name} of the executor: ${text}`, 'stderr'));
  }

  #end(reason: string): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#listener.onEnd(this.#ending ?? this.#explainDeath(reason));
  }

  /** Names the suspect of an end that had no warning. The system kills an idle process, too, when memory runs out. */
  #explainDeath(reason: string): Ending {
    const isLeak = this.#allocating !== IDLE && (this.#isOutOfMemory || this.#running === IDLE);
    return {
      reason: this.#isOutOfMemory ? 'it has filled the heap' : reason,
      suspect: parseLabel(isLeak ? this.#allocating : this.#running),
      isCertain: false,
    };
  }
}

/** Skips all lines but JSON objects, because the user's code can write to a wrong file descriptor. */
function parseLines<T extends object>(lines: readonly string[]): readonly T[] {
  return lines.flatMap((line) => {
    try {
      return line.startsWith('{') ? [JSON.parse(line) as T] : [];
    } catch {
      return [];
    }
  });
}

/** @param warn called for each line that is too long, or is no text */
function readLines(stream: Readable, take: (lines: string[]) => void, warn = (_text: string) => {}): void {
  const splitter = createLineSplitter({ limitBytes: MAX_LINE_BYTES, warn });
  stream.on('data', (chunk) => take(splitter.push(chunk).map(({ text }) => text)));
  stream.on('end', () => take(splitter.end().map(({ text }) => text)));
  // A write to a process that has ended fails. Its exit is reported anyway.
  stream.on('error', () => {});
}

/** Returns the flags of this process that suit the executor, too: all but those that choose a program or open a port. */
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
