import { invariant } from '../../../../machines/util/index.ts';
import { counted } from '../../../core/util/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import {
  type ActorChange,
  type MailboxCounts,
  measureMessage,
  type OutboxMessage,
} from '../../wire/actor-changes.ts';
import type { JobCause } from '../executor/protocol.ts';
import { splitName } from '../model/record.ts';
import type { Edit } from '../step/cause.ts';
import { formatName } from '../step/refusals.ts';
import { holdsMessage, type StepResult, writesOf } from '../step/result.ts';
import { FairQueue, type Flow } from './fair-queue.ts';
import type { ActorStore } from './store.ts';

/** A receiver's mailbox counts as full once this many messages, or this many characters of events, are waiting. */
const MAILBOX_LIMIT = { messages: 100_000, characters: 1_000_000_000 } as const;
/** The limit on messages loaded into memory, for all receivers together. The last batch may exceed it. */
const MEMORY_BUDGET = { messages: 4096, characters: 16_000_000 } as const;
/** The fraction of the free memory budget that one batch may use, so that a busy receiver cannot starve the others. */
const BATCH_SHARE = 1 / 16;
/** The limits on loaded messages for the levels of a flow: in total, from one type to another, and from one sender. */
const FLOW_QUOTAS = [MEMORY_BUDGET.messages, MEMORY_BUDGET.messages / 2, MEMORY_BUDGET.messages / 4];

/** A batch of one receiver's messages, from the time it is read from the store until its deliveries are committed. */
type MessageBatch = {
  readonly flow: Flow;
  /** The number of messages in the batch whose delivery has not finished. */
  open: number;
  /** The batch's share of the memory budget, in messages and in characters. */
  messages: number;
  characters: number;
  /** Set if delivery has stopped for the rest of the batch. Those messages stay in the store. */
  isHolding: boolean;
};

/** The message counts and the delivery state for one receiver. The messages themselves are in the store. */
type Mailbox = { -readonly [Field in Exclude<keyof MailboxCounts, 'sender'>]: MailboxCounts[Field] } & {
  /** The flow of the latest sender, or of the work that waits for these messages. */
  flow: Flow;
  /** The due time of a timer that waits for these messages, or null. */
  timerDueMs: number | null;
  /** Whether there are dead letters that this owner has not yet tried to redeliver. */
  hasUntried: boolean;
  /** The id of the latest dead letter that this owner has failed to redeliver. The next read starts after it. */
  lastTriedId: string | null;
  /** Set after a `retry`: the next batch begins with the oldest dead letter. */
  isRetryDue: boolean;
  /** Set while the dead letters are offered because of a `retry`, which includes the refused ones. */
  isRetrying: boolean;
  /** Set if the receiver cannot process its next message. Delivery resumes after the receiver's next step. */
  isBlocked: boolean;
  /** Set while the mailbox is blocked because its receiver is missing. */
  search: InputSearch | null;
  /** The number of uncommitted changes that discard messages of this mailbox. */
  discards: number;
  batch: MessageBatch | null;
  /** The dead-letter reasons already logged for this receiver, so that each is logged only once. */
  logged?: Set<string>;
};

/** One pass over the messages that wait for a missing receiver, any of which may have an input that creates it. */
type InputSearch = {
  /** The number of messages that it has seen, and the id of the last one. */
  seen: number;
  lastId: string | null;
  /** Whether messages have arrived since it began. One that was committed late can lie before `lastId`. */
  hasArrivals: boolean;
  /** Whether the store has no message after `lastId`. */
  isAtEnd: boolean;
};

/** The fields of a write that delete the receiver's stored messages or turn them into dead letters. */
type MailboxChange = Pick<ActorChange, 'taken' | 'kept' | 'isRefused' | 'discarded'>;

type MessageCause = Extract<JobCause, { type: 'message' }>;

export type OutboxDependencies = {
  /**
   * Queues a job that delivers the message. The jobs of one receiver must run in order.
   * @returns false if queuing is delayed. The batch then ends with this message, so that no later one overtakes it
   */
  deliver(message: OutboxMessage): boolean;
  /** @see JobQueue.setMessageFlow */
  setMessageFlow(name: string, flow: Flow): void;
  /** Called when no message delays the actor's timer any more. */
  releaseTimer(name: string, dueMs: number): void;
  notify(notice: Notice): void;
  /** Whether the actor is missing, and only an input or a request can create it. */
  awaitsCreation(name: string): boolean;
  /** Queues a job that creates the actor from an encoded input, unless it exists by then. */
  create(name: string, input: string): void;
};

/**
 * Delivers the messages between top-level actors (the transactional outbox pattern). A message is stored atomically
 * with the sender's step and deleted atomically with the receiver's step, so it is processed exactly once. Each
 * receiver gets its messages in commit order. If it cannot process one yet, all later ones wait.
 *
 * Messages stay in the store. For each receiver, the outbox keeps only counts and at most one batch (`MessageBatch`). It
 * reads the next batch after the previous one is committed, so it always reads the oldest messages and needs no cursor.
 *
 * If the receiver awaits its creation, the outbox reads on without delivering (`InputSearch`), and tries each input.
 *
 * A message whose event type the receiver does not know becomes a dead letter, and later messages overtake it. New code
 * arrives only with a new owner, so each owner retries each dead letter once, before other messages. The repair
 * `retry` does that again. Only `retry` delivers an external event that the receiver's state has refused.
 */
export class Outbox {
  readonly #store: Pick<ActorStore, 'readMessages' | 'share'>;
  readonly #deps: OutboxDependencies;
  readonly #mailboxes = new Map<string, Mailbox>();
  /** The mailboxes that have messages to load and are waiting for memory budget. */
  readonly #ready = new FairQueue<Mailbox>(FLOW_QUOTAS);
  readonly #freeBudget: { messages: number; characters: number } = { ...MEMORY_BUDGET };
  #isLoadingBatches = false;

  constructor(store: Pick<ActorStore, 'readMessages' | 'share'>, deps: OutboxDependencies) {
    this.#store = store;
    this.#deps = deps;
  }

  /** The names of the actors whose mailboxes are full. */
  get full(): readonly string[] {
    return [...this.#mailboxes.keys()].filter((name) => this.#isFull(name));
  }

  /** The total number of messages waiting for delivery, and the total number of dead letters. */
  get counts(): { readonly waiting: number; readonly deadLetters: number } {
    const counts = { waiting: 0, deadLetters: 0 };
    for (const { waiting, deadLetters } of this.#mailboxes.values()) {
      counts.waiting += waiting;
      counts.deadLetters += deadLetters;
    }
    return counts;
  }

  /** Adds newly stored messages to their receivers' counts, and starts delivering them. */
  add(arrivals: readonly MailboxCounts[]): void {
    for (const { to, sender, waiting, characters, deadLetters } of arrivals) {
      const mailbox = this.#mailboxes.getOrInsertComputed(to, () => createMailbox(to));
      mailbox.waiting += waiting;
      mailbox.characters += characters;
      mailbox.deadLetters += deadLetters;
      mailbox.hasUntried ||= deadLetters > 0;
      if (mailbox.search !== null) Object.assign(mailbox.search, { hasArrivals: true, isAtEnd: false });
      this.#joinFlow(mailbox, flowOf(to, sender));
    }
    this.#loadBatches();
  }

  /** Reports whether an actor's mailbox is full, even if another process owns the actor. */
  isFull(name: string): boolean {
    return this.#isFull(name) || this.#store.share?.isFull(name) === true;
  }

  /**
   * Reports whether a timer must wait, because undelivered messages may be older. If so, `releaseTimer` follows.
   * @param waiting the kinds of work that wait for the timer, such as `send`. The mailbox is loaded in the first turn
   * that any of them gets, so none waits for the other receivers of a broadcast
   */
  delaysTimer(name: string, dueMs: number, waiting: readonly string[]): boolean {
    const mailbox = this.#mailboxes.get(name);
    if (mailbox === undefined || !hasUndelivered(mailbox)) return false;
    mailbox.timerDueMs = dueMs;
    for (const kind of new Set(waiting)) this.#joinFlow(mailbox, flowOf(name, `${kind}/`));
    this.#loadBatches();
    return true;
  }

  hasWaiting(name: string): boolean {
    return (this.#mailboxes.get(name)?.waiting ?? 0) > 0;
  }

  isBlocked(name: string): boolean {
    return this.#mailboxes.get(name)?.isBlocked === true;
  }

  hasDeadLetters(name: string): boolean {
    return (this.#mailboxes.get(name)?.deadLetters ?? 0) > 0;
  }

  /** Reports whether a dead letter must not reach its receiver, because it was refused and no `retry` is in progress. */
  awaitsRetry({ to, isRefused }: OutboxMessage): boolean {
    return isRefused === true && !this.#mailboxes.get(to)?.isRetrying;
  }

  /** Resumes delivery to an actor that earlier could not process its next message. */
  resume(name: string): void {
    const mailbox = this.#mailboxes.get(name);
    if (!mailbox?.isBlocked) return;
    mailbox.isBlocked = false;
    mailbox.search = null;
    this.#schedule(mailbox);
    this.#loadBatches();
  }

  /** Reports whether delivery to this actor has stopped, so that its queued messages must stay in the store. */
  isHolding(name: string): boolean {
    return this.#mailboxes.get(name)?.batch?.isHolding === true;
  }

  /**
   * Updates the actor's mailbox with a job's result, before that result is committed.
   * @returns the changes to the actor's stored messages that the commit must include, or null if there are none
   */
  settle(name: string, cause: JobCause | Edit, result: StepResult): MailboxChange | null {
    const isDeletion = cause.type === 'remove';
    let mailbox = this.#mailboxes.get(name);
    if (cause.type === 'message') return this.#settleMessage(mailbox!, cause, result);
    if (result.kind === 'refused') return null;
    if (cause.type === 'discard' || (isDeletion && mailbox !== undefined)) {
      mailbox ??= createMailbox(name);
      this.#mailboxes.set(name, mailbox);
      // If the deleted actor was blocked, drop its waiting messages too. They would recreate it and block it again.
      const discarded = isDeletion && mailbox.isBlocked ? 'all' : 'deadLetters';
      if (isDeletion) this.#logLoss(mailbox, discarded);
      mailbox.discards += 1;
      mailbox.isBlocked = false;
      mailbox.search = null;
      if (mailbox.batch !== null) mailbox.batch.isHolding = true;
      return { discarded };
    }
    if (cause.type === 'retry' && mailbox !== undefined) {
      mailbox.isRetryDue = true;
      this.#schedule(mailbox);
      this.#loadBatches();
    }
    if (writesOf(result).emitted !== undefined) this.resume(name);
    return null;
  }

  /**
   * Updates the mailbox counts after a job has finished, and continues delivery.
   * @param change the committed changes that `settle` returned for the job
   */
  finish(name: string, cause: JobCause | Edit, change: MailboxChange = {}): void {
    if (cause.type !== 'message' && change.discarded === undefined) return;
    const mailbox = this.#mailboxes.get(name);
    invariant(mailbox !== undefined, 'a mailbox is kept until its deliveries and discards have finished');
    if (cause.type === 'message') {
      countDelivery(mailbox, cause.message, change);
      const { batch } = mailbox;
      invariant(batch !== null, 'a batch is kept until its deliveries have finished');
      batch.open -= 1;
      if (batch.open === 0) this.#closeBatch(mailbox);
    } else {
      Object.assign(mailbox, { deadLetters: 0, hasUntried: false, isRetrying: false, lastTriedId: null });
      if (change.discarded === 'all') Object.assign(mailbox, { waiting: 0, characters: 0 });
      mailbox.discards -= 1;
    }
    this.#schedule(mailbox);
    this.#loadBatches();
  }

  /** Forgets the mailboxes for which `isKept` returns false. Their messages remain in the store. */
  retain(isKept: (name: string) => boolean): void {
    for (const [name, mailbox] of this.#mailboxes) {
      if (isKept(name)) continue;
      this.#closeBatch(mailbox);
      this.#ready.delete(mailbox);
      this.#mailboxes.delete(name);
    }
    this.#loadBatches();
  }

  #settleMessage(mailbox: Mailbox, cause: MessageCause, result: StepResult): MailboxChange | null {
    const { message } = cause;
    if (holdsMessage(result)) {
      const { batch } = mailbox;
      invariant(batch !== null, 'a batch is kept until its deliveries have finished');
      // Only a shared store gets messages with an input.
      const mayCreate = !batch.isHolding && this.#store.share !== undefined && message.input === undefined;
      if (mayCreate && this.#deps.awaitsCreation(mailbox.to)) mailbox.search = createSearch();
      mailbox.isBlocked ||= !batch.isHolding;
      batch.isHolding = true;
      if (mailbox.search !== null && !message.isDeadLetter) this.#tryInput(mailbox.search, cause);
      return null;
    }
    if (result.kind !== 'deadLetter') return { taken: [message.id] };
    this.#logDeadLetter(mailbox, message, result.reason);
    if (message.isDeadLetter) mailbox.lastTriedId = message.id;
    if (result.isRefused && !message.isRefused) return { kept: [message.id], isRefused: true };
    return message.isDeadLetter ? null : { kept: [message.id] };
  }

  /** An event that reuses an idempotency key is dropped instead of held, so its input never gets here. */
  #tryInput(search: InputSearch, { message, checked }: MessageCause): void {
    search.seen += 1;
    search.lastId = message.id;
    if (checked?.kind === 'valid' && checked.input !== undefined)
      this.#deps.create(message.to, checked.input);
  }

  #logDeadLetter(mailbox: Mailbox, { from, to, isExternal }: OutboxMessage, reason: string): void {
    mailbox.logged ??= new Set();
    if (mailbox.logged.has(reason)) return;
    mailbox.logged.add(reason);
    const advice = isExternal
      ? 'Retry the actor when it can accept the event'
      : 'Deploy code that handles the event';
    const text = `${formatName(to)} keeps an event from ${formatName(from)} as a dead letter: ${reason}. ${advice}, or discard it`;
    this.#deps.notify({ kind: 'dead letter', actor: to, text });
  }

  #logLoss({ to, waiting, deadLetters }: Mailbox, discarded: MailboxChange['discarded']): void {
    const count = deadLetters + (discarded === 'all' ? waiting : 0);
    if (count === 0) return;
    const text = `${formatName(to)} is deleted with ${counted(count, 'dead letter')}`;
    this.#deps.notify({ kind: 'dead letter', actor: to, text });
  }

  #isFull(name: string): boolean {
    const { waiting = 0, characters = 0 } = this.#mailboxes.get(name) ?? {};
    return waiting >= MAILBOX_LIMIT.messages || characters >= MAILBOX_LIMIT.characters;
  }

  #joinFlow(mailbox: Mailbox, flow: Flow): void {
    mailbox.flow = flow;
    if (mailbox.batch !== null) this.#deps.setMessageFlow(mailbox.to, flow);
    this.#schedule(mailbox);
  }

  /** Queues a mailbox for loading its next batch if it has messages to deliver, and forgets it if it is empty. */
  #schedule(mailbox: Mailbox): void {
    const isBusy = mailbox.batch !== null || mailbox.discards > 0;
    if (!isBusy && (mailbox.isBlocked ? hasUnsearched(mailbox) : hasUndelivered(mailbox)))
      return this.#ready.add(mailbox, mailbox.flow);
    this.#ready.delete(mailbox);
    if (!isBusy && mailbox.waiting + mailbox.deadLetters === 0) this.#mailboxes.delete(mailbox.to);
    if (mailbox.timerDueMs === null || (this.#mailboxes.has(mailbox.to) && hasUndelivered(mailbox))) return;
    this.#deps.releaseTimer(mailbox.to, mailbox.timerDueMs);
    mailbox.timerDueMs = null;
  }

  /** Loads batches while the memory budget lasts. `#isLoadingBatches` stops recursion if the store responds synchronously. */
  #loadBatches(): void {
    if (this.#isLoadingBatches) return;
    this.#isLoadingBatches = true;
    while (this.#freeBudget.characters > 0) {
      const next = this.#ready.take();
      if (next === undefined) break;
      if (next[0].discards === 0) this.#openBatch(...next);
    }
    this.#isLoadingBatches = false;
  }

  #openBatch(mailbox: Mailbox, flow: Flow): void {
    invariant(mailbox.batch === null, 'a receiver has at most one batch in memory');
    if (mailbox.isRetryDue)
      Object.assign(mailbox, { isRetryDue: false, isRetrying: true, hasUntried: true, lastTriedId: null });
    const { to, search, lastTriedId } = mailbox;
    const isDeadLetter = search === null && mailbox.hasUntried;
    const count = isDeadLetter ? mailbox.deadLetters : mailbox.waiting;
    const limit = Math.max(1, Math.min(count, Math.ceil(this.#freeBudget.messages * BATCH_SHARE)));
    const characters = Math.ceil(this.#freeBudget.characters * BATCH_SHARE);
    const batch: MessageBatch = { flow, open: 0, messages: 0, characters: 0, isHolding: search !== null };
    mailbox.batch = batch;
    this.#resizeBatch(batch, limit, isDeadLetter ? characters : estimateSize(mailbox, limit, characters));
    const after = isDeadLetter ? lastTriedId : (search?.lastId ?? null);
    this.#store.readMessages({ to, isDeadLetter, after, limit, characters }, (messages) => {
      if (mailbox.batch !== batch) return;
      batch.open = messages.length;
      const size = messages.reduce((sum, message) => sum + measureMessage(message), 0);
      this.#resizeBatch(batch, messages.length, size);
      const last = messages.findIndex((message) => !this.#deps.deliver(message));
      this.#deps.setMessageFlow(to, mailbox.flow);
      if (last !== -1) batch.open = last + 1;
      if (messages.length === 0) {
        if (search !== null) Object.assign(search, search.hasArrivals ? createSearch() : { isAtEnd: true });
        else if (isDeadLetter) Object.assign(mailbox, { hasUntried: false, isRetrying: false });
        else Object.assign(mailbox, { waiting: 0, characters: 0 });
        this.#closeBatch(mailbox);
        this.#schedule(mailbox);
      }
      this.#loadBatches();
    });
  }

  #closeBatch(mailbox: Mailbox): void {
    if (mailbox.batch !== null) this.#resizeBatch(mailbox.batch, 0, 0);
    mailbox.batch = null;
  }

  #resizeBatch(batch: MessageBatch, messages: number, characters: number): void {
    this.#ready.charge(batch.flow, messages - batch.messages);
    this.#freeBudget.messages -= messages - batch.messages;
    this.#freeBudget.characters -= characters - batch.characters;
    batch.messages = messages;
    batch.characters = characters;
  }
}

function flowOf(to: string, sender = '/'): Flow {
  return ['message', `${splitName(sender)[0]} ${splitName(to)[0]}`, sender];
}

function hasUndelivered({ waiting, hasUntried, isRetryDue }: Mailbox): boolean {
  return waiting > 0 || hasUntried || isRetryDue;
}

function hasUnsearched({ search, waiting }: Mailbox): boolean {
  return search !== null && !search.isAtEnd && search.seen < waiting;
}

function createSearch(): InputSearch {
  return { seen: 0, lastId: null, hasArrivals: false, isAtEnd: false };
}

function createMailbox(to: string): Mailbox {
  return {
    to,
    flow: flowOf(to),
    timerDueMs: null,
    waiting: 0,
    characters: 0,
    deadLetters: 0,
    hasUntried: false,
    lastTriedId: null,
    isRetryDue: false,
    isRetrying: false,
    isBlocked: false,
    search: null,
    discards: 0,
    batch: null,
  };
}

/** Estimates the characters to reserve for a batch before reading it. A batch has at least one message, of any size. */
function estimateSize({ waiting, characters }: Mailbox, limit: number, share: number): number {
  const mean = characters / waiting;
  return Math.ceil(Math.max(mean, Math.min(share, limit * mean)));
}

/** Updates the counts after a committed delivery. They are clamped at 0, because a discard may have reset them. */
function countDelivery(mailbox: Mailbox, message: OutboxMessage, { taken, kept }: MailboxChange): void {
  if (taken === undefined && kept === undefined) return;
  if (message.isDeadLetter) {
    if (taken !== undefined) mailbox.deadLetters = Math.max(0, mailbox.deadLetters - 1);
    return;
  }
  mailbox.waiting = Math.max(0, mailbox.waiting - 1);
  mailbox.characters = Math.max(0, mailbox.characters - measureMessage(message));
  if (kept !== undefined) mailbox.deadLetters += 1;
}
