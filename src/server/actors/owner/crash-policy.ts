import type { ExecutorEnding, ExecutorTask } from '../../../../machines/server/index.ts';
import { counted } from '../../../core/util/index.ts';
import type { Source } from '../model/sources.ts';
import { formatName } from '../step/refusals.ts';
import { CulpritSearch, type SearchStep } from './culprit-search.ts';
import type { OwnerDependencies } from './ports.ts';
import { type Concurrency, Throttle } from './throttle.ts';

type CrashPolicyDependencies = Pick<OwnerDependencies, 'executor' | 'timers' | 'wallMs' | 'notify'> & {
  /** Whether the actor has an open invocation or an uncommitted job. */
  hasWork(name: string): boolean;
  /** Whether an invocation waits because of `limitOf`. */
  isThrottled(): boolean;
  /** Called when invocations that had to wait may be able to start. */
  onRelease(): void;
};

/** An invocation that was running when the executor crashed. */
export type LostInvocation = {
  readonly actor: string;
  readonly key: string;
  readonly isPromise: boolean;
  /** The time since the start of its attempt. */
  readonly ageMs: number;
};

const TICK_TIMER = 'crash policy';
const SEARCH_TIMER = 'culprit search';
const TICK_MS = 250;
/**
 * A suspect runs alone for `marginMs` plus twice the age of its invocations. Other invocations wait meanwhile, so
 * only ages up to `firstAgeMs` count, or up to `laterAgeMs` if the previous crash had the same suspect.
 */
const TRIAL = { marginMs: 2000, firstAgeMs: 2500, laterAgeMs: 60_000 } as const;
/** A suspect that crashes with more promises than this is not blamed yet. They may succeed if fewer run at a time. */
const MAX_BLAMED_PROMISES = 2;
/**
 * The number of related crashes after which callbacks are limited, too. They are limited only as a last resort: a
 * callback may never end, so one that waits for a slot might never start.
 */
const CRASHES_TO_LIMIT_CALLBACKS = 3;
/** Two crashes that are further apart are unrelated. */
const RELATED_CRASH_WINDOW_MS = 900_000;

/**
 * Decides which actor is to blame for an executor crash, and which invocations may run afterwards.
 *
 * A signal or a full heap can hit any code, so the actor that was running is only a suspect. It gets a trial, in which
 * no other actor's invocations run, and is blamed if the executor crashes in its code again.
 */
export class CrashPolicy {
  readonly #deps: CrashPolicyDependencies;
  readonly #throttle = new Throttle();
  readonly #search = new CulpritSearch();
  #searchStep: SearchStep = { heldBack: new Set(), trialMs: null };
  /** `isShared` is true if the suspect is thought to crash in code that belongs to no actor. */
  #trial: { readonly actor: string; readonly isShared: boolean; leftMs: number } | null = null;
  #previousSuspect: string | null = null;
  /** The current series of related crashes, with the time and the lost invocations of the latest one. */
  #crashSeries = { crashes: 0, atMs: 0, keys: new Set<string>() };

  constructor(deps: CrashPolicyDependencies) {
    this.#deps = deps;
  }

  /** Whether the invocations of this actor must not start now. */
  holdsBack(name: string): boolean {
    return this.#trial === null ? this.#searchStep.heldBack.has(name) : this.#trial.actor !== name;
  }

  /** Returns how many invocations of this source's kind may run, counting all sources. */
  limitOf({ isPromise }: Source): number {
    const { promises, callbacks } = this.#throttle.limits;
    if (!isPromise) return callbacks;
    return this.#trial === null ? promises : Math.max(promises, MAX_BLAMED_PROMISES);
  }

  /** Returns the task that has caused the crash, or null if there is no evidence against any. */
  onCrash(ending: ExecutorEnding, lost: readonly LostInvocation[]): ExecutorTask | null {
    const { suspect, isCertain } = ending;
    if (isCertain) return suspect === 'module' ? this.#continueSearch(lost) : suspect;
    const promises = lost.filter(({ isPromise }) => isPromise).length;
    const culprit = promises <= MAX_BLAMED_PROMISES ? this.#findInTrial(suspect) : null;
    this.#trial = null;
    this.#tickSoon();
    if (culprit !== null) {
      this.#throttle.lift();
      this.#crashSeries.keys.clear();
      return culprit;
    }
    this.#countCrash(lost);
    if (promises > 1) this.#halveConcurrency('promises', promises, ending);
    else if (suspect === 'module') this.#beginTrial(this.#continueSearch(lost), lost, true);
    else if (ending.isOutOfMemory && this.#crashSeries.crashes >= CRASHES_TO_LIMIT_CALLBACKS)
      this.#halveConcurrency('callbacks', lost.length - promises, ending);
    if (suspect !== 'module') this.#beginTrial(suspect, lost, false);
    return null;
  }

  stop(): void {
    this.#deps.timers.clear(TICK_TIMER);
    this.#deps.timers.clear(SEARCH_TIMER);
  }

  /** Returns the task to blame if the actor on trial was running at the crash. */
  #findInTrial(suspect: ExecutorEnding['suspect']): ExecutorTask | null {
    if (this.#trial === null) return null;
    const { actor, isShared } = this.#trial;
    if (suspect === 'module') return isShared ? { actor, id: 0 } : null;
    return suspect?.actor === actor ? suspect : null;
  }

  #countCrash(lost: readonly LostInvocation[]): void {
    const { crashes, atMs, keys } = this.#crashSeries;
    const nowMs = this.#deps.wallMs();
    const lostAgain = lost.filter(({ key }) => keys.has(key)).length;
    const isSameWork = 2 * lostAgain > keys.size && nowMs - atMs < RELATED_CRASH_WINDOW_MS;
    this.#crashSeries = {
      crashes: isSameWork || this.#throttle.isActive ? crashes + 1 : 1,
      atMs: nowMs,
      keys: new Set(lost.map(({ key }) => key)),
    };
  }

  #halveConcurrency(
    kind: keyof Concurrency,
    running: number,
    { isOutOfMemory = false }: ExecutorEnding,
  ): void {
    if (running <= 1) return;
    this.#throttle.halve(kind, running, { isRepeat: this.#crashSeries.crashes > 1, isOutOfMemory });
    const limit = counted(this.#throttle.limits[kind], kind.slice(0, -1));
    const text = `the executor crashed with ${running} ${kind} running, so it is limited to ${limit} for a while`;
    this.#deps.notify({ kind: 'executor', text });
  }

  #beginTrial(suspect: ExecutorTask | null, lost: readonly LostInvocation[], isShared: boolean): void {
    if (suspect === null || suspect.actor === '') return;
    const { actor } = suspect;
    const maxAgeMs = isShared || actor === this.#previousSuspect ? TRIAL.laterAgeMs : TRIAL.firstAgeMs;
    const ages = lost
      .filter((invocation) => invocation.actor === actor && invocation.ageMs <= maxAgeMs)
      .map(({ ageMs }) => ageMs);
    this.#previousSuspect = actor;
    this.#trial = { actor, isShared, leftMs: TRIAL.marginMs + 2 * Math.max(0, ...ages) };
    const text = `${formatName(actor)} may have caused the crash, so the invocations of other actors wait briefly`;
    this.#deps.notify({ kind: 'executor', actor, text });
  }

  #continueSearch(lost: readonly LostInvocation[]): ExecutorTask | null {
    const step = this.#search.onCrash(new Set(lost.map(({ actor }) => actor)), this.#deps.wallMs());
    this.#followSearch(step);
    return step.culprit === undefined ? null : { actor: step.culprit, id: 0 };
  }

  #followSearch(step: SearchStep): void {
    const { timers, onRelease } = this.#deps;
    this.#searchStep = step;
    if (step.trialMs === null) return timers.clear(SEARCH_TIMER);
    timers.set(SEARCH_TIMER, step.trialMs, () => {
      this.#followSearch(this.#search.onSurvival());
      onRelease();
    });
  }

  #tickSoon(): void {
    this.#deps.timers.set(TICK_TIMER, TICK_MS, () => {
      if (this.#deps.executor.isRunning) this.#countSurvival();
      if (this.#trial !== null || this.#throttle.isActive) this.#tickSoon();
    });
  }

  /** Ends the trial or raises the limits, once the executor has run for long enough. */
  #countSurvival(): void {
    const { hasWork, isThrottled, onRelease } = this.#deps;
    if (this.#trial !== null) {
      this.#trial.leftMs -= TICK_MS;
      if (this.#trial.leftMs > 0 && hasWork(this.#trial.actor)) return;
      this.#trial = null;
    } else if (this.#searchStep.trialMs !== null) return;
    else if (isThrottled()) this.#throttle.advance(TICK_MS);
    else this.#throttle.lift();
    onRelease();
  }
}
