import { counted } from '../../core/util/format.ts';
import {
  conclude,
  formatUnchecked,
  held,
  type Judgement,
  limited,
  unjudged,
  violated,
} from '../workloads/verdict.ts';
import { formatTrace, splitComposedActor } from './counterexample.ts';
import type { Model, Property, World } from './model.ts';
import type { CheckResult } from './result.ts';

/** The result of `actorum check`: one verdict for all searches of a system. */

export type FinishedSearch = {
  /** The situation that it explores, if it is one of several. */
  readonly title?: string;
  readonly model: Model;
  /** What may happen in a run. */
  readonly bounds: string;
  readonly result: CheckResult;
};

/** The search with the worst result. A counterexample says more than a goal that was never reached. */
export function findDecisive<S extends FinishedSearch>(searches: readonly S[]): S {
  return (
    searches.find(({ result }) => result.violation !== null) ??
    searches.find(({ result }) => result.verdict === 'violated') ??
    searches.find(({ result }) => result.verdict === 'unknown') ??
    searches[0]!
  );
}

/**
 * Combines the results of several searches. A property is exercised if one search has both checked it and reached its
 * witness.
 */
export function combineResults(searches: readonly FinishedSearch[]): CheckResult {
  const isExercised = (name: string) =>
    searches.some(
      ({ model, result }) =>
        model.properties.some((property) => property.name === name) && !result.unexercised.includes(name),
    );
  return {
    ...findDecisive(searches).result,
    states: searches.reduce((sum, { result }) => sum + result.states, 0),
    depth: Math.max(...searches.map(({ result }) => result.depth)),
    unexercised: listProperties(searches)
      .map(({ name }) => name)
      .filter((name) => !isExercised(name)),
  };
}

/** The properties of all searches, each once, grouped by kind if there are several searches. */
function listProperties(searches: readonly FinishedSearch[]): readonly Property[] {
  const all = searches.flatMap(({ model }) => model.properties);
  if (searches.length === 1) return all;
  return [...new Map(all.map((property) => [property.name, property])).values()].sort((a, b) =>
    a.kind.localeCompare(b.kind),
  );
}

/** What the searches of one system have judged. */
export function judgeSearches(searches: readonly FinishedSearch[]): Judgement[] {
  const { verdict, property, states, violation, unexercised, unvaried = [] } = combineResults(searches);
  if (verdict === 'unknown') {
    const text = `no violation so far, but the search was cut off: ${counted(states, 'state')}`;
    return [unjudged('the search', 'bound', text)];
  }
  if (verdict === 'violated') {
    const text =
      violation === null ? `never happens: ${property}` : describeViolation(findDecisive(searches));
    return [violated(String(property), text)];
  }
  const properties = listProperties(searches);
  return [
    held('no actor fails'),
    ...properties.map(({ name, witness }) =>
      unexercised.includes(name)
        ? limited(name, 'no operation', `"${name}": it needs ${witness?.name}`)
        : held(name),
    ),
    ...unvaried.map((text) => limited('the search', 'sample', text)),
    ...(properties.length === 0 ? [limited('the search', 'no operation', 'there are no properties')] : []),
  ];
}

/**
 * Formats the combined result for the terminal.
 * @param name the protocol or the scenario
 */
export function formatReport(name: string, searches: readonly FinishedSearch[], seconds: number): string {
  const decisive = findDecisive(searches);
  const { verdict, states, depth, violation } = combineResults(searches);
  const headline = conclude(judgeSearches(searches), { subject: name }).headlines.at(-1)!.text;
  const time = `(${seconds.toFixed(1)} s)`;
  const reach = `up to ${counted(depth, 'step')} from the start ${time}`;
  const size = `${counted(states, 'state')}, ${reach}`;
  if (verdict === 'holds')
    return `${[headline, ...listRows(searches)].join('\n')}\n\n${formatBounds(searches, size)}\n`;
  if (verdict === 'unknown') {
    const depths = searches.filter(({ result }) => result.open > 0).map(({ result }) => result.depth);
    const covered =
      depths.length > 0
        ? `Every run of up to ${counted(Math.max(0, Math.min(...depths) - 1), 'step')} is covered.`
        : 'No state violates a property; the search for runs that break "eventually" was not completed.';
    return `${headline}, ${reach}
${covered} See "If the check does not finish" in docs/reference/actor-tests.md.
`;
  }
  if (violation === null) {
    const { title, bounds } = decisive;
    const hint =
      title === undefined
        ? 'Is the scenario missing an event?'
        : `This property does not hold in the search "${title}" (${bounds}).`;
    const { unvaried = [] } = decisive.result;
    const none = `No ${unvaried.length > 0 ? 'explored' : 'reachable'} state satisfies it: ${size}`;
    return `${[headline, none, hint, ...formatUnchecked(unvaried)].join('\n')}\n`;
  }
  return `${headline}\n\n${formatViolation(decisive)}\n\nSearched ${counted(states, 'state')} ${time}.\n`;
}

function listRows(searches: readonly FinishedSearch[]): string[] {
  const { unexercised } = combineResults(searches);
  const { builtIn } = findDecisive(searches).model;
  const properties = listProperties(searches);
  const row = (label: string, text: string) => `  ${label.padEnd(unexercised.length > 0 ? 15 : 12)}${text}`;
  const rows = properties.map(({ kind, name }) =>
    row(unexercised.includes(name) ? 'not exercised' : kind, name),
  );
  return [...rows, ...(builtIn ?? []).map((claim) => row('always', claim))];
}

/** The number of searches that a report lists. A longer list would push the verdict off the screen. */
const MAX_SHOWN_SEARCHES = 8;

function formatBounds(searches: readonly FinishedSearch[], size: string): string {
  const warning = 'A run beyond these limits may still violate a property.';
  const explored = searches[0]!.result.unvaried ? 'Searched' : 'Explored all reachable states:';
  if (searches.length === 1) return `${explored} ${size}\nLimits: ${searches[0]?.bounds}. ${warning}`;
  const shown = searches.slice(0, MAX_SHOWN_SEARCHES);
  const width = Math.max(...shown.map(({ title = '' }) => title.length));
  const rows = shown.map(({ title = '', bounds }) => `  ${title.padEnd(width)}  ${bounds}`);
  if (shown.length < searches.length)
    rows.push(`  and ${searches.length - shown.length} more (docs/testing.md)`);
  return [`Explored all reachable states of ${searches.length} searches: ${size}`, ...rows, warning].join(
    '\n',
  );
}

function describeViolation({ model, result: { property, cycle } }: FinishedSearch): string {
  const what = model.properties.some(({ name }) => name === property) ? 'does not hold' : 'an actor fails';
  return `${cycle === null ? what : 'may never happen'}: ${String(property).replace(/\s+/g, ' ')}`;
}

function formatViolation(search: FinishedSearch): string {
  const [model, result] = splitComposedActor(search.model, search.result);
  const { violation, cycle } = result;
  const { prelude = [] } = model;
  const listStates = (heading: string, { actors }: World<unknown, unknown, unknown>) =>
    [heading, ...model.actors.map((actor) => `${actor}  ${model.show(actors[actor])}`)].join('\n      ');
  const parts: string[] = [];
  if (search.title !== undefined) parts.push(`Found by the search "${search.title}" (${search.bounds}).`);
  if (violation !== null && prelude.length > 0) {
    parts.push(
      ['Before the search:', ...prelude].join('\n      '),
      listStates('The search begins here:', violation.start),
    );
  }
  parts.push(formatTrace(model, result) || 'This happens in the initial state.');
  const last = violation?.trace.at(-1);
  if (last !== undefined && cycle === null && model.split === undefined)
    parts.push(listStates('In the end:', last.world));
  return parts.join('\n\n');
}
