import { cutsBetween } from '../session.ts';
import {
  all,
  type Fact,
  FIVE,
  hasCommitted,
  hasLogged,
  hasNoLeader,
  isIn,
  isSettled,
  noted,
  waited,
} from './facts.ts';
import type { Story } from './story.ts';

/** All nodes run, and none of them is linked to two others. */
const hasNoMajority: Fact = ({ hosts, run }) =>
  hosts.every(
    (a) => !a.isDown && hosts.filter((b) => a !== b && run.network.links.isSound(a.name, b.name)).length < 2,
  );

/** Paper section 5.3, and CheckQuorum (thesis section 6.2). */
export const minority: Story = {
  id: 'minority',
  name: 'Minority',
  title: 'Why a minority stays silent',
  options: 'seed=11',
  opens: isSettled,
  scenes: [
    {
      text: 'The network splits: n1 and n2 cannot reach the other three. n1 does not know that yet. It takes write 1, and copies it to n2.',
      moves: [...cutsBetween(['n1', 'n2'], ['n3', 'n4', 'n5']), 'write:n1'],
      until: hasLogged('n1 n2', '1'),
    },
    {
      text: 'Two copies are not a majority, so the boxes stay hollow. n1 gives up its crown. The other three are a majority, and elect n4.',
      until: all(isIn('n1', 'follower'), isIn('n4', 'leader.serving')),
    },
    {
      text: 'n4 commits write 2. Write 1 never gets an “ok”. If both sides confirmed writes, they would disagree about the value.',
      moves: ['write:n4'],
      until: all(noted('write 2: ok'), noted('write 1: not confirmed')),
    },
    {
      text: 'We repair the network. n1 and n2 drop their hollow entry, and take the log of n4. They have broken no promise, because they made none.',
      moves: ['repair'],
      until: all(hasCommitted(FIVE, '2'), (session) => !hasLogged('n1', '1')(session)),
    },
  ],
  question: {
    text: 'Can you silence the whole cluster without killing a node?',
    hint: 'Drag across links to cut them. No node may keep two links.',
    forbids: ({ verb }) => verb === 'kill',
    isSolved: all(hasNoLeader, hasNoMajority, waited(500)),
    solution: [...cutsBetween(['n1', 'n2'], ['n3', 'n4', 'n5']), ...cutsBetween(['n3', 'n4'], ['n5'])],
    answer:
      'Yes. Every group is a minority now, so no node leads. Raft gives no response rather than a wrong one.',
  },
};
