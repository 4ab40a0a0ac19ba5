import type { AnyEventObject } from 'xstate';
import { TransientMap } from '../../util/transient-map.ts';
import type { StepContext } from '../live-actor.ts';
import { formatName } from '../step.ts';
import type { Command, HeldEvent, Report } from './protocol.ts';

/** The flow control window: the node knows at most this many of one actor's events. That is enough for two turns. */
const WINDOW = 256;
/** The maximum number of waiting events from an actor's own invocations. Beyond this, the actor is suspended. */
const MAX_EVENTS = 100_000;

type Entry = { readonly name: string; readonly event: AnyEventObject; readonly cause: HeldEvent };

type Sender = {
  /** The number of events that the node knows and has not released. */
  reported: number;
  /** The events that wait for room in the window, oldest first. */
  backlog: Entry[];
  /** Set once the actor has exceeded `MAX_EVENTS`. Its further events are dropped until its window is empty. */
  isFlooded: boolean;
};

/**
 * Keeps the events that invocations and asynchronous actions send, until their steps have finished. Each actor's events
 * are reported to the node in order, and only a few at a time. So a flood neither blocks the node nor delays the reports
 * about other actors.
 */
export class HeldEvents {
  readonly #report: (report: Report) => void;
  /** The events that the node knows, by id. */
  readonly #reported = new TransientMap<number, Entry>();
  readonly #senders = new TransientMap<string, Sender>();
  #lastId = 0;

  constructor(report: (report: Report) => void) {
    this.#report = report;
  }

  /** Returns a reported event, or undefined if an earlier executor held it. */
  get(eventId: number): Entry | undefined {
    return this.#reported.get(eventId);
  }

  readonly add: StepContext['sendLater'] = (name, from, to, event, traceparent) => {
    const sender = this.#senders.get(name) ?? { reported: 0, backlog: [], isFlooded: false };
    this.#senders.set(name, sender);
    if (sender.isFlooded) return;
    if (sender.reported + sender.backlog.length >= MAX_EVENTS) {
      sender.isFlooded = true;
      sender.backlog = [];
      const reason = `${formatName(name)} has more than ${MAX_EVENTS} events that wait; its invocations must send fewer`;
      return this.#report({ type: 'fault', name, reason });
    }
    this.#lastId += 1;
    const eventType = typeof event?.type === 'string' ? event.type : null;
    const cause = { type: 'invocation', from, to, eventId: this.#lastId, eventType, traceparent } as const;
    const entry = { name, event, cause };
    if (sender.reported < WINDOW) this.#reportEvent(sender, entry);
    else sender.backlog.push(entry);
  };

  /** Frees an event, and reports the actor's next one. */
  release({ eventId, isDropped }: Extract<Command, { type: 'release' }>): void {
    const entry = this.#reported.get(eventId);
    if (entry === undefined) return;
    this.#reported.delete(eventId);
    const sender = this.#senders.get(entry.name) as Sender;
    sender.reported -= 1;
    // Drop the backlog, too. Otherwise a resumed actor would get later events without the ones before them.
    if (isDropped) sender.backlog = [];
    const next = sender.backlog.shift();
    if (next !== undefined) this.#reportEvent(sender, next);
    else if (sender.reported === 0) this.#senders.delete(entry.name);
  }

  #reportEvent(sender: Sender, entry: Entry): void {
    const { name, cause } = entry;
    sender.reported += 1;
    this.#reported.set(cause.eventId, entry);
    this.#report({ type: 'event', name, cause });
  }
}
