import type { AnyStateMachine } from 'xstate';
import { withoutConsole } from '../../../core/platform/virtual-globals.ts';
import { messageOf } from '../../../core/util/index.ts';
import { isInternal } from '../../../core/xstate/events.ts';
import {
  createMachineRunner,
  listStepsTo,
  MISSING_INPUT,
  type PartialModel,
  Search,
  timerOf,
  watchFields,
  withFixedReadings,
} from '../../../tools/paths/index.ts';
import { listMachines } from '../../actors/model/actor-types.ts';

/** An error that no guess can have caused, and the number of client events that lead to it. */
export type Bug = { readonly message: string; readonly events: number };

/**
 * The errors that a machine and its child machines throw without reading any missing data, by the rule of `pathsOf`.
 * @param id the id of the actor. An event creates it with the input `{ id }`
 */
export function findBugs(machine: AnyStateMachine, id: string): Bug[] {
  const [, ...children] = listMachines(machine);
  return [
    ...searchForBugs({ machine, inputs: [watchFields({ id }, () => MISSING_INPUT)] }),
    ...children.flatMap((child) => searchForBugs({ machine: child })),
  ];
}

function searchForBugs(model: PartialModel<AnyStateMachine>): Bug[] {
  const search = withFixedReadings(() => withoutConsole(() => new Search(model, createMachineRunner(model))));
  return [...search.failures.values()].flatMap(({ cause, step }) => {
    // For a guard, XState puts a line with its name before the message.
    const message = messageOf(cause).trim().split('\n').at(-1)!;
    const events = listStepsTo(step).filter(
      ({ via }) => via !== null && !isInternal(via.event.type) && timerOf(via.event) === undefined,
    );
    return message === '' ? [] : [{ message, events: events.length }];
  });
}
