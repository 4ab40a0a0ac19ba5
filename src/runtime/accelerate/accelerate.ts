import type { AnyStateMachine, EventObject } from 'xstate';
import { Plans } from './plans.ts';
import { RecordingCopy } from './recording-copy.ts';
import { Run } from './run.ts';
import { isDirect } from './scope.ts';
import { internalsOf, type Machine, type Snapshot } from './xstate.ts';

export type AccelerateOptions = {
  /**
   * The most configurations, choices and plans in the machine's cache (default 10,000). A full cache is cleared and
   * filled again, which costs time but does not change any result.
   */
  readonly limit?: number;
};

const DEFAULT_LIMIT = 10_000;

/**
 * Returns a copy of the machine whose `transition` is several times faster: it records the steps of XState and
 * replays them. Everything else is XState's own code, and the snapshots are the same.
 * Only steps with a scope of `createScope` are replayed. See docs/decisions/0009-accelerate.md.
 *
 * @throws CannotAccelerate when the machine uses a feature that cannot be replayed exactly; the message names the
 * place
 */
export function accelerate<M extends AnyStateMachine>(
  machine: M,
  { limit = DEFAULT_LIMIT }: AccelerateOptions = {},
): M {
  const accelerated = machine.provide({}) as M;
  const internals = internalsOf(accelerated);
  const plans = new Plans(internals, () => new RecordingCopy(internalsOf(machine.provide({}))), limit);
  const stock = internals.transition;
  const transition: Machine['transition'] = (snapshot, event, scope) => {
    const configuration = isOurs(snapshot, internals) ? plans.configurationOf(snapshot) : null;
    if (configuration === null || !isDirect(scope) || !isOrdinary(event))
      return stock(snapshot, event, scope);
    return new Run(plans, configuration, snapshot, event, scope).complete();
  };
  return Object.assign(accelerated, { transition });
}

/** Whether steps from this snapshot can be replayed. XState handles all others. */
function isOurs(snapshot: Snapshot, machine: Machine): boolean {
  if (snapshot.machine !== machine || snapshot.status !== 'active') return false;
  // XState reports a missing context. Children cannot be replayed.
  return Boolean(snapshot.context) && !hasAny(snapshot.children);
}

/** Whether XState handles this event like any other. */
function isOrdinary(event: EventObject): boolean {
  const type: unknown = event?.type;
  return typeof type === 'string' && type !== '*' && !(type.startsWith('xstate.') && isControl(type));
}

/** The types of events that XState handles before it selects transitions. */
function isControl(type: string): boolean {
  return type === 'xstate.init' || type === 'xstate.stop' || type.startsWith('xstate.error.actor');
}

function hasAny(children: object): boolean {
  for (const _ in children) return true;
  return false;
}
