// npm run bench -- NAME [options]: runs one benchmark. docs/performance.md has their results.

const BENCHMARKS = new Map([
  ['node', 'Maelstrom nodes, by operation and concurrency'],
  ['start', 'the start of 25 Maelstrom nodes, from TypeScript and from JavaScript'],
  ['challenges', 'the lessons, with the options and limits of Gossip Glomers'],
  ['large', 'Maelstrom nodes while clients write or read large values'],
  ['bugs', 'the runs and the CPU time until the simulator finds classic bugs'],
  ['check', 'the model checker beside Spin'],
  ['models', 'the planted bugs that testModel finds, beside pathsOf and xstate/graph'],
  ['mutants', 'the mutants of correct protocols that sim, check and testModel notice'],
  ['peers', 'the server beside etcd, DBOS and XState with a row per actor'],
  ['flood', 'a client with a token, while others flood each port of the leader'],
  ['overload', 'goodput and unknown outcomes beyond the capacity of the server'],
  ['actors', 'the memory, disk and start time of a server with many idle actors'],
  ['growth', 'the CPU time of each feature at two sizes'],
]);

const HELP = `Usage: npm run bench -- NAME [options]

${[...BENCHMARKS].map(([name, summary]) => `  ${name.padEnd(12)}${summary}`).join('\n')}
`;

// The benchmark reads the remaining arguments.
const [name = '--help'] = process.argv.splice(2, 1);
if (BENCHMARKS.has(name)) {
  await import(`./${name}.ts`);
} else if (name === '--help' || name === '-h') {
  process.stdout.write(HELP);
} else {
  process.stderr.write(`bench: there is no benchmark "${name}"\n\n${HELP}`);
  process.exitCode = 2;
}
