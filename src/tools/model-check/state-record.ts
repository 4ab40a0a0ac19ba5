const MESSAGE_COUNT_BITS = 12;
/** The most messages that a record can hold. */
export const MAX_MESSAGES = (1 << MESSAGE_COUNT_BITS) - 1;

/**
 * A view of one state of a search, which is stored as consecutive integers in a larger block:
 *
 * | integers        | content                                                                     |
 * | --------------- | --------------------------------------------------------------------------- |
 * | 1               | the number of messages in 12 bits, then the symmetry with the least fingerprint |
 * | one per actor   | the id of the actor's state                                                 |
 * | 1               | the id of the shared state                                                  |
 * | one per message | the id of a message in flight                                               |
 *
 * A search moves a few views from record to record, so that it allocates nothing for a state.
 */
export class StateRecord {
  readonly actorCount: number;
  /** Lowering it drops the last messages. */
  messageCount = 0;
  #block: Int32Array = new Int32Array(0);
  #headerOffset = 0;
  #messagesOffset = 0;

  constructor(actorCount: number) {
    this.actorCount = actorCount;
  }

  /** Moves the view to a record that `finish` has completed. */
  open(block: Int32Array, offset = 0): this {
    this.begin(block, offset);
    this.messageCount = block[offset]! & MAX_MESSAGES;
    return this;
  }

  /** Moves the view to free space, where it writes a record that has no messages yet. */
  begin(block: Int32Array, offset: number): void {
    this.#block = block;
    this.#headerOffset = offset;
    this.#messagesOffset = offset + this.lengthWith(0);
    this.messageCount = 0;
  }

  /** Completes a record by writing its header. */
  finish(symmetry: number): void {
    this.#block[this.#headerOffset] = this.messageCount | (symmetry << MESSAGE_COUNT_BITS);
  }

  /** The number of integers in a record with this many messages. */
  lengthWith(messageCount: number): number {
    return 1 + this.actorCount + 1 + messageCount;
  }

  get length(): number {
    return this.lengthWith(this.messageCount);
  }

  /** The index of the symmetry that gives the least fingerprint. */
  get symmetry(): number {
    return this.#block[this.#headerOffset]! >>> MESSAGE_COUNT_BITS;
  }

  get sharedState(): number {
    return this.#block[this.#messagesOffset - 1]!;
  }

  set sharedState(id: number) {
    this.#block[this.#messagesOffset - 1] = id;
  }

  actorState(actor: number): number {
    return this.#block[this.#headerOffset + 1 + actor]!;
  }

  setActorState(actor: number, id: number): void {
    this.#block[this.#headerOffset + 1 + actor] = id;
  }

  message(index: number): number {
    return this.#block[this.#messagesOffset + index]!;
  }

  setMessage(index: number, id: number): void {
    this.#block[this.#messagesOffset + index] = id;
  }

  addMessage(id: number): void {
    this.setMessage(this.messageCount, id);
    this.messageCount += 1;
  }

  /** Whether the message is among the first `count`. A loop is several times faster than a copy with `includes`. */
  hasMessage(id: number, count = this.messageCount): boolean {
    for (let index = 0; index < count; index += 1) if (this.message(index) === id) return true;
    return false;
  }

  /** Copies the ids of the messages, from the index `first` on. */
  copyMessages(first = 0): Int32Array {
    return this.#block.slice(this.#messagesOffset + first, this.#messagesOffset + this.messageCount);
  }

  /** Returns a view of a copy of this record, which stays valid when this view moves on. */
  copy(): StateRecord {
    const block = this.#block.slice(this.#headerOffset, this.#headerOffset + this.length);
    return new StateRecord(this.actorCount).open(block);
  }
}
