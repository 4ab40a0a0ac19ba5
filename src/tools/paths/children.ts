import type { AnyActor, AnyActorLogic, AnyMachineSnapshot } from 'xstate';

/** An invoked or spawned actor. `name` is that of its logic in `setup`, or else its id. */
export type Child = {
  readonly id: string;
  readonly name: string;
  readonly logic?: AnyActorLogic | undefined;
};

/** Stands in `outputs` and `errors` for the spawned actors that have neither a name nor an id. */
export const ANONYMOUS = '(anonymous)';

export function listChildren({ _nodes: nodes, children }: AnyMachineSnapshot): Child[] {
  const actors = Object.values<AnyActor | undefined>(children).filter((actor) => actor !== undefined);
  const unimplemented = nodes.flatMap(({ invoke }) => invoke).filter(({ id }) => children[id] === undefined);
  return [...actors, ...unimplemented].map((child) => toChild(child as AnyActor));
}

export function toChild({ id, src, sessionId, logic }: AnyActor): Child {
  const isNamed = typeof src === 'string' && !src.startsWith('xstate.invoke.');
  return { id, name: isNamed ? src : id === sessionId ? ANONYMOUS : id, logic };
}
