import { roleOf } from '../../core/maelstrom/protocol/roles.ts';
import { jsonText } from '../model-check/model.ts';
import type { Invocation, LogEvent, RecordedRun, Sent } from './recorded-run.ts';

/**
 * A script has the decisions of the network, the clients and the faults in one run. Any part of it is a script, too,
 * because a replay skips the entries that are not possible.
 */
export type Script = readonly Entry[];

/** Identifies a message by its origin. Its content would not do, because removing an earlier entry can change it. */
export type MessageRef = {
  readonly src: string;
  readonly type: string;
  /** The id of the entry that has sent it. */
  readonly origin: number;
  /** Its position among that entry's messages of this type to this receiver. */
  readonly index: number;
};

type Decision =
  | {
      readonly type: 'deliver';
      readonly message: MessageRef;
      readonly isCopy: boolean;
      readonly prngState?: number;
    }
  | { readonly type: 'lose'; readonly message: MessageRef }
  | { readonly type: 'timer'; readonly name: string }
  | { readonly type: 'clock'; readonly offsetMs: number }
  | ({ readonly type: 'call' } & Invocation)
  /** `start` is the first start of a node. With `reply`, a client without a chart gets its replies. */
  | { readonly type: 'start' | 'restart' | 'crash' | 'reply' };

export type Entry = Decision & {
  /** The ids of a script ascend. */
  readonly id: number;
  readonly actor: string;
  /** The time since the entry before it. A timer also waits until it is due. */
  readonly waitMs: number;
  /** What the chart has read from its clocks and its PRNG. */
  readonly readings: readonly number[];
  /** What it has caused in the run from which the script was made. */
  readonly events: readonly LogEvent[];
};

/** Less than this is an error of rounding. */
export const EPSILON_MS = 1e-6;

/**
 * The script for some events of a run.
 * @param infersLosses whether each message that was never received gets entries that lose it
 */
export function toScript(run: RecordedRun, log: readonly LogEvent[], infersLosses = false): Script {
  const writer = new ScriptWriter();
  const unsynced = findUnsynced(run, log);
  const unreceived = new Set<Sent>();
  for (const event of log) {
    if (!unsynced.has(event)) writer.write(event);
    if (!infersLosses) continue;
    const lost = event.sent.filter(({ isReceived }) => !isReceived);
    if (unsynced.has(event) && event.message !== undefined) lost.push(event.message);
    for (const message of lost) unreceived.add(message);
    // On some links, a replay may lose a message only at a crash.
    if (event.type === 'crash')
      lost.push(...[...unreceived].filter(({ src, dest }) => [src, dest].includes(event.actor)));
    for (const message of lost) writer.lose(message);
    if (event.type === 'crash')
      for (const message of lost) if (message.src === event.actor) unreceived.delete(message);
  }
  return writer.entries;
}

/** The steps whose writes a crash has lost. None of their messages has left, so they might as well not have happened. */
function findUnsynced({ protocol, cluster }: RecordedRun, log: readonly LogEvent[]): Set<LogEvent> {
  const unsynced = new Set<LogEvent>();
  const incarnations = new Map<string, (LogEvent & { type: 'step' })[]>();
  for (const event of log) {
    if (event.type !== 'step') continue;
    const steps = incarnations.get(event.actor) ?? [];
    if (event.cause.type !== 'start') {
      steps.push(event);
      continue;
    }
    incarnations.set(event.actor, [event]);
    if (steps.length === 0) continue;
    const { durable } = roleOf(protocol.roles, cluster.names, event.actor);
    const textOf = (context: Record<string, unknown>) => jsonText(durable.map((field) => context[field]));
    const stored = textOf(event.cause.input.stored);
    const synced = steps.findLastIndex(({ root }) => textOf(root!.context) === stored);
    for (const step of steps.slice(synced + 1)) unsynced.add(step);
  }
  return unsynced;
}

type Draft = Entry & { readings: number[]; events: LogEvent[] };

class ScriptWriter {
  readonly entries: Draft[] = [];
  readonly #refs = new Map<Sent, MessageRef>();
  readonly #counts = new Map<string, number>();
  readonly #received = new Set<Sent>();
  readonly #latest = new Map<string, Draft>();
  readonly #offsetsMs = new Map<string, number>();
  #nowMs = 0;

  write(event: LogEvent): void {
    const { actor, timeMs } = event;
    if (event.type === 'heal') return;
    if (event.type === 'loss') return this.lose(event.message!);
    const offsetMs = event.type === 'step' ? event.clockOffsetMs : undefined;
    if (offsetMs !== undefined && offsetMs !== (this.#offsetsMs.get(actor) ?? 0)) {
      this.#offsetsMs.set(actor, offsetMs);
      this.#add(actor, { type: 'clock', offsetMs }, 0);
    }
    const decision = this.#decide(event);
    if (decision !== null) {
      const isDue = decision.type === 'timer' && event.type === 'step' && event.lateMs < EPSILON_MS;
      this.#latest.set(actor, this.#add(actor, decision, isDue ? 0 : timeMs - this.#nowMs));
      this.#nowMs = timeMs;
    }
    const entry = this.#latest.get(actor)!;
    entry.events.push(event);
    if (event.type === 'step') entry.readings.push(...(event.step?.readings ?? []));
    for (const message of event.sent) {
      const key = `${entry.id} ${message.dest} ${message.body.type}`;
      const index = this.#counts.get(key) ?? 0;
      this.#counts.set(key, index + 1);
      this.#refs.set(message, { src: actor, type: message.body.type, origin: entry.id, index });
    }
  }

  lose(sent: Sent): void {
    const message = this.#refs.get(sent);
    if (message !== undefined) this.#add(sent.dest, { type: 'lose', message }, 0);
  }

  /** Null for a step that follows from the actor's latest entry. */
  #decide(event: LogEvent): Decision | null {
    const latest = this.#latest.get(event.actor);
    const message = event.message && this.#refs.get(event.message);
    if (message !== undefined) {
      const isCopy = this.#received.has(event.message!);
      this.#received.add(event.message!);
      return {
        type: 'deliver',
        message,
        isCopy,
        ...(event.type === 'service' && { prngState: event.prngState }),
      };
    }
    if (event.type === 'call') return { type: 'call', label: event.label, ofWorkload: event.ofWorkload };
    if (event.type !== 'step') return { type: event.type === 'crash' ? 'crash' : 'reply' };
    const { cause, timeMs } = event;
    if (cause.type === 'start' && latest?.type !== 'call') return { type: latest ? 'restart' : 'start' };
    if (cause.type !== 'timer') return null;
    // A node fires all its due timers in one turn.
    return latest?.type === 'timer' && latest.events[0]!.timeMs === timeMs
      ? null
      : { type: 'timer', name: cause.name };
  }

  #add(actor: string, decision: Decision, waitMs: number): Draft {
    const entry = Object.assign(decision, {
      id: this.entries.length,
      actor,
      waitMs,
      readings: [],
      events: [],
    });
    this.entries.push(entry);
    return entry;
  }
}
