// npm run bench -- mutants: how many mechanical mutants of correct protocols each tool notices. bench/mutants/README.md has the method.
import { hash } from 'node:crypto';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Worker } from 'node:worker_threads';
import { mean } from 'd3-array';
import { numberOption, oneOf, UsageError } from '../src/core/util/usage.ts';
import { cpuUs } from './child.ts';
import { endedChildrenCpuMs } from './cpu.ts';
import labels from './mutants/labels.json' with { type: 'json' };
import { listMutants, type Mutant } from './mutants/mutate.ts';
import type { Result, Task, Tool } from './mutants/worker.ts';
import { markdown, parseOptions, runScript } from './script.ts';

const FILES = 'lww,version-vectors,read-your-writes,two-phase-commit,raft,g-counter,broadcast';
const TOOLS: readonly Tool[] = ['sim', 'sim20', 'check', 'model'];

const HELP = `Usage: npm run bench -- mutants [options]

Changes one operator, statement, action or durable field in a correct protocol, and gives the result to each tool.
It prints each verdict to stderr. It is an error if a tool fails an unchanged protocol.

  --tools A,B           of ${TOOLS.join(', ')} (default: all)
  --files A,B           of examples/protocols (default ${FILES})
  --only A:N,B:N        only these mutants, such as lww:12,raft:7
  --per-file N          the size of the sample; a larger one extends a smaller one (default 25)
  --seed N              selects the sample (default 1)
  --limit SECONDS       the CPU time for one tool and one mutant (default 20)
  --checkout FOLDER     the built checkout whose tools and examples run (default: this one)
  --save FOLDER         writes the mutants there, and runs no tool
  --json                JSON instead of the table
  -h, --help            this text
`;

type Options = Exclude<ReturnType<typeof readOptions>, 'help'>;
type Row = {
  readonly tool: Tool;
  readonly file: string;
  /** The mutants that count for this tool. */
  readonly bugs: number;
  readonly missed: readonly string[];
  /** The mutants for which the tool has ended without a verdict. They are neither noticed nor missed. */
  readonly unjudged: readonly string[];
  readonly cpuSeconds: number;
};

function readOptions(argv: readonly string[]) {
  const given = parseOptions('mutants', argv, {
    tools: { type: 'string', default: TOOLS.join() },
    files: { type: 'string', default: FILES },
    only: { type: 'string' },
    'per-file': { type: 'string', default: '25' },
    seed: { type: 'string', default: '1' },
    limit: { type: 'string', default: '20' },
    checkout: { type: 'string', default: join(import.meta.dirname, '..') },
    save: { type: 'string' },
  });
  if (given.help) return 'help';
  const only = given.only?.split(',');
  return {
    tools: given.tools.split(',').map((tool) => oneOf('--tools', tool, TOOLS)),
    files: only ? [...new Set(only.map((name) => name.split(':')[0]!))] : given.files.split(','),
    only,
    perFile: numberOption('--per-file', given['per-file'], { min: 1, max: 10_000, whole: true }),
    seed: numberOption('--seed', given.seed, { min: 0, max: 10_000, whole: true }),
    limitSeconds: numberOption('--limit', given.limit, { min: 1, max: 3600 }),
    checkout: resolve(given.checkout),
    save: given.save,
    repetitions: 1,
    json: given.json,
  };
}

function drawSample(file: string, mutants: readonly Mutant[], { only, perFile, seed }: Options): Mutant[] {
  const rankOf = ({ id }: Mutant) => hash('sha256', `${seed}\n${file}\n${id}`, 'buffer').readUInt32BE();
  if (only === undefined) return mutants.toSorted((a, b) => rankOf(a) - rankOf(b)).slice(0, perFile);
  const named = only.filter((name) => name.startsWith(`${file}:`));
  return named.map((name) => {
    const mutant = mutants.find(({ id }) => name === `${file}:${id}`);
    if (mutant !== undefined) return mutant;
    throw new UsageError(`--only names "${name}"`, `${file} has the mutants 0 to ${mutants.length - 1}`);
  });
}

/** `testModel` compares with the original, so it must also notice the bugs that no property can express. */
function countsFor(tool: Tool, file: string, { source, change }: Mutant): boolean {
  const { label } =
    labels.find((one) => one.file === file && one.source === source && change.startsWith(one.change)) ?? {};
  return label !== 'harmless' && (label !== 'inexpressible' || tool === 'model');
}

const readCpuSeconds = () => cpuUs() / 1e6 + endedChildrenCpuMs() / 1000;

/** Runs one task at a time in a warm thread, and replaces that thread if a mutant hangs or ends it. */
class Judge implements AsyncDisposable {
  readonly #dir: string;
  #worker: Worker | null = null;

  constructor(dir: string) {
    this.#dir = dir;
  }

  async ask(task: Task): Promise<Result & { readonly cpuSeconds: number }> {
    const script = join(import.meta.dirname, 'mutants/worker.ts');
    const resourceLimits = { maxOldGenerationSizeMb: 2048, stackSizeMb: 1 };
    const settings = { workerData: this.#dir, execArgv: [], stdout: true, stderr: true, resourceLimits };
    this.#worker ??= new Worker(script, settings);
    const began = readCpuSeconds();
    const { promise, resolve } = Promise.withResolvers<Result & { isBroken?: true }>();
    const isOverdue = () => readCpuSeconds() - began > task.limitSeconds;
    const watch = setInterval(() => isOverdue() && resolve({ verdict: 'timeout', isBroken: true }), 500);
    const onError = ({ message }: Error) => resolve({ verdict: 'fail', why: message, isBroken: true });
    this.#worker.once('error', onError).once('message', resolve).postMessage(task);
    const result = await promise;
    clearInterval(watch);
    if (result.isBroken) await this[Symbol.asyncDispose]();
    this.#worker?.off('error', onError);
    return { ...result, cpuSeconds: readCpuSeconds() - began };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#worker?.terminate();
    this.#worker = null;
  }
}

/** Writes a mutant with the properties and requests of its original, which may use a changed helper. @returns its file */
function writeMutant(dir: string, file: string, { id, code }: Mutant): string {
  writeFileSync(join(dir, `${file}-${id}-changed.mjs`), code);
  writeFileSync(
    join(dir, `${file}-${id}.mjs`),
    `import original from './${file}.mjs';
import changed from './${file}-${id}-changed.mjs';
export default { ...changed, properties: original.properties, requests: original.requests };\n`,
  );
  return `${file}-${id}.mjs`;
}

async function measureFile(file: string, options: Options, dir: string, judge: Judge): Promise<Row[]> {
  const { checkout, tools, limitSeconds, save } = options;
  const { code, mutants } = listMutants(
    readFileSync(join(checkout, `examples/protocols/${file}.ts`), 'utf8'),
  );
  const original = `${file}.mjs`;
  writeFileSync(join(save ?? dir, original), code);
  const sample = drawSample(file, mutants, options).map((mutant) => ({
    ...mutant,
    name: `${file}:${mutant.id}`,
    module: writeMutant(save ?? dir, file, mutant),
  }));
  const rows: Row[] = [];
  for (const tool of save ? [] : tools) {
    const usual = await judge.ask({ tool, original, mutant: original, limitSeconds });
    if (usual.verdict === 'fail') throw new Error(`${tool} fails the unchanged ${file}: ${usual.why}`);
    if (usual.verdict === 'none')
      throw new Error(`${tool} has no verdict on the unchanged ${file}: ${usual.why}`);
    const bugs = sample.filter((mutant) => options.only || countsFor(tool, file, mutant));
    const [missed, unjudged, times]: [string[], string[], number[]] = [[], [], []];
    for (const { name, module, line, kind, change } of bugs) {
      const { verdict, why, cpuSeconds } = await judge.ask({ tool, original, mutant: module, limitSeconds });
      // The budget of `check` leaves Raft unknown, so only another verdict than the original's counts.
      const isMissed = verdict === 'pass' || verdict === usual.verdict;
      if (isMissed) missed.push(name);
      if (verdict === 'none') unjudged.push(name);
      times.push(cpuSeconds);
      const detail = isMissed ? `MISSED line ${line}, ${kind}: ${change.slice(0, 160)}` : (why ?? '');
      process.stderr.write(`${tool} ${name}: ${verdict} in ${cpuSeconds.toFixed(1)} s; ${detail}\n`);
    }
    rows.push({ tool, file, bugs: bugs.length, missed, unjudged, cpuSeconds: mean(times) ?? 0 });
  }
  return rows;
}

async function repeat(options: Options, dir: string): Promise<Row[]> {
  const modules = join(dir, 'node_modules');
  mkdirSync(modules);
  symlinkSync(options.checkout, join(modules, 'actorum'));
  symlinkSync(join(options.checkout, 'node_modules/xstate'), join(modules, 'xstate'));
  delete process.env.BUG;
  await using judge = new Judge(dir);
  const rows: Row[] = [];
  for (const file of options.files) rows.push(...(await measureFile(file, options, dir, judge)));
  return [...Map.groupBy(rows, ({ tool }) => tool)].flatMap(([tool, own]) => {
    const bugs = own.reduce((sum, row) => sum + row.bugs, 0);
    const cpuSeconds = own.reduce((sum, row) => sum + row.cpuSeconds * row.bugs, 0) / bugs;
    const missed = own.flatMap((row) => row.missed);
    const unjudged = own.flatMap((row) => row.unjudged);
    return [...own, { tool, file: 'all', bugs, missed, unjudged, cpuSeconds }];
  });
}

runScript({
  name: 'mutants',
  help: HELP,
  readOptions,
  repeat,
  tableOf: (rows: readonly Row[]) =>
    markdown(rows, [
      ['tool', ({ tool }) => tool],
      ['protocol', ({ file }) => file],
      ['noticed', ({ bugs, missed, unjudged }) => bugs - missed.length - unjudged.length],
      ['of', ({ bugs }) => bugs],
      ['CPU seconds each', ({ cpuSeconds }) => cpuSeconds],
      ['missed', ({ file, missed }) => (file === 'all' ? '' : missed.join(' '))],
      ['no verdict', ({ file, unjudged }) => (file === 'all' ? '' : unjudged.join(' '))],
    ]),
  subject: ({ only, perFile }) => (only ? 'the given mutants' : `${perFile} mutants of each protocol`),
});
