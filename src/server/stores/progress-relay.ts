import * as v from 'valibot';
import { parseJson, toJson } from '../../../machines/util/index.ts';
import { type Line, monotonicMs, wallMs } from '../../core/platform/index.ts';
import { MAX_RECENT_PROGRESS, sizeOfProgress } from '../actors/actor-service.ts';
import type { EmittedProgress, ProgressEvent } from '../actors/owner/ports.ts';
import type { PeerTransport } from '../transport/peer-transport.ts';

const PREFIX = '{"progress":';
const MESSAGE = v.object({
  progress: v.object({
    name: v.string(),
    index: v.number(),
    serial: v.number(),
    key: v.string(),
    mark: v.object({ attemptId: v.string(), attempt: v.number(), position: v.number() }),
    event: v.string(),
  }),
});
/** A peer with a longer queue gets no progress events, so that they cannot crowd out heartbeats and requests. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** The recent events of an actor are forgotten when it has emitted none for this long. */
const MAX_SILENCE_MS = 300_000;
/** The limit for the recent events of all actors, as `sizeOfProgress` counts them. */
const MAX_TOTAL_SIZE = 4 * MAX_RECENT_PROGRESS;

/** The latest events of one actor, for watchers that connect late. */
type RecentEvents = {
  readonly events: ProgressEvent[];
  /** The last of `events` for each invocation key. */
  readonly latest: Map<string, ProgressEvent>;
  size: number;
  expiryMs: number;
};
type Listener = (progress: ProgressEvent, isPast: boolean) => void;

/** Carries progress events from an actor's owner to its watchers on all connected nodes. Delivery is best effort. */
export class ProgressRelay {
  readonly #getTransport: () => PeerTransport | null;
  readonly #listeners = new Map<string, Set<Listener>>();
  /** The recent events by actor. The actor that has been silent for the longest time comes first. */
  readonly #recent = new Map<string, RecentEvents>();
  #size = 0;

  constructor(getTransport: () => PeerTransport | null) {
    this.#getTransport = getTransport;
  }

  /** Implements `ActorService.watchProgress`. */
  readonly watch = (name: string, listener: Listener): (() => void) => {
    this.#evict();
    for (const progress of this.#recent.get(name)?.events ?? []) listener(progress, true);
    const listeners = this.#listeners.get(name) ?? new Set();
    this.#listeners.set(name, listeners.add(listener));
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#listeners.delete(name);
    };
  };

  readonly publish = (emitted: EmittedProgress): void => {
    // A hybrid logical clock, in microseconds. The previous owner's clock may have been ahead of this one.
    const previous = this.#recent.get(emitted.name)?.events.at(-1)?.serial ?? 0;
    const progress = { ...emitted, serial: Math.max(previous + 1, 1000 * wallMs()) };
    this.#deliver(progress);
    const transport = this.#getTransport();
    if (transport === null) return;
    const message = toJson({ progress });
    for (const { id, isConnected, waitingBytes } of transport.peers())
      if (isConnected && waitingBytes < MAX_WAITING_BYTES) transport.send(id, message, true);
  };

  /** Delivers the progress events among a peer's messages, and returns the other messages. */
  take(lines: readonly Line[]): readonly Line[] {
    if (!lines.some(isProgress)) return lines;
    for (const { text } of lines.filter(isProgress)) {
      const message = parseJson(text);
      if (v.is(MESSAGE, message)) this.#deliver(message.progress as ProgressEvent);
    }
    return lines.filter((line) => !isProgress(line));
  }

  #deliver(progress: ProgressEvent): void {
    const latest = this.#recent.get(progress.name)?.latest.get(progress.key);
    // A deposed owner may go on for a moment. Its events must not mix with those of the next attempt.
    if (latest !== undefined && progress.mark.attempt < latest.mark.attempt) return;
    for (const listener of this.#listeners.get(progress.name) ?? []) listener(progress, false);
    this.#keep(progress);
    this.#evict();
  }

  #keep(progress: ProgressEvent): void {
    const { name, key } = progress;
    const recent: RecentEvents = this.#recent.get(name) ?? {
      events: [],
      latest: new Map(),
      size: 0,
      expiryMs: 0,
    };
    this.#forget(name);
    recent.events.push(progress);
    recent.latest.set(key, progress);
    recent.size += sizeOfProgress(progress);
    recent.expiryMs = monotonicMs() + MAX_SILENCE_MS;
    while (recent.size > MAX_RECENT_PROGRESS) {
      const oldest = recent.events.shift()!;
      recent.size -= sizeOfProgress(oldest);
      if (recent.latest.get(oldest.key) === oldest) recent.latest.delete(oldest.key);
    }
    this.#recent.set(name, recent);
    this.#size += recent.size;
  }

  #evict(): void {
    for (const [name, { expiryMs }] of this.#recent) {
      if (this.#size <= MAX_TOTAL_SIZE && monotonicMs() < expiryMs) return;
      this.#forget(name);
    }
  }

  #forget(name: string): void {
    this.#size -= this.#recent.get(name)?.size ?? 0;
    this.#recent.delete(name);
  }
}

function isProgress({ text }: Line): boolean {
  return text.startsWith(PREFIX);
}
