import { isDeepStrictEqual } from 'node:util';
import type { AnyActor, AnyStateMachine } from 'xstate';
import { messageOf } from '../../core/util/format.ts';
import { inWords } from '../../core/util/usage.ts';
import { formatReport, listFailures } from '../paths/advice.ts';
import { listUnusedExamples } from '../paths/events.ts';
import { type Exploration, searchMachine } from '../paths/exploration.ts';
import { findGaps, type Gaps } from '../paths/gaps.ts';
import type { SearchModel } from '../paths/model.ts';
import { checkKnown, checkNames } from '../paths/options.ts';
import { createMachineRunner } from '../paths/runner.ts';
import type { Search } from '../paths/search.ts';
import {
  joinResults,
  listMissedGoals,
  type ModelTestResult,
  measureCoverage,
  requireSteps,
} from './coverage.ts';
import { execute, listActorNames } from './execute.ts';
import { formatMismatch } from './failure.ts';
import { type GivenStep, takeSteps } from './given-steps.ts';
import { type Member, planMachineTest, planProtocolTest } from './members.ts';
import {
  type AnyHarness,
  type ModelTestOptions,
  type ProtocolTestOptions,
  type SplitOptions,
  splitOptions,
  toTestModel,
} from './options.ts';
import { planTours, type Suite } from './planner.ts';
import type { Mismatch } from './session.ts';
import { replay, shrink } from './shrink.ts';
import { inModel, type TestPath } from './test-path.ts';
import { TestRun } from './test-run.ts';

/** The real time for shortening a failure. Test runners end a test after 5 s by default, but a page needs more anyway. */
const SHRINK_MS = { local: 2000, page: 30_000 };

/**
 * Tests an implementation against its machine: a class, another machine, the nodes of a protocol, or a page. It generates
 * paths, takes each in a new instance, and compares both after every step. It simulates the clock and the random numbers,
 * and ends the calls of the invoked actors. See docs/test-your-machines.md.
 *
 * @returns what the paths have covered, and what not
 * @throws Error with the shortest failing path that it finds, the first difference, and `steps` that repeat it. Also if the
 *   machine itself throws, changes its context in place, breaks an invariant, or cannot start without examples
 * @throws TypeError for a wrong or missing option, a function of the test that does not return, or a value that cannot be compared
 * @example
 * await testModel({
 *   machine: checkout,
 *   start: ({ stubs }) => new CheckoutForm(stubs.charge),
 *   send: (form, event) => form[event.type](),
 *   read: (form) => form.status,
 * });
 */
export function testModel<App = AnyActor>(options: ProtocolTestOptions<App>): Promise<ModelTestResult>;
export function testModel<M extends AnyStateMachine, App = AnyActor>(
  options: ModelTestOptions<M, App>,
): Promise<ModelTestResult>;
export async function testModel(options: unknown): Promise<ModelTestResult> {
  const split = splitOptions(options);
  const { steps } = split.harness;
  const result = await (steps ? testSteps(split, steps) : testPlan(split));
  requireSteps(result);
  return result;
}

async function testPlan(split: SplitOptions): Promise<ModelTestResult> {
  const { charts, leftOut } = inModel(() =>
    (split.examples.protocol ? planProtocolTest : planMachineTest)(split),
  );
  const results = new Map<string | null, ModelTestResult>();
  for (const [name, members] of charts) results.set(name, await testChart(members));
  return joinResults(results, leftOut);
}

async function testSteps(split: SplitOptions, steps: readonly GivenStep[]): Promise<ModelTestResult> {
  const { harness } = split;
  const model = inModel(() => toTestModel(split));
  await using run = new TestRun();
  const paths = inModel(() => takeSteps({ model, runner: createMachineRunner(model) }, steps));
  checkRoutes(harness, model, paths);
  const take = (path: TestPath) => execute(harness, path, run);
  for (let index = 0; index < paths.length; index += 1) {
    const mismatch = await take(paths[index]!);
    if (mismatch === null) continue;
    if (!(await run.adaptTo(mismatch, take))) throw toError(mismatch, [], true);
    // All paths must pass in the new mode.
    index = -1;
  }
  const { result, summary } = measureCoverage(model, paths);
  const events = steps.flatMap((step) => ('event' in step ? [step.event] : []));
  const report = [
    summary,
    ...(result.uncovered.length > 0
      ? ['Only the given `steps` were taken, so `uncovered` lists all that they leave out.']
      : []),
    ...listUnusedExamples({ ...model, events }).map((type) => `No state handles the event "${type}".`),
    ...(await run.finish(harness.stop !== undefined)),
  ];
  return { ...result, cutOff: null, report: report.filter((text) => text !== '').join('\n\n') };
}

/** Tests the members that run one chart. The first of them has tours. */
async function testChart(members: readonly Member[]): Promise<ModelTestResult> {
  const tested = [];
  for (const member of members) tested.push(await testMember(member));
  const { model } = members[0]!;
  const { exploration, gaps } = tested[0]!.planned!;
  const paths = tested.flatMap((one) => one.paths);
  const { result, unreached, untaken, summary, guards } = measureCoverage(model, paths);
  const report = [
    summary,
    guards,
    inModel(() => formatReport(exploration, { ...gaps, states: unreached, untaken })),
    ...tested.flatMap(({ notes }) => notes),
  ];
  return {
    ...result,
    uncovered: [...new Set([...result.uncovered, ...tested.flatMap(({ uncovered }) => uncovered)])],
    cutOff: gaps.cutOff?.text ?? null,
    report: [...new Set(report)].filter((text) => text !== '').join('\n\n'),
  };
}

/** @returns the paths that it has taken, further entries of `uncovered`, and paragraphs of the report */
async function testMember(member: Member) {
  const { model, harness, tours, runs } = member;
  const planned = tours && planMember(member, tours);
  const search = planned?.exploration.real;
  const ends = [...(planned?.suite.paths ?? []), ...runs];
  checkRoutes(harness, model, ends);
  checkExpected(harness, ends);
  await using run = new TestRun();
  const excused = new Set<string>();
  const paths = await takePaths(harness, run, ends, planned, excused);
  const missed = planned && listMissedGoals(planned.suite, harness.maxSteps ?? tours.maxSteps);
  const isUnchecked =
    model.invariants !== undefined && search && (search.isCutOff || search.missing.size > 0);
  const uncovered = [
    ...(missed?.uncovered ?? []),
    ...(planned?.gaps.requests ?? []),
    ...run.ownTimers.uncovered,
    ...(isUnchecked ? ['the invariants in some states'] : []),
  ];
  const notes = [
    ...(missed?.notes ?? []),
    excused.size === 0
      ? ''
      : `The implementation throws on answers to messages that it has not sent, which is no failure: ${[...excused].join('; ')}`,
    ...(await run.finish(harness.stop !== undefined)),
  ];
  return { planned, paths, uncovered, notes };
}

type Planned = { readonly exploration: Exploration; readonly gaps: Gaps; readonly suite: Suite };

/** Searches the machine, and plans its tours. @throws Error if the machine itself has a fault */
function planMember(
  { model, isAdded }: Member,
  { maxSteps, usualSteps }: NonNullable<Member['tours']>,
): Planned {
  const real = inModel(() => searchMachine(model));
  if (!isAdded) checkNames(real);
  const exploration = { real, chart: null, mutated: [...real.inPlace.fields], isComplete: false };
  const gaps = { ...inModel(() => findGaps(exploration)), unchecked: [] };
  // A failure with a state is a broken invariant, and any other is a step that throws.
  const failures = listFailures(exploration).filter(({ step }) => !isAdded || 'state' in step);
  const isBroken = failures.length + exploration.mutated.length > 0;
  const suite = isBroken ? undefined : inModel(() => planTours(real, maxSteps, usualSteps));
  if (suite !== undefined && suite.paths.length > 0) return { exploration, gaps, suite };
  const [failure] = real.failures.values();
  const report = inModel(() =>
    formatReport(exploration, { ...gaps, states: [], untaken: [], cutOff: null, lastCutOff: null }),
  );
  const subject = model.node === undefined ? 'The machine' : `The machine of ${model.node}`;
  throw new Error(`${subject} cannot serve as a model.\n\n${report}`, { cause: failure?.cause });
}

/**
 * Takes the planned paths, and then those that wait for the implementation's own timers.
 * @returns all of them
 * @throws Error with the shortest failing path that it finds
 */
async function takePaths(
  harness: AnyHarness,
  run: TestRun,
  ends: readonly TestPath[],
  planned: Planned | null,
  excused: Set<string>,
): Promise<TestPath[]> {
  const take = (path: TestPath) => executePossible(harness, path, run, excused);
  const taken: TestPath[] = [];
  for (const paths of [ends, run.ownTimers.listPaths(ends)])
    for (const path of paths) {
      taken.push(path);
      const first = await take(path);
      if (first === null) continue;
      const maxMs = SHRINK_MS[harness.browser ? 'page' : 'local'];
      const { mismatch, isComplete } = await shrink(first, planned?.suite.graph ?? null, take, maxMs);
      if (await run.adaptTo(mismatch, take)) return takePaths(harness, run, ends, planned, excused);
      const hints = planned ? listHints(planned.exploration.real, mismatch) : [];
      const unfinished = isComplete
        ? []
        : ['The time for shortening this path has run out, so a shorter one may fail, too.'];
      throw toError(mismatch, [...hints, ...unfinished], false);
    }
  return taken;
}

/** Like `execute`, but a path goes on without a message that no cluster sends at that point, if the node throws on it. */
async function executePossible(
  harness: AnyHarness,
  given: TestPath,
  run: TestRun,
  excused: Set<string>,
): Promise<Mismatch | null> {
  for (let path = given; ;) {
    const mismatch = await execute(harness, path, run);
    const unasked = mismatch !== null && 'cause' in mismatch ? findUnasked(mismatch.path) : undefined;
    if (unasked === undefined) return mismatch;
    excused.add(
      `${(unasked.step as { event: { type: string } }).event.type} (${messageOf(mismatch!.cause)})`,
    );
    const rest = path.list().slice(unasked.length + 1);
    path = inModel(() => replay([unasked.previous!, rest]));
  }
}

/** The last step of a path whose message answers one that the node has not sent. */
function findUnasked(last: TestPath): TestPath | undefined {
  const { peerMessages } = last.subject.model;
  const paths = last.list();
  return paths.findLast(({ step, length }) => {
    const requests = (step?.kind === 'event' && peerMessages?.get(step.event)) || [];
    const sent = paths.slice(0, length).flatMap(({ outcome }) => outcome.emitted);
    return (
      requests.length > 0 && !requests.some((request) => sent.some((one) => isDeepStrictEqual(one, request)))
    );
  });
}

/** The options that help if the test, and not the implementation, has caused an exception. */
function listHints({ missing }: Search, mismatch: Mismatch): string[] {
  if (!('cause' in mismatch)) return [];
  return [
    ...(mismatch.path.step?.kind === 'event'
      ? [
          'If a test cannot send this event here, because it is internal or its button is disabled, say so with `canSend`.',
        ]
      : []),
    ...(missing.size > 0
      ? [`The cause may be that no example gives ${inWords([...missing.keys()].slice(0, 3), 'or')}.`]
      : []),
  ];
}

function toError(mismatch: Mismatch, notes: readonly string[], isGiven: boolean): Error {
  return new Error(
    inModel(() => formatMismatch(mismatch, notes, isGiven)),
    'cause' in mismatch ? { cause: mismatch.cause } : {},
  );
}

/** @throws TypeError if `routes` names an actor that the machine lacks, or lacks a promise that the paths call */
function checkRoutes({ browser, routes = {} }: AnyHarness, model: SearchModel, ends: TestPath[]): void {
  if (browser === undefined) return;
  const paths = ends.flatMap((end) => end.list());
  checkKnown('routes names the unknown actor', routes, listActorNames(model, paths), 'the machine has');
  const lacking = paths
    .flatMap(({ started }) => started)
    .find(({ actor, isPromise }) => isPromise && !Object.hasOwn(routes, actor));
  if (lacking !== undefined)
    throw new TypeError(
      `routes lacks the actor "${lacking.actor}"; add the URL of its requests, such as '**/api/${lacking.actor}'`,
    );
}

/** A function without `return` would agree with a `read` that has the same mistake. */
function checkExpected({ expected }: AnyHarness, ends: readonly TestPath[]): void {
  const isEmpty = (end: TestPath) =>
    end.list().every(({ state, outcome }) => expected!(state, outcome) === undefined);
  if (expected && ends.every(isEmpty))
    throw new TypeError('`expected` returns undefined in every state; return what `read` must equal');
}
