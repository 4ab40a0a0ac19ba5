import { fromJson } from '../../../machines/util/parse-json.ts';
import type { Tracer } from '../../core/trace/tracer.ts';
import type { Prng } from '../../core/util/prng.ts';
import type { Channels, Delivery } from '../faults/assumptions.ts';
import type { OldMessage } from '../faults/fault.ts';
import { deliveriesOf, Links } from '../faults/links.ts';
import { Tally } from '../util/tally.ts';
import type { Schedule } from './schedule.ts';
import { lineOf, type NetworkBody, Packet, type Trace, type TracedMessage } from './trace.ts';

/** Receives a message as a line, as from a pipe. */
export type Deliver = (line: string) => void;
/** Receives a message that is not a line. The receiver must not change it. */
export type Hand = (packet: Packet) => void;
type Address = { readonly deliver: Deliver; readonly isUp: () => boolean; readonly hand: Hand | null };

/** A copy of a message on its way. Copies are numbered from 1, in the order of sending. */
export type Transit = {
  readonly number: number;
  readonly src: string;
  readonly dest: string;
  readonly body: NetworkBody;
  readonly sentMs: number;
  readonly dueMs: number;
};

export type NetworkOptions = {
  /** The extra delay of a message between a client and a node. */
  readonly clientDelayMs?: number;
  /** The shortest and the longest delay of a message between two nodes. */
  readonly delayMs?: readonly [least: number, most: number];
  readonly tracer?: Tracer | null;
  /** Every message is sent as a line. */
  readonly onlyLines?: boolean;
  /** Whether messages are kept for `listOldMessages`. */
  readonly keepsMessages?: boolean;
};

/** The delay of a message when all faults have ended. */
const CALM_MS = [0.5, 3] as const;
/** After each message that is sent as a line, this many are passed as objects. */
const HANDED_PER_LINE = 15;
/** One in this many messages that are passed as objects is checked for changes when it arrives. */
const HANDED_PER_CHECK = 4;
/** The most old messages of one link and type. Half of them are the first ones, and half the latest. */
const MAX_OLD_MESSAGES = 64;

/**
 * A network that loses, repeats, delays and reorders messages, and whose links between nodes can be cut in either
 * direction. Links between a node and a client without a chart only lose messages.
 *
 * On a real network, a message is a line. In a simulation, encoding takes a third of the time, so most messages are
 * passed as objects. Two checks find the errors that a line would reveal: a message that is not JSON is rejected when
 * it is sent, and some messages are checked when they arrive, and rejected if they were changed since. A few messages
 * are still sent as lines, or all of them with `onlyLines`; the trace is the same.
 */
export class Network {
  readonly #schedule: Schedule;
  readonly #prng: Prng;
  readonly #trace: Trace;
  readonly #tracer: Tracer | null;
  readonly #onlyLines: boolean;
  readonly #addresses = new Map<string, Address>();
  /** The current faults of links. */
  readonly links: Links;
  /** Only for a user's protocol. Its messages are always lines, because a `Packet` reserves the field `from`. */
  channels: Channels | null = null;
  /** The clients that run a protocol's chart. Their links have the faults of the links between nodes. */
  readonly peerClients = new Set<string>();
  /** The shortest and the longest delay of a message when all faults have ended. */
  calmDelayMs: readonly [number, number] = CALM_MS;
  #delayMs: readonly [number, number];
  /** For links with a limited bandwidth: when each link has transmitted everything that was sent. */
  readonly #idleMs = new Map<string, number>();
  /** For each sender, when all its messages so far have arrived. */
  readonly #arrivedMs = new Map<string, number>();
  /** By receiver, and then by sender and type; null if none are kept. */
  readonly #oldMessages: Map<string, Map<string, OldMessage[]>> | null;
  #untilLine = 0;
  #handed = 0;
  #transits = 0;
  readonly #clientDelayMs: number;
  /** The numbers of the copies that never arrive. */
  readonly dropped = new Set<number>();
  /** Called for each copy of a message that leaves. */
  onTransit: ((transit: Transit) => void) | null = null;
  /** Called for each copy that reaches a running receiver. */
  onArrival: ((dest: string, body: NetworkBody) => void) | null = null;
  /** While it is set, it takes each message that leaves, and decides when that arrives. */
  intercept: ((transit: Transit, delivery: Delivery) => void) | null = null;
  /** Messages sent between nodes, by type; lost ones included. */
  readonly sent = new Tally();
  lost = 0;
  duplicated = 0;
  /** Called for each message between nodes that is lost or delayed by chance, and not by a cut link. */
  onLossOrDelay: (src: string, dest: string, type: string) => void = () => {};
  /** Called for each request of a client, and each reply, that is lost by chance. */
  onClientLoss: (client: string, msgId: unknown) => void = () => {};

  constructor(schedule: Schedule, prng: Prng, trace: Trace, options: NetworkOptions = {}) {
    const { delayMs = CALM_MS, tracer = null, onlyLines = false } = options;
    this.#schedule = schedule;
    this.#prng = prng;
    this.#trace = trace;
    this.#tracer = tracer;
    this.links = new Links(tracer);
    this.#onlyLines = onlyLines;
    this.#oldMessages = options.keepsMessages ? new Map() : null;
    this.#delayMs = delayMs;
    this.#clientDelayMs = options.clientDelayMs ?? 0;
  }

  /**
   * @param isUp whether there is a receiver now
   * @param hand receives messages that are not lines; if absent, all of them are lines
   */
  attach(name: string, deliver: Deliver, isUp: () => boolean = () => true, hand: Hand | null = null): void {
    this.#addresses.set(name, { deliver, isUp, hand });
  }

  /** @param take called with the body of every reply, which it must not change */
  attachClient(name: string, take: (body: NetworkBody) => void): void {
    const deliver: Deliver = (line) => take((fromJson(line) as { body: NetworkBody }).body);
    const hand: Hand = ({ body }) => take(body);
    this.#addresses.set(name, { deliver, isUp: () => true, hand });
  }

  /** From now on, all messages have a short delay. */
  calm(): void {
    this.#delayMs = this.calmDelayMs;
  }

  /** Whether there is a receiver at this address now. */
  isUp(name: string): boolean {
    return this.#addresses.get(name)?.isUp() ?? false;
  }

  /** The virtual time at which all messages that this sender has sent so far have arrived. */
  arrivedMs(src: string): number {
    return this.#arrivedMs.get(src) ?? 0;
  }

  /** Sends a message from one node to another. */
  send(src: string, dest: string, body: NetworkBody): void {
    const type = String(body.type);
    this.sent.count(type, this.#schedule.nowMs);
    this.#keep(src, dest, type, body);
    const fault = this.links.faultOf(src, dest);
    const id = this.#traced(src, dest, body);
    const [firstMs, secondMs] = deliveriesOf(fault, this.#prng);
    if (firstMs === undefined) {
      this.lost += 1;
      this.onLossOrDelay(src, dest, type);
      this.#tracer?.lost(id, 'loss');
      this.#trace.add(`${this.#schedule.moment} ${src} -x ${dest} ${type} lost`);
      return;
    }
    const packet = this.#pack(src, dest, body);
    const asLine = this.#goesAsLine();
    const [leastMs, mostMs] = this.#delayMs;
    const queuedMs = Number.isFinite(fault.bandwidthMb) ? this.#queue(packet, fault.bandwidthMb) : 0;
    const tookMs = this.#prng.between(leastMs, mostMs) + firstMs + queuedMs;
    if (tookMs > mostMs) this.onLossOrDelay(src, dest, type);
    this.#carry(packet, body, asLine, tookMs, id, this.channels);
    if (secondMs === undefined) return;
    this.duplicated += 1;
    this.#carry(packet, body, asLine, secondMs, id, this.channels);
  }

  /** @see FaultyCluster.listOldMessages */
  listOldMessages(dest: string): OldMessage[][] {
    const lists = [...(this.#oldMessages?.get(dest)?.values() ?? [])];
    return lists.filter(([first]) => !this.links.isCut(first!.src, dest));
  }

  #keep(src: string, dest: string, type: string, body: NetworkBody): void {
    if (this.#oldMessages === null) return;
    const lists = this.#oldMessages.getOrInsertComputed(dest, () => new Map());
    const list = lists.getOrInsertComputed(`${src} ${type}`, () => []);
    if (list.length === MAX_OLD_MESSAGES) list.splice(MAX_OLD_MESSAGES / 2, 1);
    const resend = (delayMs: number) => {
      this.duplicated += 1;
      this.#carry(
        this.#pack(src, dest, body),
        body,
        true,
        delayMs,
        this.#traced(src, dest, body),
        this.channels,
      );
    };
    list.push({ src, type, resend });
  }

  #pack(src: string, dest: string, body: NetworkBody): TracedMessage {
    return this.channels === null ? new Packet(src, dest, body) : lineOf(src, dest, body);
  }

  /** Sends a message between a node and one of Maelstrom's services. It takes time, but no fault affects it. */
  sendForService(src: string, dest: string, body: NetworkBody): void {
    this.sent.count(String(body.type), this.#schedule.nowMs);
    const delayMs = this.#prng.between(...this.#delayMs);
    this.#carry(lineOf(src, dest, body), body, true, delayMs, this.#traced(src, dest, body));
  }

  /** Sends a message between a client and a node. If the node takes only lines, a request need not be JSON. */
  sendForClient(src: string, dest: string, body: NetworkBody): void {
    const id = this.#traced(src, dest, body);
    const { clientLoss } = this.links.faultOf(src, dest);
    if (clientLoss > 0 && this.#prng.chance(clientLoss)) {
      if (body.in_reply_to === undefined) this.onClientLoss(src, body.msg_id);
      else this.onClientLoss(dest, body.in_reply_to);
      return this.#tracer?.lost(id, 'loss');
    }
    const isHanded = this.channels === null && (this.#addresses.get(dest)?.hand ?? null) !== null;
    const carried = isHanded ? new Packet(src, dest, body) : lineOf(src, dest, body);
    const delayMs = this.#prng.between(0.1, 1) + this.#clientDelayMs;
    this.#carry(carried, body, !isHanded || this.#goesAsLine(), delayMs, id);
  }

  /**
   * Queues a message on a link, which transmits one at a time.
   * @returns after how many milliseconds it is transmitted
   */
  #queue({ src, dest, text }: TracedMessage, bandwidthMb: number): number {
    const { nowMs } = this.#schedule;
    const link = `${src} ${dest}`;
    const idleMs = Math.max(nowMs, this.#idleMs.get(link) ?? 0) + text.length / (bandwidthMb * 1000);
    this.#idleMs.set(link, idleMs);
    return idleMs - nowMs;
  }

  #goesAsLine(): boolean {
    if (this.#onlyLines || this.channels !== null || this.#untilLine === 0) {
      this.#untilLine = HANDED_PER_LINE;
      return true;
    }
    this.#untilLine -= 1;
    return false;
  }

  #carry(
    carried: TracedMessage,
    body: NetworkBody,
    asLine: boolean,
    delayMs: number,
    id: number,
    channels: Channels | null = null,
  ): void {
    // Encoded at the time of sending, like any line.
    const line = asLine ? carried.text : null;
    const { src, dest } = carried;
    const sentMs = this.#schedule.nowMs;
    if (sentMs + delayMs > this.arrivedMs(src)) this.#arrivedMs.set(src, sentMs + delayMs);
    this.#transits += 1;
    const number = this.#transits;
    const transit = { number, src, dest, body, sentMs, dueMs: sentMs + delayMs };
    this.onTransit?.(transit);
    const arrive = () => {
      const isDropped = this.dropped.has(number);
      if (isDropped) this.onLossOrDelay(src, dest, String(body.type));
      const isCut = isDropped || this.links.isCut(src, dest);
      this.#trace.message(this.#schedule.nowMs, carried, isCut);
      if (isCut) {
        this.lost += 1;
        this.#tracer?.lost(id, isDropped ? 'loss' : 'partition');
        return;
      }
      const address = this.#addresses.get(dest);
      if (this.#tracer !== null) {
        if (address?.isUp()) this.#tracer.received(id);
        else this.#tracer.lost(id, 'down');
      }
      if (address === undefined) return;
      if (this.onArrival !== null && address.isUp()) this.onArrival(dest, body);
      if (line !== null) return address.deliver(line);
      const packet = carried as Packet;
      this.#handed += 1;
      if (this.#handed % HANDED_PER_CHECK === 0) packet.checkUnchanged();
      if (address.hand === null) address.deliver(packet.text);
      else address.hand(packet);
    };
    const lose = () => {
      this.dropped.add(number);
      arrive();
    };
    if (this.intercept !== null) return this.intercept(transit, { arrive, lose });
    this.#schedule.after(delayMs, channels?.send(src, dest, { arrive, lose }) ?? arrive);
  }

  #traced(src: string, dest: string, body: NetworkBody): number {
    return this.#tracer?.sent(src, dest, body as NetworkBody & { readonly type: string }) ?? 0;
  }
}
