import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { roleOf } from '../../core/maelstrom/protocol/roles.ts';
import { inWords } from '../../core/util/usage.ts';

/** The notes below a failed run that name its faults, each with the assumption that rules it out. */

/**
 * With a `gap`, a message arrives while an earlier one on its link never does. That one is either lost or overtaken.
 * A `retry` is a duplicate whose effect the protocol also causes itself, on a network without duplicates.
 */
export type NetworkFault = 'loss' | 'duplicate' | 'retry' | 'reordering' | 'gap';

export type RunFaults = {
  readonly network: readonly NetworkFault[];
  /** The nodes that crash. */
  readonly crashed: readonly string[];
  /** Whether the steps are known not to fail without each of these faults. */
  readonly areNeeded: boolean;
};

const NETWORK_FAULTS = {
  loss: ['a lost message', 'the protocol leaves retries to the links', 'lossy: false'],
  duplicate: ['a duplicate', 'each message arrives at most once', 'duplicating: false'],
  reordering: ['a message that overtakes an earlier one', 'each link is FIFO', 'ordered: true'],
  gap: [
    'a message that arrives while an earlier one on its link is missing',
    'each link is reliable and FIFO',
    'lossy: false, ordered: true',
  ],
} as const;

const RETRY_NOTES = {
  found:
    'These steps have a duplicate, but a retry has the same effect, so ruling out duplicates would not help.',
  notSought: ' That does not rule out a retry with the same effect, which "actorum check" looks for.',
};

/** A fault that the protocol rules out already gets no note. An option of the command has asked for it. */
export function describeFaults(
  { network, roles }: Pick<ProtocolDefinition, 'network' | 'roles'>,
  nodes: readonly string[],
  faults: RunFaults,
): string[] {
  const lead = faults.areNeeded ? 'These steps need' : 'This run has';
  const isAllowed = {
    loss: network.lossy,
    duplicate: network.duplicating,
    retry: network.duplicating,
    reordering: !network.ordered,
    gap: true,
  };
  const notes = faults.network
    .filter((fault) => isAllowed[fault])
    .map((fault) => {
      if (fault === 'retry') return RETRY_NOTES.found;
      const [name, condition, option] = NETWORK_FAULTS[fault];
      const caveat = fault === 'duplicate' && !faults.areNeeded ? RETRY_NOTES.notSought : '';
      return `${lead} ${name}. If ${condition}, set network: { ${option} }.${caveat}`;
    });
  const crashed = [...new Set(faults.crashed)];
  if (crashed.length === 0) return notes;
  const recovering = crashed.filter((name) => roleOf(roles, nodes, name).failures === 'crash-recovery');
  const forgetful = recovering.find((name) => roleOf(roles, nodes, name).durable.length === 0);
  const stopping = recovering.length === 0 ? '' : " or failures: 'crash-stop' (a crashed node stays down)";
  const options = `failures: 'none' (no node crashes)${stopping}`;
  const advice =
    forgetful === undefined
      ? `If the protocol need not survive that, set ${options}.`
      : `By default, any node may crash, and restarts with only its "durable" fields, of which ${forgetful} has none. List the fields that it must keep, or declare ${options}.`;
  return [...notes, `${lead} a crash of ${inWords(crashed, 'and')}. ${advice}`];
}
