/**
 * The protocol charts with their events and effects, and the clocks. XState's `InputFrom` and `ContextFrom` give the
 * other types of a chart.
 * @module actorum/machines
 */

import { gossipMachine } from './gossip/gossip.machine.ts';
import { tombstoneMachine } from './gossip/tombstone.machine.ts';
import { maelstromIoMachine } from './maelstrom/maelstrom-io.machine.ts';
import { raftMachine } from './raft/raft.machine.ts';
import { linearRegisterMachine } from './register/linear.machine.ts';
import { lwwRegisterMachine } from './register/lww.machine.ts';
import { siblingsRegisterMachine } from './register/siblings.machine.ts';
import { requestMachine } from './requests/request.machine.ts';
import { durableActorMachine } from './server/durable-actor.machine.ts';
import { executorMachine } from './server/executor.machine.ts';
import { leaseMachine } from './server/lease.machine.ts';
import { ownershipMachine } from './server/ownership.machine.ts';
import { rywReadMachine } from './session/ryw-read.machine.ts';
import { sessionMachine } from './session/session.machine.ts';
import { tokenWaitMachine } from './session/token-wait.machine.ts';

/** All charts, each with its purpose in one line. */
export const catalogue = [
  {
    name: 'raft',
    machine: raftMachine,
    title: 'Raft',
    purpose: 'One node of a Raft cluster: elections, log replication and commitment.',
    sources: [
      'Raft paper (Ongaro and Ousterhout 2014, extended version) 5.1: terms',
      'Raft paper 5.2: leader election',
      'Raft paper 5.3: log replication',
      'Raft paper 5.4: safety, by restricting who can be elected and which entries a majority commits',
      'Raft paper 8: the no-op with which a leader begins its term',
      'Ongaro, thesis (2014) 3.10: leadership transfer',
      'Thesis 4.1 and 4.3: membership changes, one at a time, by joint consensus',
      'Thesis 4.2.1: new servers catch up before they vote',
      'Thesis 4.2.2: a leader that is removed steps down',
      'Thesis 4.2.3: servers that disrupt a live leader',
      'Ongaro 2015, bug in single-server membership changes (raft-dev): a leader must first commit an entry in its own term',
      'Thesis 6.2: a leader that does not hear from a majority steps down (CheckQuorum)',
      'Thesis 6.4: reads that bypass the log (ReadIndex)',
      'Thesis 9.6: PreVote',
    ],
    overview: {
      states: {
        follower: "replicates the leader's log",
        'follower.waiting': 'knows no leader',
        'follower.following': 'trusts its leader',
        candidate: 'wants to lead',
        'candidate.preVote': 'asks whether it could win',
        'candidate.vote': 'asks for votes in a new term',
        leader: 'orders all requests in its log',
        'leader.establishing': 'commits a first entry',
        'leader.serving': 'serves reads and writes',
        'leader.changing': 'old and new members decide',
        'leader.transferring': 'updates its successor',
      },
      transitions: {
        'election.timeout': 'election timeout',
        'campaign.request': 'leader hands over',
        'append.request': 'hears from a leader',
        'snapshot.request': 'hears from a leader',
        'term.seen': 'sees a newer term',
        'always [hasMajority]': 'wins a majority',
        'election.timeout [mayFoundCluster]': 'wins a majority',
        'always [hasLost]': 'loses the vote',
        'vote.request': 'votes for another',
        'prevote.request': 'lets another go first',
        'quorum.timeout': 'loses its majority',
        'quorum.timeout [hasStalledDisk]': 'its disk stalls',
        'always [isEstablished]': 'committed',
        'always [isEstablishedInChange]': 'change in progress',
        'change.requested': 'members change',
        'always [isChangeComplete]': 'committed',
        'turn.ended [isRemoved]': 'is removed',
        'transfer.requested': 'hands over',
        'transfer.timeout': 'takes too long',
      },
    },
  },
  {
    name: 'request',
    machine: requestMachine,
    title: 'Client request',
    purpose: 'How a request ends: with its outcome, a definite error, or an indefinite one.',
    sources: [
      'Raft paper (Ongaro and Ousterhout 2014, extended version) 8: clients find the leader through any server',
      'Ongaro, thesis (2014) 6.3: a request that is in the log twice is applied once',
    ],
    overview: {
      states: {
        inNoLog: 'has not happened',
        perhapsInLog: 'may still happen',
        responded: 'the outcome',
        refused: 'did not happen: error 11',
        unknown: 'may have happened: error 0 or 13',
      },
      transitions: {
        'forward.due': 'a write is forwarded',
        'outcomes.received': 'outcome arrives',
        'deadline.passed': 'no response in time',
        'queue.full': 'queue is full',
        'node.failed': 'disk fails',
      },
    },
  },
  {
    name: 'maelstrom-io',
    machine: maelstromIoMachine,
    title: 'Maelstrom I/O',
    purpose: "A node's side of Maelstrom's protocol: init, requests and replies, shutdown.",
    sources: ["Maelstrom's protocol: messages, init, echo, and the workload lin-kv with its error codes"],
    overview: {
      states: {
        awaitingInit: 'has no name yet',
        serving: 'serves clients and peers',
        draining: 'finishes open requests',
        failed: 'refuses all requests',
        closed: 'writes nothing more',
      },
      transitions: {
        'init.received': 'init',
        'input.ended': 'end of input',
        'drain.completed': 'all replies sent',
        'node.failed': 'disk fails',
      },
    },
  },
  {
    name: 'linear-register',
    machine: linearRegisterMachine,
    title: 'Linearizable register',
    purpose: 'One key of the linearizable store.',
    sources: [
      'Herlihy and Wing 1990, Linearizability: the register that the log makes atomic',
      "Maelstrom's workload lin-kv: read, write and cas, with errors 20 and 22",
    ],
  },
  {
    name: 'lease',
    machine: leaseMachine,
    title: 'Lease',
    purpose: 'Deletes its keys when a client stops renewing it, and never earlier.',
    sources: [
      'Gray and Cheriton 1989, Leases: a right that ends after a time, without synchronized clocks',
      'Burrows 2006, The Chubby lock service, section 2.9: the timer of leases stops while there is no leader',
    ],
  },
  {
    name: 'lww-register',
    machine: lwwRegisterMachine,
    title: 'Last-writer-wins register',
    purpose: 'One key of the conflict store in lww mode: it keeps the entry with the highest timestamp.',
    sources: [
      'Johnson and Thomas 1975, The Maintenance of Duplicate Databases (RFC 677): the last writer wins, and deletions are kept',
      'Shapiro, Preguiça, Baquero, Zawirski 2011, A Comprehensive Study of Convergent and Commutative Replicated Data Types: LWW-Register',
    ],
  },
  {
    name: 'siblings-register',
    machine: siblingsRegisterMachine,
    title: 'Siblings register',
    purpose: 'One key of the conflict store in vv mode: it keeps all concurrent versions.',
    sources: [
      'Parker et al. 1983, Detection of Mutual Inconsistency in Distributed Systems: version vectors',
      'DeCandia et al. 2007, Dynamo: siblings, and contexts that are handed back',
      'Preguiça et al. 2010, Dotted Version Vectors: why one entry for each server is not enough for siblings',
    ],
  },
  {
    name: 'session',
    machine: sessionMachine,
    title: 'Session',
    purpose:
      'What one client has seen: a log index, or a clock of the conflict store. Its next read must not return an older state.',
    sources: [
      'Terry et al. 1994, Session Guarantees for Weakly Consistent Replicated Data: read your writes, monotonic reads',
    ],
  },
  {
    name: 'ryw-read',
    machine: rywReadMachine,
    title: 'Waiting read',
    purpose: 'One read that waits until this node is up to date, or goes to the leader.',
    sources: [
      'Terry et al. 1994, Session Guarantees for Weakly Consistent Replicated Data: read your writes, monotonic reads',
      'Ongaro, thesis (2014) 6.4: the leader confirms a read with a majority, without the log',
    ],
  },
  {
    name: 'token-wait',
    machine: tokenWaitMachine,
    title: 'Token wait',
    purpose: 'One request that waits until a node of the conflict store has the writes of its session.',
    sources: [
      'Terry et al. 1994, Session Guarantees for Weakly Consistent Replicated Data: version vectors as tokens',
    ],
  },
  {
    name: 'gossip',
    machine: gossipMachine,
    title: 'Gossip',
    purpose:
      'Replication between two nodes of the conflict store: it sends changes immediately, and periodically compares contents.',
    sources: [
      'Demers et al. 1987, Epidemic Algorithms for Replicated Database Maintenance: direct mail, and anti-entropy',
      'Merkle 1987, A Digital Signature Based on a Conventional Encryption Function: hash trees',
    ],
  },
  {
    name: 'tombstone',
    machine: tombstoneMachine,
    title: 'Tombstone',
    purpose: 'One deletion at one node, until every node has it and its tombstone can be removed.',
    sources: [
      'Demers et al. 1987, Epidemic Algorithms for Replicated Database Maintenance 2: death certificates',
      'Wuu and Bernstein 1984, Efficient Solutions to the Replicated Log and Dictionary Problems: what everybody knows may be forgotten',
    ],
  },
  {
    name: 'durable-actor',
    machine: durableActorMachine,
    title: 'Durable actor',
    purpose: "One actor of a user's machine: when its code runs, and what happens if a step fails.",
    sources: [
      'Budhiraja et al. 1993, The Primary-Backup Approach: one server executes, the others copy its results',
    ],
  },
  {
    name: 'executor',
    machine: executorMachine,
    title: 'Executor',
    purpose: "The process that runs the user's code: when its node restarts it, and which actor is blamed.",
    sources: [
      'Armstrong 2003, Making reliable distributed systems in the presence of software errors 5.2: supervisors restart their workers',
    ],
  },
  {
    name: 'ownership',
    machine: ownershipMachine,
    title: 'Ownership',
    purpose: 'One worker on PostgreSQL: its lease, and the partitions that it claims and releases.',
    sources: [
      'Gray and Cheriton 1989, Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache Consistency',
      'Burrows 2006, The Chubby Lock Service 2.4: the store checks the generation of a lock with each request',
    ],
  },
] as const;

export * as dotted from './clocks/dotted.ts';
export * as hybrid from './clocks/hybrid.ts';
export * as lamport from './clocks/lamport.ts';
export * as trueTime from './clocks/true-time.ts';
export * as versionVector from './clocks/version-vector.ts';
export * as wall from './clocks/wall.ts';
export type { GossipEffect, GossipEvent } from './gossip/gossip.machine.ts';
export type { TombstoneEffect, TombstoneEvent } from './gossip/tombstone.machine.ts';
export type { MaelstromEffect, MaelstromEvent } from './maelstrom/events.ts';
export type { RaftEffect, RaftEvent } from './raft/events.ts';
export { triage } from './raft/terms.ts';
export type { RegisterEffect, RegisterEvent } from './register/linear.machine.ts';
export type { LwwEffect, LwwEvent } from './register/lww.machine.ts';
export type { SiblingsEffect, SiblingsEvent } from './register/siblings.machine.ts';
export * as versions from './register/versions.ts';
export type { RequestEffect, RequestEvent } from './requests/events.ts';
export type { DurableActorEffect, DurableActorEvent } from './server/durable-actor.machine.ts';
export type { ExecutorEffect, ExecutorEvent } from './server/executor.machine.ts';
export type { LeaseEffect, LeaseEvent } from './server/lease.machine.ts';
export type { OwnershipEffect, OwnershipEvent } from './server/ownership.machine.ts';
export type { RywReadEffect, RywReadEvent } from './session/ryw-read.machine.ts';
export type { SessionEffect, SessionEvent } from './session/session.machine.ts';
export type { TokenWaitEffect, TokenWaitEvent } from './session/token-wait.machine.ts';
export {
  durableActorMachine,
  executorMachine,
  gossipMachine,
  leaseMachine,
  linearRegisterMachine,
  lwwRegisterMachine,
  maelstromIoMachine,
  ownershipMachine,
  raftMachine,
  requestMachine,
  rywReadMachine,
  sessionMachine,
  siblingsRegisterMachine,
  tokenWaitMachine,
  tombstoneMachine,
};
