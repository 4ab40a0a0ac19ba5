import { invariant } from '../../../../machines/util/index.ts';
import type { AttemptKind, IdempotencyKey, Outcome } from '../../wire/operations.ts';
import type { Edit } from '../step/cause.ts';
import { formatName } from '../step/refusals.ts';
import type { ActiveRequest } from './idempotency.ts';
import type { Job, JobQueue, LoadedActor } from './queue.ts';
import type { ActorStore } from './store.ts';

/** An actor is suspended after this many recorded attempts of one step. The very first attempt is not recorded. */
export const MAX_COUNTED_ATTEMPTS = 4;

const NO_EDIT: Edit = { type: 'attempt', invocations: new Map() };

type StepAttemptsDependencies = {
  /** A hash of the deployed machines. It is part of each record's key, so changing them resets the counts. */
  readonly fingerprint: number;
  /** Commits an internal update together with an idempotency record, ahead of the actor's queued jobs. */
  record(actor: LoadedActor, edit: Edit, request: ActiveRequest): void;
};

/** A step whose attempts are being counted. `number` is the sequence number of its next attempt record. */
type CountedStep = { readonly job: Job; readonly key: string; number: number; attempts: number };

/**
 * Protects against crash loops. A step that crashes or blocks its process commits nothing, so each new owner would run
 * it again. A new owner therefore commits an attempt record before it repeats such a step, and suspends the actor after
 * too many attempts. This applies only where the user's code runs in the node's process (`InProcessExecutor`).
 *
 * Attempts are stored as idempotency records, because those expire by themselves and work before the actor exists.
 */
export class StepAttempts {
  readonly #store: ActorStore;
  readonly #queue: JobQueue;
  readonly #deps: StepAttemptsDependencies;
  readonly #countedSteps = new Map<Job, CountedStep>();
  /** Steps with an earlier recorded attempt. They run one at a time, so that a crash is blamed on the right one. */
  readonly #suspects = new Set<CountedStep>();
  /** The actors that have had a step in `#suspects`. Each of their repeated steps gets its own attempt record. */
  readonly #suspectedActors = new Set<string>();

  constructor(store: ActorStore, queue: JobQueue, deps: StepAttemptsDependencies) {
    this.#store = store;
    this.#queue = queue;
    this.#deps = deps;
  }

  /**
   * Commits an attempt record for the actor's first queued job, and then lets the actor run.
   * @param key identifies the timer, message or invocation that triggered the job
   */
  begin(job: Job, key: string): void {
    invariant(!this.#countedSteps.has(job), 'the attempts of a job are counted once');
    const countedStep = { job, key: `${this.#deps.fingerprint} ${key}`, number: 1, attempts: 0 };
    this.#countedSteps.set(job, countedStep);
    this.#loadAttemptRecords(countedStep);
  }

  /** Reports whether the attempts of this job are already being counted. */
  has(job: Job): boolean {
    return this.#countedSteps.has(job);
  }

  /**
   * Reports whether this job's attempt record also covers the actor's next steps in the same batch. If one of those
   * crashes the process, this job stays uncommitted too, and the next owner records each step separately.
   */
  coversSequence(job: Job): boolean {
    return this.#countedSteps.has(job) && !this.#suspectedActors.has(job.actor.name);
  }

  /**
   * Stops counting a finished job, and lets the next suspected step run.
   * @param isHarmless true if the step ran but committed nothing, so that later owners will run it again
   */
  finish(job: Job, isHarmless: boolean): void {
    const countedStep = this.#countedSteps.get(job);
    if (countedStep === undefined) return;
    this.#countedSteps.delete(job);
    if (isHarmless && countedStep.attempts > 0) this.#commitRecord(countedStep, NO_EDIT, 'harmless');
    const [first] = this.#suspects;
    if (!this.#suspects.delete(countedStep)) return;
    // The job was removed from its queue before its turn as a suspect came. Just let its actor continue.
    if (countedStep !== first) return this.#queue.schedule(job.actor);
    const [next] = this.#suspects;
    if (next !== undefined) this.#beginAttempt(next);
  }

  #loadAttemptRecords(countedStep: CountedStep): void {
    const { actor } = countedStep.job;
    this.#store.load(actor.name, buildKey(countedStep), ({ storedResult }) => {
      if (storedResult === null || storedResult === 'expired') return this.#runOrSuspend(countedStep);
      const { kind } = storedResult.outcome as Extract<Outcome, { type: 'step_attempt' }>;
      if (kind === 'harmless') {
        countedStep.attempts = 0;
        return this.#queue.schedule(actor);
      }
      countedStep.number += 1;
      countedStep.attempts = kind === 'suspended' ? 0 : countedStep.attempts + 1;
      this.#loadAttemptRecords(countedStep);
    });
  }

  #runOrSuspend(countedStep: CountedStep): void {
    if (!this.#countedSteps.has(countedStep.job)) return this.#queue.schedule(countedStep.job.actor);
    if (countedStep.attempts > 0) this.#suspectedActors.add(countedStep.job.actor.name);
    if (countedStep.attempts >= MAX_COUNTED_ATTEMPTS) return this.#suspend(countedStep);
    if (countedStep.attempts > 0) this.#suspects.add(countedStep);
    if (countedStep.attempts === 0 || this.#suspects.size === 1) this.#beginAttempt(countedStep);
  }

  #beginAttempt(countedStep: CountedStep): void {
    countedStep.attempts += 1;
    this.#commitRecord(countedStep, NO_EDIT, 'begun', () => this.#queue.schedule(countedStep.job.actor));
  }

  #suspend(countedStep: CountedStep): void {
    const { job } = countedStep;
    const reason = `${MAX_COUNTED_ATTEMPTS + 1} owners started this step without finishing it; it may crash or block its process`;
    countedStep.attempts = 0;
    const isExternal = job.cause.type === 'message' && job.cause.message.isExternal;
    if (job.actor.row === null || isExternal) job.fault = { reason };
    else {
      const text = `${formatName(job.actor.name)} fails: ${reason}`;
      this.#commitRecord(countedStep, { type: 'suspend', reason: text, source: 'actor' }, 'suspended');
    }
    this.#queue.schedule(job.actor);
  }

  #commitRecord(countedStep: CountedStep, edit: Edit, kind: AttemptKind, reply = () => {}): void {
    const idempotencyKey = buildKey(countedStep);
    countedStep.number += 1;
    this.#deps.record(countedStep.job.actor, edit, {
      idempotencyKey,
      outcome: { type: 'step_attempt', kind },
      hash: 0,
      ifIndex: undefined,
      deadline: null,
      storedResult: null,
      reply,
    });
  }
}

/** Builds the idempotency key of an attempt record. It contains newlines, so it cannot collide with a client's key. */
function buildKey({ job, key, number }: CountedStep): IdempotencyKey {
  return { clientId: `${job.actor.name}\n${key}\nattempt ${number}`, number: 0, ackedBelow: 0 };
}
