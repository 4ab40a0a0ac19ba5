import { groups, sum } from 'd3-array';
import {
  type ChartModel,
  type StateModel,
  type TransitionModel,
  withInner,
} from '../../../../core/runtime/introspection/model.ts';
import type { BoxContent } from './content.ts';

/**
 * The ids of the marks inside a state: the dot that points to its initial state, and the box "any state", from which
 * arrows to inner states start.
 */
// No state path contains `\#`, so no state has such an id.
export const dotOf = (state: StateModel) => `${state.id}\\#initial`;
export const anyOf = (state: StateModel) => `${state.id}\\#any`;

/** The arrows of a drawing. All transitions from one state to another share an arrow. */
export type Arrow = {
  readonly source: StateModel;
  /** The id of the element at which it starts: the state, or its box "any state". */
  readonly from: string;
  /** One line for each target state. */
  readonly lines: readonly {
    readonly id: string;
    readonly to: string;
    /** Whether it leads to an earlier state of the chart. */
    readonly isBack: boolean;
  }[];
  readonly transitions: readonly TransitionModel[];
  readonly label: BoxContent;
};

export function arrowsOf(
  { root, isOverview }: ChartModel,
  label: (transitions: readonly TransitionModel[]) => BoxContent,
): Arrow[] {
  const all = withInner(root);
  const order = new Map(all.map(({ id }, index) => [id, index]));
  const placeOf = (id: string) => order.get(id) ?? 0;
  return all.flatMap((source) =>
    groupsOf(source).map(([targets, transitions], index) => {
      const isInward = targets.every((target) => target.startsWith(`${source.id}.`));
      return {
        source,
        from: isInward ? anyOf(source) : source.id,
        lines: targets.map((to, line) => ({
          id: `${source.id}\\#${index}.${line}`,
          to,
          isBack: isInward ? isOverview && to === source.initialId : placeOf(to) < placeOf(source.id),
        })),
        transitions,
        label: label(transitions),
      };
    }),
  );
}

/**
 * The total length of a chart's arrows, counted in states: an arrow to the next state has the length 1. The work of a
 * layout grows with it, because the library makes room for an arrow beside each state that it passes.
 */
export function measureArrows({ root }: ChartModel): number {
  const all = withInner(root);
  const order = new Map(all.map(({ id }, index) => [id, index]));
  return sum(all, (source, from) =>
    sum(groupsOf(source), ([targets]) => sum(targets, (to) => Math.abs((order.get(to) ?? 0) - from) || 1)),
  );
}

/**
 * Groups the transitions of a state by their targets. A state has at most one arrow to itself, because the library draws
 * a second one through the label of the first. So a transition to its source and to other states is in two groups.
 */
function groupsOf({ id, transitions }: StateModel): [readonly string[], TransitionModel[]][] {
  const parts = transitions.flatMap((transition) => {
    const { targetIds } = transition;
    return [targetIds.includes(id) ? [id] : [], targetIds.filter((target) => target !== id)]
      .filter((targets) => targets.length > 0)
      .map((targets) => ({ targets, transition }));
  });
  return groups(parts, ({ targets }) => targets.join(' ')).map(([, all]) => [
    all[0]!.targets,
    all.map(({ transition }) => transition),
  ]);
}
