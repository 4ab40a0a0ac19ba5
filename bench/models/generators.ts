import type { AnyEventObject, AnyMachineSnapshot, AnyStateMachine, AnyStateNode } from 'xstate';
import { getShortestPaths } from 'xstate/graph';
import { activeNodes } from '../../src/core/xstate/layout.ts';
import { execute } from '../../src/tools/model-test/execute.ts';
import { type ModelStep, testModel } from '../../src/tools/model-test/index.ts';
import type { AnyHarness } from '../../src/tools/model-test/options.ts';
import { inModel, TestPath } from '../../src/tools/model-test/test-path.ts';
import { TestRun } from '../../src/tools/model-test/test-run.ts';
import { pathsOf } from '../../src/tools/paths/index.ts';
import { createMachineRunner } from '../../src/tools/paths/runner.ts';

type App = { send(event: AnyEventObject): void; read(): unknown };

/** The exports of a file in this folder. */
export type Subject = {
  readonly machine: AnyStateMachine;
  readonly examples: { events: AnyEventObject[]; outputs: Record<string, unknown[]> };
  readonly BUGS: Record<string, string>;
  createApp(bug: string | null, services: object): App;
  project(snapshot: AnyMachineSnapshot): unknown;
};

type Suite = {
  readonly falseAlarms: number;
  readonly paths: number;
  readonly steps: number;
  readonly cpuMs: number;
  finds(bug: string): Promise<boolean>;
};

export const GENERATORS: Record<string, (subject: Subject) => Promise<Suite>> = {
  testModel: measureTestModel,
  pathsOf: (subject) => measurePaths(subject, () => listPaths(subject, false)),
  all: (subject) => measurePaths(subject, () => listPaths(subject, true)),
  'xstate/graph': (subject) => measurePaths(subject, () => listGraphPaths(subject)),
};

export function toOptions({ machine, examples, createApp, project }: Subject, bug: string | null) {
  return {
    machine,
    ...examples,
    start: ({ stubs }: { stubs: object }) => createApp(bug, stubs),
    read: (app: App) => app.read(),
    expected: project,
  };
}

function readCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return Math.round((user + system) / 1000);
}

/** Its CPU time is that until the first start of the class. */
async function measureTestModel(subject: Subject): Promise<Suite> {
  const options = toOptions(subject, null);
  const times = [readCpuMs()];
  const start: typeof options.start = (world) => {
    times.push(readCpuMs());
    return options.start(world);
  };
  const result = await testModel({ ...options, start }).catch(() => null);
  const finds = (bug: string) => testModel(toOptions(subject, bug)).then(() => false, isMismatch);
  const { paths = 0, steps = 0 } = result ?? {};
  return { falseAlarms: Number(result === null), paths, steps, cpuMs: times[1]! - times[0]!, finds };
}

function isMismatch(error: Error): true {
  if (error.message.startsWith('The implementation differs')) return true;
  throw error;
}

/** A step of a path; or the type of a delayed event, for a wait until it is due. */
type PathStep = ModelStep | string;

/** The paths run on the engine of `testModel`, so all generators get the same comparisons. */
async function measurePaths(subject: Subject, generate: () => (readonly PathStep[])[]): Promise<Suite> {
  const beforeMs = readCpuMs();
  const generated = generate();
  const cpuMs = readCpuMs() - beforeMs;
  const model = { machine: subject.machine, ...subject.examples };
  const start = inModel(() => TestPath.start({ model, runner: createMachineRunner(model) }, 0));
  const paths = inModel(() => generated.map((steps) => steps.reduce(takeIfPossible, start)));
  const fails = async (bug: string | null, path: TestPath) =>
    (await executeAlone(toOptions(subject, bug) as AnyHarness, path)) !== null;
  const sound: TestPath[] = [];
  for (const path of paths) if (!(await fails(null, path))) sound.push(path);
  const finds = async (bug: string) => {
    for (const path of sound) if (await fails(bug, path)) return true;
    return false;
  };
  const steps = paths.reduce((sum, { length }) => sum + length, 0);
  return { falseAlarms: paths.length - sound.length, paths: paths.length, steps, cpuMs, finds };
}

/** xstate/graph knows no time, so another timer may have cancelled a delay or a call of its path. */
function takeIfPossible(path: TestPath, step: PathStep): TestPath {
  if (typeof step !== 'string')
    return 'actor' in step && !path.calls.some(({ actor }) => actor === step.actor) ? path : path.take(step);
  const { dueMs, nowMs } = path.timed;
  return dueMs.has(step) ? path.take({ kind: 'wait', waitMs: dueMs.get(step)! - nowMs }) : path;
}

function listPaths({ machine, examples }: Subject, all: boolean): ModelStep[][] {
  const { paths } = pathsOf({ machine, ...examples, all });
  return paths.filter(({ kind }) => kind === 'real').map(({ steps }) => [...steps] as ModelStep[]);
}

/** As in `createTestModel`, which refuses timers and invocations, a state counts once for each way into it. */
function listGraphPaths({ machine, examples }: Subject): PathStep[][] {
  const listEnds = ({ invoke, after }: AnyStateNode) => [
    ...after.map(({ eventType }) => ({ type: eventType, step: eventType })),
    ...invoke.flatMap(({ id, src: actor }) => [
      ...examples.outputs[String(actor)]!.map((output) => ({
        type: `xstate.done.actor.${id}`,
        output,
        step: { kind: 'result', actor, output },
      })),
      { type: `xstate.error.actor.${id}`, step: { kind: 'failure', actor } },
    ]),
  ];
  const found = getShortestPaths(machine, {
    events: (state) => [...examples.events, ...activeNodes(state).flatMap(listEnds)],
    serializeState: ({ value, context, historyValue }, event, from) => {
      const history = Object.values<AnyStateNode[]>(historyValue).flatMap((nodes) =>
        nodes.map(({ id }) => id),
      );
      const isMove = from && JSON.stringify(from.value) !== JSON.stringify(value);
      return JSON.stringify([value, context, history, isMove ? [from.value, event] : null]);
    },
  }).map(({ steps }) => steps.slice(1).map(({ event }): PathStep => event.step ?? { kind: 'event', event }));
  const prefixes = new Set(found.map((path) => JSON.stringify(path.slice(0, -1))));
  return found.filter((path) => !prefixes.has(JSON.stringify(path)));
}

/** Takes a path as a whole test, which shares nothing with other paths. */
export async function executeAlone(harness: AnyHarness, path: TestPath) {
  await using run = new TestRun();
  return await execute(harness, path, run);
}
