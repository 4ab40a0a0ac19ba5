import type { NodeOutcome } from '../../machines/operations.ts';
import type { RaftMessage } from '../../machines/raft/events.ts';
import { RaftReplica } from '../../src/core/replica/raft/raft-replica.ts';
import { RegisterStore } from '../../src/core/replica/raft/registers/register-store.ts';
import { NodeStreams } from '../../src/core/replica/replica.ts';
import { listen } from '../../src/core/runtime/chart-actor.ts';
import type { Disk, Timers } from '../../src/core/runtime/ports.ts';
import { Prng } from '../../src/core/util/prng.ts';
import { Schedule, type Scheduled } from '../../src/tools/simulator/schedule.ts';

type Sync = Parameters<Disk['sync']>[0];

/**
 * A disk whose syncs all have the same duration. One runs at a time, and the next one covers all writes
 * since.
 */
class SlowDisk implements Disk {
  syncMs = 0;
  readonly #schedule: Schedule;
  #waiting: Sync[] = [];
  #isBusy = false;

  constructor(schedule: Schedule) {
    this.#schedule = schedule;
  }

  write(): void {}

  sync(done: Sync): void {
    this.#waiting.push(done);
    this.#next();
  }

  checkpoint(_checkpoint: unknown, _changes: unknown, done: Sync): void {
    this.#schedule.after(this.syncMs, () => done(null));
  }

  openSnapshot(): null {
    return null;
  }

  #next(): void {
    if (this.#isBusy || this.#waiting.length === 0) return;
    this.#isBusy = true;
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#schedule.after(this.syncMs, () => {
      this.#isBusy = false;
      this.#next();
      for (const done of waiting) done(null);
    });
  }
}

/** A write with its node, its time and its outcome. */
export type Write = {
  readonly node: string;
  readonly sentMs: number;
  endMs: number | null;
  outcome: NodeOutcome | null;
};

const MESSAGE_MS = 0.3;

/** Nodes of Raft in virtual time, with disks whose speed a test sets. Messages take 0.3 ms, and none is lost. */
export class SlowDiskCluster {
  readonly schedule = new Schedule();
  readonly names: readonly string[];
  readonly replicas = new Map<string, RaftReplica>();
  readonly disks = new Map<string, SlowDisk>();
  /** Stopped nodes. */
  readonly dead = new Set<string>();
  readonly writes: Write[] = [];
  /** Every elected leader with its term. */
  readonly leaders: { readonly node: string; readonly term: number; readonly atMs: number }[] = [];

  /** @param syncMs the duration of a sync on each node */
  constructor(seed: number, syncMs: readonly number[]) {
    const prng = new Prng(seed);
    this.names = syncMs.map((_, i) => `n${i + 1}`);
    for (const [i, name] of this.names.entries()) {
      const disk = new SlowDisk(this.schedule);
      disk.syncMs = syncMs[i]!;
      this.disks.set(name, disk);
      this.replicas.set(name, this.#create(name, disk, prng.seed()));
    }
    for (const replica of this.replicas.values()) replica.start();
  }

  /** The leader of the latest term, or undefined. */
  get leader(): string | undefined {
    const leading = this.names.filter((name) => !this.dead.has(name) && this.#raft(name).matches('leader'));
    return leading.sort((a, b) => this.#raft(b).context.term - this.#raft(a).context.term)[0];
  }

  /** Sets the duration of all later syncs of a node. */
  slowDown(name: string, syncMs: number): void {
    this.disks.get(name)!.syncMs = syncMs;
  }

  /** Runs until a leader serves requests, or for `limitMs`. */
  runUntilServing(limitMs: number): void {
    const untilMs = this.schedule.nowMs + limitMs;
    const isServing = () =>
      this.leader !== undefined && this.#raft(this.leader).matches({ leader: 'serving' });
    while (!isServing() && this.schedule.runNext(untilMs));
  }

  run(ms: number): void {
    const untilMs = this.schedule.nowMs + ms;
    while (this.schedule.runNext(untilMs));
  }

  /** Each running node gets a write every `everyMs`, for `ms` milliseconds. */
  load(ms: number, everyMs: number): readonly Write[] {
    const from = this.writes.length;
    const untilMs = this.schedule.nowMs + ms;
    while (this.schedule.nowMs < untilMs) {
      for (const name of this.names) if (!this.dead.has(name)) this.#write(name);
      this.run(everyMs);
    }
    return this.writes.slice(from);
  }

  #raft(name: string) {
    return this.replicas.get(name)!.raft.snapshot;
  }

  #write(node: string): void {
    const replica = this.replicas.get(node)!;
    const msgId = this.writes.length;
    this.writes.push({ node, sentMs: this.schedule.nowMs, endMs: null, outcome: null });
    const op = { type: 'write', key: 'x', value: msgId } as const;
    replica.submit([{ client: 'c1', msgId, op, bytes: 100 }]);
    replica.endTurn();
  }

  #create(name: string, disk: SlowDisk, seed: number): RaftReplica {
    const streams = new NodeStreams();
    const ports = {
      nowMs: () => this.schedule.nowMs,
      wallMs: () => this.schedule.nowMs,
      timers: this.#timers(name),
      disk,
      wire: {
        send: (src: string, dest: string, body: object) => {
          this.schedule.after(MESSAGE_MS, () => {
            if (this.dead.has(src) || this.dead.has(dest)) return;
            const replica = this.replicas.get(dest)!;
            replica.deliver([{ ...body, from: src } as RaftMessage]);
            replica.endTurn();
          });
        },
      },
    };
    const options = { workload: 'lin-kv', rywWaitMs: 100, seed, incarnation: 1 } as const;
    const replica = new RaftReplica(
      name,
      this.names,
      ports,
      options as never,
      streams,
      new RegisterStore(streams.steps),
    );
    listen(replica.responses, (answers) => {
      for (const { msgId, outcome } of answers) {
        const write = this.writes[msgId!]!;
        write.outcome = outcome as NodeOutcome;
        write.endMs = this.schedule.nowMs;
      }
    });
    listen(streams.leaderChanges, ({ leader, term }) => {
      if (leader === name) this.leaders.push({ node: name, term, atMs: this.schedule.nowMs });
    });
    return replica;
  }

  #timers(name: string): Timers {
    const armed = new Map<string, Scheduled>();
    const clear = (timer: string) => {
      const scheduled = armed.get(timer);
      if (scheduled !== undefined) this.schedule.cancel(scheduled);
      armed.delete(timer);
    };
    return {
      clear,
      set: (timer, delayMs, fire) => {
        clear(timer);
        const scheduled = this.schedule.after(delayMs, () => {
          armed.delete(timer);
          if (!this.dead.has(name)) fire();
        });
        armed.set(timer, scheduled);
      },
    };
  }
}

/** The share of writes that were served, from 0 to 1. */
export function servedShare(writes: readonly Write[]): number {
  return writes.filter(({ outcome }) => outcome?.type === 'write_ok').length / writes.length;
}
