import type { AnyActor, AnyActorLogic, AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { isNamed } from '../../core/runtime/introspection/machines.ts';
import { asObject } from '../../core/util/containers.ts';
import { lacksId, parentOf, snapshotOf } from '../../core/xstate/actors.ts';
import { isInlineSrc, isInternal, STOP } from '../../core/xstate/events.ts';
import { activeInvocations, activeStates, outlineOf } from '../../core/xstate/outline.ts';
import { stateName } from './names.ts';
import { pendingOf } from './pending.ts';

/** An invoked or spawned actor. `name` is that of its logic in `setup`, or else its id. */
export type Child = {
  readonly id: string;
  readonly name: string;
  readonly logic?: AnyActorLogic | undefined;
};

/** Stands in `outputs` and `errors` for the spawned actors that have neither a name nor an id. */
export const ANONYMOUS = '(anonymous)';

/** The event with which a test ends a child. The child's last snapshot keeps the result under this key. */
export const END = 'actorum.end';

const lists = new WeakMap<object, readonly (Child & { readonly isEnded: boolean })[]>();

/** The children of a snapshot, including the invocations without an implementation. */
export function listChildren(snapshot: AnyMachineSnapshot) {
  if (lists.has(snapshot)) return lists.get(snapshot)!;
  const { children } = snapshot;
  const list = listActors(snapshot).map((actor) =>
    Object.assign(toChild(actor), { isEnded: !isActive(actor) }),
  );
  for (const { id, name } of activeInvocations(snapshot).filter((one) => children[one.id] === undefined))
    list.push({ id, name, isEnded: pendingOf(snapshot).ended.includes(id) });
  return lists.getOrInsert(snapshot, list);
}

export function listActors(snapshot: object): AnyActor[] {
  const { children = {} } = asObject<AnyMachineSnapshot>(snapshot);
  return Object.values<AnyActor | undefined>(children).filter((one) => one !== undefined);
}

export function listDescendants(snapshot: object): AnyActor[] {
  return listActors(snapshot).flatMap((child) => [child, ...listDescendants(snapshotOf(child))]);
}

export function isActive(actor: AnyActor): boolean {
  return snapshotOf(actor).status === 'active';
}

export function toChild(actor: AnyActor): Child {
  const { id, src, logic } = actor;
  const name = typeof src === 'string' && !isInlineSrc(src) ? src : lacksId(actor) ? ANONYMOUS : id;
  // `toControlled` derives the logic that runs from the user's.
  return { id, name, logic: Object.getPrototypeOf(logic) };
}

/** A child machine in the name of a path. XState's own id of an invocation, such as `0.(machine).waiting`, says little. */
export function describeChild(actor: AnyActor): string {
  const { name } = toChild(actor);
  const invoker = outlineOf(parentOf(actor)!.logic).statesById.get(/^\d+\.(.*)$/s.exec(name)?.[1] ?? '');
  if (invoker === undefined) return name;
  return isNamed(actor.logic) ? actor.logic.id : `child of ${stateName(invoker)}`;
}

/** Only machines and reducers run. A logic that copies the fields of a machine may have side effects. */
export function isStub(logic: AnyActorLogic): boolean {
  const { provide, config, start } = asObject(logic);
  return typeof provide !== 'function' && (typeof config !== 'function' || start !== undefined);
}

/** What a running child waits for besides its timers: the types of events, and the names of its stubs. */
export function listAwaited(child: AnyActor): string[] {
  return [child, ...listDescendants(snapshotOf(child))].filter(isActive).flatMap((actor) => {
    const types = activeStates(snapshotOf(actor)).flatMap(({ events }) => events);
    const { name, logic } = toChild(actor);
    return isStub(logic!) ? [name] : types.filter((type) => !isInternal(type));
  });
}

const controlled = new WeakMap<AnyActorLogic, AnyActorLogic>();

/** A logic that a test can end. A stub never starts, and ignores all other events. An `rpc` only announces its request. */
export function toControlled(logic: AnyActorLogic): AnyActorLogic {
  if (controlled.has(logic)) return controlled.get(logic)!;
  const step: AnyActorLogic['transition'] = (snapshot, event, scope) => {
    if (!isStub(logic)) return logic.transition(snapshot, event, scope);
    return event.type === STOP ? { ...snapshot, status: 'stopped' } : snapshot;
  };
  const transition: AnyActorLogic['transition'] = (snapshot, event: AnyEventObject, scope) => {
    if (event.type !== END) return step(snapshot, event, scope);
    const stopped = 'provide' in logic ? step(snapshot, { type: STOP }, scope) : snapshot;
    return { ...stopped, status: event.status, [END]: event.result };
  };
  const isStarted = !isStub(logic) || asObject(logic).id === 'rpc';
  const overrides = isStarted ? { transition } : { transition, start: undefined };
  return controlled.getOrInsert(logic, Object.assign(Object.create(logic), overrides));
}
