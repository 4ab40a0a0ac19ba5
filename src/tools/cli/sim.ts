import { existsSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { pathToFileURL } from 'node:url';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { loadProtocol } from '../../core/maelstrom/protocol/load.ts';
import { yieldToEventLoop } from '../../core/platform/clock.ts';
import { freshSeed } from '../../core/platform/entropy.ts';
import { playPageFile } from '../../core/platform/package.ts';
import { withoutConsole } from '../../core/platform/virtual-globals.ts';
import { stepWithStockXState } from '../../core/runtime/step.ts';
import type { TraceSink } from '../../core/trace/format.ts';
import { counted } from '../../core/util/format.ts';
import { inWords, UsageError } from '../../core/util/usage.ts';
import { checkTargets } from '../faults/grammar.ts';
import { openReport, writeReport } from '../report/file.ts';
import { type ExplainedFailure, repeatLogs, shrinkFailure } from '../shrink/index.ts';
import { SimulatedCampaign } from '../simulator/campaign.ts';
import { judgeInvariants } from '../simulator/invariant-sample.ts';
import {
  MOST_DRAWN_NODES,
  replayCommand,
  type SimulationOptions,
  simulatedNodes,
} from '../simulator/options.ts';
import { ProtocolRun } from '../simulator/protocol-run.ts';
import { checkNames, linkOf, optionsFor, summarizeProtocol } from '../simulator/read-options.ts';
import { describeOptions, failureLine, formatCommands } from '../simulator/report.ts';
import {
  createRun,
  type FinishedRun,
  MODULE_RUNS,
  type RunOutcome,
  replyTo,
  runTask,
  type SimulationTask,
  type Watchers,
  type WorkerReply,
} from '../simulator/task.ts';
import { fitSentence } from '../steps/print.ts';
import { diagnose } from '../ui/play/diagnose.ts';
import { WORKLOADS } from '../workloads/index.ts';
import { bindToNodes, planRequests } from '../workloads/user-protocol.ts';
import { type Conclusion, conclude, formatConclusion, listGaps } from '../workloads/verdict.ts';
import { flagOf } from './command.ts';
import { type Observers, openObservers } from './observers.ts';
import { type LoadServerTools, NO_SERVER } from './server-tools.ts';
import { readArguments, type SimArguments } from './sim-options.ts';
import { ProgressLine, print, warnAs } from './terminal.ts';
import { inOrder, mostAhead, processPool, type WorkerPool } from './worker-pool.ts';

const warn = warnAs('sim');

/**
 * Runs simulations as the arguments say. Resolves with the exit code.
 * @param openPool opens the pool of worker processes
 * @throws UsageError if the command line is wrong, or no process can be started
 */
export async function simCommand(
  args: readonly string[],
  loadServerTools = NO_SERVER,
  openPool = processPool,
): Promise<number> {
  const given = await readArguments(args);
  if (given === null) return 0;
  const { actors } = given.fixed;
  if (actors !== undefined) await registerActors(actors, loadServerTools, warn);
  if (given.report !== null) openReport(given.report);
  const seed = given.seed ?? freshSeed();
  const protocol = given.protocol === undefined ? undefined : await useProtocol(given, given.protocol, seed);
  useSettings(given);
  if (given.runs === 1) return runOne(given, seed);
  const options = optionsFor(given, seed);
  // Runs with fewer nodes than the largest lack the faults of the others.
  const nodes = given.fixed.nodes ?? options.protocol?.nodes ?? MOST_DRAWN_NODES;
  checkTargets(options.nemesis, simulatedNodes({ ...options, nodes }), options.protocol);
  // Starting the workers would cost more than a few seconds of runs.
  const jobs = given.jobs ?? (given.hasWorkLimit ? 1 : availableParallelism());
  return runMany(given, seed, jobs === 1 ? THIS_PROCESS : openPool(jobs, actors), protocol);
}

/** Loads the module of a protocol, and adds it to the fixed options. */
async function useProtocol(given: SimArguments, file: string, seed: number): Promise<ProtocolDefinition> {
  const protocol = await registerProtocol(file);
  const summary = summarizeProtocol(protocol);
  const { workload = summary.workload } = given.fixed;
  if (given.fixed.mode !== undefined && workload !== 'lww-kv')
    throw new UsageError(`--mode has no effect on ${file}, whose workload is not lww-kv`, 'leave it out');
  const replaced = workload === summary.workload ? {} : { workload, isWorkloadReplaced: true };
  given.fixed.protocol = { file, ...summary, ...replaced };
  const nodes = simulatedNodes(optionsFor(given, seed));
  planRequests(bindToNodes(protocol, nodes), nodes, given.fixed.workload);
  return protocol;
}

/** Adds the settings to the fixed options, and warns of those that the workload does not have, as `test` does. */
function useSettings({ fixed, ...settings }: SimArguments): void {
  const name = fixed.protocol?.workload ?? fixed.workload;
  const known = WORKLOADS.find((one) => one.name === name)?.settings ?? [];
  for (const setting of ['topology', 'consistencyModels'] as const) {
    if (settings[setting] === undefined) continue;
    if (known.includes(setting)) fixed.settings = { ...fixed.settings, [setting]: settings[setting] };
    else warn(`${flagOf(setting)} has no effect on ${name ?? 'this workload'}`);
  }
}

/** Prints a line that is not the verdict, unless the output is only the verdict or JSON. */
function printDetail({ json, quiet }: SimArguments, line: string): void {
  if (!json && !quiet) print(line);
}

/** Lets this process perform runs with the machines of a module. */
export async function registerActors(
  file: string,
  loadServerTools: LoadServerTools,
  onGuess: (note: string) => void = () => {},
): Promise<void> {
  const { loadActorRuns } = await loadServerTools();
  MODULE_RUNS.set(file, await loadActorRuns(file, onGuess));
}

/** Lets this process perform runs with the protocol of a module. */
export async function registerProtocol(file: string): Promise<ProtocolDefinition> {
  const protocol = await loadProtocol(file);
  MODULE_RUNS.set(file, (...given) => new ProtocolRun(protocol, ...given));
  return protocol;
}

/** Performs a single run in this process, with a trace or a live page if requested. */
async function runOne(given: SimArguments, seed: number): Promise<number> {
  const options = optionsFor(given, seed);
  checkNames(options);
  const observers = await watch(given, options);
  printDetail(given, fitSentence(describeOptions(options)));
  const explain = createExplainer(given, options);
  // The observers get the shrunk run, so they must wait for the verdict.
  const isLive = !given.shrinks;
  const run = runTask(taskOf(given, options), {
    observe: print,
    ...(isLive && watchersOf(given, observers, explain)),
  });
  for (const line of run.outcome.lines) print(line);
  if (isLive) await report(given, run, explain);
  else await watchAgain(given, options, run.outcome, observers, explain);
  followUp(given, options, run.outcome, explain);
  const gaps = listGaps(run.outcome);
  if (given.seed === undefined) gaps.push('other seeds, which choose other faults (add --test-count 100)');
  const conclusion = conclude(run.outcome.judgements, { scope: 'in this run', gaps });
  if (run.outcome.failure === null) printConclusion(given, conclusion);
  await observers?.linger(process);
  await observers?.close();
  return conclusion.exitCode;
}

/**
 * Performs many runs, in as many processes as requested. If one needs a trace or a report, it is repeated in this
 * process.
 */
async function runMany(
  given: SimArguments,
  seed: number,
  pool: WorkerPool,
  protocol: ProtocolDefinition | undefined,
): Promise<number> {
  const { runs, hasWorkLimit, json, verbose, tail } = given;
  const optionsOf = (index: number) => optionsFor(given, (seed + index) >>> 0);
  const progress = new ProgressLine();
  const showsProgress = !json && !given.quiet && !verbose && !tail;
  const start = (index: number) => pool.run(taskOf(given, optionsOf(index)));
  let last = { index: 0, result: null as WorkerReply | null };
  const campaign = new SimulatedCampaign(optionsOf, protocol);
  try {
    // Opens the trace once before the runs, so that errors in its options are reported now and not at the end.
    await (await watch(given, optionsOf(0)))?.close();
    for await (last of inOrder(runs, pool === THIS_PROCESS ? 1 : mostAhead(runs), start)) {
      const outcome = last.result?.outcome;
      if (!outcome) break;
      if (outcome.lines.length > 0) progress.end();
      for (const line of outcome.lines) print(line);
      if (outcome.failure !== null) break;
      campaign.add(outcome);
      if (hasWorkLimit && campaign.workShare >= 1) break;
      if (showsProgress)
        progress.show(() =>
          hasWorkLimit ? counted(last.index + 1, 'seed') : `${last.index + 1} of ${runs} seeds`,
        );
    }
  } finally {
    progress.end();
    await pool.close();
  }
  if (!(await complete(given, optionsOf(last.index), last.result))) return 1;
  const conclusion = campaign.conclude(protocol && judgeInvariants(protocol, last.index + 1, optionsOf));
  const { valid, verdict, notes } = conclusion;
  if (json && valid !== true)
    print(JSON.stringify({ valid, failure: verdict.text, assumptions: last.result?.outcome?.assumptions }));
  for (const note of notes) printDetail(given, note);
  printConclusion(given, conclusion);
  return conclusion.exitCode;
}

function printConclusion({ json, quiet }: SimArguments, conclusion: Conclusion): void {
  if (!json) print(quiet ? `${conclusion.line}.` : formatConclusion(conclusion).map(fitSentence).join('\n'));
}

/**
 * Completes the run that decides the result, which is the failed one or else the last: writes its trace and its report.
 * @returns whether the run succeeded
 * @throws Error if the simulator itself failed
 */
async function complete(
  given: SimArguments,
  options: SimulationOptions,
  result: WorkerReply | null,
): Promise<boolean> {
  const isWatched = given.watched !== null || given.report !== null;
  if (result === null) {
    const failure = 'its process ended before the run was over; if memory ran out, try a smaller --jobs';
    const about = { valid: false, failure, options, replay: replayCommand(options) };
    const diagnosis = { summary: [`${failure}.`] };
    for (const line of [describeOptions(options), '', ...formatCommands(options, listFlags(given)), ''])
      printDetail(given, line);
    print(given.json ? JSON.stringify(about) : failureLine(options, diagnosis));
    if (isWatched) warn('there is no trace and no report, because the process of this run died');
    return false;
  }
  if (result.outcome === null) {
    for (const line of result.lines) print(line);
    throw noVerdict(options, result.error);
  }
  const explain = createExplainer(given, options);
  const observers = await watch(given, options);
  const isSame = await watchAgain(given, options, result.outcome, observers, explain);
  await observers?.close();
  followUp(given, options, result.outcome, explain);
  return isSame && result.outcome.failure === null;
}

/** Explains the failure of one run. The trace, the report and the terminal share the result. */
type Explainer = (failure: string) => ExplainedFailure;

function createExplainer(given: SimArguments, options: SimulationOptions): Explainer {
  let explained: ExplainedFailure | undefined;
  return (failure) => {
    explained ??= explainRun(given, options, failure);
    return explained;
  };
}

function explainRun(given: SimArguments, options: SimulationOptions, failure: string): ExplainedFailure {
  stepWithStockXState(given.isStock);
  const run = createRun(options);
  const { shrinks, json, quiet } = given;
  // The verdict comes first, because shrinking takes seconds.
  if (shrinks)
    printDetail(
      given,
      `\n${fitSentence(`Seed ${options.seed} FAILED (before shrinking): ${failure.replace(/^FAILED: /, '')}`)}`,
    );
  const progress = new ProgressLine();
  const onProgress = (describe: () => string) => json || quiet || progress.show(describe);
  const explained =
    run instanceof ProtocolRun
      ? shrinkFailure(run.definition, options, failure, { shrinks, onProgress })
      : withoutConsole(() => diagnose(options, failure, { shrinks, onProgress }));
  progress.end();
  return explained;
}

/** Feeds the observers and the report. The verdict of a failed run gets its diagnosis. */
function watchersOf({ report }: SimArguments, observers: Observers | null, explain: Explainer): Watchers {
  const records: TraceSink = (record) => {
    const isFailure = record.kind === 'verdict' && record.verdict === 'illegal';
    return observers!.sink(isFailure ? { ...record, diagnosis: explain(record.text).diagnosis } : record);
  };
  return { records: observers === null ? undefined : records, logsMessages: report !== null };
}

/** After a failure, prints its steps, how to replay it, and the verdict. */
function followUp(
  given: SimArguments,
  options: SimulationOptions,
  { failure, hasDroppedLogs }: RunOutcome,
  explain: Explainer,
): void {
  if (failure === null || (given.json && !given.shrinks)) return;
  const { diagnosis, lines, shrunk } = explain(failure);
  if (hasDroppedLogs) repeatLogs(options, explain(failure));
  if (given.json) return print(JSON.stringify({ shrunk: shrunk ?? null }));
  const link = linkOf(shrunk?.options ?? options);
  const page = process.env.ACTORUM_PLAY_URL || pathToFileURL(playPageFile()).href;
  const details = [
    ...lines,
    '',
    ...describeEnvironment(options),
    ...formatCommands(options, listFlags(given)),
    ...(shrunk?.options ? [`smallest: ${replayCommand(shrunk.options, '--no-shrink')}`] : []),
    ...(link === null ? [] : [`watch: ${page}#${link}&failure=${diagnosis.t}`]),
  ];
  printDetail(given, `${details.join('\n')}\n`);
  print(fitSentence(failureLine(options, diagnosis)));
}

/** A replay may pass without the variables that the module reads. Their values may be secret, so only the names appear. */
function describeEnvironment({ protocol, actors }: SimulationOptions): string[] {
  const file = actors ?? protocol?.file;
  const source = file !== undefined && existsSync(file) ? readFileSync(file, 'utf8') : '';
  const names = [...new Set(source.match(/(?<=process\.env\.)\w+/g))].filter((name) => name in process.env);
  return names.length === 0 ? [] : [`For these commands, set ${inWords(names, 'and')} as in this run.`];
}

function listFlags({ isStock, shrinks }: SimArguments): string[] {
  return [...(isStock ? ['--no-accelerate'] : []), ...(shrinks ? [] : ['--no-shrink'])];
}

function taskOf(
  { isStock, verbose, tail, json, quiet, runs, shrinks }: SimArguments,
  options: SimulationOptions,
): SimulationTask {
  if (quiet && !json) return { options, isStock, shrinks, wanted: NOTHING };
  const result = runs === 1 ? 'always' : 'after a failure';
  return { options, isStock, shrinks, wanted: { verbose: verbose && !json, tail, json, result } };
}

/** Performs runs in this process. It prints the lines of `--verbose` at once. */
const THIS_PROCESS: WorkerPool = {
  async run(task) {
    // The reader of the output may have closed it. This process can notice that only between two runs.
    await yieldToEventLoop();
    return replyTo(task, { observe: print });
  },
  close: async () => {},
};

/**
 * Repeats a run, or its shrunk form, if it needs a trace or a report.
 * @returns whether the repeated run was the same, as it must be
 */
async function watchAgain(
  given: SimArguments,
  options: SimulationOptions,
  outcome: RunOutcome,
  observers: Observers | null,
  explain: Explainer,
): Promise<boolean> {
  if (observers === null && given.report === null) return true;
  const shrunk = outcome.failure === null ? undefined : explain(outcome.failure).shrunk;
  const watchers = { ...watchersOf(given, observers, explain), create: shrunk?.create };
  const run = withoutConsole(() => runTask({ ...taskOf(given, options), wanted: NOTHING }, watchers));
  await report(given, run, explain);
  const { traceHash, failure } = run.outcome;
  const isSame = shrunk
    ? failure === shrunk.failure
    : traceHash === outcome.traceHash && failure === outcome.failure;
  const cause = options.protocol ? 'the chart is not deterministic' : 'this is a bug in the simulator';
  if (!isSame) warn(`seed ${options.seed} gave a different run the second time; ${cause}`);
  return isSame;
}

const NOTHING = { verbose: false, tail: false, json: false, result: 'never' } as const;

async function report(
  given: SimArguments,
  { source, outcome: { failure } }: FinishedRun,
  explain: Explainer,
): Promise<void> {
  const { report } = given;
  if (report === null) return;
  await writeReport(report, [
    failure === null ? source() : { ...source(), diagnosis: explain(failure).diagnosis },
  ]);
  printDetail(given, `report: ${report}`);
}

async function watch({ watched }: SimArguments, options: SimulationOptions): Promise<Observers | null> {
  if (watched === null) return null;
  const { seed } = options;
  const run = {
    ran: 'sim',
    command: replayCommand(options),
    seed,
    nodes: simulatedNodes(options),
    time: 'virtual',
  } as const;
  return openObservers(watched, run, warn);
}

/** An error of the simulator, with the stack of the process in which it happened. */
function noVerdict(options: SimulationOptions, stack: string): Error {
  const error = new Error(stack);
  error.stack = `the simulator failed at seed ${options.seed}: ${stack}\nreplay: ${replayCommand(options)}`;
  return error;
}
