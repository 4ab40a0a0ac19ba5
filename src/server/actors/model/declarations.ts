import type { AnyActorLogic, AnyStateMachine } from 'xstate';
import { hash, isPrimitive } from '../../../core/util/index.ts';
import { childEventType, isInlineSrc } from '../../../core/xstate/events.ts';
import type { ChartInvocation, ChartState, ChartTransition } from '../../../core/xstate/index.ts';
import { BUILT_IN_FIELDS } from '../../../core/xstate/layout.ts';
import { normalizeSource } from './function-source.ts';
import type { Declaration } from './record.ts';
import { INLINE_SPAWN, listSpawnedLogics, machineOf } from './xstate.ts';

/**
 * This file describes a machine's declarations: each `after`, each `invoke`, and each `spawnChild` with inline logic.
 * The descriptions are stored with an actor, so that its running timers and children can be matched to the new code
 * after a deploy (see `matching.ts`).
 */

type BodyHashes = Pick<Declaration, 'body' | 'shape' | 'hasCode' | 'isOpaque'>;

const declarationsByState = new WeakMap<ChartState, readonly Declaration[]>();
const spawnsByMachine = new WeakMap<AnyStateMachine, readonly Declaration[]>();

/**
 * Returns the name by which stored declarations refer to a state, such as `shipping.packed`; empty for the root. It is
 * part of the stored format, and has no escapes.
 */
export function statePathOf({ path }: ChartState): string {
  return path.join('.');
}

/** Returns a `Declaration` for each `after` and `invoke` of a state. */
export function describeState(node: ChartState): readonly Declaration[] {
  return declarationsByState.getOrInsertComputed(node, () => [
    ...[...new Set(node.after.map(({ event }) => event))].map((id) => describeAfter(node, id)),
    ...node.invocations.map((invocation) => describeInvoke(node, invocation)),
  ]);
}

/** Returns a `Declaration` for each `spawnChild` action whose logic is given inline. */
export function describeSpawns(machine: AnyStateMachine): readonly Declaration[] {
  return spawnsByMachine.getOrInsertComputed(machine, () =>
    listSpawnedLogics(machine).map(([label, logic, { id, input, systemId }]) => ({
      kind: 'spawn',
      id: INLINE_SPAWN + label,
      state: '',
      name: typeof id === 'string' ? id : undefined,
      targets: [label.replace(/ \d+$/, '')],
      ...describeChild(logic, [id, input, systemId]),
    })),
  );
}

function describeAfter(node: ChartState, id: string): Declaration {
  const transitions = node.after.filter(({ event }) => event === id);
  const actions = transitions.flatMap((transition) => transition.actions.flatMap(getActionName));
  return {
    kind: 'after',
    id,
    state: statePathOf(node),
    name: String(transitions[0]?.delay),
    targets: listTargets(transitions),
    actions: actions.length === 0 ? undefined : [...new Set(actions)].sort(),
    ...describeBody(transitions.map((transition) => [transition.guard, transition.actions])),
  };
}

function describeInvoke(node: ChartState, { id, src, config }: ChartInvocation): Declaration {
  const [done = [], ...others] = (['done', 'error', 'snapshot'] as const).map(
    (kind) => node.on.get(childEventType(kind, id)) ?? [],
  );
  const handlers = [done, ...others].map((transitions) =>
    transitions.map((transition) => [transition.guard, transition.actions]),
  );
  return {
    kind: 'invoke',
    id,
    state: statePathOf(node),
    name: config.id,
    targets: listTargets(done),
    ...describeChild(isInlineSrc(src) ? config.src : src, [config.input, config.systemId, handlers]),
  };
}

/** Identifies a child's logic by its name, by its `id` if it is an inline machine, or else by a hash of its source. */
function describeChild(
  logic: AnyActorLogic | string,
  options: unknown,
): BodyHashes & Pick<Declaration, 'src' | 'logic'> {
  const body = describeBody(options);
  if (typeof logic === 'string') return { ...body, src: logic };
  const machine = machineOf(logic);
  if (machine?.config.id !== undefined) return { ...body, src: `#${machine.id}` };
  const inline = describeBody(machine?.config ?? logic.config);
  return {
    ...body,
    logic: inline.body,
    shape: hash(body.shape, String(inline.shape)),
    isOpaque: body.isOpaque ?? inline.isOpaque,
  };
}

function listTargets(transitions: readonly ChartTransition[]): readonly string[] {
  return [...new Set(transitions.flatMap(({ target = [] }) => target.map(statePathOf)))].sort();
}

/** Returns the name of an action from `setup`, or the type of the event that a built-in action sends. */
function getActionName(action: unknown): readonly string[] {
  if (typeof action === 'string') return [action];
  const { type, event } = (action ?? {}) as { readonly type?: unknown; readonly event?: { type?: unknown } };
  const name = typeof action === 'function' ? event?.type : type;
  return typeof name === 'string' ? [name] : [];
}

/** Hashes a part of a machine's config: its plain data, and the normalized source of its functions. */
function describeBody(config: unknown): BodyHashes {
  const sources: ReturnType<typeof normalizeSource>[] = [];
  const ancestors = new Set<unknown>();
  let hasCode: true | undefined;
  const textOf = (value: unknown): string => {
    if (isPrimitive(value)) return String(value);
    const object = value as object;
    const isBuiltIn = typeof value === 'function' && BUILT_IN_FIELDS.some((field) => field in object);
    const isPlain = Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
    if (ancestors.has(value) || !(isBuiltIn || isPlain)) {
      hasCode = true;
      if (typeof value === 'function') sources.push(normalizeSource(String(value)));
      return typeof value;
    }
    ancestors.add(value);
    const fields = Object.entries(object).filter(([name]) => !isBuiltIn || !BUILT_IN_FIELDS.includes(name));
    const text = `{${fields.map(([name, field]) => `${name}:${textOf(field)}`)}}`;
    ancestors.delete(value);
    return text;
  };
  const shape = hash(0, textOf(config));
  const body = sources.reduce((sum, { text }) => hash(sum, text), shape);
  return { body, shape, hasCode, isOpaque: sources.some(({ isOpaque }) => isOpaque) || undefined };
}
