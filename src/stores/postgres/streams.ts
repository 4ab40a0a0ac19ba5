import type { ChangeSink, PreparedStream } from '../../actors/actor-service.ts';
import { changesGone, unavailable } from '../../actors/errors.ts';
import { answerText, nameOf } from '../../actors/record.ts';
import { monotonicMs } from '../../host/clock.ts';
import type { Timers } from '../../runtime/ports.ts';
import { type Database, DatabaseFailure } from './database.ts';
import { asUnavailable } from './reads.ts';
import { fromText, partitionOf, toText } from './rows.ts';
import { mayBeCut } from './schema.ts';

type Stream = {
  readonly name: string;
  readonly sink: ChangeSink;
  /** The client has all steps up to this index. */
  index: number;
  /** The sink's buffer is full. The stream waits for `drain`. */
  isBehind: boolean;
  /** The client has read nothing since the last keep-alive. */
  isStuck: boolean;
};
type Step = { place: number; index: number; before: number; view: string; emitted: string };
type Check = { position: number; is_complete: boolean; is_current: boolean };

/** Steps of other workers reach a stream within this time, unless polls take long. */
const POLL_MS = 50;
/** The pause after a poll is at least this many times as long as the poll. */
const REST = 3;
/** One statement serves at most this many streams. */
const CHUNK = 500;

/**
 * The step streams of one worker. They read the table `steps`, so they miss no step when an actor changes its owner.
 * They poll, because LISTEN does not work through PgBouncer in transaction mode. A step that this worker has committed
 * or forwarded is read at once.
 */
export class StepStreams {
  readonly #database: Database;
  readonly #timers: Timers;
  readonly #byName = new Map<string, Set<Stream>>();
  /** The actors that may have new steps. */
  readonly #due = new Set<string>();
  /** The sum of all sessions' latest indexes at the last poll. It changes with each commit of any worker. */
  #mark = '';
  #isReading = false;
  #isClosed = false;
  size = 0;

  constructor(database: Database, timers: Timers, keepAliveMs: number) {
    this.#database = database;
    this.#timers = timers;
    this.#pollAfter(POLL_MS);
    this.#keepAliveAfter(keepAliveMs);
  }

  /** @see ActorService.watch */
  async prepare(type: string, id: string, after: number | null): Promise<PreparedStream> {
    const name = nameOf(type, id);
    const [check] = await this.#check([{ name, index: after ?? 0 }]).catch(asUnavailable);
    const index = after ?? (check as Check).position;
    if (this.#isClosed) throw unavailable('this node is shutting down');
    if (after !== null && !check?.is_complete) throw changesGone(index);
    return { index, open: (sink) => this.#open({ name, sink, index, isBehind: false, isStuck: false }) };
  }

  /** Reads the new steps of this actor soon, if it has streams. */
  wake(name: string): void {
    if (!this.#byName.has(name)) return;
    this.#due.add(name);
    this.#timers.set('stream steps', 0, () => this.#readDue());
  }

  /** Ends all streams, and opens no more. */
  close(): void {
    this.#isClosed = true;
    for (const timer of ['stream steps', 'stream poll', 'stream keep-alive']) this.#timers.clear(timer);
    for (const stream of this.#all()) this.#end(stream);
  }

  #open(stream: Stream): void {
    const { name, sink } = stream;
    if (this.#isClosed) return void sink.end();
    this.#byName.set(name, (this.#byName.get(name) ?? new Set()).add(stream));
    this.size += 1;
    sink.on('close', () => this.#remove(stream));
    sink.on('drain', () => {
      Object.assign(stream, { isBehind: false, isStuck: false });
      this.wake(name);
    });
    stream.isBehind = !sink.progress(stream.index);
    this.wake(name);
  }

  #remove(stream: Stream): void {
    const streams = this.#byName.get(stream.name);
    if (streams?.delete(stream)) this.size -= 1;
    if (streams?.size === 0) this.#byName.delete(stream.name);
  }

  #end(stream: Stream): void {
    this.#remove(stream);
    // A graceful end would wait for ever for a client that does not read.
    if (stream.isBehind) stream.sink.destroy();
    else stream.sink.end();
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
      if (this.size > 0) {
        const text = 'select sum(last_index)::text as mark from $schema.sessions';
        const [{ mark = this.#mark } = {}] = await this.#database
          .read<{ mark: string }>(text)
          .catch(orNothing);
        if (mark !== this.#mark) for (const name of this.#byName.keys()) this.#due.add(name);
        this.#mark = mark;
        await this.#readDue();
      }
      this.#pollAfter(Math.min(20 * POLL_MS, Math.max(POLL_MS, REST * (monotonicMs() - beganMs))));
    };
    if (!this.#isClosed) this.#timers.set('stream poll', delayMs, poll);
  }

  async #readDue(): Promise<void> {
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      while (this.#due.size > 0) {
        const names = [...this.#due].slice(0, CHUNK);
        for (const name of names) this.#due.delete(name);
        await this.#read(
          names.flatMap((name) => [...(this.#byName.get(name) ?? [])]).filter((one) => !one.isBehind),
        );
      }
    } catch (error) {
      orNothing(error);
      // Reset the mark, so that the next poll reads the steps of all streams.
      this.#mark = '';
    }
    this.#isReading = false;
  }

  async #read(streams: readonly Stream[]): Promise<void> {
    // Streams of one actor are usually at the same index, and share its rows.
    const alike = new Map<string, Stream[]>();
    for (const stream of streams) {
      const key = `${stream.index} ${stream.name}`;
      if (alike.get(key)?.push(stream) === undefined) alike.set(key, [stream]);
    }
    const groups = [...alike.values()] as [Stream, ...Stream[]][];
    if (groups.length === 0) return;
    const values = [groups.map(([{ name }]) => toText(name)), groups.map(([{ index }]) => index)];
    const steps = await this.#database.rows<Step>('next_steps', values, this.#database.read);
    // The statement may have stopped early. Queue the streams that it has not reached ahead of the others.
    if (mayBeCut(steps.flatMap(({ view, emitted }) => [view, emitted])))
      for (const [{ name }] of groups.slice((steps.at(-1) as Step).place)) this.#due.add(name);
    for (const step of steps) {
      const text = answerText(step.index, fromText(step.view), 'emitted', fromText(step.emitted));
      for (const stream of groups[step.place - 1] ?? []) {
        if (!this.#isReady(stream)) continue;
        // Some steps were deleted before this stream has read them. End it; the client resumes, and gets the status
        // 410.
        if (step.before > stream.index) this.#end(stream);
        else Object.assign(stream, { index: step.index, isBehind: !stream.sink.change(step.index, text) });
        this.#due.add(stream.name);
      }
    }
  }

  /** A keep-alive shows the clients that their connections work. If the database does not answer, the streams end. */
  #keepAliveAfter(delayMs: number): void {
    const keepAlive = async () => {
      const all = this.#all();
      for (let start = 0; start < all.length; start += CHUNK) {
        const chunk = all.slice(start, start + CHUNK).map((stream) => ({ ...stream, stream }));
        const checks = await this.#check(chunk).catch(orNothing);
        for (const [position, { stream, index }] of chunk.entries()) {
          const check = checks[position];
          if (stream.isStuck || !check?.is_complete) this.#end(stream);
          else if (stream.isBehind) stream.isStuck = true;
          else if (this.#isReady(stream)) {
            // Advance the stream's index, so that the client can still resume from it when its actor has not changed
            // for long.
            if (check.is_current && stream.index === index) stream.index = Math.max(index, check.position);
            stream.isBehind = !stream.sink.progress(stream.index);
          }
        }
      }
      this.#keepAliveAfter(delayMs);
    };
    if (!this.#isClosed) this.#timers.set('stream keep-alive', delayMs, keepAlive);
  }

  #check(streams: readonly Pick<Stream, 'name' | 'index'>[]): Promise<Check[]> {
    const names = streams.map(({ name }) => name);
    const values = [names.map(toText), names.map(partitionOf), streams.map(({ index }) => index)];
    return this.#database.rows<Check>('check_streams', values, this.#database.read);
  }
}

/** Turns a failure of the database into an empty result. The worker logs such failures. */
function orNothing(error: unknown): never[] {
  if (error instanceof DatabaseFailure) return [];
  throw error;
}
