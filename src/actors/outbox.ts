import type { ActorChange, MailboxCounts, OutboxMessage } from '../../machines/durable/changes.ts';
import type { Notice } from '../protocol/notice.ts';
import { counted } from '../util/format.ts';
import type { JobCause } from './executor/protocol.ts';
import { type Edit, formatName, type StepResult } from './step.ts';
import type { ActorStore } from './store.ts';

/** A mailbox is full when this many messages, or this many characters of events, wait in the store. */
const FULL = { messages: 100_000, characters: 1_000_000_000 } as const;
/** The most that is in memory for all receivers together. Each window may exceed its share by one message. */
const IN_MEMORY = { messages: 4096, characters: 16_000_000 } as const;
/** A new window gets this part of the free room, so that busy receivers leave room for the others. */
const WINDOW_SHARE = 1 / 16;

/** The messages of one receiver that are being read from the store, delivered or committed. */
type Window = {
  /** The number of messages whose jobs have not finished. */
  open: number;
  /** The room that the window takes in memory. */
  messages: number;
  characters: number;
  /** Set when the remaining messages must not be delivered now. They stay in the store. */
  isHolding: boolean;
};

/** What the owner knows about the stored messages of one receiver. */
type Mailbox = { -readonly [Field in keyof MailboxCounts]: MailboxCounts[Field] } & {
  /** Whether there are dead letters that this owner has not offered to its code yet. */
  hasUntried: boolean;
  /** The id of the latest dead letter that this owner has offered in vain. */
  tried: string | null;
  /** The receiver cannot take its next message. The mailbox waits for the receiver's next step. */
  isBlocked: boolean;
  /** The number of uncommitted changes that discard messages of this mailbox. */
  discards: number;
  window: Window | null;
  /** The reasons for dead letters that the log has already. */
  logged?: Set<string>;
};

/** The fields of a change that update the receiver's stored messages. */
type MailboxChange = Pick<ActorChange, 'taken' | 'kept' | 'discarded'>;

export type OutboxHost = {
  /**
   * Queues a job that delivers the message. The jobs of one receiver must run in order.
   * @returns false if the job is queued only later. The window then ends with this message, so that no other passes it
   */
  deliver(message: OutboxMessage): boolean;
  notify(notice: Notice): void;
};

/**
 * Delivers the messages between top-level actors (the transactional outbox pattern). A message is stored atomically
 * with the sender's step and deleted atomically with the receiver's step, so it is processed exactly once. Each
 * receiver gets its messages in commit order. If it cannot take one now, all later ones wait.
 *
 * Messages stay in the store. For each receiver, the outbox has counts and at most one window of messages. It reads the
 * next window when the previous one is committed, so the store always returns the oldest messages and needs no cursor.
 *
 * A message that the receiver's code does not know becomes a dead letter, and later messages pass it. Only a new owner
 * can have new code. So each owner offers each dead letter once, before the receiver's other messages.
 */
export class Outbox {
  readonly #store: Pick<ActorStore, 'readMessages' | 'share'>;
  readonly #host: OutboxHost;
  readonly #mailboxes = new Map<string, Mailbox>();
  /** The mailboxes that wait for room in memory, in the order of their arrival. */
  readonly #ready = new Set<Mailbox>();
  readonly #free: { messages: number; characters: number } = { ...IN_MEMORY };
  #isFilling = false;

  constructor(store: Pick<ActorStore, 'readMessages' | 'share'>, host: OutboxHost) {
    this.#store = store;
    this.#host = host;
  }

  /** The names of the actors whose mailboxes are full. */
  get full(): readonly string[] {
    return [...this.#mailboxes.keys()].filter((name) => this.#isFull(name));
  }

  /** The numbers of messages that wait for their receivers, and of dead letters. */
  get counts(): { readonly waiting: number; readonly undelivered: number } {
    const counts = { waiting: 0, undelivered: 0 };
    for (const { waiting, undelivered } of this.#mailboxes.values()) {
      counts.waiting += waiting;
      counts.undelivered += undelivered;
    }
    return counts;
  }

  /** Counts messages that the store has reported, and starts delivering them. */
  add(arrivals: readonly MailboxCounts[]): void {
    for (const { to, waiting, characters, undelivered } of arrivals) {
      const mailbox = this.#mailboxes.get(to) ?? createMailbox(to);
      this.#mailboxes.set(to, mailbox);
      mailbox.waiting += waiting;
      mailbox.characters += characters;
      mailbox.undelivered += undelivered;
      mailbox.hasUntried ||= undelivered > 0;
      this.#schedule(mailbox);
    }
    this.#fill();
  }

  /** Reports whether an actor's mailbox is full, in this process or in another. */
  isFull(name: string): boolean {
    return this.#isFull(name) || this.#store.share?.isFull(name) === true;
  }

  /** Tries the messages again that an actor has held. */
  resume(name: string): void {
    const mailbox = this.#mailboxes.get(name);
    if (!mailbox?.isBlocked) return;
    mailbox.isBlocked = false;
    this.#schedule(mailbox);
    this.#fill();
  }

  /** Reports whether the jobs that deliver messages to this actor must leave them in the store. */
  isHolding(name: string): boolean {
    return this.#mailboxes.get(name)?.window?.isHolding === true;
  }

  /**
   * Records the result of any job, before its commit.
   * @returns what the job's change must do with the actor's stored messages; null for nothing
   */
  settle(name: string, cause: JobCause | Edit, result: StepResult): MailboxChange | null {
    const isDeletion = cause.type === 'remove' && result.refusal === undefined;
    let mailbox = this.#mailboxes.get(name);
    if (cause.type === 'message') return this.#settleMessage(mailbox as Mailbox, cause.message, result);
    if (result.isDiscarding || (isDeletion && mailbox !== undefined)) {
      mailbox ??= createMailbox(name);
      this.#mailboxes.set(name, mailbox);
      // Messages that a deleted actor could not take would create it again, and block it again.
      const discarded = isDeletion && mailbox.isBlocked ? 'all' : 'undelivered';
      if (isDeletion) this.#logLoss(mailbox, discarded);
      mailbox.discards += 1;
      mailbox.isBlocked = false;
      if (mailbox.window !== null) mailbox.window.isHolding = true;
      return { discarded };
    }
    if (result.emitted !== undefined) this.resume(name);
    return null;
  }

  /**
   * Records that a job has finished.
   * @param change what `settle` has returned for the job, now committed
   */
  finish(name: string, cause: JobCause | Edit, change: MailboxChange = {}): void {
    if (cause.type !== 'message' && change.discarded === undefined) return;
    const mailbox = this.#mailboxes.get(name) as Mailbox;
    if (cause.type === 'message') {
      countDelivery(mailbox, cause.message, change);
      const window = mailbox.window as Window;
      window.open -= 1;
      if (window.open === 0) this.#close(mailbox);
    } else {
      Object.assign(mailbox, { undelivered: 0, hasUntried: false, tried: null });
      if (change.discarded === 'all') Object.assign(mailbox, { waiting: 0, characters: 0 });
      mailbox.discards -= 1;
    }
    this.#schedule(mailbox);
    this.#fill();
  }

  /** Forgets the mailboxes for which `isKept` returns false. Their messages remain in the store. */
  retain(isKept: (name: string) => boolean): void {
    for (const [name, mailbox] of this.#mailboxes) {
      if (isKept(name)) continue;
      this.#close(mailbox);
      this.#ready.delete(mailbox);
      this.#mailboxes.delete(name);
    }
    this.#fill();
  }

  #settleMessage(mailbox: Mailbox, message: OutboxMessage, result: StepResult): MailboxChange | null {
    if (result.isHeld) {
      const window = mailbox.window as Window;
      mailbox.isBlocked ||= !window.isHolding;
      window.isHolding = true;
      return null;
    }
    if (result.unknown === undefined) return { taken: [message.id] };
    this.#log(mailbox, message, result.unknown);
    if (!message.isUndelivered) return { kept: [message.id] };
    mailbox.tried = message.id;
    return null;
  }

  #log(mailbox: Mailbox, { from, to }: OutboxMessage, reason: string): void {
    mailbox.logged ??= new Set();
    if (mailbox.logged.has(reason)) return;
    mailbox.logged.add(reason);
    const text = `${formatName(to)} keeps an event from ${formatName(from)} as undelivered: ${reason}. Deploy code that knows the event, or discard it`;
    this.#host.notify({ kind: 'undelivered event', actor: to, text });
  }

  #logLoss({ to, waiting, undelivered }: Mailbox, discarded: MailboxChange['discarded']): void {
    const count = undelivered + (discarded === 'all' ? waiting : 0);
    if (count === 0) return;
    const text = `${formatName(to)} is deleted with ${counted(count, 'undelivered event')}`;
    this.#host.notify({ kind: 'undelivered event', actor: to, text });
  }

  #isFull(name: string): boolean {
    const { waiting = 0, characters = 0 } = this.#mailboxes.get(name) ?? {};
    return waiting >= FULL.messages || characters >= FULL.characters;
  }

  /** Queues a mailbox for its next window if it has messages to deliver, and forgets it if it is empty. */
  #schedule(mailbox: Mailbox): void {
    const isBusy = mailbox.window !== null || mailbox.discards > 0;
    if (!isBusy && !mailbox.isBlocked && (mailbox.waiting > 0 || mailbox.hasUntried)) {
      this.#ready.add(mailbox);
      return;
    }
    this.#ready.delete(mailbox);
    if (!isBusy && mailbox.waiting + mailbox.undelivered === 0) this.#mailboxes.delete(mailbox.to);
  }

  /** Opens windows while there is room. A store may answer at once, which calls this method again. */
  #fill(): void {
    if (this.#isFilling) return;
    this.#isFilling = true;
    for (const mailbox of this.#ready) {
      if (this.#free.messages <= 0 || this.#free.characters <= 0) break;
      this.#ready.delete(mailbox);
      if (mailbox.discards === 0) this.#open(mailbox);
    }
    this.#isFilling = false;
  }

  #open(mailbox: Mailbox): void {
    const { to, hasUntried: isUndelivered, tried } = mailbox;
    const count = isUndelivered ? mailbox.undelivered : mailbox.waiting;
    const limit = Math.max(1, Math.min(count, Math.ceil(this.#free.messages * WINDOW_SHARE)));
    const characters = Math.ceil(this.#free.characters * WINDOW_SHARE);
    const window: Window = { open: 0, messages: 0, characters: 0, isHolding: false };
    mailbox.window = window;
    this.#resize(window, limit, isUndelivered ? characters : estimateSize(mailbox, limit, characters));
    const after = isUndelivered ? tried : null;
    this.#store.readMessages({ to, isUndelivered, after, limit, characters }, (messages) => {
      if (mailbox.window !== window) return;
      window.open = messages.length;
      const size = messages.reduce((sum, { event }) => sum + event.length, 0);
      this.#resize(window, messages.length, size);
      const last = messages.findIndex((message) => !this.#host.deliver(message));
      if (last !== -1) window.open = last + 1;
      if (messages.length === 0) {
        Object.assign(mailbox, isUndelivered ? { hasUntried: false } : { waiting: 0, characters: 0 });
        this.#close(mailbox);
        this.#schedule(mailbox);
      }
      this.#fill();
    });
  }

  #close(mailbox: Mailbox): void {
    if (mailbox.window !== null) this.#resize(mailbox.window, 0, 0);
    mailbox.window = null;
  }

  #resize(window: Window, messages: number, characters: number): void {
    this.#free.messages -= messages - window.messages;
    this.#free.characters -= characters - window.characters;
    window.messages = messages;
    window.characters = characters;
  }
}

function createMailbox(to: string): Mailbox {
  return {
    to,
    waiting: 0,
    characters: 0,
    undelivered: 0,
    hasUntried: false,
    tried: null,
    isBlocked: false,
    discards: 0,
    window: null,
  };
}

/** The room to reserve while the store reads a window. The store returns at least one message, however large. */
function estimateSize({ waiting, characters }: Mailbox, limit: number, share: number): number {
  const mean = characters / waiting;
  return Math.ceil(Math.max(mean, Math.min(share, limit * mean)));
}

/** Updates the counts after a committed delivery. A discard may have reset them while the message was in memory. */
function countDelivery(mailbox: Mailbox, message: OutboxMessage, { taken, kept }: MailboxChange): void {
  if (taken === undefined && kept === undefined) return;
  if (message.isUndelivered) {
    mailbox.undelivered = Math.max(0, mailbox.undelivered - 1);
    return;
  }
  mailbox.waiting = Math.max(0, mailbox.waiting - 1);
  mailbox.characters = Math.max(0, mailbox.characters - message.event.length);
  if (kept !== undefined) mailbox.undelivered += 1;
}
