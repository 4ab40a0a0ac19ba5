import { durationText } from '../../core/runtime/introspection/labels.ts';
import { stateText } from '../../core/runtime/plain-data.ts';
import { counted, truncated } from '../../core/util/format.ts';
import { dataText, isHandledIn } from '../paths/events.ts';
import { formatSteps } from './given-steps.ts';
import type { Mismatch } from './session.ts';
import type { TestPath } from './test-path.ts';

/** Of a longer path, the table shows only the end. */
const MAX_ROWS = 40;

/** The steps of a failing path, the first difference, and the options that repeat it. @param notes further paragraphs */
export function formatMismatch(
  { path, text, causes }: Mismatch,
  notes: readonly string[],
  isGiven: boolean,
): string {
  const paths = path.list();
  const rows = paths.map((one) => [
    one.length === 0 ? '' : `${one.length}.`,
    describeStep(one),
    describeState(one),
  ]);
  const widths = [0, 1].map((column) => Math.max(...rows.map((row) => row[column]!.length)));
  const lines = rows
    .slice(-MAX_ROWS)
    .map(([number, step, state]) =>
      `  ${number!.padStart(widths[0]!)} ${step!.padEnd(widths[1]!)}  ${state}`.trimEnd(),
    );
  const when = path.length === 0 ? 'at its start' : `after ${counted(path.length, 'step')}`;
  return [
    `The implementation differs from the machine ${when}:`,
    lines.join('\n'),
    text,
    ...causes,
    ...notes,
    ...(isGiven || path.length === 0
      ? []
      : [`To keep this path as a test, add these options:\n\n${formatSteps(path).join('\n')}`]),
  ].join('\n\n');
}

/** Whether the last step is an event that no active state handles. */
function isIgnored({ step, previous }: TestPath): boolean {
  return step?.kind === 'event' && !isHandledIn(previous!.state, step.event.type);
}

/** A step in words, such as `pay (ignored)`, `wait 2 s` or `charge done (late)`. */
export function describeStep(path: TestPath): string {
  const { step, ended, subject, input } = path;
  const { inputs = [], node } = subject.model;
  if (step === null && node !== undefined) return `start ${node}`;
  if (step === null) return inputs.length > 1 ? `start with ${dataText(inputs[input], 60)}` : 'start';
  if (step.kind === 'restart') return 'restart';
  if (step.kind === 'wait') return `wait ${durationText(step.waitMs)}`;
  if (step.kind === 'event') {
    const { type, ...data } = step.event;
    const payload = Object.keys(data).length === 0 ? '' : ` ${dataText(data, 60)}`;
    return `${type}${payload}${isIgnored(path) ? ' (ignored)' : ''}`;
  }
  const output = step.kind === 'result' && step.output !== undefined ? ` ${dataText(step.output, 60)}` : '';
  return `${step.actor} ${step.kind === 'result' ? 'done' : 'error'}${output}${ended!.isLate ? ' (late)' : ''}`;
}

function describeState({ state, started }: TestPath): string {
  const calls = [...new Set(started.map(({ actor }) => actor))];
  const parts = [stateText(state.value), ...(calls.length === 0 ? [] : [`calls ${calls.join(', ')}`])];
  const text = parts.filter((part) => part !== '').join('; ');
  return text === '' ? '' : `→ ${truncated(text, 100)}`;
}
