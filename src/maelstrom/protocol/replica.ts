import { Subject } from 'rxjs';
import type { ClientAnswer, NodeMessage, RawMessage } from '../../../machines/maelstrom/events.ts';
import type { JsonEvent } from '../../../machines/operations.ts';
import type { NodeCore, NodeOptions, Replica } from '../../replica/replica.ts';
import { emit } from '../../runtime/chart-actor.ts';
import { PersistFirst } from '../../runtime/persist-first.ts';
import type { DiskFailure, StoreChange } from '../../runtime/ports.ts';
import {
  type Cause,
  type EarlierSteps,
  isClient,
  type NodeDefinition,
  type NodeState,
  type SendEvent,
  stepNode,
} from './step.ts';

type CoreParts = Parameters<NonNullable<NodeOptions['createCore']>>;

export type ProtocolHooks = {
  /** Called after each step, before its messages leave. */
  onStep?(cause: Cause, state: NodeState): void;
  /** Called if the chart fails. It then gets no more events. */
  onError(error: unknown): void;
};

/** Runs a user's chart behind the I/O chart. A message leaves only when all durable fields so far are on disk. */
export class ProtocolReplica implements Replica, NodeCore {
  readonly replica = this;
  readonly answers = new Subject<readonly ClientAnswer[]>();
  readonly failures = new Subject<DiskFailure>();
  readonly isAlone = false;
  readonly #definition: NodeDefinition;
  readonly #hooks: ProtocolHooks;
  readonly #timers: CoreParts[3]['timers'];
  readonly #steps: CoreParts[5]['steps'];
  readonly #queue: PersistFirst<() => void>;
  readonly #send: (message: SendEvent<JsonEvent>) => void;
  readonly #start: Cause;
  readonly #isDurable: boolean;
  readonly #clients = new Set<string>();
  readonly #earlier: EarlierSteps = new Map();
  #state: NodeState | null = null;
  #latestSync = 0;
  #hasStopped = false;

  constructor(
    definition: NodeDefinition,
    hooks: ProtocolHooks,
    [id, nodes, { disk, restored, isDurable }, ports, , streams]: CoreParts,
  ) {
    this.#definition = definition;
    this.#hooks = hooks;
    this.#timers = ports.timers;
    this.#steps = streams.steps;
    this.#isDurable = isDurable;
    this.#send = ({ dest, body }) => this.#queue.put(() => ports.wire.send(id, dest, body), this.#latestSync);
    this.#queue = new PersistFirst(disk, {
      release: (run) => run(),
      onSync() {},
      onFailure: (failure) => {
        this.stop();
        emit(this.failures, failure);
      },
    });
    const fields = [...(restored.store?.items ?? [])]
      .filter(([name]) => definition.durable.includes(name))
      .map(([name, text]) => [name, JSON.parse(text)]);
    this.#start = { type: 'start', input: { id, nodes, stored: Object.fromEntries(fields) } };
  }

  start(): void {
    this.#step(this.#start);
  }

  /** Requests arrive through `deliver`, too, because the chart writes its own replies. */
  submit(): void {}

  deliver(messages: readonly (NodeMessage | RawMessage)[]): void {
    for (const message of messages) {
      if (message.type !== 'raw') continue;
      const { from: src, body } = message;
      if (!isClient(src)) this.#clients.add(src);
      // A chart that talks to all nodes need not know about Maelstrom's suggested topology.
      if (body.type === 'topology' && !this.#definition.node.events.includes('topology'))
        this.#send({
          type: 'send',
          dest: src,
          body: { type: 'topology_ok', in_reply_to: body.msg_id ?? null },
        });
      else this.#step({ type: 'message', src, body });
    }
  }

  endTurn(): void {
    this.#queue.endTurn();
  }

  drain(completed: () => void): void {
    this.stop();
    this.#queue.put(completed, this.#latestSync);
    this.endTurn();
  }

  stop(): void {
    this.#hasStopped = true;
  }

  #step(cause: Cause): void {
    if (this.#hasStopped) return;
    const { node: machine } = this.#definition;
    const before = this.#state;
    try {
      const { state, event, sent } = stepNode(this.#definition, before, cause, {
        clients: this.#clients,
        earlier: this.#earlier,
      });
      this.#state = state;
      emit(this.#steps, {
        actor: 'node',
        // The suffix separates it from our own charts, such as "raft" and "broadcast".
        chart: `${machine.id} node`,
        machine,
        event,
        before: before?.snapshot ?? null,
        snapshot: state.snapshot,
        effects: sent,
      });
      this.#hooks.onStep?.(cause, state);
      if (this.#isDurable) this.#persist(before, state);
      this.#updateTimers(before, state);
      for (const message of sent) this.#send(message);
    } catch (error) {
      this.stop();
      this.#hooks.onError(error);
    }
  }

  #persist(before: NodeState | null, { stored }: NodeState): void {
    const changes = this.#definition.durable
      .filter((name) => stored[name] !== before?.stored[name])
      .map((name): StoreChange => [name, JSON.stringify(stored[name]) ?? null]);
    if (changes.length > 0) this.#latestSync = this.#queue.write({ type: 'store', changes, counters: {} });
  }

  #updateTimers(before: NodeState | null, { timers }: NodeState): void {
    for (const id of before?.timers.keys() ?? []) if (!timers.has(id)) this.#timers.clear(`chart ${id}`);
    for (const [id, timer] of timers) {
      if (timer === before?.timers.get(id)) continue;
      // As in Node, a timer takes at least 1 ms. Otherwise a loop of timers would stop virtual time.
      this.#timers.set(`chart ${id}`, Math.max(1, timer.delayMs), () => {
        this.#step({ type: 'timer', id });
        this.endTurn();
      });
    }
  }
}
