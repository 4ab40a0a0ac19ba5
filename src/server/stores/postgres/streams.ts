import type { JsonText } from '../../../../machines/util/index.ts';
import { monotonicMs } from '../../../core/platform/index.ts';
import type { Timers } from '../../../core/runtime/index.ts';
import type { ChangeSink, PreparedStream } from '../../actors/actor-service.ts';
import { nameOf, responseText } from '../../actors/model/record.ts';
import { changesGone, HttpError, unavailable } from '../../util/http-error.ts';
import type { ActorSummary } from '../../wire/actor-changes.ts';
import { isSameSummary } from '../../wire/stored-actors.ts';
import { type Database, DatabaseFailure, isCorruption } from './database.ts';
import { asUnavailable, inBatches } from './reads.ts';
import { fromText, hashName, partitionOf, toText } from './rows.ts';
import { mayBeCut } from './schema.ts';
import type { Worker } from './worker.ts';

type Stream = {
  readonly name: string;
  readonly sink: ChangeSink;
  /** The stream's cursor: all steps of the watched actor up to this commit index have been sent to the client. */
  index: number;
  /** True while the sink's write buffer is full. Sending resumes on the sink's `drain` event. */
  isBehind: boolean;
  /** True once a sink that needs only states has got a step. It then gets no step that keeps the state. */
  skipsRepeats?: boolean;
  /** The actor's summary at the latest call of `wake`. */
  summary?: ActorSummary | undefined;
};
/** The streams of one actor that have the same cursor. */
type Group = readonly [Stream, ...Stream[]];
type Step = { place: number; index: number; before: number; view: JsonText | ''; emitted: JsonText };
type Changes = { mark: string; changed: number[] | null };
type Check = { position: number; is_complete: boolean; is_current: boolean };

/** The minimum interval at which the database is polled for actor steps that other workers have committed. */
const POLL_MS = 50;
/**
 * While no watched actor changes, the polls are the only cost of the streams, so they slow down. Their interval is this
 * share of the time since the latest change, up to `maxMs`.
 */
const QUIET = { share: 1 / 20, maxMs: 200 } as const;
/**
 * The backoff factor for slow polls. The pause after a poll is this multiple of the poll's duration, up to one second.
 */
const REST = 3;
/** The batch size for reading and checking streams. Larger sets of streams are split across several SQL queries. */
const CHUNK = 500;
/** Beyond this many changes for each watched actor, it is cheaper to search the steps of all than to list the changes. */
const CHANGES_PER_ACTOR = 10;
/** The cursor of an idle stream advances at one in so many keep-alives. It would take an hour to become too old. */
const KEEP_ALIVES_PER_CHECK = 8;

/**
 * Streams actor steps (committed state transitions) to the clients of one worker. Streams read from the `steps` table,
 * so they miss nothing when an actor moves to another worker. They poll, because LISTEN does not work through PgBouncer
 * in transaction mode. A poll asks which actors other workers have changed, and searches only their steps. A step that
 * this worker committed or forwarded triggers an immediate read.
 */
export class StepStreams {
  readonly #database: Database;
  readonly #worker: Worker;
  readonly #timers: Timers;
  readonly #byName = new Map<string, Set<Stream>>();
  /** The names of the watched actors, by their `hashName`. */
  readonly #byHash = new Map<number, readonly string[]>();
  /** The names of the watched actors that may have new steps to read. */
  readonly #due = new Set<string>();
  /** The commits that the latest poll has seen, in the form of the SQL function `changed_actors`. */
  #mark: string | null = null;
  /** Whether the polls since the latest keep-alive have all succeeded, and have accounted for each commit. */
  #isUnbroken = true;
  readonly #checkOne = inBatches(this.#check.bind(this));
  /** When the steps of an actor were last searched, on the monotonic clock. */
  #searchedMs = 0;
  #isReading = false;
  #isClosed = false;
  size = 0;

  constructor(database: Database, worker: Worker, timers: Timers, keepAliveMs: number) {
    this.#database = database;
    this.#worker = worker;
    this.#timers = timers;
    this.#pollAfter(POLL_MS);
    this.#keepAliveAfter(keepAliveMs);
  }

  /** Prepares a stream of an actor's steps after the commit index `after`. Throws 410 if they are no longer stored. */
  async prepare(type: string, id: string, after: number | null): Promise<PreparedStream> {
    const name = nameOf(type, id);
    const check = await this.#checkOne({ name, index: after ?? 0 }).catch(asUnavailable);
    const index = after ?? check.position;
    if (this.#isClosed) throw unavailable('this node is shutting down');
    if (after !== null && !check.is_complete) throw changesGone(index);
    return { index, open: (sink) => this.#open({ name, sink, index, isBehind: false }) };
  }

  /**
   * Schedules a read of the named actor's new steps, if any client is waiting for them.
   * @param summary that of the new step, if it is known
   */
  wake(name: string, summary?: ActorSummary): void {
    const streams = this.#byName.get(name);
    if (streams === undefined) return;
    let isWanted = false;
    for (const stream of streams) {
      const isRepeat = stream.sink.needsOnlyStates && summary && isSameSummary(stream.summary, summary);
      if (!isRepeat) isWanted = true;
      stream.summary = summary;
      if (!stream.sink.needsOnlyStates) break;
    }
    // A step that seems to keep the state waits for the next poll. Another worker may have changed the state meanwhile.
    this.#due.add(name);
    if (isWanted) this.#timers.set('stream steps', 0, () => this.#readDue());
  }

  /** Closes all streams and rejects new ones. */
  close(): void {
    this.#isClosed = true;
    for (const timer of ['stream steps', 'stream poll', 'stream keep-alive']) this.#timers.clear(timer);
    for (const stream of this.#all()) this.#end(stream);
  }

  #open(stream: Stream): void {
    const { name, sink } = stream;
    if (this.#isClosed) return void sink.end();
    const hash = hashName(name);
    if (!this.#byName.has(name)) this.#byHash.set(hash, [...(this.#byHash.get(hash) ?? []), name]);
    this.#byName.set(name, (this.#byName.get(name) ?? new Set()).add(stream));
    this.size += 1;
    sink.on('close', () => this.#remove(stream));
    sink.on('drain', () => {
      stream.isBehind = false;
      this.wake(name);
    });
    stream.isBehind = !sink.progress(stream.index);
    this.wake(name);
  }

  #remove(stream: Stream): void {
    const streams = this.#byName.get(stream.name);
    if (streams?.delete(stream)) this.size -= 1;
    if (streams?.size !== 0) return;
    this.#byName.delete(stream.name);
    const hash = hashName(stream.name);
    const others = this.#byHash.get(hash)!.filter((name) => name !== stream.name);
    if (others.length > 0) this.#byHash.set(hash, others);
    else this.#byHash.delete(hash);
  }

  #end(stream: Stream): void {
    this.#remove(stream);
    stream.sink.end();
  }

  #fail(stream: Stream, error: HttpError): void {
    if (!this.#isReady(stream)) return;
    this.#remove(stream);
    if (stream.sink.fail === undefined) stream.sink.end();
    else stream.sink.fail(error);
  }

  #all(): readonly Stream[] {
    return [...this.#byName.values()].flatMap((streams) => [...streams]);
  }

  #isReady(stream: Stream): boolean {
    return !stream.isBehind && this.#byName.get(stream.name)?.has(stream) === true;
  }

  #pollAfter(delayMs: number): void {
    const poll = async () => {
      const beganMs = monotonicMs();
      // Without a lease, this worker could be reading from a stale server. End streams, so clients resume elsewhere.
      if (!this.#worker.mayRead) for (const stream of this.#all()) this.#end(stream);
      if (this.size > 0) {
        await this.#findChanged().catch((error) => this.#noteFailure(error));
        await this.#readDue();
      }
      const quietMs = this.size > 0 ? Math.min(QUIET.maxMs, QUIET.share * (beganMs - this.#searchedMs)) : 0;
      this.#pollAfter(Math.min(20 * POLL_MS, Math.max(POLL_MS, quietMs, REST * (monotonicMs() - beganMs))));
    };
    if (!this.#isClosed) this.#timers.set('stream poll', delayMs, poll);
  }

  /** Adds the watched actors that other workers have changed to `#due`. */
  async #findChanged(): Promise<void> {
    const values = [this.#worker.sessionId, this.#mark, CHANGES_PER_ACTOR * this.#byName.size];
    const [changes] = await this.#database.rows<Changes>('changed_actors', values, this.#worker.read);
    const { mark, changed } = changes!;
    const names = changed?.flatMap((hash) => this.#byHash.get(hash) ?? []) ?? this.#byName.keys();
    for (const name of names) this.#due.add(name);
    this.#mark = mark;
    if (changed === null) this.#isUnbroken = false;
  }

  #noteFailure(error: unknown): void {
    orNothing(error);
    this.#isUnbroken = false;
  }

  async #readDue(): Promise<void> {
    if (this.#isReading) return;
    this.#isReading = true;
    let names: readonly string[] = [];
    try {
      while (this.#due.size > 0) {
        this.#searchedMs = monotonicMs();
        names = [...this.#due].slice(0, CHUNK);
        for (const name of names) this.#due.delete(name);
        await this.#read(
          names.flatMap((name) => [...(this.#byName.get(name) ?? [])]).filter((one) => !one.isBehind),
        );
      }
    } catch (error) {
      this.#noteFailure(error);
      // The next poll tries again.
      for (const name of names) this.#due.add(name);
    }
    this.#isReading = false;
  }

  async #read(streams: readonly Stream[]): Promise<void> {
    // Group the streams by actor and cursor, so that each group needs to be read only once.
    const alike = new Map<string, Stream[]>();
    for (const stream of streams) {
      const key = `${stream.index} ${stream.skipsRepeats === true} ${stream.name}`;
      if (alike.get(key)?.push(stream) === undefined) alike.set(key, [stream]);
    }
    if (alike.size > 0) await this.#readAroundCorruption([...alike.values()] as [Stream, ...Stream[]][]);
  }

  /** One corrupt step fails the query for all groups. Halving them finds the streams that need it, and ends only those. */
  async #readAroundCorruption(groups: readonly Group[]): Promise<void> {
    try {
      await this.#readGroups(groups);
    } catch (error) {
      if (!isCorruption(error)) throw error;
      if (groups.length === 1) {
        for (const stream of groups.flat()) this.#fail(stream, unavailable(error.message));
        return;
      }
      const half = Math.floor(groups.length / 2);
      await this.#readAroundCorruption(groups.slice(0, half));
      await this.#readAroundCorruption(groups.slice(half));
    }
  }

  async #readGroups(groups: readonly Group[]): Promise<void> {
    const values = [
      groups.map(([{ name }]) => toText(name)),
      groups.map(([{ index }]) => index),
      groups.map(([{ skipsRepeats = false }]) => skipsRepeats),
    ];
    const steps = await this.#database.rows<Step>('next_steps', values, this.#worker.read);
    // The result may have been truncated at its size limit. In that case, requeue the actors that come after the last
    // returned row, so that they are read first next time.
    if (mayBeCut(steps.flatMap(({ view, emitted }) => [view, emitted])))
      for (const [{ name }] of groups.slice(steps.at(-1)!.place)) this.#due.add(name);
    for (const step of steps) {
      const text =
        step.view === '' ? null : responseText(step.index, fromText(step.view), fromText(step.emitted));
      for (const stream of groups[step.place - 1] ?? []) {
        if (!this.#isReady(stream)) continue;
        // If steps were deleted before this stream could send them, close the stream. The client gets HTTP 410 when it
        // reconnects.
        if (step.before > stream.index) this.#end(stream);
        else this.#send(stream, step.index, text);
        this.#due.add(stream.name);
      }
    }
  }

  /** @param text null for a step that the stream skips */
  #send(stream: Stream, index: number, text: JsonText | null): void {
    stream.index = index;
    stream.skipsRepeats = stream.sink.needsOnlyStates === true;
    if (text !== null) stream.isBehind = !stream.sink.change(index, text);
  }

  /**
   * Schedules periodic keep-alive messages on all streams. A stream is closed instead if the database is unavailable,
   * or if steps that it needs were deleted. While the polls are unbroken, streams take turns at that check, and long
   * polls, which get no messages, need none.
   */
  #keepAliveAfter(delayMs: number, round = 0): void {
    const keepAlive = async () => {
      const all: Stream[] = [];
      for (const stream of this.#all()) {
        const { sink, name, index, isBehind } = stream;
        const hasTurn = !sink.needsOnlyStates && (partitionOf(name) + round) % KEEP_ALIVES_PER_CHECK === 0;
        if (hasTurn || isBehind || !this.#isUnbroken) all.push(stream);
        else if (this.#isReady(stream)) stream.isBehind = !sink.progress(index);
      }
      this.#isUnbroken = true;
      for (let start = 0; start < all.length; start += CHUNK) {
        const chunk = all.slice(start, start + CHUNK).map((stream) => ({ ...stream, stream }));
        const checks = await this.#check(chunk).catch(orNothing);
        for (const [position, { stream, index }] of chunk.entries()) {
          const check = checks[position];
          if (!check?.is_complete) this.#end(stream);
          else if (this.#isReady(stream)) {
            // If the stream has no steps left to send, advance its cursor. Otherwise, when an actor stays idle for a
            // long time, the cursor would become too old for the client to resume from after a reconnect.
            if (check.is_current && stream.index === index) stream.index = Math.max(index, check.position);
            stream.isBehind = !stream.sink.progress(stream.index);
          }
        }
      }
      this.#keepAliveAfter(delayMs, round + 1);
    };
    if (!this.#isClosed) this.#timers.set('stream keep-alive', delayMs, keepAlive);
  }

  #check(streams: readonly Pick<Stream, 'name' | 'index'>[]): Promise<Check[]> {
    const names = streams.map(({ name }) => name);
    const values = [names.map(toText), names.map(partitionOf), streams.map(({ index }) => index)];
    return this.#database.rows<Check>('check_streams', values, this.#worker.read);
  }
}

/** Converts a database error or a missing lease into an empty result. `Worker` already logs both. */
function orNothing(error: unknown): never[] {
  if (error instanceof DatabaseFailure || error instanceof HttpError) return [];
  throw error;
}
