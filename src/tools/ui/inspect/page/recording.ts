import { bisector } from 'd3-array';
import {
  CHECK_STEP_MS,
  isProtocolActor,
  type TraceHeader,
  type TraceRecord,
} from '../../../../core/trace/format.ts';
import {
  apply,
  copyOf,
  emptyWorld,
  type TracedActor,
  type TraceWorld,
} from '../../../../core/trace/world.ts';
import { formatSeconds } from '../../../../core/util/format.ts';
import { Picture } from './picture.ts';

/** The most records that the page keeps. When there are more, the oldest tenth is removed. */
export const MAX_RECORDS = 150_000;
/**
 * After this many records, the whole state of the cluster is stored. So the state at any moment can be computed from
 * at most this many records.
 */
const KEYFRAME_EVERY = 256;

/**
 * The records of a run, and the state of the cluster at each of them. A moment is the number of records up to it,
 * counted from the beginning of the run.
 */
export class Recording {
  header: TraceHeader | null = null;
  /** Increases with every change. */
  version = 0;
  /** The number of records before the first one that is kept. */
  before = 0;
  /** The number of records that this page has missed, because it was too slow. */
  missed = 0;
  /** Whether the run is still running, in real time. */
  isLive = false;
  /** Whether the source of a live run has not been heard for seconds, or has closed before the end. */
  isSilent = false;
  /** Whether the run has ended, and all records have arrived. */
  ended = false;
  /** The errors in the records, one sentence each. */
  problems: string[] = [];
  records: TraceRecord[] = [];
  picture = new Picture([]);
  /** The actor of each step of a protocol, before that step. */
  readonly actorsBefore = new WeakMap<TraceRecord, TracedActor | undefined>();
  readonly #maxRecords: number;
  #world: TraceWorld = emptyWorld([]);
  #keyframes: TraceWorld[] = [];
  #near: { moment: number; world: TraceWorld } | null = null;

  constructor(maxRecords = MAX_RECORDS) {
    this.#maxRecords = maxRecords;
  }

  /** Whether the viewer chooses the steps. */
  get isManual(): boolean {
    return this.header?.revision !== undefined;
  }

  /** The latest moment. */
  get end(): number {
    return this.before + this.records.length;
  }

  /** The times of the first and the last record. */
  get startMs(): number {
    return this.records[0]?.t ?? 0;
  }

  get endMs(): number {
    return this.records.at(-1)?.t ?? 0;
  }

  /** The latest state of the cluster. */
  get world(): TraceWorld {
    return this.#world;
  }

  /** Whether the records of the failure were dropped, as in a long live run, whose verdict comes too late to keep them. */
  get hasLostFailure(): boolean {
    return this.before > 0 && (this.#world.verdict?.diagnosis?.t ?? Number.POSITIVE_INFINITY) < this.startMs;
  }

  /** Starts a new run, and removes the records of the previous one. */
  begin(header: TraceHeader): void {
    this.header = header;
    // Simulations end too fast to be followed.
    this.isLive = header.isLive === true && header.time === 'real';
    this.missed = 0;
    this.ended = false;
    this.isSilent = false;
    this.problems = [];
    this.picture = new Picture(header.nodes);
    this.#restart(0, emptyWorld(header.nodes));
  }

  /** Continues after a gap, with the state of the cluster behind it. */
  rebase(before: number, missed: number, world: TraceWorld): void {
    this.missed += missed;
    this.picture = new Picture([...world.nodes.keys()]);
    this.picture.begin(world);
    this.#restart(before, world);
  }

  append(record: TraceRecord): void {
    if (this.records.length % KEYFRAME_EVERY === 0) this.#keyframes.push(copyOf(this.#world));
    this.records.push(record);
    if (record.kind === 'step' && isProtocolActor(record.actor))
      this.actorsBefore.set(record, this.#world.nodes.get(record.node)?.actors.get(record.actor));
    apply(this.#world, record);
    this.picture.add(record, this.#world);
    if (this.records.length > this.#maxRecords) this.#evict();
    this.version += 1;
  }

  setSilent(isSilent: boolean): void {
    if (isSilent !== this.isSilent) this.version += 1;
    this.isSilent = isSilent;
  }

  problem(text: string): void {
    this.problems.push(text);
    this.version += 1;
  }

  finish(): void {
    this.ended = true;
    this.isLive = false;
    this.version += 1;
  }

  /** The last record at a moment; undefined at the beginning. */
  recordAt(moment: number): TraceRecord | undefined {
    return this.records[moment - this.before - 1];
  }

  /** The time at which a moment is shown. */
  timeAt(moment: number): number {
    return this.recordAt(moment)?.t ?? this.startMs;
  }

  /** A time for people: `4.225 s`, or `step 7` in a check. */
  formatTime(ms: number): string {
    return this.header?.ran === 'check' ? `step ${Math.floor(ms / CHECK_STEP_MS)}` : formatSeconds(ms, 3);
  }

  /** The state of the cluster at a moment. The caller must not change it. */
  worldAt(moment: number): TraceWorld {
    const count = Math.min(Math.max(moment - this.before, 0), this.records.length);
    if (count === this.records.length) return this.#world;
    const frame = Math.floor(count / KEYFRAME_EVERY);
    let from = frame * KEYFRAME_EVERY;
    let world = this.#keyframes[frame]!;
    const near = this.#near;
    if (near !== null && near.moment - this.before <= count && near.moment - this.before > from) {
      from = near.moment - this.before;
      world = near.world;
    }
    world = copyOf(world);
    for (let index = from; index < count; index += 1) apply(world, this.records[index]!);
    this.#near = { moment: this.before + count, world };
    return world;
  }

  /** The latest moment that is not after a time. */
  momentAt(t: number): number {
    return this.before + bisector((record: TraceRecord) => record.t).right(this.records, t);
  }

  #restart(before: number, world: TraceWorld): void {
    this.before = before;
    this.records = [];
    this.#keyframes = [];
    this.#near = null;
    this.#world = copyOf(world);
    this.version += 1;
  }

  #evict(): void {
    const frames = Math.ceil(this.#maxRecords / 10 / KEYFRAME_EVERY);
    const count = frames * KEYFRAME_EVERY;
    this.records.splice(0, count);
    this.#keyframes.splice(0, frames);
    this.before += count;
    this.#near = null;
    this.picture.forgetBefore(this.startMs);
  }
}
