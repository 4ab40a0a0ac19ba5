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
 * - A transition that is never taken, because an earlier or an inner one always takes its event, is left out.
 * - History states without arrows are left out.
 * - Transitions between the same two states with the same label are combined.
 */
export function overviewOf(chart: ChartModel): ChartModel {
  const { states: meanings, transitions: words } = chart.overview ?? { states: {}, transitions: {} };
  const all = withInner(withoutTransient(chart.root));
  const moves = all.flatMap((source) =>
    source.transitions.flatMap((transition) => {
      if (!canTake(source, transition)) return [];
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
    return (
      state.type !== 'history' ||
      moves.some(({ to }) => to === state) ||
      all.some(({ initialId }) => initialId === state.id)
    );
  }
  const root = reduced(all[0]!);
  return { ...chart, isOverview: true, root, states: root.children.flatMap(withInner) };
}

/** Removes the states that are left at once. Transitions to them lead to the next state instead. */
function withoutTransient(root: StateModel): StateModel {
  const all = withInner(root);
  const byId = new Map(all.map((state) => [state.id, state]));
  const ways = new Map<string, StateModel>();
  const endOf = (id: string): StateModel => {
    const next = ways.get(id);
    return next === undefined ? byId.get(id)! : endOf(next.id);
  };
  const canStart = ({ initialId, children }: StateModel) =>
    initialId === null || children.includes(endOf(initialId));
  for (const state of all) {
    const [next, ...more] = findWayOut(state)?.targetIds ?? [];
    // One state of an endless loop stays.
    if (next === undefined || more.length > 0 || state.isRegion || endOf(next) === state) continue;
    ways.set(state.id, byId.get(next)!);
    // So does an initial state that leads elsewhere than to a sibling, because a diagram starts at a child.
    if (!all.every(canStart)) ways.delete(state.id);
  }
  function redirected(transition: TransitionModel): TransitionModel {
    const ends = transition.targetIds.map(endOf);
    return { ...transition, targets: ends.map(({ path }) => path), targetIds: ends.map(({ id }) => id) };
  }
  function kept(state: StateModel): StateModel {
    const first = state.initialId === null ? undefined : endOf(state.initialId);
    return {
      ...state,
      ...(first && { initial: first.path, initialId: first.id }),
      transitions: state.transitions.map(redirected),
      children: state.children.filter(({ id }) => !ways.has(id)).map(kept),
    };
  }
  return kept(root);
}

/** The transition by which an innermost state is left at once, without a condition. */
function findWayOut({ type, children, transitions }: StateModel): TransitionModel | undefined {
  const first = transitions.find(({ event }) => event === null);
  const isTransient = type !== 'history' && children.length === 0 && first?.guard === null;
  return isTransient && first.targetIds.length > 0 ? first : undefined;
}

/** Whether a transition is taken in any case. */
function canTake(source: StateModel, transition: TransitionModel): boolean {
  const { event } = transition;
  const earlier = source.transitions.slice(0, source.transitions.indexOf(transition));
  return !earlier.some((other) => other.event === event && other.guard === null) && isReached(source, event);
}

/** Whether an event can get to a state: that can be active when it arrives, and no inner state always takes it. */
function isReached(state: StateModel, event: string | null): boolean {
  if (state.children.length === 0) return event === null || findWayOut(state) === undefined;
  const passesOn = (child: StateModel) => passes(state, child, event);
  return state.type === 'parallel'
    ? state.children.every((child) => child.type === 'history' || passesOn(child))
    : state.children.some(passesOn);
}

/** Whether a state can leave an event to its parent. */
function passes(parent: StateModel, child: StateModel, event: string | null): boolean {
  const takes = ({ event: own, guard }: TransitionModel) =>
    guard === null &&
    (own === event || (own?.endsWith('*') === true && event?.startsWith(own.slice(0, -1)) === true));
  const isEnd = child.type === 'final' && parent.path === '';
  return child.type !== 'history' && !isEnd && !child.transitions.some(takes) && isReached(child, event);
}

/**
 * A transition between two states with the same parent, from a state to one directly inside it, or between states of
 * two regions.
 */
type Move = { readonly from: StateModel; readonly to: StateModel; readonly transition: TransitionModel };

function movesOf(
  all: readonly StateModel[],
  source: StateModel,
  target: StateModel,
  transition: TransitionModel,
): Move[] {
  if (source === target || isIn(target, source)) return inwardMoves(source, target, transition);
  if (isIn(source, target)) {
    // A transition from an inner state to the outer one enters that anew.
    return listEntered(target).flatMap((first) =>
      first.isRegion && first !== source && !isIn(source, first)
        ? inwardMoves(first, first, transition)
        : movesOf(all, source, first, transition),
    );
  }
  const around = all.findLast((state) => isIn(source, state) && isIn(target, state))!;
  // Regions are active together, so no transition leads from one of them to another.
  if (around.type === 'parallel') return [{ from: source, to: target, transition }];
  return [{ from: childTowards(around, source), to: childTowards(around, target), transition }];
}

/** A state's transition also applies in all states inside it, including those beside the target. */
function inwardMoves(source: StateModel, target: StateModel, transition: TransitionModel): Move[] {
  if (source === target)
    return listEntered(source).flatMap((first) => inwardMoves(source, first, transition));
  const to = childTowards(source, target);
  const passing = source.children.filter((child) => passes(source, child, transition.event));
  const others = source.type === 'parallel' ? [] : passing.filter((child) => child !== to);
  const from = others.length > 1 ? source : others[0];
  return [
    ...(from === undefined ? [] : [{ from, to, transition }]),
    ...(passing.includes(to) ? inwardMoves(to, target, transition) : []),
  ];
}

/** The children that become active with a state: its initial state, or its regions. */
function listEntered({ type, children, initialId }: StateModel): StateModel[] {
  return children.filter((child) =>
    type === 'parallel' ? child.type !== 'history' : child.id === initialId,
  );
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
