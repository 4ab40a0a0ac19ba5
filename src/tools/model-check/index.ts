/** The exhaustive check of models and protocols. docs/testing.md explains the method. */

export { assertOk } from '../workloads/verdict.ts';
export { check } from './check.ts';
export type { Model, Sent } from './model.ts';
export { PROTOCOLS } from './models/index.ts';
export type { ProtocolCheckOptions } from './protocol/check.ts';
export { type Choice, Choices, countItems, RANDOM } from './protocol/choices.ts';
export { type Choose, READINGS } from './protocol/processes.ts';
export type { ProtocolResult } from './protocol/report.ts';
export type { SearchMessage, StageOptions } from './protocol/stage-options.ts';
export { type SearchGoal, type SearchPoint, startSearch } from './protocol/stages.ts';
export { replay } from './replay.ts';
export type { CheckResult, Progress, SearchOptions, TraceStep, Violation } from './result.ts';
