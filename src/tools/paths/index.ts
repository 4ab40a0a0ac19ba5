/**
 * Generates tests from charts: every path and long random walks through a chart, checked by a reference
 * implementation. Measures how much of the chart they cover, and whether they notice mutants of it. The results of
 * actors and the ends of delays are steps of the paths. docs/reference/paths.md shows how.
 * @module
 */

export { listChildren } from './children.ts';
export {
  chooseTime,
  FAR_MS,
  formatTime,
  LONGEST_WAIT_MS,
  START_DATE_MS,
  tryTimes,
  withFixedReadings,
} from './clock.ts';
export { Coverage, type CoverageReport } from './coverage.ts';
export { createFailure, eventsIn, findExamples, SIMULATED_FAILURE } from './events.ts';
export { FieldValues } from './field-values.ts';
export type { AbstractPath, FoundPath, Path, RealPath } from './found-path.ts';
export { MISSING_INPUT, watchFields } from './missing.ts';
export { driverOf, type Model, type ObservedStep, type PartialModel, type Reference } from './model.ts';
export { MUTANT_KINDS, type Mutant, type MutantKind, mutantsOf, objectionTo } from './mutants.ts';
export { listUnimplemented, type NamedTransition } from './names.ts';
export { type Paths, pathsOf, takePath, takeWalk } from './paths.ts';
export { pendingOf, timerOf, withPending } from './pending.ts';
export type { ProtocolModel } from './protocol-model.ts';
export { createRecorder } from './recorder.ts';
export { coverageFaults, coverageTable, type Reasons, type Row, uncovered } from './report.ts';
export { createMachineRunner } from './runner.ts';
export { Search } from './search.ts';
export type { AbstractStep, RealStep } from './steps.ts';
export { Timers } from './timers.ts';
export { listStepsTo } from './visit.ts';
