import type { IdempotencyKey } from '../../machines/operations.ts';
import type { Job, JobQueue, LoadedActor } from './owner-queue.ts';
import { type Edit, formatName } from './step.ts';
import type { ActorStore } from './store.ts';

/** A step is suspended after this many counted attempts. Its first attempt is not counted. */
export const MAX_COUNTED_ATTEMPTS = 4;

/** What a record says about a step. It is stored in the field `hash`. */
const BEGUN = 0;
const SUSPENDED = 1;
/** The step has ended without a commit, for example with a dead letter. It needs no further records. */
const HARMLESS = 2;

const NO_EDIT: Edit = { type: 'attempt', invocations: new Map() };

type AttemptsHost = {
  /** The fingerprint of the code. Other code gets new attempts. */
  readonly fingerprint: number;
  /** Commits an edit together with an idempotency record, ahead of the actor's queued jobs. */
  record(actor: LoadedActor, edit: Edit, key: IdempotencyKey, hash: number, done: () => void): void;
};

/** A step whose attempt is being counted. `number` is that of its next record. */
type Counted = { readonly job: Job; readonly key: string; number: number; attempts: number };

/**
 * Counts the attempts of steps that a new owner inherits. A step that ends or deposes its owner commits nothing, so each
 * new owner would run it again. Its attempt is therefore committed first, and a step with too many is suspended.
 *
 * The counts are idempotency records: they need no row, which a new actor lacks, and they expire by themselves.
 */
export class StepAttempts {
  readonly #store: ActorStore;
  readonly #queue: JobQueue;
  readonly #host: AttemptsHost;
  readonly #counted = new Map<Job, Counted>();
  /** The steps with an earlier counted attempt. Only the first one runs, so that no other shares its blame. */
  readonly #suspects = new Set<Counted>();
  /** The actors that have had such a step. Each of their inherited steps is counted by itself. */
  readonly #suspectedActors = new Set<string>();

  constructor(store: ActorStore, queue: JobQueue, host: AttemptsHost) {
    this.#store = store;
    this.#queue = queue;
    this.#host = host;
  }

  /**
   * Commits an attempt of the actor's first job, and then schedules the actor again.
   * @param key identifies the job's timer, message or invocation
   */
  begin(job: Job, key: string): void {
    const counted = { job, key: `${this.#host.fingerprint} ${key}`, number: 1, attempts: 0 };
    this.#counted.set(job, counted);
    this.#lookUp(counted);
  }

  /** Reports whether `begin` was called with this job. */
  has(job: Job): boolean {
    return this.#counted.has(job);
  }

  /**
   * Reports whether the attempt of this job also stands for the inherited steps that follow it in its turn. If one of
   * them ends the owner, the job is lost with it, and the next owner counts them one by one.
   */
  coversTurn(job: Job): boolean {
    return this.#counted.has(job) && !this.#suspectedActors.has(job.actor.name);
  }

  /** @param isHarmless the step has run, and has nothing to commit. So later owners will run it again */
  finish(job: Job, isHarmless: boolean): void {
    const counted = this.#counted.get(job);
    if (counted === undefined) return;
    this.#counted.delete(job);
    if (isHarmless && counted.attempts > 0) this.#record(counted, NO_EDIT, HARMLESS);
    const [first] = this.#suspects;
    if (!this.#suspects.delete(counted)) return;
    // The job has left its queue while it waited for another suspect.
    if (counted !== first) return this.#queue.schedule(job.actor);
    const [next] = this.#suspects;
    if (next !== undefined) this.#attempt(next);
  }

  #lookUp(counted: Counted): void {
    const { actor } = counted.job;
    this.#store.load(actor.name, buildKey(counted), ({ storedResult }) => {
      if (storedResult === null || storedResult === 'expired') return this.#decide(counted);
      if (storedResult.hash === HARMLESS) {
        counted.attempts = 0;
        return this.#queue.schedule(actor);
      }
      counted.number += 1;
      counted.attempts = storedResult.hash === SUSPENDED ? 0 : counted.attempts + 1;
      this.#lookUp(counted);
    });
  }

  #decide(counted: Counted): void {
    if (!this.#counted.has(counted.job)) return this.#queue.schedule(counted.job.actor);
    if (counted.attempts > 0) this.#suspectedActors.add(counted.job.actor.name);
    if (counted.attempts >= MAX_COUNTED_ATTEMPTS) return this.#suspend(counted);
    if (counted.attempts > 0) this.#suspects.add(counted);
    if (counted.attempts === 0 || this.#suspects.size === 1) this.#attempt(counted);
  }

  #attempt(counted: Counted): void {
    counted.attempts += 1;
    this.#record(counted, NO_EDIT, BEGUN, () => this.#queue.schedule(counted.job.actor));
  }

  #suspend(counted: Counted): void {
    const { job } = counted;
    const reason = `${MAX_COUNTED_ATTEMPTS + 1} owners have begun this step, and none has finished it; it may end or block its process`;
    counted.attempts = 0;
    const isExternal = job.cause.type === 'message' && job.cause.message.isExternal;
    if (job.actor.row === null || isExternal) job.fault = { reason };
    else {
      const edit = {
        type: 'suspend',
        reason: `${formatName(job.actor.name)} fails: ${reason}`,
        isCertain: true,
      } as const;
      this.#record(counted, edit, SUSPENDED);
    }
    this.#queue.schedule(job.actor);
  }

  #record(counted: Counted, edit: Edit, hash: number, done = () => {}): void {
    const key = buildKey(counted);
    counted.number += 1;
    this.#host.record(counted.job.actor, edit, key, hash, done);
  }
}

/** A client's key cannot contain a newline, so these keys collide with none. */
function buildKey({ job, key, number }: Counted): IdempotencyKey {
  return { clientId: `${job.actor.name}\n${key}\nattempt ${number}`, number: 0, ackedBelow: 0 };
}
