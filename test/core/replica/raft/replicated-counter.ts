import {
  type CheckableStateMachine,
  type CommandResult,
  type Opaque,
  type OperationKind,
  type Sliced,
  StateItems,
  type StateMachineShapes,
} from '../../../../src/core/replica/raft/index.ts';

/** The sum, and the index of the latest `add`. */
type CounterItem = readonly [index: number, sum: number];
const ITEM = 'counter';

/** A state machine that shares nothing with the key-value stores. The last three members are for the simulator. */
export class ReplicatedCounter implements CheckableStateMachine {
  readonly items = new StateItems();

  get #counter(): CounterItem {
    return this.items.get<CounterItem>(ITEM) ?? [0, 0];
  }

  kindOf({ type }: Opaque): OperationKind {
    return type === 'add' ? 'command' : 'query';
  }

  // biome-ignore lint/correctness/useYield: an addition needs no pause.
  *apply(command: { type: 'add'; delta: number } | null, index: number): Sliced<CommandResult | null> {
    if (command === null) return null;
    this.items.set(ITEM, [index, this.#counter[1] + command.delta]);
    return { index, outcome: { type: 'add_ok' } };
  }

  read(): Opaque {
    return { type: 'read_ok', value: this.#counter[1] };
  }

  readonly hashedPrefixes = [ITEM];

  listValues(): ReadonlyMap<string, CounterItem> {
    return new Map(this.#counter[0] === 0 ? [] : [[ITEM, this.#counter]]);
  }

  validate(): void {}
}

export const COUNTER_SHAPES: StateMachineShapes = {
  isClientCommand: ({ type, delta }) => type === 'add' && Number.isInteger(delta),
  isLeaderCommand: () => false,
  isQuery: ({ type }) => type === 'read',
  isCall: () => false,
  isOutcome: ({ type, value }) => type === 'add_ok' || (type === 'read_ok' && Number.isInteger(value)),
  items: [[ITEM, (item) => Array.isArray(item) && item.length === 2 && item.every(Number.isInteger)]],
};
