import { LRUCache } from 'lru-cache';
import type { Claim } from '../../../../machines/server/index.ts';
import { fromJson } from '../../../../machines/util/index.ts';
import { afterThisTurn, monotonicMs } from '../../../core/platform/index.ts';
import { hash, TransientMap } from '../../../core/util/index.ts';
import { nameOf } from '../../actors/model/record.ts';
import type { ActorStore, Loaded } from '../../actors/owner/store.ts';
import type { TransferSize } from '../../util/transfer-size.ts';
import {
  type ActorChange,
  bytesOf,
  type MailboxCounts,
  type MessageQuery,
  measureRow,
  type OutboxMessage,
} from '../../wire/actor-changes.ts';
import type { IdempotencyKey } from '../../wire/operations.ts';
import { DueTimers } from '../due-timers.ts';
import { decodeGroup, type GroupColumns, SELECT_GROUPS } from './lookups.ts';
import { PostgresPermits } from './permits.ts';
import {
  type ActorColumns,
  decodeActor,
  decodeOutcome,
  encodeClientId,
  fromText,
  hashName,
  type LoadedColumns,
  type PostgresActor,
  partitionOf,
  RowWrites,
  toText,
} from './rows.ts';
import type { Session } from './session.ts';

/** The callbacks that a `PostgresStore` needs from the worker that created it. */
export type StoreDependencies = {
  /** How far the database's clock was ahead of this worker's when the session began. */
  readonly skewMs: number;
  /** Called after a batch of actor writes has been committed. `ms` is the duration of the commit. */
  onCommit(changes: readonly ActorChange[], ms: number): void;
  /** Called when partitions that this worker does not own have got outbox messages or permits. */
  onSent(partitions: ReadonlySet<number>): void;
  isFull(name: string): boolean;
  /** Whether other workers are running. Only their streams need to be told which actors a commit has changed. */
  hasPeers(): boolean;
  /** They outlive the session, so that the next one does not repeat a statement that was too large. */
  readonly sizes: { readonly reads: TransferSize; readonly commits: TransferSize };
};

type Partition = {
  readonly number: number;
  readonly epoch: number;
  readonly token: string;
  isDraining: boolean;
};
type Entry = {
  readonly partition: Partition;
  /**
   * The actor's latest state, including uncommitted writes. Null if the actor does not exist; undefined if not loaded
   * yet.
   */
  stored: PostgresActor | null | undefined;
  /**
   * Hashes of the idempotency keys already used for this actor, or null if unknown. Keys with a request number are not
   * included. A key whose hash is not listed must be new, so it needs no database lookup.
   */
  keys: number[] | null;
  /** The size of this entry in bytes, as last reported to the LRU cache. */
  bytes: number;
};
type Load = {
  readonly name: string;
  readonly entry: Entry;
  readonly idempotencyKey: IdempotencyKey | null;
  /** Undefined until the idempotency key has been looked up. */
  storedResult: Loaded['storedResult'] | undefined;
  done(loaded: Loaded): void;
};

type MessageRead = MessageQuery & { done(messages: readonly OutboxMessage[]): void };
/** A row returned by the SQL function `load_requests`. */
type FoundRequest = {
  readonly index: number;
  readonly hash: number;
  readonly outcome: string | null;
  readonly view: string | null;
  readonly is_acknowledged: boolean;
};
/** A row returned by the SQL function `find_messages`. */
type FoundMessage = {
  readonly id: string;
  readonly receiver: string;
  readonly sender: string;
  readonly characters: number;
  readonly is_dead_letter: boolean;
};

/**
 * A cached summary of the request numbers that one client has used, so that most new requests need no idempotency
 * lookup. `highest` is the highest number found in the database, and `committed` lists the numbers that this session
 * has written since. No other session writes to this session's actors, so a number is new if it is above `highest` and
 * not in `committed`.
 */
type KnownNumbers = { highest: number; ackedBelow: number; committed: number[] };

/** A group of actor writes with consecutive indexes that are committed in one transaction. */
type Batch = {
  readonly writes: RowWrites;
  readonly partitions: Set<Partition>;
  readonly changes: ActorChange[];
  readonly callbacks: ((index: number) => void)[];
  readonly firstIndex: number;
  bytes: number;
  /** True if the database may have committed this batch, even though no confirmation has arrived. */
  isInDoubt: boolean;
};

const MAX_BATCH_CHANGES = 2000;
/** A commit gets one timeout for each so many times the size of a statement, and at least one. */
const SIZES_PER_TIMEOUT = 3;
const MAX_LOADS = 500;
const MAX_CLIENTS = 10_000;
/**
 * The maximum number of unacknowledged request numbers cached per client. Beyond this, the client is evicted from the
 * cache and reloaded from the database on its next request.
 */
const MAX_COMMITTED = 1000;
/**
 * The maximum number of idempotency key hashes cached per actor. Beyond this, the hashes are discarded, and each
 * request with an idempotency key needs a database lookup.
 */
const MAX_KEYS = 256;
const MAX_FETCHED = 1000;
const RETRY_MS = 200;
/** The capacity of the LRU cache that holds idle actors. */
const CACHE_BYTES = 32 * 1024 * 1024;
const ENTRY_BYTES = 500;
const MARGIN_BYTES = 64;

/**
 * Stores the actors of one worker session in PostgreSQL. It uses group commit: one transaction commits a batch of
 * writes for all partitions while the next batch accumulates. Commits, timer polls and outbox fetches are serialized,
 * so each sees the results of the previous ones.
 */
export class PostgresStore implements ActorStore {
  readonly permits: PostgresPermits;
  readonly #session: Session;
  readonly #deps: StoreDependencies;
  readonly #partitions = new Map<number, Partition>();
  /** The actors currently in use, by name. Idle actors move to `#cache`, from which they can be evicted. */
  readonly #open = new TransientMap<string, Entry>();
  readonly #cache = new LRUCache<string, Entry>({ maxSize: CACHE_BYTES });
  readonly #clients = new LRUCache<string, KnownNumbers>({ max: MAX_CLIENTS });
  #loads: Load[] = [];
  /**
   * The uncommitted batches, oldest first. New writes are added to the last batch, unless it is full or being
   * committed.
   */
  readonly #batches: Batch[] = [];
  #latestIndex: number;
  #tail: Promise<void> = Promise.resolve();
  #timers = new DueTimers<readonly [dueMs: number, name: string]>();
  #onScan: Parameters<ActorStore['scan']>[0] = () => {};
  /** The outbox messages counted but not yet marked as such in the database. The next query does that. */
  readonly #unmarked: { readonly id: string; readonly epoch: number }[] = [];
  #isFetchDue = false;
  /** The calls of `scanMailbox` that the next fetch serves. */
  readonly #mailboxScans: { readonly name: string; done(): void }[] = [];
  readonly #messageReads: MessageRead[] = [];
  #adoptions = 0;
  /** A counter that gives each retry of `find` a unique timer name. */
  #retries = 0;
  /** The clients whose highest request number has yet to be loaded from the database, by client id. */
  readonly #unreadClients = new Map<string, KnownNumbers>();
  /**
   * Maps a client id to the request number below which that client has acknowledged all responses. The worker's next
   * garbage collection writes these values to the database and clears the map.
   */
  readonly ackedBelow = new Map<string, number>();

  constructor(session: Session, deps: StoreDependencies) {
    this.#session = session;
    this.#deps = deps;
    this.#latestIndex = session.confirmedIndex;
    this.permits = new PostgresPermits(session, {
      skewMs: deps.skewMs,
      epochOf: (number) => {
        const partition = this.#partitions.get(number);
        return partition?.isDraining === false ? partition.epoch : undefined;
      },
      serialize: (work) => this.#serialize(work),
      notify: deps.onSent,
    });
  }

  readonly share = {
    holds: (name: string) => this.#partitions.get(partitionOf(name))?.isDraining === false,
    forget: (name: string) => {
      const entry = this.#open.get(name)!;
      const rowBytes = entry.stored ? measureRow(entry.stored.row) : 0;
      const bytes = ENTRY_BYTES + rowBytes + 8 * (entry.keys?.length ?? 0);
      // lru-cache only updates an entry's size when the value is a new object, so store a copy. Adding `MARGIN_BYTES`
      // avoids another copy each time the actor grows slightly.
      if (bytes > entry.bytes || this.#cache.peek(name) !== entry)
        this.#cache.set(name, { ...entry, bytes: bytes + MARGIN_BYTES }, { size: bytes + MARGIN_BYTES });
      this.#open.delete(name);
    },
    isFull: (name: string) => this.#deps.isFull(name),
    scanMailbox: (name: string, done: () => void) => {
      this.#mailboxScans.push({ name, done });
      this.fetchMessages();
    },
    adoptions: () => this.#adoptions,
  };

  epochOf(name: string): string {
    return this.#partitions.get(partitionOf(name))?.token ?? this.#session.id;
  }

  get isCommitting(): boolean {
    return this.#batches.length > 0;
  }

  /** The names of the actors whose writes are in a commit with an unknown outcome. */
  get inDoubt(): ReadonlySet<string> {
    const [batch] = this.#batches;
    return new Set(batch?.isInDoubt ? batch.changes.map(({ name }) => name) : []);
  }

  /**
   * Ensures that future writes get commit indexes greater than `index`. Call this before `adopt`, with the highest
   * index used by the partitions' previous owners.
   */
  skipTo(index: number): void {
    this.#latestIndex = Math.max(this.#latestIndex, index);
  }

  /**
   * Starts serving newly acquired partitions.
   * @param hasPermits whether earlier owners may have left requests for permits in them
   */
  adopt(claims: readonly Claim[], hasPermits = false): void {
    const { id } = this.#session;
    for (const [number, epoch] of claims)
      this.#partitions.set(number, { number, epoch, token: id + epoch.toString(36), isDraining: false });
    this.#adoptions += 1;
    this.#clients.clear();
    this.#serialize(async () => {
      this.#timers = new DueTimers();
    });
    const numbers = claims.map(([one]) => one);
    this.permits.beginScan(hasPermits ? numbers : []);
    this.#session.run(() => this.#findUnfinished(numbers));
    this.fetchMessages();
  }

  drain(claims: readonly Claim[]): void {
    for (const [number] of claims) this.#partitions.get(number)!.isDraining = true;
  }

  /**
   * Removes the drained partitions from this store. Their actors stay in the cache, but `load` ignores cache entries
   * from an earlier partition epoch.
   */
  drop(): void {
    for (const { number, isDraining } of this.#partitions.values())
      if (isDraining) this.#partitions.delete(number);
  }

  load(name: string, key: IdempotencyKey | null, done: (loaded: Loaded) => void): void {
    let entry = this.#open.get(name);
    if (entry === undefined) {
      const [cached, partition] = [this.#cache.get(name), this.#partitions.get(partitionOf(name))!];
      entry =
        cached?.partition === partition ? cached : { partition, stored: undefined, keys: null, bytes: 0 };
      this.#open.set(name, entry);
    }
    const idempotencyKey = key === null || this.#isNew(key, name, entry) ? null : key;
    if (entry.stored !== undefined && idempotencyKey === null && this.#loads.length === 0)
      return done(toLoaded(entry, null));
    const storedResult = idempotencyKey === null ? null : undefined;
    if (this.#loads.push({ name, entry, idempotencyKey, storedResult, done }) === 1)
      afterThisTurn(() => this.#session.run(() => this.#loadAll()));
  }

  commit(changes: readonly ActorChange[], done: (index: number) => void): void {
    for (const change of changes) {
      const entry = this.#open.get(change.name)!;
      const index = ++this.#latestIndex;
      const batch = this.#getOpenBatch(index);
      entry.stored = batch.writes.apply(change, index, entry.stored as PostgresActor | null);
      const idempotencyKey = change.request?.idempotencyKey;
      if (idempotencyKey?.number === 0) noteKey(entry, idempotencyKey);
      else if (idempotencyKey !== undefined) this.#noteNumber(idempotencyKey);
      batch.partitions.add(entry.partition);
      batch.changes.push(change);
      batch.callbacks.push(done);
      batch.bytes += bytesOf(change);
    }
  }

  scan(done: Parameters<ActorStore['scan']>[0]): void {
    this.#onScan = done;
  }

  readMessages(query: MessageQuery, done: MessageRead['done']): void {
    if (this.#messageReads.push({ ...query, done }) === 1) this.#serialize(() => this.#readMessages());
  }

  dueTimers(nowMs: number, limit: number, done: Parameters<ActorStore['dueTimers']>[2]): void {
    this.#serialize(async () => {
      const held = this.#held.map(({ number }) => number);
      const values = [held, ...(this.#timers.position ?? ['-Infinity', '']), nowMs, limit];
      const rows = await this.#rows<Pick<ActorColumns, 'name'> & { due_ms: number }>('due_timers', values);
      const index = rows.map(({ name, due_ms: dueMs }) => ({
        name: fromText(name),
        dueMs,
        position: [dueMs, name] as const,
      }));
      done(...this.#timers.take(nowMs, limit, index));
    });
  }

  finished(type: string, beforeMs: number, limit: number, done: Parameters<ActorStore['finished']>[3]): void {
    const text = `
      select a.name, a.index
      from (select distinct summary from $schema.summaries where type = $1 and status = 'done') s, lateral (
        select name, index from $schema.actor_rows
        where summary = s.summary and since_ms <= $2 and partition = any($3) order by since_ms limit $4) a
      limit $4`;
    const values = [
      toText(nameOf(type, '')),
      Math.max(0, Math.floor(beforeMs)),
      this.#held.map(({ number }) => number),
      limit,
    ];
    this.#session.run(async () => {
      // Do not retry on failure, because the caller polls this method periodically.
      const rows = await this.#session.attempt(() => this.#session.read<ActorColumns>(text, values));
      if (rows !== undefined) done(rows.map(({ name, index }) => ({ name: fromText(name), index })));
    });
  }

  find(...given: Parameters<ActorStore['find']>): void {
    const [type, select, after, limit, done] = given;
    const session = this.#session;
    const namesText = `
      select a.name from unnest($1::text[]) g (summary), lateral (
        select name from $schema.actor_rows
        where summary = g.summary collate "C" and name > $2 and partition = any($3) order by name limit $4) a
      order by a.name limit $4`;
    const find = async () => {
      const groups = await session.database.read<GroupColumns>(SELECT_GROUPS, [toText(nameOf(type, ''))]);
      const selected = groups
        .map(decodeGroup)
        .filter(select)
        .map(({ summary }) => summary);
      if (selected.length === 0) return [];
      const held = this.#held.map(({ number }) => number);
      return session.database.read<{ name: string }>(namesText, [selected, toText(after ?? ''), held, limit]);
    };
    session.run(async () => {
      const rows = await session.attempt(find);
      if (rows === undefined)
        session.timers.set(`find ${++this.#retries}`, RETRY_MS, () => this.find(...given));
      else done(rows.map(({ name }) => fromText(name)));
    });
  }

  /** Counts the new outbox messages for this store's partitions, and reports them to the callback given to `scan`. */
  fetchMessages(): void {
    if (this.#isFetchDue) return;
    this.#isFetchDue = true;
    this.#serialize(async () => {
      this.#isFetchDue = false;
      const held = this.#held;
      const scans = this.#mailboxScans.splice(0);
      const rows = await this.#rows<FoundMessage>('find_messages', [
        held.map(({ number }) => number),
        held.map(({ epoch }) => epoch),
        ...this.#takeMarks(),
        scans.map(({ name }) => toText(name)),
        MAX_FETCHED,
      ]);
      const arrivals: MailboxCounts[] = [];
      for (const { id, receiver, sender, characters, is_dead_letter: isDeadLetter } of rows) {
        const to = fromText(receiver);
        const home = this.#partitions.get(partitionOf(to));
        // Skip a partition that began draining, or was released or reacquired, while the query ran.
        if (home === undefined || home.isDraining || !held.includes(home)) continue;
        this.#unmarked.push({ id, epoch: home.epoch });
        if (isDeadLetter) arrivals.push({ to, sender, waiting: 0, characters: 0, deadLetters: 1 });
        else arrivals.push({ to, sender, waiting: 1, characters, deadLetters: 0 });
      }
      if (arrivals.length > 0) this.#onScan([], arrivals);
      for (const { done } of scans) done();
      if (rows.length >= MAX_FETCHED) this.fetchMessages();
    });
  }

  /** Serves all queued outbox reads with one query. Reads that do not fit in its result are queued again. */
  async #readMessages(): Promise<void> {
    const reads = this.#messageReads.splice(0);
    const marks = this.#takeMarks();
    const rows = await this.#readSized<{ messages: string }>(
      'read_messages',
      ({ messages }) => messages.length,
      (bytes) => [
        ...marks,
        reads.map(({ to }) => toText(to)),
        reads.map(({ isDeadLetter }) => isDeadLetter),
        reads.map(({ after }) => after && toText(after)),
        reads.map(({ to }) => this.#partitions.get(partitionOf(to))?.epoch ?? -1),
        reads.map(({ limit }) => limit),
        reads.map(({ characters }) => Math.min(characters, bytes)),
        bytes,
      ],
    );
    for (const [position, read] of reads.entries()) {
      const row = rows[position];
      if (row === undefined) this.readMessages(read, read.done);
      else {
        const messages = fromJson(row.messages) as readonly OutboxMessage[];
        read.done(read.isDeadLetter ? messages.map((one) => ({ ...one, isDeadLetter: true })) : messages);
      }
    }
  }

  /** Empties `#unmarked`, and returns its ids and epochs as arguments for the SQL function `mark_messages`. */
  #takeMarks(): readonly [ids: string[], epochs: number[]] {
    const marks = this.#unmarked.splice(0);
    return [marks.map(({ id }) => id), marks.map(({ epoch }) => epoch)];
  }

  /**
   * Finds the actors in the given partitions that are flagged as needing recovery. The query can be slow, so it runs on
   * the read connection pool, where it cannot delay commits or lease renewals.
   */
  async #findUnfinished(partitions: readonly number[]): Promise<void> {
    const text =
      'select name from $schema.actor_rows where needs_recovery and partition = any($1) order by name';
    const session = this.#session;
    const rows = await session.attempt(() => session.read<{ name: string }>(text, [partitions]));
    const again = () => session.run(() => this.#findUnfinished(partitions));
    if (rows === undefined) return session.timers.set(`unfinished ${partitions}`, RETRY_MS, again);
    this.#onScan(
      rows.map(({ name }) => fromText(name)),
      [],
    );
    this.permits.endScan();
  }

  #isNew({ clientId, number }: IdempotencyKey, name: string, { keys }: Entry): boolean {
    if (number === 0)
      return keys !== null && isOwnKey(name, clientId) && !keys.includes(hash(0, clientId) | 0);
    const known = this.#clients.get(clientId);
    if (known !== undefined)
      return number > known.highest && number >= known.ackedBelow && !known.committed.includes(number);
    const fresh = { highest: Number.POSITIVE_INFINITY, ackedBelow: 0, committed: [] };
    this.#clients.set(clientId, fresh);
    if (this.#unreadClients.size === 0) this.#serialize(() => this.#readHighestNumbers());
    this.#unreadClients.set(clientId, fresh);
    return false;
  }

  async #readHighestNumbers(): Promise<void> {
    const unread = [...this.#unreadClients];
    // The query cannot see uncommitted batches, so add their request numbers here.
    for (const { changes } of this.#batches)
      for (const { request } of changes)
        if (request !== undefined && this.#unreadClients.has(request.idempotencyKey.clientId))
          this.#noteNumber(request.idempotencyKey);
    this.#unreadClients.clear();
    const rows = await this.#rows<{ highest: number }>('highest_numbers', [
      unread.map(([clientId]) => encodeClientId(clientId).key),
    ]);
    for (const [position, [, known]] of unread.entries())
      known.highest = rows[position]?.highest ?? known.highest;
  }

  #noteNumber({ clientId, number, ackedBelow }: IdempotencyKey): void {
    const known = number > 0 ? this.#clients.peek(clientId) : undefined;
    if (known === undefined) return;
    known.ackedBelow = Math.max(known.ackedBelow, ackedBelow);
    if (known.committed.push(number) % 64 === 0)
      known.committed = known.committed.filter((one) => one >= known.ackedBelow);
    if (known.committed.length > MAX_COMMITTED) this.#clients.delete(clientId);
  }

  get #held(): readonly Partition[] {
    return [...this.#partitions.values()].filter(({ isDraining }) => !isDraining);
  }

  #rows<Row>(name: string, values: readonly unknown[]): Promise<Row[]> {
    const { database, query } = this.#session;
    return this.#session.retry((patience) => database.rows<Row>(name, values, query, patience));
  }

  /** Like `#rows`, for a SQL function that stops after a number of bytes. Each attempt gets the current size. */
  #readSized<Row>(
    name: string,
    lengthOf: (row: Row) => number,
    valuesFor: (bytes: number) => readonly unknown[],
  ): Promise<Row[]> {
    const { database, query } = this.#session;
    const size = this.#deps.sizes.reads;
    return this.#session.retry((patience) =>
      size.measure(
        () => database.rows<Row>(name, valuesFor(size.bytes), query, patience),
        (rows) => rows.reduce((sum, row) => sum + lengthOf(row), 0),
      ),
    );
  }

  #serialize(work: () => Promise<void>): void {
    this.#tail = this.#tail.then(() => this.#session.run(work));
  }

  #getOpenBatch(index: number): Batch {
    const last = this.#batches.at(-1);
    const isFull =
      last === undefined ||
      last.changes.length >= MAX_BATCH_CHANGES ||
      last.bytes >= this.#deps.sizes.commits.bytes;
    if (!isFull && last.firstIndex + last.changes.length === index) return last;
    const batch: Batch = {
      writes: new RowWrites(),
      partitions: new Set(),
      changes: [],
      callbacks: [],
      firstIndex: index,
      bytes: 0,
      isInDoubt: false,
    };
    this.#batches.push(batch);
    this.#serialize(() => this.#flush(batch));
    return batch;
  }

  async #flush(batch: Batch): Promise<void> {
    const { changes, callbacks, firstIndex, bytes } = batch;
    batch.bytes = Number.POSITIVE_INFINITY;
    if (this.permits.hasUnstored) await this.permits.store();
    const claims = [...batch.partitions].map(({ number, epoch }) => [number, epoch] as const);
    // Actor counts in the `summaries` table are sharded to avoid lock contention. As the shard number, use one of this
    // session's partition numbers, so that no other session writes to the same rows.
    const [shard = 0] = this.#partitions.keys();
    const beganMs = monotonicMs();
    const size = this.#deps.sizes.commits;
    // A batch cannot be split, because an earlier attempt may still commit it. So a large one gets more time.
    const patience = Math.max(1, bytes / size.bytes / SIZES_PER_TIMEOUT);
    const latest = firstIndex + changes.length - 1;
    const changed = this.#deps.hasPeers() ? `{${changes.map(({ name }) => hashName(name))}}` : null;
    await size.measure(
      () => this.#session.commit(latest, claims, [...batch.writes.lists(shard), changed], batch, patience),
      () => bytes,
    );
    const ms = monotonicMs() - beganMs;
    this.#batches.shift();
    const receivers = new Set<number>();
    for (const [position, { name, row, sent, request }] of changes.entries()) {
      if (row !== undefined) this.#timers.follow(name, row?.dueMs ?? null);
      if (sent !== undefined) for (const { to } of sent) receivers.add(partitionOf(to));
      if (
        request !== undefined &&
        request.idempotencyKey.ackedBelow > (this.ackedBelow.get(request.idempotencyKey.clientId) ?? 0)
      )
        this.ackedBelow.set(request.idempotencyKey.clientId, request.idempotencyKey.ackedBelow);
      callbacks[position]?.(firstIndex + position);
    }
    for (const number of receivers) {
      if (!this.#partitions.has(number)) continue;
      receivers.delete(number);
      this.fetchMessages();
    }
    if (receivers.size > 0) this.#deps.onSent(receivers);
    this.#deps.onCommit(changes, ms);
  }

  /**
   * Processes the queued actor loads in FIFO order. Each load stays in the queue until it completes, so that later
   * loads cannot overtake it.
   */
  async #loadAll(): Promise<void> {
    while (this.#loads.length > 0) {
      const loads = this.#loads.slice(0, MAX_LOADS);
      await Promise.all([this.#readStoredResults(loads), this.#readRows(loads)]);
      let count = 0;
      for (const { entry, storedResult, done } of loads) {
        if (entry.stored === undefined || storedResult === undefined) break;
        done(toLoaded(entry, storedResult));
        count += 1;
      }
      this.#loads = this.#loads.slice(count);
    }
  }

  /** Reads as many of the missing rows as fit in one statement. */
  async #readRows(loads: readonly Load[]): Promise<void> {
    const missing = new Map(
      loads.flatMap(({ name, entry }) => (entry.stored === undefined ? [[toText(name), entry]] : [])),
    );
    if (missing.size === 0) return;
    type Row = { readonly has_keys: boolean } & (
      | LoadedColumns
      | { readonly name: string; readonly listing: null }
    );
    const lengthOf = (row: Row) =>
      row.listing === null ? 0 : (row.view?.length ?? 0) + (row.details?.length ?? 0);
    const rows = await this.#readSized('load_actors', lengthOf, (bytes) => [[...missing.keys()], bytes]);
    for (const row of rows) {
      const entry = missing.get(row.name)!;
      entry.stored = row.listing === null ? null : decodeActor(row);
      entry.keys = row.has_keys ? null : [];
    }
  }

  /** Looks up as many of the idempotency keys as fit in one statement. */
  async #readStoredResults(loads: readonly Load[]): Promise<void> {
    const unread = loads.filter(({ storedResult }) => storedResult === undefined);
    if (unread.length === 0) return;
    const keys = unread.map(({ idempotencyKey }) => idempotencyKey!);
    const rows = await this.#readSized<FoundRequest>(
      'load_requests',
      ({ outcome, view }) => (outcome?.length ?? 0) + (view?.length ?? 0),
      (bytes) => [
        keys.map(({ clientId }) => encodeClientId(clientId).key),
        keys.map(({ number }) => number),
        bytes,
      ],
    );
    for (const [position, row] of rows.entries()) unread[position]!.storedResult = decodeStoredResult(row);
  }
}

function decodeStoredResult(row: FoundRequest): Loaded['storedResult'] {
  const { index, hash, outcome, view } = row;
  if (outcome === null) return row.is_acknowledged ? 'expired' : null;
  return { index, hash, outcome: decodeOutcome(outcome + (view ?? '')) };
}

/**
 * Reports whether an actor's cached key hashes (`Entry.keys`) can be trusted to show if an idempotency key is new. They
 * can if `clientId` has the form `ACTOR\nKEY`, with two exceptions. A long id is stored as a hash, so `load_actors`
 * cannot find it. An id with several newlines could belong to more than one actor.
 */
function isOwnKey(name: string, clientId: string): boolean {
  const hasOneBreak = clientId.indexOf('\n') === clientId.lastIndexOf('\n');
  return hasOneBreak && clientId.startsWith(`${name}\n`) && encodeClientId(clientId).series === null;
}

function noteKey(entry: Entry, { clientId }: IdempotencyKey): void {
  if (entry.keys !== null && entry.keys.push(hash(0, clientId) | 0) > MAX_KEYS) entry.keys = null;
}

function toLoaded({ stored }: Entry, storedResult: Loaded['storedResult']): Loaded {
  return { row: stored?.row ?? null, index: stored?.index ?? 0, storedResult };
}
