import type { AnyStateMachine, AnyStateNode } from 'xstate';

/**
 * Records every machine that is created with the given XState module, until `stop` is called.
 * @param xstate the exports of the XState module to observe
 */
export function watchMachines(xstate: object): {
  readonly machines: readonly AnyStateMachine[];
  stop(): void;
} {
  type Node = AnyStateNode & { _initialize(): void };
  const { prototype } = (xstate as { readonly StateNode: { readonly prototype: Node } }).StateNode;
  const { _initialize } = prototype;
  const machines: AnyStateMachine[] = [];
  prototype._initialize = function (this: Node) {
    if (this.parent === undefined) machines.push(this.machine);
    _initialize.call(this);
  };
  return { machines, stop: () => void Object.assign(prototype, { _initialize }) };
}
