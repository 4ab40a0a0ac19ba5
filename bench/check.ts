// npm run bench -- check: `actorum check` on a running chart, beside Spin on a model of the same protocol.
// It needs Spin, gcc and GNU time. Spin's compilation is not counted.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { range } from 'd3-array';
import { markdown, progress } from './script.ts';

/** Paxos reaches the same combinations of nodes with and without duplicates, so Spin has one model for both. */
const MODELS = [
  { title: 'Paxos, 5 nodes, 2 proposers', file: 'synod', nodes: 5, proposers: 2 },
  { title: 'the same without duplicates', file: 'synod', nodes: 5, proposers: 2, isOnce: true },
  { title: 'Paxos, 3 nodes, 3 proposers', file: 'synod', nodes: 3, proposers: 3 },
  { title: 'two-phase commit, 9 nodes', file: 'commit', nodes: 9, proposers: 0 },
];
type Model = (typeof MODELS)[number];

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url));
const cwd = mkdtempSync(join(tmpdir(), 'actorum-bench-'));
process.on('exit', () => rmSync(cwd, { recursive: true }));

/** Repeats a line for each value of the variables in EACH(…), and a term in ANY(…) for each participant. */
function expandMacros(source: string, { nodes, proposers }: Model): string {
  const values: Record<string, number[]> = { r: range(1, nodes), p: range(proposers), a: range(nodes) };
  const repeat = (lines: string[], name: string) =>
    lines.flatMap((line) =>
      (values[name] ?? []).map((value) => line.replace(new RegExp(`\\b${name}\\b`, 'g'), `${value}`)),
    );
  return source
    .replace(/ANY\((.*?)\)/g, (_, term: string) => repeat([term.replace('$', 'r')], 'r').join(' '))
    .replace(/EACH\((.*?)\) (.*)/g, (_, names: string, line: string) =>
      names.split(',').reduce(repeat, [line]).join('\n'),
    );
}

/** @param success matches the output of a complete search without a violation, and captures its number of states */
function measure(model: Model, checker: string, command: readonly string[], success: RegExp) {
  progress(`${model.title}: ${checker}`);
  const env = { ...process.env, PROPOSERS: `${model.proposers}`, AT_MOST_ONCE: model.isOnce ? '1' : '' };
  const output = execFileSync('time', ['-o', 'usage', '-f', '%U %S %M', ...command], {
    cwd,
    env,
    encoding: 'utf8',
  });
  const states = success.exec(output)?.[1];
  if (states === undefined) throw new Error(`${checker} has not verified the model:\n${output}`);
  const [user = 0, system = 0, kilobytes = 0] = readFileSync(join(cwd, 'usage'), 'utf8')
    .split(' ')
    .map(Number);
  return {
    ...model,
    checker,
    states: Number(states),
    cpuSeconds: user + system,
    megabytes: Math.round(kilobytes / 1024),
  };
}

const rows = MODELS.flatMap((model) => {
  const { file, nodes, proposers } = model;
  writeFileSync(
    join(cwd, 'model.pml'),
    expandMacros(readFileSync(pathOf(`check/${file}.pml`), 'utf8'), model),
  );
  execFileSync('spin', [`-DN=${nodes}`, `-DP=${proposers}`, '-a', 'model.pml'], { cwd });
  execFileSync('gcc', ['-O2', '-w', '-DSAFETY', '-DNOREDUCE', '-DMEMLIM=8000', '-o', 'pan', 'pan.c'], {
    cwd,
  });
  const check = [
    pathOf('../dist/actorum.js'),
    'check',
    pathOf(`check/${file}.mjs`),
    '--nodes',
    `${nodes}`,
    // Rounds count each node's timeouts, so they can have more states than Spin. The time is that of all rounds.
    ...['--crashes', '0', '--seconds', '3600'],
    '--json',
  ];
  return [
    measure(model, 'Actorum', [process.execPath, ...check], /"verdict":"holds".*?"states":(\d+)/),
    measure(
      model,
      'Spin',
      ['./pan', '-n', nodes === 5 ? '-w24' : '-w22'],
      /^(?!.*(?:not completed|too small)).*errors: 0\s+(\S+) states, stored/s,
    ),
  ];
});
const table = markdown(rows, [
  ['model', ({ title }) => title],
  ['checker', ({ checker }) => checker],
  ['states', ({ states }) => states],
  ['CPU s', ({ cpuSeconds }) => cpuSeconds],
  ['peak MB', ({ megabytes }) => megabytes],
]);
process.stdout.write(`${table}\n`);
