import type { Outbox } from './outbox.ts';
import type { Job, JobQueue } from './owner-queue.ts';
import type { OwnerHost } from './ports.ts';
import { formatName } from './step.ts';

type BackPressureHost = Pick<OwnerHost, 'timers' | 'notify'> & {
  readonly queue: JobQueue;
  readonly outbox: Outbox;
};

/** A sender whose step has met a full mailbox. */
type Sender = { readonly receiver: string; hasChanged(): boolean; resume(): void };

const TIMER = 'full mailboxes';
/** The owner polls, because the receiver may belong to another process. */
const POLL_MS = 250;

/** Lets the senders of a full mailbox wait until it has room. Their steps then run again. */
export class BackPressure {
  readonly #host: BackPressureHost;
  readonly #senders = new Map<string, Sender>();
  /** The full mailboxes that the log has already. */
  readonly #logged = new Set<string>();

  constructor(host: BackPressureHost) {
    this.#host = host;
  }

  /** Resumes the delivery of a message that has gone back to the store. The actor takes other events meanwhile. */
  holdMessage(name: string, receiver: string): void {
    const resume = () => this.#host.outbox.resume(name);
    this.#add(`message ${name}`, { receiver, hasChanged: () => false, resume });
  }

  /** Gives an actor no turn while this job is its first. An operator can still pause or delete the actor. */
  holdJob(job: Job, receiver: string): void {
    const { actor } = job;
    const { row } = actor;
    const hasChanged = () => actor.queue[0] !== job || actor.row !== row;
    this.#add(`job ${job.id}`, { receiver, hasChanged, resume: () => this.#host.queue.schedule(actor) });
  }

  stop(): void {
    this.#host.timers.clear(TIMER);
  }

  #add(key: string, sender: Sender): void {
    const { timers, notify } = this.#host;
    const { receiver } = sender;
    if (this.#senders.size === 0) timers.set(TIMER, POLL_MS, () => this.#poll());
    this.#senders.set(key, sender);
    if (this.#logged.has(receiver)) return;
    this.#logged.add(receiver);
    const text = `too many events wait for ${formatName(receiver)}, so the actors that send it more wait, too`;
    notify({ kind: 'full mailbox', actor: receiver, text });
  }

  #poll(): void {
    const { outbox, timers } = this.#host;
    for (const [key, sender] of [...this.#senders]) {
      if (outbox.isFull(sender.receiver) && !sender.hasChanged()) continue;
      this.#senders.delete(key);
      sender.resume();
    }
    if (this.#senders.size > 0) timers.set(TIMER, POLL_MS, () => this.#poll());
  }
}
