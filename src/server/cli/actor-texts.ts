import ms from 'ms';
import type { ActorCount, ListedActor } from '../../client/actor-list.ts';
import { RequestFailed } from '../../client/request-failed.ts';
import type { ActorSnapshot, DetailedSnapshot, HistoryStep, OpenInvocation } from '../../client/snapshots.ts';
import type { BulkResult } from '../../client/wire/actor-lists.ts';
import { plainText } from '../../client/wire/rich-json.ts';
import { utcText, wallMs } from '../../core/platform/index.ts';
import { stateText } from '../../core/runtime/index.ts';
import { counted, formatNumber, innerFrames, shortened } from '../../core/util/index.ts';
import { isInternal } from '../../core/xstate/events.ts';
import { describeWait } from '../util/wait-text.ts';

/** What `actorum actors` prints for people. */

export type CountedGroup = ActorCount['groups'][number] & { readonly type: string };

export type DeadLetters = Pick<DetailedSnapshot, 'deadLetters' | 'deadLetterCount'>;

export const LIST_COLUMNS = ['ID', 'STATE', 'STATUS', 'VERSION', 'FOR', 'FIELDS'];
export const STEP_COLUMNS = ['INDEX', 'TIME', 'CAUSE', 'STATE', 'EVENT'];

export const actors = (count: number) => counted(count, 'actor');
/** Shows the progress of a pass over actors. Their number was counted before it, and more may have arrived since. */
export const progressText = (done: number, total: number) =>
  `${formatNumber(done)} of ${actors(Math.max(done, total))}`;
const span = (lengthMs: number) => (lengthMs < 1000 ? 'less than a second' : ms(lengthMs, { long: true }));
const age = (since: number | null) => (since === null ? '-' : span(wallMs() - since));
/** The API reports a suspended actor with XState's status `error`. */
export const statusName = (status: string) => (status === 'error' ? 'suspended' : status);
const statusText = (status: string, isRetrying = false) =>
  `${statusName(status)}${isRetrying ? ' (retrying)' : ''}`;
const stateOf = (value: unknown) => stateText(value as never) || '-';

/** Clients choose ids and events, and must not control the terminal of an operator. */
export function printable(text: string): string {
  return text.replace(
    /(?!\n)\p{Cc}/gu,
    (letter) => `\\x${letter.charCodeAt(0).toString(16).padStart(2, '0')}`,
  );
}

/** Rows in aligned columns. A long table is taken in parts, and its columns then only grow. */
export class TextTable {
  readonly #widths: number[] = [];
  #rows: (readonly string[])[] = [];

  constructor(...rows: readonly (readonly string[])[]) {
    for (const row of rows) this.add(row);
  }

  /** @returns the number of rows that are not taken yet */
  add(given: readonly string[]): number {
    const row = given.map((cell) => printable(cell).replaceAll('\n', '\\n'));
    for (const [index, { length }] of row.entries())
      this.#widths[index] = Math.max(this.#widths[index] ?? 0, Math.min(length, 60));
    return this.#rows.push(row);
  }

  take(): string {
    const line = (row: readonly string[]) =>
      row
        .map((cell, index) => cell.padEnd(this.#widths[index] ?? 0))
        .join('  ')
        .trimEnd();
    return this.#rows.splice(0).map(line).join('\n');
  }
}

export function listRow({
  id,
  value,
  status,
  retrying,
  version,
  since,
  fields,
}: ListedActor): readonly string[] {
  const pairs = Object.entries(fields).map(([name, field]) => `${name}=${shortened(String(field), 60)}`);
  return [
    id,
    stateOf(value),
    statusText(status, retrying),
    version ?? '-',
    age(since),
    pairs.join(' ') || '-',
  ];
}

export function stepRow({
  index,
  time,
  cause,
  from,
  ignored,
  earlierEvents,
  event,
  value,
  status,
  error,
  followsGap,
}: HistoryStep): readonly string[] {
  const { type, ...fields } = event;
  const earlier =
    cause === 'send' ? '(created the actor)' : `(the last of ${earlierEvents.length + 1} results)`;
  const notes = [
    type.startsWith('actorum.') ? '' : type,
    Object.keys(fields).length === 0 ? '' : shortened(plainText(fields), 100),
    from === undefined ? '' : `from ${from}`,
    earlierEvents.length === 0 ? '' : earlier,
    ignored ? '(ignored)' : '',
    error === undefined ? '' : `(${shortened(error, 200)})`,
    followsGap ? '(earlier steps are no longer kept)' : '',
  ];
  const state = stateOf(value) + (status === 'active' ? '' : ` (${statusName(status)})`);
  return [String(index), utcText(time), cause, state, notes.filter(Boolean).join(' ')];
}

export function countText(groups: readonly CountedGroup[], total: number): string {
  if (total === 0) return actors(0);
  const rows = groups.map(({ type, value, status, retrying, version, count, since }) => [
    type,
    stateOf(value),
    statusText(status, retrying),
    version ?? '-',
    formatNumber(count).padStart(Math.max(5, formatNumber(total).length)),
    age(since),
  ]);
  return `${new TextTable(['TYPE', 'STATE', 'STATUS', 'VERSION', 'COUNT', 'OLDEST'], ...rows).take()}\n${actors(total)}`;
}

/** What an operator can do for an actor that is paused, suspended or unreadable. */
function remedyText({ status, error }: ActorSnapshot): string {
  if (status === 'paused') return 'resume it';
  if (error?.includes(' cannot be read by this code: '))
    return 'deploy compatible code, or replace its state';
  return 'deploy a fix and retry it, or replace its state';
}

export function headline(title: string, { value, status }: ActorSnapshot): string {
  const where = stateText(value as never);
  const how = statusName(status);
  return `${title} is ${where === '' ? how : status === 'active' ? where : `${how} in ${where}`}`;
}

/** `--json` has the whole stack. */
const SHOWN_FRAMES = 10;

/** Explains why an actor is in its state. @param steps its latest ones */
export function explanationText(
  title: string,
  snapshot: DetailedSnapshot,
  steps: readonly HistoryStep[],
): string {
  const { status, since, error, stack, timers, invocations, accepts, version, context, output } = snapshot;
  const isHalted = status === 'paused' || status === 'error';
  const frames = innerFrames(stack, SHOWN_FRAMES).map((frame) => `  ${frame}`);
  const timerText = ({ event, due, child }: (typeof timers)[number]) => {
    const when = due > wallMs() ? `in ${span(due - wallMs())}` : `overdue for ${age(due)}`;
    return `${event ?? 'a delayed event'}${child === undefined ? '' : ` of ${child}`}: ${when} (${utcText(due)})`;
  };
  const sections: readonly (readonly [string, readonly string[]])[] = [
    ['error', error === undefined ? [] : [error, ...frames]],
    ['since', since === null ? [] : [`${age(since)} ago (${utcText(since)})`]],
    ['invocations', invocations.flatMap(invocationLines)],
    ['timers', timers.map(timerText)],
    ['dead letters', deadLetterLines(snapshot)],
    ['accepts', status === 'active' ? [accepts.join(', ') || 'no events'] : []],
    ['version', version === null ? [] : [version]],
    ['context', [shortened(plainText(context ?? null), 2000)]],
    ['output', output === undefined ? [] : [shortened(plainText(output), 2000)]],
    ['latest steps', steps.length === 0 ? [] : new TextTable(...steps.map(stepRow)).take().split('\n')],
    ['to fix', isHalted ? [remedyText(snapshot)] : []],
  ];
  return [headline(title, snapshot), ...sections.flatMap(([name, all]) => sectionLines(name, all))].join(
    '\n',
  );
}

/** Describes an actor that does not exist. It has dead letters if events have failed to create it. */
export function absenceText(title: string, letters: DeadLetters): string {
  const reason = letters.deadLetterCount > 0 ? ["see the node's log"] : [];
  return [
    `${title} does not exist`,
    ...sectionLines('dead letters', deadLetterLines(letters)),
    ...sectionLines('reason', reason),
  ].join('\n');
}

function sectionLines(name: string, lines: readonly string[]): readonly string[] {
  return lines.map((line, index) => `  ${(index === 0 ? name : '').padEnd(14)}${line}`);
}

/** `--json` has more. */
const SHOWN_DEAD_LETTERS = 10;

function deadLetterLines({ deadLetters, deadLetterCount }: DeadLetters): readonly string[] {
  const lines = deadLetters
    .slice(0, SHOWN_DEAD_LETTERS)
    .map(({ from, event }) => `${event.type} from ${from}`);
  const more = deadLetterCount - lines.length;
  return more > 0 ? [...lines, `and ${formatNumber(more)} more`] : lines;
}

function invocationLines(invocation: OpenInvocation): readonly string[] {
  const { id, src, kind, key, ageMs, attempts, concurrencyKey, error } = invocation;
  const doing = describeWait(invocation, (dueMs) => span(dueMs - wallMs()));
  const name = id === src || isInternal(src) ? id : `${src} as ${id}`;
  return [
    `${name} (${kind}): ${doing}, open for ${span(ageMs)}, ${counted(attempts, 'attempt')}`,
    ...(concurrencyKey == null ? [] : [`  concurrency key: ${JSON.stringify(concurrencyKey)}`]),
    ...(error === null ? [] : [`  last error: ${error}`]),
    `  key: ${key}`,
  ];
}

/** The most refusals that are printed without `--json`. */
const SHOWN_REFUSALS = 20;

export function bulkText(done: string, { changed, current = 0, refused }: BulkResult): string {
  const skipped = current === 0 ? '' : `; ${formatNumber(current)} needed no migration`;
  const more = refused.length - SHOWN_REFUSALS;
  return [
    `${done} ${actors(changed)}${skipped}${refused.length === 0 ? '' : `; ${formatNumber(refused.length)} refused:`}`,
    ...refused.slice(0, SHOWN_REFUSALS).map(({ text }) => `  ${text}`),
    ...(more > 0 ? [`  and ${formatNumber(more)} more; --json lists all`] : []),
  ].join('\n');
}

/** The message of the client, with advice that fits the command line. A refusal needs only the words of the node. */
export function failureText(error: Error): string {
  const isRefusal = error instanceof RequestFailed && error.applied === false && (error.status ?? 500) < 500;
  const said = isRefusal
    ? / attempts?: 4\d\d (.*?)\.(?: It was not applied\.)?$/s.exec(error.message)?.[1]
    : undefined;
  return (
    said ?? error.message.replace(/start this program with NODE_EXTRA_CA_CERTS=ca\.pem/, 'add --tls-ca FILE')
  );
}
