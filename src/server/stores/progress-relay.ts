import * as v from 'valibot';
import { parseJson, toJson } from '../../../machines/json.ts';
import { monotonicMs } from '../../host/clock.ts';
import type { Line } from '../../host/lines.ts';
import type { ProgressEvent } from '../actors/owner/ports.ts';
import type { PeerTransport } from '../transport/peer-transport.ts';

const PREFIX = '{"progress":';
const MESSAGE = v.object({
  progress: v.object({ name: v.string(), index: v.number(), serial: v.number(), event: v.string() }),
});
/** A peer with a longer queue gets no progress events, so that they cannot crowd out heartbeats and requests. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** Recent events stay in memory for clients that are still connecting: in two generations, each up to this size. */
const GENERATION = { ms: 30_000, characters: 4 * 1024 * 1024, overhead: 100 } as const;

type Generation = {
  readonly byName: Map<string, ProgressEvent[]>;
  readonly endMs: number;
  characters: number;
};
type Listener = (progress: ProgressEvent, isPast: boolean) => void;

/** Carries progress events from an actor's owner to its watchers on all connected nodes. Delivery is best effort. */
export class ProgressRelay {
  readonly #getTransport: () => PeerTransport | null;
  readonly #listeners = new Map<string, Set<Listener>>();
  #generations: readonly Generation[] = [];

  constructor(getTransport: () => PeerTransport | null) {
    this.#getTransport = getTransport;
  }

  /** Implements `ActorService.watchProgress`. */
  readonly watch = (name: string, listener: Listener): (() => void) => {
    for (const { byName, endMs } of this.#generations) {
      if (monotonicMs() > endMs + GENERATION.ms) continue;
      for (const progress of byName.get(name) ?? []) listener(progress, true);
    }
    const listeners = this.#listeners.get(name) ?? new Set();
    this.#listeners.set(name, listeners.add(listener));
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#listeners.delete(name);
    };
  };

  readonly publish = (progress: ProgressEvent): void => {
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
    for (const listener of this.#listeners.get(progress.name) ?? []) listener(progress, false);
    const generation = this.#openGeneration();
    generation.characters += GENERATION.overhead + progress.name.length + progress.event.length;
    const events = generation.byName.get(progress.name) ?? [];
    events.push(progress);
    generation.byName.set(progress.name, events);
  }

  #openGeneration(): Generation {
    const latest = this.#generations.at(-1);
    if (latest !== undefined && monotonicMs() < latest.endMs && latest.characters < GENERATION.characters)
      return latest;
    const next = { byName: new Map(), endMs: monotonicMs() + GENERATION.ms, characters: 0 };
    this.#generations = [...this.#generations.slice(-1), next];
    return next;
  }
}

function isProgress({ text }: Line): boolean {
  return text.startsWith(PREFIX);
}
