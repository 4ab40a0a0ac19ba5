import type { ViewerStream } from '../../../../src/core/trace/feed.ts';
import type { TraceRecord } from '../../../../src/core/trace/format.ts';

/** A viewer for tests. It reads when the test says so, or at once. */
export class TestViewer implements ViewerStream {
  writableLength = 0;
  most = 0;
  readonly #reads: boolean;
  #unread = '';
  #read = '';
  #onDrain: (() => void)[] = [];

  /** @param reads whether it reads all data at once */
  constructor(reads: boolean) {
    this.#reads = reads;
  }

  write(text: string): void {
    this.#unread += text;
    this.writableLength = this.#unread.length;
    this.most = Math.max(this.most, this.writableLength);
    if (this.#reads) this.read();
  }

  once(_event: 'drain', listener: () => void): void {
    this.#onDrain.push(listener);
  }

  /** Reads all buffered data, which empties the buffer. */
  read(): void {
    this.#read += this.#unread;
    this.#unread = '';
    this.writableLength = 0;
    for (const listener of this.#onDrain.splice(0)) listener();
  }

  /** The received lines: the header, records, the state after a gap (`before`), and the end. */
  get lines(): readonly { readonly [field: string]: unknown }[] {
    return this.#read
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => JSON.parse(line));
  }

  get records(): readonly TraceRecord[] {
    return this.lines.filter(({ kind }) => kind !== undefined) as unknown as TraceRecord[];
  }
}
