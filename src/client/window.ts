import { TransientMap } from '../core/util/transient-map.ts';
import { Gate, type Link } from './gate.ts';
import { DEFAULT_DEADLINE_MS } from './options.ts';
import { after, nowMs } from './platform.ts';

/** The open calls of one lane: by default, and while their responses are too large for a batch. */
const MAX_OPEN = { default: 128, large: 8 } as const;
/** The characters in the open calls of one lane. One call counts for at most `call`, so that it cannot fill the lane. */
const MAX_LENGTH = { lane: 4_000_000, call: 1_000_000 } as const;
/** The calls of one lane, open or waiting. */
export const MAX_CALLS = 100_000;
/** A stall is measured in ticks of a timer, so that the time in which this program is blocked does not count. */
const TICK_MS = 250;

/** Where a call waits. */
export type Placement = {
  /** Calls of different lanes never wait for each other. */
  readonly lane: 'reads' | 'lists' | 'streams' | 'writes' | 'slow writes' | 'leases' | `actors/${string}`;
  /** The key or the actor. It gets at most half of its lane, so that it cannot hold up the others. */
  readonly target: string;
  /** Calls with the same value run one at a time. */
  readonly series?: unknown;
};

/** Takes null when a call gets its place, and otherwise the reason why it gets none. It must not use the window. */
type Admit = (refusal: string | null) => void;

/**
 * Keeps a fixed number of calls open for a client or an embedded node, and queues the others. docs/client.md states the
 * rules, and a change to them must pass the load simulator. These are their reasons:
 *
 * - With fewer open calls, a burst of small ones needs more requests and commits.
 * - An earlier call's completion restarts a default deadline, or a call that has waited in the node's queue would have
 *   no time left for a failover. Later calls restart it only once, or a call that always fails would never end.
 * - A call that waits to retry frees its place, or a few failing calls would fill a lane. One that was refused for
 *   overload keeps it, or the whole queue would run into the same refusal, unless the node has marked it as `blocked`.
 * - An abandoned call keeps its place until its response arrives. Otherwise calls with the same timeout would pass one
 *   place along, and each would end as unknown.
 * - The node reports large responses, because a fixed limit that suits them would slow down small ones.
 *
 * A library such as p-queue has no limit on bytes, and its task cannot give up its place and return.
 */
export class CallWindow {
  maxOpenCalls: number | undefined;
  readonly #lanes = new TransientMap<string, Lane>();

  constructor(maxOpenCalls?: number) {
    this.maxOpenCalls = maxOpenCalls;
  }

  /** Registers a call. The caller must `end` the ticket, whatever the outcome. */
  enter(placement: Placement): Ticket {
    const name = placement.lane;
    let lane = this.#lanes.get(name);
    if (lane === undefined) {
      lane = new Lane(this.maxOpenCalls ?? MAX_OPEN.default, () => this.#lanes.delete(name));
      this.#lanes.set(name, lane);
    }
    return new Ticket(lane, placement);
  }
}

/** Calls that share a queue in the cluster. A lane, and each of its gates, exists only while a call uses it. */
class Lane {
  readonly gate: Gate<Ticket>;
  readonly targets = new TransientMap<unknown, Gate<Ticket>>();
  readonly series = new TransientMap<unknown, Gate<Ticket>>();
  readonly maxOpen: number;
  readonly onIdle: () => void;
  lastSerial = 0;
  completedAtMs = Number.NEGATIVE_INFINITY;
  /** Why an attempt has failed since the latest completion, if one has. */
  failure: string | null = null;
  /** The waiting calls without a running deadline, each with the tick at which its wait began. */
  readonly #watched = new Map<Ticket, number>();
  /** The latest completions, in periods of `TICK_MS`: when each period began, and its lowest serial number. */
  readonly #periods: { readonly fromMs: number; serial: number }[] = [];
  #tick = 0;
  #completedTick = 0;
  #stopTicks = () => {};

  constructor(maxOpen: number, onIdle: () => void) {
    this.gate = new Gate(maxOpen, MAX_LENGTH.lane);
    this.maxOpen = maxOpen;
    this.onIdle = onIdle;
  }

  noteCompletion(serial: number): void {
    const fromMs = nowMs();
    this.completedAtMs = fromMs;
    this.#completedTick = this.#tick;
    this.failure = null;
    const latest = this.#periods.at(-1);
    if (latest !== undefined && fromMs < latest.fromMs + TICK_MS)
      latest.serial = Math.min(latest.serial, serial);
    else if (this.#periods.push({ fromMs, serial }) > DEFAULT_DEADLINE_MS / TICK_MS) this.#periods.shift();
  }

  findCompletionBefore(serial: number): number {
    return this.#periods.findLast((period) => period.serial < serial)?.fromMs ?? Number.NEGATIVE_INFINITY;
  }

  watch(ticket: Ticket): void {
    if (this.#watched.size === 0) this.#stopTicks = after(TICK_MS, () => this.#refuseStalled());
    this.#watched.set(ticket, this.#tick);
  }

  unwatch(ticket: Ticket): void {
    if (this.#watched.delete(ticket) && this.#watched.size === 0) this.#stopTicks();
  }

  #refuseStalled(): void {
    this.#stopTicks = after(TICK_MS, () => this.#refuseStalled());
    this.#tick += 1;
    for (const [ticket, sinceTick] of this.#watched) {
      if ((this.#tick - Math.max(sinceTick, this.#completedTick)) * TICK_MS < DEFAULT_DEADLINE_MS) return;
      ticket.refuse(`no earlier call has completed for ${DEFAULT_DEADLINE_MS} ms`);
    }
  }
}

/** One call in the window. It passes the gates of its series, its target and its lane, and then has a place. */
export class Ticket {
  /** Identifies its key or actor, for as long as that has calls in the window. */
  readonly target: Gate<Ticket>;
  readonly #lane: Lane;
  readonly #placement: Placement;
  readonly #gates: Gate<Ticket>[];
  readonly #serial: number;
  /** The number of gates that it has passed. */
  #stage = 0;
  #length = 0;
  #isNew = true;
  #link: Link<Ticket> | null = null;
  #admit: Admit = () => {};

  constructor(lane: Lane, placement: Placement) {
    const { target, series } = placement;
    this.#lane = lane;
    this.#placement = placement;
    this.#serial = ++lane.lastSerial;
    this.target = useGate(lane.targets, target, Math.ceil(lane.maxOpen / 2), MAX_LENGTH.lane / 2);
    this.#gates = [this.target, lane.gate];
    if (series !== undefined) this.#gates.unshift(useGate(lane.series, series, 1));
    lane.gate.users += 1;
  }

  get hasPlace(): boolean {
    return this.#stage === this.#gates.length;
  }

  get isWaiting(): boolean {
    return this.#link !== null;
  }

  /** Whether a call of its lane has completed in the last five seconds. */
  get isLaneMoving(): boolean {
    return nowMs() - this.#lane.completedAtMs < DEFAULT_DEADLINE_MS;
  }

  /** About when a call of its lane that had started earlier has last completed. */
  get advancedAtMs(): number {
    return this.#lane.findCompletionBefore(this.#serial);
  }

  /**
   * Asks for a place. A call that has had one before goes ahead of all later ones.
   * @param length the characters that the call is expected to transfer
   * @param hasDeadline whether the caller limits the wait. If not, the call is refused when its lane stalls
   */
  acquire(admit: Admit, length: number, hasDeadline: boolean): void {
    this.#admit = admit;
    if (this.#isNew && this.#lane.gate.users > MAX_CALLS)
      return this.refuse(`${MAX_CALLS} calls are already waiting; start fewer at a time`);
    this.#length = Math.min(length, MAX_LENGTH.call);
    this.#advance();
    if (this.isWaiting && !hasDeadline) this.#lane.watch(this);
  }

  /** Ends the wait for a place. */
  refuse(reason: string): void {
    const { failure } = this.#lane;
    this.#dequeue();
    this.#lane.unwatch(this);
    this.#admit(`the call was not sent, because ${reason}${failure ? ` (latest failure: ${failure})` : ''}`);
  }

  /**
   * Frees the call's place after an attempt. The call keeps its turn in its series.
   * @param failure why the attempt has failed, or null if the cluster has given a final response
   */
  release(failure: string | null): void {
    if (failure === null) this.#lane.noteCompletion(this.#serial);
    else this.#lane.failure = failure;
    this.#retreat(this.#gates.indexOf(this.target));
  }

  /** Lowers the limit of its lane until no call waits there, because the node has reported large responses. */
  narrowLane(): void {
    this.#lane.gate.maxCalls = Math.min(this.#lane.maxOpen, MAX_OPEN.large);
  }

  /** Lets the next call of the series start. This call must not be waiting. */
  leaveSeries(): void {
    if (this.#gates[0] === this.target) return;
    const series = this.#gates.shift()!;
    leaveGate(this.#lane.series, this.#placement.series);
    if (this.#stage === 0) return;
    this.#stage -= 1;
    series.passed -= 1;
    this.#drain(series);
  }

  end(): void {
    this.#dequeue();
    this.#lane.unwatch(this);
    this.#retreat(this.#gates.indexOf(this.target));
    this.leaveSeries();
    leaveGate(this.#lane.targets, this.#placement.target);
    if (--this.#lane.gate.users === 0) this.#lane.onIdle();
  }

  /** @param turn the gate at whose front the call has waited */
  #advance(turn?: Gate<Ticket>): void {
    for (const gate of this.#gates.slice(this.#stage)) {
      if (gate !== turn && (gate.first !== undefined || !gate.hasRoom)) {
        this.#link = gate.enqueue(this, this.#isNew ? undefined : (other) => this.#serial < other.#serial);
        return;
      }
      gate.passed += 1;
      gate.length += this.#length;
      this.#stage += 1;
    }
    this.#isNew = false;
    this.#lane.unwatch(this);
    this.#admit(null);
  }

  #retreat(stage: number): void {
    while (this.#stage > stage) {
      const gate = this.#gates[--this.#stage]!;
      gate.passed -= 1;
      gate.length -= this.#length;
      this.#drain(gate);
    }
  }

  #drain(gate: Gate<Ticket>): void {
    for (let next = gate.first; next !== undefined && gate.hasRoom; next = gate.first) {
      next.#dequeue();
      next.#advance(gate);
    }
    if (gate === this.#lane.gate && gate.hasRoom) gate.maxCalls = this.#lane.maxOpen;
  }

  #dequeue(): void {
    if (this.#link !== null) this.#gates[this.#stage]!.remove(this.#link);
    this.#link = null;
  }
}

function useGate(gates: Lane['targets'], name: unknown, maxCalls: number, maxLength?: number): Gate<Ticket> {
  const gate = gates.get(name) ?? new Gate(maxCalls, maxLength);
  if (gate.users++ === 0) gates.set(name, gate);
  return gate;
}

function leaveGate(gates: Lane['targets'], name: unknown): void {
  if (--gates.get(name)!.users === 0) gates.delete(name);
}
