import { existsSync, rmSync } from 'node:fs';
import { loadProtocol } from '../../core/maelstrom/protocol/load.ts';
import { monotonicMs, monotonicOriginMs, wallMs } from '../../core/platform/clock.ts';
import { freshSeed } from '../../core/platform/entropy.ts';
import type { TraceTarget } from '../../core/trace/run-trace.ts';
import { counted, formatMoment, formatPairs, messageOf } from '../../core/util/format.ts';
import { commandLine, shellQuote } from '../../core/util/shell.ts';
import { isUsageError, UsageError } from '../../core/util/usage.ts';
import { formatNemesis } from '../faults/grammar.ts';
import { PropertyMonitor } from '../monitor/property-monitor.ts';
import { ProgressPrinter, type Screen } from '../processes/progress-printer.ts';
import {
  checkRun,
  combined,
  FAULTS_RULE,
  processRunSource,
  type RunResults,
  resultsOf,
} from '../processes/results.ts';
import { ResultsDirectory, writeIndex } from '../processes/results-directory.ts';
import { ProcessRun } from '../processes/run.ts';
import type { RunOptions } from '../processes/run-options.ts';
import { type Reported, reportLines } from '../processes/terminal-report.ts';
import { openReport, writeReport } from '../report/file.ts';
import type { RunSource } from '../report/source.ts';
import { summaryOf } from '../report/summary.ts';
import { diagnoseRealRun } from '../shrink/failure.ts';
import { checkAsRecorded, describeChecker } from '../workloads/checker-event.ts';
import { survivalOf } from '../workloads/lww-kv.ts';
import {
  type Conclusion,
  conclude,
  concludeTests,
  formatConclusion,
  type Judgement,
  limited,
} from '../workloads/verdict.ts';
import { headlineText } from '../workloads/workload.ts';
import { type Observers, openObservers } from './observers.ts';
import { type SignalSource, style, warnAs } from './terminal.ts';
import { readArguments, readOptions, type TestOptions } from './test-options.ts';

/** What the command needs of its process. */
export type TestEnvironment = {
  readonly stdout: Screen;
  /** The source of SIGINT and SIGTERM. */
  readonly signals: SignalSource;
  /** How long a node may take to start. Default: 10 s. */
  readonly initTimeoutMs?: number | undefined;
  /** The clock of a run, in milliseconds. Default: the monotonic clock. */
  readonly nowMs?: () => number;
};

const warn = warnAs('test');

/**
 * `actorum test`: runs a cluster of processes under load and faults, checks the history, and prints the results.
 * @returns the exit code: 0 valid, 1 not valid, 2 unknown
 * @throws UsageError if the command line is wrong
 */
export async function testCommand(
  argv: readonly string[],
  environment: TestEnvironment = { stdout: process.stdout, signals: process },
): Promise<number> {
  const { stdout, signals, nowMs = monotonicMs } = environment;
  const given = readArguments(argv);
  if (given === null) return 0;
  const protocol = given.file === undefined ? undefined : await loadOrAdvise(given.file);
  const options = readOptions(given, freshSeed, protocol, environment.initTimeoutMs);
  for (const name of options.ignored) warn(`${name} has no effect on ${options.runs[0]?.workload.name}`);
  for (const model of options.modelsOutOfReach)
    warn(
      `with --availability total our nodes are only read committed, and may violate ${model}; write --consistency-models read-committed`,
    );
  const printer = options.quiet || options.json ? null : new ProgressPrinter(stdout, style);
  const interrupt = new AbortController();
  const onSignal = (): void => interrupt.abort();
  // Only once: a second signal ends this process at once.
  signals.once('SIGINT', onSignal);
  signals.once('SIGTERM', onSignal);
  try {
    if (typeof options.report === 'string') openReport(options.report);
    const { testCount } = options;
    const [first] = options.runs as [RunOptions];
    const observers = await observersOf(options, first, commandOf(argv, first.seed));
    const trace = observers && { sink: observers.sink, originMs: monotonicOriginMs() };
    const deps = { printer, interrupted: interrupt.signal, trace, nowMs };
    const tests: Tested[] = [];
    const judged: (readonly Judgement[])[] = [];
    let conclusion: Conclusion | null = null;
    while (conclusion === null) {
      const seed = (first.seed + tests.length) % 2 ** 32;
      if (testCount > 1)
        printer?.say(`${tests.length === 0 ? '' : '\n'}test ${tests.length + 1} of ${testCount}`);
      const { all, judgements, lines, directory } = await test(options, seed, commandOf(argv, seed), deps);
      tests.push({ seed, valid: all.valid, notExercised: all.notExercised, directory });
      judged.push(judgements);
      const isLast = all.valid !== true || tests.length === testCount || deps.interrupted.aborted;
      if (isLast) conclusion = testCount === 1 ? conclude(judgements) : tally(tests, judged, testCount);
      const printed =
        conclusion && testCount > 1 ? [...lines, '', ...formatConclusion(conclusion, style)] : lines;
      if (!options.json && !options.quiet) stdout.write(`${printed.join('\n')}\n`);
      else if (isLast && !options.json) stdout.write(`${printed.at(-1)}\n`);
      else if (isLast)
        stdout.write(
          `${JSON.stringify({ ...all, valid: conclusion?.valid, ...(testCount > 1 && { tests }) }, null, 2)}\n`,
        );
    }
    // After an interrupt, the command does not wait for viewers of the live page.
    if (!interrupt.signal.aborted) await observers?.linger(signals);
    await observers?.close();
    return conclusion.exitCode;
  } finally {
    printer?.stop();
    signals.off('SIGINT', onSignal);
    signals.off('SIGTERM', onSignal);
  }
}

/** Loads a protocol. The user may have meant `--bin`. */
async function loadOrAdvise(file: string) {
  return loadProtocol(file).catch((error) => {
    if (!isUsageError(error) || !existsSync(file)) throw error;
    // A Maelstrom program in JavaScript has begun to read, which would keep this process alive.
    process.stdin.pause();
    throw new UsageError(
      error.message,
      `${error.hint}; for a Maelstrom program, write --bin ${shellQuote(file)}`,
    );
  });
}

/** One test of `--test-count`. */
type Tested = Pick<RunResults, 'seed' | 'valid' | 'notExercised'> & { readonly directory: string };

/** What all runs of a command share. */
type SharedDependencies = {
  readonly printer: ProgressPrinter | null;
  readonly interrupted: AbortSignal;
  readonly trace: TraceTarget | null;
  readonly nowMs: () => number;
};

/** Makes one test, with a run for each mode, in a new directory of the store. */
async function test(options: TestOptions, seed: number, command: string, deps: SharedDependencies) {
  const store = new ResultsDirectory(options.store, wallMs());
  const runs: Reported[] = [];
  const results: RunResults[] = [];
  for (const run of options.runs) {
    if (deps.interrupted.aborted) break;
    const performed = await perform({ ...run, seed }, options, command, store, deps);
    runs.push(performed);
    results.push(resultsOf(performed, deps.interrupted.aborted));
  }
  const all = combined(results);
  store.writeResults(all);
  const sources = runs.map(({ source }) => source);
  const page = await report(options.report ?? true, store, sources);
  const index = writeIndex(options.store);
  const details = [
    ...suggestMode(options, runs),
    ['seed', String(seed)],
    ...(all.valid === false ? [['run again', command] as const] : []),
    ['written to', `${store.directory} (history, results.json, node-logs/)`],
    ...(page === null ? [] : [['report', page] as const]),
    ...(index === null ? [] : [['all runs', index] as const]),
  ] as const;
  const written = all.valid === true && page !== null ? [['report', page] as const] : details;
  const judgements = runs.flatMap((run) => run.judgements);
  return { all, judgements, lines: reportLines(runs, written, style), directory: store.directory };
}

/** A program often implements only one mode of `lww-kv`, and by default both are tested. */
function suggestMode({ bin, mode, runs }: TestOptions, reported: readonly Reported[]) {
  const passed = runs.filter((_, index) => reported[index]?.source.verdict.valid === true);
  if (bin === undefined || mode !== undefined || runs.length === 1 || passed.length !== 1) return [];
  const only = passed[0]!.workload.mode;
  return [
    ['modes', `only ${only} has passed; if the program has no other mode, add --mode ${only}`] as const,
  ];
}

/** The verdict of `--test-count`. */
function tally(
  tests: readonly Tested[],
  judged: readonly (readonly Judgement[])[],
  testCount: number,
): Conclusion {
  const missed = tests.flatMap(({ notExercised }) => notExercised);
  const counts = [...new Set(missed)].map(
    (text) => `${text} in ${counted(missed.filter((one) => one === text).length, 'test')}`,
  );
  const limits = counts.map((text) => limited(FAULTS_RULE, 'sample', text));
  const others = judged.map((own) => own.filter(({ property }) => property !== FAULTS_RULE));
  return concludeTests(others, testCount, limits);
}

/** Performs one run, from the start of the processes to the verdict, and writes its history. */
async function perform(
  run: RunOptions,
  { runs, dataDir, keepData, checkBudget, availability, protocol }: TestOptions,
  command: string,
  store: ResultsDirectory,
  { printer, interrupted, trace, nowMs }: SharedDependencies,
): Promise<Reported> {
  const { workload } = run;
  const part = runs.length === 1 ? '' : (workload.mode ?? '');
  const data = run.durableArgs === null ? null : store.dataDirOf(part, dataDir);
  for (const line of prologue(run)) printer?.say(line);
  const monitor = protocol && new PropertyMonitor(protocol, run.nodes);
  const running = new ProcessRun(run, {
    monitor,
    nowMs,
    logDir: store.logDirOf(part),
    dataDir: data,
    interrupted,
    tell: (timeMs, text) => printer?.tell(timeMs, text),
    // With --json and --quiet, stdout is only for the result.
    log: (timeMs, text) =>
      printer ? printer.tell(timeMs, text) : process.stderr.write(`${formatMoment(timeMs)}  ${text}\n`),
    trace,
  });
  printer?.showProgress(running.recorder.samples, () => running.sinceStartMs());
  await running.start();
  printer?.stop();
  const { events } = running.recorder;
  const history = [...events, ...describeChecker(workload, events, monitor?.stopped ?? [], running)];
  store.writeHistory(history, part);
  if (events.length > 0) printer?.tell(running.sinceStartMs(), 'checking the history');
  const untilMs = monotonicMs() + checkBudget * 1000;
  const ofHistory = checkAsRecorded(workload, history, {
    isCancelled: () => monotonicMs() > untilMs,
    circumstances: running.circumstances,
    settings: run.settings,
    isStrict: run.program.isOurs === true,
    messages: running.messageCount,
  });
  const checked = monitor?.annotate(ofHistory, run.nemesis) ?? ofHistory;
  const source = processRunSource(running, checked, command);
  const summary = summaryOf(source);
  const { verdict, judgements } = checkRun(
    running,
    checked,
    monitor?.judgements ?? [],
    summary.servedShare,
    interrupted.aborted,
    availability ?? null,
  );
  const { valid, line: lastLine, headlines } = conclude(judgements);
  // The headlines of a run that is not valid are its failures. The last one is decisive.
  const failures = headlines.toReversed().map((one) => headlineText(one));
  const line = valid === false ? failures.join('. ') : lastLine;
  if (data !== null && (keepData || valid === false))
    printer?.say(`The data directories of the nodes are in ${data}.`);
  else if (data !== null) rmSync(data, { recursive: true, force: true });
  running.trace?.close(
    valid === true ? 'ok' : valid === false ? 'illegal' : 'unknown',
    line,
    survivalOf(verdict)?.lost,
    valid === false
      ? diagnoseRealRun(line, { history: events, verdict }, workload, [
          running.violatedMs,
          running.sinceStartMs(),
        ])
      : undefined,
  );
  return { source: { ...source, verdict }, summary, judgements };
}

/** Describes the run before it begins. */
function prologue(run: RunOptions): string[] {
  const { nodes, program, concurrency, rate, timeMs, latency, nemesis, workload, seed } = run;
  const mode = workload.mode === undefined ? '' : `, mode ${workload.mode}`;
  return formatPairs([
    ['cluster', `${counted(nodes.length, 'process', 'processes')} of ${program.name}: ${nodes.join(' ')}`],
    [
      'clients',
      workload.script
        ? `${counted(workload.script.length, 'client')} of the protocol, then ${timeMs / 1000} s`
        : `${concurrency}, ${workload.name}${mode}, ${Number.isFinite(rate) ? `${rate} ops/s` : 'as fast as possible'} for ${timeMs / 1000} s`,
    ],
    ...(latency.meanMs === 0 ? [] : [['latency', `${latency.meanMs} ms (${latency.kind})`] as const]),
    ['faults', formatNemesis(nemesis)],
    ['seed', String(seed)],
  ]).concat('');
}

/**
 * Writes the report. An error ends the command only if the user named the file.
 * @returns the file, or the reason why there is none; null if no report is wanted
 */
async function report(
  wanted: string | boolean,
  store: ResultsDirectory,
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
    return `none: ${messageOf(error)}`;
  }
}

/** The command line that repeats this run. */
function commandOf(argv: readonly string[], seed: number): string {
  const end = argv.indexOf('--');
  const own = end < 0 ? argv : argv.slice(0, end);
  const isReplaced = (arg: string, index: number) =>
    /^--(seed|test-count)(=|$)/.test(arg) || /^--(seed|test-count)$/.test(own[index - 1] ?? '');
  const more = end < 0 ? [] : argv.slice(end);
  const args = [...own.filter((arg, index) => !isReplaced(arg, index)), '--seed', String(seed), ...more];
  return commandLine('test', args);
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
