import { groups, sum } from 'd3-array';
import { Prng } from '../../util/prng.ts';
import { gather, type Script, type ScriptStep } from '../script.ts';
import { tell } from '../story.ts';
import type { Strategy } from '../strategies/strategy.ts';
import {
  type Curve,
  type Expected,
  type Experiment,
  namesOf,
  type StrategyVerdict,
  settingsFor,
} from './experiment.ts';

/** The numbers of nodes in the curves. */
const SIZES = [3, 5, 10, 20, 35, 50, 100, 200] as const;
/** The number of replicas of a key that is not on all nodes. */
const FEW = 3;
/** The most entries of a pruned vector. */
const MAX_ENTRIES = 10;
const LATENCY_MS = 5;
/** The time between the beginnings of two writes. */
const PACE_MS = 10;
const WRITES_PER_CLIENT = 3;

/**
 * As many clients as nodes write one key several times, after a read in most cases. They use the nodes that have
 * replicas of the key. The first of these forwards the changes: the others receive its state before a read, and send
 * it theirs after a write. But writes are faster than messages, so some writes are concurrent. At the end all
 * replicas exchange their states.
 * @param replicas how many of the nodes have the key
 */
export function metadataScript(nodes: number, replicas: number, seed: number): Script {
  const prng = new Prng(seed);
  const holders = namesOf(replicas);
  const [hub] = holders as [string, ...string[]];
  const steps: ScriptStep[] = [];
  const writes = WRITES_PER_CLIENT * nodes;
  for (let i = 1; i <= writes; i += 1) {
    const atMs = i * PACE_MS;
    const node = prng.pick(holders);
    const client = `c${prng.below(nodes) + 1}`;
    const writtenMs = atMs + 2 * LATENCY_MS + prng.below(2 * PACE_MS);
    if (node !== hub) steps.push({ type: 'send', atMs, from: hub, to: node });
    if (prng.chance(0.9)) steps.push({ type: 'read', atMs: atMs + 2 * LATENCY_MS, node, client });
    steps.push({ type: 'write', atMs: writtenMs, node, client, id: `w${i}` });
    if (node !== hub) steps.push({ type: 'send', atMs: writtenMs + 2, from: node, to: hub });
  }
  const settledMs = (writes + 10) * PACE_MS;
  return {
    nodes: holders,
    skewMs: {},
    latencyMs: LATENCY_MS,
    steps: [...steps, ...gather(holders, settledMs, LATENCY_MS)],
  };
}

/** The metadata at the end of a run, and the mistakes of the strategy. */
type Price = {
  readonly strategy: string;
  readonly nodes: number;
  readonly entries: number;
  readonly bytes: number;
  readonly missed: number;
  readonly false: number;
};

const REPLICATIONS = [
  { name: 'all', title: 'all nodes hold the key', replicasOf: (nodes: number) => nodes },
  { name: 'few', title: `${FEW} nodes hold the key`, replicasOf: () => FEW },
] as const;

const MEASURES = [
  { name: 'entries', title: 'Entries per key', y: 'entries', logarithmic: true },
  { name: 'bytes', title: 'Metadata per key', y: 'bytes', logarithmic: true },
  { name: 'missed', title: 'Missed conflicts', y: 'writes lost' },
  { name: 'false', title: 'False conflicts', y: 'replaced versions shown' },
] as const;

/** @param prices those of each replication */
function curvesOf(prices: readonly (readonly Price[])[]): Curve[] {
  return MEASURES.flatMap(({ name, title, ...axis }) =>
    REPLICATIONS.map((replication, i) => ({
      ...axis,
      name: `${name}-${replication.name}`,
      title: `${title}; ${replication.title}`,
      x: 'nodes',
      points: (prices[i] ?? []).map((price) => ({ series: price.strategy, x: price.nodes, y: price[name] })),
    })),
  );
}

/** A row of entries and a row of bytes for each strategy, and a column for each size of the cluster. */
function tabulate(title: string, prices: readonly Price[]) {
  const rows = groups(prices, ({ strategy }) => strategy).flatMap(([strategy, own]) => [
    [strategy, 'entries', ...own.map(({ entries }) => String(entries))],
    ['', 'bytes', ...own.map(({ bytes }) => String(bytes))],
  ]);
  return { title: `Metadata of one key; ${title}`, rows: [['', 'nodes', ...SIZES.map(String)], ...rows] };
}

function verdictOn({ name }: Strategy, prices: readonly (readonly Price[])[]): StrategyVerdict {
  const own = prices.map((some) => some.filter(({ strategy }) => strategy === name));
  const missed = sum(own.flat(), (price) => price.missed);
  const wrong = sum(own.flat(), (price) => price.false);
  const [all, few] = own.map((some) => Math.max(...some.map(({ bytes }) => bytes)));
  return {
    strategy: name,
    outcome: missed > 0 ? 'dropped' : wrong > 0 ? 'confused' : 'kept',
    expected: EXPECTED[name] ?? EXPECTED.others,
    summary: `${missed} conflicts missed, ${wrong} false; up to ${all} bytes per key, ${few} with ${FEW} replicas`,
    evidence: [],
  };
}

const EXPECTED: Expected = {
  'client-vectors': ['kept'],
  dotted: ['kept'],
  'server-vectors': ['confused'],
  pruned: ['confused'],
  others: ['dropped'],
};

export const metadataExperiment: Experiment = {
  name: 'metadata',
  title: 'The cost of tracking causality',
  question:
    'Vectors tell concurrent writes from later ones. How long do they get when a cluster grows from 3 to 200 nodes, with as many clients as nodes? What happens when they are pruned?',
  lesson:
    'Vectors with an entry for each client grow with every client that ever wrote the key. With dots, they have an entry for each replica: on three nodes they stop growing, and stay exact. If every node holds the key, dots save nothing. Pruning does not bound the total size. A version that has lost entries no longer covers the versions that it replaced, so these come back as false siblings, which can cost more than pruning saved. A timestamp is tiny, but cannot tell a conflict from a correction.',
  run(options) {
    // The clocks are right here. Waiting for them would only change the schedule.
    const settings = { ...settingsFor(options), maxEntries: MAX_ENTRIES, uncertaintyMs: 0 };
    const prices = REPLICATIONS.map(({ replicasOf }) =>
      SIZES.flatMap((nodes) => {
        const script = metadataScript(nodes, replicasOf(nodes), options.seed);
        return options.strategies.map((strategy): Price => {
          const { entries, bytes, anomalies } = tell(script, strategy, settings);
          const mistakes = { missed: anomalies.lost.length, false: anomalies.falseSiblings.length };
          return { strategy: strategy.name, nodes, entries, bytes, ...mistakes };
        });
      }),
    );
    return {
      stories: [],
      verdicts: options.strategies.map((strategy) => verdictOn(strategy, prices)),
      curves: curvesOf(prices),
      tables: REPLICATIONS.map(({ title }, i) => tabulate(title, prices[i] ?? [])),
    };
  },
};
