/** What the server uses of this folder. */

export {
  type CauseType,
  type DurableActorEffect,
  type DurableActorEvent,
  durableActorMachine,
  type Resting,
} from './durable-actor.machine.ts';
export {
  type ExecutorEffect,
  type ExecutorEnding,
  type ExecutorEvent,
  type ExecutorTask,
  executorMachine,
  TICK_MS,
} from './executor.machine.ts';
export { LEASE_NOT_FOUND, type LeaseEffect, type LeaseEvent, leaseMachine, TTL_MS } from './lease.machine.ts';
export {
  type Claim,
  type OwnershipEffect,
  type OwnershipEvent,
  ownershipMachine,
  shareOf,
  splitSurplus,
} from './ownership.machine.ts';
