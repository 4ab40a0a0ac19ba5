import { cutsBetween } from '../session.ts';
import { all, FIVE, hasCommitted, hasLogged, isIn, isSettled, noted } from './facts.ts';
import type { Story } from './story.ts';

/** Paper sections 5.3 and 5.4.1. */
export const survival: Story = {
  id: 'survival',
  name: 'Safe write',
  title: 'A write that survives its leader',
  options: 'seed=28',
  opens: isSettled,
  scenes: [
    {
      text: 'We cut two links. Then the client writes the value 1. The leader adds it to its log, the row of boxes. The box is hollow: the write is not safe yet.',
      moves: ['cut:n1:n4', 'cut:n1:n5', 'write:n1'],
      until: hasLogged('n1', '1'),
    },
    {
      text: 'n2 and n3 store a copy. Three of five disks have the write, so n1 commits it: the box fills. Only now does the client get its “ok”.',
      until: all(hasLogged('n2 n3', '1'), noted('write 1: ok')),
    },
    {
      text: 'We kill n1. n4 wants to lead, but it has never seen the write. n2 and n3 say no to a node whose log is behind theirs.',
      moves: ['kill:n1'],
      until: all(noted('n2 would not vote for n4, whose'), noted('n3 would not vote for n4, whose')),
    },
    {
      text: 'Every majority includes n2 or n3. So only a node that has the write can win. This time it is n2.',
      until: isIn('n2', 'leader'),
    },
    {
      text: 'We repair everything. n2 copies its log to the others. The write has survived.',
      moves: ['repair'],
      until: hasCommitted(FIVE, '1'),
    },
    {
      text: 'The client writes 2. The leader has it in its log, and the copies have just left.',
      moves: ['write:n2'],
      until: hasLogged('n2', '2'),
    },
  ],
  question: {
    text: 'Can you still make write 2 disappear?',
    hint: 'No copy may arrive. Select n2, and cut it off.',
    isSolved: (session) => {
      const name = session.leader?.name;
      return name !== undefined && isIn(name, 'leader.serving')(session) && !hasLogged(name, '2')(session);
    },
    isMissed: (session) => session.hosts.some(({ name }) => hasCommitted(name, '2')(session)),
    solution: cutsBetween(['n2'], ['n1', 'n3', 'n4', 'n5']),
    answer:
      'Yes: the new leader has never heard of it. But the client never got an “ok”. Raft promises to keep only what it has committed.',
  },
};
