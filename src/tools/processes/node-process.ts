import { type ChildProcess, spawn } from 'node:child_process';
import { appendFileSync, closeSync, openSync, readFileSync } from 'node:fs';
import { PassThrough, Readable } from 'node:stream';
import { pause, pollUntil, sleep } from '../../core/platform/clock.ts';
import { createLineWriter, type LineWriter } from '../../core/platform/line-writer.ts';
import { createLineSplitter } from '../../core/platform/lines.ts';
import { type Program, whyNotStarted } from './program.ts';

/** One process of the cluster: its input, its output, and how it ended. */

export type NodeEvents = {
  /** Called for each line of stdout, without its line end. */
  readonly onLine: (line: string) => void;
  /** Called with one sentence if output is not a line of UTF-8 within the limit. */
  readonly onBadOutput: (problem: string) => void;
  /** Called with the reason if the process ends by itself, or cannot be started. */
  readonly onExit: (how: string) => void;
  /** Called for each line of stderr, which also goes into the log file. */
  readonly onStderrLine?: ((line: string) => void) | undefined;
  /** Called for each line of the trace that the process writes to file descriptor 3; if absent, that is not open. */
  readonly onTraceLine?: ((line: string) => void) | undefined;
};

/** The file descriptor for the trace of a node. */
export const TRACE_FD = 3;
const LINE_LIMIT_BYTES = 16 * 1024 * 1024;
/** If more than this waits for a process that does not read, messages of its peers to it are lost. */
const OUTBOX_LIMIT = 64 * 1024 * 1024;
const STOP_TIMEOUT_MS = 1000;
const DRAIN_TIMEOUT_MS = 500;
/** How long a process may take to handle its remaining input before a crash. */
const FINISH_TIMEOUT_MS = 30_000;
const TAIL_CHARACTERS = 2000;
const NEWLINE = 0x0a;

export class NodeProcess {
  readonly id: string;
  readonly logFile: string;
  readonly #child: ChildProcess;
  /** Resolves when the process has ended, for any reason. */
  readonly ended: Promise<void>;
  /** Resolves when the process has ended and all of its output has been read. */
  readonly #drained: Promise<void>;
  /** Whether it has written anything to stdout. */
  hasOutput = false;
  /** Whether its output so far ends without a line break. */
  isWithinLine = false;
  /** Whether a fault has killed the process, so that its end is not a failure of the node. */
  isKilledByFault = false;
  #running = true;
  #stopping = false;
  readonly #outbox: LineWriter;

  /** Starts the program; its stderr goes into `logFile`. */
  constructor(id: string, program: Program, logFile: string, events: NodeEvents) {
    this.id = id;
    this.logFile = logFile;
    const log = openSync(logFile, 'a');
    // A separate process group, so that Ctrl-C reaches only this process, which then stops the nodes in order.
    const { onStderrLine } = events;
    const stderr = onStderrLine === undefined ? log : 'pipe';
    this.#child = spawn(program.file, program.args, {
      stdio: events.onTraceLine === undefined ? ['pipe', 'pipe', stderr] : ['pipe', 'pipe', stderr, 'pipe'],
      env: { ...process.env, ...program.variables },
      detached: true,
      windowsHide: true,
    });
    closeSync(log);
    this.#child.stderr?.on('data', (chunk: Uint8Array) => appendFileSync(logFile, chunk));
    readLines(this.#child.stderr, onStderrLine, () => {});
    this.ended = new Promise((resolve) => {
      const end = (how: string, expected: boolean): void => {
        if (!this.#running) return;
        this.#running = false;
        this.#outbox.stop();
        if (!expected) events.onExit(how);
        resolve();
      };
      this.#child.once('exit', (code, signal) =>
        end(
          signal === null ? `exited with status ${code}` : `was killed by ${signal}`,
          // If the process ended by itself before the kill, it has crashed nonetheless.
          this.#stopping || (this.isKilledByFault && (signal === 'SIGKILL' || stdin.writableEnded)),
        ),
      );
      this.#child.once('error', (error) =>
        end(`could not be started: ${whyNotStarted(program.file, error)}`, this.#stopping),
      );
    });
    this.#drained = new Promise((resolve) => this.#child.once('close', () => resolve()));
    // Without a free file descriptor, the process has no pipes, and reports an error.
    const stdin = this.#child.stdin ?? new PassThrough();
    this.#outbox = createLineWriter(stdin);
    // The pipe breaks when its process ends, which is handled above.
    stdin.on('drain', this.#outbox.flush).on('error', () => {});
    const { stdout } = this.#child;
    stdout?.on('data', (chunk: Uint8Array) => {
      this.hasOutput = true;
      this.isWithinLine = chunk.at(-1) !== NEWLINE;
    });
    const unlessStopping = (take: (text: string) => void) => (text: string) => this.#stopping || take(text);
    readLines(stdout, unlessStopping(events.onLine), unlessStopping(events.onBadOutput));
    readLines(this.#child.stdio?.[TRACE_FD], events.onTraceLine, events.onBadOutput);
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Whether the process runs, also while it is paused, and no fault is killing it. */
  get running(): boolean {
    return this.#running && !this.isKilledByFault;
  }

  /** Whether the outbox is above its limit, so that further messages must be dropped. */
  get isOutboxFull(): boolean {
    return this.#outbox.length > OUTBOX_LIMIT;
  }

  /** Queues a line. All lines of one turn of the event loop are written at once. */
  send(line: string): void {
    this.#outbox.write(line);
  }

  /** The end of what the process wrote to stderr. */
  stderrTail(): string {
    return readFileSync(this.logFile, 'utf8').slice(-TAIL_CHARACTERS).trim();
  }

  /** Closes the stdin of the process and waits until it ends; kills it after a deadline. */
  async stop(): Promise<void> {
    this.#stopping = true;
    this.#outbox.stop();
    if (!this.#running) return;
    // A paused process would not notice the end of its input.
    this.resume();
    this.#child.stdin?.end();
    const timeout = setTimeout(() => this.kill(), STOP_TIMEOUT_MS);
    await this.ended;
    clearTimeout(timeout);
  }

  /** Kills the process; its remaining output is ignored. */
  kill(): void {
    this.#stopping = true;
    this.#child.kill('SIGKILL');
  }

  /**
   * Kills the process as a fault (kill -9). All output from before is still read: it may contain a reply to a client,
   * and the restarted node must remember that operation.
   * Resolves when the process is gone, and its files are free.
   * @param finishesInput whether it first handles all that it was sent, so that the crash loses none of those messages
   */
  async crash(finishesInput = false): Promise<void> {
    if (finishesInput) this.resume();
    this.isKilledByFault = true;
    if (finishesInput) {
      await pollUntil(() => this.#outbox.length === 0, FINISH_TIMEOUT_MS);
      this.#child.stdin?.end();
      await Promise.race([this.ended, pause(FINISH_TIMEOUT_MS)]);
    }
    this.#outbox.stop();
    this.#child.kill('SIGKILL');
    await this.ended;
    // A child of the process may have inherited its pipes, and hold them open forever.
    const timeout = sleep(DRAIN_TIMEOUT_MS);
    await Promise.race([this.#drained, timeout]);
  }

  /** Pauses the process (SIGSTOP): it reads and writes nothing, while its clocks go on. */
  pause(): void {
    if (this.running) this.#child.kill('SIGSTOP');
  }

  /** Resumes the process (SIGCONT). */
  resume(): void {
    if (this.running) this.#child.kill('SIGCONT');
  }
}

/** Calls `onLine` for each line of a pipe, if both exist. */
function readLines(
  pipe: unknown,
  onLine: ((line: string) => void) | undefined,
  warn: (problem: string) => void,
): void {
  if (onLine === undefined || !(pipe instanceof Readable)) return;
  // Maelstrom does not accept a byte order mark from a node.
  const splitter = createLineSplitter({ limitBytes: LINE_LIMIT_BYTES, warn, keepsMark: true });
  pipe.on('error', () => {});
  pipe.on('data', (chunk: Uint8Array) => {
    for (const { text } of splitter.push(chunk)) onLine(text);
  });
}
