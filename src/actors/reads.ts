import type { ActorRow, OutboxMessage } from '../../machines/durable/changes.ts';
import { ERROR, type Outcome } from '../../machines/operations.ts';
import { knowsEvent } from './actor-types.ts';
import type { OwnerHost } from './ports.ts';
import { explainActor, explainEvent, splitName } from './record.ts';
import {
  type Cause,
  formatName,
  type Shown,
  type StepResult,
  show,
  showAsStored,
  showUnreadable,
} from './step.ts';

/** This file builds the responses to actor reads from committed rows. */

export const ABSENT: Outcome = { type: 'look_ok', view: null, takes: [] };

/** A read lists the oldest dead letters of an actor, up to this number and about this total length. */
export const SHOWN_UNDELIVERED = { limit: 1000, characters: 1_000_000 } as const;

/**
 * Adds an actor's dead letters to the outcome of a read.
 * @param count the number of all its dead letters
 */
export function withUndelivered(outcome: Outcome, oldest: readonly OutboxMessage[], count: number): Outcome {
  if (outcome.type !== 'look_ok' || count === 0) return outcome;
  const items = oldest.map(
    ({ from, event }) => `{"from":${JSON.stringify(from)},"event":${explainEvent(event)}}`,
  );
  return { ...outcome, undelivered: `"undelivered":[${items}],"undeliveredCount":${count}` };
}

/**
 * Builds a retryable error for use during a rolling deploy, when a worker with different code may soon own the actor.
 */
export function buildDeployError(fault: string): Extract<Outcome, { type: 'error' }> {
  const text = `${fault}. Another worker has other code, so repeat the request until the deploy has ended`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

/** Builds the retryable error for an event that only another process's version of the machine can handle. */
export function buildUnknownEventError(type: string, event: string): Extract<Outcome, { type: 'error' }> {
  return buildDeployError(`this version of the machine ${type} does not take ${event}`);
}

/** Makes the refusal of a request retryable if another process has code that may serve it. */
export function refuseDuringDeploy(
  host: Pick<OwnerHost, 'types' | 'hasOtherCode'>,
  name: string,
  cause: Cause,
  result: StepResult,
): StepResult {
  const { refusal, failure, event } = result;
  if (refusal === undefined) return result;
  const [type] = splitName(name);
  if (!host.hasOtherCode?.(type)) return result;
  if (failure?.isUnreadable) return { ...result, refusal: buildDeployError(failure.text) };
  const machine = host.types.get(type)?.machine;
  if (cause.type !== 'send' || !event || !machine || knowsEvent(machine, event.type)) return result;
  return { ...result, refusal: buildUnknownEventError(type, event.type) };
}

/**
 * Reads an actor, migrating it in memory to the current machine version. Migrations run in the sandbox, with the same
 * deadline as a step.
 */
export function showActor(
  { types, sandbox, wallMs }: Pick<OwnerHost, 'types' | 'sandbox' | 'wallMs'>,
  name: string,
  row: ActorRow,
): Shown {
  const stored = showAsStored(types, name, row);
  if (stored !== null) return stored;
  const context = { nowMs: wallMs(), epoch: '', token: 'read', log() {}, sendLater() {} };
  const reason = `${formatName(name)} cannot be read: its migration has passed its deadline of ${sandbox.deadlineMs} ms`;
  let shown: Shown | undefined;
  sandbox.run(() => {
    shown = sandbox.as(name, () => show(types, name, row, context));
  });
  return shown ?? showUnreadable(row, reason);
}

export function buildReadOutcome(
  { row, takes }: Shown,
  { index, sinceMs }: { readonly index: number; readonly sinceMs: number },
  nowMs: number,
): Outcome {
  return {
    type: 'look_ok',
    view: row.view,
    takes,
    details: explainActor(row, sinceMs, nowMs),
    written: index,
  };
}
