/** The exhaustive check of scenarios and protocols. docs/testing.md explains the method. */

export type { ScenarioModel } from '../../server/testing/scenario/model.ts';
export { scenario } from '../../server/testing/scenario/model.ts';
export type { ReplayOptions } from '../../server/testing/scenario/replay-history.ts';
export {
  type HistoryReplay,
  type RecordedStep,
  replayHistory,
} from '../../server/testing/scenario/replay-history.ts';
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
} from '../../server/testing/scenario/scenario.ts';
export type {
  Observed as ObservedActor,
  World as ScenarioWorld,
} from '../../server/testing/scenario/world.ts';
export { check } from './check.ts';
export type { Names as Symmetry } from './digest.ts';
export type { ExternalEvent, Model, Outcome, Property, Sent, Witness, World } from './model.ts';
export type { Limit as ProtocolLimit, ProtocolSearch } from './models/index.ts';
export { PROTOCOLS, type Protocol } from './models/index.ts';
export type { ProtocolBounds, ProtocolCheckOptions } from './protocol/check.ts';
export type { ProtocolStep } from './protocol/counterexample.ts';
export type { ProtocolResult } from './protocol/report.ts';
export { type ReplayStep, replay } from './replay.ts';
export type { CheckResult, Progress, SearchOptions, TraceStep, Violation } from './result.ts';
