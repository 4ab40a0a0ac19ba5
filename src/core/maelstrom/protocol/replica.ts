import { Subject } from 'rxjs';
import type {
  ClientResponse,
  NodeMessage,
  RawMessage,
  RawReply,
} from '../../../../machines/maelstrom/events.ts';
import type { JsonEvent } from '../../../../machines/operations.ts';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import type { Readings } from '../../platform/virtual-globals.ts';
import type { NodeCore, NodeOptions, Replica } from '../../replica/replica.ts';
import { emit } from '../../runtime/chart-actor.ts';
import { PersistFirst } from '../../runtime/persist-first.ts';
import type { DiskFailure } from '../../runtime/ports.ts';
import { DueQueue } from '../../util/due-queue.ts';
import { Prng } from '../../util/prng.ts';
import { ClientGateway } from './client-gateway.ts';
import type { ProtocolDefinition } from './definition.ts';
import { type Cause, NodeActor, type NodeActorOptions, type NodeStep } from './node-actor.ts';
import { roleOf } from './roles.ts';

export type CoreParts = Parameters<NonNullable<NodeOptions['createCore']>>;

type ChartTimer = { readonly name: string; readonly dueMs: number };

/**
 * The name of the single host timer that drives all timers of the chart. With a separate timer for each, Node would
 * fire them out of order after a stall.
 */
const TIMER_NAME = 'protocol';

export type ProtocolDependencies = NodeActorOptions & {
  /** Whether the chart reads the node's clock and a seeded PRNG, in place of the globals of the process. */
  readonly isVirtual: boolean;
  /** Whether this node runs the client chart for Maelstrom's clients. In `sim` and `test`, each client runs its own. */
  readonly runsClientCharts?: boolean;
  /** Returns 32 random bits, which differ between nodes and between restarts. */
  drawSeed(): number;
  /**
   * If given, this function is called for each step instead of `actor.step`. It lets the caller record the step, or
   * replace the clock values and random numbers that the chart reads.
   */
  performStep?(id: string, cause: Cause, actor: NodeActor, read: Readings): NodeStep;
  /** Called after each step, before its messages are sent. */
  onStep?(id: string, cause: Cause, step: NodeStep, actor: NodeActor): void;
  /** Called if no transition takes a message of a client. */
  onIgnoredRequest?(id: string, client: string, type: string, actor: NodeActor): void;
  /** Called if the chart fails. It then gets no more events. */
  onError(error: unknown): void;
};

/**
 * A `ProtocolReplica` runs a user's chart as a node, behind the chart that handles Maelstrom's I/O. It sends a message
 * only when all earlier changes to durable fields are on disk.
 */
export class ProtocolReplica implements Replica, NodeCore {
  readonly kind = 'protocol';
  readonly replica = this;
  readonly responses = new Subject<readonly ClientResponse[]>();
  readonly replies = new Subject<RawReply>();
  readonly failures = new Subject<DiskFailure>();
  readonly isAlone = false;
  readonly #nodeId: string;
  readonly #actor: NodeActor;
  readonly #gateway: ClientGateway | null = null;
  readonly #deps: ProtocolDependencies;
  readonly #ports: CoreParts[3];
  readonly #steps: CoreParts[5]['steps'];
  readonly #outputQueue: PersistFirst<() => void>;
  readonly #startCause: Cause;
  readonly #readSource: Readings | undefined;
  readonly #isDurable: boolean;
  /** The running timers, by name and by due time. The queue also contains cancelled timers. */
  readonly #timersByName = new Map<string, ChartTimer>();
  readonly #timersByDueTime = new DueQueue<ChartTimer>();
  /** The messages to send at the end of this turn. */
  #outbox: NodeStep['sent'] = [];
  /** The number of the sync that makes the latest write durable. */
  #requiredSync = 0;
  #hasStopped = false;

  constructor(
    protocol: ProtocolDefinition,
    deps: ProtocolDependencies,
    [id, nodes, { disk, restored, isDurable }, ports, , streams]: CoreParts,
  ) {
    this.#nodeId = id;
    this.#actor = new NodeActor(protocol, deps);
    this.#deps = deps;
    this.#ports = ports;
    this.#steps = streams.steps;
    const { durable } = roleOf(protocol.roles, nodes, id);
    this.#isDurable = isDurable && durable.length > 0;
    this.#outputQueue = new PersistFirst(disk, {
      release: (run) => run(),
      onSync() {},
      onFailure: (failure) => {
        this.stop();
        emit(this.failures, failure);
      },
    });
    const readSource = createReadings(ports, deps.drawSeed);
    this.#readSource = deps.isVirtual ? readSource : undefined;
    const durableFields = [...(restored.store?.items ?? [])]
      .filter(([name]) => durable.includes(name))
      .map(([name, text]) => [name, fromJson(text)]);
    this.#startCause = {
      type: 'start',
      input: { id, nodes, stored: Object.fromEntries(durableFields) },
      // The ids of `rpc` calls must not repeat after a restart. A node without a disk cannot know its earlier ids, so
      // each start takes a random range.
      lastCallId: Math.floor(readSource('crypto') * 1e12) * 1000,
    };
    if (protocol.client === null || !deps.runsClientCharts) return;
    this.#gateway = new ClientGateway(protocol, {
      nodeId: id,
      nodes,
      timers: ports.timers,
      read: readSource,
      nowMs: () => ports.nowMs(),
      send: (dest, body) => {
        if (!this.#hasStopped) this.#outbox.push({ type: 'send', dest, body });
      },
      endTurn: () => this.endTurn(),
      onStep: (step) => this.#emitTransitions(step),
      onError: (error) => this.#fail(error),
    });
  }

  start(): void {
    this.#step(this.#startCause);
  }

  /** Does nothing: requests arrive through `deliver`, because the chart writes its own replies. */
  submit(): void {}

  deliver(messages: readonly (NodeMessage | RawMessage)[]): void {
    for (const message of messages) if (message.type === 'raw') this.#receive(message.from, message.body);
  }

  endTurn(): void {
    if (this.#isDurable) this.#runUnlessStopped(() => this.#persistDurableFields());
    const messages = this.#outbox;
    this.#outbox = [];
    const sendAll = () => {
      for (const { dest, body } of messages) {
        if ('in_reply_to' in body && this.#actor.isOutsider(dest)) emit(this.replies, { client: dest, body });
        else this.#ports.wire.send(this.#nodeId, dest, body);
      }
    };
    if (messages.length > 0) this.#outputQueue.put(sendAll, this.#requiredSync);
    this.#outputQueue.endTurn();
  }

  drain(onDrained: () => void): void {
    this.endTurn();
    this.stop();
    this.#outputQueue.put(onDrained, this.#requiredSync);
  }

  stop(): void {
    this.#hasStopped = true;
    this.#gateway?.stop();
    // Unsent messages are dropped, because they may depend on durable fields that will now never be stored.
    if (this.#isDurable) this.#outbox = [];
  }

  #receive(from: string, body: JsonEvent): void {
    if (this.#hasStopped) return;
    const message = this.#gateway === null ? { src: from, body } : this.#gateway.receive(from, body);
    if (message === null) return;
    this.#step({ type: 'message', ...message }, ({ sent, transitions }) => {
      const isIgnored = sent.length === 0 && transitions.every((transition) => transition.isIgnored);
      if (isIgnored && this.#actor.isOutsider(from) && !('in_reply_to' in body))
        this.#deps.onIgnoredRequest?.(this.#nodeId, from, body.type, this.#actor);
    });
  }

  #step(cause: Cause, onStep?: (step: NodeStep) => void): void {
    this.#runUnlessStopped(() => {
      const read = this.#readSource;
      const step =
        (read && this.#deps.performStep?.(this.#nodeId, cause, this.#actor, read)) ??
        this.#actor.step(cause, read);
      this.#emitTransitions(step);
      onStep?.(step);
      this.#deps.onStep?.(this.#nodeId, cause, step, this.#actor);
      if (step.timers.size > 0) this.#updateTimers(step.timers);
      for (const message of step.sent) {
        if (this.#gateway === null) this.#outbox.push(message);
        else this.#gateway.send(message.dest, message.body);
      }
    });
  }

  #emitTransitions({ transitions }: NodeStep): void {
    if (this.#steps.observed) for (const transition of transitions) emit(this.#steps, transition);
  }

  #runUnlessStopped(work: () => void): void {
    if (this.#hasStopped) return;
    try {
      work();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    this.stop();
    this.#deps.onError(error);
  }

  #persistDurableFields(): void {
    const changes = this.#actor.takeDurableChanges();
    if (changes.length > 0)
      this.#requiredSync = this.#outputQueue.write({ type: 'store', changes, counters: {} });
  }

  #updateTimers(changes: NodeStep['timers']): void {
    const nowMs = this.#ports.nowMs();
    const queue = this.#timersByDueTime;
    for (const [name, delayMs] of changes) {
      this.#timersByName.delete(name);
      if (delayMs === null) continue;
      const timer = { name, dueMs: nowMs + delayMs };
      this.#timersByName.set(name, timer);
      queue.add(timer.dueMs, timer);
    }
    // Rebuild the queue if most of it is cancelled. Otherwise cancelled timeouts pile up behind a short heartbeat
    // timer.
    if (queue.size > 2 * this.#timersByName.size) {
      queue.clear();
      for (const timer of this.#timersByName.values()) queue.add(timer.dueMs, timer);
    }
    while (queue.first !== undefined && this.#timersByName.get(queue.first.name) !== queue.first)
      queue.takeFirst();
    const dueMs = queue.firstDueMs;
    if (dueMs === undefined) this.#ports.timers.clear(TIMER_NAME);
    else this.#ports.timers.set(TIMER_NAME, Math.max(0, dueMs - nowMs), () => this.#fireTimers(dueMs));
  }

  /** Fires all due timers. The loop ends because each step removes the timer that it handles. */
  #fireTimers(dueMs: number): void {
    const queue = this.#timersByDueTime;
    const untilMs = Math.max(dueMs, this.#ports.nowMs());
    while (!this.#hasStopped && queue.first !== undefined && Number(queue.firstDueMs) <= untilMs)
      this.#step({ type: 'timer', name: queue.first.name });
    this.endTurn();
  }
}

/**
 * Returns the function from which one chart reads its clocks and its random numbers.
 * @param drawSeed returns 32 random bits
 */
export function createReadings(
  ports: Pick<CoreParts[3], 'nowMs' | 'wallMs'>,
  drawSeed: () => number,
): Readings {
  // One generator has only 32 bits of state, so the random ids of a long campaign would collide.
  const [firstPrng, secondPrng] = [new Prng(drawSeed()), new Prng(drawSeed())];
  const startedMs = ports.nowMs();
  return (source) => {
    if (source === 'Date.now()') return ports.wallMs();
    if (source === 'performance.now()') return ports.nowMs() - startedMs;
    return (firstPrng.fraction() + secondPrng.fraction() + firstPrng.fraction() / 2 ** 32) % 1;
  };
}
