import type { Prng } from '../../core/util/prng.ts';
import type { Fault, FaultyCluster, MemberChange } from './fault.ts';

/**
 * An operator asks some node for a change that makes sense for the current members, and does not wait for the response.
 */
export const membership: Fault<null> = {
  name: 'membership',
  colour: '#34608f',
  help: 'nodes are added, promoted and removed, including the leader or several at once',
  breaks: () => [],
  parameter: null,
  needsOwnNodes: true,
  perSecond: 0.5,
  drawn: { share: 0.4, as: ['@0.5', '@2'] },
  needsLog: true,
  needsSpares: true,
  inject({ prng, members, changeMembers }) {
    const present = members();
    const change = present === null ? null : draw(prng, present);
    const via = change === null ? null : changeMembers(change);
    if (change === null || via === null) return null;
    const parts = Object.entries(change).filter(([, names]) => names.length > 0);
    return {
      nodes: [...change.add, ...change.learners, ...change.remove],
      text: `${parts.map(([what, names]) => `${what} ${names.join(' ')}`).join(', ')}, via ${via}`,
    };
  },
};

type Members = NonNullable<ReturnType<FaultyCluster['members']>>;

/** @returns null when the drawn change would change nothing */
function draw(prng: Prng, { leader, voters, learners, outside }: Members): MemberChange | null {
  const one = (names: readonly string[]) => (names.length === 0 ? [] : [prng.pick(names)]);
  const some = (names: readonly string[]) => prng.shuffled(names).slice(0, 1 + prng.below(2));
  const draws: readonly (() => Partial<MemberChange>)[] = [
    () => ({ learners: one(outside) }),
    () => ({ add: some(learners) }),
    () => ({ add: some(learners) }),
    () => ({ remove: one(voters) }),
    () => ({ remove: [leader] }),
    () => ({ remove: one(learners) }),
    // The old and the new voters may share only the leader, or no node at all.
    () => ({ add: some([...learners, ...outside]), remove: some(voters) }),
  ];
  const change = { add: [], learners: [], remove: [], ...prng.pick(draws)() };
  return change.add.length + change.learners.length + change.remove.length === 0 ? null : change;
}
