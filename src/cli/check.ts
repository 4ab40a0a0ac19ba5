import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, relative, resolve, sep } from 'node:path';
import { Option } from 'commander';
import { monotonicMs } from '../host/clock.ts';
import { isPath } from '../host/load-module.ts';
import { isProtocol } from '../maelstrom/protocol/load.ts';
import { type CheckResult, check } from '../testing/model-check/check.ts';
import { inParts, testOf } from '../testing/model-check/counterexample.ts';
import { jsonText, type Model } from '../testing/model-check/model.ts';
import type { UserProtocol } from '../testing/model-check/protocol.ts';
import { PROTOCOLS, type ProtocolSearch } from '../testing/model-check/protocols/index.ts';
import { combine, type FinishedSearch, findDecisive, formatReport } from '../testing/model-check/report.ts';
import type { Progress as SearchProgress } from '../testing/model-check/result.ts';
import { modelOf } from '../testing/model-check/scenario.ts';
import { type Recipe, threadsFor } from '../testing/model-check/threads.ts';
import { guessNote, loadUnderTest, scenarioIn } from '../testing/scenario/load.ts';
import { requestsOf } from '../testing/scenario/world.ts';
import { counted, formatNumber } from '../util/format.ts';
import { inWords, numberOption, UsageError, writing } from '../util/usage.ts';
import { command, helpList, integer, parse } from './command.ts';
import { Progress, warnAs } from './terminal.ts';

const warn = warnAs('check');

const LIMITS = [...new Set(PROTOCOLS.flatMap(({ limits }) => Object.keys(limits)))];

/** The bounds of a user's protocol. */
const OWN_LIMITS = new Map([
  ['nodes', { min: 1, max: 9, help: 'number of nodes (default: 3)' }],
  ['crashes', { min: 0, max: 9, help: 'crashes that keep only the durable fields (default: 0)' }],
  ['timeouts', { min: 0, max: 99, help: 'timers that fire at each node (default: no limit)' }],
]);

const CHECK = command(
  'check',
  `Explores every order of events, messages, timers and results in a few durable actors, in your own protocol, or in one of Actorum's. If a property can be violated, it prints the shortest counterexample.

The file exports a scenario (docs/test-your-actors.md) or a protocol (docs/write-a-protocol.md). Actorum's protocols are listed below, with options that bound the search. Without these options, raft and ownership run several searches, each from a situation in which a rule matters. A property that no search could have violated is reported as "not exercised".`,
)
  .usage('<file | protocol> [options]')
  .argument('[subject...]')
  .option('--actors <file>', 'alternative way to pass the file')
  .option('--max-states <n>', 'stop after exploring this many states', integer(0, Number.MAX_SAFE_INTEGER))
  .option('--seconds <n>', 'stop after this many seconds', integer(0, Number.MAX_SAFE_INTEGER))
  .option('--jobs <n>', 'number of search threads (default: one per core)', integer(1, 1024))
  .option('--test <file>', 'write the counterexample as a Vitest test')
  .option('--json', 'print the result as JSON only');
for (const limit of LIMITS) CHECK.addOption(new Option(`--${limit} <n>`).hideHelp());
CHECK.addHelpText(
  'after',
  helpList(
    'A file with your own protocol:',
    [...OWN_LIMITS].map(([limit, { help }]) => [`--${limit} <n>`, help]),
  ),
);
for (const { name, purpose, limits } of PROTOCOLS) {
  const entries = Object.entries(limits).map(
    ([limit, { help, usual }]) => [`--${limit} <n>`, `${help} (default: ${usual})`] as const,
  );
  CHECK.addHelpText('after', helpList(`${name}: ${purpose}`, entries));
}
CHECK.addHelpText(
  'after',
  `
Examples:
  npx actorum check examples/order/order.ts
  npx actorum check examples/protocols/paxos.ts --crashes 1
  npx actorum check raft --timeouts 2 --writes 1

Exit status: 0 no property is violated, 1 a property is violated, 2 incomplete search or invalid usage.`,
);

/** More threads would mostly repeat each other's work. */
const MAX_JOBS = 8;
/** Without another limit. They take about 1.5 GB. */
const MAX_STATES = 50_000_000;

/** More than any search of a protocol needs. A faulty chart may have endless states, and a later search may find why. */
const MAX_STATES_OF_PART = 2_000_000;

/** One search, with the code that makes its model in a test. */
type Search = Omit<FinishedSearch, 'result'> & {
  readonly recipe: Recipe | null;
  /** The code for a test in this file. */
  readonly code: (test: string) => Parameters<typeof testOf>[1];
};

/** A protocol or a scenario. Its searches have one result. */
type Subject = { readonly name: string; readonly searches: readonly Search[] };

type RunOptions = {
  readonly seconds?: number;
  readonly maxStates?: number;
  readonly jobs?: number;
  readonly json?: true;
};

/**
 * Checks a protocol or the scenarios of a module.
 * @returns the exit code
 */
export async function checkCommand(args: readonly string[]): Promise<number> {
  const given = parse(CHECK, args);
  if (given === null) return 0;
  const [names] = given.operands;
  const [name, ...others] = given.actors === undefined ? names : [given.actors, ...names];
  const known = PROTOCOLS.map((protocol) => protocol.name);
  if (name === undefined || others.length > 0) {
    throw new UsageError(
      `check takes one name or file, not ${names.length}`,
      `the names are ${inWords(known, 'and')}`,
    );
  }
  const bounds = new Map(
    CHECK.options
      .filter((option) => LIMITS.includes(option.name()) && option.attributeName() in given)
      .map((option) => [option.name(), String(Reflect.get(given, option.attributeName()))]),
  );
  const subjects = isPath(name)
    ? await subjectsIn(name, bounds)
    : [{ name, searches: listSearches(name, known, bounds) }];
  const print = (text: string) => given.json || process.stdout.write(text);
  const all: FinishedSearch[] = [];
  for (const subject of subjects) {
    const began = monotonicMs();
    const finished = runSearches(subject, given);
    if (all.length > 0) print('\n');
    print(formatReport(subject.name, finished, (monotonicMs() - began) / 1000));
    all.push(...finished);
    const { result, code } = findDecisive(finished);
    if (result.verdict !== 'violated') continue;
    const { test } = given;
    if (test !== undefined) {
      writing('--test', test, () => writeFileSync(test, testOf(result, code(test))));
      print(`Wrote a test. Run it with: npx vitest run ${test}\n`);
    } else if (result.violation?.trace.length) print('--test FILE saves these steps as a test.\n');
    break;
  }
  const [model, total] = inParts(findDecisive(all).model, combine(all));
  if (given.json) process.stdout.write(`${jsonText(toJson(total, model))}\n`);
  return { holds: 0, violated: 1, unknown: 2 }[total.verdict];
}

/** Runs the searches until one finds a counterexample. They share the limits on time and states. */
function runSearches({ name, searches }: Subject, options: RunOptions): readonly (Search & FinishedSearch)[] {
  const { seconds = Number.POSITIVE_INFINITY, jobs = Math.min(availableParallelism(), MAX_JOBS) } = options;
  const deadlineMs = monotonicMs() + seconds * 1000;
  const isDivided = searches.length > 1;
  const finished: (Search & FinishedSearch)[] = [];
  const progress = new Progress();
  let statesLeft = options.maxStates ?? MAX_STATES;
  for (const search of searches) {
    const began = monotonicMs();
    if (began >= deadlineMs && finished.length > 0) statesLeft = 0;
    const maxStates =
      isDivided && options.maxStates === undefined ? Math.min(statesLeft, MAX_STATES_OF_PART) : statesLeft;
    const label = isDivided ? `${name}, search ${finished.length + 1} of ${searches.length}` : name;
    const threads = threadsFor(search.recipe, jobs, maxStates);
    try {
      const result = check(search.model, {
        barrier: threads.barrier,
        maxStates,
        onProgress: (soFar) => {
          if (!options.json)
            progress.show(() => `${label}: ${progressText(soFar, (monotonicMs() - began) / 1000)}`);
          return monotonicMs() >= deadlineMs;
        },
      });
      finished.push({ ...search, result });
      statesLeft = Math.max(0, statesLeft - result.states);
      if (result.violation !== null) break;
    } finally {
      // Otherwise, they would wait for this one after an error.
      threads.end();
    }
  }
  progress.end();
  return finished;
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
        recipe: { protocol: name, limits },
        bounds: formatLimits(limits),
        code,
      },
    ];
  }
  return protocol.searches.map((search, index) => ({
    title: search.name,
    model: search.createModel(),
    recipe: { protocol: name, search: index },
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

function createProtocolSearch(
  path: string,
  protocol: UserProtocol,
  given: ReadonlyMap<string, string>,
): Search {
  refuseOtherLimits(path, given, [...OWN_LIMITS.keys()]);
  const bounds: { [limit: string]: number } = {};
  for (const [limit, range] of OWN_LIMITS) {
    const text = given.get(limit);
    if (text !== undefined) bounds[limit] = numberOption(`--${limit}`, text, { ...range, whole: true });
  }
  const model = protocol.model(bounds);
  return {
    model,
    recipe: null,
    bounds: model.bounds ?? '',
    code: (test) => ({
      imports: [],
      from: `import protocol from '${pathFrom(test, path)}';`,
      model: `protocol.model(${JSON.stringify(bounds)})`,
    }),
  };
}

async function subjectsIn(path: string, bounds: ReadonlyMap<string, string>): Promise<readonly Subject[]> {
  const loaded = await loadUnderTest(path);
  if (isProtocol<UserProtocol>(loaded.default))
    return [{ name: path, searches: [createProtocolSearch(path, loaded.default, bounds)] }];
  const [limit] = bounds.keys();
  if (limit !== undefined) {
    throw new UsageError(`--${limit} applies only to protocols`, `leave it out; ${path} sets its own limits`);
  }
  const exported = Object.entries(loaded).filter(([, value]) => isModel(value));
  if (exported.length === 0) {
    const guessed = scenarioIn(loaded, path);
    requestsOf(guessed);
    const model = modelOf(guessed) as Model;
    warn(guessNote(path, guessed));
    const code = () => {
      throw new UsageError(
        `--test needs a scenario, and ${path} exports none`,
        'see docs/test-your-actors.md',
      );
    };
    return [
      {
        name: path,
        searches: [{ model, recipe: { guessed: resolve(path) }, bounds: model.bounds ?? '', code }],
      },
    ];
  }
  return exported.map(([name, model]) => ({
    name: name === 'default' ? path : name,
    searches: [
      {
        model: model as Model,
        recipe: { module: resolve(path), name },
        bounds: (model as Model).bounds ?? '',
        code: (test) => ({
          imports: [],
          from: `import ${name === 'default' ? 'example' : `{ ${name} }`} from '${pathFrom(test, path)}';`,
          model: name === 'default' ? 'example' : name,
        }),
      },
    ],
  }));
}

/** The path by which a file imports another one. */
function pathFrom(file: string, imported: string): string {
  const path = relative(dirname(file), imported).split(sep).join('/');
  return path.startsWith('.') ? path : `./${path}`;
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
function toJson(result: CheckResult, { prelude = [], listGaps }: Model): object {
  const { verdict, states, depth, complete, property, violation, cycle } = result;
  const unexercised = [...result.unexercised, ...(listGaps?.() ?? [])];
  const trace = (violation?.trace ?? []).map(({ actor, event }) => ({ actor, event }));
  const repeats = cycle === null ? {} : { cycle: cycle.map(({ actor, event }) => ({ actor, event })) };
  return {
    verdict,
    states,
    depth,
    complete,
    property,
    trace,
    ...repeats,
    ...(violation !== null && prelude.length > 0 && { prelude }),
    ...(verdict === 'holds' && unexercised.length > 0 && { unexercised }),
  };
}
