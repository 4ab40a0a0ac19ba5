import type { ActorRow } from '../../machines/durable/changes.ts';
import { ERROR, type Outcome } from '../../machines/operations.ts';
import type { OwnerHost } from './ports.ts';
import { explainActor, parseDetails } from './record.ts';
import { formatName, type Shown, show, showAsStored, showUnreadable } from './step.ts';

/** This file builds the responses to actor reads from committed rows. */

export const ABSENT: Outcome = { type: 'look_ok', view: null, takes: [] };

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
  if (stored !== null && (row.details === '' || parseDetails(row).children === undefined)) return stored;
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
