import {
  type AnyActorScope,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createEmptyActor,
  type ExecutableActionObject,
} from 'xstate';
import type { Json } from '../../../machines/json.ts';
import type { JsonEvent } from '../../../machines/operations.ts';
import { withForbiddenGlobals } from '../../host/virtual-globals.ts';
import { copyOf, stateText } from '../../runtime/plain-data.ts';
import { SERVICE_NAMES } from '../../trace/format.ts';
import { messageOf } from '../../util/format.ts';
import { deepFreeze, isDeepEqual } from './values.ts';

/** One step of a user's protocol, as a pure function. Real nodes, the simulator and the model checker share it. */

/** What a node needs of the result of `protocol()`. */
export type NodeDefinition = { readonly node: AnyStateMachine; readonly durable: readonly string[] };

/**
 * The input of a protocol's chart.
 * @typeParam Context the chart's context
 */
export type ProtocolInput<Context = { readonly [field: string]: Json }> = {
  /** The name of this node. */
  readonly id: string;
  /** The names of all nodes, including this one, in the same order at every node. */
  readonly nodes: readonly string[];
  /** The durable fields as they were before a crash. Empty at the first start. */
  readonly stored: Partial<Context>;
};

/** The event that a protocol's chart emits to send a message to a node, a client or one of Maelstrom's services. */
export type SendEvent<Body = AnyEventObject> = {
  readonly type: 'send';
  readonly dest: string;
  readonly body: Body;
};

type Timer = { readonly event: AnyEventObject; readonly delayMs: number };

/** The state of a protocol's node between two steps. */
export type NodeState = ProtocolInput & {
  readonly snapshot: AnyMachineSnapshot;
  /** The running timers by their ids. A timer that was started again is a new object. */
  readonly timers: ReadonlyMap<string, Timer>;
};

export type Cause =
  | { readonly type: 'start'; readonly input: ProtocolInput }
  | { readonly type: 'message'; readonly src: string; readonly body: JsonEvent }
  | { readonly type: 'timer'; readonly id: string };

export type Step = {
  readonly state: NodeState;
  readonly event: AnyEventObject;
  readonly sent: readonly SendEvent<JsonEvent>[];
};

/** For each type of event, a function that says whether its latest transition still gives the same result. */
export type EarlierSteps = Map<string, () => boolean>;

export type StepOptions = {
  /** The caller keeps this map, and each step updates it. */
  readonly earlier?: EarlierSteps;
  /** Clients whose names do not follow Maelstrom's pattern. */
  readonly clients?: ReadonlySet<string>;
  /** Another process has taken this step, so plain actions such as logging do not run again. */
  readonly isReplay?: boolean;
};

/** A mistake in a user's chart. */
class ChartError extends Error {
  override readonly name = 'ChartError';
}

/** Maelstrom's clients are c1, c2 and so on. The simulator also has c-n1. */
export function isClient(name: string): boolean {
  return /^c[\d-]/.test(name);
}

/**
 * Starts a node, or gives it a message or a timeout.
 * @param before null for a start
 * @throws Error that names the node, the state and the event, if the chart throws or breaks a rule for protocols
 */
export function stepNode(
  definition: NodeDefinition,
  before: NodeState | null,
  cause: Cause,
  options: StepOptions = {},
): Step {
  const { id, nodes, stored } = cause.type === 'start' ? cause.input : (before as NodeState);
  const event = eventOf(before, cause);
  if (before?.snapshot.status === 'done') return { state: before, event, sent: [] };
  try {
    const input = { id, nodes, stored };
    deepFreeze(event, refuseValue);
    const compute = () => transition(definition.node, before?.snapshot, event, input);
    const { snapshot, actions } = computeRepeatably(compute, event.type, options);
    deepFreeze(snapshot.context, refuseValue);
    const timers = new Map(before?.timers);
    if (cause.type === 'timer') timers.delete(cause.id);
    const sent = executeActions(actions, timers, options).map((one) => checkMessage(one, nodes, options));
    if (snapshot.status === 'done') timers.clear();
    const state = { id, nodes, snapshot, timers, stored: pickDurable(definition, snapshot, stored) };
    checkClearedFields(definition.node, stored, state);
    return { state, event, sent };
  } catch (error) {
    const value = before?.snapshot.value ?? definition.node.root.initial.target?.[0]?.key ?? {};
    const place = `in state "${stateText(value) || definition.node.id}" on event "${event.type}"`;
    throw new ChartError(`${id}, ${place}: the chart ${describeError(error)}`, { cause: error });
  }
}

function eventOf(before: NodeState | null, cause: Cause): AnyEventObject {
  if (cause.type === 'start') return { type: 'xstate.init' };
  if (cause.type === 'message') return { ...cause.body, src: cause.src };
  return ((before as NodeState).timers.get(cause.id) as Timer).event;
}

function describeError(error: unknown): string {
  if (error instanceof ChartError) return error.message;
  const text = messageOf(error);
  if (error instanceof TypeError && /read only|not extensible|Cannot delete/.test(text))
    return `changes its context or an event in place (${text}); return a copy from assign()`;
  return `throws: ${text}`;
}

function refuseSending(): never {
  throw new ChartError("sends an event to an actor; use raise(), or emit { type: 'send', dest, body }");
}

function refuseGlobal(name: string): never {
  throw new ChartError(
    `is not deterministic, because it uses ${name}; use "after" for time, and the node's id to break ties`,
  );
}

function refuseValue(kind: string): never {
  throw new ChartError(
    `keeps ${kind} in its context or an event, where changes cannot be tracked; use objects, arrays, maps and sets`,
  );
}

/** What actions get as `self`. It never runs. */
const SELF = Object.assign(createEmptyActor(), { send: refuseSending });

/** More transitions without an event than this in one step count as an endless loop. */
const MAX_MICROSTEPS = 10_000;

/** XState's `transition()` would also call the chart's `context` function for each event, without an input. */
function transition(
  machine: AnyStateMachine,
  before: AnyMachineSnapshot | undefined,
  event: AnyEventObject,
  input: ProtocolInput,
) {
  if (!Number.isFinite(machine.options?.maxIterations))
    machine.options = { ...machine.options, maxIterations: MAX_MICROSTEPS };
  const actions: ExecutableActionObject[] = [];
  const scope = {
    self: SELF,
    system: SELF.system,
    // biome-ignore lint/suspicious/noConsole: this is where the `log` actions of a user's chart write.
    logger: console.error,
    defer() {},
    actionExecutor: (action: ExecutableActionObject) => actions.push(action),
  } as unknown as AnyActorScope;
  const snapshot: AnyMachineSnapshot =
    before === undefined
      ? machine.getInitialSnapshot(scope, copyOf(input))
      : machine.transition(before, event, scope);
  if (snapshot.status === 'error') throw snapshot.error;
  if (Object.keys(snapshot.children).length > 0) {
    throw new ChartError(
      `invokes a promise or another actor in state "${stateText(snapshot.value)}"; a node can wait only for messages and "after" timers`,
    );
  }
  if (actions.some(({ type }) => type === 'xstate.sendTo')) refuseSending();
  const summary = [snapshot.value, snapshot.context, actions.map(({ type, params }) => [type, params])];
  return { snapshot, actions, summary };
}

/**
 * Computes a transition twice, and repeats the previous one for this type of event. That exposes a chart that depends
 * on a variable outside its context, even if another event or another simulated node has changed it.
 */
function computeRepeatably(
  compute: () => ReturnType<typeof transition>,
  type: string,
  { earlier }: StepOptions,
) {
  return withForbiddenGlobals(refuseGlobal, () => {
    const result = compute();
    const isRepeatable = () => isDeepEqual(result.summary, compute().summary);
    if (!isRepeatable() || earlier?.get(type)?.() === false) {
      throw new ChartError(
        'is not deterministic, because the same step gave two results; keep all that changes in the context',
      );
    }
    earlier?.set(type, isRepeatable);
    return result;
  });
}

/** The parameters of XState's `emit`, `raise` and `cancel`. */
type BuiltInParams = { event: AnyEventObject; id?: string; delay?: number; sendId: string };

/** Updates the timers, runs the plain actions, and returns the messages to send. */
function executeActions(
  actions: readonly ExecutableActionObject[],
  timers: Map<string, Timer>,
  { isReplay }: StepOptions,
): SendEvent[] {
  const sent: SendEvent[] = [];
  for (const { type, params, info, exec } of actions) {
    const { event, id, delay, sendId } = (params ?? {}) as BuiltInParams;
    if (type === 'xstate.emit') {
      if (event.type === 'send') sent.push(event as SendEvent);
    } else if (type === 'xstate.raise') {
      if (delay !== undefined) timers.set(id ?? findFreeId(timers, event), { event, delayMs: delay });
    } else if (type === 'xstate.cancel') timers.delete(sendId);
    else if (!isReplay) refusePromise(exec?.(info, params));
  }
  return sent;
}

function refusePromise(result: unknown): void {
  if (!(result instanceof Promise)) return;
  // An unhandled rejection would end the process before it has reported the error below.
  result.catch(() => {});
  throw new ChartError(
    'has an action that returns a promise; a node can wait only for messages and "after" timers',
  );
}

function findFreeId(timers: ReadonlyMap<string, Timer>, { type }: AnyEventObject): string {
  let number = 1;
  while (timers.has(`${type} ${number}`)) number += 1;
  return `${type} ${number}`;
}

function checkMessage(
  { dest, body }: SendEvent,
  nodes: readonly string[],
  { clients }: StepOptions,
): SendEvent<JsonEvent> {
  if (typeof body?.type !== 'string')
    throw new ChartError(`sends the body ${JSON.stringify(body)}; a body is an object with a "type"`);
  if (!nodes.includes(dest) && !isClient(dest) && !SERVICE_NAMES.includes(dest) && !clients?.has(dest)) {
    throw new ChartError(
      `sends "${body.type}" to the unknown node ${JSON.stringify(dest)}; the nodes are ${nodes.join(', ')}`,
    );
  }
  return { type: 'send', dest, body: copyJson(body, `the message "${body.type}"`) };
}

function pickDurable(
  { durable }: NodeDefinition,
  { context }: AnyMachineSnapshot,
  before: NodeState['stored'],
): NodeState['stored'] {
  const missing = durable.find((name) => !(name in context));
  if (missing !== undefined)
    throw new ChartError(`lacks the durable field "${missing}"; give it an initial value, such as null`);
  const defined = durable.filter((name) => context[name] !== undefined);
  for (const name of defined)
    if (context[name] !== before[name]) copyJson(context[name], `the durable field "${name}"`);
  return Object.fromEntries(defined.map((name) => [name, context[name]]));
}

/** JSON cannot store undefined. @throws ChartError if a cleared field would have a value again after a crash */
function checkClearedFields(
  machine: AnyStateMachine,
  before: NodeState['stored'],
  { id, nodes, stored }: NodeState,
): void {
  const cleared = Object.keys(before).filter((name) => !(name in stored));
  if (cleared.length === 0) return;
  const { context } = transition(machine, undefined, { type: 'xstate.init' }, { id, nodes, stored }).snapshot;
  const revived = cleared.find((name) => (context[name] ?? null) !== null);
  if (revived === undefined) return;
  throw new ChartError(
    `sets the durable field "${revived}" to undefined, so a crash would bring back its initial value; use null`,
  );
}

/** @throws ChartError if the value would change on its way through JSON */
function copyJson<T>(value: T, what: string): T {
  const copy = copyOf(value);
  if (isDeepEqual(value, copy)) return copy;
  throw new ChartError(
    `puts a value that is not JSON into ${what}; use arrays, plain objects and finite numbers`,
  );
}
