import type { AnyStateMachine } from 'xstate';
import { baseName } from '../src/core/runtime/introspection/labels.ts';
import {
  type ChartModel,
  type StateModel,
  type TransitionModel,
  withInner,
} from '../src/core/runtime/introspection/model.ts';

/**
 * Finds what is missing in the documentation of a chart, such as names and descriptions.
 *
 * @returns one sentence for each problem, with its place
 */
export function faultsOf(chart: ChartModel, { implementations }: AnyStateMachine): string[] {
  const { root, sources, declared, events } = chart;
  const all = withInner(root);
  const faults = all.flatMap((state) => [...descriptionFaults(state), ...nameFaults(implementations, state)]);
  if (sources.length === 0) faults.push('the catalogue does not say what it implements');
  for (const { type } of declared.events) {
    if (!events.includes(type)) faults.push(`no state handles the event ${type}`);
  }
  for (const type of declared.events.length === 0 ? [] : events) {
    if (!declared.events.some((event) => event.type === type)) {
      faults.push(`the event ${type} is handled, but not among the types of its events`);
    }
  }
  return faults;
}

function descriptionFaults({ description, path }: StateModel): string[] {
  if (description !== '') return [];
  return [path === '' ? 'the chart has no description' : `the state ${path} has no description`];
}

function nameFaults({ actions, guards }: AnyStateMachine['implementations'], state: StateModel): string[] {
  const place = state.path === '' ? 'the chart' : `the state ${state.path}`;
  const actionFaults = (names: readonly string[], where: string) =>
    names
      .filter((name) => !(baseName(name) in actions))
      .map((name) => `an action ${where} of ${place} has no name in setup: ${name}`);
  const transitionFaults = ({ label, guard, actions: done }: TransitionModel) => {
    const where = `on ${label}`;
    const isUnknown = guard !== null && !(baseName(guard) in guards);
    const guardFaults = isUnknown ? [`a guard ${where} of ${place} has no name in setup: ${guard}`] : [];
    return [...guardFaults, ...actionFaults(done, where)];
  };
  return [
    ...actionFaults(state.entry, 'on entering'),
    ...actionFaults(state.exit, 'on leaving'),
    ...state.transitions.flatMap(transitionFaults),
  ];
}
