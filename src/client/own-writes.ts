import {
  type ClockToken,
  formatToken,
  MAX_ISSUED_LENGTH,
  type SignedEvent,
} from '../../machines/session/token.ts';

/** The client remembers the latest write of at least so many keys, and at most twice as many. */
const REMEMBERED_KEYS = 10_000;

/**
 * What a default client knows about its own writes to the conflict store, besides its token. It needs this when no
 * reachable node has all of them: a read then asks only for the writes of its keys, and a write outranks all others.
 */
export class OwnWrites {
  #recent = new Map<string, SignedEvent>();
  #older = new Map<string, SignedEvent>();
  /** For each incarnation of a node, the latest write whose key is forgotten. Any key may depend on these. */
  readonly #forgotten = new Map<string, SignedEvent>();
  #stamp: string | null = null;

  /** The signed form of the highest timestamp of all writes; null in mode `vv`. */
  get stamp(): string | null {
    return this.#stamp;
  }

  /** Records an acknowledged write. */
  add(key: string, event: SignedEvent, stamp: string | null): void {
    if (stamp !== null && (this.#stamp === null || Number.parseFloat(stamp) > Number.parseFloat(this.#stamp)))
      this.#stamp = stamp;
    this.#older.delete(key);
    this.#recent.set(key, event);
    if (this.#recent.size < REMEMBERED_KEYS) return;
    for (const old of this.#older.values()) keepLatest(this.#forgotten, old);
    while (formatToken([...this.#forgotten.values()]).length > MAX_ISSUED_LENGTH)
      this.#forgotten.delete(this.#forgotten.keys().next().value!);
    [this.#older, this.#recent] = [this.#recent, new Map()];
  }

  /** Returns a token that covers the latest write of a key. */
  coverKey(key: string): ClockToken {
    const event = this.#recent.get(key) ?? this.#older.get(key);
    return event === undefined ? [...this.#forgotten.values()] : [event];
  }

  /** Returns a token that covers the latest write of each key with a prefix. It omits the oldest, as a node does. */
  coverPrefix(prefix: string): ClockToken {
    const latest = new Map(this.#forgotten);
    for (const events of [this.#older, this.#recent])
      for (const [key, event] of events) if (key.startsWith(prefix)) keepLatest(latest, event);
    const token = [...latest.values()];
    while (formatToken(token).length > MAX_ISSUED_LENGTH) token.shift();
    return token;
  }
}

function keepLatest(latest: Map<string, SignedEvent>, event: SignedEvent): void {
  const [actor, count] = event;
  if (count > (latest.get(actor)?.[1] ?? 0)) latest.set(actor, event);
}
