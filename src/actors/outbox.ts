import type { OutboxMessage } from '../../machines/durable/changes.ts';
import { formatName } from './step.ts';

/** The maximum number of queued messages per receiver. A step that sends to a full mailbox fails. */
const MAX_WAITING = 100_000;
/** The maximum number of messages delivered to one receiver in a batch. The rest wait for the next batch. */
const MAX_GROUP = 256;

type Mailbox = {
  waiting: OutboxMessage[];
  /** The number of messages in the current batch that the receiver has not processed yet. */
  open: number;
  /** The messages in the current batch that were deferred because the receiver could not process them. */
  held: OutboxMessage[];
  isBlocked: boolean;
  /** Set if `resumeAll` was called mid-batch. Deferred messages are then retried as soon as the batch ends. */
  isRetryDue?: boolean;
};

/**
 * Queues committed messages between top-level actors, per receiver (the transactional outbox pattern). A message is
 * stored atomically with the sender's step and deleted atomically with the receiver's step, so it is processed exactly
 * once. Each receiver gets its messages in commit order. If it cannot process one, all later messages wait.
 */
export class Outbox {
  readonly #mailboxes = new Map<string, Mailbox>();
  readonly #deliver: (message: OutboxMessage) => void;
  readonly #isFullElsewhere: (name: string) => boolean;

  /** @param deliver queues a step that delivers the message. The steps for one batch must run consecutively */
  constructor(deliver: (message: OutboxMessage) => void, isFullElsewhere: (name: string) => boolean) {
    this.#deliver = deliver;
    this.#isFullElsewhere = isFullElsewhere;
  }

  /** The names of the actors whose mailboxes are full. */
  get full(): readonly string[] {
    return [...this.#mailboxes.keys()].filter((name) => this.#isFull(name));
  }

  /** The total number of messages that have not been processed yet. */
  get size(): number {
    let size = 0;
    for (const { waiting, open, held } of this.#mailboxes.values())
      size += waiting.length + open + held.length;
    return size;
  }

  /** Adds committed messages to their receivers' mailboxes, and starts delivering them. */
  add(messages: readonly OutboxMessage[]): void {
    for (const message of messages) {
      const mailbox = this.#mailboxes.get(message.to) ?? { waiting: [], open: 0, held: [], isBlocked: false };
      this.#mailboxes.set(message.to, mailbox);
      mailbox.waiting.push(message);
    }
    for (const { to } of messages) this.#advance(to);
  }

  /** Returns an error message if any of these messages is addressed to a full mailbox, and null otherwise. */
  checkCapacity(messages: readonly OutboxMessage[]): string | null {
    const full = messages.find(({ to }) => this.#isFull(to) || this.#isFullElsewhere(to));
    return full === undefined ? null : `${MAX_WAITING} events already wait for ${formatName(full.to)}`;
  }

  /**
   * Reports whether the actor could not process a message in the current batch. If so, its later messages must wait
   * too, to preserve their order.
   */
  isHolding(name: string): boolean {
    return (this.#mailboxes.get(name)?.held.length ?? 0) > 0;
  }

  /**
   * Records the outcome of delivering a message.
   * @param isHeld whether the receiver could not process the message, which then stays queued for a retry
   * @returns the messages to delete from the store: this message, or none if it stays queued
   */
  settle(message: OutboxMessage, isHeld: boolean): readonly OutboxMessage[] {
    const mailbox = this.#mailboxes.get(message.to) as Mailbox;
    mailbox.open -= 1;
    if (isHeld) mailbox.held.push(message);
    if (mailbox.open === 0 && mailbox.held.length > 0) {
      const { held, waiting, isRetryDue } = mailbox;
      Object.assign(mailbox, {
        waiting: held.concat(waiting),
        held: [],
        isBlocked: !isRetryDue,
        isRetryDue: false,
      });
    }
    this.#advance(message.to);
    return isHeld ? [] : [message];
  }

  /** Retries the messages that an actor could not process earlier. Call this when the actor's state has changed. */
  resume(name: string): void {
    const mailbox = this.#mailboxes.get(name);
    if (mailbox === undefined) return;
    mailbox.isBlocked = false;
    this.#advance(name);
  }

  /** Retries delivery for every actor whose mailbox is blocked by a message that it could not process. */
  resumeAll(): void {
    for (const [name, mailbox] of this.#mailboxes) {
      mailbox.isRetryDue = mailbox.held.length > 0;
      this.resume(name);
    }
  }

  /**
   * Discards the mailbox of an actor that is being deleted, if the mailbox is blocked by an undeliverable message.
   * @returns the messages to delete from the store
   */
  drop(name: string): readonly OutboxMessage[] {
    const mailbox = this.#mailboxes.get(name);
    if (mailbox?.isBlocked !== true) return [];
    this.#mailboxes.delete(name);
    return mailbox.waiting;
  }

  /** Evicts from memory the mailboxes for which `isKept` returns false. Their messages remain in the store. */
  retain(isKept: (name: string) => boolean): void {
    for (const name of this.#mailboxes.keys()) if (!isKept(name)) this.#mailboxes.delete(name);
  }

  #isFull(name: string): boolean {
    return (this.#mailboxes.get(name)?.waiting.length ?? 0) >= MAX_WAITING;
  }

  #advance(name: string): void {
    const mailbox = this.#mailboxes.get(name);
    if (mailbox === undefined || mailbox.open > 0 || mailbox.isBlocked) return;
    if (mailbox.waiting.length === 0) return void this.#mailboxes.delete(name);
    const group = mailbox.waiting.splice(0, MAX_GROUP);
    mailbox.open = group.length;
    for (const message of group) this.#deliver(message);
  }
}
