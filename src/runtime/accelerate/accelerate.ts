import { type AnyStateMachine, type EventObject, StateMachine } from 'xstate';
import { Plans } from './plans.ts';
import { Programs } from './programs.ts';
import { RecordingCopy } from './recording-copy.ts';
import { isDirect } from './scope.ts';
import { differenceFromXState } from './self-test.ts';
import { internalsOf, type Machine, type Snapshot } from './xstate.ts';

export type AccelerateOptions = {
  /**
   * The most configurations, choices and plans in the machine's cache (default 10,000). A full cache is cleared and
   * filled again, which costs time but does not change any result.
   */
  readonly limit?: number;
  /**
   * After this many steps for the same type of event from the same configuration, they are compiled to a function of
   * their own (default 100; Infinity for never). Compiling takes some tens of microseconds. Where `new Function` is
   * not allowed, nothing is compiled.
   */
  readonly compileAfter?: number;
  /** Called once when the accelerator does not support this version of XState (default: a warning on the console). */
  readonly warn?: (text: string) => void;
};

const DEFAULT_LIMIT = 10_000;
const DEFAULT_COMPILE_AFTER = 100;

/**
 * Returns a copy of the machine whose `transition` is several times faster: it records the steps of XState and
 * replays them. Everything else is XState's own code, and the snapshots are the same.
 *
 * The first call tests whether this version of XState behaves as expected. If not, it warns once, and machines are
 * returned unchanged.
 *
 * @throws CannotAccelerate when the machine uses a feature that cannot be replayed exactly; the message names the
 * place
 * @throws TypeError when it is not an XState machine
 * @throws RangeError when `limit` is not an integer from 1, or `compileAfter` not a number from 1
 */
export function accelerate<M extends AnyStateMachine>(machine: M, options: AccelerateOptions = {}): M {
  const { limit = DEFAULT_LIMIT, compileAfter = DEFAULT_COMPILE_AFTER, warn = warnOnConsole } = options;
  if (!Number.isInteger(limit) || limit < 1)
    throw new RangeError(`limit is ${limit}, it must be a whole number from 1`);
  if (!(compileAfter >= 1))
    throw new RangeError(`compileAfter is ${compileAfter}, it must be a number from 1`);
  if (typeof machine?.provide !== 'function')
    throw new TypeError('accelerate takes a machine made by XState');
  const fault = faultOf(machine);
  if (fault !== null) {
    warnOnce(fault, warn);
    return machine;
  }
  return replaying(machine, limit, compileAfter);
}

/**
 * Accelerates a machine without testing XState. This is safe for programs of this package, because their bundles
 * contain the tested version of XState.
 */
export function replaying<M extends AnyStateMachine>(
  machine: M,
  limit = DEFAULT_LIMIT,
  compileAfter = DEFAULT_COMPILE_AFTER,
): M {
  const accelerated = machine.provide({}) as M;
  const internals = internalsOf(accelerated);
  const plans = new Plans(internals, () => new RecordingCopy(internalsOf(machine.provide({}))), limit);
  const programs = new Programs(plans, compileAfter);
  const stock = internals.transition;
  const transition: Machine['transition'] = (snapshot, event, scope) => {
    const configuration = isOurs(snapshot, internals) ? plans.configurationOf(snapshot) : null;
    if (configuration !== null) {
      if (isDirect(scope)) {
        const program = configuration.programs.get(event?.type);
        if (program !== undefined) return program(snapshot, event, scope);
        if (isOrdinary(event)) return programs.step(configuration, snapshot, event, scope);
      } else if (isOrdinary(event)) return programs.run(configuration, snapshot, event, scope).complete();
    }
    return stock(snapshot, event, scope);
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

/** The result of the self-test; undefined before it has run. */
let difference: string | null | undefined;

/** The reason why no machine of this version of XState can be accelerated; null if there is none. */
function faultOf(machine: AnyStateMachine): string | null {
  if (!(machine instanceof StateMachine)) {
    const { id } = machine as AnyStateMachine;
    return `the machine "${id}" was made by another copy of xstate than accelerate's: it runs unaccelerated`;
  }
  if (difference === undefined)
    difference = differenceFromXState((tested) => replaying(tested, DEFAULT_LIMIT, Number.POSITIVE_INFINITY));
  if (difference === null) return null;
  return `accelerate does not know this version of xstate (${difference}): machines run unaccelerated`;
}

const warned = new Set<string>();

function warnOnce(text: string, warn: (text: string) => void): void {
  if (warned.has(text)) return;
  warned.add(text);
  warn(text);
}

function warnOnConsole(text: string): void {
  // biome-ignore lint/suspicious/noConsole: a library has no other place to warn.
  console.warn(text);
}
