/** Runs the tools of a build on mutants. It is a thread, so that the benchmark can end a mutant that never returns. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parentPort, workerData } from 'node:worker_threads';
import type { ProtocolDefinition } from '../../src/core/maelstrom/protocol/definition.ts';

export type Tool = 'sim' | 'sim20' | 'check' | 'model';
/** The modules are files in the folder `workerData`. */
export type Task = {
  readonly tool: Tool;
  readonly original: string;
  readonly mutant: string;
  readonly limitSeconds: number;
};
/** The verdict is `none` if `sim` has ended without one, as it does if the build is broken. */
export type Result = {
  readonly verdict: 'pass' | 'fail' | 'unknown' | 'timeout' | 'none';
  readonly why?: string;
};

/** The timeouts and crashes of the first rounds of `actorum check`. */
const ROUNDS = [
  [0, 0],
  [1, 0],
  [0, 1],
  [1, 1],
  [2, 0],
  [2, 1],
] as const;
const MAX_STATES = { round: 1200, all: 2400 };
/** A process gets so many times its CPU limit in real time, because the machine may be busy. */
const REAL_TIME_FACTOR = 5;

const folder: string = workerData;
const dist = join(folder, 'node_modules/actorum/dist');
const load = (path: string) => import(pathToFileURL(path).href);
const { check, testModel }: typeof import('../../src/main/testing.ts') = await load(join(dist, 'testing.js'));
const loadProtocol = async (name: string): Promise<ProtocolDefinition> =>
  (await load(join(folder, name))).default;
const firstLine = (text: string) => text.replaceAll(folder, '').trim().split('\n')[0]!.slice(0, 140);

function runSim({ mutant, limitSeconds }: Task, options: readonly string[]): Result {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [join(dist, 'actorum.js'), 'sim', mutant, '--jobs', '1', '--json', '--no-shrink', ...options],
    {
      cwd: folder,
      encoding: 'utf8',
      maxBuffer: Number.POSITIVE_INFINITY,
      timeout: REAL_TIME_FACTOR * 1000 * limitSeconds,
      killSignal: 'SIGKILL',
    },
  );
  if (status === null) return { verdict: 'timeout' };
  if (status === 0) return { verdict: 'pass' };
  // An error of the command has the same exit status as a verdict, but prints no JSON.
  const why = /"failure":"(.*)/.exec(stdout)?.[1];
  if (why === undefined) return { verdict: 'none', why: firstLine(stderr) };
  return { verdict: status === 2 ? 'unknown' : 'fail', why: firstLine(why) };
}

function runCheck(protocol: ProtocolDefinition): Result {
  let states = 0;
  let last: Result = { verdict: 'unknown' };
  for (const [timeouts, crashes] of ROUNDS) {
    if (states >= MAX_STATES.all) break;
    const result = check(protocol, {
      timeouts,
      crashes,
      maxStates: Math.min(MAX_STATES.round, MAX_STATES.all - states),
    });
    if (result.verdict === 'violated') return { verdict: 'fail', why: String(result.property) };
    states += result.states;
    // As in the command, a round that was cut off does not count.
    if (!result.judgements.some(({ property, status }) => property === 'the search' && status === 'unjudged'))
      last = { verdict: result.verdict === 'holds' ? 'pass' : 'unknown' };
  }
  return last;
}

async function run(task: Task): Promise<Result> {
  if (task.tool === 'sim') return runSim(task, []);
  if (task.tool === 'sim20') return runSim(task, ['--seed', '1', '--test-count', '20']);
  const implementation = await loadProtocol(task.mutant);
  if (task.tool === 'check') return runCheck(implementation);
  await testModel({ protocol: await loadProtocol(task.original), implementation });
  return { verdict: 'pass' };
}

parentPort!.on('message', async (task: Task) =>
  parentPort!.postMessage(
    await run(task).catch((error: Error): Result => ({ verdict: 'fail', why: firstLine(error.message) })),
  ),
);
