import { all, hasNoLeader, isIn, isSettled, onlyAsked, waited } from './facts.ts';
import type { Story } from './story.ts';

/** Paper section 5.2, with PreVote. */
export const election: Story = {
  id: 'election',
  name: 'Election',
  title: 'An election',
  options: 'seed=293',
  scenes: [
    {
      text: 'Five computers, called nodes, must agree on one leader. Each waits for a random time, shown by its ring. n1 runs out first, and asks who would vote for it.',
      until: all(isIn('n1', 'candidate.preVote'), isIn('n2 n3 n4 n5', 'follower')),
    },
    {
      text: 'The others would. So n1 starts a numbered round, term 1, and asks for real votes. Each node has one vote in each term.',
      until: all(isIn('n1', 'candidate.vote'), ({ transits }) =>
        transits.some(({ body }) => body.type === 'vote.request'),
      ),
    },
    {
      text: 'Three votes of five are a majority, and n1 gets the crown. No other node can collect three votes in this term.',
      until: all(isIn('n1', 'leader'), onlyAsked('n1')),
    },
    {
      text: 'The leader sends heartbeats, the small dots. Each one fills a ring again, so no follower starts an election.',
      until: all(isSettled, waited(1000)),
    },
    {
      text: 'Now we kill n1. The heartbeats stop, and the rings run out. n3 is the first to ask, and wins term 2.',
      moves: ['kill:n1'],
      until: all(isIn('n3', 'leader'), onlyAsked('n1 n3')),
    },
    {
      text: 'n1 restarts. It hears of the later term, and follows n3.',
      moves: ['start:n1'],
      until: isIn('n1', 'follower.following'),
    },
  ],
  question: {
    text: 'How many nodes must fail until the crown does not come back?',
    hint: 'Select a node and kill it. Then kill more.',
    isSolved: all(hasNoLeader, waited(700), ({ hosts }) => hosts.filter(({ isDown }) => isDown).length >= 3),
    solution: ['kill:n3', 'kill:n4', 'kill:n5'],
    answer:
      'Three. Two nodes can ask forever, but they never collect three votes. A cluster of five survives the loss of any two.',
  },
};
