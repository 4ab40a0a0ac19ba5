import type { ActorRow } from '../../machines/durable/changes.ts';
import { ERROR, type Outcome } from '../../machines/operations.ts';
import type { OwnerHost } from './ports.ts';
import { explainActor, parseDetails } from './record.ts';
import { formatName, type Shown, show, showAsStored, showUnreadable } from './step.ts';

/** Builds the answer to a read of an actor from its committed row. */

export const ABSENT: Outcome = { type: 'look_ok', view: null, takes: [] };

/** Turns a failure into an error that the client can retry, because a worker with other code may soon own the actor. */
export function buildDeployError(fault: string): Extract<Outcome, { type: 'error' }> {
  const text = `${fault}. Another worker has other code, so repeat the request until the deploy has ended`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

/** The answer for an event that only the machine of another process takes. */
export function buildUnknownEventError(type: string, event: string): Extract<Outcome, { type: 'error' }> {
  return buildDeployError(`this version of the machine ${type} does not take ${event}`);
}

/** Shows an actor as the present code reads it. Migrations run under the deadline of a step, and store nothing. */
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
