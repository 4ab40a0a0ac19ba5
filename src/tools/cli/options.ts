import { Option } from 'commander';
import { WORKLOADS } from '../../../machines/workloads.ts';
import { CONSISTENCY_MODELS } from '../histories/index.ts';
import { TOPOLOGIES } from '../workloads/topologies.ts';
import {
  accelerateOption,
  choice,
  choices,
  integer,
  moduleCommand,
  number,
  RARE,
  seconds,
  seed,
} from './command.ts';
import { inspectOption, inspectUrlOption, traceOption } from './observers.ts';

/** The options that several commands share. Those of Maelstrom have its names and meanings. */

export const MAX_NODES = 99;

/** `n1,n2,n3` means the same as `3`. */
export const nodesOption = () =>
  new Option('--nodes <n>', 'number of nodes, named n1, n2, …').argParser((text) => {
    const names = text.split(',');
    return names.every((name, index) => name === `n${index + 1}`) ? String(names.length) : text;
  });

export const consistencyModelsOption = () =>
  new Option(
    '--consistency-models <list>',
    'for transactions, such as read-committed (default: strict-serializable)',
  ).argParser(choices('--consistency-models', CONSISTENCY_MODELS));

const joined = (text: string, earlier: string | undefined) => (earlier ? `${earlier},${text}` : text);

/** Begins the definition of `check`, `sim` or `test`. */
export const verdictCommand = (name: string, description: string) =>
  moduleCommand(name, description)
    .addOption(nodesOption())
    .addOption(consistencyModelsOption())
    .addOption(inspectOption())
    .option('--quiet', 'print the verdict only')
    .option('--json', 'print the result as JSON only')
    .option('--help-all', 'show the full help, with the less common options')
    .addOption(accelerateOption().helpGroup(RARE));

/** Begins the definition of `sim` or `test`. */
export const clusterCommand = (name: string, description: string) =>
  verdictCommand(name, description)
    .option('-w, --workload <name>', "the workload (default: the protocol's own)", choice(WORKLOADS))
    .option('--node-count <n>', 'number of nodes, named n0, n1, …', integer(1, MAX_NODES))
    .option('--concurrency <n>', 'number of clients; 2n means two per node')
    .option('--rate <n>', 'operations per second, over all clients')
    .option('--time-limit <s>', 'duration of the load and faults, in seconds', seconds)
    .option('--latency <ms>', 'mean latency between nodes', number(0, 60_000))
    .option('--nemesis <list>', 'none, all, or faults such as loss:0.05,kill@2 (twice a second)', joined)
    .option('--topology <name>', `for broadcast: ${TOPOLOGIES.join(', ')}`, choice(TOPOLOGIES))
    .option('--seed <n>', 'seed of the load, faults and latencies (default: random, printed)', seed)
    .option('--test-count <n>', 'run this many seeds, up to the first failure', integer(1, 1_000_000))
    .optionsGroup(RARE)
    .option('--latency-dist <kind>', 'constant, uniform (0 to twice the mean) or, in test, exponential')
    .option('--key-count <n>', 'number of keys in use at a time', integer(1, 100_000))
    .option('--mode <mode>', "for lww-kv: lww, vv or, in test, both (default: the protocol's own)")
    .option('--report <file>', 'write an HTML report to this file')
    .addOption(traceOption())
    .addOption(inspectUrlOption())
    .optionsGroup('Options:');
