import { groups } from 'd3-array';
import { findOwn } from '../../../core/runtime/introspection/declarations.ts';
import {
  type ChartModel,
  type OverviewWords,
  type StateModel,
  type TransitionModel,
  withInner,
} from '../../../core/runtime/introspection/model.ts';

/**
 * Reduces a chart to the transitions that change its state, without actions. Every format can draw the result.
 *
 * - States that are left at once, without a condition, are skipped.
 * - An arrow that crosses borders is drawn between the outermost states that it leaves and enters.
 * - History states without arrows are left out.
 * - Transitions between the same two states with the same label are combined.
 */
export function overviewOf(chart: ChartModel): ChartModel {
  const { states: meanings, transitions: words } = chart.overview ?? { states: {}, transitions: {} };
  const all = withInner(withoutTransient(chart.root));
  const moves = all.flatMap((source) =>
    source.transitions.flatMap((transition) => {
      const labelled = { ...transition, ...labelOf(words, source, transition) };
      const targets = all.filter(({ id }) => transition.targetIds.includes(id));
      return targets.flatMap((target) => movesOf(all, source, target, labelled));
    }),
  );
  const order = Object.values(words);
  const placeOf = ({ transition }: Move) =>
    transition.words === undefined ? order.length : order.indexOf(transition.words);
  moves.sort((a, b) => placeOf(a) - placeOf(b));

  function reduced(state: StateModel): StateModel {
    return {
      ...state,
      description: findOwn(meanings, state.path) ?? '',
      tags: [],
      invoked: [],
      entry: [],
      exit: [],
      transitions: distinct(moves.filter(({ from }) => from === state).map(transitionOf)),
      children: state.children.filter(isShown).map(reduced),
    };
  }
  /** Arrows from outside end at the border of the outer state. Its history state then has no arrows. */
  function isShown(state: StateModel): boolean {
    return state.type !== 'history' || moves.some(({ to }) => to === state);
  }
  const root = reduced(all[0]!);
  return { ...chart, isOverview: true, root, states: root.children.flatMap(withInner) };
}

/** Removes the states that are left at once. Transitions to them lead to the next state instead. */
function withoutTransient(root: StateModel): StateModel {
  const ways = new Map(
    withInner(root).flatMap((state) => (isTransient(state) ? [[state.id, state.transitions[0]]] : [])),
  );
  function redirected(transition: TransitionModel): TransitionModel {
    const way = transition.targetIds.length === 1 ? ways.get(transition.targetIds[0]!) : undefined;
    return way === undefined ? transition : { ...transition, targets: way.targets, targetIds: way.targetIds };
  }
  function kept(state: StateModel): StateModel {
    return {
      ...state,
      transitions: state.transitions.map(redirected),
      children: state.children.filter(({ id }) => !ways.has(id)).map(kept),
    };
  }
  return kept(root);
}

function isTransient({ type, children, transitions: [first] }: StateModel): boolean {
  return (
    type !== 'history' &&
    children.length === 0 &&
    first !== undefined &&
    first.event === null &&
    first.guard === null
  );
}

/** A transition between two states with the same parent, or from a state to one directly inside it. */
type Move = { readonly from: StateModel; readonly to: StateModel; readonly transition: TransitionModel };

function movesOf(
  all: readonly StateModel[],
  source: StateModel,
  target: StateModel,
  transition: TransitionModel,
): Move[] {
  if (isIn(target, source)) return inwardMoves(source, target, transition);
  if (isIn(source, target) || source === target) {
    // A transition from an inner state to the outer one enters the outer state's initial state.
    const first = all.find(({ id }) => id === target.initialId);
    return first === undefined || first === source ? [] : movesOf(all, source, first, transition);
  }
  const around = all.findLast((state) => isIn(source, state) && isIn(target, state))!;
  return [{ from: childTowards(around, source), to: childTowards(around, target), transition }];
}

/** A state's transition also applies in all states inside it, including those beside the target. */
function inwardMoves(source: StateModel, target: StateModel, transition: TransitionModel): Move[] {
  const to = childTowards(source, target);
  const [other, ...more] = source.children.filter((child) => child !== to);
  const from = more.length === 0 ? other : source;
  return [
    ...(from === undefined ? [] : [{ from, to, transition }]),
    ...(to === target ? [] : inwardMoves(to, target, transition)),
  ];
}

/** The child of `outer` that is `inner` or contains it. */
function childTowards(outer: StateModel, inner: StateModel): StateModel {
  return outer.children.find((child) => child === inner || isIn(inner, child))!;
}

function isIn(inner: StateModel, outer: StateModel): boolean {
  return inner.id.startsWith(`${outer.id}.`);
}

/** The label of an arrow. A guard that does not decide about the target is left out. */
function labelOf(
  words: OverviewWords['transitions'],
  source: StateModel,
  { event, guard, index, targetIds }: TransitionModel,
): Pick<TransitionModel, 'guard' | 'index' | 'words'> {
  const isDecisive =
    event === null ||
    source.transitions.some((other) => other.event === event && other.targetIds.join() !== targetIds.join());
  const name = event ?? 'always';
  const plain = words[`${name} [${guard}]`] ?? findOwn(words, name);
  return { ...(isDecisive ? { guard, index } : { guard: null, index: 0 }), words: plain };
}

function transitionOf({ to, transition }: Move): TransitionModel {
  return { ...transition, targets: [to.path], targetIds: [to.id], actions: [], description: '' };
}

function distinct(transitions: readonly TransitionModel[]): TransitionModel[] {
  const keyOf = ({ event, guard, words, targetIds }: TransitionModel) =>
    JSON.stringify([words ?? [event, guard], targetIds]);
  return groups(transitions, keyOf).map(([, equal]) => equal[0]!);
}
