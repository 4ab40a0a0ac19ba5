import type { Model } from '../model.ts';
import { gossipModel } from './gossip.ts';
import { createRaftSearch, RAFT_SEARCHES, raftModel } from './raft-searches.ts';
import { sessionModel } from './session.ts';

/** A bound on how many times something may happen in one run of a protocol. */
export type ProtocolLimit = {
  /** The minimum value. Default: 0. */
  readonly least?: number;
  readonly usual: number;
  readonly most: number;
  readonly help: string;
};

/** One of the searches that together check a protocol. */
export type ProtocolSearch = {
  /** The situation that it explores. */
  readonly name: string;
  /** What may happen in it. */
  readonly limits: { readonly [name: string]: number };
  readonly createModel: () => Model;
};

/** A built-in protocol that `actorum check` can explore. */
export type Protocol = {
  readonly name: string;
  readonly purpose: string;
  readonly limits: { readonly [name: string]: ProtocolLimit };
  readonly modelOf: (limits: { readonly [name: string]: number }) => Model;
  /** The searches to run if the user sets no bounds. Without any, one search runs with the usual bounds. */
  readonly searches: readonly ProtocolSearch[];
};

const nodeLimit = (usual: number, most: number) => ({ least: 1, usual, most, help: 'number of nodes' });

export const PROTOCOLS: readonly Protocol[] = [
  {
    name: 'raft',
    purpose: 'elections, log, commits and reads of a Raft cluster',
    limits: {
      nodes: nodeLimit(3, 5),
      deposed: { usual: 0, most: 1, help: 'initial leaders that never learn of their successor' },
      timeouts: { usual: 1, most: 9, help: 'elections that nodes start' },
      writes: { usual: 1, most: 9, help: 'client writes' },
      reads: { usual: 0, most: 9, help: 'client reads' },
      crashes: { usual: 0, most: 9, help: 'node crashes that preserve the disk' },
      'lost-disks': { usual: 0, most: 2, help: 'restarts of one node with an empty disk' },
      heartbeats: {
        usual: 0,
        most: 9,
        help: 'leader heartbeats and quorum checks',
      },
      changes: { usual: 0, most: 2, help: 'removals of voters by an operator' },
      transfers: { usual: 0, most: 2, help: 'leadership transfers' },
    },
    modelOf: raftModel as never,
    searches: RAFT_SEARCHES.map((search) => ({
      name: search.name,
      limits: { nodes: 3, ...search.limits },
      createModel: () => createRaftSearch(search) as Model,
    })),
  },
  {
    name: 'session',
    purpose: 'a client that reads its writes at any node',
    limits: {
      nodes: nodeLimit(3, 5),
      writes: { usual: 2, most: 9, help: 'client writes' },
      reads: { usual: 2, most: 9, help: 'client reads' },
      crashes: { usual: 1, most: 9, help: 'crashes of followers, which lose their memory' },
    },
    modelOf: sessionModel as never,
    searches: [],
  },
  {
    name: 'gossip',
    purpose: 'the conflict store: no concurrent write is lost, and all nodes agree in the end',
    limits: {
      nodes: nodeLimit(2, 5),
      writes: { usual: 2, most: 9, help: 'client writes' },
      rounds: { usual: 1, most: 9, help: 'anti-entropy rounds' },
    },
    modelOf: gossipModel as never,
    searches: [],
  },
];
