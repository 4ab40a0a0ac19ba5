import { stateText } from '../../core/runtime/plain-data.ts';
import { asObject } from '../../core/util/containers.ts';
import { formatNumber, innerFrames, truncated } from '../../core/util/format.ts';
import { inWords } from '../../core/util/usage.ts';
import { formatKey } from '../util/javascript.ts';
import { dataText, isExample, listUnusedExamples } from './events.ts';
import type { Exploration } from './exploration.ts';
import { listWaits, nameOf, type PathPlan } from './found-path.ts';
import type { Gaps } from './gaps.ts';
import { isOpen } from './runner.ts';
import { type Failure, hasPeerMessage, MAX_TIMERS_PER_EVENT, type Search } from './search.ts';
import { MAX_TIMERS_PER_WAIT } from './timed-visit.ts';

/** Explains what the searches have found or missed, and which options would help. */

const MAX_LISTED = 12;
const UNTRIED_TIMES =
  'The machine depends on the clock, and the search has not tried all times. A larger `maxStates` tries more.';
const UNTRIED_CHILDREN =
  'Some paths are abstract, and the search has not tried all times and all contexts of children. A larger `maxStates` tries more.';
const APPROXIMATE_TIMES = `Some paths are abstract because the timers can fire in too many orders, or more than ${formatNumber(MAX_TIMERS_PER_WAIT)} times before a timeout. Shorten the longest delay, or replace a child that ticks, with \`machine.provide\`.`;

/** Whether the machine has a fault, or the call cannot do what its options ask for. */
export function hasFailed(exploration: Exploration, { unchecked }: Gaps): boolean {
  const { real, chart, mutated, isComplete } = exploration;
  const { model, isCutOff } = real;
  if (listFailures(exploration).length > 0) return true;
  // Without a search of the chart, nothing replaces the paths that the real machine cannot take.
  if (!isOpen(model) && (mutated.length > 0 || real.hasBlockedSteps)) return true;
  if (model.invariants && (!isComplete || unchecked.length > 0)) return true;
  return model.all === true && (isCutOff || (!isComplete && chart?.isCutOff === true));
}

/** A change in place falsifies the other paths, so only a step that throws on an example still counts. */
export function listFailures({ real, mutated }: Exploration): Failure[] {
  const isOnExample = ({ step }: Failure) =>
    !('state' in step) && step.via !== null && isExample(step.via.event);
  return [...real.failures.values()].filter((failure) => mutated.length === 0 || isOnExample(failure));
}

/** All failures and gaps, followed by the options to add. Empty if there is nothing to report. */
export function formatReport(exploration: Exploration, gaps: Gaps, plans: readonly PathPlan[] = []): string {
  const { real, chart, mutated, unvaried } = exploration;
  const { states, unchecked, untaken, requests, cutOff, lastCutOff } = gaps;
  const { model } = real;
  const failures = listFailures(exploration);
  const list = (heading: string, items: readonly string[]) =>
    // After a failure, most gaps are its consequences.
    items.length === 0 || failures.length > 0 ? [] : [`${heading} ${inWords(shorten(items), 'and')}.`];
  const invariantsFirst = failures.sort((a, b) => Number('state' in b.step) - Number('state' in a.step));
  const isAbstract = (name: string) => chart?.goals.has('rest', name) || chart?.goals.has('take', name);
  const notes = new Set([...requests, cutOff?.text, lastCutOff].flatMap((text) => text ?? []));
  const hasAbstract = plans.some(({ isReal }) => !isReal);
  const quote = (name: string) => `"${name}"`;
  return [
    ...shorten(invariantsFirst.map((failure) => formatFailure(real, failure))),
    ...(mutated.length > 0 ? [formatMutation(mutated)] : []),
    ...list('The invariants were not checked in every state. Add examples that lead to', unchecked),
    ...list(
      'No path reaches',
      states.filter((name) => !isAbstract(name)),
    ),
    ...list('No path takes', untaken.filter((name) => !isAbstract(name)).map(quote)),
    ...list('With these guards and examples, the machine never reaches', states.filter(isAbstract)),
    ...list('With these guards and examples, the machine never takes', untaken.filter(isAbstract).map(quote)),
    ...list('Not checked: only "after" and delayed events wait, so no path fires the timers of', [
      ...(unvaried?.timers ?? []),
    ]),
    ...(model.invariants && unvaried?.hasDrawn && failures.length === 0 ? [FIXED_RANDOMNESS] : []),
    ...listUnusedExamples(model).map((type) => `No state handles the example event "${type}".`),
    ...[...notes].map((text) => `${text[0]!.toUpperCase()}${text.slice(1)}.`),
    ...(states.length + untaken.length > 0 || hasAbstract
      ? [...real.crowdedEvents].map(formatCrowdedEvent)
      : []),
    ...(real.postponed.length > 0 && failures.length === 0 ? formatPostponed(real, hasAbstract) : []),
    ...(plans.some((plan) => plan.model === model && !plan.isReal) ? [APPROXIMATE_TIMES] : []),
    ...formatExcused(real),
    ...formatMissing(real),
    ...(model.serialize ? [] : formatBounds(cutOff?.maxValues ?? {})),
  ].join('\n\n');
}

const FIXED_RANDOMNESS =
  'Not checked: the invariants with other values of Math.random(). To try others, pass them in events, or check a scenario.';

export function shorten(items: readonly string[], most = MAX_LISTED): readonly string[] {
  return items.length > most ? [...items.slice(0, most), `${items.length - most} more`] : items;
}

function formatFailure(search: Search, { text, step, cause, atMs }: Failure): string {
  const message = truncated(
    text.replace(/^.*Unable to evaluate guard '(.*?) \(transition.*\n/, 'The guard of "$1" throws: '),
    500,
  );
  const end =
    'state' in step
      ? `\nstate: ${`${stateText(step.state.value)} ${dataText(step.state.context, 500)}`.trim()}`
      : '';
  // XState replaces the error of a guard with its own.
  const frame = innerFrames(asObject<Error>(cause).stack, 5).find((one) => /:\d/.test(one));
  const place = frame?.includes('node_modules') ? undefined : frame;
  const doubt = step.via?.from.missing.length
    ? '\nThis path has read missing data, which may be the cause.'
    : '';
  return `${message}\nafter: ${nameOf(search.model, step, listWaits(step, atMs))}${end}${place ? `\nthrown ${place}` : ''}${doubt}`;
}

function formatMutation(mutated: readonly string[]): string {
  const fields = inWords(
    mutated.map((field) => `context.${field}`),
    'and',
  );
  const ignored = formatMaxValues(Object.fromEntries(mutated.map((field) => [field, 0])));
  return `A step changes ${fields} in place, and so also on all other paths. No path is real then, and no invariant is checked. Let \`assign\` return a copy, such as \`[...list, item]\`. If the change decides nothing, as in a cache, add \`${ignored}\`.`;
}

function formatCrowdedEvent(type: string): string {
  return `The machine can start any number of timers for "${type}", and the search follows only ${MAX_TIMERS_PER_EVENT} at once. Give the timer an \`id\`, and \`cancel\` it before it starts again.`;
}

function formatPostponed({ dependsOnTime }: Search, hasAbstract: boolean): string[] {
  if (dependsOnTime) return [UNTRIED_TIMES];
  return hasAbstract ? [UNTRIED_CHILDREN] : [];
}

function formatExcused(search: Search): string[] {
  const failures = [...search.excused.values()].filter(({ step }) => hasPeerMessage(search.model, step));
  if (failures.length === 0) return [];
  return [
    'The node throws on these orders of messages. No cluster may produce them; `actorum check` decides that.',
    ...shorten(failures.map((failure) => formatFailure(search, failure))),
  ];
}

function formatMissing(search: Search): string[] {
  const { model, missing } = search;
  const excused = [...search.excused.values()].filter(({ step }) => !hasPeerMessage(model, step));
  if (missing.size === 0) return [];
  const lines = [...missing].map(([data, step]) => `${data}, after: ${nameOf(model, step)}`);
  const heading = model.invariants
    ? 'The invariants cannot be checked in every state, because the machine reads data that no example gives:'
    : 'The machine reads data that no example gives. With examples, more paths are real:';
  return [
    [heading, ...shorten(lines)].join('\n  '),
    ...shorten(excused.map((failure) => formatFailure(search, failure))),
  ];
}

function formatBounds(maxValues: { readonly [field: string]: number }): string[] {
  if (Object.keys(maxValues).length === 0) return [];
  return [`To bound the search, add \`${formatMaxValues(maxValues)}\`. Larger numbers check more states.`];
}

function formatMaxValues(bounds: { readonly [field: string]: number }): string {
  const fields = Object.entries(bounds).map(([field, bound]) => `${formatKey(field)}: ${bound}`);
  return `maxValues: { ${fields.join(', ')} }`;
}
