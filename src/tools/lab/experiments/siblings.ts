import { nameNodes } from '../../../core/maelstrom/protocol/roles.ts';
import { Prng } from '../../../core/util/prng.ts';
import { after, exchange, type Script, type ScriptStep } from '../script.ts';
import { type Story, tell } from '../story.ts';
import {
  type Experiment,
  type Explanation,
  type LabOptions,
  type StrategyVerdict,
  selectExplanations,
  settingsFor,
  VERSION_VECTORS,
  verdictOf,
} from './experiment.ts';

/** How often the two writers take turns, in the curve and in the picture. */
const ROUNDS = 50;
const ROUNDS_DRAWN = 3;

/** Two clients write in turns at one node. Each replaces its own latest write, and has never read the other's. */
function siblingsScript({ nodes: count, seed }: LabOptions, rounds: number): Script {
  const nodes = nameNodes(count);
  const node = new Prng(seed).pick(nodes);
  const steps = Array.from({ length: rounds }, (_, i): ScriptStep[] => {
    const [round, atMs] = [i + 1, (i + 1) * 100];
    const turn = i === 0 ? {} : after(`b${i}`, 1);
    return [
      { type: 'write', ...turn, atMs, node, client: 'alice', id: `a${round}` },
      { type: 'write', ...after(`a${round}`, 1), atMs: atMs + 50, node, client: 'bob', id: `b${round}` },
    ];
  });
  return {
    nodes,
    skewMs: {},
    latencyMs: 40,
    steps: [...steps.flat(), ...exchange(nodes, after(`b${rounds}`, 100))],
  };
}

function verdictOfStory(story: Story): StrategyVerdict {
  const verdict = verdictOf(story, {
    'server-vectors': ['explodes'],
    lamport: ['dropped', 'lost'],
    wall: ['dropped'],
    hybrid: ['dropped'],
    'commit-wait': ['dropped'],
    others: ['siblings'],
  });
  const evidence = [`after ${ROUNDS} rounds; a picture shows ${ROUNDS_DRAWN}`, ...verdict.evidence];
  const most = Math.max(...story.events.map(({ versions }) => versions.length));
  if (most <= 2) return { ...verdict, evidence };
  const summary = `${most} siblings after ${2 * ROUNDS} writes by two clients`;
  return { ...verdict, evidence, outcome: 'explodes', summary };
}

const QUESTION = `Alice and Bob take turns writing the same key through one node: Alice the values a1 to a${ROUNDS}, and Bob b1 to b${ROUNDS}. Each has read only their own writes. How many versions are there at the end?`;

const EXPLANATIONS: readonly Explanation[] = [
  [
    VERSION_VECTORS,
    'siblings',
    'With a vector for each version, a write removes exactly the versions that its author had read, so two writers leave two versions.',
  ],
  [
    ['server-vectors'],
    'explodes',
    'One vector for the whole key cannot say which versions a writer had read, so the store keeps them all, and every write adds one.',
  ],
  [
    ['wall', 'lamport', 'hybrid', 'commit-wait'],
    'dropped',
    'With timestamps there is one version, and each writer overwrites the other.',
  ],
];

export const siblings: Experiment = {
  name: 'siblings',
  title: 'Two writers take turns',
  run(options) {
    const tellAll = (rounds: number) =>
      options.strategies.map((strategy) =>
        tell(siblingsScript(options, rounds), strategy, settingsFor(options)),
      );
    const told = tellAll(ROUNDS);
    const curve = {
      name: 'siblings',
      title: 'Siblings with two alternating writers',
      x: 'writes',
      y: 'versions',
      points: told.flatMap(({ strategy, events }) =>
        events
          .filter(({ action }) => action.type === 'write')
          .map(({ versions }, i) => ({ series: strategy, x: i + 1, y: versions.length })),
      ),
    };
    const verdicts = told.map(verdictOfStory);
    const conclusions = selectExplanations(verdicts, EXPLANATIONS);
    return { question: QUESTION, conclusions, stories: tellAll(ROUNDS_DRAWN), verdicts, curves: [curve] };
  },
};
