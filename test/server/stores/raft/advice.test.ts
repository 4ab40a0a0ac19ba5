import { expect, it } from 'vitest';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import { describeMissingLeader } from '../../../../src/server/stores/raft/advice.ts';

const REPORTS = {
  whole: { hasLog: true, isRecovering: false },
  empty: { hasLog: false, isRecovering: true },
  silent: null,
} as const;

it.each([
  {
    states: ['empty', 'empty', 'empty'],
    advice: /^n1 has no leader and no data; a new cluster .*admin init/,
  },
  {
    states: ['empty', 'silent', 'silent'],
    advice: /no data; start n2 and n3 without deleting any data\. A new cluster .*admin init/,
  },
  { states: ['whole', 'whole', 'silent'], advice: /although a majority of the voters is running/ },
  {
    states: ['whole', 'silent', 'silent'],
    advice: /start n2 and n3 without deleting any data\. Only if .*admin recover/,
  },
  {
    states: ['empty', 'whole', 'silent'],
    advice: /start n3 without deleting any data\. Only if .*admin recover/,
  },
  {
    states: ['empty', 'whole', 'empty'],
    advice: /too many voters have lost their data\. .*keep all remaining directories.*admin recover/,
  },
] as const)(
  'a node without a leader gives advice that works if the voters are $states',
  ({ states, advice }) => {
    const voters = ['n1', 'n2', 'n3'];
    const reportOf = (node: string) => REPORTS[states[voters.indexOf(node)]!];
    expect(describeMissingLeader('n1', membershipOf(voters), reportOf)).toMatch(advice);
  },
);
