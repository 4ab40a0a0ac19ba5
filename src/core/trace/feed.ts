import { audit, merge, Subject, share, startWith } from 'rxjs';
import { fromJson } from '../../../machines/util/parse-json.ts';
import type { TraceHeader, TraceRecord } from './format.ts';
import { apply, emptyWorld, worldToJson } from './world.ts';

/** The stream to a viewer: the part of an HTTP response that is needed here. */
export type ViewerStream = {
  /** The number of buffered bytes. */
  readonly writableLength: number;
  write(text: string): unknown;
  once(event: 'drain', listener: () => void): unknown;
};

/**
 * If more bytes than this are buffered for a viewer, it gets no further records until they are sent. The records stay
 * in the ring for a while.
 */
const UNREAD_LIMIT_BYTES = 1024 * 1024;
/** The most records in one write. */
const BATCH = 256;

type Viewer = {
  readonly stream: ViewerStream;
  /** The number of the next record for this viewer. */
  seq: number;
  /** The viewer waits for its stream to drain. */
  blocked: boolean;
  /** The last line was sent. */
  told: boolean;
};

/**
 * Sends a run to all viewers, as JSON lines: the header, the records, and `{"end":true}`. The viewers read from the
 * same ring, each at its own speed. If a viewer is so slow that its next record has left the ring, it gets the number
 * of missed records and the current state of the cluster, and continues from there.
 */
export class Feed {
  readonly header: TraceHeader;
  readonly ring: TraceBuffer;
  readonly #pushes = new Subject<void>();
  readonly #ends = new Subject<void>();
  /** Emits when viewers have more to read. All records of one turn of the event loop are sent together. */
  readonly #news = merge(this.#pushes.pipe(audit(() => Promise.resolve())), this.#ends).pipe(share());
  #viewers = 0;
  #ended = false;

  constructor(header: TraceHeader, limits?: RingLimits) {
    this.header = header;
    this.ring = new TraceBuffer(header, limits);
  }

  get viewers(): number {
    return this.#viewers;
  }

  push(record: TraceRecord): boolean {
    this.pushLine(JSON.stringify(record));
    return true;
  }

  /** Adds a record as a line of JSON. */
  pushLine(line: string): void {
    this.ring.push(line);
    this.#pushes.next();
  }

  /**
   * Adds a viewer.
   * @returns a function that removes it
   */
  attach(stream: ViewerStream): () => void {
    const viewer: Viewer = { stream, seq: 1, blocked: false, told: false };
    this.#viewers += 1;
    // The page plays a finished run from its beginning, and follows a running one.
    stream.write(line({ ...this.header, isLive: !this.#ended }));
    const subscription = this.#news.pipe(startWith(null)).subscribe(() => this.#serve(viewer));
    subscription.add(() => (this.#viewers -= 1));
    return () => subscription.unsubscribe();
  }

  /** Marks the run as ended. Each viewer is told after its last record. */
  end(): void {
    this.#ended = true;
    this.#ends.next();
  }

  #serve(viewer: Viewer): void {
    const { ring } = this;
    const { stream } = viewer;
    while (!viewer.blocked && viewer.seq < ring.nextSeq) {
      if (viewer.seq < ring.firstSeq) this.#catchUp(viewer);
      let text = '';
      const until = Math.min(viewer.seq + BATCH, ring.nextSeq);
      for (; viewer.seq < until; viewer.seq += 1) text += `${ring.line(viewer.seq)}\n`;
      stream.write(text);
      if (stream.writableLength > UNREAD_LIMIT_BYTES) this.#waitFor(viewer);
    }
    if (!this.#ended || viewer.blocked || viewer.told) return;
    viewer.told = true;
    stream.write(line({ end: true }));
  }

  /**
   * Sends the state of the cluster before the first record in the ring, and how many records the viewer has missed.
   */
  #catchUp(viewer: Viewer): void {
    const { ring } = this;
    const before = ring.firstSeq - 1;
    const missed = viewer.seq === 1 ? 0 : ring.firstSeq - viewer.seq;
    viewer.seq = ring.firstSeq;
    viewer.stream.write(line({ before, missed, world: worldToJson(ring.base) }));
  }

  #waitFor(viewer: Viewer): void {
    viewer.blocked = true;
    viewer.stream.once('drain', () => {
      viewer.blocked = false;
      this.#serve(viewer);
    });
  }
}

function line(data: unknown): string {
  return `${JSON.stringify(data)}\n`;
}

export type RingLimits = { readonly records: number; readonly characters: number };

/** The most records that are kept for late viewers, and the most characters in them. */
export const RING_LIMITS: RingLimits = { records: 100_000, characters: 48 * 1024 * 1024 };

/**
 * The latest records of a run, as lines of JSON, by their numbers from 1. When the ring is full, the oldest records are
 * removed. Their effect stays in `base`.
 */
export class TraceBuffer {
  /** The state of the cluster before record `firstSeq`. */
  readonly base;
  /** The numbers of the first record that is kept, and of the next record. */
  firstSeq = 1;
  nextSeq = 1;
  /** The approximate size of the ring. */
  characters = 0;
  readonly #limits: RingLimits;
  readonly #lines = new Map<number, string>();

  constructor({ nodes }: TraceHeader, limits: RingLimits = RING_LIMITS) {
    this.base = emptyWorld(nodes);
    this.#limits = limits;
  }

  push(line: string): void {
    this.#lines.set(this.nextSeq, line);
    this.nextSeq += 1;
    this.characters += line.length;
    const { records, characters } = this.#limits;
    while (this.#lines.size > records || this.characters > characters) this.#removeFirst();
  }

  /** The record with this number as a line; undefined when it was removed or does not exist yet. */
  line(seq: number): string | undefined {
    return this.#lines.get(seq);
  }

  #removeFirst(): void {
    const line = this.#lines.get(this.firstSeq)!;
    this.#lines.delete(this.firstSeq);
    this.firstSeq += 1;
    this.characters -= line.length;
    apply(this.base, fromJson(line) as TraceRecord);
  }
}
