import { isRequestType, REQUESTS } from '../../../../machines/durable/requests.ts';
import { listSteps } from '../../../../machines/keys/transactions.ts';
import { type ClientOperation, ERROR, isForOwner } from '../../../../machines/operations.ts';
import type { Snapshots } from '../../../../machines/raft/context.ts';
import { monotonicMs } from '../../../host/clock.ts';
import type { Timers } from '../../../runtime/ports.ts';
import type { DiskUse } from '../../../storage/files/disk-space.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import { describeFullDisk } from '../disk-watch.ts';

/** The assumed write amplification: a write is stored in the log, in the state, and in the actor's history. */
const AMPLIFICATION = 3;
/** The minimum size assumed for a request to an actor, because a small event can produce a large context. */
const MIN_STEP_BYTES = 64 * 1024;
const POLL_MS = 5;
const MAX_WAIT_MS = 5000;

const GROWING: ReadonlySet<string> = new Set<ClientOperation['type']>(['write', 'cas']);

export type MemberDisk = { readonly id: string; readonly disk: DiskUse };
type Waiting = {
  readonly sinceMs: number;
  readonly bytes: number;
  readonly run: (done: (response: StoreResponse) => void) => void;
  readonly done: (response: StoreResponse) => void;
};

/** Whether an operation can increase the size of the stored data. */
export function canGrow(op: ClientOperation): boolean {
  if (isRequestType(op.type)) return REQUESTS[op.type].canGrow;
  // What a transaction reads is stored under its idempotency key.
  if (op.type === 'txn')
    return listSteps(op).some(
      ({ type }) => type === 'put' || (type === 'get' && op.idempotencyKey !== undefined),
    );
  if (op.type === 'lease') return op.action === 'grant';
  return op.type === 'restore' ? op.action === 'load' : GROWING.has(op.type);
}

type GrowthGateHost = {
  readonly timers: Timers;
  /** Returns the disk that limits the majority. Null if none is known, or this node has failed. */
  findLimitingDisk(): MemberDisk | null;
  snapshots(): Snapshots;
};

/**
 * Rejects requests that add data unless a majority has space for it. Any other member uses up its reserve, and stops.
 * A write uses most of its space only at the next checkpoint. So when a disk is nearly full, requests wait for earlier
 * ones and for checkpoints. Otherwise the writes in flight could use up the reserved space.
 */
export class GrowthGate {
  readonly #host: GrowthGateHost;
  readonly #waiting: Waiting[] = [];
  #openBytes = 0;
  /** The size of the log entries that the checkpoint in progress covers. */
  #checkpointingBytes = 0;
  /** The size of the entries that were applied since the latest checkpoint began. */
  #appliedBytes = 0;
  #checkpointing: Snapshots['checkpointing'] = null;

  constructor(host: GrowthGateHost) {
    this.#host = host;
  }

  /** Queues a request that adds data. Calls `run` in FIFO order if there is space, or else `done` with an error. */
  admit(op: ClientOperation, bytes: number, run: Waiting['run'], done: Waiting['done']): void {
    const counted = isForOwner(op) ? Math.max(bytes, MIN_STEP_BYTES) : bytes;
    this.#waiting.push({ sinceMs: monotonicMs(), bytes: counted, run, done });
    if (this.#waiting.length === 1) this.advance();
  }

  /** Whether actor steps must wait for disk space. Steps from timers, invocations and messages bypass `admit`. */
  get lacksSpace(): boolean {
    const disk = this.#host.findLimitingDisk()?.disk;
    if (disk === undefined) return false;
    const isCheckpointing = this.#host.snapshots().checkpointing !== null;
    return disk.isFull || (isCheckpointing && AMPLIFICATION * this.#unwrittenBytes > disk.headroomBytes);
  }

  countApplied(bytes: number): void {
    const { checkpointing, appliedBytes } = this.#host.snapshots();
    if (checkpointing !== this.#checkpointing)
      this.#checkpointingBytes = this.#appliedBytes + bytes - appliedBytes;
    this.#checkpointing = checkpointing;
    this.#appliedBytes = appliedBytes;
  }

  /** Starts or rejects the queued requests in order, until one has to wait for disk space. */
  advance(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const { sinceMs, bytes, run, done } = next;
      const limiting = this.#host.findLimitingDisk();
      const text = limiting && refusalOf(limiting, monotonicMs() - sinceMs);
      if (text !== null) {
        this.#waiting.shift();
        done({
          outcome: { type: 'error', code: ERROR.temporarilyUnavailable, text, reason: 'diskFull' },
          index: null,
        });
        continue;
      }
      if (limiting !== null && this.#mustWait(bytes, limiting.disk.headroomBytes))
        return this.#host.timers.set('growth', POLL_MS, () => this.advance());
      this.#waiting.shift();
      this.#openBytes += bytes;
      run((response) => {
        this.#openBytes -= bytes;
        done(response);
      });
    }
  }

  #mustWait(bytes: number, headroomBytes: number): boolean {
    if (this.#openBytes === 0 && this.#host.snapshots().checkpointing === null) return false;
    return AMPLIFICATION * (bytes + this.#openBytes + this.#unwrittenBytes) > headroomBytes;
  }

  /** The size of the applied log entries that no durable checkpoint covers yet. */
  get #unwrittenBytes(): number {
    const { checkpointing, appliedBytes } = this.#host.snapshots();
    return appliedBytes + (checkpointing === null ? 0 : this.#checkpointingBytes);
  }
}

function refusalOf({ id, disk }: MemberDisk, waitedMs: number): string | null {
  if (disk.isFull) return describeFullDisk(id, disk);
  if (waitedMs < MAX_WAIT_MS) return null;
  return `the disk of ${id} is almost full, and pending writes may use the remaining space; try again`;
}
