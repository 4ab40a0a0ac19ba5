import { nameNodes } from '../../../core/maelstrom/protocol/roles.ts';
import { Prng } from '../../../core/util/prng.ts';
import { after, exchange, type ScriptStep } from '../script.ts';
import { tell } from '../story.ts';
import type { Strategy, StrategySettings } from '../strategies/strategy.ts';
import {
  ALL_VECTORS,
  type Expected,
  type Experiment,
  type Explanation,
  type LabOptions,
  type StrategyOutcome,
  selectExplanations,
  settingsFor,
  VERSION_VECTORS,
  verdictOf,
} from './experiment.ts';

/** An experiment that runs one script under every strategy, and checks the versions that are left. */
type Schedule = Omit<Experiment, 'run'> & {
  question(options: LabOptions): string;
  /** Those that match the verdicts become the conclusions. */
  explanations(options: LabOptions): readonly Explanation[];
  /** How far the clock of the first node is ahead; 0 by default. */
  skewMs?(options: LabOptions): number;
  /**
   * At the end, all replicas exchange their states.
   * @param first two of the nodes, which the seed chooses
   */
  steps(options: LabOptions, first: string, second: string): readonly ScriptStep[];
  expected(options: LabOptions): Expected;
  settings?(options: LabOptions): Partial<StrategySettings>;
  /** Variants of a strategy that run, too. */
  variants?(strategy: Strategy): readonly Strategy[];
};

function scripted({ name, title, variants, ...schedule }: Schedule): Experiment {
  return {
    name,
    title,
    run(options) {
      const nodes = nameNodes(options.nodes);
      const [first, second] = new Prng(options.seed).shuffled(nodes) as [string, string];
      const steps = schedule.steps(options, first, second);
      const last = steps.findLast((step) => step.type === 'write')?.id ?? '';
      const skewMs = schedule.skewMs === undefined ? {} : { [first]: schedule.skewMs(options) };
      const script = {
        nodes,
        skewMs,
        latencyMs: 40,
        steps: [...steps, ...exchange(nodes, after(last, 100))],
      };
      const settings = { ...settingsFor(options), ...schedule.settings?.(options) };
      const strategies = options.strategies.flatMap((one) => [...(variants?.(one) ?? []), one]);
      const stories = strategies.map((strategy) => tell(script, strategy, settings));
      const expected = allowingSmallEpsilon(schedule.expected(options), options);
      const verdicts = stories.map((story) => verdictOf(story, expected));
      const conclusions = selectExplanations(verdicts, schedule.explanations(options));
      return { question: schedule.question(options), conclusions, stories, verdicts, curves: [] };
    },
  };
}

/** Commit-wait promises no order when a clock is further off than its ε. */
function allowingSmallEpsilon(expected: Expected, { skewMs, epsilonMs = skewMs }: LabOptions): Expected {
  if (epsilonMs >= skewMs) return expected;
  return { ...expected, 'commit-wait': [...(expected['commit-wait'] ?? expected.others), 'lost'] };
}

/** The time between the acknowledgement of the first write and the beginning of the second, in milliseconds. */
export function gapOf({ seed }: Pick<LabOptions, 'seed'>): number {
  return 150 + new Prng(seed).below(101);
}

/**
 * The expected outcome with wall clock timestamps. If the skew is exactly the time between the writes, they are
 * equal, and both outcomes are possible.
 */
function atSkew(options: LabOptions, otherwise: StrategyOutcome): readonly StrategyOutcome[] {
  const gapMs = gapOf(options);
  if (options.skewMs === gapMs) return ['lost', otherwise];
  return [options.skewMs > gapMs ? 'lost' : otherwise];
}

function describeClock({ skewMs }: LabOptions): string {
  return skewMs === 0 ? 'right' : `${skewMs} ms fast`;
}

/** Compares the error of a clock with the time between the writes, which decides the order of their timestamps. */
function compareWithGap(error: 'skew' | 'step', options: LabOptions): string {
  const [{ skewMs }, gapMs] = [options, gapOf(options)];
  const subject = `The ${error} of ${skewMs} ms`;
  if (skewMs === gapMs) return `${subject} equals the time between the writes, so their timestamps are tied`;
  return `${subject} is ${skewMs > gapMs ? 'more' : 'less'} than the ${gapMs} ms between the writes`;
}

/** Explains why commit-wait has lost the later write. */
function explainSmallEpsilon({ skewMs, epsilonMs = skewMs }: LabOptions): Explanation {
  const text = `Commit-wait loses the later write, because it assumes a clock error of at most ${epsilonMs} ms, and the error is ${skewMs} ms.`;
  return [['commit-wait'], 'lost', text];
}

/** Wall and hybrid clocks give the same timestamps to concurrent writes, but break a tie in different ways. */
function explainTimestamps(options: LabOptions): Explanation[] {
  const comparison = compareWithGap('skew', options);
  const gapMs = gapOf(options);
  if (options.skewMs === gapMs) {
    return (['wall', 'hybrid'] as const).flatMap((clock): Explanation[] => [
      [[clock], 'lost', `${comparison}, and the ${clock} clock keeps Alice's write.`],
      [[clock], 'dropped', `${comparison}, and the ${clock} clock keeps Bob's write.`],
    ]);
  }
  return [
    [
      ['wall', 'hybrid'],
      'lost',
      `The highest timestamp belongs to the fastest clock, not to the latest write. ${comparison}, so last-writer-wins discards Bob's write.`,
    ],
    [
      ['wall', 'hybrid'],
      'dropped',
      `${comparison}, so the later write has the highest timestamp. Last-writer-wins still discards Alice's write, which Bob had not read. With --skew-ms above ${gapMs}, it discards Bob's instead.`,
    ],
  ];
}

const LAMPORT_TIE = 'With Lamport clocks both writes have the count 1, so the names of the nodes decide';

export const skewLoss = scripted({
  name: 'skew-loss',
  title: 'Two concurrent writes and clock skew',
  question: (options) =>
    `Alice writes the value w1 at a node whose clock is ${describeClock(options)}. ${gapOf(options)} ms after her acknowledgement, Bob writes w2 at another node, whose clock is right. He has not read w1. Both are told that they succeeded. Which write survives?`,
  explanations: (options) => [
    ...explainTimestamps(options),
    [
      ALL_VECTORS,
      'siblings',
      "Version vectors compare what each client had read, and use no clock. Neither client had read the other's write, so the store keeps both as siblings.",
    ],
    [['lamport'], 'lost', `${LAMPORT_TIE}, here for Alice.`],
    [['lamport'], 'dropped', `${LAMPORT_TIE}, here for Bob.`],
    [
      ['commit-wait'],
      'dropped',
      'Commit-wait keeps the later write, but loses the earlier one without an error.',
    ],
    explainSmallEpsilon(options),
  ],
  skewMs: ({ skewMs }) => skewMs,
  steps: (options, fast, right) => [
    { type: 'write', atMs: 100, node: fast, client: 'alice', id: 'w1' },
    { type: 'write', ...after('w1', gapOf(options)), node: right, client: 'bob', id: 'w2' },
  ],
  expected: (options) => ({
    wall: atSkew(options, 'dropped'),
    hybrid: atSkew(options, 'dropped'),
    // Both counters are 1, so the names of the nodes decide.
    lamport: ['lost', 'dropped'],
    'commit-wait': ['dropped'],
    others: ['siblings'],
  }),
});

/** Why a write survives whose client had read the previous one. */
const CAUSAL_ORDER: readonly Explanation[] = [
  [
    ['lamport', 'hybrid'],
    'kept',
    "A logical clock moves past every timestamp that it receives, so Bob's write is ordered after Alice's.",
  ],
  [ALL_VECTORS, 'kept', "Vectors record that Bob had read Alice's write, so his write replaces it."],
];

export const causalSkew = scripted({
  name: 'causal-skew',
  title: 'A correction and clock skew',
  question: (options) =>
    `Alice writes the value w1 at a node whose clock is ${describeClock(options)}. Bob reads it at another node, and replaces it with w2. Does his write survive?`,
  explanations: (options) => [
    [
      ['wall'],
      'lost',
      `${compareWithGap('skew', options)}. A wall clock does not record what a client has read, so the correction loses to the write that it corrects.`,
    ],
    [['wall'], 'kept', `${compareWithGap('skew', options)}, and the wall clock keeps the correction.`],
    ...CAUSAL_ORDER,
    [
      ['commit-wait'],
      'kept',
      'With commit-wait, Bob can read w1 only after its wait, and his write gets the higher timestamp.',
    ],
    explainSmallEpsilon(options),
  ],
  skewMs: ({ skewMs }) => skewMs,
  steps: (options, fast, right) => [
    { type: 'write', atMs: 100, node: fast, client: 'alice', id: 'w1' },
    { type: 'send', ...after('w1', 10), from: fast, to: right },
    { type: 'read', ...after('w1', gapOf(options) - 20), node: right, client: 'bob' },
    { type: 'write', ...after('w1', gapOf(options)), node: right, client: 'bob', id: 'w2' },
  ],
  // All strategies except wall clocks carry information about the first write to the second one.
  expected: (options) => ({ wall: atSkew(options, 'kept'), others: ['kept'] }),
});

export const backwardStep = scripted({
  name: 'backward-step',
  title: 'A clock steps back',
  question: ({ skewMs }) =>
    `Alice writes the value w1. Then an operator or a time server sets the clock of another node back by ${skewMs} ms. Bob reads w1 at that node, and replaces it with w2 and then w3. Does his last write survive?`,
  explanations: (options) => [
    [
      ['wall'],
      'lost',
      `${compareWithGap('step', options)}, and the wall clock keeps w1. A node can keep its own timestamps growing, but another node has written during the time that its clock now repeats.`,
    ],
    [['wall'], 'kept', `${compareWithGap('step', options)}, and the wall clock keeps w3.`],
    ...CAUSAL_ORDER,
    [['commit-wait'], 'kept', 'With commit-wait, w3 has the highest timestamp.'],
    explainSmallEpsilon(options),
  ],
  steps(options, other, stepping) {
    const gapMs = gapOf(options);
    return [
      { type: 'write', atMs: 100, node: other, client: 'alice', id: 'w1' },
      { type: 'send', ...after('w1', 10), from: other, to: stepping },
      { type: 'clock', ...after('w1', gapMs - 100), node: stepping, byMs: -options.skewMs },
      { type: 'read', ...after('w1', gapMs - 70), node: stepping, client: 'bob' },
      { type: 'write', ...after('w1', gapMs - 40), node: stepping, client: 'bob', id: 'w2' },
      { type: 'read', ...after('w2', 20), node: stepping, client: 'bob' },
      // The node's own timestamps keep increasing, so this write is safe from the node itself. It begins one gap
      // after the first write, so a larger clock step gives it a timestamp before that one.
      { type: 'write', ...after('w2', 40), node: stepping, client: 'bob', id: 'w3' },
    ];
  },
  expected: (options) => ({ wall: atSkew(options, 'kept'), others: ['kept'] }),
});

export const tombstone = scripted({
  name: 'tombstone',
  title: 'A delete from the future',
  question: () =>
    'Alice writes the value w1, and Bob reads it. Then Alice deletes the key, and her delete, d1, has a timestamp one hour ahead. Bob has not seen the delete. He writes w2 and then w3, and is told each time that he succeeded. Can he read his writes?',
  explanations: () => [
    [['wall'], 'lost', 'With wall clocks, the delete beats every write for an hour, and no client is told.'],
    [
      VERSION_VECTORS,
      'concurrent',
      "With a vector for each version, the delete is one more version: it replaces what Alice had read, and is concurrent with Bob's writes.",
    ],
    [
      ['server-vectors'],
      'confused',
      'With one vector for the key, w3 cannot replace w2 and leave the delete, so both stay.',
    ],
    [['lamport'], 'kept', 'A Lamport clock does not measure time, so it cannot be an hour ahead.'],
    [['hybrid'], 'refused', 'A hybrid clock with a limit on drift refuses the timestamp.'],
    [['commit-wait'], 'refused', 'Commit-wait accepts no timestamps from clients.'],
  ],
  steps: ({ nodes }, first, second) => [
    { type: 'write', atMs: 100, node: first, client: 'alice', id: 'w1' },
    { type: 'send', ...after('w1', 10), from: first, to: second },
    { type: 'read', ...after('w1', 70), node: second, client: 'bob' },
    // The client has seen what it deletes. Only the timestamp is wrong.
    {
      type: 'write',
      ...after('w1', 100),
      node: first,
      client: 'alice',
      id: 'd1',
      deletes: true,
      aheadMs: 3_600_000,
    },
    ...exchange(nameNodes(nodes), after('d1', 50)),
    { type: 'write', ...after('d1', 200), node: second, client: 'bob', id: 'w2' },
    { type: 'write', ...after('w2', 100), node: second, client: 'bob', id: 'w3' },
  ],
  expected: () => ({
    wall: ['lost'],
    lamport: ['kept'],
    hybrid: ['refused'],
    'commit-wait': ['refused'],
    // Without dots, the second write cannot replace the first one and leave the delete.
    'server-vectors': ['confused'],
    others: ['concurrent'],
  }),
  // All clocks are right here, and no realistic limit for clock drift allows an hour.
  settings: () => ({ maxDriftMs: 60_000 }),
});

export const amnesia = scripted({
  name: 'amnesia',
  title: 'A node loses its counter',
  question: () =>
    'A node takes the write w1 from Alice, sends it to another node, and loses its memory. It restarts, takes her write w2, and counts it as its first. What do the other nodes do with it?',
  explanations: () => [
    [
      ['lamport', 'client-vectors', 'pruned', 'server-vectors', 'dotted, node keeps its name'],
      'diverged',
      'If a counter starts again, two writes get the same stamp. Then replicas hold different values, and no comparison can detect it.',
    ],
    [['dotted'], 'siblings', 'A node that takes a new name after it has lost its memory keeps both writes.'],
    [
      ['wall', 'hybrid', 'commit-wait'],
      'dropped',
      'Timestamps from a clock recover by themselves, but lose one of the two writes.',
    ],
  ],
  steps: (_options, forgetful, other) => [
    { type: 'write', atMs: 100, node: forgetful, client: 'alice', id: 'w1' },
    { type: 'send', ...after('w1', 10), from: forgetful, to: other },
    { type: 'forget', ...after('w1', 100), node: forgetful },
    // Alice's program has restarted with the machine, and has lost its context, too.
    { type: 'write', ...after('w1', 200), node: forgetful, client: 'alice', id: 'w2', restarted: true },
  ],
  expected: () => ({
    wall: ['dropped'],
    hybrid: ['dropped'],
    'commit-wait': ['dropped'],
    dotted: ['siblings'],
    // Two writes have the same event, so no merge can distinguish them.
    others: ['diverged'],
  }),
  // The same strategy with a node that keeps its name after it has lost its memory, and counts from 1 again.
  variants: (strategy) =>
    strategy.countsIncarnations
      ? [
          {
            ...strategy,
            name: `${strategy.name}, node keeps its name`,
            createReplica: (setup) => strategy.createReplica({ ...setup, incarnation: 1 }),
          },
        ]
      : [],
});
