import { monotonicMs, pause } from '../../../core/platform/index.ts';
import { hasItem } from '../../../core/replica/raft/index.ts';
import type { DiskUse } from '../../../core/storage/files/index.ts';
import { isStorageError } from '../../../core/storage/index.ts';
import { formatBytes } from '../../../core/util/index.ts';
import type { ClusterFormat } from '../../../core/wire/index.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import type { ActorTypes } from '../../actors/model/actor-types.ts';
import { nameOf } from '../../actors/model/record.ts';
import { HttpError } from '../../util/http-error.ts';
import { RETENTION_MS } from '../../wire/idempotency.ts';
import type { RetainKeysOperation, TrimKeysOperation } from '../../wire/operations.ts';
import { MINUTE_MS, REQUESTS_PREFIX } from './state/idempotency.ts';
import {
  type FoundRecords,
  findTrimmable,
  hasOutdatedKeys,
  readRetention,
} from './state/idempotency-trims.ts';
import type { ServedReplica } from './state/served-state.ts';

/** The first format with `trim_keys` and `retain_keys`. */
const TRIMS_SINCE_FORMAT = 27;
/** A disk is short of space if its data can grow by less than this share of it. */
const SHORT_SHARE = 1 / 10;
/** Unless the disk is full, the pause after a search of all records is this many times as long as the search. */
const REST_FACTOR = 20;
/** A refusal mentions the records if they are at least this share of a disk's data. */
const NOTABLE_SHARE = 1 / 8;
const MAX_TRIM_BYTES = 1024 * 1024;
/** How long a trim waits for a checkpoint to free space. */
const STALL_MS = 30_000;
const POLL_MS = 50;

type Dependencies = {
  readonly replica: ServedReplica;
  readonly types: ActorTypes;
  readonly format: Pick<ClusterFormat, 'current'>;
  /** Returns the fullest disk of the majority that has the most space. */
  findLimitingDisk(): DiskUse | undefined;
  /** Returns the total of `DeletedBytes` that a majority has capacity for. */
  findDeletionLimit(): number | undefined;
  request(op: TrimKeysOperation | RetainKeysOperation, bytes: number): Promise<StoreResponse>;
};

/**
 * Schedules the trims of idempotency records (`state/idempotency-trims.ts`). Finding the responses of deleted actors
 * takes a search of all records, so the leader runs one only when a disk needs the space, and `admin compact` always.
 */
export class KeyTrimmer {
  readonly #deps: Dependencies;
  #isBusy = false;
  /** The latest complete search of all records. `occasion` changes with each reason for another one. */
  #searched = { occasion: '', recordBytes: 0, restsUntilMs: 0 };

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** Call it every second. */
  tick(): void {
    if (this.#isBusy || this.#state.isRestoring) return;
    this.#isBusy = true;
    void this.#followRetentions()
      .then(() => this.#freeSpace())
      .catch((error) => {
        // The node has stopped.
        if (!(error instanceof HttpError || isStorageError(error))) throw error;
      })
      .finally(() => {
        this.#isBusy = false;
      });
  }

  /** Erases the responses of all actors that have been deleted so far, as far as the cluster allows it now. */
  async trimAll(): Promise<void> {
    if (this.#mayTrim) await this.#search('', true);
  }

  /** Returns a sentence to append to the refusal of a full disk, if idempotency records are a reason; otherwise ''. */
  explain({ fileBytes, reusableBytes }: DiskUse): string {
    const { recordBytes } = this.#searched;
    if (recordBytes <= NOTABLE_SHARE * (fileBytes - reusableBytes)) return '';
    return (
      `. Idempotency records hold ${formatBytes(recordBytes)}, and stay until their keys expire, also after a deletion; ` +
      'a shorter meta.idempotencyRetention also applies to the existing keys of an actor type'
    );
  }

  async #followRetentions(): Promise<void> {
    const { types, request } = this.#deps;
    const { items, keys } = this.#state;
    for (const type of types.names) {
      if (!this.#leads) return;
      const prefix = nameOf(type, '');
      const minutes = Math.ceil(types.get(type)!.idempotencyRetentionMs / MINUTE_MS);
      if (minutes === (readRetention(items, prefix)?.[1][0] ?? RETENTION_MS.plain / MINUTE_MS)) {
        if (hasOutdatedKeys(items, prefix) && (await this.#search(prefix, true)) !== null)
          await request({ type: 'trim_keys', clients: [], bytes: 0, finishes: prefix }, 0);
      } else if (await keys.readSlicer.run(hasItem(items, REQUESTS_PREFIX + prefix)))
        await request({ type: 'retain_keys', prefix, minutes }, 0);
    }
  }

  /** A follower only measures the records, for its refusals. */
  async #freeSpace(): Promise<void> {
    const disk = this.#deps.findLimitingDisk();
    if (disk === undefined || (!disk.isFull && disk.headroomBytes >= SHORT_SHARE * disk.totalBytes)) return;
    const [leads, beganMs] = [this.#leads, monotonicMs()];
    const occasion = [leads, disk.isFull, this.#state.keys.deletedBytes.totalBytes].join();
    if (occasion === this.#searched.occasion || (!disk.isFull && beganMs < this.#searched.restsUntilMs))
      return;
    const recordBytes = await this.#search('', leads);
    const restsUntilMs = beganMs + REST_FACTOR * (monotonicMs() - beganMs);
    if (recordBytes !== null) this.#searched = { occasion, recordBytes, restsUntilMs };
  }

  /** Searches the records with a prefix, and trims them if `trims`. Returns their size; null if a trim has failed. */
  async #search(prefix: string, trims: boolean): Promise<number | null> {
    const { items, keys } = this.#state;
    let recordBytes = 0;
    for (let from: string | null = prefix; from !== null;) {
      const maxBytes = Math.max(1, Math.min(MAX_TRIM_BYTES, this.#availableBytes / 4));
      const found: FoundRecords = await keys.readSlicer.run(findTrimmable(items, prefix, from, maxBytes));
      if (trims && found.clients.length > 0 && !(await this.#trim(found))) return null;
      recordBytes += found.readBytes;
      from = found.next;
    }
    return recordBytes;
  }

  /** Leaves half of the capacity for deletions to clients, and waits for a checkpoint beyond that. */
  async #trim({ clients, bytes }: FoundRecords): Promise<boolean> {
    const { replica, request } = this.#deps;
    const { deletedBytes, readSlicer } = this.#state.keys;
    for (
      const endMs = monotonicMs() + STALL_MS;
      monotonicMs() < endMs && !readSlicer.isStopped;
      await pause(POLL_MS)
    ) {
      if (deletedBytes.unsavedBytes > Math.max(0, this.#availableBytes)) {
        replica.requestCheckpoint();
        continue;
      }
      // The changed records stay in memory until a checkpoint, which only the bytes of entries bring about.
      const { outcome } = await request(
        { type: 'trim_keys', clients, bytes },
        Math.min(bytes, MAX_TRIM_BYTES) >> 2,
      );
      if (outcome.type !== 'error') return true;
      if (outcome.reason !== 'noRoomToDelete') return false;
    }
    return false;
  }

  get #availableBytes(): number {
    return (
      (this.#deps.findDeletionLimit() ?? Number.POSITIVE_INFINITY) - this.#state.keys.deletedBytes.totalBytes
    );
  }

  get #mayTrim(): boolean {
    return this.#deps.format.current >= TRIMS_SINCE_FORMAT;
  }

  /** A new leader knows the retentions only when it has applied the entries of its predecessors. */
  get #leads(): boolean {
    const { raft, state } = this.#deps.replica;
    return (
      this.#mayTrim && raft.snapshot.matches('leader') && state.appliedTerm === raft.snapshot.context.term
    );
  }

  get #state() {
    return this.#deps.replica.stateMachine;
  }
}
