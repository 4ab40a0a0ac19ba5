import { expect, it } from 'vitest';
import type { StateValue, TraceRecord } from '../../../../../src/core/trace/format.ts';
import { apply, emptyWorld } from '../../../../../src/core/trace/world.ts';
import { headlineOf } from '../../../../../src/tools/ui/inspect/page/headline.ts';
import { Picture } from '../../../../../src/tools/ui/inspect/page/picture.ts';

const NODES = ['n1', 'n2', 'n3', 'n4', 'n5'];

const raft = (node: string, state: StateValue, term: number): TraceRecord => ({
  ...{ kind: 'step', t: 1, node, actor: 'raft', chart: 'raft', event: { type: 'e' } },
  state,
  context: { term },
});

const fault = (name: 'crash' | 'pause' | 'restart', ...nodes: string[]): TraceRecord => ({
  ...{ kind: 'fault', t: 2, fault: name, nodes, text: '' },
});

/** Partitions two groups, in both directions or only from the first to the second. */
const cut = (here: readonly string[], there: readonly string[], both = true): TraceRecord => {
  const links = here.flatMap((a) => there.map((b) => [a, b] as const));
  const back = links.map(([a, b]) => [b, a] as const);
  return { kind: 'fault', t: 2, fault: 'partition', cut: both ? [...links, ...back] : links, text: '' };
};

const followers = NODES.map((node) => raft(node, { follower: 'following' }, 3));
const led = [...followers, raft('n2', { leader: 'serving' }, 3)];

it.each<[string, readonly TraceRecord[]]>([
  ['No node is running yet.', []],
  [
    '4 nodes run; n1 is down.',
    [
      ...NODES.map(
        (from, id): TraceRecord => ({ kind: 'send', t: 1, id, from, to: 'c1', body: { type: 'init_ok' } }),
      ),
      fault('crash', 'n1'),
    ],
  ],
  ['No leader: the followers wait for one.', followers],
  [
    'No leader: n1 and n4 ask for votes.',
    [...followers, raft('n1', 'candidate', 4), raft('n4', 'candidate', 4)],
  ],
  ['n2 leads term 3.', led],
  ['n2 leads term 3; n4 is down.', [...led, fault('crash', 'n4')]],
  ['n2 leads term 3.', [...led, fault('crash', 'n4'), fault('restart', 'n4')]],
  ['n2 leads term 3; n1, n4 and n5 are down.', [...led, fault('crash', 'n1', 'n4', 'n5')]],
  ['n2 leads term 3; n4 is down; n5 is paused.', [...led, fault('crash', 'n4'), fault('pause', 'n5')]],
  ['n2 leads term 3; n1 is cut off from the others.', [...led, cut(['n1'], ['n2', 'n3', 'n4', 'n5'])]],
  ['n5 leads term 4, and n2 does not know it yet.', [...led, raft('n5', { leader: 'serving' }, 4)]],
  ['n2 leads term 3; n1 and n3 cannot reach each other.', [...led, cut(['n1'], ['n3'])]],
  ['n2 leads term 3; 3 links between nodes are cut.', [...led, cut(['n1'], ['n3', 'n4', 'n5'])]],
  ['n2 leads term 3; messages from n1 to n3 are lost.', [...led, cut(['n1'], ['n3'], false)]],
  [
    'n2 leads term 3; the network is split: n1 n2 | n3 n4 n5.',
    [...led, cut(['n1', 'n2'], ['n3', 'n4', 'n5'])],
  ],
])('%s', (sentence, records) => {
  const world = emptyWorld(NODES);
  for (const record of records) apply(world, record);
  expect(headlineOf(world)).toBe(sentence);
});

it("describes a user's protocol with its own messages", () => {
  const world = emptyWorld(NODES);
  const picture = new Picture(NODES);
  const records: TraceRecord[] = [
    {
      kind: 'step',
      t: 1,
      node: 'n1',
      actor: 'node',
      chart: 'commit node',
      event: { type: 'begin' },
      state: 'collecting',
      context: {},
    },
    { kind: 'send', t: 1, id: 1, from: 'n1', to: 'n2', body: { type: 'vote.request' } },
  ];
  for (const record of records) {
    apply(world, record);
    picture.add(record, world);
  }
  expect(headlineOf(world)).toBe('1 node runs.');
  expect(picture.arrows).toMatchObject([{ family: 'peer', text: 'vote.request' }]);
});
