import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, relative, resolve, sep } from 'node:path';
import { Option } from 'commander';
import { monotonicMs } from '../host/clock.ts';
import { isPath } from '../host/load-module.ts';
import { type CheckResult, check } from '../testing/model-check/check.ts';
import { formatTrace, inParts, testOf } from '../testing/model-check/counterexample.ts';
import { jsonText, type Model } from '../testing/model-check/model.ts';
import { PROTOCOLS, type Protocol } from '../testing/model-check/protocols/index.ts';
import type { Progress as SearchProgress } from '../testing/model-check/result.ts';
import { modelOf } from '../testing/model-check/scenario.ts';
import { type Recipe, threadsFor } from '../testing/model-check/threads.ts';
import { guessNote, loadUnderTest, scenarioIn } from '../testing/scenario/load.ts';
import { requestsOf } from '../testing/scenario/world.ts';
import { formatNumber } from '../util/format.ts';
import { inWords, numberOption, UsageError, writing } from '../util/usage.ts';
import { command, helpList, integer, parse } from './command.ts';
import { Progress, warnAs } from './terminal.ts';

const warn = warnAs('check');

const LIMITS = [...new Set(PROTOCOLS.flatMap(({ limits }) => Object.keys(limits)))];

const CHECK = command(
  'check',
  `Explores every order of events, messages, timers and results in a few durable actors, or in one of Actorum's protocols. If a property can be violated, it prints the shortest counterexample.

The file is a module for "actorum serve --actors" that exports a scenario (docs/test-your-actors.md). The protocols are listed below, with options that bound the search.`,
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
  npx actorum check raft --timeouts 2 --writes 1

Exit status: 0 all properties hold, 1 a property is violated, 2 incomplete search or invalid usage.`,
);

/** More threads would mostly repeat each other's work. */
const MAX_JOBS = 8;
/** Without another limit. They take about 1.5 GB. */
const MAX_STATES = 50_000_000;

/** A system to check, with the code that makes its model in a test. */
type Subject = {
  readonly name: string;
  readonly model: Model;
  readonly recipe: Recipe;
  /** The code for a test in this file. */
  readonly code: (test: string) => Parameters<typeof testOf>[1];
  /** What may happen in a run. */
  readonly bounds: string;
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
    ? await scenariosIn(name, [...bounds.keys()])
    : listSearches(name, known, bounds);
  const { seconds = Number.POSITIVE_INFINITY, maxStates = MAX_STATES } = given;
  const results: CheckResult[] = [];
  for (const subject of subjects) {
    const began = monotonicMs();
    const passed = () => (monotonicMs() - began) / 1000;
    const jobs = given.jobs ?? Math.min(availableParallelism(), MAX_JOBS);
    const threads = threadsFor(subject.recipe, jobs, maxStates);
    const progress = new Progress();
    let result: CheckResult;
    try {
      result = check(subject.model, {
        barrier: threads.barrier,
        maxStates,
        onProgress: (soFar) => {
          if (!given.json) progress.show(() => `${subject.name}: ${progressText(soFar, passed())}`);
          return passed() >= seconds;
        },
      });
    } finally {
      // Otherwise, they would wait for this one after an error.
      threads.end();
    }
    progress.end();
    const [model, shown] = inParts(subject.model, result);
    if (!given.json)
      process.stdout.write(
        `${results.length > 0 ? '\n' : ''}${tell({ ...subject, model }, shown, passed())}`,
      );
    results.push(shown);
    if (result.verdict !== 'violated') continue;
    const { test } = given;
    if (test !== undefined) {
      writing('--test', test, () => writeFileSync(test, testOf(result, subject.code(test))));
      if (!given.json) process.stdout.write(`Wrote a test. Run it with: npx vitest run ${test}\n`);
    } else if (!given.json && shown.violation?.trace.length) {
      process.stdout.write('--test FILE saves these steps as a test.\n');
    }
    break;
  }
  const total = combine(results);
  if (given.json) process.stdout.write(`${jsonText(toJson(total))}\n`);
  return { holds: 0, violated: 1, unknown: 2 }[total.verdict];
}

/** Several searches as one: the worst verdict, with the states of all. */
function combine(results: readonly CheckResult[]): CheckResult {
  const withVerdict = (wanted: CheckResult['verdict']) => results.find(({ verdict }) => verdict === wanted);
  const worst = withVerdict('violated') ?? withVerdict('unknown') ?? (results[0] as CheckResult);
  return {
    ...worst,
    states: results.reduce((sum, { states }) => sum + states, 0),
    depth: Math.max(...results.map(({ depth }) => depth)),
  };
}

function listSearches(
  name: string,
  known: readonly string[],
  given: ReadonlyMap<string, string>,
): readonly Subject[] {
  const protocol = PROTOCOLS.find((one) => one.name === name);
  if (protocol === undefined) {
    throw new UsageError(
      `there is no protocol "${name}"`,
      `it takes ${inWords(known)}, or a file such as ./${name}.ts`,
    );
  }
  const wrong = [...given.keys()].find((limit) => !Object.hasOwn(protocol.limits, limit));
  if (wrong !== undefined) {
    const possible = Object.keys(protocol.limits).map((limit) => `--${limit}`);
    throw new UsageError(`${name} has no --${wrong}`, `it takes ${inWords(possible)}`);
  }
  const limits = Object.fromEntries(
    Object.entries(protocol.limits).map(([limit, { least = 0, usual, most = Number.MAX_SAFE_INTEGER }]) => [
      limit,
      numberOption(`--${limit}`, given.get(limit) ?? String(usual), { min: least, max: most, whole: true }),
    ]),
  );
  const changes = given.size === 0 ? [{}, ...protocol.furtherSearches] : [{}];
  return changes.map((change) => describeSearch(protocol, { ...limits, ...change }));
}

function describeSearch({ name, modelOf }: Protocol, limits: { readonly [name: string]: number }): Subject {
  return {
    name,
    model: modelOf(limits),
    recipe: { protocol: name, limits },
    bounds: Object.entries(limits)
      .filter(([, count]) => count > 0)
      .map(([limit, count]) =>
        amount(count, limit === 'deposed' ? 'deposed leaders' : limit.replace('-', ' ')),
      )
      .join(', '),
    code: () => ({
      imports: ['PROTOCOLS'],
      from: null,
      model: `PROTOCOLS.find(({ name }) => name === '${name}')!.modelOf(${JSON.stringify(limits)})`,
    }),
  };
}

async function scenariosIn(path: string, given: readonly string[]): Promise<readonly Subject[]> {
  if (given[0] !== undefined) {
    throw new UsageError(
      `--${given[0]} applies only to the built-in protocols`,
      `leave it out; ${path} sets its own limits`,
    );
  }
  const loaded = await loadUnderTest(path);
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
    return [{ name: path, model, recipe: { guessed: resolve(path) }, bounds: model.bounds ?? '', code }];
  }
  return exported.map(([name, model]) => ({
    name: name === 'default' ? path : name,
    model: model as Model,
    recipe: { module: resolve(path), name },
    bounds: (model as Model).bounds ?? '',
    code: (test) => ({
      imports: [],
      from: `import ${name === 'default' ? 'example' : `{ ${name} }`} from '${pathFrom(test, path)}';`,
      model: name === 'default' ? 'example' : name,
    }),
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

/** `1 step`, `2 steps`. @param things their name in the plural */
const amount = (number: number, things: string) =>
  `${formatNumber(number)} ${number === 1 ? things.replace(/(?<=sh)es$|s$/, '') : things}`;

/** The result for people. */
function tell({ name, model, bounds }: Subject, result: CheckResult, seconds: number): string {
  const { verdict, property, states, depth, open, violation, cycle } = result;
  const size = `${amount(states, 'states')}, up to ${amount(depth, 'steps')} from the start (${seconds.toFixed(1)} s)`;
  if (verdict === 'holds') {
    const builtIn = (model.builtIn ?? []).map((claim) => ({ kind: 'always', name: claim }));
    const claims = [...model.properties, ...builtIn].map(
      ({ kind, name: claim }) => `  ${kind.padEnd(12)}${claim}`,
    );
    return `${name}: ${model.properties.length === 0 && model.builtIn ? 'no failure, but also no properties' : 'all properties hold'}
${claims.join('\n')}

Explored all reachable states: ${size}
Limits: ${bounds}. A run beyond these limits may still violate a property.
`;
  }
  if (verdict === 'unknown') {
    const covered =
      open > 0
        ? `Every run of up to ${amount(Math.max(0, depth - 1), 'steps')} is covered.`
        : 'The properties "always" and "sometimes" hold; the search for runs that break "eventually" was not completed.';
    return `${name}: no violation so far, but the search was cut off: ${size}
${covered} See "If the check does not finish" in docs/test-your-actors.md.
`;
  }
  if (violation === null) {
    return `${name}: never happens: ${property}
No reachable state satisfies it: ${size}
Is the scenario missing an event?
`;
  }
  const isProperty = model.properties.some((one) => one.name === property);
  const what = cycle !== null ? 'may never happen' : isProperty ? 'does not hold' : 'an actor fails';
  const trace = formatTrace(model, result);
  return `${name}: ${what}: ${String(property).replace(/\s+/g, ' ')}

${trace === '' ? 'This happens in the initial state.' : trace}

Searched ${amount(states, 'states')} (${seconds.toFixed(1)} s).
`;
}

/** The result as docs/test-your-actors.md describes it. */
function toJson({ verdict, states, depth, complete, property, violation, cycle }: CheckResult): object {
  const trace = (violation?.trace ?? []).map(({ actor, event }) => ({ actor, event }));
  const repeats = cycle === null ? {} : { cycle: cycle.map(({ actor, event }) => ({ actor, event })) };
  return { verdict, states, depth, complete, property, trace, ...repeats };
}
