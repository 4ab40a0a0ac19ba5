import { Subject } from 'rxjs';
import type { EventOf } from '../../../machines/chart.ts';
import { countIntervals, intervalFactor } from '../../../machines/raft/checkpoints.ts';
import type { RaftContext } from '../../../machines/raft/context.ts';
import type { Entry, RaftEffect, RaftEvent } from '../../../machines/raft/events.ts';
import type { Checkpoint } from '../../../machines/raft/types.ts';
import type { Result } from '../../../machines/requests/events.ts';
import { createInbox, emit } from '../../runtime/chart-actor.ts';
import type { DiskFailure, Ports } from '../../runtime/ports.ts';
import type { Sliced } from '../../util/sliced.ts';
import type { NodeStreams, ReplicaOptions } from '../replica.ts';
import { AppliedState } from './applied-state.ts';
import { ApplyQueue, BLOCKED } from './apply-queue.ts';
import type { ReplicatedState } from './replicated-state.ts';
import type { RequestsEvent } from './requests.ts';

/** How long to wait before the next attempt at a checkpoint for which the disk has no space. */
const CHECKPOINT_RETRY_MS = 50;
/** Work of this cost, as in a small transaction, counts as one entry towards the next checkpoint. */
const COST_PER_ENTRY = 3;
/**
 * However large the state is, a checkpoint begins when the log since the last one, or the pages that it has changed,
 * reach one of these limits. The log has a lower share of the heap, because its changes take many times as much memory.
 */
const MAX_UNSAVED = {
  bytes: 64 * 1024 * 1024,
  diskShare: 1 / 16,
  heapShare: { log: 1 / 128, pages: 1 / 32 },
} as const;
/**
 * The part of the heap that does not raise the limit for changed pages above that for the log. The key history, requests
 * and responses can need most of it.
 */
const BASE_HEAP_BYTES = 256 * 1024 * 1024;
/** A log below this share of a small state's interval between checkpoints is short: its replay takes at most 0.25 s. */
const SHORT_LOG_SHARE = 1 / 10;
/** Entries wait for a checkpoint when the changes take this many times their share of the heap. */
const HEAP_OVERDRAFT = 2;
/** The share of the heap that a snapshot may pin while a follower receives it. */
const MAX_PINNED_HEAP_SHARE = 1 / 16;

type ApplierDependencies = {
  readonly id: string;
  readonly ports: Ports;
  readonly streams: NodeStreams;
  readonly state: ReplicatedState;
  raftContext(): RaftContext;
  endTurn(): void;
  onFailure(failure: DiskFailure): void;
};

type ApplierEvent = EventOf<RaftEffect, 'apply' | 'reads.confirmed' | 'checkpoint' | 'state.restore'>;

type ApplierEffect =
  | EventOf<RequestsEvent, 'results.ready' | 'incarnation.applied'>
  | EventOf<RaftEvent, 'checkpoint.requested' | 'checkpoint.durable' | 'checkpoint.skipped'>;

/** Runs committed entries and confirmed reads on the state machine, in order, and takes its checkpoints. */
export class Applier {
  readonly inbox = createInbox<ApplierEvent>((event) => this.#enqueue(event));
  readonly outlet = new Subject<ApplierEffect>();
  readonly appliedState: AppliedState;
  readonly queue: ApplyQueue;
  readonly #deps: ApplierDependencies;
  readonly #hasSpaceForCheckpoint: () => boolean;
  readonly #measureFreeSpace: NonNullable<ReplicaOptions['measureFreeSpace']>;
  readonly #getHeadroomBytes: () => number;
  readonly #heapBytes: number;
  /** The cost of the entries since the latest checkpoint, beyond the one unit per entry that Raft counts. */
  #extraCost = 0;
  /** The index up to which a restart would repeat much work, unless a checkpoint has reached it. */
  #costlyWorkIndex = 0;

  constructor(deps: ApplierDependencies, options: ReplicaOptions) {
    const { ports, state } = deps;
    this.#deps = deps;
    this.#heapBytes = options.heapBytes ?? Number.POSITIVE_INFINITY;
    this.#hasSpaceForCheckpoint = options.hasSpaceForCheckpoint ?? (() => true);
    this.#measureFreeSpace = options.measureFreeSpace ?? (() => ({ freeBytes: Number.MAX_SAFE_INTEGER }));
    this.#getHeadroomBytes = options.getHeadroomBytes ?? (() => Number.POSITIVE_INFINITY);
    this.appliedState = new AppliedState(state, ports.disk, {
      maxPinnedBytes: MAX_PINNED_HEAP_SHARE * this.#heapBytes,
      onCheckpoint: (index, stateBytes) => this.#reportCheckpoint(index, stateBytes),
      endTurn: () => deps.endTurn(),
      onFailure: (failure) => deps.onFailure(failure),
    });
    this.queue = new ApplyQueue(
      {
        timers: ports.timers,
        nowMs: () => ports.nowMs(),
        onProgress: (cost) => this.#reportApplied(cost),
        endTurn: () => deps.endTurn(),
      },
      options.sliceCost,
    );
  }

  /** True until a checkpoint contains the latest costly work. */
  get hasUnsavedWork(): boolean {
    return (this.#deps.raftContext().snapshots.checkpoint?.index ?? 0) < this.#costlyWorkIndex;
  }

  /** Requests a checkpoint of all committed entries, unless their replay would be short, or the disk has no space for it. */
  saveLongLog(): void {
    const { settings, snapshots, commitIndex } = this.#deps.raftContext();
    const costShare = this.#extraCost / (COST_PER_ENTRY * settings.checkpointEntries);
    const isShort = Math.max(countIntervals(settings, snapshots, commitIndex), costShare) < SHORT_LOG_SHARE;
    if (isShort || commitIndex === snapshots.checkpoint?.index || !this.#hasSpaceForCheckpoint()) return;
    this.#costlyWorkIndex = commitIndex;
    if (snapshots.checkpointing === null) this.requestCheckpoint();
  }

  requestCheckpoint(): void {
    emit(this.outlet, { type: 'checkpoint.requested' });
  }

  reportResults(results: readonly Result[]): void {
    if (results.length > 0) emit(this.outlet, { type: 'results.ready', results });
  }

  #enqueue(event: ApplierEvent): void {
    switch (event.type) {
      case 'apply':
        return this.queue.add(
          this.appliedState.apply(event.firstIndex, event.entries, this.#mayApply),
          event.entries.length,
        );
      case 'checkpoint':
        return this.queue.add(this.#takeCheckpoint(event.checkpoint));
      case 'state.restore':
        return this.queue.add(this.#restore(event.checkpoint));
      case 'reads.confirmed': {
        const context = this.#deps.raftContext();
        return this.queue.addCallback(() =>
          this.reportResults(this.#deps.state.read(event.index, event.reads, context)),
        );
      }
    }
  }

  /**
   * Tells `Requests` which incarnation (run) of this node last had a request applied. `Requests` resends its pending
   * writes if the state machine would reject them as coming from the wrong incarnation.
   */
  reportIncarnation(): void {
    const { state } = this.#deps;
    const incarnation = state.incarnationOf(this.#deps.id);
    emit(this.outlet, { type: 'incarnation.applied', incarnation, index: state.appliedIndex });
  }

  *#restore(checkpoint: Checkpoint): Sliced {
    yield* this.appliedState.restore(checkpoint);
    this.reportIncarnation();
    emit(this.#deps.streams.applied, { index: this.#deps.state.appliedIndex, entries: [] });
  }

  /**
   * Reports the results of the entries that the queue has applied, and counts their cost towards the next checkpoint.
   */
  #reportApplied(cost: number): void {
    const { entries, results, notificationCost } = this.appliedState.takeApplied();
    this.#extraCost += cost - notificationCost - entries.length;
    if (entries.length === 0) return;
    const index = this.#deps.state.appliedIndex;
    this.reportResults(results);
    this.reportIncarnation();
    emit(this.#deps.streams.applied, { index, entries });
    const context = this.#deps.raftContext();
    const { checkpointing, isRequested } = context.snapshots;
    if (checkpointing === null && !isRequested && this.#hasTooManyChanges()) this.requestCheckpoint();
    if (this.#extraCost < COST_PER_ENTRY * context.settings.checkpointEntries * intervalFactor(context))
      return;
    this.#extraCost = 0;
    this.#costlyWorkIndex = index;
    this.requestCheckpoint();
  }

  /** Whether the changes since the latest checkpoint are as large as the heap and the disk allow. */
  #hasTooManyChanges(): boolean {
    const { settings } = this.#deps.raftContext();
    const { bytes, diskShare } = MAX_UNSAVED;
    const maxBytes = Math.max(
      settings.checkpointBytes,
      Math.min(bytes, diskShare * this.#getHeadroomBytes()),
    );
    return Math.max(this.appliedState.appliedBytes, this.#changedBytes) >= maxBytes || this.#heapUse >= 1;
  }

  /** The memory of the changes since the latest checkpoint, as a multiple of their share of the heap. */
  get #heapUse(): number {
    const { log, pages } = MAX_UNSAVED.heapShare;
    const maxLogBytes = log * this.#heapBytes;
    const maxPageBytes = Math.max(maxLogBytes, pages * (this.#heapBytes - BASE_HEAP_BYTES));
    return Math.max(this.appliedState.appliedBytes / maxLogBytes, this.#changedBytes / maxPageBytes);
  }

  get #changedBytes(): number {
    return this.#deps.state.stateMachine.changedBytes ?? 0;
  }

  *#takeCheckpoint(checkpoint: Checkpoint): Sliced {
    // `#mayApply` may have begun a checkpoint already.
    while (this.appliedState.isCheckpointing) yield BLOCKED;
    this.#extraCost = 0;
    if (this.#hasSpaceForCheckpoint()) return this.appliedState.checkpoint(checkpoint);
    // Without the delay, a leader would start the next checkpoint in the same turn.
    this.#deps.ports.timers.set('checkpoint', CHECKPOINT_RETRY_MS, () => {
      emit(this.outlet, { type: 'checkpoint.skipped', index: checkpoint.index });
      this.#deps.endTurn();
    });
  }

  /**
   * Holds an entry back until a checkpoint has freed the memory of earlier ones. Raft's own checkpoints are at the
   * commit index, which may be many large deletions ahead on a node that was down.
   */
  readonly #mayApply = ({ op }: Entry): boolean => {
    const { stateMachine, appliedIndex: index, appliedTerm: term, membership } = this.#deps.state;
    const writesFitHeap = this.#heapUse <= HEAP_OVERDRAFT;
    if (op === null) return true;
    if (writesFitHeap && (op.type === 'members' || stateMachine.fitsHeap?.(op) !== false)) return true;
    if (this.appliedState.isCheckpointing) return false;
    const hasLaterSnapshot = (this.#deps.raftContext().snapshots.checkpoint?.index ?? 0) >= index;
    if (hasLaterSnapshot || !this.#hasSpaceForCheckpoint()) return true;
    this.appliedState.checkpoint({ index, term, membership });
    return false;
  };

  #reportCheckpoint(index: number, stateBytes: number): void {
    // A checkpoint of `#mayApply` has replaced the one that Raft would send as a snapshot, so Raft needs a new one.
    if (index !== this.#deps.raftContext().snapshots.checkpointing?.index) return this.requestCheckpoint();
    emit(this.outlet, {
      type: 'checkpoint.durable',
      index,
      stateBytes,
      ...(this.#deps.ports.disk.readEntry && this.#measureFreeSpace()),
    });
    if (index < this.#costlyWorkIndex) this.requestCheckpoint();
  }
}
