/** The part of `actorum/testing` that tests durable actors. */

export type { ActorRow, ActorSummary, IndexedFields, Listing, OutboxMessage } from '../wire/actor-changes.ts';
export type { ScenarioModel } from './scenario/model.ts';
export { scenario } from './scenario/model.ts';
export type { ReplayOptions } from './scenario/replay-history.ts';
export {
  type HistoryReplay,
  type RecordedStep,
  replayHistory,
} from './scenario/replay-history.ts';
export type {
  Actors as ScenarioActors,
  Events as ScenarioEvents,
  InFlight,
  Past,
  Property as ScenarioProperty,
  Role,
  RoleMachine,
  Roles,
  ScenarioOptions,
} from './scenario/scenario.ts';
export type {
  Observed as ObservedActor,
  ScenarioWorld,
} from './scenario/world.ts';
export * from './test-node/index.ts';
