import type { ActorRow } from '../../machines/durable/changes.ts';
import { ERROR, type Outcome } from '../../machines/operations.ts';
import type { OwnerHost } from './ports.ts';
import { detailsOf, explanationOf } from './record.ts';
import { type Shown, show, showAsStored, titleOf, unreadable } from './step.ts';

/** The answer to a read of an actor, from its committed row. */

export const ABSENT: Outcome = { type: 'look_ok', view: null, takes: [] };

/** The answer for an actor that this code cannot read, while another process has other code. */
export function duringDeploy(fault: string): Extract<Outcome, { type: 'error' }> {
  const text = `${fault}. Another worker has other code, so repeat the request until the deploy has ended`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

/** The answer for an event that only the machine of another process takes. */
export function unknownEvent(type: string, event: string): Extract<Outcome, { type: 'error' }> {
  return duringDeploy(`this version of the machine ${type} does not take ${event}`);
}

/** Shows an actor as the present code reads it. Migrations run under the deadline of a step, and store nothing. */
export function present(
  { types, sandbox, wallMs }: Pick<OwnerHost, 'types' | 'sandbox' | 'wallMs'>,
  name: string,
  row: ActorRow,
): Shown {
  const stored = showAsStored(types, name, row);
  if (stored !== null && (row.details === '' || detailsOf(row).children === undefined)) return stored;
  const context = { nowMs: wallMs(), epoch: '', token: 'read', log() {}, sendLater() {} };
  const reason = `${titleOf(name)} cannot be read: its migration has passed its deadline of ${sandbox.deadlineMs} ms`;
  let shown: Shown | undefined;
  sandbox.run(() => {
    shown = sandbox.as(name, () => show(types, name, row, context));
  });
  return shown ?? unreadable(row, reason);
}

export function lookOf(
  { row, takes }: Shown,
  { index, sinceMs }: { readonly index: number; readonly sinceMs: number },
  nowMs: number,
): Outcome {
  return {
    type: 'look_ok',
    view: row.view,
    takes,
    details: explanationOf(row, sinceMs, nowMs),
    written: index,
  };
}
