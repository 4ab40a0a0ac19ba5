import { fromJson } from '../../../../machines/json.ts';
import { explainEvent, splitName } from '../model/record.ts';
import { formatName } from '../step/step.ts';
import type { OwnerHost } from './ports.ts';
import type { Job } from './queue.ts';

type OffendersHost = Pick<OwnerHost, 'wallMs' | 'notify'> & {
  /** Whether a promise is still open that several executors have lost. */
  hasRepeatedPromise(): boolean;
};

/** The recent restarts that one kind of request has caused. `actor` is null once several actors have caused them. */
type Offence = { readonly actor: string | null; readonly count: number; readonly atMs: number };

/** The longest wait after the second restart. It doubles with each further one. */
const FIRST_WAIT_MS = 10_000;
/** An offence is forgotten after this time. */
const MEMORY_MS = 900_000;

/**
 * Keeps clients from ending the executor again and again. Each restart aborts the promises of all actors, and a failed
 * request does not suspend its actor, so a long promise might never finish. While promises run that were lost more than
 * once, requests of the offending kind therefore wait: those for one actor, or for its type if several actors offend.
 */
export class Offenders {
  readonly #host: OffendersHost;
  readonly #offences = new Map<string, Offence>();

  constructor(host: OffendersHost) {
    this.#host = host;
  }

  /** Records that the step of this job has ended the executor. */
  add(job: Job): void {
    const kind = classify(job);
    if (kind === null) return;
    const { name } = job.actor;
    const { actor = name, count = 0 } = this.#offences.get(kind) ?? {};
    this.#offences.set(kind, {
      actor: actor === name ? name : null,
      count: count + 1,
      atMs: this.#host.wallMs(),
    });
    if (count === 0 || !this.#host.hasRepeatedPromise()) return;
    const text = `${formatName(name)} has ended the executor again, so requests of the kind "${kind}" wait for the promises that were aborted`;
    this.#host.notify({ kind: 'executor', actor: name, text });
  }

  holdsBack(job: Job): boolean {
    if (this.#offences.size === 0 || job.fault !== null) return false;
    const nowMs = this.#host.wallMs();
    for (const [kind, { atMs }] of this.#offences) if (nowMs > atMs + MEMORY_MS) this.#offences.delete(kind);
    if (!this.#host.hasRepeatedPromise()) return false;
    const offence = this.#offences.get(classify(job) ?? '');
    if (offence === undefined || offence.count === 1) return false;
    const { actor, count, atMs } = offence;
    return (actor === null || actor === job.actor.name) && nowMs < atMs + FIRST_WAIT_MS * 2 ** (count - 2);
  }
}

/** Returns the kind of a request, such as `order PAY`, or null if the job is none. */
function classify({ actor, cause, request }: Job): string | null {
  if (request === undefined || cause.type === 'message') return null;
  const action = cause.type === 'send' ? fromJson(explainEvent(cause.event)).type : cause.type;
  return `${splitName(actor.name)[0]} ${action}`;
}
