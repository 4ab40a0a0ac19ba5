import { Prng } from '../../util/prng.ts';
import { after, exchange, type ScriptStep } from '../script.ts';
import { tell } from '../story.ts';
import type { Strategy, StrategySettings } from '../strategies/strategy.ts';
import {
  type Expected,
  type Experiment,
  type LabOptions,
  namesOf,
  type StrategyOutcome,
  settingsFor,
  verdictOf,
} from './experiment.ts';

/** An experiment that runs one script under every strategy, and checks the versions that are left. */
type Schedule = Omit<Experiment, 'run'> & {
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

function scripted({ name, title, question, lesson, variants, ...schedule }: Schedule): Experiment {
  return {
    name,
    title,
    question,
    lesson,
    run(options) {
      const nodes = namesOf(options.nodes);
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
      return { stories, verdicts: stories.map((story) => verdictOf(story, expected)), curves: [] };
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

export const skewLoss = scripted({
  name: 'skew-loss',
  title: 'A fast clock beats a later write',
  question:
    'Alice writes at a node whose clock is fast. A moment later Bob writes at a node whose clock is right, without having read her write. Both are told that they succeeded. Which write survives?',
  lesson:
    "The highest timestamp belongs to the fastest clock, not to the latest write. With Lamport clocks both writes have the count 1, so the names of the nodes decide. Every strategy that compares timestamps loses one of two concurrent writes without an error. Commit-wait at least keeps the later one. Version vectors show that neither client had read the other's write, so the store keeps both.",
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

export const causalSkew = scripted({
  name: 'causal-skew',
  title: 'A correction loses to the original',
  question:
    'Alice writes at a node whose clock is fast. Bob reads her write at another node and replaces it. Does his write survive?',
  lesson:
    'A wall clock does not record what a client has read, so a correction can lose to the write that it corrects. Lamport and hybrid clocks move past every timestamp that they receive, and vectors count the writes that a client has read. With all of them, an effect comes after its cause. With commit-wait it does, too, because no client sees a write before its timestamp has passed.',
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
  question:
    'An operator or a time server sets a clock back. Bob reads the latest write at that node and replaces it. Does his write survive?',
  lesson:
    'After a clock is set back, all clocks that were right are fast in comparison. A node can keep its own timestamps growing, but this protects only its own writes. Other nodes have written during the time that its clock now repeats.',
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
  question:
    'Alice deletes a key, and the delete has a timestamp one hour ahead. Bob has not seen the delete. He keeps writing the key, and is told each time that he succeeded. When can he read his writes again?',
  lesson:
    "With last-writer-wins, the delete beats every write for an hour, and no client is told. With vectors it is one more version: it replaces what its author had read, and is concurrent with Bob's writes. A Lamport clock does not measure time, so it cannot be an hour ahead. A hybrid clock with a limit on drift refuses the timestamp, and commit-wait accepts no timestamps from clients.",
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
    ...exchange(namesOf(nodes), after('d1', 50)),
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
  // No realistic limit for clock drift allows an hour.
  settings: ({ skewMs }) => ({ maxDriftMs: Math.max(60_000, 2 * skewMs) }),
});

export const amnesia = scripted({
  name: 'amnesia',
  title: 'A node loses its counter',
  question:
    'A node takes a write, sends it to the others, and loses its memory. It restarts, takes another write, and counts it as its first. What do the other nodes do with it?',
  lesson:
    'If a counter starts again, two writes get the same event. Then replicas hold different values under equal vectors, and no comparison can detect it. A node must therefore take a new name whenever it has lost its memory. Timestamps recover by themselves, but lose one of the two writes.',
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
