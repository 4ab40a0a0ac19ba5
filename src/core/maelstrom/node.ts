import type { Observable } from 'rxjs';
import type { MaelstromEffect, MaelstromEvent } from '../../../machines/maelstrom/events.ts';
import { maelstromIoMachine } from '../../../machines/maelstrom/maelstrom-io.machine.ts';
import { invariant } from '../../../machines/util/assert.ts';
import type { ConflictStoreReplica } from '../replica/gossip/conflict-store-replica.ts';
import type { RaftReplica } from '../replica/raft/raft-replica.ts';
import type { CheckableStateMachine } from '../replica/raft/state-machine.ts';
import {
  type AppliedEvent,
  type LeaderChange,
  type NodeCore,
  type NodeOptions,
  NodeStreams,
  type OpenedDisk,
  type Replica,
} from '../replica/replica.ts';
import { connectIo, connectResponses } from '../replica/wiring.ts';
import { type ActorStep, ChartActor, createInbox, emit, listen } from '../runtime/chart-actor.ts';
import type { DiskFailure, Ports } from '../runtime/ports.ts';
import { createStepper } from '../runtime/step.ts';
import { type InitReceived, isFirstStart } from '../wire/node-start.ts';
import type { Notice } from '../wire/notice.ts';
import { chooseBootstrap, describeForgetfulRestart, explainRecovery, type NodeStart } from './start-rules.ts';

const ioStepper = createStepper(maelstromIoMachine);

/**
 * The options of a `Node`. The caller must supply `createCore`, so that `Node` itself imports no store, and a node that
 * runs a user's protocol does not load Raft.
 */
type NodeOptionsWithCore = NodeOptions & { readonly createCore: NonNullable<NodeOptions['createCore']> };

/**
 * A Maelstrom node. At first it runs only the `io` actor, which speaks the Maelstrom protocol. When the `init` message
 * gives the node its name, it opens its storage and creates its replica.
 *
 * The node works in turns: it handles all messages that have arrived together, and `endTurn` then sends the results.
 */
export class Node {
  readonly #streams = new NodeStreams();
  // Traces, logs and the simulator observe the node through the following streams. They complete when the node exits,
  // after its last message.
  /** Emits a record of every step of every chart actor in this node. */
  readonly steps: Observable<ActorStep> = this.#streams.steps.asObservable();
  /** Emits whenever this node learns of a new leader. */
  readonly leaderChanges: Observable<LeaderChange> = this.#streams.leaderChanges.asObservable();
  /** Emits the Raft log entries that this node has applied, in order. */
  readonly applied: Observable<AppliedEvent> = this.#streams.applied.asObservable();
  /** Emits warnings and other messages for the operator, which the host process logs. */
  readonly notices: Observable<Notice> = this.#streams.notices.asObservable();
  /** Emits once, if the disk fails. The node then refuses all requests. */
  readonly failures: Observable<DiskFailure> = this.#streams.failures.asObservable();
  readonly #ports: Omit<Ports, 'disk'>;
  readonly #options: NodeOptionsWithCore;
  readonly #ioActor: ChartActor<typeof maelstromIoMachine>;
  #core: NodeCore | null = null;
  #storage: OpenedDisk | null = null;
  /** What the latest `init` has shown; null before the first one. */
  #start: NodeStart | null = null;
  /** The events that have arrived while the node opens its storage; null at all other times. */
  #deferredEvents: MaelstromEvent[] | null = null;

  constructor(ports: Omit<Ports, 'disk'>, options: NodeOptionsWithCore) {
    this.#ports = ports;
    this.#options = options;
    this.#ioActor = new ChartActor('io', ioStepper, this.#streams.steps);
    connectIo(this.#ioActor, {
      replica: createInbox((effect) =>
        effect.type === 'submit' ? this.#core?.submit(effect.requests) : this.#core?.deliver(effect.messages),
      ),
      stdout: createInbox(({ src, dest, body }) => ports.wire.send(src, dest, body)),
      lifecycle: createInbox((effect) => this.#changeLifecycle(effect)),
    });
    this.#ioActor.start({ workload: options.workload });
  }

  /** The component that handles requests and peer messages: a store's `Member`, or a protocol. Null before `init`. */
  get core(): NodeCore | null {
    return this.#core;
  }

  /** The replica that holds this node's data. Null before `init`. */
  get replica(): Replica | null {
    return this.#core?.replica ?? null;
  }

  /** The Raft replica, for checks and tools. Null before `init`, and for workloads without a log. */
  get raftReplica(): RaftReplica<CheckableStateMachine> | null {
    return this.replica?.kind === 'raft' ? (this.replica as RaftReplica<CheckableStateMachine>) : null;
  }

  /** The conflict store's replica, for checks and tools. Null before `init`, and for workloads other than lww-kv. */
  get storeReplica(): ConflictStoreReplica | null {
    return this.replica?.kind === 'conflict store' ? (this.replica as ConflictStoreReplica) : null;
  }

  /**
   * Whether the host should end the turn after every message, instead of batching messages. This is true before `init`,
   * and in a single-node cluster without a data directory. With one node, batching would only save disk syncs.
   */
  get isAlone(): boolean {
    if (this.replica === null) return true;
    return this.replica.isAlone && this.#storage?.isDurable !== true;
  }

  receive(event: MaelstromEvent): void {
    if (this.#deferredEvents !== null) this.#deferredEvents.push(event);
    else if (event.type === 'init.received' && this.replica === null) this.#openStorage(event);
    else emit(this.#ioActor.inbox, event);
  }

  /** Opens the storage of the node. Until it is open, the node sends nothing and defers all events. */
  #openStorage(event: InitReceived): void {
    const { client, msgId, nodeId, nodeIds } = event;
    const deferredEvents: MaelstromEvent[] = [];
    this.#deferredEvents = deferredEvents;
    // A node that joins starts late, so a high id shows nothing.
    const isFirst = this.#options.joins ? isFirstStart(event) || undefined : isFirstStart(event);
    this.#start = { init: event, isFirst };
    const opened: Parameters<NodeOptions['open']>[2] = (result) => {
      this.#deferredEvents = null;
      if ('disk' in result) {
        this.#storage = result;
        emit(this.#ioActor.inbox, event);
      } else if ('refusal' in result) {
        // The data directory was refused, for example because it belongs to another node. Reply with an error, and wait
        // for another `init`.
        emit(this.#ioActor.inbox, {
          type: 'init.malformed',
          dest: nodeId,
          client,
          msgId,
          text: result.refusal,
        });
      } else this.#fail(result);
      for (const deferredEvent of deferredEvents) this.receive(deferredEvent);
      this.endTurn();
    };
    this.#options.open(nodeId, nodeIds, opened, isFirst);
  }

  /** Ends the turn: sends everything that the events since the last turn have caused. */
  endTurn(): void {
    this.#core?.endTurn();
  }

  #changeLifecycle(effect: Extract<MaelstromEffect, { type: 'start' | 'drain' | 'exit' }>): void {
    switch (effect.type) {
      case 'start':
        return this.#startCore(effect.nodeId, effect.nodeIds);
      case 'drain':
        return this.#drain();
      case 'exit':
        this.#core?.stop?.();
        return this.#streams.complete();
    }
  }

  #startCore(nodeId: string, nodeIds: readonly string[]): void {
    const [start, storage] = [this.#start, this.#storage];
    invariant(start !== null && storage !== null, 'a node opens its storage before it starts');
    if (start.isFirst === false && !storage.isDurable)
      emit(this.#streams.notices, { kind: 'state lost', text: describeForgetfulRestart(start.init) });
    const settings = { bootstrap: chooseBootstrap(start, storage), ...this.#options.settings };
    const core = this.#options.createCore(
      nodeId,
      nodeIds,
      storage,
      this.#ports,
      { ...this.#options, settings, recoveryCauses: explainRecovery(start, storage, this.#options.joins) },
      this.#streams,
    );
    this.#core = core;
    connectResponses(core, this.#ioActor);
    listen(core.replica.failures, (failure) => this.#fail(failure));
    core.start();
  }

  #fail(failure: DiskFailure): void {
    // Notify observers first, because the next line makes the node exit if it has not yet replied to `init`.
    emit(this.#streams.failures, failure);
    emit(this.#ioActor.inbox, { type: 'node.failed', text: failure.text });
  }

  #drain(): void {
    const onDrained = () => emit(this.#ioActor.inbox, { type: 'drain.completed' });
    if (this.replica === null) onDrained();
    else this.replica.drain(onDrained);
  }
}
