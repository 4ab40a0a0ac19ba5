import { bisect } from '../../../machines/util/bisect.ts';

/** A message of a run. Times are milliseconds since the run began. */
export type LoggedMessage = {
  /** Messages are numbered from 0, in the order in which they were sent. */
  readonly id: number;
  readonly src: string;
  readonly dest: string;
  readonly type: string;
  /** The start of its JSON text, with or without the envelope; empty if the log had no space for it. */
  readonly text: string;
  readonly sentMs: number;
  /** When its first copy arrived, or it was lost; null if it was still on its way at the end. */
  readonly endedMs: number | null;
  /** Why it was lost, such as `partition`; null if it was not. */
  readonly lost: string | null;
};

/** A delivery of a message after its first one. */
export type LoggedDuplicate = { readonly id: number; readonly timeMs: number };

const MAX_LETTERS = 240;
/** The places of a message's fields in its row of numbers. */
const [SRC, DEST, TYPE, SENT, ENDED, LOST, ROW] = [0, 1, 2, 3, 4, 5, 6];

/** Records the messages of a run for its report, in at most about 100 MB. */
export class MessageLog {
  /** The number of all messages, also of those beyond the limit. */
  count = 0;
  readonly #most: number;
  readonly #mostTexts: number;
  #rows = new Float64Array(1024 * ROW);
  readonly #texts: string[] = [];
  /** The id and the time of each duplicate, alternating. */
  readonly #duplicates: number[] = [];
  readonly #words: string[] = [''];
  readonly #places = new Map<string, number>();

  /** The log keeps the first `most` messages, and the text of the first `mostTexts`. */
  constructor(most = 2 ** 20, mostTexts = 200_000) {
    this.#most = most;
    this.#mostTexts = mostTexts;
  }

  /** The number of messages that `at` has. */
  get size(): number {
    return Math.min(this.count, this.#most);
  }

  /** @returns the id of the message */
  sent(src: string, dest: string, type: string, text: string, timeMs: number): number {
    const id = this.count;
    this.count += 1;
    if (id >= this.#most) return id;
    if (id * ROW === this.#rows.length) {
      const larger = new Float64Array(2 * this.#rows.length);
      larger.set(this.#rows);
      this.#rows = larger;
    }
    const rows = this.#rows;
    rows[id * ROW + SRC] = this.#place(src);
    rows[id * ROW + DEST] = this.#place(dest);
    rows[id * ROW + TYPE] = this.#place(type);
    rows[id * ROW + SENT] = timeMs;
    rows[id * ROW + ENDED] = Number.NaN;
    // In V8 a slice keeps its whole string alive. The slice of a concatenation is a copy.
    if (id < this.#mostTexts)
      this.#texts.push(text.length > MAX_LETTERS ? ` ${text.slice(0, MAX_LETTERS)}`.slice(1) : text);
    return id;
  }

  /** Records that a copy of a message has arrived, or why it is lost. Each arrival after the first is a duplicate. */
  ended(id: number, timeMs: number, lost: string | null = null): void {
    const row = id * ROW;
    if (id >= this.#most) return;
    if (!Number.isNaN(this.#rows[row + ENDED]) && this.#rows[row + LOST] === 0) {
      if (lost === null) this.#duplicates.push(id, timeMs);
      return;
    }
    this.#rows[row + ENDED] = timeMs;
    this.#rows[row + LOST] = lost === null ? 0 : this.#place(lost);
  }

  /** The duplicates, in the order of their arrival. */
  *duplicates(): Iterable<LoggedDuplicate> {
    const numbers = this.#duplicates;
    for (let at = 0; at < numbers.length; at += 2) yield { id: numbers[at]!, timeMs: numbers[at + 1]! };
  }

  /** @param id below `size` */
  at(id: number): LoggedMessage {
    const number = (field: number) => this.#rows[id * ROW + field]!;
    const word = (field: number) => this.#words[number(field)]!;
    return {
      id,
      src: word(SRC),
      dest: word(DEST),
      type: word(TYPE),
      text: this.#texts[id] ?? '',
      sentMs: number(SENT),
      endedMs: Number.isNaN(number(ENDED)) ? null : number(ENDED),
      lost: word(LOST) || null,
    };
  }

  /** The id of the first message that was sent at this time or later; `size` if there is none. */
  firstFrom(timeMs: number): number {
    return bisect(0, this.size, (id) => this.#rows[id * ROW + SENT]! < timeMs);
  }

  #place(word: string): number {
    return this.#places.getOrInsertComputed(word, () => this.#words.push(word) - 1);
  }
}
