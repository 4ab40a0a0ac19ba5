import { UsageError } from '../util/usage.ts';

/**
 * An option that both `sim` and `test` have means the same in both. These tables list all other options, each with what
 * to write in the command that lacks it.
 */

type Advice = { readonly [option: string]: string };

const each = (options: string, advice: string): Advice =>
  Object.fromEntries(options.split(' ').map((option) => [option, advice]));

const LEAVE_OUT = 'leave it out';
const LATENCY = 'write --latency MS, and for a range also --latency-dist uniform';

export const ONLY_IN_TEST: Advice = {
  '--bin': 'the simulator runs charts, not programs: write --protocol FILE',
  ...each('-n --node --nodes-file', 'write --nodes N for n1, n2, …, or --node-count N for n0, n1, …'),
  '--nemesis-interval': 'write a rate per second after each fault, such as --nemesis partition@0.1',
  '--clock-offset-ms': 'write --nemesis clock-skew:MS',
  ...each('--log-net-send --log-net-recv', 'write --trace FILE or --inspect to see every message'),
  ...each('--store --no-report', 'the simulator writes files only for --report FILE and --trace FILE'),
  ...each('--durable-args --data-dir --keep-data', `${LEAVE_OUT}, because simulated disks are in memory`),
  ...each('--settle-time --recovery-timeout --check-budget', `${LEAVE_OUT}, because the time is virtual`),
  ...each('--availability --mix --max-txn-length --max-writes-per-key --log-stderr', LEAVE_OUT),
};

export const ONLY_IN_SIM: Advice = {
  ...each('--min-delay-ms --max-delay-ms', LATENCY),
  '--crash-rate': 'write --nemesis kill@N',
  '--tail': 'write --trace FILE or --log-net-recv',
  '--verbose': `${LEAVE_OUT}, because faults and leaders are always printed`,
  '--jobs': `${LEAVE_OUT}, because tests run one after the other`,
  ...each(
    '--explain --crash-at --moves --fault-times',
    `${LEAVE_OUT}, because real processes cannot replay a run`,
  ),
  ...each(
    '--checkpoint-entries --trailing-entries --ryw-wait-ms --gossip-interval-ms --tombstone-grace-ms',
    'it is an option of the nodes, so write it after --',
  ),
  ...each('--actors --bug --value-bytes --client-delay-ms --sync-ms --journal-bytes', LEAVE_OUT),
};

/**
 * @param owner the command that has the options of `advice`
 * @throws UsageError if the arguments contain one of them
 */
export function refuseOptionsOf(owner: 'sim' | 'test', advice: Advice, args: readonly string[]): void {
  for (const arg of args) {
    const [option = ''] = arg.split('=');
    if (Object.hasOwn(advice, option))
      throw new UsageError(`only "actorum ${owner}" has the option ${option}`, advice[option]!);
  }
}
