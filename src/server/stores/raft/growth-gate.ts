import { ERROR } from '../../../../machines/error-codes.ts';
import type { Snapshots } from '../../../../machines/raft/index.ts';
import { REQUESTS } from '../../../../machines/server/actor-requests.ts';
import type { Timers } from '../../../core/runtime/index.ts';
import type { DiskUse } from '../../../core/storage/files/index.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import { type ClientOperation, isForOwner, type LoggedOperation, SCRUB } from '../../wire/operations.ts';
import { listSteps } from '../../wire/transactions.ts';
import { describeFullDisk } from '../disk-watch.ts';
import type { KeyStore } from './keys/key-store.ts';

/** The assumed write amplification: a write is stored in the log, in the state, and in the actor's history. */
const AMPLIFICATION = 3;
/** The minimum size assumed for a request to an actor, because a small event can produce a large context. */
const MIN_STEP_BYTES = 64 * 1024;
/** The size assumed for writing a key, in addition to the request, because its whole page is written again. */
const KEY_PAGE_BYTES = 4096;
const POLL_MS = 5;
const MAX_WAIT_MS = 5000;
/** The total size of the requests that may wait. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024;

export type MemberDisk = { readonly id: string; readonly disk: DiskUse };
type Waiting = {
  readonly sinceMs: number;
  readonly bytes: number;
  /** The size of the pages that the request may change. */
  readonly pageBytes: number;
  readonly run: (done: (response: StoreResponse) => void) => void;
  readonly done: (response: StoreResponse) => void;
};

/** Whether each command can increase the size of the stored data. A command without an entry does not compile. */
const GROWTH_RULES: ReadonlyMap<string, unknown> = new Map(
  Object.entries({
    write: true,
    cas: true,
    // What a transaction reads is stored under its idempotency key.
    txn: (op) =>
      listSteps(op).some(({ type }) => type === 'put' || (type === 'get' && op.idempotencyKey !== undefined)),
    lease: ({ action }) => action === 'grant',
    restore: ({ action }) => action === 'load',
    delete: false,
    renew_leases: false,
    compact: false,
    purge: false,
    expire_keys: false,
    trim_keys: false,
    retain_keys: false,
    [SCRUB]: false,
  } satisfies { readonly [Op in LoggedOperation as Op['type']]: boolean | ((op: Op) => boolean) }),
);

/** Whether an operation can increase the size of the stored data. */
export function canGrow(op: ClientOperation): boolean {
  if (isForOwner(op)) return REQUESTS[op.type].canGrow;
  const rule = GROWTH_RULES.get(op.type) as boolean | ((op: ClientOperation) => boolean) | undefined;
  return typeof rule === 'function' ? rule(op) : rule === true;
}

/** A key with a lease also changes a page of the lease table. */
function countChangedPages(op: ClientOperation): number {
  if (op.type !== 'txn')
    return Number(op.type === 'write' || op.type === 'cas') + Number(op.type === 'write' && op.lease != null);
  const puts = listSteps(op).filter((step) => step.type === 'put');
  return puts.length + puts.filter(({ lease }) => lease !== null).length;
}

type GrowthGateDependencies = {
  readonly keys: Pick<KeyStore, 'changedBytes' | 'flushedBytes'>;
  readonly timers: Timers;
  nowMs(): number;
  /** Returns the disk that limits the majority. Null if none is known, or this node has failed. */
  findLimitingDisk(): MemberDisk | null;
  /** Whether no majority has space, even with the members that lag or do not respond. */
  isClusterFull(): boolean;
  snapshots(): Snapshots;
  /** Returns what a refusal adds about the data that fills this disk; may be empty. */
  explainUse(disk: DiskUse): string;
};

/**
 * Rejects requests that add data unless a majority has space for it. Any other member uses up its reserve, and stops.
 * A write uses most of its space only at the next checkpoint. So when a disk is nearly full, requests wait for earlier
 * ones and for checkpoints. Otherwise the writes in flight could use up the reserved space.
 *
 * Clients take the reason `diskFull` for a verdict on the cluster, and try no other member. So while a full minority is
 * needed only because others lag or have not reported yet, requests wait, and then fail as unavailable.
 */
export class GrowthGate {
  readonly #deps: GrowthGateDependencies;
  readonly #waiting: Waiting[] = [];
  #waitingBytes = 0;
  #openBytes = 0;
  /** The size of the log entries that the checkpoint in progress covers. */
  #checkpointingBytes = 0;
  /** The size of the entries that were applied since the latest checkpoint began. */
  #appliedBytes = 0;
  #checkpointing: Snapshots['checkpointing'] = null;

  constructor(deps: GrowthGateDependencies) {
    this.#deps = deps;
  }

  /** Queues a request that adds data. Calls `run` in FIFO order if there is space, or else `done` with an error. */
  admit(op: ClientOperation, bytes: number, run: Waiting['run'], done: Waiting['done']): void {
    const counted = isForOwner(op) ? Math.max(bytes, MIN_STEP_BYTES) : bytes;
    if (this.#waitingBytes > MAX_WAITING_BYTES)
      return done(refuse('too many requests are waiting for disk space; try again later'));
    this.#waitingBytes += counted;
    const pageBytes = KEY_PAGE_BYTES * countChangedPages(op);
    this.#waiting.push({ sinceMs: this.#deps.nowMs(), bytes: counted, pageBytes, run, done });
    if (this.#waiting.length === 1) this.advance();
  }

  /** Whether actor steps must wait for disk space. Steps from timers, invocations and messages bypass `admit`. */
  get lacksSpace(): boolean {
    const disk = this.#deps.findLimitingDisk()?.disk;
    if (disk === undefined) return false;
    const isCheckpointing = this.#deps.snapshots().checkpointing !== null;
    return disk.isFull || (isCheckpointing && AMPLIFICATION * this.#unwrittenBytes > disk.headroomBytes);
  }

  countApplied(bytes: number): void {
    const { checkpointing, appliedBytes } = this.#deps.snapshots();
    if (checkpointing !== this.#checkpointing)
      this.#checkpointingBytes = this.#appliedBytes + bytes - appliedBytes;
    this.#checkpointing = checkpointing;
    this.#appliedBytes = appliedBytes;
  }

  /** Starts or rejects the queued requests in order, until one has to wait for disk space. */
  advance(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const decision = this.#decide(next);
      if (decision === 'wait') return this.#deps.timers.set('growth', POLL_MS, () => this.advance());
      this.#waiting.shift();
      this.#waitingBytes -= next.bytes;
      if (decision === 'run') this.#run(next);
      else next.done(decision);
    }
  }

  #decide({ sinceMs, bytes, pageBytes }: Waiting): 'run' | 'wait' | StoreResponse {
    const limiting = this.#deps.findLimitingDisk();
    if (limiting === null) return 'run';
    const { id, disk } = limiting;
    if (disk.isFull && this.#deps.isClusterFull())
      return refuse(describeFullDisk(id, disk) + this.#deps.explainUse(disk), 'diskFull');
    if (this.#deps.nowMs() - sinceMs >= MAX_WAIT_MS) return refuse(describeTimeout(limiting));
    return disk.isFull || this.#mustWait(bytes + pageBytes, disk.headroomBytes) ? 'wait' : 'run';
  }

  #run({ bytes, pageBytes, run, done }: Waiting): void {
    this.#openBytes += bytes + pageBytes;
    run((response) => {
      this.#openBytes -= bytes + pageBytes;
      done(response);
    });
  }

  #mustWait(bytes: number, headroomBytes: number): boolean {
    if (this.#openBytes === 0 && this.#deps.snapshots().checkpointing === null) return false;
    return AMPLIFICATION * (bytes + this.#openBytes + this.#unwrittenBytes) > headroomBytes;
  }

  /** The size of the applied log entries that no durable checkpoint covers yet, and of the pages that they have changed. */
  get #unwrittenBytes(): number {
    const { checkpointing, appliedBytes } = this.#deps.snapshots();
    const { changedBytes, flushedBytes } = this.#deps.keys;
    return (
      appliedBytes + changedBytes + (checkpointing === null ? 0 : this.#checkpointingBytes + flushedBytes)
    );
  }
}

function refuse(text: string, reason?: 'diskFull'): StoreResponse {
  const outcome = { type: 'error', code: ERROR.temporarilyUnavailable, text } as const;
  return { outcome: reason === undefined ? outcome : { ...outcome, reason }, index: null };
}

function describeTimeout({ id, disk }: MemberDisk): string {
  const cause = disk.isFull
    ? 'too few of the members with space are responding and up to date'
    : 'pending writes may use the remaining space';
  return `the disk of ${id} is almost full, and ${cause}; try again`;
}
