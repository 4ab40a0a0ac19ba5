import { monotonicMs } from '../host/clock.ts';

/** One line on stderr: twice a second in a terminal, and every five seconds in a log. */
export class Progress {
  #nextMs = monotonicMs() + 1000;
  #isShown = false;

  show(line: () => string): void {
    if (monotonicMs() < this.#nextMs) return;
    const { isTTY } = process.stderr;
    this.#nextMs = monotonicMs() + (isTTY ? 500 : 5000);
    this.#isShown = isTTY;
    process.stderr.write(isTTY ? `\r\x1b[K${line()}` : `${line()}\n`);
  }

  end(): void {
    if (this.#isShown) process.stderr.write('\r\x1b[K');
  }
}
