import { Subject } from 'rxjs';
import type { EventOf } from '../../../machines/chart.ts';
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
 * The limit for the log between two checkpoints, as a share of the heap. Its changes take many times as much memory.
 */
const MAX_UNSAVED_HEAP_SHARE = 1 / 64;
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
  readonly #measureFreeBytes: () => number;
  readonly #heapBytes: number;
  /** The cost of the entries since the latest checkpoint, beyond the one unit per entry that Raft counts. */
  #extraCost = 0;
  /** The index at which `#extraCost` last triggered a checkpoint. */
  #costlyWorkIndex = 0;
  /** Whether the next checkpoint is meant to free space. It then keeps no log for followers that are down. */
  #isFreeingSpace = false;

  constructor(deps: ApplierDependencies, options: ReplicaOptions) {
    const { ports, state } = deps;
    this.#deps = deps;
    this.#heapBytes = options.heapBytes ?? Number.POSITIVE_INFINITY;
    this.#hasSpaceForCheckpoint = options.hasSpaceForCheckpoint ?? (() => true);
    this.#measureFreeBytes = options.measureFreeBytes ?? (() => Number.MAX_SAFE_INTEGER);
    this.appliedState = new AppliedState(state, ports.disk, {
      maxPinnedBytes: MAX_PINNED_HEAP_SHARE * this.#heapBytes,
      onCheckpoint: (index, items) => this.#reportCheckpoint(index, items),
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

  /** Requests a checkpoint to free space. */
  requestCheckpoint(): void {
    this.#isFreeingSpace = true;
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
    const { checkpointEntries, checkpointBytes } = this.#deps.raftContext().settings;
    if ((this.#deps.state.stateMachine.footprint?.changedBytes ?? 0) >= checkpointBytes)
      emit(this.outlet, { type: 'checkpoint.requested' });
    if (this.#extraCost < COST_PER_ENTRY * checkpointEntries) return;
    this.#extraCost = 0;
    this.#costlyWorkIndex = index;
    emit(this.outlet, { type: 'checkpoint.requested' });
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
    const unsavedBytes = this.appliedState.appliedBytes + (stateMachine.footprint?.changedBytes ?? 0);
    const writesFitHeap = unsavedBytes <= MAX_UNSAVED_HEAP_SHARE * this.#heapBytes;
    if (op === null) return true;
    if (writesFitHeap && (op.type === 'members' || stateMachine.fitsHeap?.(op) !== false)) return true;
    if (this.appliedState.isCheckpointing) return false;
    const hasLaterSnapshot = (this.#deps.raftContext().snapshots.checkpoint?.index ?? 0) >= index;
    if (hasLaterSnapshot || !this.#hasSpaceForCheckpoint()) return true;
    this.appliedState.checkpoint({ index, term, membership });
    return false;
  };

  #reportCheckpoint(index: number, items: number): void {
    // A checkpoint of `#mayApply` has replaced the one that Raft would send as a snapshot, so Raft needs a new one.
    if (index !== this.#deps.raftContext().snapshots.checkpointing?.index)
      return emit(this.outlet, { type: 'checkpoint.requested' });
    const event = {
      type: 'checkpoint.durable',
      index,
      items,
      ...(this.#isFreeingSpace && { isFreeingSpace: true }),
      ...(this.#deps.ports.disk.readEntry && { freeBytes: this.#measureFreeBytes() }),
    } as const;
    this.#isFreeingSpace = false;
    emit(this.outlet, event);
  }
}
