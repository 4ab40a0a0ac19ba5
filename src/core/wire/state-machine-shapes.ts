import type { ItemValidator } from './state-items.ts';
import type { Fields } from './values.ts';

/**
 * Checks the parts of Raft's messages that belong to its state machine. A node drops a message with any other content,
 * so nothing reaches its log or its disk that it could not apply.
 */
export type StateMachineShapes = {
  /** A command that any node may forward for its clients. */
  isClientCommand(op: Fields): boolean;
  /** A command that only a leader appends. */
  isLeaderCommand(op: Fields): boolean;
  isQuery(op: Fields): boolean;
  /** A call, which the leader's application executes outside the log: see `RaftReplica.calls`. */
  isCall(op: Fields): boolean;
  /** The outcome of a successful command or query. */
  isOutcome(outcome: Fields): boolean;
  readonly items: readonly ItemValidator[];
};

/** How Raft treats one type of operation, and how a node validates it in the message of a peer. */
export type OperationShape = {
  /** A command goes through the log. The leader serves a query from its applied state. */
  readonly kind: 'command' | 'query';
  /** Validates all fields of the operation except `type`. */
  isValid(op: Fields): boolean;
};

/** Returns functions that look an operation up in a table, by a type that may come from the network. */
export function indexOperations(table: { readonly [type: string]: OperationShape }) {
  const shapes: ReadonlyMap<unknown, OperationShape> = new Map(Object.entries(table));
  return {
    /** Returns undefined for a type that the table lacks. */
    kindOf: (op: Fields) => shapes.get(op.type)?.kind,
    /** Whether this is a valid operation of this kind. */
    isValid(op: Fields, kind: OperationShape['kind']): boolean {
      const shape = shapes.get(op.type);
      return shape?.kind === kind && shape.isValid(op);
    },
  };
}
