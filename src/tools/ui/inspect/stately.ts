import { createInspector } from '@statelyai/inspect';
import { LRUCache } from 'lru-cache';
import { WebSocket } from 'ws';
import { catalogue } from '../../../../machines/index.ts';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import { afterThisTurn, monotonicMs, pause, sleep } from '../../../core/platform/clock.ts';
import type { ActorStep } from '../../../core/runtime/chart-actor.ts';
import { definitionOf } from '../../../core/runtime/introspection/model.ts';
import { type RingLimits, TraceBuffer } from '../../../core/trace/feed.ts';
import {
  NAMELESS,
  type StepRecord,
  type TraceHeader,
  type TraceRecord,
  type TraceSink,
} from '../../../core/trace/format.ts';
import { Tracer } from '../../../core/trace/tracer.ts';
import {
  actorAfter,
  apply,
  copyOf,
  emptyWorld,
  type TracedActor,
  type TraceWorld,
} from '../../../core/trace/world.ts';
import { STOP } from '../../../core/xstate/events.ts';

/** These charts have a new actor for each request. They would bury the other actors in the visualizer. */
const CHARTS_OF_REQUESTS: ReadonlySet<string> = new Set(['request', 'ryw-read', 'token-wait']);
/** How many steps of a running node wait for the receiver. */
const REAL_TIME_LIMITS: RingLimits = { records: 10_000, characters: 8 * 1024 * 1024 };
/** With this many unsent steps, a node in this process keeps only the latest step of each of its latest actors. */
const MAX_UNSENT_STEPS = 2000;
const MAX_SKIPPED_ACTORS = 200;
/** The most records that are sent in one turn of the event loop. */
const BATCH_RECORDS = 100;
const RECONNECT_MS = 500;
/** How long `close` waits for the receiver. */
const CLOSE_TIMEOUT_MS = 1000;
const CLOSE_POLL_MS = 5;
/** `createInspectorServer` replays this many messages to a browser that connects late. */
const REPLAYED_MESSAGES = 200;
/** The shortest time between two announcements of one actor on one connection. */
const ANNOUNCE_AGAIN_MS = 2000;

/**
 * Sends the steps of a trace to a WebSocket server, in the messages of `@statelyai/inspect`.
 *
 * The library's own WebSocket adapter does not suit a node. It buffers without limit for a slow receiver, never
 * reconnects after a clean close, and keeps the process alive while the receiver is absent. So the steps wait in a
 * ring here. A receiver that has missed steps first gets all actors in their state before the oldest kept step.
 */
export class StatelySender {
  readonly #url: string;
  readonly #warn: (text: string) => void;
  readonly #isVirtual: boolean;
  readonly #ring: TraceBuffer;
  /** The configs of our charts as JSON, by their ids. */
  readonly #definitions: ReadonlyMap<string, string>;
  #socket: WebSocket | null = null;
  /** Null while there is no open connection. */
  #translator: Translator | null = null;
  /** The number of the next record for this connection. */
  #nextSeq = 1;
  #isSending = false;
  #hasWarned = false;
  #isClosing = false;
  #onCaughtUp = () => {};

  /** @param warn called once when the receiver cannot be reached */
  constructor(url: string, header: TraceHeader, warn: (text: string) => void) {
    this.#url = url;
    this.#warn = warn;
    this.#isVirtual = header.time === 'virtual';
    // A simulation never yields to the event loop, so all its steps wait until it ends.
    this.#ring = new TraceBuffer(header, this.#isVirtual ? undefined : REAL_TIME_LIMITS);
    this.#definitions = new Map(
      catalogue.map(({ machine }) => [machine.id, JSON.stringify(definitionOf(machine))]),
    );
    this.#connect();
  }

  /** Keeps a record for the receiver. Never waits. */
  push(record: TraceRecord): true {
    if (!isShown(record)) return true;
    this.#ring.push(JSON.stringify(record));
    this.#sendSoon();
    return true;
  }

  /** A tracer for the node of this process. It costs almost nothing while the receiver is behind or absent. */
  createTracer(nowMs: () => number): Tracer {
    const isBehind = () => this.#ring.nextSeq - this.#nextSeq >= MAX_UNSENT_STEPS;
    const tracer = new SkippingTracer((record) => this.push(record), nowMs, isBehind);
    this.#onCaughtUp = () => tracer.recordSkipped();
    return tracer;
  }

  /** Sends the waiting steps, and disconnects. Gives up after a second; a simulation, after a second without progress. */
  async close(): Promise<void> {
    this.#isClosing = true;
    let deadlineMs = monotonicMs() + CLOSE_TIMEOUT_MS;
    while (this.#socket !== null && monotonicMs() < deadlineMs) {
      const seqBefore = this.#nextSeq;
      if (this.#translator !== null && !this.#isSending) this.#socket.close();
      await sleep(CLOSE_POLL_MS);
      if (this.#isVirtual && this.#nextSeq > seqBefore) deadlineMs = monotonicMs() + CLOSE_TIMEOUT_MS;
    }
    this.#socket?.terminate();
  }

  #connect(): void {
    if (this.#isClosing) return;
    // The handshake has no timeout, because a simulation blocks it for the whole run.
    const socket = new WebSocket(this.#url, { perMessageDeflate: false });
    this.#socket = socket;
    socket.on('open', () => {
      this.#translator = new Translator(this.#definitions);
      this.#nextSeq = 1;
      this.#sendSoon();
    });
    socket.on('error', ({ message, code }: NodeJS.ErrnoException) => {
      if (this.#hasWarned) return;
      this.#hasWarned = true;
      this.#warn(`--inspect-url ${this.#url} cannot be reached (${message || code}); the run continues`);
    });
    socket.on('close', () => {
      this.#socket = null;
      this.#translator = null;
      pause(RECONNECT_MS).then(() => this.#connect());
    });
  }

  #sendSoon(): void {
    if (this.#isSending || this.#translator === null || this.#nextSeq === this.#ring.nextSeq) return;
    this.#isSending = true;
    afterThisTurn(async () => {
      await this.#sendBatch();
      if (this.#nextSeq === this.#ring.nextSeq) this.#onCaughtUp();
      this.#isSending = false;
      this.#sendSoon();
    });
  }

  /** Resolves when the operating system has taken the batch, so a slow receiver holds up one batch at most. */
  async #sendBatch(): Promise<void> {
    const socket = this.#socket;
    const translator = this.#translator;
    const ring = this.#ring;
    if (socket === null || translator === null) return;
    if (this.#nextSeq < ring.firstSeq) {
      translator.skipTo(ring.base);
      this.#nextSeq = ring.firstSeq;
    }
    const endSeq = Math.min(this.#nextSeq + BATCH_RECORDS, ring.nextSeq);
    for (; this.#nextSeq < endSeq; this.#nextSeq += 1) {
      translator.translate(fromJson(ring.line(this.#nextSeq)!) as TraceRecord);
    }
    const messages = translator.takeMessages();
    await Promise.all(messages.map((message) => new Promise((sent) => socket.send(message, sent))));
  }
}

/** Builds no records while the receiver is behind. It keeps the latest step of each actor, to record it later. */
class SkippingTracer extends Tracer {
  readonly #isBehind: () => boolean;
  /** By the name of the actor, the latest step first. */
  readonly #skipped = new LRUCache<string, { readonly node: string; readonly step: ActorStep }>({
    max: MAX_SKIPPED_ACTORS,
  });

  constructor(sink: TraceSink, nowMs: () => number, isBehind: () => boolean) {
    super(sink, nowMs);
    this.#isBehind = isBehind;
  }

  override step(node: string, step: ActorStep): void {
    if (CHARTS_OF_REQUESTS.has(step.chart)) return;
    const skipped = this.#skipped;
    if (skipped.size === 0 && !this.#isBehind()) return this.#recordWhole(node, step);
    skipped.set(step.actor, { node, step });
  }

  recordSkipped(): void {
    for (const { node, step } of [...this.#skipped.values()].reverse()) this.#recordWhole(node, step);
    this.#skipped.clear();
  }

  /** Records the whole context, because the step before this one may have been skipped. */
  #recordWhole(node: string, step: ActorStep): void {
    super.step(node, { ...step, before: null });
  }
}

function isShown(record: TraceRecord): boolean {
  if (record.kind === 'step') return record.node !== NAMELESS && !CHARTS_OF_REQUESTS.has(record.chart);
  return record.kind === 'chart' || (record.kind === 'fault' && record.fault === 'crash');
}

/** Turns records into the messages for one connection. An actor's session id is its node and its name: `n1 raft`. */
class Translator {
  readonly #definitions: ReadonlyMap<string, string>;
  #messages: string[] = [];
  /** The state of all actors after the records so far. */
  #world: TraceWorld = emptyWorld([]);
  /** The actors that were announced since `#announcedAtMs`, and the number of messages since then. */
  readonly #announced = new Set<string>();
  #announcedAtMs = monotonicMs();
  #messageCount = 0;
  /** The definition of the actor that is being announced. The library finds one only in a live XState actor. */
  #definition: string | undefined;
  readonly #inspector = createInspector(
    { send: (event) => this.#messages.push(JSON.stringify(event)) },
    {
      // The library drops the `parentId` that it is given (test/project/library-workarounds.test.ts).
      serialize: (event) =>
        event.type === '@xstate.actor'
          ? { ...event, definition: this.#definition, parentId: parentOf(event.sessionId) }
          : event,
    },
  );

  constructor(definitions: ReadonlyMap<string, string>) {
    this.#definitions = definitions;
  }

  /** Continues from this state, after records were lost. */
  skipTo(world: TraceWorld): void {
    this.#world = copyOf(world);
    for (const [node, { actors }] of world.nodes) {
      for (const [name, actor] of actors) {
        const sessionId = `${node} ${name}`;
        const snapshot = snapshotOf(actor, 'active');
        this.#announce(sessionId, actor.chart, snapshot);
        this.#inspector.snapshot(sessionId, snapshot, { event: { type: actor.event } });
      }
    }
  }

  translate(record: TraceRecord): void {
    if (record.kind === 'step') this.#step(record);
    if (record.kind === 'fault') for (const node of record.nodes ?? []) this.#stopActors(node);
    apply(this.#world, record);
  }

  /** Returns the messages since the last call. */
  takeMessages(): string[] {
    const messages = this.#messages;
    this.#messages = [];
    this.#messageCount += messages.length;
    // Stately's server does not tell us of a new browser. So actors are announced again with their next step.
    if (this.#messageCount > REPLAYED_MESSAGES && monotonicMs() > this.#announcedAtMs + ANNOUNCE_AGAIN_MS) {
      this.#announced.clear();
      this.#announcedAtMs = monotonicMs();
      this.#messageCount = 0;
    }
    return messages;
  }

  #step(record: StepRecord): void {
    const { node, actor, chart, event, ended } = record;
    const sessionId = `${node} ${actor}`;
    const after = actorAfter(record, this.#world.nodes.get(node)?.actors.get(actor));
    const snapshot = snapshotOf(after, ended ? 'done' : 'active');
    this.#announce(sessionId, chart, snapshot);
    // A message between nodes comes from the actor of the same name.
    const source = `${event.src ?? event.from} ${actor}`;
    this.#inspector.event(sessionId, event, this.#announced.has(source) ? { source } : {});
    this.#inspector.snapshot(sessionId, snapshot, { event });
    // A later child may have the same name and another chart.
    if (ended) this.#announced.delete(sessionId);
  }

  #stopActors(node: string): void {
    for (const [name, actor] of this.#world.nodes.get(node)?.actors ?? []) {
      const event = { type: STOP };
      this.#inspector.snapshot(`${node} ${name}`, snapshotOf(actor, 'stopped'), { event });
    }
  }

  #announce(sessionId: string, chart: string, snapshot: Snapshot): void {
    if (this.#announced.has(sessionId)) return;
    this.#announced.add(sessionId);
    this.#definition = this.#world.charts[chart] ?? this.#definitions.get(chart);
    this.#inspector.actor(sessionId, snapshot);
  }
}

/** The parent of a protocol's child: `n1 node` for `n1 node/key x`. */
function parentOf(sessionId: string): string | undefined {
  return /^\S+ node(\/.*)?(?=\/)/.exec(sessionId)?.[0];
}

type Snapshot = ReturnType<typeof snapshotOf>;

function snapshotOf(
  { state, context }: Pick<TracedActor, 'state' | 'context'>,
  status: 'active' | 'done' | 'stopped',
) {
  return { status, value: state, context };
}
