/** The exhaustive check of scenarios and protocols. docs/testing.md explains the method. */

export { always, type Claim, eventually, sometimes, type UnderWay } from '../scenario/properties.ts';
export { type HistoryReplay, type RecordedStep, replayHistory } from '../scenario/replay-history.ts';
export type { Past, ScenarioOptions } from '../scenario/scenario.ts';
export { type CheckResult, check } from './check.ts';
export type { Model, Property, Sent, World } from './model.ts';
export { PROTOCOLS, type Protocol } from './protocols/index.ts';
export { type ReplayStep, replay } from './replay.ts';
export type { Progress, SearchOptions, TraceStep, Violation } from './result.ts';
export { scenario } from './scenario.ts';
