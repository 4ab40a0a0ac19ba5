import { createHash } from 'node:crypto';
import type { PermitListener, PermitRequest, Permits } from '../../actors/owner/permits.ts';
import type { Query } from './database.ts';
import { partitionOf } from './rows.ts';
import type { Session } from './session.ts';

type PermitsDependencies = {
  /** How far the database's clock is ahead of this worker's. One value serves all ranks, which keeps their order. */
  readonly skewMs: number;
  /** Returns the epoch of a partition, or undefined unless this session owns it and keeps it. */
  epochOf(partition: number): number | undefined;
  /** Runs `work` between two commits of the session. */
  serialize(work: () => Promise<void>): void;
  /** Called when invocations in these partitions of other workers have got a permit. */
  notify(partitions: ReadonlySet<number>): void;
};

type Entry = PermitRequest & {
  readonly id: string;
  readonly partition: number;
  readonly epoch: number;
  readonly place: number;
};

/** The result of the SQL function `sync_permits`. */
type Synced = {
  readonly granted: readonly string[];
  readonly others: readonly number[];
  readonly isPurged: boolean;
  /** The time until the next start stops counting against its rate; null if none counts. */
  readonly nextMs: number | null;
};

/** The most rows that one statement stores, releases or purges. */
const MAX_ROWS = 1000;
/** The largest `int` of PostgreSQL. */
const MAX_CONCURRENCY = 2 ** 31 - 1;

/**
 * One session's view of the table `permits`. Only the owner of a partition writes its rows, but any worker grants them.
 *
 * Rows outlive their session, so a key keeps its order through a failover. While a new owner recovers its actors, its
 * requests only hold their places. It then claims them, and purges the rows that no invocation has asked for.
 *
 * The table `starts` has the recent starts of rates. A worker has one timer for them, however many of its requests wait.
 * The table `aliases` links the queues that count together, because they share a rate or a deploy has regrouped them.
 */
export class PostgresPermits implements Permits {
  readonly #session: Session;
  readonly #deps: PermitsDependencies;
  #listener: PermitListener | undefined;
  /** All requests, by id. Each is in at most one of the next three sets, and in none once it is granted. */
  readonly #entries = new Map<string, Entry>();
  readonly #unstored = new Set<Entry>();
  readonly #unclaimed = new Set<Entry>();
  readonly #waiting = new Set<Entry>();
  /** The requests whose rows are still to be deleted, by id. */
  readonly #released = new Map<string, Entry>();
  /** The granted requests whose periods are still to be begun. */
  readonly #begun = new Set<Entry>();
  /** The changes of `is_used` that are still to be stored, by id. They outlast their requests. */
  readonly #uses = new Map<string, { readonly partition: number; readonly isUsed: boolean }>();
  #hasRates = false;
  /** The partitions that may have rows of earlier owners. */
  #unpurged: readonly number[] = [];
  /** The number of adoptions whose unfinished actors the owner does not know yet. */
  #openScans = 0;
  #calls = 0;
  #places = 0;
  #isSyncDue = false;

  constructor(session: Session, deps: PermitsDependencies) {
    this.#session = session;
    this.#deps = deps;
  }

  listen(listener: PermitListener): void {
    this.#listener = listener;
  }

  request(request: PermitRequest): boolean {
    const id = digest(request.name, request.key);
    const known = this.#entries.get(id);
    if (known !== undefined) return !this.#sets.some((set) => set.has(known));
    const partition = partitionOf(request.name);
    const epoch = this.#deps.epochOf(partition);
    if (epoch === undefined) return false;
    const entry = { ...request, id, partition, epoch, place: ++this.#places };
    this.#entries.set(id, entry);
    this.#unstored.add(entry);
    this.#released.delete(id);
    this.#hasRates ||= request.rate !== undefined;
    this.#syncSoon();
    return false;
  }

  setUsed(name: string, key: string, isUsed: boolean): void {
    const entry = this.#entries.get(digest(name, key));
    if (entry === undefined) return;
    this.#uses.set(entry.id, { partition: entry.partition, isUsed });
    this.#syncSoon();
  }

  beginPeriod(name: string, key: string): void {
    const entry = this.#entries.get(digest(name, key));
    if (entry === undefined) return;
    this.#begun.add(entry);
    this.#syncSoon();
  }

  release(name: string, key: string): void {
    const entry = this.#entries.get(digest(name, key));
    if (entry === undefined) return;
    this.#forget(entry);
    // The row of an actor that is moving keeps its place for the next owner.
    if (this.#deps.epochOf(entry.partition) === undefined) return;
    this.#released.set(entry.id, entry);
    this.#syncSoon();
  }

  onRecovered(): void {
    if (this.#hasWork) this.#syncSoon();
  }

  /** @param unpurged the adopted partitions if they have rows, and otherwise none */
  beginScan(unpurged: readonly number[]): void {
    this.#openScans += 1;
    this.#unpurged = [...this.#unpurged, ...unpurged];
  }

  /** Called when the owner has got the names of the actors that it must recover after one `beginScan`. */
  endScan(): void {
    this.#openScans -= 1;
    this.onRecovered();
  }

  /** Looks for permits that other workers have granted, if a request waits. */
  poll(): void {
    if (this.#waiting.size > 0) this.#syncSoon();
  }

  get hasUnstored(): boolean {
    return this.#unstored.size + this.#uses.size > 0;
  }

  /** Stores the present requests and uses. Must be called within `serialize`. */
  async store(): Promise<void> {
    let left = this.#unstored.size;
    do {
      await this.#sync();
      left -= MAX_ROWS;
    } while (left > 0 && this.#unstored.size > 0);
  }

  get #sets(): readonly Set<Entry>[] {
    return [this.#unstored, this.#unclaimed, this.#waiting];
  }

  get #isRecovering(): boolean {
    return this.#openScans > 0 || this.#listener?.isRecovering() === true;
  }

  get #hasWork(): boolean {
    if (this.hasUnstored || this.#released.size + this.#begun.size > 0) return true;
    return !this.#isRecovering && this.#unclaimed.size + this.#unpurged.length > 0;
  }

  #forget(entry: Entry): void {
    this.#entries.delete(entry.id);
    this.#begun.delete(entry);
    for (const set of this.#sets) set.delete(entry);
  }

  #syncSoon(): void {
    if (this.#isSyncDue) return;
    this.#isSyncDue = true;
    this.#deps.serialize(async () => {
      if (this.#isSyncDue) await this.#sync();
    });
  }

  async #sync(): Promise<void> {
    this.#isSyncDue = false;
    // No request is claimed while an older one may be missing in the table.
    const mayClaim = !this.#isRecovering && this.#unstored.size <= MAX_ROWS;
    const entries = takeFirst(this.#unstored);
    if (mayClaim) entries.push(...takeFirst(this.#unclaimed));
    for (const entry of entries) (mayClaim ? this.#waiting : this.#unclaimed).add(entry);
    const released = [
      ...takeFirst(this.#released).map(({ id, partition }) => ({ id, partition })),
      ...takeFirst(this.#begun).map(({ id, partition }) => ({ id, partition, keeps_permit: true })),
      ...[...this.#uses].map(([id, { partition, isUsed }]) => ({ id, partition, is_used: isUsed })),
    ];
    this.#uses.clear();
    const describedQueues = new Set<string>();
    const unpurged = this.#unpurged;
    const purged = mayClaim && this.#unclaimed.size === 0 ? unpurged : [];
    const values = [
      this.#session.id,
      ++this.#calls,
      JSON.stringify(
        entries.map((entry) => encodeRequest(entry, mayClaim, this.#deps.skewMs, describedQueues)),
      ),
      JSON.stringify(released),
      purged.filter((partition) => this.#deps.epochOf(partition) !== undefined),
      MAX_ROWS,
    ];
    const { database } = this.#session;
    const synced = await this.#session.retry((patience) =>
      database.callPatiently<Synced | null>(patience, 'sync_permits', values),
    );
    if (synced === null) return this.#session.refused();
    if (synced.isPurged && purged === this.#unpurged) this.#unpurged = [];
    if (this.#hasRates && synced.nextMs !== null)
      this.#session.timers.set('rates', synced.nextMs, () => this.#syncSoon());
    if (synced.others.length > 0) this.#deps.notify(new Set(synced.others));
    for (const id of synced.granted) {
      // A request that was made again in the meantime is not waiting yet, and this grant is not its own.
      const entry = this.#entries.get(id);
      if (entry !== undefined && this.#waiting.delete(entry))
        this.#listener?.onGranted(entry.name, entry.key);
    }
    if (this.#hasWork) this.#syncSoon();
  }
}

/**
 * Reads whether the rates of some invocations of an actor allow no start now, as `grant_permits` counts them.
 * @returns the answers by the invocations' keys. One whose request is not stored yet has none
 */
export async function readUsedUpRates(
  read: Query,
  name: string,
  keys: readonly string[],
): Promise<ReadonlyMap<string, boolean>> {
  const rows = await read<{ place: number; is_used_up: boolean }>(
    `select w.place::int, not p.is_granted and p.rate <= (select sum(
         (select coalesce(sum(s.count), 0) from $schema.starts s where s.queue = r.queue
           and s.until_ms - greatest(0, s.period_ms - p.period_ms) > extract(epoch from clock_timestamp()) * 1000)
         + (select count(*) from $schema.permits h where h.queue = r.queue and h.is_granted and h.holds_start))
       from unnest($schema.related_queues(p.queue, true)) r (queue)) as is_used_up
     from unnest($1::text[]) with ordinality w (id, place),
       lateral (select * from $schema.permits where id = w.id and rate is not null offset 0) p`,
    [keys.map((key) => digest(name, key))],
  );
  return new Map(rows.map(({ place, is_used_up }) => [keys[place - 1]!, is_used_up]));
}

/** @param describedQueues the queues whose aliases the statement already has */
function encodeRequest(entry: Entry, isClaim: boolean, skewMs: number, describedQueues: Set<string>): object {
  const { id, counters, concurrencyKey, rate, rank, clock, place, partition, epoch } = entry;
  const concurrency = Math.min(entry.concurrency, MAX_CONCURRENCY);
  const queue = digest(counters.concurrency.id, concurrencyKey);
  const aliases = describedQueues.has(queue) ? undefined : listAliases(entry);
  describedQueues.add(queue);
  return {
    id,
    queue,
    aliases,
    is_used: false,
    rank: clock === 'owner' ? rank + skewMs : rank,
    clock,
    place,
    concurrency,
    rate: rate?.starts,
    period_ms: rate?.periodMs,
    partition,
    epoch,
    is_claim: isClaim,
  };
}

/** Returns the rows of the table `aliases` for the queue of a request. */
function listAliases({ counters: { concurrency, rate }, concurrencyKey }: Entry): object[] {
  const own = new Set([...concurrency.names, ...concurrency.formerNames]);
  return [...rate.names, ...rate.formerNames]
    .filter((name) => name !== concurrency.id)
    .map((name) => ({
      alias: digest(name, concurrencyKey),
      is_former: rate.formerNames.includes(name),
      shares_concurrency: own.has(name),
    }));
}

/** Names and keys can be too long for an index. */
function digest(...parts: readonly (string | undefined)[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('base64').slice(0, 24);
}

/** Removes and returns the first `MAX_ROWS` items. */
function takeFirst<Key>(items: { entries(): Iterable<[Key, Entry]>; delete(key: Key): boolean }): Entry[] {
  const taken: Entry[] = [];
  for (const [key, value] of items.entries()) {
    items.delete(key);
    if (taken.push(value) === MAX_ROWS) break;
  }
  return taken;
}
