/**
 * This file exports everything that an application needs to run on Raft. The server imports no other file of this
 * folder, except `registers/index.ts`.
 */

export type { Opaque } from '../../../../machines/operations.ts';
export type { OperationKind } from '../../../../machines/requests/events.ts';
export type { Sliced } from '../../util/sliced.ts';
export type { StateMachineShapes } from '../../wire/state-machine-shapes.ts';
export { Member } from '../member.ts';
export { describeReplay, type ReplayProgress } from '../notices.ts';
export type { SnapshotProgress } from './applied-state.ts';
export { applyRecovery, type RecoveryOperation } from './disaster-recovery.ts';
export { RaftReplica } from './raft-replica.ts';
export { READ_REFUSALS, type ReadObstacle } from './read-gate.ts';
export type { ReplicatedState } from './replicated-state.ts';
export {
  chooseUnusedIndex,
  type RestoreStatus,
  readRestoreStatus,
  storeRestoreStatus,
} from './restore-status.ts';
export { hashState } from './state-hash.ts';
export {
  CACHE_CHARACTERS,
  estimateSize,
  type FrozenItems,
  hasItem,
  type ItemReader,
  StateItems,
  takeExisting,
  unlessCorrupt,
  walkItems,
} from './state-items.ts';
export type { CheckableStateMachine, CommandResult, StateMachine } from './state-machine.ts';
