import { least, mean, pairs, sum } from 'd3-array';
import { nameNodes } from '../../../core/maelstrom/protocol/roles.ts';
import { Prng } from '../../../core/util/prng.ts';
import { after, type Script, type ScriptStep } from '../script.ts';
import { type Story, tell } from '../story.ts';
import type { Strategy } from '../strategies/strategy.ts';
import {
  type Curve,
  type Experiment,
  type Explanation,
  type LabOptions,
  type StrategyOutcome,
  type StrategyVerdict,
  selectExplanations,
  settingsFor,
  type WritePair,
} from './experiment.ts';

/** The number of writes in a chain. Each begins after the previous one was acknowledged. */
const LINKS = 60;
/** The number of chains for each point of a curve. */
const CHAINS = 5;
const PAIRS = CHAINS * LINKS;
/** The errors of the clocks for one curve, as multiples of the assumed uncertainty. */
const ERRORS = [0, 0.25, 0.5, 0.75, 1, 1.25, 1.5, 2, 3, 4];
const UNCERTAINTIES_MS = [0, 1, 2, 5, 10, 20, 50, 100, 200];

/** A chain of writes on random nodes, whose clocks are wrong by up to `errorMs` in either direction. */
export function chainScript(nodes: number, errorMs: number, seed: number): Script {
  const prng = new Prng(seed);
  const names = nameNodes(nodes);
  const steps = Array.from({ length: LINKS }, (_, i): ScriptStep => {
    const action = { type: 'write', node: prng.pick(names), client: `c${i + 1}`, id: `w${i + 1}` } as const;
    const ms = 1 + prng.below(10);
    return { ...(i === 0 ? { atMs: 0 } : after(`w${i}`, ms)), ...action };
  });
  const errors = names.map((_, i) => [errorMs, -errorMs][i] ?? prng.between(-errorMs, errorMs));
  const skewMs = Object.fromEntries(names.map((name, i) => [name, Math.round(errors[i] ?? 0)]));
  return { nodes: names, skewMs, latencyMs: 5, steps };
}

/** Counts writes whose timestamp is not higher than that of a write which was acknowledged before they began. */
export function inversionsIn({ events }: Story): number {
  let highest = Number.NEGATIVE_INFINITY;
  let inversions = 0;
  for (const { action } of events) {
    if (action.type !== 'write' || action.timestampMs === null) continue;
    if (action.timestampMs <= highest) inversions += 1;
    highest = Math.max(highest, action.timestampMs);
  }
  return inversions;
}

/** Runs chains of writes, and returns them, the number of inversions and the average time to the acknowledgement. */
function runChains(strategy: Strategy, options: LabOptions, errorMs: number, uncertaintyMs: number) {
  const settings = { ...settingsFor(options), uncertaintyMs };
  const stories = Array.from({ length: CHAINS }, (_, i) =>
    tell(chainScript(options.nodes, errorMs, options.seed + i), strategy, settings),
  );
  const waits = stories.flatMap(({ writes }) =>
    [...writes.values()].map(({ beganMs, ackedMs }) => ackedMs - beganMs),
  );
  return { stories, inversions: sum(stories, inversionsIn), latencyMs: mean(waits) ?? 0 };
}

function expectedOf(
  { name }: Strategy,
  { skewMs, epsilonMs = skewMs }: LabOptions,
): readonly StrategyOutcome[] {
  if (name !== 'commit-wait') return skewMs === 0 ? ['kept'] : ['lost'];
  // The pauses between the writes can hide a small excess.
  return skewMs <= epsilonMs ? ['kept'] : ['kept', 'lost'];
}

function verdictOn(strategy: Strategy, options: LabOptions): StrategyVerdict {
  const { skewMs, epsilonMs = skewMs } = options;
  const within = runChains(strategy, options, skewMs, epsilonMs);
  const beyondMs = 3 * Math.max(1, epsilonMs);
  const beyond = runChains(strategy, options, beyondMs, epsilonMs);
  const latency = `${within.latencyMs.toFixed(0)} ms`;
  return {
    strategy: strategy.name,
    outcome: within.inversions > 0 ? 'lost' : 'kept',
    expected: expectedOf(strategy, options),
    summary: `${within.inversions} of ${PAIRS} writes out of order, ${latency} to wait`,
    evidence: [
      `clocks within ±${skewMs} ms: ${within.inversions} of ${PAIRS} writes have a timestamp below that of a write that was acknowledged before they began; acknowledged after ${latency} on average`,
      `clocks wrong by up to ±${beyondMs} ms, more than the ε of ${epsilonMs} ms: ${beyond.inversions} of ${PAIRS}`,
    ],
  };
}

function curvesOf(strategy: Strategy, options: LabOptions): Curve[] {
  const believed = options.epsilonMs ?? options.skewMs;
  const points = (xs: readonly number[], of: (x: number) => number) =>
    xs.map((x) => ({ series: strategy.name, x, y: of(x) }));
  const curves = [
    {
      name: 'latency',
      title: 'What it costs: time to the acknowledgement',
      x: 'uncertainty ε, ms',
      y: 'milliseconds',
      points: points(UNCERTAINTIES_MS, (ms) => runChains(strategy, options, ms, ms).latencyMs),
    },
    {
      name: 'inversions',
      title: 'When it breaks: writes out of order',
      x: `error of the clocks, in ε of ${believed} ms`,
      y: `writes of ${PAIRS}`,
      points: points(ERRORS, (error) => runChains(strategy, options, error * believed, believed).inversions),
    },
  ];
  // The errors of the second curve are multiples of ε.
  return believed === 0 ? curves.slice(0, 1) : curves;
}

function listExplanations({ skewMs, epsilonMs = skewMs }: LabOptions): Explanation[] {
  const ordered =
    skewMs <= epsilonMs
      ? `Every clock is within ε, so with commit-wait a write that begins after an acknowledgement gets a higher timestamp, even if no message links the two. This is external consistency.`
      : `The clock error exceeds ε, so commit-wait promises no order. In this run, the pauses between the writes hide the excess.`;
  return [
    [
      ['wall', 'hybrid'],
      'lost',
      'Without a wait, a write at a slow clock can get a lower timestamp than an earlier write.',
    ],
    [
      ['wall', 'hybrid'],
      'kept',
      'In this run, the clocks are accurate enough to order the writes without a wait.',
    ],
    [
      ['commit-wait'],
      'kept',
      `${ordered} Each write waits for twice ε. Waiting orders writes, and does not merge them.`,
    ],
    [
      ['commit-wait'],
      'lost',
      `The clock error of ${skewMs} ms exceeds the ε of ${epsilonMs} ms, so writes are out of order despite commit-wait, and no error says so.`,
    ],
  ];
}

/** Of the runs that the verdict counts, the two consecutive writes whose timestamps rise least, or fall most. */
function findWorstPair(strategy: Strategy, options: LabOptions): WritePair {
  const { skewMs, epsilonMs = skewMs } = options;
  const all = runChains(strategy, options, skewMs, epsilonMs).stories.flatMap((story) => {
    const writes = story.events.flatMap(({ action }) => (action.type === 'write' ? action : []));
    return pairs(writes, (first, second) => ({
      story,
      first,
      second,
      riseMs: second.timestampMs! - first.timestampMs!,
    }));
  });
  const { story, first, second, riseMs } = least(all, (pair) => pair.riseMs)!;
  return {
    strategy: strategy.name,
    script: story.script,
    events: story.events.filter(({ action }) => 'id' in action && [first.id, second.id].includes(action.id)),
    outOfOrder: riseMs <= 0 ? second.id : null,
  };
}

export const commitWaitExperiment: Experiment = {
  name: 'commit-wait',
  title: 'Waiting out clock uncertainty',
  run(options) {
    // The other strategies make no promise about the order in time.
    const timed = options.strategies.filter(({ name }) => ['wall', 'hybrid', 'commit-wait'].includes(name));
    const waiting = timed.filter(({ name }) => name === 'commit-wait');
    const { epsilonMs = options.skewMs } = options;
    const verdicts = timed.map((strategy) => verdictOn(strategy, options));
    const unmeasured = 'This experiment measures only the strategies wall, hybrid and commit-wait.';
    return {
      question: `With commit-wait, a node assumes that its clock is wrong by at most ε, here ${epsilonMs} ms. A write gets the latest possible time, and is acknowledged when that time has definitely passed. Clients write one after another at random nodes, whose clocks are ${options.skewMs === 0 ? 'right' : `wrong by up to ${options.skewMs} ms`}. Are the timestamps in the order of the writes?`,
      conclusions:
        timed.length === 0 ? [unmeasured] : selectExplanations(verdicts, listExplanations(options)),
      verdicts,
      stories: [],
      pairs: timed.map((strategy) => findWorstPair(strategy, options)),
      curves: waiting.flatMap((strategy) => curvesOf(strategy, options)),
    };
  },
};
