import { rmSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { spellNemesis } from '../faults/grammar.ts';
import { monotonicMs, monotonicOriginMs, wallMs } from '../host/clock.ts';
import { freshSeed } from '../host/entropy.ts';
import { type Observers, openObservers } from '../inspect/observers.ts';
import { counted } from '../page/numbers.ts';
import { openReport, writeReport } from '../report/file.ts';
import type { RunSource } from '../report/source.ts';
import { summaryOf } from '../report/summary.ts';
import type { Workload } from '../workloads/workload.ts';
import { FULL_TEST_HELP, TEST_HELP } from './help.ts';
import { Narrator, type Screen } from './narrator.ts';
import { readOptions, type TestOptions } from './options.ts';
import { type Reported, reportLines } from './report.ts';
import { combined, judgeRun, lineOf, type Results, resultsOf, sourceOf } from './results.ts';
import { Run } from './run.ts';
import type { RunOptions } from './run-options.ts';
import type { TraceHost } from './run-trace.ts';
import { Store } from './store.ts';
import { coloured, formatPairs, plain, type Style } from './text.ts';

export { TEST_HELP } from './help.ts';

/** What the command needs of its process. */
export type TestEnvironment = {
  readonly stdout: Screen;
  /** The environment variables; only NO_COLOR is read. */
  readonly variables: { readonly [name: string]: string | undefined };
  /** The source of SIGINT and SIGTERM. */
  readonly signals: {
    once(signal: 'SIGINT' | 'SIGTERM', listener: () => void): unknown;
    off(signal: 'SIGINT' | 'SIGTERM', listener: () => void): unknown;
  };
};

const warn = (text: string) => process.stderr.write(`actorum test: ${text}\n`);

/**
 * `actorum test`: runs a cluster of processes under load and faults, checks the history, and prints the results.
 * @returns the exit code: 0 valid, 1 not valid, 2 unknown
 * @throws UsageError if the command line is wrong
 */
export async function testCommand(
  argv: readonly string[],
  environment: TestEnvironment = { stdout: process.stdout, variables: process.env, signals: process },
): Promise<number> {
  const { stdout, variables, signals } = environment;
  const options = readOptions(argv, freshSeed, await actorsIn(argv));
  if (options === 'help') {
    stdout.write(argv.includes('--help-all') ? FULL_TEST_HELP : TEST_HELP);
    return 0;
  }
  for (const name of options.ignored) warn(`--${name} has no effect on ${options.runs[0]?.workload.name}`);
  const style: Style = stdout.isTTY === true && !variables.NO_COLOR ? coloured : plain;
  const narrator = options.quiet || options.json ? null : new Narrator(stdout, style);
  const interrupt = new AbortController();
  const onSignal = (): void => interrupt.abort();
  // Only once: a second signal ends this process at once.
  signals.once('SIGINT', onSignal);
  signals.once('SIGTERM', onSignal);
  try {
    if (typeof options.report === 'string') openReport(options.report);
    const [first] = options.runs as [RunOptions];
    const command = commandOf(argv, first.seed);
    const observers = await observersOf(options, first, command);
    const trace = observers && { sink: observers.sink, originMs: monotonicOriginMs() };
    const store = new Store(options.store, wallMs());
    const runs: Reported[] = [];
    const results: Results[] = [];
    for (const run of options.runs) {
      if (interrupt.signal.aborted) break;
      const performed = await perform(run, options, command, store, narrator, interrupt.signal, trace);
      runs.push(performed);
      results.push(resultsOf(performed, interrupt.signal.aborted));
    }
    const all = combined(results);
    store.writeResults(all);
    const sources = runs.map(({ source }) => source);
    const page = await report(options.report, store, sources);
    const lines = reportLines(
      runs,
      [
        ['seed', String(first.seed)],
        ...(all.valid === false ? [['run again', command] as const] : []),
        ['written to', `${store.directory} (history, results.json, nodes/)`],
        ...(page === null ? [] : [['report', page] as const]),
      ],
      style,
    );
    stdout.write(options.json ? `${JSON.stringify(all, null, 2)}\n` : `${lines.join('\n')}\n`);
    // After an interrupt, the command does not wait for viewers of the live page.
    if (!interrupt.signal.aborted) await observers?.linger(signals);
    await observers?.close();
    return all.valid === true ? 0 : all.valid === false ? 1 : 2;
  } finally {
    narrator?.stop();
    signals.off('SIGINT', onSignal);
    signals.off('SIGTERM', onSignal);
  }
}

/** The workload of `--actors FILE`, on which other options depend; undefined without that option. */
async function actorsIn(argv: readonly string[]): Promise<Workload | undefined> {
  const { actors } = parseArgs({
    args: [...argv],
    strict: false,
    options: { actors: { type: 'string' } },
  }).values;
  if (typeof actors !== 'string') return undefined;
  const [{ guessNote, loadScenario }, { actorsWorkload }] = await Promise.all([
    import('../scenario/load.ts'),
    import('../scenario/workload.ts'),
  ]);
  const scenario = await loadScenario(actors);
  if (scenario.guess !== null) warn(guessNote(actors, scenario));
  return actorsWorkload(scenario);
}

/** Performs one run, from the start of the processes to the verdict, and writes its history. */
async function perform(
  run: RunOptions,
  { runs, dataDir, keepsData, listen, checkBudgetMs, availability }: TestOptions,
  command: string,
  store: Store,
  narrator: Narrator | null,
  interrupted: AbortSignal,
  trace: TraceHost | null,
): Promise<Reported> {
  const { workload } = run;
  const part = runs.length === 1 ? '' : (workload.mode ?? '');
  const data = run.durableArgs === null ? null : store.dataDirOf(part, dataDir);
  for (const line of prologue(run)) narrator?.say(line);
  const running = new Run(run, {
    nowMs: monotonicMs,
    logDir: store.logDirOf(part),
    dataDir: data,
    listen,
    interrupted,
    tell: (timeMs, text) => narrator?.tell(timeMs, text),
    trace,
  });
  narrator?.showProgress(running.recorder.samples, () => running.sinceStartMs());
  await running.start();
  narrator?.stop();
  const { events } = running.recorder;
  store.writeHistory(events, part);
  if (events.length > 0) narrator?.tell(running.sinceStartMs(), 'checking the history');
  const untilMs = monotonicMs() + checkBudgetMs;
  const judged = workload.judge(events, {
    isCancelled: () => monotonicMs() > untilMs,
    circumstances: running.circumstances,
    settings: run.settings,
    messages: [...running.network.sent.totals.values()].reduce((sum, count) => sum + count, 0),
  });
  const source = sourceOf(running, judged, command);
  const summary = summaryOf(source);
  const judgement = judgeRun(running, judged, summary.servedShare, interrupted.aborted, availability);
  const { valid, headlines } = judgement;
  if (data !== null && (keepsData || valid === false))
    narrator?.say(`The data directories of the nodes are in ${data}.`);
  else if (data !== null) rmSync(data, { recursive: true, force: true });
  const last = headlines.at(-1);
  running.trace?.close(
    valid === true ? 'ok' : valid === false ? 'illegal' : 'unknown',
    last === undefined ? '' : lineOf(last),
  );
  return { source: { ...source, judgement }, summary };
}

/** Describes the run before it begins. */
function prologue(run: RunOptions): string[] {
  const { nodes, program, concurrency, rate, timeMs, latency, nemesis, workload, seed } = run;
  const mode = workload.mode === undefined ? '' : `, mode ${workload.mode}`;
  return formatPairs([
    ['cluster', `${counted(nodes.length, 'process', 'processes')} of ${program.name}: ${nodes.join(' ')}`],
    [
      'clients',
      `${concurrency}, ${workload.name}${mode}, ${rate === 0 ? 'as fast as they can' : `${rate} operations a second`} for ${timeMs / 1000} s`,
    ],
    ...(latency.meanMs === 0 ? [] : [['latency', `${latency.meanMs} ms (${latency.kind})`] as const]),
    ['faults', spellNemesis(nemesis)],
    ['seed', String(seed)],
  ]).concat('');
}

/**
 * Writes the report. An error ends the command only if the user named the file.
 * @returns the file, or the reason why there is none; null if no report is wanted
 */
async function report(
  wanted: string | boolean,
  store: Store,
  sources: readonly RunSource[],
): Promise<string | null> {
  if (wanted === false || sources.length === 0) return null;
  const file = typeof wanted === 'string' ? wanted : store.fileOf('report.html');
  try {
    await writeReport(file, sources);
    return file;
  } catch (error) {
    // A missing report must not hide the verdict.
    if (typeof wanted === 'string') throw error;
    return `none: ${error instanceof Error ? error.message : String(error)}`;
  }
}

/** The command line that repeats this run. */
function commandOf(argv: readonly string[], seed: number): string {
  const end = argv.indexOf('--');
  const own = end < 0 ? argv : argv.slice(0, end);
  const seeded = own.some((arg) => arg === '--seed' || arg.startsWith('--seed='));
  const more = end < 0 ? [] : argv.slice(end);
  const args = [...own, ...(seeded ? [] : ['--seed', String(seed)]), ...more];
  return ['npx actorum test', ...args.map((arg) => (/^\S+$/.test(arg) ? arg : JSON.stringify(arg)))].join(
    ' ',
  );
}

async function observersOf(
  { watched }: TestOptions,
  { seed, nodes }: RunOptions,
  command: string,
): Promise<Observers | null> {
  if (watched === null) return null;
  const startedAtMs = monotonicOriginMs() + monotonicMs();
  const run = { ran: 'test', command, seed, nodes, time: 'real', startedAtMs } as const;
  return openObservers(watched, run, warn);
}
