import { describe, expect, it } from 'vitest';
import type { RegisterOperation } from '../../machines/operations.ts';
import type { AppendRequest, ForwardResponse, PeerMessage } from '../../machines/raft/events.ts';
import { lengthOf } from '../../machines/util/json.ts';
import { RaftReplica } from '../../src/core/replica/raft/raft-replica.ts';
import { RegisterStore } from '../../src/core/replica/raft/registers/register-store.ts';
import { NodeStreams } from '../../src/core/replica/replica.ts';
import { listen } from '../../src/core/runtime/chart-actor.ts';
import { VolatileDisk } from '../../src/core/storage/volatile-disk.ts';
import { Schedule, simulatedTimers } from '../../src/tools/simulator/schedule.ts';
import { soakOnly } from '../support/more.ts';

/**
 * Found with real processes: 60 clients that wrote values of 100 KB stopped a cluster for as long as they
 * went on. Of 869 writes, 2 succeeded, and small writes failed, too.
 *
 * Cause: a node forwarded each request again after 300 ms, although the leader had it and was busy. The copies delayed
 * everything behind them, so that more requests were forwarded again. Besides, a node forwarded all requests at once: they
 * reached the leader after their clients had given up, and heartbeats waited behind them.
 *
 * Reads of large values did the same: the leader sent all values at once. With ninety clients that read 1 MB, it lost its
 * leadership again and again, and no small read was served.
 */

const NAMES = ['n1', 'n2', 'n3'];

/** Three nodes. Each reads all its messages from one pipe, at a limited speed. */
class SlowPipes {
  readonly schedule = new Schedule();
  /** The time at which each node will have read all messages that were sent to it so far. */
  readonly #readMs = new Map<string, number>();
  readonly #nodes = new Map<string, RaftReplica>();
  readonly #waiting = new Map<string, (isServed: boolean) => void>();
  readonly #bytesPerMs: number;
  #msgId = 0;

  constructor(bytesPerMs: number) {
    this.#bytesPerMs = bytesPerMs;
    for (const name of NAMES) this.#start(name);
  }

  #start(name: string): void {
    const timers = simulatedTimers(this.schedule, (run) => run());
    const send = (from: string, to: string, message: object) => {
      const { entries = [], outcomes = [] } = message as Partial<
        Pick<AppendRequest, 'entries'> & Pick<ForwardResponse, 'outcomes'>
      >;
      const values = outcomes.map(({ outcome }) =>
        outcome.type === 'read_ok' ? lengthOf(outcome.value!) : 0,
      );
      const bytes = [...entries.map((entry) => entry.bytes), ...values].reduce((sum, one) => sum + one, 200);
      this.#pass(to, bytes, () => this.#node(to).deliver([{ ...message, from } as PeerMessage]));
    };
    const nowMs = () => this.schedule.nowMs;
    const ports = { nowMs, wallMs: nowMs, timers, disk: new VolatileDisk(), wire: { send } };
    const store = { mode: 'lww', incarnationId: 'a', gossipIntervalMs: 500, tombstoneGraceMs: 1000 } as const;
    const options = { workload: 'lin-kv', store, rywWaitMs: 100, seed: 1, incarnation: 1 } as const;
    const node = new RaftReplica(name, NAMES, ports, options, new NodeStreams(), new RegisterStore());
    listen(node.responses, (responses) => {
      for (const { client, outcome } of responses) this.#waiting.get(client)?.(outcome.type.endsWith('_ok'));
    });
    this.#nodes.set(name, node);
    node.start();
  }

  /** Writes a value of this size again and again. */
  write(client: string, name: string, bytes: number, untilMs: number, count: Count): void {
    const op = { type: 'write', key: client, value: 'v'.repeat(bytes) } as const;
    this.repeat(client, name, op, bytes, untilMs, count);
  }

  /** Asks again and again, each time after the last response, until `untilMs`. */
  repeat(
    client: string,
    name: string,
    op: RegisterOperation,
    bytes: number,
    untilMs: number,
    count: Count,
  ): void {
    const next = () => {
      if (this.schedule.nowMs >= untilMs) return;
      this.#msgId += 1;
      const request = { client, msgId: this.#msgId, op, bytes: bytes + 100 };
      this.#pass(name, request.bytes, () => this.#node(name).submit([request]));
    };
    this.#waiting.set(client, (isServed) => {
      count[isServed ? 'served' : 'failed'] += 1;
      this.schedule.after(10, next);
    });
    next();
  }

  run(untilMs: number): void {
    while (this.schedule.runNext(untilMs));
  }

  #pass(name: string, bytes: number, handle: () => void): void {
    const readMs =
      Math.max(this.schedule.nowMs, this.#readMs.get(name) ?? 0) + 0.1 + bytes / this.#bytesPerMs;
    this.#readMs.set(name, readMs);
    this.schedule.at(readMs, () => {
      handle();
      this.#node(name).endTurn();
    });
  }

  #node(name: string): RaftReplica {
    return this.#nodes.get(name)!;
  }
}

type Count = { served: number; failed: number };

/** Five seconds of large and small writes, and then one second of small ones. */
function load(bytesPerMs: number, clients: number, bytes: number) {
  const cluster = new SlowPipes(bytesPerMs);
  cluster.run(2000);
  const [large, small, after]: [Count, Count, Count] = [count(), count(), count()];
  for (let i = 0; i < clients; i += 1) cluster.write(`large${i}`, NAMES[i % 3]!, bytes, 7000, large);
  for (let i = 0; i < 6; i += 1) cluster.write(`small${i}`, NAMES[i % 3]!, 20, 7000, small);
  cluster.run(9000);
  for (let i = 0; i < 6; i += 1) cluster.write(`after${i}`, NAMES[i % 3]!, 20, 10_000, after);
  cluster.run(12_000);
  return { large, small, after };
}

function count(): Count {
  return { served: 0, failed: 0 };
}

function shareOf({ served, failed }: Count): number {
  return served / (served + failed);
}

describe('a cluster whose clients write large values', () => {
  it.each([
    ['60 clients with 100 KB', 15_000, 60, 100_000],
    ...soakOnly(['90 clients with 200 KB', 45_000, 90, 200_000] as const),
    ['12 clients with 1 MB', 28_000, 12, 1_000_000],
  ] as const)('serves large and small writes: %s', (_name, bytesPerMs, clients, bytes) => {
    const { large, small } = load(bytesPerMs, clients, bytes);
    expect(shareOf(large)).toBeGreaterThan(0.99);
    expect(shareOf(small)).toBeGreaterThan(0.99);
  });

  it('serves small reads while ninety clients read 1 MB', () => {
    const cluster = new SlowPipes(28_000);
    cluster.run(2000);
    const [written, large, small]: [Count, Count, Count] = [count(), count(), count()];
    cluster.write('writer', 'n1', 1_000_000, 2001, written);
    cluster.run(3000);
    const read = { type: 'read', key: 'writer' } as const;
    for (let i = 0; i < 90; i += 1) cluster.repeat(`large${i}`, NAMES[i % 3]!, read, 0, 8000, large);
    for (let i = 0; i < 6; i += 1) {
      const other = { type: 'read', key: 'other' } as const;
      cluster.repeat(`small${i}`, NAMES[i % 3]!, other, 0, 8000, small);
    }
    cluster.run(10_000);
    expect(written.served).toBe(1);
    expect(large.served).toBeGreaterThan(100);
    expect(shareOf(small)).toBeGreaterThan(0.99);
  });

  it('keeps serving some large writes and most small ones under overload', () => {
    const { large, small, after } = load(10_000, 90, 200_000);
    expect(large.served).toBeGreaterThan(20);
    expect(shareOf(small)).toBeGreaterThan(0.9);
    expect(after.served).toBeGreaterThan(0);
    expect(after.failed).toBe(0);
  });
});
