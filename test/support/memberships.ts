import type { ChangeMembersOperation } from '../../machines/raft/admin.ts';
import type { Entry, RaftEffect, RaftEvent } from '../../machines/raft/events.ts';
import type { Membership } from '../../machines/raft/types.ts';
import { effectsOf, type RaftChart } from './raft-chart.ts';
import { RaftNetwork } from './raft-network.ts';

/** Short notations for tests of membership changes. */

export function members(
  voters: string,
  { outgoing = '', learners = '' }: { readonly outgoing?: string; readonly learners?: string } = {},
): Membership {
  return { voters: [...voters], outgoing: [...outgoing], learners: [...learners] };
}

/** Formats a membership: `abc`, `abc+d` with a learner, `abd<abc` in joint consensus. */
export function formatMembership({ voters, outgoing, learners }: Membership): string {
  const old = outgoing.length === 0 ? '' : `<${outgoing.join('')}`;
  return `${voters.join('')}${old}${learners.length === 0 ? '' : `+${learners.join('')}`}`;
}

export function memberEntry(term: number, membership: Membership): Entry {
  return { term, op: { type: 'members', membership }, origin: null, number: 0, bytes: 150 };
}

export type Wished = Partial<Omit<ChangeMembersOperation, 'type'>>;

export function change(wished: Wished): ChangeMembersOperation {
  return { type: 'change_members', add: [], learners: [], remove: [], ifIndex: null, ...wished };
}

/** Higher than the numbers of client requests in tests, because a node numbers both together. */
let asked = 1000;

/** Returns a new request to the leader of the node's term. It comes from node `a` by default. */
export function changeRequest(
  chart: RaftChart,
  wished: Wished,
  by: { readonly node?: string; readonly term?: number; readonly number?: number } = {},
): Extract<RaftEvent, { type: 'change.requested' }> {
  asked += 1;
  const { node = 'a', term = chart.context.term, number = asked } = by;
  return {
    type: 'change.requested',
    by: { node, term, incarnation: 1, number },
    floor: number,
    change: change(wished),
  };
}

/** The replies to operators: `change_members_ok`, or the code and the text of an error. */
export function told(effects: readonly RaftEffect[]): string[] {
  return effectsOf(effects, 'request.settled').map(({ outcome }) =>
    outcome.type === 'error' ? `${outcome.code} ${outcome.text}` : outcome.type,
  );
}

/** A cluster of `voters`, led by the first one, and other running nodes that belong to no cluster. */
export function network(voters: string, others = ''): RaftNetwork {
  const own = { voters: [...voters] };
  const inputs = [...voters].map((id) => [id, own] as const);
  const strangers = [...others].map((id) => [id, { voters: [] }] as const);
  const all = new RaftNetwork([...voters, ...others], Object.fromEntries([...inputs, ...strangers]));
  all.elect(voters[0]!);
  return all;
}

/** Requests a change at a node. No message is delivered yet. */
export function ask(all: RaftNetwork, id: string, wished: Wished): readonly RaftEffect[] {
  return all.step(id, changeRequest(all.node(id), wished));
}
