import type { AnyActorScope, AnyStateMachine } from 'xstate';
import { accelerateActors } from '../../runtime/step.ts';
import type { ProtocolDefinition } from './definition.ts';

/** In `sim` and `check`, users' charts replay their steps through the accelerator (decision 0009). */

/** The events about a child. Their types contain its id. */
export const CHILD_EVENT = /^xstate\.(done\.actor|error\.actor|snapshot)\./;

export const ACCELERATOR_DIFFERS =
  "Actorum's accelerator and XState gave different results. This is a bug of Actorum, and not of the chart; please report it, and add --no-accelerate meanwhile";

/** Marks the scope of an actor whose steps may be replayed. Other actors of the same machine run in stock XState. */
const IS_ACCELERATED = Symbol.for('actorum.accelerated');
const machineStatus = new WeakMap<AnyStateMachine, 'started once' | 'accelerated'>();

/** Lets one actor replay its steps. A machine from a factory may never run again, so the first child goes without. */
export function accelerateActor(
  machine: AnyStateMachine,
  scope: AnyActorScope,
  { childActions, roles, client }: ProtocolDefinition,
): void {
  Object.assign(scope, { [IS_ACCELERATED]: true });
  const status = machineStatus.get(machine);
  if (status === 'accelerated') return;
  const mayRecur =
    status === 'started once' || machine === client || roles.some(({ node }) => node === machine);
  machineStatus.set(machine, mayRecur ? 'accelerated' : 'started once');
  if (!mayRecur) return;
  // A plan for the event of a spawned child would never be used again.
  const recurs = (type: string) => !CHILD_EVENT.test(type) || machine.events.includes(type);
  accelerateActors(machine, (own, { type }) => IS_ACCELERATED in own && recurs(type), childActions);
}

/** A chart that tosses a coin passes for deterministic with a probability of 4^-10. */
const REPEATS = 10;

/**
 * After stock XState has failed to repeat some steps, tells a mistake of the accelerator from a chart that is not
 * deterministic.
 * @param repeats takes the steps again, and returns whether they have their first results
 */
export function isAcceleratorWrong(repeats: (isAccelerated: boolean) => boolean): boolean {
  return Array.from({ length: REPEATS }).every(() => repeats(true) && !repeats(false));
}
