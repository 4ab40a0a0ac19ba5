import type { Json } from '../../../machines/util/index.ts';
import { isFields } from '../../core/wire/index.ts';
import { findTypeTag } from './kinds.ts';
import type { ActorResponse, SentStep } from './responses.ts';

/** What the console makes of a history: the changes of the context, and a test. */

/** `before` or `after` is undefined for a value that was added or removed. */
export type ValueChange = {
  readonly path: readonly (string | number)[];
  readonly before: Json | undefined;
  readonly after: Json | undefined;
};

const MAX_CHANGES = 50;
const MAX_DEPTH = 8;

/** The innermost values that differ, at most 50. */
export function changesOf(before: Json | undefined, after: Json | undefined): readonly ValueChange[] {
  const changes: ValueChange[] = [];
  const visit = (path: ValueChange['path'], old: Json | undefined, next: Json | undefined): void => {
    if (changes.length >= MAX_CHANGES || isSameText(old, next)) return;
    const [oldTag, nextTag] = [findTypeTag(old), findTypeTag(next)];
    if (oldTag !== undefined || nextTag !== undefined) {
      // A tag is no field. A map or a set has the paths of its list, and a date changes as a whole.
      if (oldTag?.name === nextTag?.name && typeof oldTag?.value === 'object')
        visit(path, oldTag.value, nextTag?.value);
      else changes.push({ path, before: old, after: next });
    } else if (path.length < MAX_DEPTH && Array.isArray(old) && Array.isArray(next)) {
      // Without the common end, an item that is removed or inserted does not move all later ones.
      let end = 0;
      while (end < Math.min(old.length, next.length) && isSameText(old.at(-1 - end), next.at(-1 - end)))
        end += 1;
      const [olds, nexts] = [old.slice(0, old.length - end), next.slice(0, next.length - end)];
      for (let index = 0; index < Math.max(olds.length, nexts.length); index += 1)
        visit([...path, index], olds[index], nexts[index]);
    } else if (path.length < MAX_DEPTH && isFields(old) && isFields(next)) {
      const [olds, nexts] = [new Map(Object.entries(old)), new Map(Object.entries(next))];
      for (const name of new Set([...olds.keys(), ...nexts.keys()]))
        visit([...path, name], olds.get(name), nexts.get(name));
    } else changes.push({ path, before: old, after: next });
  };
  visit([], before, after);
  return changes;
}

export function isSameText(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

/** A context or an output as the rows of a table. */
export function fieldsOf(value: Json): { readonly [name: string]: Json } {
  return isFields(value) && Object.keys(value).length > 0 ? value : { value: value ?? null };
}

/** `items[2].done` */
export function pathText(path: ValueChange['path']): string {
  const parts = path.map((part, index) =>
    typeof part === 'number' ? `[${part}]` : index === 0 ? part : `.${part}`,
  );
  return parts.join('') || 'context';
}

type Recorded = {
  readonly type: string;
  readonly id: string;
  /** The modules of the machines, from the node's working directory. */
  readonly files: readonly string[];
  /** The node's time zone. */
  readonly timeZone: string;
  readonly steps: readonly SentStep[];
  /** The history has lost its first steps. */
  readonly isTruncated: boolean;
  /** The version of the node's machine; null without one. */
  readonly version: string | null;
  /** A read of the actor, at the last of the steps. */
  readonly actor: ActorResponse;
};

/** Steps with these causes run an event, or set the state. */
const REPLAYED: SentStep['cause'][] = ['create', 'send', 'message', 'timer', 'invocation', 'fire', 'replace'];

type Replay = { readonly from?: object; readonly steps: readonly SentStep[] };

/** The steps that the node's version of the machine can repeat, and the state before them. */
function selectReplay({ steps, isTruncated, version, actor }: Recorded): Replay {
  const stored = actor.migratedFrom ?? actor.version ?? '';
  const isPending = stored !== (version ?? '');
  // A step that fails does not store its migration.
  const first = isPending
    ? steps.findLastIndex(({ status }) => status !== 'error') + 1
    : steps.findLastIndex(({ migratedFrom }) => migratedFrom !== undefined);
  const before = steps[Math.max(0, first - 1)];
  if (before === undefined || (first <= 0 && !isTruncated)) return { steps };
  const state = { ...stateOf(before), ...(before.status === 'done' && { status: 'done' }) };
  if (first <= 0 && !isPending) return { from: state, steps: steps.slice(1) };
  const from = { ...state, version: isPending ? stored : steps[first]!.migratedFrom };
  const later = steps.slice(Math.max(1, first));
  const [next] = later;
  if (next !== undefined && REPLAYED.includes(next.cause)) return { from, steps: later };
  // The migration is a step of its own. Without a later step, the read shows its result.
  const { value, context, status } = next ?? actor;
  const isKnown = !isPending || actor.migratedFrom !== undefined;
  const migration = { time: (next ?? before).time, cause: 'migrate', event: { type: 'actorum.migrate' } };
  const outcome = { value, context, status: isKnown ? status : 'error' };
  return { from, steps: [{ ...migration, ...outcome } as SentStep, ...later.slice(isPending ? 0 : 1)] };
}

/** The source of a vitest test that replays a history. Data of the actor appears only in literals, never in comments. */
export function testOf(recorded: Recorded): string {
  const { type, id, files, timeZone } = recorded;
  const paths = (files.length === 0 ? [`${type}.ts`] : files).map(
    (file) => `./${file.replaceAll('\\', '/')}`,
  );
  const { from: start, steps } = selectReplay(recorded);
  const options = literal({ timeZone, ...(start && { from: start }) });
  const lines = steps.flatMap((item, index) => {
    const { time, cause, event, earlierEvents, status } = item;
    if (!REPLAYED.includes(cause) && !(cause === 'migrate' && index === 0)) return [];
    // A retry has repeated this step, and the history has it again.
    if (status === 'error' && steps.slice(index + 1).some((later) => REPLAYED.includes(later.cause)))
      return [];
    if (status === 'error')
      return [
        '',
        cause === 'migrate'
          ? '  // The node has not run this migration. The test passes if it succeeds.'
          : '  // This step failed on the node. The test passes when the machine is fixed.',
        `  actor.step(${literal({ time, cause, event, ...(cause === 'replace' && stateOf(item)) })});`,
      ];
    const step = { time, cause, ...(earlierEvents && { earlierEvents }), event };
    return ['', `  take(${literal(step)},`, `    ${literal(stateOf(item))});`];
  });
  return `// The history of a durable actor as a test. Save it in the directory in which the node was started.
// Guards and actions run. Invocations do not: their results are those of the history, as are random values.
import { type RecordedStep, replayHistory } from 'actorum/testing';
import { expect, it } from 'vitest';
${paths.map((path, index) => `import * as machines${index || ''} from ${literal(path)};`).join('\n')}

it(${literal(`replays ${type} ${id}`)}, () => {
  const actor = replayHistory({ ${paths.map((_, index) => `...machines${index || ''}`).join(', ')} }, ${literal(type)}, ${literal(id)}, ${options});
  const take = (step: RecordedStep, expected: Pick<RecordedStep, 'value' | 'context' | '$types'>) => {
    const { value, context } = actor.step({ ...step, ...expected });
    expect({ value, context }).toEqual({ value: expected.value, context: expected.context });
  };
${lines.join('\n')}
});
`;
}

/** The state after a step, with the types of its dates and maps. */
function stateOf({ value, context, $types: all = [] }: SentStep): object {
  const $types = all.filter(([, field]) => field === 'context');
  return { value, context, ...($types.length > 0 && { $types }) };
}

/** JSON as JavaScript. There, a plain key `__proto__` would set the prototype. */
function literal(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'undefined';
  if (Array.isArray(value)) return `[${value.map(literal).join(', ')}]`;
  const fields = Object.entries(value).map(([name, inner]) => {
    const key =
      name === '__proto__' ? '["__proto__"]' : /^[a-z_$][\w$]*$/i.test(name) ? name : JSON.stringify(name);
    return `${key}: ${literal(inner)}`;
  });
  return fields.length === 0 ? '{}' : `{ ${fields.join(', ')} }`;
}
