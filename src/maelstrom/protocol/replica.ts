import { Subject } from 'rxjs';
import type { ClientResponse, NodeMessage, RawMessage } from '../../../machines/maelstrom/events.ts';
import type { Readings } from '../../host/virtual-globals.ts';
import type { NodeCore, NodeOptions, Replica } from '../../replica/replica.ts';
import { emit } from '../../runtime/chart-actor.ts';
import { PersistFirst } from '../../runtime/persist-first.ts';
import type { DiskFailure } from '../../runtime/ports.ts';
import { DueQueue } from '../../util/due-queue.ts';
import { Prng } from '../../util/prng.ts';
import type { ProtocolDefinition } from './definition.ts';
import { type Cause, NodeActor, type NodeActorOptions, type Step } from './node-actor.ts';

export type CoreParts = Parameters<NonNullable<NodeOptions['createCore']>>;

type Alarm = { readonly name: string; readonly dueMs: number };

/** The host's timer for the earliest of the chart's. After a stall, Node would not fire several in their order. */
const NEXT_TIMER = 'protocol';

export type ProtocolHost = NodeActorOptions & {
  /** Whether the chart reads the node's clock and a seeded PRNG, in place of the globals of the process. */
  readonly isVirtual: boolean;
  /** Returns 32 random bits, which differ between nodes and between restarts. */
  drawSeed(): number;
  /** Called after each step, before its messages leave. */
  onStep?(id: string, cause: Cause, step: Step, actor: NodeActor): void;
  /** Called if the chart fails. It then gets no more events. */
  onError(error: unknown): void;
};

/** Runs a user's chart behind the I/O chart. A message leaves only when all durable fields so far are on disk. */
export class ProtocolReplica implements Replica, NodeCore {
  readonly kind = 'protocol';
  readonly replica = this;
  readonly responses = new Subject<readonly ClientResponse[]>();
  readonly failures = new Subject<DiskFailure>();
  readonly isAlone = false;
  readonly #id: string;
  readonly #actor: NodeActor;
  readonly #host: ProtocolHost;
  readonly #ports: CoreParts[3];
  readonly #steps: CoreParts[5]['steps'];
  readonly #queue: PersistFirst<() => void>;
  readonly #start: Cause;
  readonly #read: Readings | undefined;
  readonly #isDurable: boolean;
  /** The running timers by their names, and by their due times. The queue also has cancelled ones. */
  readonly #alarms = new Map<string, Alarm>();
  readonly #dueAlarms = new DueQueue<Alarm>();
  /** The messages of this turn. */
  #outbox: Step['sent'] = [];
  #latestSync = 0;
  #hasStopped = false;

  constructor(
    protocol: ProtocolDefinition,
    host: ProtocolHost,
    [id, nodes, { disk, restored, isDurable }, ports, , streams]: CoreParts,
  ) {
    this.#id = id;
    this.#actor = new NodeActor(protocol, host);
    this.#host = host;
    this.#ports = ports;
    this.#steps = streams.steps;
    this.#isDurable = isDurable && protocol.durable.length > 0;
    this.#queue = new PersistFirst(disk, {
      release: (run) => run(),
      onSync() {},
      onFailure: (failure) => {
        this.stop();
        emit(this.failures, failure);
      },
    });
    const read = createReadings(ports, host);
    this.#read = host.isVirtual ? read : undefined;
    const fields = [...(restored.store?.items ?? [])]
      .filter(([name]) => protocol.durable.includes(name))
      .map(([name, text]) => [name, JSON.parse(text)]);
    this.#start = {
      type: 'start',
      input: { id, nodes, stored: Object.fromEntries(fields) },
      // A node without a disk cannot know its earlier ids, so each start takes a random range.
      lastCallId: Math.floor(read('crypto') * 1e12) * 1000,
    };
  }

  start(): void {
    this.#step(this.#start);
  }

  /** Requests arrive through `deliver`, too, because the chart writes its own replies. */
  submit(): void {}

  deliver(messages: readonly (NodeMessage | RawMessage)[]): void {
    for (const message of messages)
      if (message.type === 'raw') this.#step({ type: 'message', src: message.from, body: message.body });
  }

  endTurn(): void {
    if (this.#isDurable) this.#attempt(() => this.#persist());
    const messages = this.#outbox;
    this.#outbox = [];
    const sendAll = () => {
      for (const { dest, body } of messages) this.#ports.wire.send(this.#id, dest, body);
    };
    if (messages.length > 0) this.#queue.put(sendAll, this.#latestSync);
    this.#queue.endTurn();
  }

  drain(completed: () => void): void {
    this.endTurn();
    this.stop();
    this.#queue.put(completed, this.#latestSync);
  }

  stop(): void {
    this.#hasStopped = true;
    // These messages may depend on fields that are now never stored.
    if (this.#isDurable) this.#outbox = [];
  }

  #step(cause: Cause): void {
    this.#attempt(() => {
      const step = this.#actor.step(cause, this.#read);
      if (this.#steps.observed) for (const transition of step.transitions) emit(this.#steps, transition);
      this.#host.onStep?.(this.#id, cause, step, this.#actor);
      if (step.timers.size > 0) this.#updateTimers(step.timers);
      for (const message of step.sent) this.#outbox.push(message);
    });
  }

  #attempt(work: () => void): void {
    if (this.#hasStopped) return;
    try {
      work();
    } catch (error) {
      this.stop();
      this.#host.onError(error);
    }
  }

  #persist(): void {
    const changes = this.#actor.takeDurableChanges();
    if (changes.length > 0) this.#latestSync = this.#queue.write({ type: 'store', changes, counters: {} });
  }

  #updateTimers(changes: Step['timers']): void {
    const nowMs = this.#ports.nowMs();
    const queue = this.#dueAlarms;
    for (const [name, delayMs] of changes) {
      this.#alarms.delete(name);
      if (delayMs === null) continue;
      const alarm = { name, dueMs: nowMs + delayMs };
      this.#alarms.set(name, alarm);
      queue.add(alarm.dueMs, alarm);
    }
    // Behind a heartbeat, the cancelled timeout of each request would stay for its whole delay.
    if (queue.size > 2 * this.#alarms.size) {
      queue.clear();
      for (const alarm of this.#alarms.values()) queue.add(alarm.dueMs, alarm);
    }
    while (queue.first !== undefined && this.#alarms.get(queue.first.name) !== queue.first) queue.takeFirst();
    const dueMs = queue.firstDueMs;
    if (dueMs === undefined) this.#ports.timers.clear(NEXT_TIMER);
    else this.#ports.timers.set(NEXT_TIMER, Math.max(0, dueMs - nowMs), () => this.#fireTimers(dueMs));
  }

  /** Each step removes the timer that it takes. */
  #fireTimers(dueMs: number): void {
    const queue = this.#dueAlarms;
    const untilMs = Math.max(dueMs, this.#ports.nowMs());
    while (!this.#hasStopped && queue.first !== undefined && Number(queue.firstDueMs) <= untilMs)
      this.#step({ type: 'timer', name: queue.first.name });
    this.endTurn();
  }
}

function createReadings(ports: CoreParts[3], host: ProtocolHost): Readings {
  // One generator has only 32 bits of state, so the random ids of a long campaign would collide.
  const [first, second] = [new Prng(host.drawSeed()), new Prng(host.drawSeed())];
  const startedMs = ports.nowMs();
  return (source) => {
    if (source === 'Date.now()') return ports.wallMs();
    if (source === 'performance.now()') return ports.nowMs() - startedMs;
    return (first.fraction() + second.fraction() + first.fraction() / 2 ** 32) % 1;
  };
}
