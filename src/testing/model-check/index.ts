/**
 * Explores every interleaving of a small system of XState machines: messages that arrive in any order, more than once or never,
 * delays, crashes, and events from outside. docs/check.md explains the method.
 *
 * @example
 * export default system({
 *   actors: { light, crossing },
 *   connect: { light: ['crossing'] },
 *   properties: [always('nobody walks at green', ({ light, crossing }) => !(light.matches('green') && crossing.matches('walk')))],
 * });
 * @module
 */

export { type HistoryReplay, type RecordedStep, replayHistory } from '../scenario/replay-history.ts';
export type { Past, ScenarioOptions, UnderWay } from '../scenario/scenario.ts';
export { type CheckResult, check } from './check.ts';
export type { ActorOptions } from './machine-actor.ts';
export type { Model, Property, Sent, World } from './model.ts';
export { PROTOCOLS, type Protocol } from './protocols/index.ts';
export { type ReplayStep, replay } from './replay.ts';
export type { Progress, SearchOptions, TraceStep, Violation } from './result.ts';
export { scenario } from './scenario.ts';
export { always, type Claim, eventually, type SystemOptions, sometimes, system } from './system.ts';
