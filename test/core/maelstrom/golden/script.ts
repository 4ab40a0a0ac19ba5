import type { Mode } from '../../../../machines/conflict-store/operations.ts';
import type { Workload } from '../../../../machines/workloads.ts';
import type { NetworkBody } from '../../../../src/tools/simulator/trace.ts';
import { ScriptedCluster } from './cluster.ts';

/**
 * Runs scripts and adds their output, like etcd's testdata: commands, a line `----`, and the output up
 * to an empty line. Lines that begin with `# ` are comments.
 *
 *   cluster n1 n2 n3 [workload=ryw-kv] [wait=100]   starts nodes; lww-kv has [mode=lww] [interval=500] [grace=3600000];
 *                                [join=n3] starts n3 without a cluster
 *   lead n1                      makes n1 the leader, and waits until all nodes have caught up
 *   send c1 n2 {"type": ...}     sends a client's request, and prints its msg_id
 *   advance 100                  advances the time by 100 ms
 *   lag n3 50                    delays the log to n3 by 50 ms, but no other messages
 *   skew n3 -500                 sets the wall clock of n3 500 ms back
 *   cut n1 n3 | isolate n1 | heal       links; heal also ends every delay of the log
 *   crash n1 | restart n1 | transfer n1 n2 | end n1
 *   state                        prints one line for each node
 */
export function rewrite(script: string): string {
  let cluster: ScriptedCluster | null = null;
  return `${script
    .trimEnd()
    .split('\n\n')
    .map((block) => {
      const lines = block.split('\n');
      const about = lines.filter((line) => line.startsWith('# '));
      const rest = lines.filter((line) => !line.startsWith('# '));
      const end = rest.indexOf('----');
      const commands = end === -1 ? rest : rest.slice(0, end);
      if (commands.length === 0) return block;
      const told: string[] = [];
      for (const command of commands) cluster = run(cluster, command, (line) => told.push(line), told);
      return [...about, ...commands, '----', ...told].join('\n');
    })
    .join('\n\n')}\n`;
}

/** Passes the reports of the cluster to the current command. */
let tellNow: (line: string) => void = () => {};

function run(
  cluster: ScriptedCluster | null,
  command: string,
  tell: (line: string) => void,
  told: string[],
): ScriptedCluster {
  tellNow = tell;
  const [verb = '', ...words] = command.split(' ');
  if (verb === 'cluster') return start(words);
  if (cluster === null) throw new Error(`"${command}" comes before "cluster"`);
  perform(cluster, verb, words, command, told);
  return cluster;
}

function start(words: readonly string[]): ScriptedCluster {
  const settings = new Map(
    words.filter((word) => word.includes('=')).map((word) => word.split('=') as [string, string]),
  );
  const options = {
    nodes: words.filter((word) => !word.includes('=')),
    joins: settings.get('join')?.split(',') ?? [],
    workload: (settings.get('workload') ?? 'ryw-kv') as Workload,
    rywWaitMs: Number(settings.get('wait') ?? 100),
    store: {
      mode: (settings.get('mode') ?? 'lww') as Mode,
      gossipIntervalMs: Number(settings.get('interval') ?? 500),
      tombstoneGraceMs: Number(settings.get('grace') ?? 3_600_000),
    },
  };
  return new ScriptedCluster(options, (line) => tellNow(line));
}

function perform(
  cluster: ScriptedCluster,
  verb: string,
  words: readonly string[],
  command: string,
  told: string[],
): void {
  const [first = '', second = ''] = words;
  switch (verb) {
    case 'lead':
      return cluster.lead(first);
    case 'send': {
      const body = JSON.parse(words.slice(2).join(' ')) as NetworkBody;
      told.push(`#${cluster.request(first, second, body)}`);
      return;
    }
    case 'advance':
      return cluster.advance(Number(first));
    case 'lag':
      return cluster.lag(first, Number(second));
    case 'skew':
      return cluster.skew(first, Number(second));
    case 'cut':
      return cluster.cut(first, second);
    case 'isolate':
      return cluster.isolate(first);
    case 'heal':
      return cluster.heal();
    case 'crash':
      cluster.host(first).crash();
      return;
    case 'restart':
      return cluster.host(first).start();
    case 'transfer':
      return cluster.host(first).node?.raftReplica?.transferLeadership(second);
    case 'end':
      return cluster.host(first).node?.receive({ type: 'input.ended' });
    case 'state':
      told.push(...cluster.state());
      return;
    default:
      throw new Error(`there is no command "${command}": see test/core/maelstrom/golden/script.ts`);
  }
}
