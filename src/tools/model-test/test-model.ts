import { isDeepStrictEqual } from 'node:util';
import type { AnyActor, AnyStateMachine } from 'xstate';
import { messageOf } from '../../core/util/format.ts';
import { inWords } from '../../core/util/usage.ts';
import { formatReport, listFailures } from '../paths/advice.ts';
import { listUnusedExamples } from '../paths/events.ts';
import { searchMachine } from '../paths/exploration.ts';
import { findGaps } from '../paths/gaps.ts';
import type { SearchModel } from '../paths/model.ts';
import { checkKnown, checkNames } from '../paths/options.ts';
import { createMachineRunner } from '../paths/runner.ts';
import type { Search } from '../paths/search.ts';
import { listMissedGoals, type ModelTestResult, measureCoverage } from './coverage.ts';
import { execute, listActorNames } from './execute.ts';
import { formatMismatch } from './failure.ts';
import { type GivenStep, takeSteps } from './given-steps.ts';
import { type AnyHarness, type ModelTestOptions, type ProtocolTestOptions, parseOptions } from './options.ts';
import type { Mismatch } from './session.ts';
import { replay, shrink } from './shrink.ts';
import { TestRun } from './test-run.ts';
import { planTours, type Suite } from './tours.ts';
import { inModel, type Trail } from './trail.ts';

/** The real time for shortening a failure. Test runners end a test after 5 s by default, but a page needs more anyway. */
const SHRINK_MS = { local: 2000, page: 30_000 };

/**
 * Tests an implementation against its machine: a class, another machine, a node of a protocol, or a page. It generates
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
  const { model, harness } = inModel(() => parseOptions(options));
  await using run = new TestRun();
  return await (harness.steps
    ? testSteps(model, harness, run, harness.steps)
    : testTours(model, harness, run));
}

async function testSteps(
  model: SearchModel,
  harness: AnyHarness,
  run: TestRun,
  steps: readonly GivenStep[],
): Promise<ModelTestResult> {
  const trails = inModel(() => takeSteps({ model, runner: createMachineRunner(model) }, steps));
  checkRoutes(harness, model, trails);
  for (const trail of trails) {
    const mismatch = await execute(harness, trail, run);
    if (mismatch === null) continue;
    if (await run.adaptTo(mismatch, (one) => execute(harness, one, run)))
      return testSteps(model, harness, run, steps);
    throw toError(mismatch, [], true);
  }
  const { result, summary } = measureCoverage(model, trails);
  const events = steps.flatMap((step) => ('event' in step ? [step.event] : []));
  const report = [
    summary,
    ...(result.uncovered.length > 0
      ? ['Only the given `steps` were taken, so `uncovered` lists all that they leave out.']
      : []),
    ...listUnusedExamples({ ...model, events }).map((type) => `No state handles the event "${type}".`),
    ...run.describeTimers(harness.stop !== undefined),
  ];
  return { ...result, cutOff: null, report: report.filter((text) => text !== '').join('\n\n') };
}

async function testTours(model: SearchModel, harness: AnyHarness, run: TestRun): Promise<ModelTestResult> {
  const real = inModel(() => searchMachine(model));
  checkNames(real);
  const exploration = { real, chart: null, mutated: [...real.inPlace.fields], isComplete: false };
  const gaps = { ...inModel(() => findGaps(exploration)), unchecked: [] };
  const isBroken = listFailures(exploration).length + exploration.mutated.length > 0;
  const suite = isBroken ? undefined : inModel(() => planTours(real, harness.maxSteps));
  if (suite === undefined || suite.trails.length === 0) {
    const [failure] = real.failures.values();
    const report = inModel(() =>
      formatReport(exploration, { ...gaps, states: [], untaken: [], cutOff: null, lastCutOff: null }),
    );
    throw new Error(`The machine cannot serve as a model.\n\n${report}`, { cause: failure?.cause });
  }
  checkRoutes(harness, model, suite.trails);
  checkExpected(harness, suite.trails);
  const excused = new Set<string>();
  const trails = await takeSuite(harness, run, real, suite, excused);
  const { result, unreached, untaken, summary, guards } = measureCoverage(model, trails);
  const missed = listMissedGoals(suite, harness.maxSteps);
  const isUnchecked = model.invariants !== undefined && (real.isCutOff || real.missing.size > 0);
  const report = [
    summary,
    ...missed.notes,
    guards,
    inModel(() => formatReport(exploration, { ...gaps, states: unreached, untaken })),
    excused.size === 0
      ? ''
      : `The implementation throws on answers to messages that it has not sent, which is no failure: ${[...excused].join('; ')}`,
    ...run.describeTimers(harness.stop !== undefined),
  ];
  return {
    ...result,
    uncovered: [
      ...result.uncovered,
      ...missed.uncovered,
      ...gaps.requests,
      ...run.ownTimers.uncovered,
      ...(isUnchecked ? ['the invariants in some states'] : []),
    ],
    cutOff: gaps.cutOff?.text ?? null,
    report: report.filter((text) => text !== '').join('\n\n'),
  };
}

/**
 * Takes the planned paths, and then those that wait for the implementation's own timers.
 * @returns all of them
 * @throws Error with the shortest failing path that it finds
 */
async function takeSuite(
  harness: AnyHarness,
  run: TestRun,
  search: Search,
  suite: Suite,
  excused: Set<string>,
): Promise<Trail[]> {
  const take = (trail: Trail) => executePossible(harness, trail, run, excused);
  const taken: Trail[] = [];
  for (const trails of [suite.trails, run.ownTimers.listPaths(suite.trails)])
    for (const trail of trails) {
      taken.push(trail);
      const first = await take(trail);
      if (first === null) continue;
      const maxMs = SHRINK_MS[harness.browser ? 'page' : 'local'];
      const { mismatch, isComplete } = await shrink(first, suite.graph, take, maxMs);
      if (await run.adaptTo(mismatch, take)) return takeSuite(harness, run, search, suite, excused);
      const unfinished = isComplete
        ? []
        : ['The time for shortening this path has run out, so a shorter one may fail, too.'];
      throw toError(mismatch, [...listHints(search, mismatch), ...unfinished], false);
    }
  return taken;
}

/** Like `execute`, but a path goes on without a message that no cluster sends at that point, if the node throws on it. */
async function executePossible(
  harness: AnyHarness,
  given: Trail,
  run: TestRun,
  excused: Set<string>,
): Promise<Mismatch | null> {
  for (let trail = given; ;) {
    const mismatch = await execute(harness, trail, run);
    const unasked = mismatch !== null && 'cause' in mismatch ? findUnasked(mismatch.trail) : undefined;
    if (unasked === undefined) return mismatch;
    excused.add(
      `${(unasked.step as { event: { type: string } }).event.type} (${messageOf(mismatch!.cause)})`,
    );
    const rest = trail.list().slice(unasked.length + 1);
    trail = inModel(() => replay([unasked.previous!, rest]));
  }
}

/** The last step of a path whose message answers one that the node has not sent. */
function findUnasked(last: Trail): Trail | undefined {
  const { peerMessages } = last.subject.model;
  const trails = last.list();
  return trails.findLast(({ step, length }) => {
    const requests = (step?.kind === 'event' && peerMessages?.get(step.event)) || [];
    const sent = trails.slice(0, length).flatMap(({ outcome }) => outcome.emitted);
    return (
      requests.length > 0 && !requests.some((request) => sent.some((one) => isDeepStrictEqual(one, request)))
    );
  });
}

/** The options that help if the test, and not the implementation, has caused an exception. */
function listHints({ missing }: Search, mismatch: Mismatch): string[] {
  if (!('cause' in mismatch)) return [];
  return [
    ...(mismatch.trail.step?.kind === 'event'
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
function checkRoutes({ browser, routes = {} }: AnyHarness, model: SearchModel, ends: readonly Trail[]): void {
  if (browser === undefined) return;
  const trails = ends.flatMap((end) => end.list());
  checkKnown('routes names the unknown actor', routes, listActorNames(model, trails), 'the machine has');
  const lacking = trails
    .flatMap(({ started }) => started)
    .find(({ actor, isPromise }) => isPromise && !Object.hasOwn(routes, actor));
  if (lacking !== undefined)
    throw new TypeError(
      `routes lacks the actor "${lacking.actor}"; add the URL of its requests, such as '**/api/${lacking.actor}'`,
    );
}

/** A function without `return` would agree with a `read` that has the same mistake. */
function checkExpected({ expected }: AnyHarness, ends: readonly Trail[]): void {
  const isEmpty = (end: Trail) =>
    end.list().every(({ state, outcome }) => expected!(state, outcome) === undefined);
  if (expected && ends.every(isEmpty))
    throw new TypeError('`expected` returns undefined in every state; return what `read` must equal');
}
