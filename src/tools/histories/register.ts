import { type HistoryEvent, type Json, KEY_DOES_NOT_EXIST, PRECONDITION_FAILED } from './history.ts';
import { canonicalJson, show } from './json.ts';
import { invalid, type RecordedOperation } from './operations.ts';

/** The state that an operation needs at the moment when it takes effect. The numbers are stored in typed arrays. */
export const NEED = {
  /** A write: any state. */
  nothing: 0,
  /** A read or a cas: exactly this value. */
  value: 1,
  /** A read of null: the key is absent, or its value is null. */
  nullOrAbsent: 2,
  /** A read or a cas that was refused because the key was absent. */
  absent: 3,
  /** A cas that was refused because of the value: the key has another one. */
  presentButNot: 4,
  /** A cas that may create the key: the key is absent, or has this value. */
  absentOr: 5,
  /** An impossible reply: a cas that may create the key was refused because the key was absent. */
  impossible: 6,
  /** A refused cas whose error code does not count: the key is absent, or has another value. */
  not: 7,
} as const;
export type Need = (typeof NEED)[keyof typeof NEED];

/**
 * An operation on one register, reduced to what the search needs: the period in which it takes effect, the state that
 * it needs, and its effect. Values are canonical texts.
 */
export type RegisterStep = {
  readonly operation: RecordedOperation;
  /** History index of the invocation. */
  readonly calledAt: number;
  /** History index of the completion; Infinity when the operation may take effect at any later time, or never. */
  readonly returnedAt: number;
  readonly need: Need;
  /** The value in `need`; empty if there is none. */
  readonly needed: string;
  /** The value after the operation; undefined if it does not change the register. */
  readonly written: string | undefined;
};

/**
 * Whether the state meets the step's need.
 * @param state the value of the register; undefined when the key is absent
 */
export function isEnabled(
  { need, needed }: Pick<RegisterStep, 'need' | 'needed'>,
  state: string | undefined,
): boolean {
  switch (need) {
    case NEED.nothing:
      return true;
    case NEED.value:
      return state === needed;
    case NEED.nullOrAbsent:
      return state === undefined || state === 'null';
    case NEED.absent:
      return state === undefined;
    case NEED.presentButNot:
      return state !== undefined && state !== needed;
    case NEED.absentOr:
      return state === undefined || state === needed;
    case NEED.not:
      return state !== needed;
    case NEED.impossible:
      return false;
  }
}

/** Whether the step can observe that the register has this value. */
export function observes(step: RegisterStep, value: string): boolean {
  return step.need !== NEED.nothing && isEnabled(step, value);
}

/**
 * Converts an operation into a step. Returns undefined if it tells nothing about the register: a read without a
 * result, or an operation that did not happen and observed nothing.
 *
 * @param ignoresCasCodes whether a refused cas shows only that the value was not `from`
 * @throws HistoryError when it is not an operation of a register, or its value is missing
 */
export function stepOf(operation: RecordedOperation, ignoresCasCodes = false): RegisterStep | undefined {
  switch (operation.f) {
    case 'read':
      return readStep(operation);
    case 'write':
      return writeStep(operation);
    case 'cas':
      return casStep(operation, ignoresCasCodes);
    default: {
      const problem = `is ${show(operation.f)}; a register knows "read", "write" and "cas"`;
      throw invalid(operation.invocation, 'f', problem);
    }
  }
}

/** The process of the write that `initialStep` adds. No client has this number. */
export const INITIAL_PROCESS = -1;

/** A write of the register's initial value, which ends before the history begins. */
export function initialStep(key: Json, value: Json): RegisterStep {
  const write = { process: INITIAL_PROCESS, f: 'write', key };
  const invocation = { ...write, value, type: 'invoke', index: -2, timeMs: 0 } as const;
  const completion = { ...invocation, type: 'ok', index: -1 } as const;
  return writeStep({ ...write, outcome: 'ok', invocation, completion })!;
}

function readStep(operation: RecordedOperation): RegisterStep | undefined {
  if (operation.outcome === 'fail' && operation.completion?.error === KEY_DOES_NOT_EXIST) {
    return step(operation, NEED.absent, '', undefined);
  }
  if (operation.outcome !== 'ok') return undefined;
  const value = requiredValue(operation.completion!, 'the value that was read');
  if (value === null) return step(operation, NEED.nullOrAbsent, '', undefined);
  return step(operation, NEED.value, canonicalJson(value), undefined);
}

function writeStep(operation: RecordedOperation): RegisterStep | undefined {
  const value = requiredValue(operation.invocation, 'the value to write');
  checkEcho(operation, value);
  if (operation.outcome === 'fail') return undefined;
  return step(operation, NEED.nothing, '', canonicalJson(value));
}

function casStep(operation: RecordedOperation, ignoresCodes: boolean): RegisterStep | undefined {
  const value = requiredValue(operation.invocation, 'the pair [from, to]');
  if (!Array.isArray(value) || value.length !== 2) {
    const problem = `is ${show(value)}; a cas carries the pair [from, to]`;
    throw invalid(operation.invocation, 'value', problem);
  }
  checkEcho(operation, value);
  const [from, to] = value.map(canonicalJson) as [string, string];
  const creates = operation.invocation.createIfNotExists === true;
  if (operation.outcome === 'fail') return refusalStep(operation, from, creates, ignoresCodes);
  if (creates) return step(operation, NEED.absentOr, from, to);
  // A cas from a value to itself changes nothing, so it counts as a read. As an `info` it tells nothing.
  if (from !== to) return step(operation, NEED.value, from, to);
  return operation.outcome === 'ok' ? step(operation, NEED.value, from, undefined) : undefined;
}

/** A cas that the register refused is an observation. */
function refusalStep(
  operation: RecordedOperation,
  from: string,
  creates: boolean,
  ignoresCodes: boolean,
): RegisterStep | undefined {
  const error = operation.completion?.error;
  if (ignoresCodes && !creates && (error === PRECONDITION_FAILED || error === KEY_DOES_NOT_EXIST))
    return step(operation, NEED.not, from, undefined);
  if (error === PRECONDITION_FAILED) return step(operation, NEED.presentButNot, from, undefined);
  if (error !== KEY_DOES_NOT_EXIST) return undefined;
  return step(operation, creates ? NEED.impossible : NEED.absent, '', undefined);
}

function step(
  operation: RecordedOperation,
  need: Need,
  needed: string,
  written: string | undefined,
): RegisterStep {
  const returnedAt =
    operation.outcome === 'info' || operation.completion === undefined
      ? Number.POSITIVE_INFINITY
      : operation.completion.index;
  return { operation, calledAt: operation.invocation.index, returnedAt, need, needed, written };
}

function requiredValue(event: HistoryEvent, meaning: string): Json {
  if (event.value !== undefined) return event.value;
  throw invalid(event, 'value', `is missing; it must be ${meaning}`);
}

/** A completion may leave the value out, but must not have another one. */
function checkEcho({ invocation, completion }: RecordedOperation, value: Json): void {
  if (completion?.value === undefined || canonicalJson(completion.value) === canonicalJson(value)) return;
  const problem = `is ${show(completion.value)}, but event ${invocation.index} began with ${show(value)}`;
  throw invalid(completion, 'value', problem);
}
