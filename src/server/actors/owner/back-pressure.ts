import { formatName } from '../step/refusals.ts';
import type { Outbox } from './outbox.ts';
import type { OwnerDependencies } from './ports.ts';
import type { Job, JobQueue } from './queue.ts';

type BackPressureDependencies = Pick<OwnerDependencies, 'timers' | 'notify'> & {
  readonly queue: JobQueue;
  readonly outbox: Outbox;
};

/** An actor that is waiting because its step sent an event to a full mailbox. */
type BlockedSender = { readonly receiver: string; hasChanged(): boolean; resume(): void };

const POLL_TIMER = 'full mailboxes';
/** How often to check whether full mailboxes have capacity. Polling is needed because another process may own them. */
const POLL_MS = 250;

/** Blocks actors that send to a full mailbox until it has capacity. Their steps then run again. */
export class BackPressure {
  readonly #deps: BackPressureDependencies;
  readonly #blockedSenders = new Map<string, BlockedSender>();
  /** The receivers whose full mailbox has been logged, so that each is logged only once. */
  readonly #loggedReceivers = new Set<string>();

  constructor(deps: BackPressureDependencies) {
    this.#deps = deps;
  }

  /** Delays the actor's incoming messages until the mailbox of `receiver` has capacity. Its timers wait for them. */
  holdMessage(name: string, receiver: string): void {
    const resume = () => this.#deps.outbox.resume(name);
    this.#blockSender(`message ${name}`, { receiver, hasChanged: () => false, resume });
  }

  holdsMessages(name: string): boolean {
    return this.#blockedSenders.has(`message ${name}`);
  }

  /** Blocks the job's actor until the mailbox of `receiver` has capacity. The actor can still be paused or deleted. */
  holdJob(job: Job, receiver: string): void {
    const { actor } = job;
    const { row } = actor;
    const hasChanged = () => actor.queue[0] !== job || actor.row !== row;
    this.#blockSender(`job ${job.id}`, {
      receiver,
      hasChanged,
      resume: () => this.#deps.queue.schedule(actor),
    });
  }

  /** Returns the receiver whose full mailbox blocks the job, if there is one. */
  findBlocker(job: Job): string | undefined {
    return this.#blockedSenders.get(`job ${job.id}`)?.receiver;
  }

  stop(): void {
    this.#deps.timers.clear(POLL_TIMER);
  }

  #blockSender(key: string, sender: BlockedSender): void {
    const { timers, notify } = this.#deps;
    const { receiver } = sender;
    if (this.#blockedSenders.size === 0) timers.set(POLL_TIMER, POLL_MS, () => this.#poll());
    this.#blockedSenders.set(key, sender);
    if (this.#loggedReceivers.has(receiver)) return;
    this.#loggedReceivers.add(receiver);
    const text = `too many events wait for ${formatName(receiver)}, so its senders are being held back`;
    notify({ kind: 'full mailbox', actor: receiver, text });
  }

  #poll(): void {
    const { outbox, timers } = this.#deps;
    for (const [key, sender] of [...this.#blockedSenders]) {
      if (outbox.isFull(sender.receiver) && !sender.hasChanged()) continue;
      this.#blockedSenders.delete(key);
      sender.resume();
    }
    if (this.#blockedSenders.size > 0) timers.set(POLL_TIMER, POLL_MS, () => this.#poll());
  }
}
