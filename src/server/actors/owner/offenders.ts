import type { JsonEvent } from '../../../../machines/operations.ts';
import { fromJson } from '../../../../machines/util/index.ts';
import { explainEvent, splitName } from '../model/record.ts';
import { formatName } from '../step/refusals.ts';
import type { OwnerDependencies } from './ports.ts';
import type { Job } from './queue.ts';

type OffendersDependencies = Pick<OwnerDependencies, 'wallMs' | 'notify'> & {
  /** Whether a promise is still open that several executors have lost. */
  hasRepeatedPromise(): boolean;
};

/** The number of recent restarts with one cause, and the time of the latest. */
type Restarts = { readonly count: number; readonly atMs: number };

/** The restarts that one kind of request has caused. */
type Offence = Restarts & {
  /** `lostId` is the highest job id at the latest restart that this actor has caused. */
  readonly byActor: Map<string, Restarts & { readonly reason: string; readonly lostId: number }>;
  /** Until then, the executor belongs to other work. Infinity while it restarts. */
  yieldsUntilMs: number;
};

/** The backoff after the second restart. It doubles with each restart after that. */
const FIRST_BACKOFF_MS = 10_000;
/** An offence is forgotten after this time. */
const MEMORY_MS = 900_000;

/**
 * A circuit breaker for requests and SQL events that end the executor, since their failure does not suspend their actor.
 * Each restart loses the running batch and aborts the promises of all actors, so other work might never finish.
 *
 * - The actor's queued requests of that kind are refused.
 * - From its second restart on, so are new requests and SQL events, for a backoff.
 * - If several actors offend, requests of that kind wait for as long as the latest restart has cost, so they get at most
 *   half of the executor's time. They wait longer while promises run that were lost more than once.
 */
export class Offenders {
  readonly #deps: OffendersDependencies;
  readonly #offences = new Map<string, Offence>();
  /** The offence from which the executor has not recovered yet, and the time at which its batch began. */
  #unrecovered: { readonly offence: Offence; readonly beganMs: number } | null = null;

  constructor(deps: OffendersDependencies) {
    this.#deps = deps;
  }

  /** Records that the step of this job has ended the executor, in a batch that began at `beganMs`. */
  add(job: Job, reason: string, beganMs: number, lostId: number): void {
    const kind = classify(job);
    if (kind === null) return;
    const { name } = job.actor;
    const atMs = this.#deps.wallMs();
    const previous = this.#offences.get(kind);
    const offence: Offence = {
      count: (previous?.count ?? 0) + 1,
      atMs,
      byActor: previous?.byActor ?? new Map(),
      yieldsUntilMs: Number.POSITIVE_INFINITY,
    };
    offence.byActor.set(name, { count: (offence.byActor.get(name)?.count ?? 0) + 1, atMs, reason, lostId });
    this.#offences.set(kind, offence);
    this.#unrecovered = { offence, beganMs };
    if (previous === undefined) return;
    const text = `"${kind}" has ended the executor again, in ${formatName(name)}, so such requests are delayed or refused for a while`;
    this.#deps.notify({ kind: 'executor', actor: name, text });
  }

  /** Called whenever the executor is running. */
  noteRecovery(): void {
    if (this.#unrecovered === null) return;
    const { offence, beganMs } = this.#unrecovered;
    const nowMs = this.#deps.wallMs();
    offence.yieldsUntilMs = nowMs + (nowMs - beganMs);
    this.#unrecovered = null;
  }

  /** Returns the reason why this job must not run, or null if it may. */
  findRefusal(job: Job): string | null {
    const own = this.#findOffence(job)?.byActor.get(job.actor.name);
    if (own === undefined) return null;
    const wasQueued = job.cause.type !== 'message' && job.id <= own.lostId;
    if (!wasQueued && !this.#isBackingOff(own)) return null;
    return `${formatName(job.actor.name)} did not run this step, because one like it has just failed: ${own.reason}`;
  }

  holdsBack(job: Job): boolean {
    const offence = this.#findOffence(job);
    if (offence === undefined || offence.byActor.size === 1 || job.cause.type === 'message') return false;
    if (this.#deps.wallMs() < offence.yieldsUntilMs) return true;
    return this.#isBackingOff(offence) && this.#deps.hasRepeatedPromise();
  }

  #isBackingOff({ count, atMs }: Restarts): boolean {
    return count > 1 && this.#deps.wallMs() < atMs + FIRST_BACKOFF_MS * 2 ** (count - 2);
  }

  #findOffence(job: Job): Offence | undefined {
    if (this.#offences.size === 0 || job.fault !== null) return undefined;
    const nowMs = this.#deps.wallMs();
    // An offence in the future means that the clock was set back, which must not prolong the wait.
    for (const [kind, { atMs }] of this.#offences)
      if (nowMs < atMs || nowMs > atMs + MEMORY_MS) this.#offences.delete(kind);
    return this.#offences.get(classify(job) ?? '');
  }
}

/** Returns the kind of a request or SQL event, such as `order PAY`, or null if the job is neither. */
function classify({ actor, cause, request }: Job): string | null {
  if (cause.type === 'message' ? !cause.message.isExternal : request === undefined) return null;
  const event = cause.type === 'message' ? cause.message.event : cause.type === 'send' ? cause.event : null;
  return `${splitName(actor.name)[0]} ${event === null ? cause.type : (fromJson(explainEvent(event)) as JsonEvent).type}`;
}
