import { greatest } from 'd3-array';
import type { AnyMachineSnapshot } from 'xstate';
import { stateText } from '../../core/runtime/plain-data.ts';
import { counted, formatNumber } from '../../core/util/format.ts';
import { childEventType, decodeEvent } from '../../core/xstate/events.ts';
import { activeStates, type ChartState, type ChartTransition, statesOf } from '../../core/xstate/outline.ts';
import { formatKey } from '../util/javascript.ts';
import { targetErrors } from './chart-runner.ts';
import { listChildren } from './children.ts';
import { findExamples, hasResult, isHandledIn } from './events.ts';
import { type Exploration, listTargets } from './exploration.ts';
import { nameOf } from './found-path.ts';
import type { GoalKind } from './goals.ts';
import { omitStamps, serializeControlState } from './identity.ts';
import { describeMissingResult } from './missing.ts';
import { canRest, isChoice, isIdle, stateName, transitionsOf } from './names.ts';
import { isOpen, isRecorded } from './runner.ts';
import { getDefaultMaxStates, type Search } from './search.ts';

/** What the searches have not covered, and the faults of requests that they have found. */
export type Gaps = {
  readonly states: readonly string[];
  /** Those of `states` in which the invariants were not checked, although the chart may lead there. */
  readonly unchecked: readonly string[];
  /** The transitions that no path takes, although the machine waits in their states. */
  readonly untaken: readonly string[];
  /** One sentence for each fault of a request, and for a `toState` that no path reaches. */
  readonly requests: readonly string[];
  /** Set if the search of the real machine was cut off. */
  readonly cutOff: { readonly text: string; readonly maxValues: { readonly [field: string]: number } } | null;
  /** Set if the last search was cut off, so that `states` and `untaken` may be too long. */
  readonly lastCutOff: string | null;
};

/** The proposal for `maxValues` leaves at most this share of the states that the search has found. */
const MAX_SHARE_OF_STATES = 0.1;
const PROPOSED_VALUES = 3;
/** A search that visits each state more often has been cut off by timers, and not by the context. */
const MAX_VISITS_PER_STATE = 10;

export function findGaps({ real, chart, mutated, isComplete }: Exploration): Gaps {
  const { model } = real;
  // The search tries only some times, contexts of children, and messages of a protocol, so it can then rule out no state.
  const isSampled = real.readsClock || real.postponed.length > 0 || 'listEmitted' in model;
  const isConclusive = isComplete && (!isSampled || model.invariants !== undefined);
  const searches = [
    ...(mutated.length > 0 ? [] : [real]),
    ...(chart === null || isConclusive ? [] : [chart]),
  ];
  const has = (kind: GoalKind, name: string) => searches.some(({ goals }) => goals.has(kind, name));
  const isReached = (node: ChartState) =>
    has('rest', stateName(node)) || (isChoice(node) && has('enter', stateName(node)));
  const isWanted = (kind: GoalKind, name: string) =>
    !model.toState && (!model.fromState || chart?.goals.has(kind, name));
  const isLost = model.toState !== undefined && searches.every((search) => listTargets(search).length === 0);
  const error = chart?.model.toState && targetErrors.get(chart.model.toState);
  const thrown = error ? `; on a state of the chart, it throws: ${error}` : '';
  const states = statesOf(model.machine)
    .filter((node) => canRest(node) && !isReached(node) && isWanted('rest', stateName(node)))
    .map(stateName);
  const untaken = (isRecorded(model) ? transitionsOf(model.machine) : [])
    .filter(
      (one) => !has('take', one.name) && !isIdle(one) && isReached(one.source) && isWanted('take', one.name),
    )
    .map(({ name }) => name);
  const mayHideMore = model.all || !isOpen(model) || states.length + untaken.length > 0;
  const isCut = searches.at(-1)?.isCutOff && mayHideMore;
  const cutOff = real.isCutOff ? explainCutOff(real) : null;
  const chartText = `the search of the chart was cut off after ${counted(chart?.states ?? 0, 'state')}. Raise \`maxStates\``;
  return {
    states,
    unchecked: model.invariants
      ? states.filter((name) => !isOpen(model) || chart?.goals.has('rest', name))
      : [],
    untaken,
    requests: [
      ...listUnhandled(searches),
      ...listDeadEnds(searches, model),
      ...listUnknownResults(real),
      ...(isLost ? [`no path reaches a state for which \`toState\` is true${thrown}`] : []),
    ],
    cutOff,
    lastCutOff: isCut ? (chart === null ? cutOff!.text : chartText) : null,
  };
}

function listUnhandled(searches: readonly Search[]): string[] {
  const sentences = new Map<string, string>();
  for (const { goals, model } of searches)
    for (const [name, visit] of goals.unhandled) {
      if (sentences.has(name)) continue;
      const state = stateText(visit.state.value) || '(root)';
      sentences.set(
        name,
        `a failure of "${name}" stops the machine (${nameOf(model, visit)}). Add an unguarded onError in the state ${state}, or \`errors: { ${formatKey(name)}: [] }\` if it cannot fail`,
      );
    }
  return [...sentences.values()];
}

/**
 * The states that the machine can never leave once their invocation has succeeded. Many correct charts end in a state that
 * is not marked as final, so a state that waits for no result does not count. Neither does one with an empty `onDone`.
 */
function listDeadEnds(searches: readonly Search[], { outputs }: Search['model']): string[] {
  const isExit = ({ target, event }: ChartTransition) =>
    target !== undefined && decodeEvent(event ?? '').kind !== 'error';
  const hasExit = ({ transitions }: ChartState) => transitions.some(isExit);
  const describe = (state: AnyMachineSnapshot) =>
    activeStates(state)
      .filter(({ type, parent }) => type === 'atomic' && parent !== undefined)
      .flatMap((node) =>
        listChildren(state)
          .filter(
            ({ id, logic }) => node.invocations.some((one) => one.id === id) && logic && hasResult(logic),
          )
          .filter(({ id }) => !isHandledIn(state, childEventType('done', id)))
          .filter(({ id }) => !node.on.has(childEventType('done', id)))
          .filter((child) => findExamples(outputs, child)?.length !== 0)
          .map(
            ({ name }) =>
              `the machine can never leave the state ${stateName(node)} after "${name}" has succeeded. Add an onDone. If the state has no exit on purpose, for example because it leaves the page, write \`onDone: {}\`, or add \`outputs: { ${formatKey(name)}: [] }\``,
          ),
      );
  const stuck = searches
    .flatMap(({ visits }) => visits.map(({ state }) => state))
    .filter((state) => state.status === 'active' && !activeStates(state).some(hasExit));
  return [...new Set(stuck.flatMap(describe))];
}

/** XState never starts an actor without an implementation, so a misspelt `src` must not pass as missing data. */
function listUnknownResults({ missing }: Search): string[] {
  return [...missing].flatMap(([data, { via }]) =>
    (via === null ? [] : listChildren(via.from.state))
      .filter(({ name, logic }) => logic === undefined && data === describeMissingResult(name))
      .map(
        ({ name }) =>
          `the machine reads the result of "${name}", which has no implementation. Provide that actor, or give its results in \`outputs\``,
      ),
  );
}

/** Names the context field that grows most, and proposes bounds that leave far fewer states. */
function explainCutOff({ visits, states, model, values: numbering }: Search): Gaps['cutOff'] {
  const names = new Set(visits.flatMap(({ state }) => Object.keys(state.context ?? {})));
  const { depth } = visits[Math.floor(0.9 * visits.length)]!;
  const fields = [...names]
    .map((name) => {
      const ranks = visits.map(({ state }) => numbering.numberOf(name, omitStamps(state)[name]));
      const values = greatest(ranks)! + 1;
      const isGrowing = visits[ranks.indexOf(values - 1)]!.depth >= 0.7 * depth;
      return { name, ranks, values, isGrowing, bound: model.maxValues?.[name] ?? values };
    })
    .filter(({ values }) => values > 1);
  const widthOf = ({ bound, values }: (typeof fields)[number]) => Math.min(bound, values - 1);
  const findWidest = () => greatest(fields, widthOf);
  const growing = fields.filter(({ isGrowing, values }) => isGrowing && values > PROPOSED_VALUES + 1);
  const widest = greatest(
    fields.filter(({ isGrowing, values }) => isGrowing && values > PROPOSED_VALUES),
    widthOf,
  );
  const controls = visits.map(({ state }) => serializeControlState(state, true));
  const countStates = () =>
    new Set(
      controls.map(
        (control, i) => `${control} ${fields.map(({ ranks, bound }) => Math.min(ranks[i]!, bound))}`,
      ),
    ).size;
  for (const field of growing) field.bound = Math.min(field.bound, PROPOSED_VALUES);
  const mostStates = Math.max(20, states * MAX_SHARE_OF_STATES);
  // Fields that do not grow are worth merging only if the search must be complete, and the chart alone is small enough.
  const mayHelp =
    (growing.length > 0 || model.invariants || model.all) && new Set(controls).size <= states / 2;
  for (let next = findWidest(); mayHelp && next?.bound && countStates() > mostStates; next = findWidest())
    next.bound = widthOf(next) > 1 ? 1 : 0;
  const isTimed = visits.length >= MAX_VISITS_PER_STATE * states;
  const growth = isTimed
    ? ', because their timers can fire in too many orders, or their child machines have too many states'
    : widest
      ? `: the context field "${widest.name}" has the most values, ${formatNumber(widest.values)}`
      : ', because the states of the chart and the values of the context have too many combinations';
  const limit = formatNumber(model.maxStates ?? getDefaultMaxStates(model));
  return {
    text: `the search was cut off after ${counted(states, 'state')}${growth}. Merge states with \`maxValues\` or \`serialize\`, or raise \`maxStates\` from ${limit} (large states count more)`,
    maxValues: Object.fromEntries(
      fields.filter(({ bound, values }) => bound < values).map(({ name, bound }) => [name, bound]),
    ),
  };
}
