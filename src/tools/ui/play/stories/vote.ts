import { all, each, isIn, noted, onlyAsked } from './facts.ts';
import type { Story } from './story.ts';

const RESTART = ['kill:n2', 'start:n2'];

/** Persistent state (paper figure 2), and docs/raft.md#persist-first. */
export const vote: Story = {
  id: 'vote',
  name: 'Lost vote',
  title: 'A vote that was not on disk',
  options: 'seed=16&nodes=3',
  scenes: [
    {
      text: 'n1 and n3 cannot hear each other, and both want to lead term 1. The vote of n2 will decide. A slow disk delays the request of n3.',
      moves: ['cut:n1:n3', 'disk:n3:330', 'disk:n2:30'],
      until: isIn('n1 n3', 'candidate.vote'),
    },
    {
      text: 'n2 chooses n1. But no response leaves yet: n2 first writes the vote to its disk.',
      until: each(
        'n2',
        ({ raft, diskChecker }) => raft?.context.votedFor === 'n1' && diskChecker.durable.votedFor === null,
      ),
    },
    {
      text: 'We restart n2 before its disk is done. It forgets the vote, and later votes for n3. That does no harm: n1 never got the first vote.',
      moves: RESTART,
      until: all(isIn('n3', 'leader'), isIn('n1', 'candidate')),
    },
    {
      text: 'We go back in time, and let the disk finish. Now the vote leaves, and n1 leads term 1.',
      back: 1,
      until: all(isIn('n1', 'leader'), onlyAsked('n1 n3')),
    },
    {
      text: 'We cut n1 off, and restart n2. Then the request of n3 arrives. n2 has found its vote on its disk, and says no.',
      moves: ['cut:n1:n2', ...RESTART],
      until: noted('n2 refuses n3'),
    },
  ],
  question: {
    text: 'We go back once more, with a bug: a vote does not survive a restart. Can you get two leaders in one term?',
    hint: 'Select n2, kill it, and restart it.',
    back: 3,
    options: 'bug=forgotten-vote',
    moves: ['cut:n1:n2'],
    waitsFor: 'start',
    isSolved: ({ result }) => result?.failure?.includes('Election Safety') === true,
    isMissed: (session) => noted('n2 refuses n3')(session) || !isIn('n3', 'candidate.vote')(session),
    solution: RESTART,
    answer:
      'n2 has voted twice, and term 1 has two leaders. They could commit different values. So a vote must be on disk before it leaves.',
  },
};
