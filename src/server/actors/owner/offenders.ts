import { fromJson } from '../../../../machines/json.ts';
import { explainEvent, splitName } from '../model/record.ts';
import { formatName } from '../step/step.ts';
import type { OwnerHost } from './ports.ts';
import type { Job } from './queue.ts';

type OffendersHost = Pick<OwnerHost, 'wallMs' | 'notify'> & {
  /** Whether a promise is still open that several executors have lost. */
  hasRepeatedPromise(): boolean;
};

/** The recent restarts that one kind of request has caused. */
type Offence = {
  /** Null once several actors have caused them. */
  readonly actor: string | null;
  readonly count: number;
  /** The time of the latest one. */
  readonly atMs: number;
  /** Until then, the executor belongs to other work. Infinity while it restarts. */
  yieldsUntilMs: number;
};

/** The longest wait for promises after the second restart. It doubles with each further one. */
const FIRST_WAIT_MS = 10_000;
/** An offence is forgotten after this time. */
const MEMORY_MS = 900_000;

/**
 * Keeps clients from ending the executor again and again, since a failed request does not suspend its actor. Each
 * restart loses the running batch and aborts the promises of all actors, so other work might never finish.
 *
 * From the second restart on, requests of the offending kind therefore wait: those for one actor, or for its type if
 * several actors offend. They wait for as long as the latest restart has cost, so they get at most half of the
 * executor's time. They wait longer while promises run that were lost more than once.
 */
export class Offenders {
  readonly #host: OffendersHost;
  readonly #offences = new Map<string, Offence>();
  /** The offence from which the executor has not recovered yet, and the time at which its batch began. */
  #unrecovered: { readonly offence: Offence; readonly beganMs: number } | null = null;

  constructor(host: OffendersHost) {
    this.#host = host;
  }

  /** Records that the step of this job has ended the executor, in a batch that began at `beganMs`. */
  add(job: Job, beganMs: number): void {
    const kind = classify(job);
    if (kind === null) return;
    const { name } = job.actor;
    const { actor = name, count = 0 } = this.#offences.get(kind) ?? {};
    const offence: Offence = {
      actor: actor === name ? name : null,
      count: count + 1,
      atMs: this.#host.wallMs(),
      yieldsUntilMs: Number.POSITIVE_INFINITY,
    };
    this.#offences.set(kind, offence);
    this.#unrecovered = { offence, beganMs };
    if (count === 0 || !this.#host.hasRepeatedPromise()) return;
    const text = `${formatName(name)} has ended the executor again, so requests of the kind "${kind}" wait for the promises that were aborted`;
    this.#host.notify({ kind: 'executor', actor: name, text });
  }

  /** Called whenever the executor is running. */
  noteRecovery(): void {
    if (this.#unrecovered === null) return;
    const { offence, beganMs } = this.#unrecovered;
    const nowMs = this.#host.wallMs();
    offence.yieldsUntilMs = nowMs + (nowMs - beganMs);
    this.#unrecovered = null;
  }

  holdsBack(job: Job): boolean {
    if (this.#offences.size === 0 || job.fault !== null) return false;
    const nowMs = this.#host.wallMs();
    // An offence in the future means that the clock was set back, which must not prolong the wait.
    for (const [kind, { atMs }] of this.#offences)
      if (nowMs < atMs || nowMs > atMs + MEMORY_MS) this.#offences.delete(kind);
    const offence = this.#offences.get(classify(job) ?? '');
    if (offence === undefined || offence.count === 1) return false;
    const { actor, count, atMs, yieldsUntilMs } = offence;
    if (actor !== null && actor !== job.actor.name) return false;
    if (nowMs < yieldsUntilMs) return true;
    return nowMs < atMs + FIRST_WAIT_MS * 2 ** (count - 2) && this.#host.hasRepeatedPromise();
  }
}

/** Returns the kind of a request, such as `order PAY`, or null if the job is none. */
function classify({ actor, cause, request }: Job): string | null {
  if (request === undefined || cause.type === 'message') return null;
  const action = cause.type === 'send' ? fromJson(explainEvent(cause.event)).type : cause.type;
  return `${splitName(actor.name)[0]} ${action}`;
}
