import { ERROR } from '../../../../machines/error-codes.ts';
import { jsonList, jsonObject, toJson } from '../../../../machines/util/index.ts';
import type { ActorRow, OutboxMessage } from '../../wire/actor-changes.ts';
import type { Outcome } from '../../wire/operations.ts';
import type { JobCause, ShowCall, StepReport } from '../executor/protocol.ts';
import { knowsEvent } from '../model/actor-types.ts';
import { explainActor, explainEvent, splitName } from '../model/record.ts';
import { MAX_PROMISES } from '../model/sources.ts';
import type { Edit } from '../step/cause.ts';
import { formatEarlierVersion } from '../step/history.ts';
import { formatName } from '../step/refusals.ts';
import type { StepRefusal } from '../step/result.ts';
import { type Shown, showAsStored, showUnreadable } from '../step/show.ts';
import type { OwnerDependencies } from './ports.ts';

/** This file builds the responses to actor reads from committed rows. */

export const ABSENT: Outcome = { type: 'read_actor_ok', view: null, accepts: [] };

/** Limits on the dead letters that a read of an actor returns: their number, and their approximate total length. */
export const SHOWN_DEAD_LETTERS = { limit: 1000, characters: 1_000_000 } as const;

/** Adds an actor's oldest dead letters to the outcome of a read. `count` is the total number of its dead letters. */
export function withDeadLetters(outcome: Outcome, oldest: readonly OutboxMessage[], count: number): Outcome {
  if (outcome.type !== 'read_actor_ok' || count === 0) return outcome;
  const items = oldest.map(({ from, event }) =>
    jsonObject({ from: toJson(from), event: explainEvent(event) }),
  );
  return { ...outcome, deadLetters: jsonObject({ deadLetters: jsonList(items), deadLetterCount: count }) };
}

/**
 * Builds a retryable error for use during a rolling deploy, when a worker with different code may soon own the actor.
 */
export function buildDeployError(fault: string): StepRefusal {
  const text = `${fault}. Another worker runs different code, so retry when the deploy has finished`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

/** Builds the retryable error for an event that only another process's version of the machine can handle. */
export function buildUnknownEventError(type: string, event: string): StepRefusal {
  return buildDeployError(`this version of the machine ${type} does not accept ${event}`);
}

/** Turns a rejection into a retryable error if a rolling deploy runs and another process's code may accept it. */
export function refuseDuringDeploy(
  deps: Pick<OwnerDependencies, 'types' | 'hasOtherCode'>,
  name: string,
  cause: JobCause | Edit,
  result: StepReport,
): StepReport {
  const { failure, event } = result;
  if (result.kind !== 'refused') return result;
  const [type] = splitName(name);
  if (!deps.hasOtherCode?.(type)) return result;
  if (failure?.isUnreadable) return { ...result, error: buildDeployError(failure.text) };
  const machine = deps.types.get(type)?.machine;
  if (cause.type !== 'send' || !event || !machine || knowsEvent(machine, event.type)) return result;
  return { ...result, error: buildUnknownEventError(type, event.type) };
}

/**
 * Reads an actor. If different code has stored the actor, the executor migrates it in memory first.
 * @param done receives the actor, or an error if the executor is unavailable. It may be called synchronously
 */
export function showActor(
  { types, executor }: Pick<OwnerDependencies, 'types' | 'executor'>,
  name: string,
  row: ActorRow,
  done: (shown: Shown | StepRefusal) => void,
): void {
  const stored = showAsStored(types, name, row);
  if (stored !== null) return done(stored);
  executor.call<Shown>('show', { name, row } satisfies ShowCall, (returned) => {
    if (returned.failure === undefined) return done(returned.value);
    const text = `${formatName(name)} cannot be read: ${returned.failure}`;
    done(
      returned.isLost
        ? { type: 'error', code: ERROR.temporarilyUnavailable, text }
        : showUnreadable(row, text),
    );
  });
}

/** @param isRateUsedUp tells that for the invocation with a key, or returns undefined if this node cannot know it */
export function buildReadOutcome(
  { types, maxPromises = MAX_PROMISES }: Pick<OwnerDependencies, 'types' | 'maxPromises'>,
  { row, accepts, fault }: Shown,
  stored: { readonly name: string; readonly row: ActorRow; readonly index: number; readonly sinceMs: number },
  nowMs: number,
  isRateUsedUp: (key: string) => boolean | undefined,
): Outcome {
  const explanation = explainActor(row, stored.sinceMs, nowMs, (children, child) => {
    const limits = types.findLimits(stored.name, children, child);
    const { concurrency, rate } = limits ?? {};
    if (concurrency !== undefined) {
      const limit = { option: 'concurrency', value: concurrency } as const;
      const isRate = rate && isRateUsedUp(child.key);
      return { limit: isRate ? null : limit, rate: isRate === false ? undefined : rate };
    }
    return { limit: limits && !rate ? { option: 'maxPromises', value: maxPromises } : null, rate };
  });
  return {
    type: 'read_actor_ok',
    view: row.view,
    accepts,
    details: jsonObject(explanation, {
      migratedFrom: formatEarlierVersion(stored.row, row),
      incompatible: fault !== undefined || undefined,
    }),
    written: stored.index,
  };
}
