import {
  type AnyActor,
  type AnyActorScope,
  type AnyEventObject,
  type AnyStateMachine,
  fromTransition,
} from 'xstate';
import { formatNumber } from '../../core/util/format.ts';
import { MAX_MICROSTEPS } from './config.ts';

/** Lets XState's own actors run without side effects. XState has no option for that, so this uses their internals. */

/** An action as XState passes it to the executor. `exec` is undefined for a name without an implementation. */
export type ResolvedAction = {
  readonly type: string;
  readonly params: unknown;
  readonly exec?: unknown;
};

type Internals = {
  readonly _actorScope: AnyActorScope;
  readonly _syncSnapshot?: boolean;
  _send(event: AnyEventObject): void;
  _stop(): void;
  readonly system: { _unregister(actor: AnyActor): void };
};

/** The built-in actions that affect only the actors of the system. */
const INTERNAL_ACTIONS = /^xstate\.(raise|sendTo|cancel|spawnChild|stopChild)$/;

/** The logic of an actor that is never started, such as the parent of the machine. */
export const IDLE = fromTransition(() => null, null);

/** Returns a function that counts the events of one step, and throws if actors never stop sending them. */
export function createEventLimit(most = MAX_MICROSTEPS): (event: AnyEventObject) => void {
  let count = 0;
  return ({ type }) => {
    count += 1;
    if (count > Math.min(most, MAX_MICROSTEPS))
      throw new Error(
        `actors send more than ${formatNumber(count - 1)} events in one step, such as "${type}"`,
      );
  };
}

/** Returns a function that counts the microsteps of child machines in one step. Its error stops a child that loops. */
export function createMicrostepLimit(): () => void {
  let count = 0;
  return () => {
    count += 1;
    if (count > MAX_MICROSTEPS)
      throw new Error(`child machines take more than ${formatNumber(MAX_MICROSTEPS)} microsteps in one step`);
  };
}

export function internalsOf(actor: AnyActor): Internals {
  return actor as unknown as Internals;
}

/** Whether an actor runs a machine. A logic that only copies the fields of a machine may have side effects. */
export function runsMachine({ logic }: AnyActor): boolean {
  return typeof Object(logic).provide === 'function';
}

/** Whether an action has a name in the machine. XState reports an inline function under the name of that function. */
export function isNamedAction({ type, exec }: ResolvedAction, { implementations }: AnyStateMachine): boolean {
  return exec === undefined || exec === implementations.actions[type];
}

/**
 * Removes the side effects of an actor that is being created. A machine then executes no custom action, and sends nothing
 * to the running actors of the application. Any other logic never starts, and only reports its first snapshot.
 */
export function mute(actor: AnyActor, onAction?: (action: ResolvedAction) => void): void {
  const { _actorScope: scope, _syncSnapshot: reportsSnapshots } = internalsOf(actor);
  const execute = scope.actionExecutor;
  scope.actionExecutor = (action) => {
    onAction?.(action);
    if (!INTERNAL_ACTIONS.test(action.type)) return;
    const { system = actor.system } = Object(Object(action.params).to);
    if (system === actor.system) execute(action);
  };
  if (runsMachine(actor)) return;
  let isStarted = false;
  actor.start = () => {
    if (reportsSnapshots && !isStarted)
      actor._parent?.send({ type: `xstate.snapshot.${actor.id}`, snapshot: actor.getSnapshot() });
    isStarted = true;
    return actor;
  };
  internalsOf(actor)._send = () => {};
}

/** Calls a function just before the first start of an actor. XState may call `start` twice. */
export function beforeStart(actor: AnyActor, notify: () => void): void {
  const { start } = actor;
  actor.start = () => {
    actor.start = start;
    notify();
    return actor.start();
  };
}
