import { type ClientOperation, ERROR, isForOwner } from '../../../machines/operations.ts';
import type { Snapshots } from '../../../machines/raft/context.ts';
import type { Answer } from '../../actors/actor-service.ts';
import { monotonicMs } from '../../host/clock.ts';
import type { Timers } from '../../runtime/ports.ts';
import type { DiskUse } from '../../storage/files/disk-space.ts';
import { describeFullDisk } from '../disk-watch.ts';

/** A write can take this many times its size: in the log, in the state, and in the history of an actor. */
const AMPLIFICATION = 3;
/** A small event can lead to a large context. So a request for an actor counts as at least this large. */
const MIN_STEP_BYTES = 64 * 1024;
const POLL_MS = 5;
const MAX_WAIT_MS = 5000;

const GROWING: ReadonlySet<string> = new Set<ClientOperation['type']>([
  'write',
  'cas',
  'call',
  'send',
  'create',
  'replace',
  'fire',
  'retry',
  'resume',
]);

/** The member with the least room on its disk. */
export type FullestDisk = { readonly id: string; readonly disk: DiskUse };
type Waiting = {
  readonly sinceMs: number;
  readonly bytes: number;
  readonly run: (done: (answer: Answer) => void) => void;
  readonly done: (answer: Answer) => void;
};

/** Whether an operation can make the data larger. */
export function canGrow(op: ClientOperation): boolean {
  return op.type === 'restore' ? op.action === 'load' : GROWING.has(op.type);
}

type GrowthGateHost = {
  readonly timers: Timers;
  /** Null if no disk is known, or the node has failed. */
  fullestDisk(): FullestDisk | null;
  snapshots(): Snapshots;
};

/**
 * Refuses requests that make the data larger while the disk of any member is full, as etcd does: all members store the
 * same data. A write takes most of its space only with the next checkpoint. So shortly before a disk is full, requests
 * wait for each other and for checkpoints. Otherwise the writes under way could use up the reserve.
 */
export class GrowthGate {
  readonly #host: GrowthGateHost;
  readonly #waiting: Waiting[] = [];
  #openBytes = 0;
  /** The size of the applied entries that the checkpoint under way contains. */
  #checkpointingBytes = 0;
  /** The size of the entries that were applied since the latest checkpoint began. */
  #appliedBytes = 0;
  #checkpointing: Snapshots['checkpointing'] = null;

  constructor(host: GrowthGateHost) {
    this.#host = host;
  }

  /** Calls `run`, in the order of these calls, or calls `done` with a refusal. */
  admit(op: ClientOperation, bytes: number, run: Waiting['run'], done: Waiting['done']): void {
    const counted = isForOwner(op) ? Math.max(bytes, MIN_STEP_BYTES) : bytes;
    this.#waiting.push({ sinceMs: monotonicMs(), bytes: counted, run, done });
    if (this.#waiting.length === 1) this.advance();
  }

  /** Whether the steps of actors must wait. Timers, invocations and other actors cause them without a request. */
  get lacksSpace(): boolean {
    const disk = this.#host.fullestDisk()?.disk;
    if (disk === undefined) return false;
    const isCheckpointing = this.#host.snapshots().checkpointing !== null;
    return disk.isFull || (isCheckpointing && AMPLIFICATION * this.#unwrittenBytes > disk.roomBytes);
  }

  countApplied(bytes: number): void {
    const { checkpointing, appliedBytes } = this.#host.snapshots();
    if (checkpointing !== this.#checkpointing)
      this.#checkpointingBytes = this.#appliedBytes + bytes - appliedBytes;
    this.#checkpointing = checkpointing;
    this.#appliedBytes = appliedBytes;
  }

  /** Starts or refuses the waiting requests that need not wait any longer. */
  advance(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const { sinceMs, bytes, run, done } = next;
      const fullest = this.#host.fullestDisk();
      const text = fullest && refusalOf(fullest, monotonicMs() - sinceMs);
      if (text !== null) {
        this.#waiting.shift();
        done({ outcome: { type: 'error', code: ERROR.temporarilyUnavailable, text }, index: null });
        continue;
      }
      if (fullest !== null && this.#mustWait(bytes, fullest.disk.roomBytes))
        return this.#host.timers.set('growth', POLL_MS, () => this.advance());
      this.#waiting.shift();
      this.#openBytes += bytes;
      run((answer) => {
        this.#openBytes -= bytes;
        done(answer);
      });
    }
  }

  #mustWait(bytes: number, roomBytes: number): boolean {
    if (this.#openBytes === 0 && this.#host.snapshots().checkpointing === null) return false;
    return AMPLIFICATION * (bytes + this.#openBytes + this.#unwrittenBytes) > roomBytes;
  }

  /** The size of the applied entries that are in no durable checkpoint yet. */
  get #unwrittenBytes(): number {
    const { checkpointing, appliedBytes } = this.#host.snapshots();
    return appliedBytes + (checkpointing === null ? 0 : this.#checkpointingBytes);
  }
}

function refusalOf({ id, disk }: FullestDisk, waitedMs: number): string | null {
  if (disk.isFull) return describeFullDisk(id, disk);
  if (waitedMs < MAX_WAIT_MS) return null;
  return `the disk of ${id} is almost full, and the writes before this one may take the rest; try again`;
}
