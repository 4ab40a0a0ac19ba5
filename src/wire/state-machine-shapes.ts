import { isPlainWrite, isRegisterWrite } from './key-shapes.ts';
import { type ItemValidator, REGISTER_ITEMS } from './state-items.ts';
import { type Fields, isCount, isOptionalCount, isStorable, isText } from './values.ts';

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

/** The shapes of `RegisterStore`. */
export const REGISTER_SHAPES: StateMachineShapes = {
  isClientCommand: (op) => isRegisterWrite(op) && isPlainWrite(op),
  isLeaderCommand(op) {
    if (op.type !== 'recovery') return false;
    if (op.action === 'skip') return isCount(op.wallMs) && isCount(op.unconfirmed);
    return op.action === 'renumberKey' && isText(op.name);
  },
  isQuery: (op) => op.type === 'read' && isStorable(op.key),
  isCall: () => false,
  isOutcome({ type, value, written }) {
    if (type === 'read_ok') return isStorable(value) && isOptionalCount(written);
    return type === 'write_ok' || type === 'cas_ok';
  },
  items: REGISTER_ITEMS,
};
