import { filter } from 'rxjs';
import type { SnapshotFrom } from 'xstate';
import type { RaftInput, RestoredState } from '../../../machines/raft/context.ts';
import type { raftMachine } from '../../../machines/raft/raft.machine.ts';
import type { Workload } from '../../../machines/workloads.ts';
import { Node } from '../../core/maelstrom/node.ts';
import { loadEntries } from '../../core/replica/raft/applied-state.ts';
import type { NodeOptions, StoreOptions } from '../../core/replica/replica.ts';
import { type ActorStep, listen } from '../../core/runtime/chart-actor.ts';
import type { Disk, DiskFailure, Restored } from '../../core/runtime/ports.ts';
import { StorageError } from '../../core/storage/storage-error.ts';
import { Prng } from '../../core/util/prng.ts';
import type { Protocol } from '../../core/wire/messages.ts';
import {
  createRawReceiver,
  createReceiver,
  type Line,
  type ParsedMessage,
  type Receiver,
} from '../../core/wire/receiver.ts';
import type { DiskCopy, FaultyExecutor, FaultyNode, WriteOutcome } from '../faults/fault.ts';
import { createMember } from './create-member.ts';
import type { Opening, SimulatedDrive, StartRefusal } from './drive.ts';
import { createDrive, type DriveOptions } from './journaled-drive.ts';
import { type Schedule, simulatedTimers } from './schedule.ts';
import { DiskChecker } from './stores/disk-checker.ts';
import type { NetworkBody } from './trace.ts';

/** The longest time for which a node collects lines before it handles them in one turn. */
const WAKE_MS = 0.5;
/** The longest time that a node takes to close its ports and its files after a discard. */
const MAX_CLOSING_MS = 600;
/** The wall clock at virtual time 0. Nodes take their incarnations from this clock; any date will do. */
export const EPOCH_MS = 1_700_000_000_000;
/** The defaults of `actorum node`. */
export const DEFAULT_STORE = { mode: 'lww', gossipIntervalMs: 500, tombstoneGraceMs: 3_600_000 } as const;

/** Is told what the nodes do. */
export type HostWatcher = {
  /** Called for every step of every chart actor. */
  onStep?(host: SimulatedHost, step: ActorStep): void;
  /** Called when a node has become the leader. */
  onElection?(host: SimulatedHost, term: number): void;
  /** Called when a node takes a checkpoint of everything that it has applied so far. */
  onCheckpoint?(host: SimulatedHost): void;
  /** Called when a node has started and restored the data on its disk. */
  onStart?(host: SimulatedHost): void;
  /** Called before the disk of a machine is replaced by one with these records. */
  onDiskReplacement?(host: SimulatedHost, records: DiskCopy): void;
  /** Called when the code of a node throws, which ends the run. */
  onError?(host: SimulatedHost): void;
  /** Called when a node has sent its last message, after the end of its input. */
  onExit?(host: SimulatedHost): void;
};

/** What a simulated machine needs from the simulation. */
export type HostEnvironment = Pick<NodeOptions, 'raftStepper' | 'createCore'> & {
  readonly schedule: Schedule;
  readonly prng: Prng;
  send(src: string, dest: string, body: NetworkBody): void;
  readonly watcher: HostWatcher;
  /** It determines the meaning of plain requests. */
  readonly workload: Workload;
  /** How long a read waits for its follower to catch up. */
  readonly rywWaitMs: number;
  /** Only for workloads without a log. */
  readonly store?: Omit<StoreOptions, 'incarnationId'>;
  /** The current longest duration of a sync. */
  syncMs(): number;
  readonly drive?: DriveOptions;
  readonly settings?: RaftInput['settings'];
  /** The node belongs to no cluster until it is added to one. */
  readonly joins?: boolean;
  /**
   * Faults may destroy acknowledged data. As in `actorum serve`, a node then never knows that its cluster is new, and it
   * may get messages that a correct cluster never sends.
   */
  readonly losesData?: boolean;
  /** The node has no data directory, so it starts empty each time. */
  readonly isVolatile?: boolean;
  /** What a node of `actorum serve` accepts. Default: what a Maelstrom node accepts for the workload. */
  readonly wireProtocol?: Protocol | undefined;
  /** The node's messages are not ours, even if they have the same types and fields. */
  readonly isUserProtocol?: boolean;
  /**
   * Called before each commit, with its number, counted from 1 across all restarts.
   * @returns whether the commit never completes, because the machine is about to crash
   */
  onCommit?(number: number): boolean;
  /** Called when a disk failure has stopped the node. */
  onFailure?(): void;
  /** Called when the node has stopped to discard its state, and that is durable. It must then be restarted. */
  onDiscard?(): void;
  /** Called when the node cannot start from its disk, and is down. */
  onRefusal?(refusal: StartRefusal): void;
};

/**
 * A machine that runs one node in virtual time. It can crash, which loses unsynced writes, and restart from its disk.
 * It can also be paused: then it handles everything that happened in the meantime when it resumes.
 */
export class SimulatedHost implements FaultyNode {
  readonly name: string;
  readonly drive: SimulatedDrive<unknown>;
  readonly diskChecker: DiskChecker;
  /** The extra duration of each sync, in milliseconds: the least and the most. */
  slowMs: readonly [least: number, most: number] = [0, 0];
  isShortOfSpace = false;
  /** The error of its wall clock, in milliseconds. */
  clockOffsetMs = 0;
  /** The build of the user's machines with which the node starts next. */
  build = 0;
  /** The build with which it has started last, and the highest one so far. */
  startedBuild = 0;
  latestBuild = 0;
  /** Whether the machine is off. When it is on, its node may still be starting. */
  isDown = true;
  /** The running node; null while it is down. */
  node: Node | null = null;
  /** Increases with every crash, so that callbacks from before a crash can be ignored. */
  incarnation = 0;
  /** How many of these crashes were the node's own restarts after a discard, and therefore no faults. */
  discards = 0;
  /** The disk failure that has stopped the node; null while the node works, and while it is down. */
  failure: DiskFailure | null = null;
  /** The Raft state that the node restored at its latest start. */
  restored: RestoredState | undefined;
  readonly #world: HostEnvironment;
  readonly #cluster: readonly string[];
  #receiver: Receiver | null = null;
  #paused = false;
  /** Whether the node has stopped for a discard, and does not run again yet. */
  #isDiscarding = false;
  /** Whether a node on this machine has got its `init`. */
  #wasInitialized = false;
  readonly #drivePrng: Prng;
  #lines: (Line | ParsedMessage)[] = [];
  #awake = false;
  /** When the latest sync is complete. */
  #syncedMs = 0;
  /** The functions that complete the running syncs, in order. */
  readonly #syncs = new Set<() => void>();
  /** The functions of the syncs that wait for the disk to be thawed; null unless it is frozen. */
  #frozenSyncs: (() => void)[] | null = null;
  /** Timers that expired during a pause. */
  #overdue: (() => void)[] = [];

  constructor(name: string, cluster: readonly string[], world: HostEnvironment) {
    this.name = name;
    this.#cluster = cluster;
    this.#world = world;
    this.diskChecker = new DiskChecker(name);
    const { drive = { prng: new Prng(0) } } = world;
    this.#drivePrng = drive.prng;
    this.drive = createDrive(
      drive,
      (run) => this.#afterSync(run),
      (number) => world.onCommit?.(number) ?? false,
    );
  }

  get isRunning(): boolean {
    return this.node !== null && !this.#paused && this.failure === null;
  }

  /** Whether no fault keeps the node from running. A restart after a discard is the node's own choice, and no fault. */
  get isUp(): boolean {
    return this.isRunning || (this.#isDiscarding && !this.#paused);
  }

  /** The number of crashes that faults have caused. */
  get crashes(): number {
    return this.incarnation - this.discards;
  }

  get lacksDiscardedState(): boolean {
    return this.#isDiscarding || (this.discards > 0 && !this.diskChecker.hasLog);
  }

  /** The disk accepts writes, and syncs take no longer than usual. */
  get isDiskSound(): boolean {
    return this.slowMs[1] === 0 && this.#frozenSyncs === null && this.drive.isSound;
  }

  /** The machine was started at least once. */
  get hasRun(): boolean {
    return !this.isDown || this.incarnation > 0;
  }

  /** The state of the Raft chart; null if the node has none, or has stopped. */
  get raft(): SnapshotFrom<typeof raftMachine> | null {
    return this.failure === null ? (this.node?.raftReplica?.raft.snapshot ?? null) : null;
  }

  get leads(): boolean {
    return this.raft?.matches('leader') ?? false;
  }

  transferLeadership(to: string): void {
    this.node?.raftReplica?.transferLeadership(to);
  }

  get executor(): FaultyExecutor | null {
    return (this.node?.core as { readonly executor?: FaultyExecutor } | null | undefined)?.executor ?? null;
  }

  handOver(): void {
    this.run(() => this.node?.core?.handOver?.(() => {}));
  }

  freezeDisk(): () => void {
    const waiting: (() => void)[] = [];
    this.#frozenSyncs = waiting;
    return () => {
      this.#frozenSyncs = null;
      for (const sync of waiting) sync();
    };
  }

  /** Replaces its disk by one with these records. */
  replaceDisk(records: DiskCopy): void {
    this.#world.watcher.onDiskReplacement?.(this, records);
    this.drive.replace(records);
    this.diskChecker.isReplaced = true;
  }

  /** Starts the machine. The node runs as soon as the state that it has restored from its disk is durable. */
  start(): void {
    this.isDown = false;
    if (this.#world.isVolatile && this.#wasInitialized) this.replaceDisk([]);
    const incarnation = this.incarnation;
    // Two starts within the same millisecond need different times.
    const nowMs = this.wallMs() + this.incarnation;
    // A real node opens its directory after `init`, whose id tells it the same.
    const isOriginal = !this.#wasInitialized && !this.#world.losesData;
    const identity = { node: this.name, cluster: this.#cluster, ...(isOriginal && { isOriginal }) };
    this.drive.open(identity, nowMs, (opening) => {
      if (incarnation !== this.incarnation) return;
      this.run(() => this.#opened(opening));
    });
  }

  #opened(opening: Opening): void {
    if ('refused' in opening) return this.#refuse(opening);
    const { raft, store } = opening.restored;
    // The items can be iterated only once.
    const items = store === null ? [] : [...store.items];
    const restored = { ...opening.restored, store: store === null ? null : { ...store, items } };
    const entries = raft === null ? [] : loadEntries(opening.disk, raft.base.index + 1, raft.entries);
    this.diskChecker.restarted({ ...restored, raft: raft && { ...raft, entries } });
    this.restored = raft ?? undefined;
    const disk = this.diskChecker.before(opening.disk, {
      checkpoint: () => this.#world.watcher.onCheckpoint?.(this),
    });
    this.#begin(disk, restored);
  }

  /** Runs all code of the node. If the node finds that its disk is corrupt, the machine goes down. */
  run(act: () => void): void {
    try {
      act();
    } catch (error) {
      if (error instanceof StorageError) return this.#refuse({ refused: error.kind, text: error.message });
      this.#world.watcher.onError?.(this);
      throw error;
    }
  }

  /** Called when a disk failure has stopped the node. If the disk is corrupt, the machine goes down, too. */
  #fail(failure: DiskFailure, disk: Disk): void {
    this.failure = failure;
    if (this.node?.raftReplica?.hasDiscardedState) return this.#closeAfterDiscard(disk);
    if (failure.kind !== 'corrupt') return this.#world.onFailure?.();
    const incarnation = this.incarnation;
    if (this.node?.raftReplica?.hasDiverged) return this.#closeAfterDivergence(disk, failure.text);
    // After the current event, so that the node can still reply to its clients.
    this.#world.schedule.after(0, () => {
      if (incarnation === this.incarnation) this.#refuse({ refused: failure.kind, text: failure.text });
    });
  }

  /** Waits for the disk, as a real node does before it exits. */
  #closeAfterDivergence(disk: Disk, text: string): void {
    const { schedule, onFailure } = this.#world;
    const incarnation = this.incarnation;
    const later = (run: () => void) => schedule.after(0, () => this.#live(incarnation, run));
    later(() =>
      disk.sync((failure) =>
        later(() => (failure === null ? this.#refuse({ refused: 'diverged', text }) : onFailure?.())),
      ),
    );
  }

  /** Waits for the disk, as `actorum serve` does before it restarts the node within its process. */
  #closeAfterDiscard(disk: Disk): void {
    const { schedule, onDiscard, onFailure } = this.#world;
    const incarnation = this.incarnation;
    const later = (delayMs: number, run: () => void) =>
      schedule.after(delayMs, () => this.#live(incarnation, run));
    this.#isDiscarding = true;
    later(this.#drivePrng.between(0, MAX_CLOSING_MS), () =>
      disk.sync((failure) => {
        this.#isDiscarding = failure === null;
        later(0, () => (failure === null ? onDiscard?.() : onFailure?.()));
      }),
    );
  }

  /** Restarts the node after `onDiscard`. */
  restartAfterDiscard(): void {
    this.crash('lost');
    this.discards += 1;
    this.#isDiscarding = true;
    this.start();
  }

  #refuse(refusal: StartRefusal): void {
    this.crash('lost');
    this.#world.onRefusal?.(refusal);
  }

  #begin(disk: Disk, restored: Restored): void {
    const { schedule, prng, settings, joins, createCore, watcher, workload, isUserProtocol } = this.#world;
    const { losesData = false, isVolatile = false } = this.#world;
    const incarnation = this.incarnation;
    const warn = (text: string) => {
      throw new Error(`${this.name} could not read a message of its own cluster: ${text}`);
    };
    const wallMs = () => this.wallMs();
    this.#isDiscarding = false;
    this.startedBuild = this.build;
    this.latestBuild = Math.max(this.latestBuild, this.build);
    this.#receiver = isUserProtocol
      ? createRawReceiver(warn)
      : createReceiver(warn, workload, this.#world.wireProtocol);
    this.node = new Node(
      {
        nowMs: () => schedule.nowMs,
        wallMs,
        timers: simulatedTimers(schedule, (run) => this.#live(incarnation, run)),
        wire: {
          send: (src, dest, body) => {
            if (dest === 'init') return;
            if (!isUserProtocol) this.diskChecker.sends(dest, body);
            this.#world.send(src, dest, body);
          },
        },
      },
      {
        seed: prng.seed(),
        workload,
        rywWaitMs: this.#world.rywWaitMs,
        raftStepper: this.#world.raftStepper,
        isDiskFull: () => this.isShortOfSpace,
        store: { ...(this.#world.store ?? DEFAULT_STORE), incarnationId: `life${this.incarnation}` },
        open: (_node, _cluster, opened) => opened({ disk, restored, isDurable: !isVolatile }),
        settings,
        ...(joins === undefined ? {} : { joins }),
        createCore: createCore ?? createMember,
        build: this.build,
      },
    );
    const { steps, leaderChanges, failures, notices } = this.node;
    listen(notices, ({ kind, text }) => (kind.endsWith('message') && !losesData ? warn(text) : undefined));
    listen(steps, (step) => watcher.onStep?.(this, step));
    const elections = leaderChanges.pipe(filter(({ node, leader }) => leader === node));
    listen(elections, ({ term }) => watcher.onElection?.(this, term));
    listen(failures, (failure) => this.#fail(failure, disk));
    failures.subscribe({ complete: () => watcher.onExit?.(this) });
    const text = JSON.stringify({
      id: this.#nextInitId(),
      src: 'init',
      dest: this.name,
      body: { type: 'init', msg_id: 0, node_id: this.name, node_ids: this.#cluster },
    });
    this.#wasInitialized = true;
    this.#take([{ text, bytes: text.length }]);
    if (this.node !== null) watcher.onStart?.(this);
  }

  /** The `id` of the next `init`. Maelstrom numbers all messages of a test, and begins with each node's `init` and reply. */
  #nextInitId(): number | undefined {
    if (this.#world.losesData) return undefined;
    return 2 * (this.#wasInitialized ? this.#cluster.length : this.#cluster.indexOf(this.name));
  }

  wallMs(): number {
    return EPOCH_MS + Math.floor(this.#world.schedule.nowMs) + this.clockOffsetMs;
  }

  /**
   * Crashes the machine: unsynced writes are lost, unless `outcome` keeps them.
   * @returns how many records of an unfinished batch remain; null if there was no batch
   */
  crash(outcome: WriteOutcome = 'lost'): number | null {
    this.incarnation += 1;
    this.isDown = true;
    this.node = null;
    this.#receiver = null;
    this.#paused = false;
    this.#isDiscarding = false;
    this.failure = null;
    this.restored = undefined;
    this.#lines = [];
    this.#overdue = [];
    this.#awake = false;
    this.#syncedMs = 0;
    this.#syncs.clear();
    return this.drive.crash(outcome);
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    for (const fire of this.#overdue.splice(0)) fire();
    this.#wake();
  }

  /** Lets the node handle all that it has received, and completes its syncs, even if it is paused. */
  finishInput(): void {
    this.resume();
    this.#take(this.#lines.splice(0));
    for (const complete of this.#syncs) this.run(complete);
  }

  /** Receives a line. The node handles lines that arrive close together in one turn, as from a pipe. */
  deliver(text: string): void {
    this.hand({ text, bytes: text.length });
  }

  /** The same for messages that are not lines. */
  hand(message: Line | ParsedMessage): void {
    if (this.node === null) return;
    this.#lines.push(message);
    this.#wake();
  }

  #wake(): void {
    if (this.#awake || this.#lines.length === 0) return;
    this.#awake = true;
    const incarnation = this.incarnation;
    const { schedule, prng } = this.#world;
    schedule.after(prng.between(0, WAKE_MS), () => {
      if (incarnation !== this.incarnation) return;
      this.#awake = false;
      if (this.#paused) return;
      const lines = this.#lines;
      this.#lines = [];
      this.#take(lines);
    });
  }

  #afterSync(run: () => void): void {
    const incarnation = this.incarnation;
    if (this.#frozenSyncs !== null)
      return void this.#frozenSyncs.push(() => this.#live(incarnation, () => this.#afterSync(run)));
    const { schedule } = this.#world;
    const [leastMs, mostMs] = this.slowMs;
    const syncMs = this.#drivePrng.between(leastMs, this.#world.syncMs() + mostMs);
    // A disk completes syncs in order.
    this.#syncedMs = Math.max(this.#syncedMs, schedule.nowMs + syncMs);
    if (this.#syncedMs <= schedule.nowMs) return this.run(run);
    const complete = () => {
      if (this.#syncs.delete(complete)) run();
    };
    this.#syncs.add(complete);
    schedule.after(this.#syncedMs - schedule.nowMs, () => this.#live(incarnation, complete));
  }

  #take(lines: readonly (Line | ParsedMessage)[]): void {
    const [node, receiver] = [this.node, this.#receiver];
    if (node === null || receiver === null) return;
    // In a cluster of one, each message is a turn of its own, so that a crash can come between any two.
    const batches = (node.replica?.isAlone ?? true) ? lines.map((line) => [line]) : [lines];
    this.run(() => {
      for (const batch of batches) {
        for (const event of receiver.receive(batch)) node.receive(event);
        node.endTurn();
      }
    });
  }

  /** Runs a callback of this incarnation of the node: never after a crash, and during a pause only at its end. */
  #live(incarnation: number, run: () => void): void {
    if (incarnation !== this.incarnation) return;
    if (this.#paused) this.#overdue.push(() => this.#live(incarnation, run));
    else this.run(run);
  }
}
