import { ERROR } from '../../../../machines/error-codes.ts';
import { isRequestType } from '../../../../machines/server/actor-requests.ts';
import {
  type CauseType,
  type DurableActorEffect,
  type DurableActorEvent,
  durableActorMachine,
  type Resting,
} from '../../../../machines/server/index.ts';
import { invariant } from '../../../../machines/util/index.ts';
import { createStepper } from '../../../core/runtime/index.ts';
import { snapshotOf } from '../../../core/xstate/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import type { ActorType, ActorTypes } from '../model/actor-types.ts';
import { hasFailed, isStale, refillFields } from '../model/indexes.ts';
import { isLaterVersion } from '../model/migration.ts';
import {
  DAMAGED_MESSAGE,
  isDamaged,
  listInvocations,
  parseDetails,
  pausedRow,
  restingStateOf,
  splitName,
  withDetails,
  withStatus,
} from '../model/record.ts';
import { describeError } from '../model/values.ts';
import { type Cause, type Edit, inputTextOf, type UserCodeFault } from './cause.ts';
import { LiveActor } from './live-actor.ts';
import { buildRefusal, formatName, MAX_REASON_LENGTH, refuseUnknownType } from './refusals.ts';
import { restore } from './restore.ts';
import {
  HELD,
  type LiveResult,
  type MachineRun,
  refuse,
  type StepResult,
  UNCHANGED,
  type UserCodeFailure,
} from './result.ts';
import { type GroupContext, runMachine } from './run-machine.ts';
import { isCurrent, show } from './show.ts';
import type { StepContext } from './step-context.ts';

/**
 * This file executes one step of a durable actor: given the stored row and a trigger, it computes the new row. It is
 * shared by the runtime, `actorum check` and the history checker. It keeps no state between calls, so a step depends
 * only on what is stored.
 */

const stepper = createStepper(durableActorMachine);
const RESTING_SNAPSHOTS = new Map(
  (['absent', 'active', 'paused', 'done', 'suspended'] satisfies Resting[]).map((value) => [
    value,
    stepper.machine.resolveState({ value, context: { isExplicit: false, step: null } }),
  ]),
);

/**
 * Executes one step of an actor, and returns the result without storing it.
 * @param name the actor's name, as `type/id`
 * @param row the actor's stored row, or null if it does not exist
 * @param fault if set, the step fails with this fault without running user code
 */
export function step(
  types: ActorTypes,
  name: string,
  row: ActorRow | null,
  cause: Cause,
  context: GroupContext,
  fault: UserCodeFault | null = null,
): LiveResult {
  const type = types.get(splitName(name)[0]);
  if (type === undefined) return refuseUnknownType(name, cause);
  if (cause.type === 'index')
    return row === null ? UNCHANGED : reindex(types, type, name, row, context, fault);
  const checked = cause.type === 'message' ? cause.checked : undefined;
  if (checked?.kind === 'invalid') return { kind: 'deadLetter', reason: checked.reason };
  if (checked?.creationProblem && row === null)
    return { kind: 'deadLetter', reason: checked.creationProblem };
  // Drop a message addressed to a child of a deleted actor. Delivering it would recreate the actor.
  if (row === null && cause.type === 'message' && cause.message.child !== undefined) return UNCHANGED;
  const resting = restingStateOf(row);
  if ('onlyToStart' in cause && (row === null || resting !== 'active' || isCurrent(types, name, row)))
    return UNCHANGED;
  const isExplicit = type.isExplicit && types.environment.enforcesExplicitCreation;
  const before = stepper.at(RESTING_SNAPSHOTS.get(resting)!, {
    isExplicit,
    step: null,
  });
  const chartEvent = toChartEvent(type, row, cause);
  let { snapshot, effects } = stepper.step(before, chartEvent);
  let machineRun: MachineRun | null = null;
  if (effects[0]?.type === 'run') {
    const run = () => runMachine(types, type, name, row, resting, cause, context, fault);
    const seed = () => `${name} ${context.token} ${row?.view}`;
    machineRun = fault !== null ? run() : types.environment.runStep(context.nowMs, seed, run);
    ({ effects } = stepper.step(snapshot, machineRun));
  }
  // A read gives an incompatible actor the status `error`, so a retry must not call it healthy.
  const findMisfit = () =>
    row === null || isCurrent(types, name, row)
      ? undefined
      : (fault?.reason ?? show(types, name, row, context).fault);
  const result = applyEffects(effects, row, machineRun, () =>
    buildRefusal(type, name, row, chartEvent.type as CauseType, machineRun, findMisfit),
  );
  if (row !== null && isDamaged(row) && (result.kind === 'stepped' || result.kind === 'suspended'))
    return isRequestType(cause.type)
      ? refuse(ERROR.abort, `${formatName(name)} cannot change: ${DAMAGED_MESSAGE}`)
      : HELD;
  if (machineRun === null || machineRun.type === 'step.taken') return result;
  return { event: machineRun.event, failure: machineRun.failure, thrown: machineRun.thrown, ...result };
}

function toChartEvent(
  { version }: ActorType,
  row: ActorRow | null,
  cause: Exclude<Cause, { type: 'index' }>,
): DurableActorEvent {
  if (cause.type === 'retry')
    return { type: 'retry', hasDeadLetters: 'hasDeadLetters' in cause && cause.hasDeadLetters };
  if (cause.type === 'send' || cause.type === 'message')
    return { type: cause.type, hasInput: inputTextOf(cause) !== undefined };
  if (cause.type === 'import') return { type: 'create' };
  if (cause.type !== 'recover') return { type: cause.type };
  return { type: 'recover', isOutdated: row !== null && isLaterVersion(version, row.summary.version) };
}

/** Carries out what the chart has decided. The first effect determines the kind of the result. */
function applyEffects(
  [effect, next]: readonly DurableActorEffect[],
  row: ActorRow | null,
  machineRun: MachineRun | null,
  refuseRequest: () => StepResult,
): LiveResult {
  switch (effect?.type) {
    case 'write':
      invariant(machineRun?.type === 'step.taken', 'only a step that was taken is written');
      return next?.type === 'pause' && machineRun.result.kind === 'stepped'
        ? { ...machineRun.result, row: pausedRow(machineRun.result.row) }
        : machineRun.result;
    case 'suspend':
      invariant(row !== null && machineRun?.type === 'step.failed', 'only a failed step suspends its actor');
      return suspend(row, machineRun.failure);
    case 'keep':
      invariant(machineRun?.type === 'step.unknown', 'only an unknown event becomes a dead letter');
      return {
        kind: 'deadLetter',
        reason: machineRun.reason,
        ...(machineRun.isRefused && { isRefused: true }),
      };
    case 'pause':
      return recordRepair(row && pausedRow(row));
    case 'discard':
      return recordRepair(row);
    case 'erase':
      return row === null ? UNCHANGED : { kind: 'deleted' };
    case 'refuse':
      return refuseRequest();
    case 'hold':
      return HELD;
    case 'run':
    case undefined:
      return UNCHANGED;
  }
}

/** Recomputes an actor's indexed fields. The result has a new row only if the stored fields were outdated. */
function reindex(
  types: ActorTypes,
  type: ActorType,
  name: string,
  row: ActorRow,
  context: StepContext,
  fault: UserCodeFault | null,
): StepResult {
  const stored = { fields: row.fields, stamp: row.summary.stamp };
  if (!isStale(type.indexes, stored.stamp) && !hasFailed(stored.stamp)) return UNCHANGED;
  const live = new LiveActor(types, type, name, context);
  const compute = () => {
    try {
      if (fault !== null) throw new Error(fault.reason);
      restore(live, row);
      return refillFields(type, stored, snapshotOf(live.root) as never);
    } catch (error) {
      return refillFields(type, stored, describeError(error));
    } finally {
      live.phase = 'discarded';
    }
  };
  const { fields, stamp, failure } = types.environment.runStep(context.nowMs, () => name, compute);
  const refilled = { ...row, fields, summary: { ...row.summary, stamp } };
  const result: StepResult = stamp === stored.stamp ? UNCHANGED : { kind: 'updated', row: refilled };
  if (failure === null) return result;
  const text = `lookups do not find ${formatName(name)}: ${failure.slice(0, MAX_REASON_LENGTH)}`;
  return { ...result, failure: { text, isUnreadable: true } };
}

/** Stores a repair that runs no machine as a step, so that the history shows it. */
function recordRepair(row: ActorRow | null): StepResult {
  return row === null ? UNCHANGED : { kind: 'stepped', row, emitted: '[]', sent: [], isIgnored: false };
}

/** Suspends an actor: sets its status to `error` and records the reason, but keeps its state. */
function suspend(row: ActorRow, failure: UserCodeFailure): StepResult {
  const { text: reason, stack } = failure;
  const details = { suspended: reason, ...(stack && { stack: stack.slice(0, MAX_STACK_LENGTH) }) };
  return { kind: 'suspended', row: withDetails(withStatus(row, 'error', reason), details), failure };
}

const MAX_STACK_LENGTH = 8000;
/** Applies an internal update to an actor's row. Does nothing unless the actor is active. */
export function applyEdit(
  name: string,
  row: ActorRow,
  edit: Exclude<Edit, { type: 'due' | 'expire' }>,
): StepResult {
  if (row.summary.status !== 'active' || isDamaged(row)) return UNCHANGED;
  if (edit.type === 'suspend') {
    const { reason, stack, source } = edit;
    if (source === 'invocations' && !row.needsRecovery) return UNCHANGED;
    if (typeof source === 'object' && !listInvocations(row).some(({ key }) => key === source.key))
      return UNCHANGED;
    return suspend(row, { text: reason, isUnreadable: false, stack });
  }
  const { children = [] } = parseDetails(row, name);
  const updatedChildren = children.map((child) => {
    const invocation = child.invocation && edit.invocations.get(child.key);
    return invocation === undefined ? child : { ...child, invocation };
  });
  if (updatedChildren.every((child, position) => child === children[position])) return UNCHANGED;
  return { kind: 'updated', row: withDetails(row, { children: updatedChildren }, name) };
}
