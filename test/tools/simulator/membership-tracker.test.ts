import { describe, expect, it } from 'vitest';
import { membershipOf } from '../../../machines/raft/membership.ts';
import { MembershipTracker } from '../../../src/tools/simulator/membership-tracker.ts';

const at = (index: number, ...voters: string[]) => ({ index, membership: membershipOf(voters) });

describe('the membership tracker', () => {
  it('corrupts only as many disks as the cluster can tolerate', () => {
    const memberships = new MembershipTracker();
    memberships.see('n1', [at(0, 'n1', 'n2', 'n3', 'n4', 'n5')]);
    expect(memberships.canLose('n2', 0)).toBe(true);
    memberships.corrupt.add('n2');
    expect(memberships.canLose('n3', 0)).toBe(true);
    memberships.corrupt.add('n3');
    expect(memberships.canLose('n4', 0)).toBe(false);
  });

  it('never corrupts a disk in a cluster of one or two nodes', () => {
    const memberships = new MembershipTracker();
    memberships.see('n1', [at(0, 'n1', 'n2')]);
    expect(memberships.canLose('n1', 0)).toBe(false);
  });

  it('considers the memberships in every log, and requested changes', () => {
    const memberships = new MembershipTracker();
    memberships.see('n1', [at(0, 'n1', 'n2', 'n3')]);
    expect(memberships.canLose('n3', 0)).toBe(true);
    memberships.see('n2', [at(0, 'n1', 'n2', 'n3'), at(9, 'n3')]);
    expect(memberships.canLose('n3', 0)).toBe(false);
    memberships.see('n2', [at(0, 'n1', 'n2', 'n3')]);
    memberships.ask(membershipOf(['n1', 'n3']), 1000);
    expect(memberships.canLose('n3', 1000)).toBe(false);
    expect(memberships.canLose('n3', 7000)).toBe(true);
  });

  it('determines whether the other nodes can compensate for a stale disk', () => {
    const memberships = new MembershipTracker();
    const isCovered = (...others: string[]) => memberships.needsOneOf(new Set(others), 'n1');
    memberships.see('n1', [at(0, 'n1', 'n2', 'n3', 'n4', 'n5')]);
    expect(isCovered('n2', 'n3'), 'n1, n4 and n5 are a majority').toBe(false);
    expect(isCovered('n2', 'n3', 'n4')).toBe(true);
    memberships.see('n2', [at(9, 'n4', 'n5')]);
    expect(isCovered('n2', 'n3', 'n4'), 'n1 is no voter there').toBe(true);
  });

  it('needs both majorities of a joint membership', () => {
    const memberships = new MembershipTracker();
    memberships.corrupt.add('n3');
    const joint = { voters: ['n1', 'n2', 'n4'], outgoing: ['n2', 'n3'], learners: [] };
    expect(memberships.canBecome(joint)).toBe(false);
    expect(memberships.canBecome({ ...joint, outgoing: ['n1', 'n2', 'n3'] })).toBe(true);
  });
});
