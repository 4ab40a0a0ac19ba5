import type { OutboxMessage } from '../../machines/durable/changes.ts';
import { formatName } from './step.ts';

/** A step that sends a message fails if this many messages already wait for the receiver. */
const MAX_WAITING = 100_000;
/** The most messages that are delivered to one receiver as a group. */
const MAX_GROUP = 256;

type Mailbox = {
  waiting: OutboxMessage[];
  /** The number of messages in the present group whose steps have not run yet. */
  open: number;
  /** The messages of the present group that the receiver could not take. */
  held: OutboxMessage[];
  isBlocked: boolean;
  /** `resumeAll` was called before the group had ended. Retry the held messages at its end, and do not block. */
  isRetryDue?: boolean;
};

/**
 * The committed events between top-level actors, by their receivers (the transactional outbox pattern). A message enters the
 * store with the step of its sender, and leaves it with the step of its receiver. So it arrives once. Each receiver gets
 * its messages in the order of their commits; if it cannot take one, all later ones wait.
 */
export class Outbox {
  readonly #mailboxes = new Map<string, Mailbox>();
  readonly #deliver: (message: OutboxMessage) => void;
  readonly #isFullElsewhere: (name: string) => boolean;

  /** @param deliver queues a step of the receiver. The steps of one group must follow each other directly */
  constructor(deliver: (message: OutboxMessage) => void, isFullElsewhere: (name: string) => boolean) {
    this.#deliver = deliver;
    this.#isFullElsewhere = isFullElsewhere;
  }

  /** The receivers whose mailboxes are full. */
  get full(): readonly string[] {
    return [...this.#mailboxes.keys()].filter((name) => this.#isFull(name));
  }

  /** The number of messages that no receiver has taken yet. */
  get size(): number {
    let size = 0;
    for (const { waiting, open, held } of this.#mailboxes.values())
      size += waiting.length + open + held.length;
    return size;
  }

  /** Takes messages that are committed. */
  add(messages: readonly OutboxMessage[]): void {
    for (const message of messages) {
      const mailbox = this.#mailboxes.get(message.to) ?? { waiting: [], open: 0, held: [], isBlocked: false };
      this.#mailboxes.set(message.to, mailbox);
      mailbox.waiting.push(message);
    }
    for (const { to } of messages) this.#advance(to);
  }

  /** Returns the error text if the mailbox of one of these messages is full; otherwise null. */
  checkCapacity(messages: readonly OutboxMessage[]): string | null {
    const full = messages.find(({ to }) => this.#isFull(to) || this.#isFullElsewhere(to));
    return full === undefined ? null : `${MAX_WAITING} events already wait for ${formatName(full.to)}`;
  }

  /** Whether the receiver could not take an earlier message of the group that is under way. */
  isHolding(name: string): boolean {
    return (this.#mailboxes.get(name)?.held.length ?? 0) > 0;
  }

  /**
   * Records that the step for a message has run. @returns the messages to delete from the store: this one, unless it is
   * held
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

  /** Retries the held messages of an actor. Call it when the actor has changed. */
  resume(name: string): void {
    const mailbox = this.#mailboxes.get(name);
    if (mailbox === undefined) return;
    mailbox.isBlocked = false;
    this.#advance(name);
  }

  /** Retries the held messages of all actors. */
  resumeAll(): void {
    for (const [name, mailbox] of this.#mailboxes) {
      mailbox.isRetryDue = mailbox.held.length > 0;
      this.resume(name);
    }
  }

  /** Removes the held messages of an actor that is being deleted. @returns the messages to delete from the store */
  drop(name: string): readonly OutboxMessage[] {
    const mailbox = this.#mailboxes.get(name);
    if (mailbox?.isBlocked !== true) return [];
    this.#mailboxes.delete(name);
    return mailbox.waiting;
  }

  /** Forgets the messages of each receiver for which `isKept` returns false. They stay in the store. */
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
