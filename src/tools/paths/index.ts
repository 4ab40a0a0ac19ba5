/**
 * Generates tests from charts: every path and long random walks through a chart, checked by a reference
 * implementation. Measures how much of the chart they cover, and whether they notice mutants of it. The results of
 * actors and the ends of delays are steps of the paths. docs/reference/paths.md shows how.
 * @module
 */

export { Coverage, type CoverageReport } from './coverage.ts';
export type { AbstractPath, FoundPath, Path, RealPath } from './found-path.ts';
export { driverOf, type Model, type ObservedStep, type PartialModel, type Reference } from './model.ts';
export { MUTANT_KINDS, type Mutant, type MutantKind, mutantsOf, objectionTo } from './mutants.ts';
export { type Paths, pathsOf, takePath, takeWalk } from './paths.ts';
export type { ProtocolModel } from './protocol-model.ts';
export { coverageFaults, coverageTable, type Reasons, type Row, uncovered } from './report.ts';
export type { AbstractStep, RealStep } from './steps.ts';
