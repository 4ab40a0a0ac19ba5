import type { Json } from './history.ts';
import { canonicalJson, show } from './json.ts';
import { clientOf, describeFailedWrite, nodeOf, type RecordedOperation } from './operations.ts';
import { INITIAL_PROCESS, isEnabled, NEED, type RegisterStep } from './register.ts';
import { findLongestOrder } from './search.ts';
import { shrink } from './shrink.ts';

/** Why a register's history is not linearizable. */
export type Violation = {
  /** The operations that may follow the longest order, none of which can take effect. Empty if that order is unknown. */
  readonly stuck: readonly RecordedOperation[];
  /** The smallest set of contradictory operations found. The other operations do not matter. */
  readonly core: readonly RecordedOperation[];
  /** The core in one sentence, without a full stop. */
  readonly title: string;
  /** The operation in `core` that is impossible given the others; null if none can be singled out. */
  readonly culprit: RecordedOperation | null;
  /** A multi-line, human-readable description. */
  readonly text: string;
};

const SHOWN_EFFECTS = 8;
const SHOWN_STUCK = 12;
const SHOWN_CORE = 30;
/** The limit for the configurations in the search for the longest order. */
const MAX_STATES = { base: 10_000, perStep: 10 };

/**
 * Explains an illegal history of one register, after porcupine's partial linearizations.
 *
 * @param failed the writes and compare-and-sets that got a definite error, and so are no steps
 */
export function explainViolation(
  key: Json,
  steps: readonly RegisterStep[],
  failed: readonly RecordedOperation[],
): Violation {
  const order = findLongestOrder(steps, MAX_STATES.base + MAX_STATES.perStep * steps.length);
  const stuck = order === null ? [] : nextOnes(steps, new Set(order));
  const smallest = shrink(steps);
  const refused = findRefusedWriter(smallest, steps);
  const core =
    refused === undefined ? smallest : [refused, ...smallest].sort((a, b) => a.calledAt - b.calledAt);
  const failedWriter = findFailedWriter(core, failed);
  const sentence =
    refused === undefined ? sentenceOf(key, core, failedWriter) : explainRefusedValue(key, smallest[0]!);
  const text = [
    `Key ${show(key)} is not linearizable${sentence === null ? '' : `. ${sentence}`}.`,
    '',
    `The smallest contradiction found, ${core.length} of ${steps.length} operations, in the order of their invocations:`,
    ...describeCore(core),
    // A shorter order may end before a correct operation.
    ...(order === null ? [] : describeDeadEnd(steps, order, stuck)),
  ].join('\n');
  return {
    stuck: stuck.map((step) => step.operation),
    core: [...(failedWriter ? [failedWriter] : []), ...core.map((step) => step.operation)].filter(
      ({ process }) => process !== INITIAL_PROCESS,
    ),
    title:
      sentence ??
      `Key ${show(key)} is not linearizable: no order of these operations fits what they returned`,
    culprit: sentence === null ? null : (smallest.at(-1)?.operation ?? null),
    text,
  };
}

/**
 * One sentence for the simple case: a reply contradicts earlier writes, which had completed before. Null for all
 * other cases.
 */
function sentenceOf(
  key: Json,
  core: readonly RegisterStep[],
  failedWriter?: RecordedOperation,
): string | null {
  const [last, latest] = [core.at(-1), core.at(-2)];
  if (last === undefined) return null;
  if (latest === undefined) return explainUnwrittenValue(key, last, failedWriter);
  const writes = core.slice(0, -1);
  const isPlain = writes.every(
    ({ written, returnedAt }, i) => written !== undefined && returnedAt < core[i + 1]!.calledAt,
  );
  if (!isPlain) return null;
  const { f, invocation, completion } = last.operation;
  const node = nodeOf(last.operation);
  const written = latest.written!;
  if (last.need === NEED.absent) {
    const writer = latest.operation.invocation.node ?? 'a client';
    return `${node} said that key ${show(key)} does not exist after ${writer === node ? 'it' : writer} had written it`;
  }
  if (f === 'read') {
    const seen = completion?.value ?? null;
    const stale = `Stale read of key ${show(key)}: ${node} returned`;
    return seen === null
      ? `${stale} nothing after ${written} had been written`
      : `${stale} ${show(seen)} after ${written} had replaced it`;
  }
  if (f !== 'cas' || !Array.isArray(invocation.value)) return null;
  const change = `key ${show(key)} from ${invocation.value.map((value) => show(value)).join(' to ')}`;
  const did = last.written === undefined ? 'refused to change' : 'changed';
  return `${node} ${did} ${change} after ${written} had been written`;
}

/** The sentence for a single impossible reply: it refers to a value that was never written. */
function explainUnwrittenValue(
  key: Json,
  { need, needed, operation }: RegisterStep,
  failedWriter?: RecordedOperation,
): string | null {
  const node = nodeOf(operation);
  const failure = failedWriter && `but ${describeFailedWrite(failedWriter)}`;
  if (need === NEED.value)
    return `${node} found ${needed} at key ${show(key)}, ${failure ?? 'which no client had written'}`;
  if (need !== NEED.presentButNot) return null;
  return `${node} found a value other than ${needed} at key ${show(key)}, ${failure ?? 'but no client had written one'}`;
}

/** If the core is a single operation, a failed write that would have made it possible. */
function findFailedWriter(
  [reader, ...others]: readonly RegisterStep[],
  failed: readonly RecordedOperation[],
) {
  if (reader === undefined || others.length > 0) return undefined;
  return failed.findLast(({ f, invocation: { index, value = null } }) => {
    const written = f === 'cas' && Array.isArray(value) ? value[1] : value;
    return index < reader.returnedAt && isEnabled(reader, canonicalJson(written));
  });
}

/**
 * If the core is a single operation that has found an unwritten value, the refused cas that would have written it. A
 * server that executes a repeated cas twice refuses the second copy, although the first one has taken effect.
 */
function findRefusedWriter(
  [reader, ...others]: readonly RegisterStep[],
  steps: readonly RegisterStep[],
): RegisterStep | undefined {
  if (reader?.need !== NEED.value || others.length > 0) return undefined;
  return steps.findLast(
    ({ calledAt, operation: { f, outcome, invocation } }) =>
      f === 'cas' &&
      outcome === 'fail' &&
      calledAt < reader.returnedAt &&
      Array.isArray(invocation.value) &&
      canonicalJson(invocation.value[1]) === reader.needed,
  );
}

function explainRefusedValue(key: Json, { needed, operation }: RegisterStep): string {
  return `${nodeOf(operation)} found ${needed} at key ${show(key)}, although the cas that would have written it was refused`;
}

/** The end of the longest order, and why no operation can follow it. */
function describeDeadEnd(
  steps: readonly RegisterStep[],
  order: readonly RegisterStep[],
  stuck: readonly RegisterStep[],
): string[] {
  const state = stateAfter(order);
  const shown = stuck.slice(0, SHOWN_STUCK);
  const required = (some: readonly RegisterStep[]) =>
    some.filter((step) => Number.isFinite(step.returnedAt)).length;
  return [
    '',
    `The longest possible order covers ${required(order)} of the ${required(steps)} operations that took place.${order.length > 0 ? ' It ends with:' : ''}`,
    ...describeOrder(order),
    '',
    `The register then ${state === undefined ? 'does not exist' : `holds ${state}`}. One of these operations must come next, and none can:`,
    ...shown.map((step) => `  ${describeOperation(step.operation)}: ${obstacle(step, state)}`),
    ...(shown.length < stuck.length ? [`  … ${stuck.length - shown.length} more`] : []),
  ];
}

function stateAfter(order: readonly RegisterStep[]): string | undefined {
  return order.findLast((step) => step.written !== undefined)?.written;
}

/** The required steps that may come next: no other remaining step had returned before they were called. */
function nextOnes(
  steps: readonly RegisterStep[],
  placed: ReadonlySet<RegisterStep>,
): readonly RegisterStep[] {
  const left = steps.filter((step) => Number.isFinite(step.returnedAt) && !placed.has(step));
  const barrier = left.reduce((least, step) => Math.min(least, step.returnedAt), Number.POSITIVE_INFINITY);
  return left.filter((step) => step.calledAt < barrier);
}

function obstacle(step: RegisterStep, state: string | undefined): string {
  const held = state === undefined ? 'there is no such key' : `the register holds ${state}`;
  switch (step.need) {
    case NEED.value:
      return `needs ${step.needed}, but ${held}`;
    case NEED.nullOrAbsent:
      return `needs null or no key, but ${held}`;
    case NEED.absent:
      return `needs the key to be absent, but ${held}`;
    case NEED.presentButNot:
    case NEED.not:
      return `needs a value other than ${step.needed}, but ${held}`;
    case NEED.absentOr:
      return `needs ${step.needed} or no key, but ${held}`;
    default:
      return 'impossible reply: this cas creates a missing key, so it cannot fail because the key is missing';
  }
}

/** The last steps of an order, each with the value after it if it may have changed the register. */
function describeOrder(order: readonly RegisterStep[]): string[] {
  const shown = order.slice(-SHOWN_EFFECTS).map(({ operation }, i, last) => {
    const value = stateAfter(order.slice(0, order.length - last.length + i + 1));
    const isChange = operation.f !== 'read' && operation.outcome !== 'fail';
    return `  ${describeOperation(operation)}${isChange ? `, now ${show(JSON.parse(value!))}` : ''}`;
  });
  const earlier = order.length - shown.length;
  return earlier > 0 ? [`  … ${earlier} earlier`, ...shown] : shown;
}

/** The operations, each with a bar from its invocation to its completion. */
function describeCore(core: readonly RegisterStep[]): string[] {
  const lines = core.map(({ operation }) => `  ${describeOperation(operation)}`);
  // The impossible operation is usually the last one, so the earlier ones are left out.
  if (core.length > SHOWN_CORE)
    return [`  … ${core.length - SHOWN_CORE} earlier`, ...lines.slice(-SHOWN_CORE)];
  const moments = core.flatMap((step) => [step.calledAt, step.returnedAt]).filter(Number.isFinite);
  moments.sort((a, b) => a - b);
  const width = Math.max(...lines.map((line) => line.length));
  return core.map((step, i) => {
    const from = moments.indexOf(step.calledAt);
    const to = Number.isFinite(step.returnedAt) ? moments.indexOf(step.returnedAt) : moments.length;
    const end = Number.isFinite(step.returnedAt) ? '|' : '…';
    return `${lines[i]?.padEnd(width)}  ${' '.repeat(from)}|${'-'.repeat(to - from - 1)}${end}`;
  });
}

/**
 * Describes an operation on one line, such as
 * `client c3 at n1: cas [1,2] ok at index 7 (events 4 to 9, 1.5 to 2.3 ms)`.
 * @param when replaces the text in parentheses
 */
export function describeOperation(operation: RecordedOperation, when?: string): string {
  const { invocation, completion, process, f, outcome } = operation;
  if (process === INITIAL_PROCESS) return `the initial value ${show(invocation.value)}`;
  const reads = f === 'read' || f === 'ryw_read' || f === 'final_read';
  const key = f === 'final_read' && invocation.key !== undefined ? ` of key ${show(invocation.key)}` : '';
  const seen = completion?.value === undefined ? '' : ` -> ${show(completion.value)}`;
  const value = reads ? seen : ` ${show(invocation.value)}`;
  const creates = invocation.createIfNotExists === true ? ' (may create)' : '';
  const error = completion?.error === undefined ? '' : ` ${completion.error}`;
  const known = outcome !== 'info' && completion !== undefined;
  const events = known
    ? `events ${invocation.index} to ${completion.index}`
    : `from event ${invocation.index}`;
  const [from, to] = [invocation, completion ?? invocation].map(({ timeMs }) => Number(timeMs.toFixed(1)));
  const times = known ? `${from} to ${to} ms` : `from ${from} ms`;
  const shown = completion?.shownIndex === undefined ? '' : ` at index ${completion.shownIndex}`;
  const server = completion?.servedBy === undefined ? '' : ` by ${completion.servedBy}`;
  const asked = invocation.node === undefined ? '' : ` at ${invocation.node}`;
  return `${clientOf(operation)}${asked}: ${f}${key}${value}${creates} ${outcome}${error}${shown}${server} (${when ?? `${events}, ${times}`})`;
}
