import type { AnyEventObject } from 'xstate';
import { messageOf } from '../../core/util/format.ts';
import { outlineOf, setupOf } from '../../core/xstate/outline.ts';
import type { SearchModel } from '../paths/model.ts';
import { pendingOf } from '../paths/pending.ts';
import { createActorSession } from './actor-session.ts';
import { Calls } from './calls.ts';
import { copyData } from './copy.ts';
import { describeDifference } from './difference.ts';
import { describeStep } from './failure.ts';
import { createStubs, LocalSession } from './local-session.ts';
import type { AnyHarness } from './options.ts';
import { PageSession } from './page-session.ts';
import { HarnessError, type Mismatch, type PendingTimer, type Session } from './session.ts';
import type { TestPath } from './test-path.ts';
import type { TestRun } from './test-run.ts';
import { awaitWithin } from './waiting.ts';

/** An error of the test names at most so many steps before it. */
const MAX_NAMED_STEPS = 8;

/**
 * Takes a path in a new instance of the implementation, and compares it with the machine at the start and after each step.
 * @param run what the paths of a test share
 */
export async function execute(harness: AnyHarness, last: TestPath, run: TestRun): Promise<Mismatch | null> {
  const calls = new Calls(last.subject.model.outputs);
  const session = createSession(harness, last, run, calls);
  let [current, hasPassed] = [last, false];
  let timers: readonly PendingTimer[] = [];
  const locate = (error: unknown) =>
    Promise.reject(error instanceof HarnessError ? addSteps(error, current) : error);
  try {
    for (current of last.list()) {
      const mismatch = await takeStep(harness, session, calls, current).catch(locate);
      if (mismatch !== null) return mismatch;
      const before = timers;
      timers = session.listTimers();
      run.ownTimers.note(current, timers, before);
    }
    hasPassed = true;
    return null;
  } finally {
    // A broken implementation may also fail to stop, which must not hide the cause.
    await session.stop().catch((error) => (hasPassed ? locate(error) : undefined));
  }
}

function createSession(harness: AnyHarness, last: TestPath, run: TestRun, calls: Calls): Session {
  const { model } = last.subject;
  const input = copyData(model.inputs?.[last.input]);
  if (harness.browser) return new PageSession(harness, calls, input);
  if (harness.implementation) return createActorSession(model, harness, run, calls, input);
  const stubs = createStubs(listActorNames(model, last.list()), calls);
  return new LocalSession({ ...harness, start: () => harness.start!({ input, stubs }) }, run, calls);
}

async function takeStep(
  harness: AnyHarness,
  session: Session,
  calls: Calls,
  path: TestPath,
): Promise<Mismatch | null> {
  const expected = computeExpected(harness, path);
  if (expected.length > 0) expected[0] = await awaitWithin('expected', expected[0]);
  const toMismatch = (text: string) => ({
    path,
    text,
    causes: session.listCauses?.() ?? [],
    hasHurried: session.hasHurried === true,
  });
  try {
    const text = (await act(session, calls, path)) ?? (await compare(session, calls, path, expected));
    return text === null ? null : toMismatch(text);
  } catch (cause) {
    if (cause instanceof HarnessError) throw cause;
    return { ...toMismatch(`The implementation throws: ${messageOf(cause)}`), cause };
  }
}

function addSteps(error: HarnessError, path: TestPath): HarnessError {
  const steps = path.list().slice(1).map(describeStep);
  const text = [...(steps.length > MAX_NAMED_STEPS ? ['…'] : []), ...steps.slice(-MAX_NAMED_STEPS)].join(
    ', ',
  );
  const place =
    steps.length === 0 ? 'at the start of a path' : `at step ${steps.length} of the path: ${text}`;
  return new HarnessError(`${error.message}.\nThis happens ${place}.`);
}

/** The nodes of a protocol are free in their states, so by default only their messages count. */
function computeExpected(
  { read, expected }: AnyHarness,
  { state, outcome, subject }: TestPath,
): [unknown] | [] {
  if (expected) return [expected(state, outcome)];
  return read || !subject.model.peerMessages ? [state.value] : [];
}

async function act(session: Session, calls: Calls, path: TestPath): Promise<string | null> {
  const { step, visits, ended } = path;
  await session.supply(visits.flatMap(({ state }) => pendingOf(state).last.draws));
  if (step === null) await session.start();
  if (step?.kind === 'restart') await session.restart!();
  if (step?.kind === 'event') await session.send(copyData(step.event));
  const difference = ended === undefined ? null : session.enter(() => calls.end(path));
  await session.wait(step?.kind === 'wait' ? step.waitMs : 0);
  return difference;
}

async function compare(session: Session, calls: Calls, path: TestPath, expected: [unknown] | []) {
  const shown =
    expected.length === 0 ? null : describeDifference('what they show', expected[0], await session.read());
  const emitted = session.takeEmitted?.();
  const subject = path.subject.model.peerMessages ? 'their messages' : 'their emitted events';
  const sent =
    emitted && describeDifference(subject, sortByReceiver(path.outcome.emitted), sortByReceiver(emitted));
  return shown ?? sent ?? calls.match(path.started);
}

/** No receiver can see whether a message to another one has left earlier. */
function sortByReceiver(events: readonly AnyEventObject[]): AnyEventObject[] {
  const receiverOf = ({ type, dest }: AnyEventObject) => (type === 'send' ? String(dest) : '');
  return events.toSorted((a, b) => receiverOf(a).localeCompare(receiverOf(b)));
}

/** The names that the chart shows, and those of the actors that it spawns on a path. */
export function listActorNames(
  { machine, outputs, errors }: SearchModel,
  paths: readonly TestPath[],
): string[] {
  const invoked = outlineOf(machine).invocations.map(({ name }) => name);
  const named = [setupOf(machine).actors, outputs, errors].flatMap((one) => Object.keys(one ?? {}));
  return [
    ...new Set([...invoked, ...named, ...paths.flatMap(({ started }) => started.map(({ actor }) => actor))]),
  ];
}
