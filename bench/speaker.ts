import { readFileSync } from 'node:fs';
import { NodeProcess } from '../src/testing/processes/node-process.ts';
import type { Program } from '../src/testing/processes/program.ts';
import { cpuMsOf } from './cpu.ts';

/** So many requests are open at a time. */
const WINDOW = 4096;

/** A node in a process of its own, without a router: requests go straight to its stdin. */
export class Speaker {
  readonly #process: NodeProcess;
  #answered = 0;
  #lastLine = '';
  #nextMsgId = 1;
  #wake: () => void = () => {};
  #failure: string | null = null;

  constructor(program: Program, logFile: string) {
    const fail = (problem: string) => {
      this.#failure = problem;
      this.#wake();
    };
    this.#process = new NodeProcess('n1', program, logFile, {
      onLine: (line) => {
        if (line.includes('"type":"error"')) fail(`it answered ${line}`);
        this.#answered += 1;
        this.#lastLine = line;
        this.#wake();
      },
      onBadOutput: fail,
      onExit: (how) => fail(`${how}: ${this.#process.stderrTail()}`),
    });
  }

  /** The CPU time that it has used, in milliseconds; null where /proc is missing. */
  cpuMs(): number | null {
    const { pid } = this.#process;
    return pid === undefined ? null : cpuMsOf([pid]);
  }

  /** Sends so many requests, a window of them at a time. @returns the last answer, when all are answered */
  async ask(count: number, bodyOf: (number: number) => object): Promise<string> {
    const from = this.#answered;
    let sent = from;
    while (this.#answered < from + count) {
      while (sent < from + count && sent < this.#answered + WINDOW) {
        const body = { ...bodyOf(sent - from), msg_id: this.#nextMsgId };
        this.#nextMsgId += 1;
        sent += 1;
        this.#process.send(JSON.stringify({ src: 'c1', dest: 'n1', body }));
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      if (this.#failure !== null) throw new Error(`the node failed: ${this.#failure}`);
    }
    return this.#lastLine;
  }

  /** The most resident memory so far, and the resident memory now, in MB; null where /proc is missing. */
  memory(): { readonly peakMb: number | null; readonly residentMb: number | null } {
    try {
      const status = readFileSync(`/proc/${this.#process.pid}/status`, 'utf8');
      const megabytes = (field: string): number =>
        Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1]) / 1024;
      return { peakMb: megabytes('VmHWM'), residentMb: megabytes('VmRSS') };
    } catch {
      return { peakMb: null, residentMb: null };
    }
  }

  /** The power goes: nothing is finished, nothing is written. */
  async kill(): Promise<void> {
    this.#process.kill();
    await this.#process.ended;
  }
}
