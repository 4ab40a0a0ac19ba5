import type { Model } from '../model.ts';
import { gossipModel } from './gossip.ts';
import { ownershipModel } from './ownership.ts';
import { raftModel } from './raft.ts';
import { requestsModel } from './requests.ts';
import { sessionModel } from './session.ts';

/** A limit of a protocol: how often something may happen in a run. */
export type Limit = {
  /** Default: 0. */
  readonly least?: number;
  readonly usual: number;
  readonly most: number;
  readonly help: string;
};

/** A built-in protocol. A new one needs an entry here. */
export type Protocol = {
  readonly name: string;
  readonly purpose: string;
  readonly limits: { readonly [name: string]: Limit };
  readonly modelOf: (limits: { readonly [name: string]: number }) => Model;
  /** If the user gives no limit, each of these changes to the defaults is a further search. */
  readonly furtherSearches: readonly { readonly [name: string]: number }[];
};

function protocol<const N extends string>(
  name: string,
  purpose: string,
  limits: { readonly [name in N]: Limit },
  modelOf: (limits: { readonly [name in N]: number }) => Model<never, never, never>,
  furtherSearches: Protocol['furtherSearches'] = [],
): Protocol {
  return { name, purpose, limits, modelOf: modelOf as never, furtherSearches };
}

const nodes = (usual: number, most: number) => ({ least: 1, usual, most, help: 'nodes of the cluster' });

export const PROTOCOLS: readonly Protocol[] = [
  protocol(
    'raft',
    'elections, log, commits and reads of a Raft cluster',
    {
      nodes: nodes(3, 5),
      deposed: { usual: 0, most: 1, help: 'leaders at the start that never hear of their successor' },
      timeouts: { usual: 1, most: 9, help: 'elections that nodes start' },
      writes: { usual: 1, most: 9, help: 'writes of clients' },
      reads: { usual: 0, most: 9, help: 'reads of clients' },
      crashes: { usual: 0, most: 9, help: 'crashes of nodes, which keep what is on their disks' },
      'lost-disks': { usual: 0, most: 2, help: 'restarts of one node with an empty disk' },
      heartbeats: {
        usual: 0,
        most: 9,
        help: 'heartbeats of leaders, and checks that they still have a majority',
      },
      changes: { usual: 0, most: 2, help: 'removals of voters by an operator' },
    },
    raftModel as never,
    [{ deposed: 1, timeouts: 0, writes: 0, reads: 1, 'lost-disks': 1 }],
  ),
  protocol(
    'requests',
    'how a write gets into the log once, whatever is repeated',
    {
      nodes: nodes(2, 5),
      writes: { usual: 2, most: 9, help: 'writes of clients' },
      elections: { usual: 2, most: 9, help: 'changes of the leader' },
    },
    requestsModel as never,
  ),
  protocol(
    'session',
    'a client that reads its writes at any node',
    {
      nodes: nodes(3, 5),
      writes: { usual: 2, most: 9, help: 'writes of the client' },
      reads: { usual: 2, most: 9, help: 'reads of the client' },
      crashes: { usual: 1, most: 9, help: 'crashes of followers, which lose their memory' },
    },
    sessionModel as never,
  ),
  protocol(
    'gossip',
    'the conflict store: no concurrent write is lost, and all nodes agree in the end',
    {
      nodes: nodes(2, 5),
      writes: { usual: 2, most: 9, help: 'writes of clients' },
      rounds: { usual: 1, most: 9, help: 'comparisons that nodes start with another one' },
    },
    gossipModel as never,
  ),
  protocol(
    'ownership',
    'workers on PostgreSQL: leases, reads, the fence, and how they share the partitions',
    {
      nodes: { least: 1, usual: 2, most: 4, help: 'workers' },
      partitions: { least: 1, usual: 2, most: 4, help: 'partitions of the actors' },
      writes: { usual: 2, most: 9, help: 'steps of actors' },
      reads: { usual: 0, most: 9, help: 'reads of clients' },
      promotions: {
        usual: 0,
        most: 2,
        help: 'promotions of a synchronous standby, while the old primary runs on',
      },
      timeouts: { usual: 1, most: 9, help: 'leases that end, in the database or only for their worker' },
      stops: { usual: 0, most: 4, help: 'workers that stop on purpose' },
      duplicates: { usual: 0, most: 9, help: 'statements that arrive a second time, and late' },
    },
    ownershipModel as never,
    [{ partitions: 1, writes: 1, reads: 2, promotions: 1, timeouts: 0 }],
  ),
];
