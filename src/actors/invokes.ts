import type { AnyActorLogic, AnyStateMachine, AnyStateNode } from 'xstate';

/** The promises that a machine invokes. */

/** A state and all states within it. */
export function statesOf(node: AnyStateNode): readonly AnyStateNode[] {
  return [node, ...Object.values(node.states).flatMap(statesOf)];
}

/** @throws Error for callbacks, observables and machines: their state cannot move to another node */
export function checkInvokes(name: string, machine: AnyStateMachine): void {
  for (const node of statesOf(machine.root)) {
    for (const { src } of node.invoke) {
      const logic = logicIn(machine, src as string) as AnyActorLogic | undefined;
      const where = `${name} invokes ${String(src)} in its state ${node.id}`;
      if (logic === undefined)
        throw new Error(`${where}, which has no implementation: add it with setup({ actors })`);
      if ('root' in logic) {
        throw new Error(
          `${where}, which is a machine: make it a type of its own, and let the two send each other events`,
        );
      }
      if (isPromise(logic)) continue;
      throw new Error(
        `${where}, which is a callback or an observable: only promises can be run again after a failover`,
      );
    }
  }
}

/** @throws Error unless a child that starts is a promise that other nodes can find by its name */
export function checkSpawned(machine: AnyStateMachine, src: unknown): void {
  if (typeof src === 'string' && isPromise(logicIn(machine, src))) return;
  throw new Error(
    'it spawns an actor that cannot move to another node: only promises named in setup({ actors }) can',
  );
}

/** Every copy of XState has its own classes, so this looks at what the logic does. */
function isPromise(logic: AnyActorLogic): boolean {
  try {
    const scope = { self: {}, system: {} } as never;
    const after = logic.transition(
      { status: 'active', output: undefined, error: undefined } as never,
      { type: 'xstate.promise.resolve', data: 1 } as never,
      scope,
    ) as { readonly status?: string; readonly output?: unknown };
    return after.status === 'done' && after.output === 1;
  } catch {
    return false;
  }
}

/** The actor logic of an `invoke`, also if it was written in place. */
export function logicIn(machine: AnyStateMachine, src: string): AnyActorLogic {
  const [, place, node] = /^xstate\.invoke\.(\d+)\.(.*)/.exec(src) ?? [];
  if (node === undefined)
    return (machine.implementations.actors as { readonly [src: string]: AnyActorLogic })[
      src
    ] as AnyActorLogic;
  const { invoke } = machine.getStateNodeById(node).config as { readonly invoke: unknown };
  const all = Array.isArray(invoke) ? invoke : [invoke];
  return (all[Number(place)] as { readonly src: AnyActorLogic }).src;
}
