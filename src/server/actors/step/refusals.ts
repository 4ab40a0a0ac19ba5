import type { AnyEventObject } from 'xstate';
import { ERROR } from '../../../../machines/error-codes.ts';
import type { CauseType } from '../../../../machines/server/index.ts';
import { fromJson } from '../../../../machines/util/index.ts';
import { stateText } from '../../../core/runtime/index.ts';
import { isInternal, REJECTED, RESOLVED } from '../../../core/xstate/events.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { type ActorType, listEventTypes } from '../model/actor-types.ts';
import { listInvocations, parseView, splitName } from '../model/record.ts';
import { type Cause, eventTextOf, hasType } from './cause.ts';
import { type MachineRun, refuse, type StepResult, UNCHANGED } from './result.ts';

/** This file writes the texts of refused requests and failed steps. */

/** Formats an actor's name for errors and logs. For example, `order/o-17` becomes `order o-17`. */
export function formatName(name: string): string {
  return splitName(name).join(' ');
}

export function refuseUnknownType(name: string, cause: Cause): StepResult {
  if (cause.type === 'discard') return UNCHANGED;
  if (cause.type === 'message') return { kind: 'deadLetter', reason: describeMissingType(name) };
  const text = `${formatName(name)} cannot be read: the process that runs it has no machine "${splitName(name)[0]}"; start it with that machine`;
  return { ...refuse(ERROR.keyDoesNotExist, text), failure: { text, isUnreadable: true } };
}

export function describeMissingType(name: string): string {
  return `this code has no machine "${splitName(name)[0]}"`;
}

export const MAX_REASON_LENGTH = 2000;
export function describeCause(row: ActorRow | null, cause: Cause): string {
  if (cause.type === 'invocation') {
    if (!hasType(cause.event)) return 'an event without a type';
    const { type } = cause.event;
    const promise = listInvocations(row).find(({ key }) => key === cause.from);
    if (promise === undefined || (type !== RESOLVED && type !== REJECTED)) return type;
    // If XState generated the promise's id (such as `0.order.charging`), show the more readable name from `setup`
    // instead.
    const name = /^\d+\./.test(promise.id) && !isInternal(promise.src) ? promise.src : promise.id;
    return `the ${type === RESOLVED ? 'output' : 'error'} of its promise ${name}`;
  }
  const text = eventTextOf(cause);
  const type = !text.startsWith('{') ? null : (fromJson(text) as AnyEventObject).type;
  if (cause.type === 'migrate') return 'its migration';
  return (
    type ?? (row === null ? 'its creation' : cause.type === 'replace' ? 'its new state' : `a ${cause.type}`)
  );
}

export function buildRefusal(
  type: ActorType,
  name: string,
  row: ActorRow | null,
  cause: CauseType,
  machineRun: MachineRun | null,
  findMisfit: () => string | undefined,
): StepResult {
  const title = formatName(name);
  const shown = machineRun?.type === 'step.ignored' ? machineRun.row : row;
  if (shown === null && machineRun === null) {
    const advice =
      cause === 'send'
        ? '; its type requires explicit creation, so create it with PUT, or send the event with an input'
        : '';
    return refuse(ERROR.keyDoesNotExist, `${title} does not exist${advice}`);
  }
  const { value = null, status = 'error', output } = shown === null ? {} : parseView(shown);
  const accepts =
    status === 'active' && !machineRun?.failure?.isUnreadable ? listEventTypes(type.machine, value) : [];
  const refused = (text: string) => refuse(ERROR.abort, text, { refusal: { value, accepts } });
  if (machineRun?.failure !== undefined) return refused(machineRun.failure.text);
  if (cause === 'create') return refused(`${title} exists already`);
  if (status === 'paused') return refused(`${title} is paused; resume it first`);
  const misfit = cause === 'retry' ? findMisfit() : undefined;
  if (misfit !== undefined)
    return refused(`${misfit}. A retry cannot help: deploy code that can read it, or replace its state`);
  if (cause === 'retry')
    return refused(
      `${title} is not suspended and has no dead letters to redeliver, so there is nothing to retry`,
    );
  if (status === 'done' && cause !== 'send')
    return refused(`${title} is done, so there is nothing to ${cause}`);
  if (status === 'error')
    return refused(`${output}. It is suspended until it is retried, replaced or deleted`);
  if (cause === 'migrate') return refused(`${title} needs no migration`);
  if (cause === 'fire') return refused(`${title} has no such timer; it may have fired or been cancelled`);
  const event = String(machineRun?.event?.type);
  const where = status === 'active' ? stateText(value) || status : status;
  const why = accepts.includes(event)
    ? `a guard refuses this ${event}`
    : accepts.length === 0
      ? 'it accepts no events'
      : `it accepts ${accepts.join(', ')}, not ${event}`;
  return refused(`${title} ${row === null ? 'does not exist, and would start as' : 'is'} ${where}: ${why}`);
}
