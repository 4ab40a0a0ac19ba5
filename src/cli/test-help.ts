import { nemesisHelp } from '../testing/faults/grammar.ts';
import { WORKLOADS } from '../testing/workloads/index.ts';
import { SERVICE_NAMES } from '../trace/format.ts';
import { briefHelp } from '../util/brief-help.ts';
import { observerHelp } from './observers.ts';
import { PROCESS_FAULTS } from './test-options.ts';

const COLUMN = 27;

const workloads = new Map(WORKLOADS.map(({ name, help }) => [name, help]));

/** What `actorum test --help-all` prints. */
export const FULL_TEST_HELP = `Usage: actorum test [options] [-- arguments for the program]

Starts a cluster of processes, routes their messages, breaks them, and checks what clients saw. Takes the options of
"maelstrom test" with the same meaning. Without --bin it tests Actorum's own node.

Examples:
  npx actorum test -w lin-kv --bin ./my-node.py --time-limit 10 --rate 100
  npx actorum test -w broadcast --bin ./my-node.py --node-count 25 --latency 100 --time-limit 20 --rate 100
  npx actorum test --nemesis kill:leader,partition --time-limit 20 --rate 100
  npx actorum test --bin ./my-node.py --nemesis kill --durable-args "--db {dir}/state.db"
  npx actorum test --nemesis partition --inspect

  -w, --workload NAME      (default lin-kv)
${[...workloads].map(([name, help]) => `    ${name}`.padEnd(COLUMN) + help).join('\n')}
  --bin FILE               the program to test; it speaks Maelstrom's protocol, and may use the services
                           ${SERVICE_NAMES.join(', ')}
  --actors FILE            test the XState machines of this module as durable actors (docs/test-your-actors.md)
  --nodes A,B,…            names of the nodes (default n1,n2,n3,n4,n5)
  --node NAME              one more name, also as -n NAME; --nodes-file FILE has one on each line
  --node-count N           so many nodes instead: n0, n1, …
  --concurrency N          clients; 2n means two for each node (default 1n)
  --rate R                 operations per second over all clients; 0: none; max: as many as possible (default 5)
  --time-limit S           seconds of load and faults (default 60)
  --test-count N           repeat the test with the next seeds, until one is not valid (default 1)
  --latency MS             mean latency between nodes (default 0)
  --latency-dist KIND      constant (default), uniform (0 to twice the mean) or exponential
  --key-count N            keys that are in use at a time
  --topology NAME          of broadcast: grid (default), line, total, tree2, tree3 or tree4
  --consistency-models L   of transactions, such as read-uncommitted, read-committed, snapshot-isolation or
                           serializable (default strict-serializable)
  --max-txn-length N       the most operations in a transaction (default 4)
  --max-writes-per-key N   transactions and kafka then move on to a new key (default 16)
  --settle-time S          wait before the final reads of broadcast, sets, counters and kafka (default 10)
  --mix A:B:…              how often clients do what, such as 50:20:30 for read:write:cas
  --availability F         fail unless this share of the operations is served; "total" for all
  --log-stderr             also print what the nodes write to stderr
  --log-net-send           print each message when it is sent; --log-net-recv: when it arrives or is lost
  --mode MODE              of lww-kv: lww, vv or both (default both, one after the other)
  --clock-offset-ms LIST   wrong clocks, such as n1=500,n2=-300 (lww-kv)

  --nemesis LIST           faults, such as kill:leader,partition,loss:0.05; or none (default), or all. A number after @
                           says how many times per second a fault is injected: kill@0.5
${nemesisHelp(PROCESS_FAULTS, COLUMN)}
  --nemesis-interval S     a fault without @ is off and on by turns, S seconds on average; less in short runs (default 10)
  --recovery-timeout S     every node must answer within S seconds after the last fault (default 10)
  --data-dir DIR           keep the nodes' state in DIR (default: under --store, where a fault needs it)
  --keep-data              do not remove it after a valid run
  --durable-args ARGS      with --bin: arguments that give the program its directory, {dir}; {node} is the node's name

  --seed N                 seed of load, faults and latencies (default: random, printed)
  --check-budget S         time limit of the checkers; what is undecided then is unknown (default 60)
  --store DIR              where runs go, with history, results, report and logs; index.html lists them (default store)
  --report FILE            write the HTML report to FILE; --no-report writes none
${observerHelp(COLUMN)}
  --listen ADDRESS         accept "actorum admin" on a socket path or 127.0.0.1:PORT; see also --token-file FILE
  --no-accelerate          Actorum's own nodes let XState execute the charts
  --quiet, --json          print the verdict only, or the results as JSON only

Exit status: 0 valid, 1 not valid, 2 unknown or wrong usage.
`;

const RARE = [
  'node',
  'latency-dist',
  'key-count',
  'max-txn-length',
  'max-writes-per-key',
  'mix',
  'mode',
  'clock-offset-ms',
  'recovery-timeout',
  'data-dir',
  'keep-data',
  'check-budget',
  'trace',
  'listen',
  'no-accelerate',
];

/** What `actorum test --help` prints. */
export const TEST_HELP = briefHelp(FULL_TEST_HELP, RARE, COLUMN);
