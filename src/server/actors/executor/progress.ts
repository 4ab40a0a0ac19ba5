import type { AnyEventObject } from 'xstate';
import type { JsonText } from '../../../../machines/util/index.ts';
import { richText } from '../../../client/wire/rich-json.ts';
import { type Codec, describeError, isLongerThan } from '../model/values.ts';

/**
 * The rate limit for the events that the invocations of one actor emit. Each event is sent to every node, so a loop
 * must not flood them.
 */
const PROGRESS_LIMIT = { windowMs: 1000, events: 10_000, characters: 1024 * 1024 } as const;

/** Encodes the events that the invocations of one actor emit, and limits their rate. */
export class ProgressEncoder {
  readonly #codec: Codec;
  readonly #onProblem: (problem: string) => void;
  #window = { endMs: Number.NEGATIVE_INFINITY, events: 0, characters: 0, hasDropped: false };

  constructor(codec: Codec, onProblem: (problem: string) => void) {
    this.#codec = codec;
    this.#onProblem = onProblem;
  }

  /** Returns the JSON of an event, or null if the event is dropped. */
  encode(event: AnyEventObject, nowMs: number): JsonText | null {
    if (nowMs >= this.#window.endMs)
      this.#window = { endMs: nowMs + PROGRESS_LIMIT.windowMs, events: 0, characters: 0, hasDropped: false };
    const window = this.#window;
    window.events += 1;
    if (window.events > PROGRESS_LIMIT.events)
      return this.#drop(`at most ${PROGRESS_LIMIT.events} per second are allowed`);
    if (typeof event.type !== 'string') return this.#drop('each needs a type');
    try {
      const text = isLongerThan(event, PROGRESS_LIMIT.characters)
        ? null
        : richText(this.#codec.cleanErrors(event));
      if (text === null || window.characters + text.length > PROGRESS_LIMIT.characters)
        return this.#drop(`at most ${PROGRESS_LIMIT.characters} characters per second are allowed`);
      window.characters += text.length;
      return text;
    } catch (error) {
      return this.#drop(describeError(error));
    }
  }

  #drop(reason: string): null {
    if (!this.#window.hasDropped) this.#onProblem(`drops progress events of its invocations: ${reason}`);
    this.#window.hasDropped = true;
    return null;
  }
}
