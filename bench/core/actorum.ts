import type { RaftMessage } from '../../machines/raft/events.ts';
import { RaftCore, type RaftTask } from '../../src/replica/raft/raft-core.ts';
import { VolatileDisk } from '../../src/storage/volatile-disk.ts';
import { type Cluster, operationOf } from './task.ts';

/**
 * Our own core: three raft actors, each with its outlet. No codec, no clients and no registers: what the peer's
 * `RawNode` does with a storage in memory, and no more.
 */
const NAMES = ['n1', 'n2', 'n3'] as const;

type Packet = { readonly to: string; readonly message: RaftMessage };

/** One Raft node without a host: what it sends is put on a queue. Of its timers only that for batches fires. */
class Member {
  readonly core: RaftCore;
  readonly #name: string;
  readonly #send: (packet: Packet) => void;
  applied = 0;
  /** When the followers get the entries that they did not get at once; null while none waits. */
  #batchMs: number | null = null;

  constructor(name: string, send: (packet: Packet) => void) {
    this.#name = name;
    this.#send = send;
    this.core = new RaftCore(name, new VolatileDisk(), {
      release: (effect) => this.#carryOut(effect),
      onSync: () => {},
      onFailure: ({ text }) => {
        throw new Error(text);
      },
    });
    this.core.start({ id: name, voters: NAMES, seed: 1 });
  }

  endTurn(): void {
    while (this.core.endTurn());
  }

  /** Sends the batch if its time has come. */
  checkBatch(nowMs: number): void {
    if (this.#batchMs === null || nowMs < this.#batchMs) return;
    this.#batchMs = null;
    this.core.tell({ type: 'batch.timeout' });
  }

  #carryOut(effect: RaftTask): void {
    if (effect.type === 'send') {
      // The effect belongs to this function, so the sender's name is put in without a copy.
      const message = effect.message as { from?: string };
      message.from = this.#name;
      this.#send({ to: effect.to, message: message as RaftMessage });
    } else if (effect.type === 'apply') {
      for (const { op } of effect.entries) if (op !== null) this.applied += 1;
    } else if (effect.type === 'timer.set' && effect.timer === 'batch') {
      this.#batchMs = performance.now() + effect.ms;
    }
  }
}

/** Three raft actors, of which the first leads. */
export function startActorum(): Cluster {
  let wire: Packet[] = [];
  const send = (packet: Packet) => {
    wire.push(packet);
  };
  const members = new Map(NAMES.map((name) => [name as string, new Member(name, send)]));
  const leader = members.get('n1') as Member;

  function settle(): void {
    leader.endTurn();
    while (wire.length > 0) {
      const packets = wire;
      wire = [];
      for (const { to, message } of packets) members.get(to)?.core.receive(message);
      for (const member of members.values()) member.endTurn();
    }
  }

  leader.core.tell({ type: 'election.timeout' });
  settle();
  const { term } = leader.core.actor.snapshot.context;
  if (!leader.core.actor.snapshot.matches({ leader: 'serving' })) throw new Error('n1 was to lead');

  return {
    commit(count, number) {
      const origin = { node: 'n1', incarnation: 1, floor: number };
      const entries = Array.from({ length: count }, (_, i) => {
        return { term, op: operationOf(number + i), origin, number: number + i, bytes: 90 };
      });
      leader.core.tell({ type: 'requests.proposed', from: 'n1', term, entries, reads: [] });
      leader.checkBatch(performance.now());
      settle();
    },
    applied() {
      // Followers get the rest with the next batches, and a heartbeat carries the last commit index.
      for (let batch = 0; batch < 100; batch += 1) {
        leader.checkBatch(Number.POSITIVE_INFINITY);
        settle();
      }
      leader.core.tell({ type: 'heartbeat.timeout' });
      settle();
      return [...members.values()].map(({ applied }) => applied);
    },
  };
}
