import type { Item } from '../../machines/conflict-store/items.ts';
import type { ClientResponse } from '../../machines/maelstrom/events.ts';
import type { NodeOperation, NodeOutcome } from '../../machines/operations.ts';
import { canonical, type Json } from '../../machines/util/json.ts';
import { ConflictStoreReplica } from '../../src/core/replica/gossip/conflict-store-replica.ts';
import { isTombstone } from '../../src/core/replica/gossip/items.ts';
import { NodeStreams } from '../../src/core/replica/replica.ts';
import { type ActorStep, listen } from '../../src/core/runtime/chart-actor.ts';
import type { Timers } from '../../src/core/runtime/ports.ts';
import { VolatileDisk } from '../../src/core/storage/volatile-disk.ts';
import { Prng } from '../../src/core/util/prng.ts';
import { keyValueProtocol } from '../../src/core/wire/messages.ts';
import { peerMessage } from '../../src/core/wire/peer-messages.ts';
import { Schedule, type Scheduled } from '../../src/tools/simulator/schedule.ts';
import { StoreDisk } from './store-disk.ts';

/** The faults of the network between nodes. */
export type NetworkFaults = {
  readonly delayMs: readonly [number, number];
  readonly loss: number;
  readonly duplicate: number;
  /** The share of messages that are delayed by `heldMs`. */
  readonly held: number;
  readonly heldMs: number;
};

export const CALM: NetworkFaults = { delayMs: [1, 5], loss: 0, duplicate: 0, held: 0, heldMs: 0 };

export type ClusterOptions = {
  readonly nodes: number;
  readonly seed: number;
  readonly intervalMs?: number;
  readonly graceMs?: number;
  /** The longest duration of a sync. Without it, nodes have no disk, and restart empty. */
  readonly syncMs?: number | null;
  /** If true, only n1 runs at first, as a cluster of its own to which the others can be added. */
  readonly grows?: boolean;
  /** Whether the nodes behave like those of `actorum serve`. They do in a cluster that grows. */
  readonly isServed?: boolean;
};

/** A sent message, with its body as text. */
export type Sent = { readonly src: string; readonly dest: string; readonly text: string };

type Body = { readonly [name: string]: Json } & { readonly type: string };

type StoreAnswer = Omit<ClientResponse, 'outcome'> & { readonly outcome: NodeOutcome };

const START_MS = 1_700_000_000_000;

/** Replicas of the conflict store in virtual time, with a network that the test controls. */
export class ReplicaCluster {
  readonly schedule = new Schedule();
  readonly names: readonly string[];
  /** The log lines of all nodes. */
  readonly notices: string[] = [];
  networkFaults: NetworkFaults = CALM;
  /** The bytes per millisecond that each link carries, one message after the other. */
  bandwidth = Number.POSITIVE_INFINITY;
  readonly #idleAtMs = new Map<string, number>();
  /** Links that drop all messages, by sender and receiver: `n1 n2`. */
  readonly cut = new Set<string>();
  /** The nodes that have no space for the values of their peers. */
  readonly full = new Set<string>();
  /** Called with every message when it is sent. */
  onSend: (sent: Sent) => void = () => {};
  /** Called with every step of every actor before its effects are executed. */
  onStep: (node: string, step: ActorStep) => void = () => {};
  /** Called after each turn of a node. */
  onTurn: (node: string) => void = () => {};
  readonly #options: Required<ClusterOptions>;
  readonly #prng: Prng;
  readonly #replicas = new Map<string, ConflictStoreReplica>();
  readonly #incarnations = new Map<string, number>();
  readonly #disks = new Map<string, StoreDisk>();
  /** Called with every answer to a client. */
  onAnswer: (node: string, answer: StoreAnswer) => void = () => {};
  /** The error of each node's wall clock. */
  readonly offsetsMs = new Map<string, number>();
  #outcome: NodeOutcome | null = null;

  constructor(options: ClusterOptions) {
    this.#options = {
      intervalMs: 100,
      graceMs: 3_600_000,
      syncMs: null,
      grows: false,
      isServed: false,
      ...options,
    };
    this.#prng = new Prng(options.seed);
    this.names = Array.from({ length: options.nodes }, (_, i) => `n${i + 1}`);
    for (const name of options.grows ? ['n1'] : this.names) this.start(name);
  }

  replica(name: string): ConflictStoreReplica {
    const replica = this.#replicas.get(name);
    if (replica === undefined) throw new Error(`${name} is down`);
    return replica;
  }

  get running(): readonly string[] {
    return this.names.filter((name) => this.#replicas.has(name));
  }

  /** The node's disk, which keeps its content when the node restarts. */
  disk(name: string): StoreDisk {
    const known = this.#disks.get(name);
    if (known !== undefined) return known;
    let syncedMs = 0;
    const disk = new StoreDisk((run) => {
      // Writes become durable in their order.
      const durationMs = this.#prng.between(0, this.#options.syncMs ?? 0);
      syncedMs = Math.max(syncedMs, this.schedule.nowMs + durationMs);
      this.schedule.after(syncedMs - this.schedule.nowMs, run);
    });
    this.#disks.set(name, disk);
    return disk;
  }

  /**
   * Starts a node with the content of its disk, if it has one. @param epoch the time of its clock, by default
   * later than all earlier ones
   */
  start(name: string, epoch = START_MS + Math.floor(this.schedule.nowMs) + this.#incarnation(name)): void {
    const hasDisk = this.#options.syncMs !== null;
    const streams = new NodeStreams();
    listen(streams.steps, (step) => this.onStep(name, step));
    listen(streams.notices, ({ text }) => void this.notices.push(text));
    const replica = new ConflictStoreReplica(
      name,
      this.#options.grows && name === 'n1' ? [name] : this.names,
      {
        nowMs: () => this.schedule.nowMs,
        wallMs: () => START_MS + this.schedule.nowMs + (this.offsetsMs.get(name) ?? 0),
        timers: this.#timers(name),
        disk: hasDisk ? this.disk(name) : new VolatileDisk(),
        wire: { send: (src, dest, body) => this.#send(src, dest, body as Body) },
      },
      {
        workload: 'lww-kv',
        store: {
          mode: 'lww',
          isServed: this.#options.isServed || this.#options.grows,
          incarnationId: `life${this.#incarnation(name)}`,
          hasRoomFor: ({ hasValue }) => !(hasValue && this.full.has(name)),
          gossipIntervalMs: this.#options.intervalMs,
          tombstoneGraceMs: this.#options.graceMs,
          ...(hasDisk ? { restored: this.disk(name).restored } : {}),
        },
        rywWaitMs: 0,
        seed: this.#options.seed,
        incarnation: epoch,
      },
      streams,
    );
    listen(replica.responses, (responses) => {
      const answers = responses as readonly StoreAnswer[];
      this.#outcome = answers[0]?.outcome ?? null;
      for (const answer of answers) this.onAnswer(name, answer);
    });
    this.#replicas.set(name, replica);
    replica.start();
    replica.endTurn();
  }

  /** Stops a node. Only the synced content of its disk remains. */
  crash(name: string): void {
    this.disk(name).crash();
    this.#replicas.delete(name);
    this.#incarnations.set(name, this.#incarnation(name) + 1);
  }

  /** Restarts a node. @param clockBackMs how far its clock was set back */
  restart(name: string, clockBackMs = 0): void {
    this.crash(name);
    this.start(name, START_MS + Math.floor(this.schedule.nowMs) + this.#incarnation(name) - clockBackMs);
  }

  #incarnation(name: string): number {
    return this.#incarnations.get(name) ?? 0;
  }

  /** Sends a client's request, and returns the answer. */
  request(name: string, op: NodeOperation): NodeOutcome {
    const replica = this.replica(name);
    replica.submit([{ client: 'c1', msgId: 1, op, bytes: 100 }]);
    const outcome = this.#outcome;
    replica.endTurn();
    this.onTurn(name);
    if (outcome === null) throw new Error('a request was not answered');
    return outcome;
  }

  /** Sends a client's request. `onAnswer` may get the answer later. */
  submit(name: string, msgId: number, op: NodeOperation): void {
    const replica = this.replica(name);
    replica.submit([{ client: 'c1', msgId, op, bytes: 100 }]);
    replica.endTurn();
    this.onTurn(name);
  }

  put(name: string, key: Json, value: Json): NodeOutcome {
    return this.request(name, { type: 'kv_write', key, value, context: [] });
  }

  remove(name: string, key: Json): NodeOutcome {
    return this.request(name, { type: 'kv_delete', key, context: [] });
  }

  /** Delivers a message at any time after it was sent. */
  deliver({ src, dest, text }: Sent): void {
    const replica = this.#replicas.get(dest);
    const body = JSON.parse(text) as Body;
    const message = peerMessage(src, body, keyValueProtocol('lww-kv'));
    if (typeof message === 'string')
      throw new Error(`${dest} cannot read ${text.slice(0, 500)} from ${src}: ${message}`);
    if (replica === undefined) return;
    replica.deliver([message]);
    replica.endTurn();
    this.onTurn(dest);
  }

  run(ms: number): void {
    const untilMs = this.schedule.nowMs + ms;
    while (this.schedule.runNext(untilMs));
  }

  /**
   * Runs until all running nodes have the same data, apart from tombstones. @returns false after `limitMs`
   */
  settle(limitMs: number): boolean {
    const untilMs = this.schedule.nowMs + limitMs;
    while (!this.agree() && this.schedule.nowMs < untilMs) this.run(10);
    return this.agree();
  }

  agree(): boolean {
    return new Set(this.running.map((name) => this.holdings(name).join('\n'))).size === 1;
  }

  /** All items of a node as text, without tombstones. */
  holdings(name: string): readonly string[] {
    return this.#serialize(name, (item) => !isTombstone(item));
  }

  tombstones(name: string): readonly string[] {
    return this.#serialize(name, isTombstone);
  }

  #serialize(name: string, holds: (item: Item) => boolean): readonly string[] {
    return [...this.replica(name).items()]
      .filter(holds)
      .map((item) => canonical(item))
      .sort();
  }

  cutOff(name: string): void {
    for (const other of this.names) {
      if (other === name) continue;
      this.cut.add(`${name} ${other}`);
      this.cut.add(`${other} ${name}`);
    }
  }

  #send(src: string, dest: string, body: Body): void {
    const sent = { src, dest, text: JSON.stringify(body) };
    this.onSend(sent);
    const { loss, duplicate } = this.networkFaults;
    if (this.#prng.chance(loss)) return;
    this.#carry(sent);
    if (this.#prng.chance(duplicate)) this.#carry(sent);
  }

  #carry(sent: Sent): void {
    const { delayMs, held, heldMs } = this.networkFaults;
    const delay = this.#prng.chance(held)
      ? this.#prng.between(delayMs[1], heldMs)
      : this.#prng.between(...delayMs);
    const link = `${sent.src} ${sent.dest}`;
    const { nowMs } = this.schedule;
    const idleAtMs = Math.max(nowMs, this.#idleAtMs.get(link) ?? 0) + sent.text.length / this.bandwidth;
    this.#idleAtMs.set(link, idleAtMs);
    this.schedule.after(delay + (idleAtMs - nowMs), () => {
      if (!this.cut.has(link)) this.deliver(sent);
    });
  }

  #timers(name: string): Timers {
    const incarnation = this.#incarnation(name);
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
          if (incarnation !== this.#incarnation(name)) return;
          fire();
          this.replica(name).endTurn();
          this.onTurn(name);
        });
        armed.set(timer, scheduled);
      },
    };
  }
}
