import { cutsBetween } from '../session.ts';
import { all, each, type Fact, FIVE, hasCommitted, isIn, isSettled, noted } from './facts.ts';
import type { Story } from './story.ts';

/** A leader that is cut off soon after this check keeps its crown for the longest time. */
const hasJustCheckedQuorum: Fact = ({ seen, nowMs }) => {
  const sinceMs = nowMs - (seen.get('n1')?.timers.get('quorum')?.setMs ?? 0);
  return sinceMs > 30 && sinceMs < 80;
};

/** Thesis section 6.4. */
export const staleRead: Story = {
  id: 'stale-read',
  name: 'Stale read',
  title: 'A stale read that ReadIndex prevents',
  options: 'seed=18&min-delay-ms=14&max-delay-ms=20&client-delay-ms=18',
  opens: isSettled,
  scenes: [
    {
      text: 'The client writes 1, and all nodes commit it.',
      moves: ['write:n1'],
      until: hasCommitted(FIVE, '1'),
    },
    {
      text: 'The client reads. n1 knows the value, but first it asks: “do I lead?” It responds when a majority agrees. This check is called ReadIndex.',
      moves: ['read:n1'],
      until: all(noted('read: 1'), hasJustCheckedQuorum),
    },
    {
      text: 'Why the check? We cut n1 off, and the others elect n3. For a moment, two nodes believe that they lead.',
      moves: cutsBetween(['n1'], ['n2', 'n3', 'n4', 'n5']),
      until: isIn('n1 n3', 'leader'),
    },
    {
      text: 'The client writes 2 at n3, and gets its “ok”. The value at n1 is now out of date.',
      moves: ['write:n3'],
      until: all(noted('write 2: ok'), isIn('n1', 'leader')),
    },
    {
      text: 'The client reads at n1. Again n1 asks whether it leads.',
      moves: ['read:n1'],
      until: each('n1', ({ raft }) => raft?.context.reads.pending.length === 1),
    },
    {
      text: 'No node responds, and n1 steps down. The read fails, and the client can try another node. It never sees the old value.',
      until: noted('read: failed'),
    },
  ],
  question: {
    text: 'We go back in time, and remove the check from the code. The value is 2. Can you make the cluster give a wrong response?',
    hint: 'Select the node that only believes that it leads, and read.',
    back: 3,
    options: 'bug=stale-read',
    isSolved: ({ notes }) => notes.filter(({ text }) => text.includes('read: 1”')).length > 1,
    isMissed: (session) => !isIn('n1', 'leader')(session),
    solution: ['read:n1'],
    answer:
      'n1 says 1, after the client was told that 2 is written. This is a stale read. A leader learns that it still leads only by asking.',
  },
};
