import { type ClientOperation, ERROR, isForOwner } from '../../../machines/operations.ts';
import type { Answer } from '../../actors/actor-service.ts';
import type { DiskUse } from '../../storage/files/disk-space.ts';
import { describeFullDisk } from '../disk-watch.ts';

/** A write can take this many times its size: in the log, in the state, and in the history of an actor. */
const AMPLIFICATION = 3;
/** A small event can lead to a large context. So a request for an actor counts as at least this large. */
const MIN_STEP_BYTES = 64 * 1024;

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
  readonly bytes: number;
  readonly run: (done: (answer: Answer) => void) => void;
  readonly done: (answer: Answer) => void;
};

/** Whether an operation can make the data larger. */
export function canGrow(op: ClientOperation): boolean {
  return op.type === 'restore' ? op.action === 'load' : GROWING.has(op.type);
}

/**
 * Refuses requests that make the data larger while the disk of any member is full, as etcd does: all members store the
 * same data. Shortly before that, requests wait for each other, so that those in flight cannot use up the reserve.
 */
export class GrowthGate {
  readonly #fullest: () => FullestDisk | null;
  readonly #waiting: Waiting[] = [];
  #openBytes = 0;

  constructor(fullest: () => FullestDisk | null) {
    this.#fullest = fullest;
  }

  /** Calls `run`, in the order of these calls, or calls `done` with a refusal. */
  admit(op: ClientOperation, bytes: number, run: Waiting['run'], done: Waiting['done']): void {
    this.#waiting.push({ bytes: isForOwner(op) ? Math.max(bytes, MIN_STEP_BYTES) : bytes, run, done });
    this.#advance();
  }

  #advance(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const { bytes, run, done } = next;
      const fullest = this.#fullest();
      if (fullest?.disk.isFull) {
        this.#waiting.shift();
        const text = describeFullDisk(fullest.id, fullest.disk);
        done({ outcome: { type: 'error', code: ERROR.temporarilyUnavailable, text }, index: null });
        continue;
      }
      const roomBytes = fullest?.disk.roomBytes ?? Number.POSITIVE_INFINITY;
      if (this.#openBytes > 0 && AMPLIFICATION * (this.#openBytes + bytes) > roomBytes) return;
      this.#waiting.shift();
      this.#openBytes += bytes;
      run((answer) => {
        this.#openBytes -= bytes;
        done(answer);
        // The answer comes from inside the replica, which must finish its turn first.
        if (this.#waiting.length > 0) queueMicrotask(() => this.#advance());
      });
    }
  }
}
