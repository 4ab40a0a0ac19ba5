import { greatest } from 'd3-array';
import type { AnyStateNode } from 'xstate';
import { stateText } from '../../runtime/plain-data.ts';
import { counted, formatNumber, innerFrames, truncated } from '../../util/format.ts';
import { inWords } from '../../util/usage.ts';
import { dataText, listUnusedExamples } from './events.ts';
import { inferExamples, stubsFor } from './examples.ts';
import { type ChartTransition, isIdle, stateName, statesOf } from './names.ts';
import { DEFAULT_MAX_STATES, type Failure, type Search } from './search.ts';
import { serializeControlState } from './serialize.ts';

/** Explains what a search has found or missed, and which options would help. */

/** What a search has not covered. */
export type Gaps = {
  readonly states: readonly string[];
  /** The transitions that no path takes, although the machine waits in their states. */
  readonly untaken: readonly string[];
  /** The same, if they are the only sign of missing examples. */
  readonly lackingExamples: readonly string[];
  /** One sentence for each child whose failure ends the machine. */
  readonly unhandled: readonly string[];
  /** The context fields that a step changes in place. */
  readonly mutated: readonly string[];
  readonly cutOff: { readonly text: string; readonly maxValues: { readonly [field: string]: number } } | null;
};

const MAX_LISTED = 12;
/** The proposal for `maxValues` leaves at most this share of the states that the search has found. */
const MAX_SHARE_OF_STATES = 0.1;
const PROPOSED_VALUES = 3;

export function findGaps(search: Search): Gaps {
  const { model, recorder, rested, entered, taken } = search;
  const states = statesOf(recorder.machine.root)
    .filter((node) => !rested.has(stateName(node)) && canRest(node) && !(entered.has(node) && isChoice(node)))
    .map(stateName);
  const untaken = (search.isRecording ? recorder.transitions : [])
    .filter((one) => !taken.has(one) && !isIdle(one.transition) && rested.has(stateName(one.node)))
    .map(({ name }) => name);
  const isOnlySign = untaken.length > 0 && states.length === 0 && search.failures.size === 0;
  return {
    states,
    untaken,
    lackingExamples:
      isOnlySign && listUnusedExamples(model).length + withoutEmpty(inferExamples(model)).length > 0
        ? untaken
        : [],
    unhandled: [...search.unhandled].map(
      ([name, visit]) =>
        `a failure of "${name}" stops the machine (${search.nameOf(visit)}). Add an unguarded onError in the state ${stateText(visit.state.value) || '(root)'}, or \`errors: ${toSource({ [name]: [] })}\` if it cannot fail`,
    ),
    cutOff: search.isCutOff ? explainCutOff(search) : null,
    mutated: search.findMutatedFields(),
  };
}

/** Whether a machine may wait in this state for the next event. A guard can hold it back in any state. */
function canRest(node: AnyStateNode): boolean {
  const { type, always = [], parent } = node;
  const whenDone = type === 'final' ? (parent?.transitions.get(`xstate.done.state.${parent.id}`) ?? []) : [];
  const leaves = ({ guard, target }: ChartTransition) => guard === undefined && target !== undefined;
  return (
    type !== 'history' && ![...always, ...whenDone].some(leaves) && (parent === undefined || canRest(parent))
  );
}

/** Whether a state has only eventless transitions. Their guards may cover all cases, so it is enough to pass through it. */
function isChoice({ always = [], transitions, parent, type }: AnyStateNode): boolean {
  const isLeftWhenDone =
    type === 'final' && parent?.transitions.has(`xstate.done.state.${parent.id}`) === true;
  return isLeftWhenDone || (always.length > 0 && transitions.size === 0);
}

/** Names the context field with the most values, and proposes bounds that leave far fewer states. */
function explainCutOff({ visits, states, model, values: numbering }: Search): Gaps['cutOff'] {
  const names = new Set(visits.flatMap(({ state }) => Object.keys(state.context ?? {})));
  const { depth } = visits[Math.floor(0.9 * visits.length)]!;
  const fields = [...names]
    .map((name) => {
      const ranks = visits.map(({ state }) => numbering.numberOf(name, state.context[name]));
      const values = greatest(ranks)! + 1;
      const isGrowing = visits[ranks.indexOf(values - 1)]!.depth >= 0.7 * depth;
      return { name, ranks, values, isGrowing, bound: model.maxValues?.[name] ?? values };
    })
    .filter(({ values }) => values > 1);
  const widthOf = ({ bound, values }: (typeof fields)[number]) => Math.min(bound, values - 1);
  const findWidest = () => greatest(fields, widthOf);
  const widest = findWidest();
  const places = visits.map(({ state }) => serializeControlState(state, true));
  const countStates = () =>
    new Set(
      places.map((place, i) => `${place} ${fields.map(({ ranks, bound }) => Math.min(ranks[i]!, bound))}`),
    ).size;
  for (const field of fields.filter(({ isGrowing, values }) => isGrowing && values > PROPOSED_VALUES + 1))
    field.bound = Math.min(field.bound, PROPOSED_VALUES);
  const mostStates = Math.max(20, states * MAX_SHARE_OF_STATES);
  for (let next = findWidest(); next?.bound && countStates() > mostStates; next = findWidest())
    next.bound = widthOf(next) > 1 ? 1 : 0;
  const growth = widest
    ? `: the context field "${widest.name}" has the most values, ${formatNumber(widest.values)}`
    : '';
  const limit = formatNumber(model.maxStates ?? DEFAULT_MAX_STATES);
  return {
    text: `the search was cut off after ${counted(states, 'state')}${growth}. Merge states with \`maxValues\` or \`serialize\`, or raise \`maxStates\` from ${limit} (large states count more)`,
    maxValues: Object.fromEntries(
      fields.filter(({ bound, values }) => bound < values).map(({ name, bound }) => [name, bound]),
    ),
  };
}

/** All failures and gaps of a search, followed by the options to add. Empty if there is nothing to report. */
export function formatReport(search: Search, { states, untaken, unhandled, cutOff, mutated }: Gaps): string {
  if (mutated.length > 0) {
    const fields = inWords(
      mutated.map((field) => `context.${field}`),
      'and',
    );
    const ignored = toSource(Object.fromEntries(mutated.map((field) => [field, 0])));
    const text = `A step changes ${fields} in place, and so also on all other paths. Let \`assign\` return a copy, such as \`[...list, item]\`. If the change decides nothing, as in a cache, add \`maxValues: ${ignored}\`.`;
    return [text, ...formatOptions(search, {})].join('\n\n');
  }
  const { failures } = search;
  const list = (heading: string, items: readonly string[]) =>
    // After a failure, most gaps are its consequences.
    items.length === 0 || failures.size > 0 ? [] : [`${heading} ${inWords(shorten(items), 'and')}.`];
  const invariantsFirst = [...failures.values()].sort(
    (a, b) => Number('state' in b.step) - Number('state' in a.step),
  );
  return [
    ...shorten(invariantsFirst.map((failure) => formatFailure(search, failure))),
    ...list('No path reaches', states),
    ...list(
      'No path takes',
      untaken.map((name) => `"${name}"`),
    ),
    ...listUnusedExamples(search.model).map((type) => `No state handles the example event "${type}".`),
    ...[...unhandled, ...(cutOff ? [cutOff.text] : [])].map(
      (text) => `${text[0]!.toUpperCase()}${text.slice(1)}.`,
    ),
    ...formatOptions(search, search.model.serialize ? {} : (cutOff?.maxValues ?? {})),
  ].join('\n\n');
}

function shorten(items: readonly string[]): readonly string[] {
  return items.length > MAX_LISTED
    ? [...items.slice(0, MAX_LISTED), `${items.length - MAX_LISTED} more`]
    : items;
}

function formatFailure(search: Search, { text, step, cause }: Failure): string {
  const message = truncated(
    text.replace(/^.*Unable to evaluate guard '(.*?) \(transition.*\n/, 'The guard of "$1" throws: '),
    500,
  );
  const end =
    'state' in step
      ? `\nstate: ${`${stateText(step.state.value)} ${dataText(step.state.context, 500)}`.trim()}`
      : '';
  // XState replaces the error of a guard with its own.
  const frame = innerFrames(Object(cause).stack, 5).find((one) => /:\d/.test(one));
  const place = frame?.includes('node_modules') ? undefined : frame;
  return `${message}\nafter: ${search.nameOf(step)}${end}${place ? `\nthrown ${place}` : ''}`;
}

function withoutEmpty(options: object) {
  return Object.entries(options).filter(([, value]) => Object.keys(value).length > 0);
}

function formatOptions({ model }: Search, maxValues: object): string[] {
  const stubs = withoutEmpty(stubsFor(model.machine));
  const examples = inferExamples(model);
  const lines = [
    ...(stubs.length > 0 ? [`machine: machine.provide(${toSource(Object.fromEntries(stubs), '  ')})`] : []),
    ...withoutEmpty({ ...examples, maxValues }).map(
      ([name, value]) =>
        `${name in model ? `// Merge this with your ${name}.\n  ` : ''}${name}: ${toSource(value, '  ')}`,
    ),
  ];
  if (lines.length === 0) return [];
  const heading =
    stubs.length + withoutEmpty(examples).length > 0
      ? 'The machine needs examples. Add these options to pathsOf({ machine }), and fill in realistic values.'
      : 'Add this option to pathsOf({ machine }).';
  const warning = ' Larger numbers in maxValues check more states.';
  return [
    heading + (Object.keys(maxValues).length > 0 ? warning : ''),
    `{\n${lines.map((line) => `  ${line},\n`).join('')}}`,
  ];
}

const MAX_INLINE_LENGTH = 80;

/** An example as JavaScript. Its strings contain no line breaks. */
function toSource(value: unknown, indent = ''): string {
  if (typeof value === 'function') return `() => ${toSource(value(), indent).replace(/^\{.*/s, '($&)')}`;
  if (typeof value === 'string') return `'${value.replace(/['\\]/g, '\\$&')}'`;
  if (typeof value !== 'object' || value === null) return String(value);
  const inner = `${indent}  `;
  const isList = Array.isArray(value);
  const items = Object.entries(value).map(([key, item]) => {
    const name = /^[a-z_$][\w$]*$/i.test(key) ? key : toSource(key);
    return `${isList ? '' : `${name}: `}${toSource(item, inner)}`;
  });
  const inline = isList || items.length === 0 ? items.join(', ') : ` ${items.join(', ')} `;
  const body =
    inline.length > MAX_INLINE_LENGTH
      ? `\n${items.map((item) => `${inner}${item},\n`).join('')}${indent}`
      : inline;
  return isList ? `[${body}]` : `{${body}}`;
}
