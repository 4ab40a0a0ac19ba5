import { Prng } from '../src/core/util/prng.ts';
import type { Json } from '../src/tools/histories/index.ts';
import { linKv, outcomeOf } from '../src/tools/workloads/lin-kv.ts';
import type { Call, CallOutcome, Clients, Reply } from '../src/tools/workloads/workload.ts';

/** One kind of operation at a time, so that each has a figure of its own. */

export const WORKLOADS = ['echo', 'read', 'ryw_read', 'write', 'cas'] as const;
export type WorkloadName = (typeof WORKLOADS)[number];

const KEYS = 1000;
/** About as long as the other requests are. */
const ECHO_TEXT = 'please echo 42';

/** What a client does next, at the node that its number says. */
type Next = (client: number) => Omit<Call, 'node'>;

/** Clients that stay with their node. @param ended is told of each operation that was ok */
function clientsDoing(
  nodes: readonly string[],
  next: Next,
  ended: (client: number) => void = () => {},
): Clients {
  return {
    next: (client) => ({ node: nodes[client % nodes.length]!, ...next(client) }),
    ended(client: number, { operation }: Call, reply: Reply): CallOutcome {
      const outcome = outcomeOf(operation, reply);
      if (outcome.type === 'ok') ended(client);
      return outcome;
    },
    finalCalls: () => [],
  };
}

function callOf(f: string, key: Json, more: { readonly [field: string]: unknown } = {}): Omit<Call, 'node'> {
  return { operation: { f, key }, request: { type: f, key, ...more } };
}

/** @param round makes the keys of a cas fresh in each measurement */
export function createWorkload(
  name: WorkloadName,
  nodes: readonly string[],
  seed: number,
  round: number,
): Clients {
  const prng = new Prng(seed);
  if (name === 'echo')
    return clientsDoing(nodes, () => callOf('echo', null, { echo: ECHO_TEXT, key: undefined }));
  // Served by the node that is asked, once it has applied the client's token. The log is not empty, so 1 is shown.
  if (name === 'ryw_read') {
    const token = { prefer_follower: true, last_write_index: 1 };
    return clientsDoing(nodes, () => callOf('ryw_read', prng.below(KEYS), token));
  }
  if (name === 'read') return clientsDoing(nodes, () => callOf('read', prng.below(KEYS)));
  if (name === 'write') {
    return clientsDoing(nodes, () => callOf('write', prng.below(KEYS), { value: prng.below(KEYS) }));
  }
  // Each client counts up a key of its own, so that every cas succeeds.
  const counts: number[] = [];
  const next: Next = (client) => {
    const from = counts[client] ?? 0;
    return callOf('cas', `${round}/${client}`, { from, to: from + 1, create_if_not_exists: from === 0 });
  };
  return clientsDoing(nodes, next, (client) => {
    counts[client] = (counts[client] ?? 0) + 1;
  });
}

/** What Maelstrom's clients do in a short run of lin-kv: a third each of reads, writes and cas, of few keys. */
export function createMixedWorkload(nodes: readonly string[], count: number, seed: number): Clients {
  const mix = { read: 1, write: 1, cas: 1 };
  return linKv.clients({ prng: new Prng(seed), count, nodes: () => nodes, mix });
}
