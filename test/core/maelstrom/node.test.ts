import { concatMap, count, filter, lastValueFrom, map, toArray } from 'rxjs';
import { beforeEach, describe, expect, it } from 'vitest';
import type { WriteOperation } from '../../../machines/operations.ts';
import type { Json } from '../../../machines/util/json.ts';
import type { Workload } from '../../../machines/workloads.ts';
import { Node } from '../../../src/core/maelstrom/node.ts';
import type { NodeOptions } from '../../../src/core/replica/replica.ts';
import type { DiskFailure } from '../../../src/core/runtime/ports.ts';
import { openDisk } from '../../../src/core/storage/durable-disk.ts';
import type { Engine } from '../../../src/core/storage/engine.ts';
import { MemoryEngine } from '../../../src/core/storage/memory-engine.ts';
import { ChecksumCodec } from '../../../src/core/storage/records.ts';
import { recover } from '../../../src/core/storage/recovery.ts';
import { StorageError } from '../../../src/core/storage/storage-error.ts';
import { createReceiver } from '../../../src/core/wire/receiver.ts';
import { createMember } from '../../../src/tools/simulator/create-member.ts';

type Body = { readonly [name: string]: Json };

/** A storage engine whose commits complete on demand. It survives the restart of a node. */
class Drive implements Engine<Uint8Array> {
  readonly #records = new MemoryEngine<Uint8Array>();
  #pending: (() => void)[] = [];
  isInstant = true;
  commits = 0;
  failure: DiskFailure | null = null;

  get: Engine<Uint8Array>['get'] = (key) => this.#records.get(key);
  slice: Engine<Uint8Array>['slice'] = (key, start, end) => this.#records.slice(key, start, end);
  last: Engine<Uint8Array>['last'] = (from, to) => this.#records.last(from, to);
  range: Engine<Uint8Array>['range'] = (from, to) => this.#records.range(from, to);
  keys: Engine<Uint8Array>['keys'] = (from, to) => this.#records.keys(from, to);

  commit: Engine<Uint8Array>['commit'] = (batch, done) => {
    this.commits += 1;
    this.#pending.push(() => {
      if (this.failure === null) this.#records.commit(batch, done);
      else done(this.failure);
    });
    if (this.isInstant) this.complete();
  };

  /** Completes all pending commits, or fails them. */
  complete(): void {
    while (this.#pending.length > 0) for (const run of this.#pending.splice(0)) run();
  }

  /** Simulates a power failure: pending commits are lost. */
  crash(): void {
    this.#pending = [];
  }
}

/** A node in this process, with a storage engine. */
class Machine {
  readonly drive: Drive;
  readonly said: Body[] = [];
  readonly failures: DiskFailure[] = [];
  exits = 0;
  readonly node: Node;
  readonly #receiver;
  readonly #codec = new ChecksumCodec();

  constructor(drive: Drive, workload: Workload = 'ryw-kv', nowMs = 1) {
    this.drive = drive;
    this.#receiver = createReceiver(() => {}, workload);
    const found = recover(drive, this.#codec);
    const setup: NodeOptions = {
      workload,
      seed: 1,
      rywWaitMs: 10,
      store: { mode: 'lww', incarnationId: `life${nowMs}`, gossipIntervalMs: 500, tombstoneGraceMs: 1000 },
      open: (node, cluster, opened) => {
        try {
          openDisk(drive, this.#codec, found, { identity: { node, cluster }, nowMs }, (result) =>
            opened('disk' in result ? { ...result, isDurable: true } : result),
          );
        } catch (error) {
          if (!(error instanceof StorageError)) throw error;
          opened({ refusal: error.message });
        }
      },
    };
    const timers = { set: () => {}, clear: () => {} };
    const wire = { send: (_src: string, _dest: string, body: Body) => this.said.push(body) };
    this.node = new Node(
      { nowMs: () => 0, wallMs: () => 0, timers, wire },
      { ...setup, createCore: createMember },
    );
    this.node.failures.subscribe({
      next: (failure) => this.failures.push(failure),
      complete: () => {
        this.exits += 1;
      },
    });
  }

  /** @returns the replies that the node sends before it is idle */
  send(...bodies: readonly Body[]): Body[] {
    const before = this.said.length;
    for (const turn of this.node.isAlone ? bodies.map((body) => [body]) : [bodies]) this.#take(turn);
    return this.said.slice(before);
  }

  #take(bodies: readonly Body[]): void {
    const lines = bodies.map((body) => JSON.stringify({ src: 'c1', dest: 'n1', body }));
    for (const event of this.#receiver.receive(lines.map((text) => ({ text, bytes: text.length })))) {
      this.node.receive(event);
    }
    this.node.endTurn();
  }

  end(): void {
    this.node.receive({ type: 'input.ended' });
    this.node.endTurn();
  }
}

const init = (...ids: readonly string[]): Body => ({
  type: 'init',
  msg_id: 1,
  node_id: ids[0]!,
  node_ids: ids,
});
const write = (msgId: number, value: Json): Body => ({ type: 'write', msg_id: msgId, key: 'x', value });
const read = (msgId: number): Body => ({ type: 'read', msg_id: msgId, key: 'x' });
const FULL: DiskFailure = { kind: 'full', text: 'no space is left: free some' };

describe('a durable node', () => {
  let drive: Drive;
  beforeEach(() => {
    drive = new Drive();
  });

  it('defers all replies until its storage is open', () => {
    drive.isInstant = false;
    const machine = new Machine(drive);
    expect(machine.send(init('n1'), write(2, 'a'))).toEqual([]);
    drive.complete();
    expect(machine.said.map(({ type }) => type)).toEqual(['init_ok', 'write_ok']);
  });

  it('replies to a write once it is durable, and serves reads from durable data without waiting', () => {
    const machine = new Machine(drive);
    machine.send(init('n1'));
    drive.isInstant = false;
    expect(machine.send(write(2, 'a'), read(3))).toMatchObject([{ type: 'read_ok', value: null }]);
    drive.complete();
    expect(machine.said.slice(2).map(({ type }) => type)).toEqual(['write_ok']);
    expect(machine.send(read(4))).toMatchObject([{ type: 'read_ok', value: 'a' }]);
  });

  it('batches the requests that arrive together or during a commit, even in a cluster of one', () => {
    const machine = new Machine(drive);
    machine.send(init('n1'));
    // Without a disk, each message would have its own turn.
    expect(machine.node.isAlone).toBe(false);
    drive.isInstant = false;
    const before = drive.commits;
    const many = (from: number) => Array.from({ length: 20 }, (_, i) => write(from + i, i));
    machine.send(...many(2));
    // Requests that arrive during a commit share the next one.
    machine.send(...many(22));
    machine.send(...many(42));
    drive.complete();
    expect(machine.said.filter(({ type }) => type === 'write_ok')).toHaveLength(60);
    expect(drive.commits - before).toBe(2);
  });

  it('distinguishes its requests from those before its restart, which have the same numbers', () => {
    const first = new Machine(drive);
    expect(first.send(init('n1'), write(2, 'a')).at(-1)?.type).toBe('write_ok');
    const second = new Machine(drive);
    expect(second.send(init('n1'), write(2, 'b')).at(-1)?.type).toBe('write_ok');
    expect(second.send(read(3)).at(-1)).toMatchObject({ type: 'read_ok', value: 'b' });
  });

  it('has all acknowledged writes after a restart, and never returns an older index', () => {
    const first = new Machine(drive);
    const [, written] = first.send(init('n1'), write(2, 'a'));
    drive.crash();
    const second = new Machine(drive);
    const index = written?.commit_index as number;
    const [, answer] = second.send(init('n1'), {
      type: 'ryw_read',
      msg_id: 2,
      key: 'x',
      last_write_index: index,
    });
    expect(answer).toMatchObject({ type: 'ryw_read_ok', value: 'a', served_by: 'n1' });
    expect(answer?.follower_applied_index).toBeGreaterThanOrEqual(index);
  });

  it('replies to requests in flight when its disk fails, refuses later ones with the reason, and exits at the end of input', () => {
    const machine = new Machine(drive);
    machine.send(init('n1'));
    drive.isInstant = false;
    machine.send(write(2, 'a'));
    drive.failure = FULL;
    drive.complete();
    expect(machine.said.at(-1)).toMatchObject({ type: 'error', code: 13, in_reply_to: 2 });
    expect(machine.said.at(-1)?.text).toContain(FULL.text);
    const refused = machine.send(write(3, 'b'), read(4), { type: 'echo', msg_id: 5, echo: 1 });
    expect(refused.map(({ code, in_reply_to }) => [in_reply_to, code]).sort()).toEqual([
      [3, 11],
      [4, 11],
      [5, 11],
    ]);
    for (const { text } of refused) expect(text).toContain(FULL.text);
    expect(machine.failures).toEqual([FULL]);
    machine.end();
    expect(machine.exits).toBe(1);
  });

  it('exits at once if its disk fails during the shutdown', () => {
    const machine = new Machine(drive);
    machine.send(init('n1'));
    drive.isInstant = false;
    machine.send(write(2, 'a'));
    machine.end();
    expect(machine.exits).toBe(0);
    drive.failure = FULL;
    drive.complete();
    expect(machine.said.at(-1)).toMatchObject({ type: 'error', code: 13, in_reply_to: 2 });
    expect(machine.exits).toBe(1);
  });

  it('reports the failure and exits if its first disk write fails', () => {
    drive.failure = FULL;
    const machine = new Machine(drive);
    expect(machine.send(init('n1'))).toEqual([]);
    expect([machine.failures, machine.exits]).toEqual([[FULL], 1]);
  });

  it('exits only when all requested writes are durable', () => {
    for (const workload of ['lin-kv', 'lww-kv'] as const) {
      const own = new Drive();
      const machine = new Machine(own, workload);
      machine.send(init('n1'));
      own.isInstant = false;
      machine.send(write(2, 'a'));
      machine.end();
      expect([workload, machine.exits]).toEqual([workload, 0]);
      own.complete();
      expect([workload, machine.exits, machine.said.at(-1)?.type]).toEqual([workload, 1, 'write_ok']);
    }
  });

  it('provides streams of its leaders, applied entries and steps, which complete when it exits', async () => {
    const machine = new Machine(drive);
    const { steps, leaderChanges, applied } = machine.node;
    const stepsOfRaft = steps.pipe(
      filter(({ actor }) => actor === 'raft'),
      count(),
    );
    const values = applied.pipe(
      concatMap(({ entries }) => entries),
      filter(({ op }) => op?.type === 'write'),
      map(({ op }) => (op as WriteOperation).value),
      toArray(),
    );
    const seen = Promise.all(
      [stepsOfRaft, leaderChanges.pipe(toArray()), values].map((s) => lastValueFrom<unknown>(s)),
    );
    machine.send(init('n1'), write(2, 'a'), write(3, 'b'));
    machine.end();
    const [taken, leaders, written] = await seen;
    expect(taken).toBeGreaterThan(3);
    expect(leaders).toEqual([
      { node: 'n1', leader: null, term: 1 },
      { node: 'n1', leader: 'n1', term: 1 },
    ]);
    expect(written).toEqual(['a', 'b']);
  });

  it('refuses an init with the name of another node, suggests a fix, and accepts the correct one', () => {
    new Machine(drive).send(init('n1'));
    const machine = new Machine(drive);
    for (const wrong of [init('n2'), init('n1', 'n2')]) {
      const [answer] = machine.send(wrong);
      expect(answer).toMatchObject({ type: 'error', code: 12 });
      expect(answer?.text).toContain('give each node its own directory');
    }
    expect(machine.send(init('n1')).map(({ type }) => type)).toEqual(['init_ok']);
  });

  it('continues the event numbers of the conflict store after a restart', () => {
    const vv = (msgId: number): Body => ({
      type: 'vv_write',
      msg_id: msgId,
      key: 'x',
      value: msgId,
      context: {},
    });
    const first = new Machine(drive, 'lww-kv', 1);
    const [, one] = first.send(init('n1'), vv(2));
    const second = new Machine(drive, 'lww-kv', 2);
    const [, two] = second.send(init('n1'), vv(3));
    expect([one?.vc, two?.vc]).toEqual([{ c1: 1 }, { n1: 1 }]);
    expect(second.send({ type: 'vv_read', msg_id: 4, key: 'x' })[0]?.values).toHaveLength(2);
  });
});
