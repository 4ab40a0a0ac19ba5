import { writeFileSync } from 'node:fs';
import { dirname, relative, sep } from 'node:path';
import { Option } from 'commander';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { isProtocol, loadUnderTest } from '../../core/maelstrom/protocol/load.ts';
import { monotonicMs } from '../../core/platform/clock.ts';
import { type Exports, isPath } from '../../core/platform/load-module.ts';
import { stepWithStockXState } from '../../core/runtime/step.ts';
import type { TraceRecord } from '../../core/trace/format.ts';
import { counted, formatNumber } from '../../core/util/format.ts';
import { commandLine, shellQuote } from '../../core/util/shell.ts';
import { inWords, numberOption, UsageError, writing } from '../../core/util/usage.ts';
import type { ConsistencyModel } from '../histories/index.ts';
import { check } from '../model-check/check.ts';
import { formatRegressionTest, splitComposedActor, type TestSubject } from '../model-check/counterexample.ts';
import { jsonText, type Model } from '../model-check/model.ts';
import { PROTOCOLS, type ProtocolSearch } from '../model-check/models/index.ts';
import { TIME_IS_OVER } from '../model-check/protocol/budget.ts';
import { type ProtocolBounds, ProtocolCheck } from '../model-check/protocol/check.ts';
import { recordTrace } from '../model-check/protocol/counterexample.ts';
import { predictBound, suggestBound } from '../model-check/protocol/growth.ts';
import {
  concludeCheck,
  concludeRounds,
  findDecisiveRound,
  formatResult,
  formatRound,
  summarize,
} from '../model-check/protocol/report.ts';
import { checkInRounds, describeRound, type Round } from '../model-check/protocol/rounds.ts';
import {
  combineResults,
  type FinishedSearch,
  findDecisive,
  formatReport,
  judgeSearches,
} from '../model-check/report.ts';
import type { CheckResult, Progress as SearchProgress } from '../model-check/result.ts';
import { fitSentence } from '../steps/print.ts';
import { quote, quoteSpecifier } from '../util/javascript.ts';
import { workloadOf } from '../workloads/user-protocol.ts';
import { type Conclusion, conclude, formatUnchecked, type Judgement } from '../workloads/verdict.ts';
import { fileOf, flagOf, fullHelpList, integer, parse, textsOf } from './command.ts';
import { readObservers, unservable, type Watched } from './observers.ts';
import { verdictCommand } from './options.ts';
import { type LoadServerTools, NO_SERVER } from './server-tools.ts';
import { ProgressLine, untilInterrupted, warnAs } from './terminal.ts';

const warn = warnAs('check');

/** The default time for a check in rounds. */
const ROUNDS_SECONDS = 30;

/** The bounds of a user's protocol. */
const OWN_LIMITS = new Map<string, { min: number; max: number; help?: string }>([
  ['nodes', { min: 1, max: 25 }],
  ['crashes', { min: 0, max: 9, help: 'crashes that keep only the durable fields (default: 0, then 1)' }],
  [
    'timeouts',
    {
      min: 0,
      max: 99,
      help: 'timers that fire at each node or client before the faults end (default: 0, 1, 2, then no limit)',
    },
  ],
  ['losses', { min: 0, max: 9, help: 'messages that the network loses (default: as the protocol assumes)' }],
]);

const LIMITS = [
  ...new Set([...OWN_LIMITS.keys(), ...PROTOCOLS.flatMap(({ limits }) => Object.keys(limits))]),
];

const BOUNDED = verdictCommand(
  'check',
  `Explores every order of events, messages, timers and results in a few durable actors, in your own protocol, or in one of Actorum's. If a property can be violated, it prints a counterexample.

The file exports a scenario (docs/test-your-actors.md) or a protocol (docs/first-protocol.md). In place of a file, you can name one of Actorum's protocols: ${inWords(PROTOCOLS.map(({ name }) => name))}. A property that no search could have violated is reported as "not exercised".

Your protocol is checked in rounds with more and more timeouts and crashes, for up to ${ROUNDS_SECONDS} s. --timeouts and --crashes fix their bound in every round. With both, there is one search, which has no time limit by default.`,
).usage('<file | protocol> [options]');
for (const [limit, { help }] of OWN_LIMITS)
  if (help) BOUNDED.option(`--${limit} <n>`, `for a protocol: ${help}`);
const CHECK = BOUNDED.option(
  '--max-states <n>',
  'stop after exploring this many states, or end a round',
  integer(0, Number.MAX_SAFE_INTEGER),
)
  .option(
    '--seconds <n>',
    `stop after this many seconds (default: ${ROUNDS_SECONDS} for rounds without --max-states, and otherwise no limit)`,
    integer(0, Number.MAX_SAFE_INTEGER),
  )
  .option('--test <file>', 'write the counterexample as a Vitest test');
for (const limit of LIMITS)
  if (!OWN_LIMITS.has(limit)) CHECK.addOption(new Option(`--${limit} <n>`).hideHelp());
for (const { name, purpose, limits } of PROTOCOLS) {
  const entries = Object.entries(limits).map(
    ([limit, { help, usual }]) => [`--${limit} <n>`, `${help} (default: ${usual})`] as const,
  );
  CHECK.addHelpText('after', fullHelpList(`${name}: ${purpose}`, entries));
}
CHECK.addHelpText(
  'after',
  `
Examples:
  npx actorum check examples/protocols/paxos.ts
  npx actorum check examples/protocols/raft.ts --timeouts 1 --crashes 0
  npx actorum check examples/order/order.ts
  npx actorum check raft --timeouts 2 --writes 1

Exit status: 0 no property is violated, 1 a property is violated, 2 unknown or invalid usage.`,
);

/** Without another limit. They take about 1.5 GB. */
const MAX_STATES = 50_000_000;

/** How often the check of a protocol looks for a value that grows without a bound. */
const HINT_INTERVAL_MS = 1000;
/**
 * An unbounded search often finds its bug, and a slow one may still end. So the hint waits for this much CPU time: little
 * if each state takes so much memory that the search cannot get far.
 */
const HINT_AFTER = { cpuMs: 60_000, stalledCpuMs: 4000, stalledBytesPerState: 100_000 };
/** The search waits at most so long for a prediction of the bound that it needs. */
const MAX_PREDICTION_MS = 5000;

/** More than any search of a protocol needs. A faulty chart may have endless states, and a later search may find why. */
const MAX_STATES_OF_PART = 2_000_000;

/** One search, with the code that makes its model in a test. */
type Search = Omit<FinishedSearch, 'result'> & {
  /** The code for a test in this file. */
  readonly code: (test: string) => TestSubject;
};

/** A protocol or a scenario. Its searches have one result. */
type Subject = { readonly name: string; readonly searches: readonly Search[] };

type RunOptions = {
  readonly seconds?: number;
  readonly maxStates?: number;
  readonly consistencyModels?: readonly ConsistencyModel[];
  readonly test?: string;
  readonly quiet?: true;
  readonly json?: true;
};

/**
 * Checks a protocol or the scenarios of a module.
 * @returns the exit code
 */
export async function checkCommand(args: readonly string[], loadServerTools = NO_SERVER): Promise<number> {
  const given = parse(CHECK, args);
  if (given === null) return 0;
  const name = fileOf(given);
  const known = PROTOCOLS.map((protocol) => protocol.name);
  if (name === undefined)
    throw new UsageError('check needs a file or a name', `the names are ${inWords(known, 'and')}`);
  const bounds = new Map(Object.entries(textsOf(given, LIMITS)));
  stepWithStockXState(!given.accelerate);
  const loaded = isPath(name) ? await loadUnderTest(name) : null;
  const watched = readObservers(given);
  if (isProtocol(loaded?.default)) return checkProtocol(name, loaded.default, bounds, { ...given, watched });
  if (watched !== null || given.consistencyModels !== undefined) {
    const option = watched === null ? '--consistency-models' : '--inspect';
    throw new UsageError(`${option} needs a file that exports a protocol`, 'leave it out');
  }
  const subjects = loaded
    ? await subjectsIn(name, loaded, bounds, loadServerTools)
    : [{ name, searches: listSearches(name, known, bounds) }];
  const all: FinishedSearch[] = [];
  const checked: string[] = [];
  const judgements: Judgement[] = [];
  for (const subject of subjects) {
    const began = monotonicMs();
    const finished = runSearches(subject, given);
    const text = formatReport(subject.name, finished, (monotonicMs() - began) / 1000);
    printDetail(given, all.length > 0 ? `\n${text}` : text);
    judgements.push(...judgeSearches(finished));
    checked.push(subject.name);
    all.push(...finished);
    const { result, model, code } = findDecisive(finished);
    if (result.verdict !== 'violated') continue;
    offerTest(toJson(result, model), code, given);
    break;
  }
  const [model, total] = splitComposedActor(findDecisive(all).model, combineResults(all));
  if (given.json) process.stdout.write(`${jsonText(toJson(total, model))}\n`);
  const subject = total.verdict === 'violated' ? checked.at(-1)! : checked.join(', ');
  return printVerdict(given, conclude(judgements, { subject }));
}

function printDetail({ json, quiet }: RunOptions, text: string): void {
  if (!json && !quiet) process.stdout.write(text);
}

/** Prints what was not checked, and the last line. @returns the exit code */
function printVerdict(options: RunOptions, { line, unchecked, exitCode }: Conclusion): number {
  printDetail(options, ['', ...formatUnchecked(unchecked), ''].join('\n'));
  if (!options.json) process.stdout.write(`${fitSentence(line.split('\n', 1)[0]!)}\n`);
  return exitCode;
}

/** Runs the searches until one finds a counterexample. They share the limits on time and states. */
function runSearches({ name, searches }: Subject, options: RunOptions): readonly (Search & FinishedSearch)[] {
  const { seconds = Number.POSITIVE_INFINITY } = options;
  const deadlineMs = monotonicMs() + seconds * 1000;
  const isDivided = searches.length > 1;
  const finished: (Search & FinishedSearch)[] = [];
  const progress = new ProgressLine();
  let statesLeft = options.maxStates ?? MAX_STATES;
  for (const search of searches) {
    if (monotonicMs() >= deadlineMs && finished.length > 0) statesLeft = 0;
    const maxStates =
      isDivided && options.maxStates === undefined ? Math.min(statesLeft, MAX_STATES_OF_PART) : statesLeft;
    const label = isDivided ? `${name}, search ${finished.length + 1} of ${searches.length}` : name;
    const result = check(search.model, {
      maxStates,
      onProgress: followProgress(progress, label, deadlineMs, options),
    });
    finished.push({ ...search, result });
    statesLeft = Math.max(0, statesLeft - result.states);
    if (result.violation !== null) break;
  }
  progress.end();
  return finished;
}

/** Returns the `onProgress` of a search that begins now. */
function followProgress(
  progress: ProgressLine,
  label: string,
  deadlineMs: number,
  { json, quiet }: RunOptions,
) {
  const beganMs = monotonicMs();
  return (soFar: SearchProgress) => {
    if (!json && !quiet)
      progress.show(() => `${label}: ${progressText(soFar, (monotonicMs() - beganMs) / 1000)}`);
    return monotonicMs() >= deadlineMs;
  };
}

/** Writes a violation as a test if `--test` asks for that, and otherwise mentions the option. */
function offerTest(
  result: Parameters<typeof formatRegressionTest>[0],
  code: Search['code'],
  { test, json, quiet }: RunOptions,
): void {
  if (test !== undefined)
    writing('--test', test, () => writeFileSync(test, formatRegressionTest(result, code(test))));
  if (json || quiet) return;
  if (test !== undefined)
    process.stdout.write(`Wrote a test. Run it with: npx vitest run ${shellQuote(test)}\n`);
  else if (result.trace.length > 0) process.stdout.write('--test FILE saves these steps as a test.\n');
}

function listSearches(
  name: string,
  known: readonly string[],
  given: ReadonlyMap<string, string>,
): readonly Search[] {
  const protocol = PROTOCOLS.find((one) => one.name === name);
  if (protocol === undefined) {
    throw new UsageError(
      `there is no protocol "${name}"`,
      `it takes ${inWords(known)}, or a file such as ./${name}.ts`,
    );
  }
  refuseOtherLimits(name, given, Object.keys(protocol.limits));
  const limits = Object.fromEntries(
    Object.entries(protocol.limits).map(([limit, { least = 0, usual, most = Number.MAX_SAFE_INTEGER }]) => [
      limit,
      numberOption(`--${limit}`, given.get(limit) ?? String(usual), { min: least, max: most, whole: true }),
    ]),
  );
  const codeOf = (call: string) => () => ({
    imports: ['PROTOCOLS'],
    from: null,
    model: `PROTOCOLS.find(({ name }) => name === '${name}')!.${call}`,
  });
  if (given.size > 0 || protocol.searches.length === 0) {
    const code = codeOf(`modelOf(${JSON.stringify(limits)})`);
    return [
      {
        model: protocol.modelOf(limits),
        bounds: formatLimits(limits),
        code,
      },
    ];
  }
  return protocol.searches.map((search) => ({
    title: search.name,
    model: search.createModel(),
    bounds: formatLimits(search.limits),
    code: codeOf(`searches.find(({ name }) => name === '${search.name}')!.createModel()`),
  }));
}

function refuseOtherLimits(subject: string, given: ReadonlyMap<string, string>, known: string[]): void {
  const wrong = [...given.keys()].find((limit) => !known.includes(limit));
  if (wrong === undefined) return;
  const possible = known.map((limit) => `--${limit}`);
  throw new UsageError(`${subject} has no --${wrong}`, `it takes ${inWords(possible)}`);
}

function needsHint(soFar: SearchProgress, cpuMs: number): boolean {
  if (cpuMs < HINT_AFTER.stalledCpuMs) return false;
  return cpuMs >= HINT_AFTER.cpuMs || soFar.bytes > soFar.states * HINT_AFTER.stalledBytesPerState;
}

/** Returns a function for the progress of searches. It warns once if a value seems to grow without a bound. */
function createGrowthWatcher(progress: ProgressLine, deadlineMs: number) {
  let nextHintMs = monotonicMs() + HINT_INTERVAL_MS;
  let watched: { search: ProtocolCheck; beganUsage: NodeJS.CpuUsage; hasPredicted: boolean } | undefined;
  return (search: ProtocolCheck, soFar: SearchProgress): void => {
    if (watched?.search !== search) watched = { search, beganUsage: process.cpuUsage(), hasPredicted: false };
    if (monotonicMs() < nextHintMs) return;
    if (!needsHint(soFar, process.cpuUsage(watched.beganUsage).user / 1000)) return;
    let advice = suggestBound(search.model);
    if (advice === null && !watched.hasPredicted) {
      const endMs = Math.min(monotonicMs() + MAX_PREDICTION_MS, deadlineMs);
      advice = predictBound(search.model, () => monotonicMs() >= endMs);
      watched.hasPredicted = true;
    }
    nextHintMs = advice === null ? monotonicMs() + HINT_INTERVAL_MS : Number.POSITIVE_INFINITY;
    if (advice === null) return;
    progress.end();
    warn(`this search may have no end: ${advice}`);
  };
}

/** A finished search of a user's protocol, with the options that repeat it, and the verdict of the whole command. */
type ProtocolOutcome = Pick<Round, 'check' | 'conclusion'> & {
  readonly settings: ProtocolBounds;
  readonly verdict: Conclusion;
  /** Further fields for `--json`. */
  readonly details?: object;
};

function searchInRounds(
  path: string,
  protocol: ProtocolDefinition,
  fixed: ProtocolBounds,
  options: RunOptions,
): ProtocolOutcome {
  const { maxStates, seconds = maxStates === undefined ? ROUNDS_SECONDS : Number.POSITIVE_INFINITY } =
    options;
  const progress = new ProgressLine();
  const watchGrowth = createGrowthWatcher(progress, monotonicMs() + seconds * 1000);
  let roundBeganMs = monotonicMs();
  let lacksTime = false;
  const result = checkInRounds(protocol, {
    fixed: { ...fixed, testsInvariants: true },
    maxStates: maxStates ?? MAX_STATES,
    timeMs: seconds * 1000,
    onProgress(bounds, soFar, search) {
      if (options.json || options.quiet) return;
      if (bounds.timeouts === undefined) watchGrowth(search, soFar);
      const elapsedSeconds = (monotonicMs() - roundBeganMs) / 1000;
      progress.show(() => `${path}, ${describeRound(bounds)}: ${progressText(soFar, elapsedSeconds)}`);
    },
    onRound(round, elapsedMs) {
      progress.end();
      printDetail(options, `${formatRound(round, elapsedMs / 1000)}\n`);
      roundBeganMs = monotonicMs();
      lacksTime ||= round.conclusion.type === 'cut off' && round.conclusion.reason === TIME_IS_OVER;
    },
  });
  if (lacksTime && result.rounds.at(-1)!.conclusion.type !== 'counterexample')
    printDetail(options, `The rounds had ${seconds} s. --seconds gives them more time.\n`);
  printDetail(options, '\n');
  const { check, conclusion, bounds } = findDecisiveRound(result);
  const isCovered =
    conclusion.type === 'holds' || conclusion.type === 'never' || conclusion.type === 'not found';
  const details = {
    covered: isCovered ? result.rounds.map((one) => one.bounds) : [],
    unfinished: result.unfinished,
  };
  return { check, conclusion, settings: { ...fixed, ...bounds }, verdict: concludeRounds(result), details };
}

function searchOnce(
  path: string,
  protocol: ProtocolDefinition,
  settings: ProtocolBounds,
  options: RunOptions,
): ProtocolOutcome {
  const { seconds = Number.POSITIVE_INFINITY, maxStates = MAX_STATES } = options;
  const deadlineMs = monotonicMs() + seconds * 1000;
  const progress = new ProgressLine();
  const showProgress = followProgress(progress, path, deadlineMs, options);
  const watchGrowth = createGrowthWatcher(progress, deadlineMs);
  const onProgress = (soFar: SearchProgress): boolean => {
    watchGrowth(search, soFar);
    return showProgress(soFar);
  };
  const search: ProtocolCheck = new ProtocolCheck(protocol, {
    ...settings,
    maxStates,
    onProgress,
    testsInvariants: true,
  });
  const conclusion = search.run();
  progress.end();
  return { check: search, conclusion, settings, verdict: concludeCheck(search, conclusion) };
}

/** Checks a user's protocol. Resolves with the exit code. */
async function checkProtocol(
  path: string,
  protocol: ProtocolDefinition,
  given: ReadonlyMap<string, string>,
  options: RunOptions & { readonly watched: Watched | null },
): Promise<number> {
  refuseOtherLimits(path, given, [...OWN_LIMITS.keys()]);
  const bounds: { [limit: string]: number } = {};
  for (const [limit, range] of OWN_LIMITS) {
    const text = given.get(limit);
    if (text !== undefined) bounds[limit] = numberOption(`--${limit}`, text, { ...range, whole: true });
  }
  const { json, watched, consistencyModels } = options;
  if (consistencyModels) {
    const { name, settings } = workloadOf(protocol);
    const subject = protocol.workload === null ? 'a protocol without a workload' : name;
    if (!settings?.includes('consistencyModels')) warn(`--consistency-models has no effect on ${subject}`);
  }
  const beganMs = monotonicMs();
  const fixed = { ...bounds, ...(consistencyModels && { consistencyModels }) };
  const isOneSearch = given.has('timeouts') && given.has('crashes');
  const {
    check: search,
    conclusion,
    settings,
    verdict,
    details,
  } = (isOneSearch ? searchOnce : searchInRounds)(path, protocol, fixed, options);
  const result = summarize(search, conclusion);
  // Explaining a counterexample may take a second search.
  const isExplained = !(json || options.quiet);
  const text = isExplained ? formatResult(search, conclusion, (monotonicMs() - beganMs) / 1000, verdict) : '';
  if (json) process.stdout.write(`${jsonText({ ...result, ...details })}\n`);
  printDetail(options, `${path}: ${text}\n`);
  const code = (test: string) => ({
    imports: [],
    from: `import protocol from ${pathFrom(test, path)};`,
    model: 'protocol',
    options: settings,
  });
  if (result.verdict === 'violated') offerTest(result, code, options);
  const exitCode = printVerdict(options, verdict);
  if (watched !== null && conclusion.type === 'counterexample') {
    const command = commandLine('check', [
      path,
      ...Object.entries(settings).flatMap(([name, value]) => [flagOf(name), String(value)]),
    ]);
    const records: TraceRecord[] = [];
    recordTrace(
      search.model,
      conclusion.counterexample,
      verdict.verdict.text.split('\n', 1)[0]!,
      (one) => records.push(one) > 0,
    );
    const first = { nodes: search.reactions.cluster.nodes, steps: result.trace, records };
    const { serveProtocol } = await import('./play-protocol.ts');
    const server = await serveProtocol(
      { file: path, bounds: settings, command },
      watched.inspect!,
      first,
    ).catch((error) => {
      throw unservable('--inspect', watched.inspect!, error);
    });
    const interrupted = untilInterrupted(process);
    warn(`live view: ${server.url} shows the counterexample; press Ctrl-C to exit`);
    await interrupted;
    await server.close();
  } else if (watched !== null) warn('there is no counterexample to inspect');
  return exitCode;
}

/** The scenarios of a module, which are models of durable actors. */
async function subjectsIn(
  path: string,
  loaded: Exports,
  bounds: ReadonlyMap<string, string>,
  loadServerTools: LoadServerTools,
): Promise<readonly Subject[]> {
  const [limit] = bounds.keys();
  if (limit !== undefined) {
    throw new UsageError(`--${limit} applies only to protocols`, `leave it out; ${path} sets its own limits`);
  }
  const { guessModel } = await loadServerTools();
  const exported = Object.entries(loaded).filter(([, value]) => isModel(value));
  if (exported.length === 0) {
    const model = guessModel(loaded, path, warn);
    const code = () => {
      throw new UsageError(
        `--test needs a scenario, and ${path} exports none`,
        'see docs/test-your-actors.md',
      );
    };
    return [
      {
        name: path,
        searches: [{ model, bounds: model.bounds ?? '', code }],
      },
    ];
  }
  return exported.map(([name, model]) => ({
    name: name === 'default' ? path : name,
    searches: [
      {
        model: model as Model,
        bounds: (model as Model).bounds ?? '',
        code: (test) => ({
          imports: [],
          from: `import ${name === 'default' ? 'example' : `{ ${/^[\w$]+$/.test(name) && !/^\d/.test(name) ? name : quote(name)} as example }`} from ${pathFrom(test, path)};`,
          model: 'example',
        }),
      },
    ],
  }));
}

/** The string literal by which a file imports another one. */
function pathFrom(file: string, imported: string): string {
  const path = relative(dirname(file), imported).split(sep).join('/');
  return quoteSpecifier(path.startsWith('../') ? path : `./${path}`);
}

/** Compares fields, because the module has its own copy of this package. */
function isModel(value: unknown): value is Model {
  const { actors, step, properties } = (value ?? {}) as Partial<Model>;
  return Array.isArray(actors) && typeof step === 'function' && Array.isArray(properties);
}

/** How far the search is, in one line. */
function progressText({ states, depth, open, bytes }: SearchProgress, seconds: number): string {
  const rate = formatNumber(Math.round(states / seconds));
  return `${formatNumber(states)} states, ${rate} states/s, ${depth} steps deep, ${formatNumber(open)} queued, ${Math.round(bytes / 1e6)} MB`;
}

/** `3 nodes, 1 crash` */
function formatLimits(limits: ProtocolSearch['limits']): string {
  return Object.entries(limits)
    .filter(([, count]) => count > 0)
    .map(([limit, count]) => {
      const many = limit === 'deposed' ? 'deposed leaders' : limit.replace('-', ' ');
      return counted(count, many.replace(/(?<=sh)es$|s$/, ''), many);
    })
    .join(', ');
}

/** The result as docs/test-your-actors.md describes it. */
function toJson(result: CheckResult, { prelude = [] }: Model) {
  const { verdict, states, depth, complete, property, violation, cycle, unexercised } = result;
  const trace = (violation?.trace ?? []).map(({ actor, event }) => ({ actor, event }));
  const repeats = cycle === null ? {} : { cycle: cycle.map(({ actor, event }) => ({ actor, event })) };
  return {
    verdict,
    states,
    depth,
    complete,
    ...(result.unvaried && { unvaried: result.unvaried }),
    property,
    trace,
    ...repeats,
    ...(violation !== null && prelude.length > 0 && { prelude }),
    ...(verdict === 'holds' && unexercised.length > 0 && { unexercised }),
  };
}
