import type { Json } from '../../../machines/util/json.ts';
import { messageOf } from '../../core/util/format.ts';
import { encode } from '../../core/wire/codec.ts';
import { Digest, type DigestWords } from '../search/digest.ts';

const KEPT_LINES = 400;

export type NetworkBody = { readonly [name: string]: Json };

/** The fields of a message in flight that the trace records. */
export type TracedMessage = {
  readonly src: string;
  readonly dest: string;
  readonly words: DigestWords;
  readonly text: string;
};

/** A message that is sent as a line. */
export function lineOf(src: string, dest: string, body: NetworkBody): TracedMessage {
  const text = encode(src, dest, body);
  const digest = new Digest();
  digest.text(text);
  return { src, dest, words: digest.words, text };
}

/** A message that can be passed as an object. */
export class Packet implements TracedMessage {
  readonly src: string;
  readonly dest: string;
  readonly body: NetworkBody;
  readonly words: DigestWords;

  /** @throws TypeError if the body is not JSON */
  constructor(src: string, dest: string, body: NetworkBody) {
    this.src = src;
    this.dest = dest;
    this.body = body;
    this.words = wordsOf(src, dest, body);
  }

  /** @throws Error if the body was changed after it was sent: a line would still have the old one */
  checkUnchanged(): void {
    const { a, b } = wordsOf(this.src, this.dest, this.body);
    if (a === this.words.a && b === this.words.b) return;
    throw new Error(`a message was changed after it was sent: it is now ${this.text}`);
  }

  /** The message as a line. */
  get text(): string {
    const { src, dest, body } = this;
    const { from, ...sent } = body;
    return encode(src, dest, from === src ? sent : body);
  }
}

function wordsOf(src: string, dest: string, body: NetworkBody): DigestWords {
  const digest = new Digest();
  try {
    digest.text(src);
    digest.text(dest);
    for (const name in body) {
      // The receiver adds the field `from` to the message. A second copy of the message arrives with that field, too.
      if (name === 'from' && body.from === src) continue;
      digest.text(name);
      digest.json(body[name]);
    }
  } catch (error) {
    const reason = messageOf(error);
    throw new TypeError(`${src} sends ${dest} a message ${String(body.type)} in which ${reason}`);
  }
  return digest.words;
}

/** A line of the trace. Most are never read, so they become text only on demand. */
type Kept =
  | string
  | { readonly nowMs: number; readonly node: string; readonly actor: string; readonly type: string }
  | { readonly nowMs: number; readonly carried: TracedMessage; readonly isCut: boolean };

/**
 * The trace of a run, line by line. A digest of all lines shows whether two runs were the same. The last lines are
 * kept for `--tail`.
 */
export class Trace {
  readonly #kept: Kept[] = [];
  #count = 0;
  readonly #digest = new Digest();

  add(line: string): void {
    this.#digest.text(line);
    this.#put(line);
  }

  /** Adds a step of a chart. */
  step(nowMs: number, node: string, actor: string, type: string): void {
    const digest = this.#digest;
    digest.number(nowMs);
    digest.text(node);
    digest.text(actor);
    digest.text(type);
    this.#put({ nowMs, node, actor, type });
  }

  /** Adds a message that has arrived, or was lost to a cut link. */
  message(nowMs: number, carried: TracedMessage, isCut: boolean): void {
    const digest = this.#digest;
    digest.number(nowMs);
    digest.word(carried.words.a);
    digest.word(carried.words.b);
    digest.word(isCut ? 1 : 0);
    this.#put({ nowMs, carried, isCut });
  }

  #put(kept: Kept): void {
    this.#kept[this.#count % KEPT_LINES] = kept;
    this.#count += 1;
  }

  /** The latest lines, oldest first. */
  get tail(): readonly string[] {
    const first = Math.max(0, this.#count - KEPT_LINES);
    return Array.from({ length: this.#count - first }, (_, i) =>
      written(this.#kept[(first + i) % KEPT_LINES]!),
    );
  }

  /** 16 hexadecimal digits. */
  get hash(): string {
    return this.#digest.hex;
  }
}

function written(kept: Kept): string {
  if (typeof kept === 'string') return kept;
  const moment = kept.nowMs.toFixed(3);
  if ('node' in kept) return `${moment} ${kept.node} ${kept.actor} ${kept.type}`;
  const { carried, isCut } = kept;
  return `${moment} ${carried.src} ${isCut ? '-|' : '->'} ${carried.dest} ${carried.text}`;
}
