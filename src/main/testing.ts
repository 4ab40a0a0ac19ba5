/**
 * Tools for testing your machines, actors and recorded histories.
 *
 * - `startTestNode` runs your actors on a virtual clock: docs/test-your-actors.md.
 * - `scenario` describes durable actors for `actorum check` and `sim`: docs/test-your-actors.md.
 * - `protocol` makes your chart the node of a distributed protocol: docs/first-protocol.md.
 * - `startTestCluster` runs a protocol under faults that your test scripts: docs/protocol-reference.md.
 * - `simulate` runs a protocol under random faults: docs/protocol-reference.md.
 * - `startSearch` searches a protocol in stages: docs/script-tests.md#grade-a-lab.
 * - `testModel` tests an implementation against its machine, and `pathsOf` lists a machine's paths: docs/test-your-machines.md.
 * - `checkLinearizability` and the other checkers verify recorded histories: docs/test-a-cluster.md.
 *
 * @example
 * const orders = scenario({
 *   actors: { order },
 *   events: { order: [{ type: 'PAY', amount: 5 }] },
 *   properties: [always('paid at most once', ({ order }) => order.timesEmitted('paid') <= 1)],
 * });
 * assertOk(check(orders));
 * @module actorum/testing
 */

import { installTable } from '../core/platform/virtual-globals.ts';

export * from '../core/maelstrom/protocol/index.ts';
export { type ScenarioModel, scenario } from '../server/testing/scenario/model.ts';
export {
  type HistoryReplay,
  type RecordedStep,
  replayHistory,
} from '../server/testing/scenario/replay-history.ts';
export type { ScenarioOptions } from '../server/testing/scenario/scenario.ts';
export type { Observed as ObservedActor, ScenarioWorld } from '../server/testing/scenario/world.ts';
export {
  type RestartOptions,
  startTestNode,
  type TestNode,
  type TestNodeOptions,
} from '../server/testing/test-node/index.ts';
export {
  type CheckResult as HistoryResult,
  type CounterResult,
  checkCounter,
  checkKafka,
  checkLinearizability,
  checkLostWrites,
  checkSessions,
  checkSet,
  checkTransactions,
  checkUniqueIds,
  type HistoryEvent,
  type KafkaResult,
  type LinearizabilityOptions,
  type LinearizabilityResult,
  type LostWritesOptions,
  type LostWritesResult,
  parseHistory,
  type SessionsOptions,
  type SessionsResult,
  type SetResult,
  type TransactionsOptions,
  type TransactionsResult,
  type UniqueIdsResult,
} from '../tools/histories/index.ts';
export {
  assertOk,
  type CheckResult,
  check,
  PROTOCOLS,
  type Progress as SearchProgress,
  type ProtocolCheckOptions,
  type ProtocolResult,
  replay,
  type SearchGoal,
  type SearchOptions,
  type SearchPoint,
  type Sent as SentEvent,
  type StageOptions,
  startSearch,
  type TraceStep,
  type Violation,
} from '../tools/model-check/index.ts';
export {
  type ExampleStep,
  type ModelStep,
  type ModelTestOptions,
  type ModelTestResult,
  type ProtocolTestOptions,
  type Stubs,
  type TestWorld,
  testModel,
} from '../tools/model-test/index.ts';
export {
  type AbstractPath,
  type AbstractStep,
  Coverage,
  type CoverageReport,
  coverageFaults,
  coverageTable,
  type FoundPath,
  type Model,
  type Mutant,
  mutantsOf,
  objectionTo,
  type PartialModel,
  type Paths,
  type ProtocolModel,
  pathsOf,
  type RealPath,
  type RealStep,
  type Reference,
  takePath,
  takeWalk,
} from '../tools/paths/index.ts';
export {
  type PendingCall,
  startTestCluster,
  type TestCluster,
  type TestClusterOptions,
} from '../tools/simulator/test-cluster.ts';
export { type SimulateOptions, simulate } from './simulate.ts';

// A library may keep `Math.random` or `setTimeout` from the time of its import, as lodash does.
installTable();
