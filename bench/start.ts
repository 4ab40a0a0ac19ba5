// npm run bench -- start: what it costs to start Maelstrom nodes, all at once. It needs Linux.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { sum } from 'd3-array';
import { transformSync } from 'esbuild';
import { numberOption } from '../src/core/util/usage.ts';
import { familyCpuMsOf } from './cpu.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';

const HELP = `Usage: npm run bench -- start [options]

Starts nodes at once, as Maelstrom does, and waits until all have responded to init. Maelstrom allows 10 s for that.
The chart is the lesson on broadcast. A first run has empty caches. CPU time and memory are those of one node, with
its child processes. Memory is the proportional set size, so it depends on the number of nodes.

  --nodes <n>        (default: 25)
  --repetitions <n>  (default: 3)
  --node <path>      the Node.js that runs the nodes (default: this one)
  --package <dir>    a built clone of Actorum (default: this one)
  --json             print the results as JSON
`;

/** Each run uses the caches that the earlier ones have filled. */
const RUNS = [
  ['TypeScript, first run', ['chart.ts']],
  ['TypeScript', ['chart.ts']],
  ['TypeScript with `import()`', ['hooks.ts']],
  ['JavaScript', ['chart.mjs']],
  ["Actorum's Raft", []],
] as const;

type Options = Exclude<ReturnType<typeof readOptions>, 'help'>;
type Row = {
  readonly run: string;
  readonly seconds: number;
  readonly cpuMs: number;
  readonly megabytes: number;
};

function readOptions(argv: readonly string[]) {
  const given = parseOptions('start', argv, {
    nodes: { type: 'string', default: '25' },
    repetitions: { type: 'string', default: '3' },
    node: { type: 'string', default: process.execPath },
    package: { type: 'string', default: fileURLToPath(new URL('..', import.meta.url)) },
  });
  if (given.help) return 'help' as const;
  const count = { min: 1, max: 1000, whole: true };
  return {
    ...given,
    nodes: numberOption('--nodes', given.nodes, count),
    repetitions: numberOption('--repetitions', given.repetitions, count),
    package: resolve(given.package),
  };
}

function createProject(options: Options, dir: string): string {
  const project = mkdtempSync(join(dir, 'project-'));
  const source = readFileSync(join(options.package, 'examples/protocols/broadcast.ts'), 'utf8');
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(options.package, join(project, 'node_modules/actorum'));
  symlinkSync(join(options.package, 'node_modules/xstate'), join(project, 'node_modules/xstate'));
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }');
  writeFileSync(join(project, 'chart.ts'), source);
  // A module that may import more later needs Node's hooks.
  writeFileSync(
    join(project, 'hooks.ts'),
    "export { default } from './chart.ts';\nexport const later = (name: string) => import(name);",
  );
  writeFileSync(join(project, 'chart.mjs'), transformSync(source, { loader: 'ts' }).code);
  return project;
}

function readMegabytes(pid: number): number {
  const kilobytes = /^Pss:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))?.[1];
  return Number(kilobytes ?? 0) / 1024;
}

/** The memory of a process and its children. A child that has ended has none. */
function readFamilyMegabytes(pid: number): number {
  const children = readdirSync(`/proc/${pid}/task`).flatMap(
    (task) => readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g) ?? [],
  );
  return sum([pid, ...children.map(Number)], (one) => {
    try {
      return readMegabytes(one);
    } catch {
      return 0;
    }
  });
}

async function initialize(node: ChildProcess, id: string, ids: readonly string[]): Promise<void> {
  const body = { type: 'init', msg_id: 1, node_id: id, node_ids: ids };
  node.stdin!.write(`${JSON.stringify({ src: 'c0', dest: id, body })}\n`);
  const [first] = await Promise.race([once(node.stdout!, 'data'), once(node, 'exit')]);
  if (!String(first).includes('init_ok')) throw new Error(`${id} has not started`);
}

async function measure(options: Options, cwd: string, args: readonly string[]): Promise<Omit<Row, 'run'>> {
  // With NODE_EXTRA_CA_CERTS, Node.js parses certificates at each start.
  const env = { ...process.env, XDG_CACHE_HOME: cwd, TMPDIR: cwd, NODE_EXTRA_CA_CERTS: '' };
  const command = [join(options.package, 'dist/actorum.js'), 'node', ...args];
  const ids = Array.from({ length: options.nodes }, (_, index) => `n${index}`);
  const startMs = performance.now();
  const nodes = ids.map(() => spawn(options.node, command, { cwd, env, stdio: ['pipe', 'pipe', 'inherit'] }));
  const ended = nodes.map((node) => once(node, 'exit'));
  try {
    await Promise.all(nodes.map((node, index) => initialize(node, ids[index]!, ids)));
    const seconds = (performance.now() - startMs) / 1000;
    // Otherwise the nodes would go on working while they are measured.
    for (const node of nodes) node.kill('SIGSTOP');
    const mean = (read: (pid: number) => number) => sum(nodes, ({ pid }) => read(pid!)) / nodes.length;
    return { seconds, cpuMs: mean(familyCpuMsOf), megabytes: mean(readFamilyMegabytes) };
  } finally {
    for (const node of nodes) node.kill('SIGKILL');
    await Promise.all(ended);
  }
}

runScript<Options, Row>({
  name: 'start',
  help: HELP,
  readOptions,
  subject: ({ nodes, node }) => `${nodes} nodes, run by ${node}`,
  async repeat(options, dir) {
    const project = createProject(options, dir);
    const rows: Row[] = [];
    for (const [run, args] of RUNS) {
      progress(run);
      rows.push({ run, ...(await measure(options, project, args)) });
    }
    return rows;
  },
  tableOf: (rows) =>
    markdown(rows, [
      ['chart', ({ run }) => run],
      ['seconds', ({ seconds }) => seconds],
      ['CPU ms', ({ cpuMs }) => Math.round(cpuMs)],
      ['MB', ({ megabytes }) => Math.round(megabytes)],
    ]),
});
