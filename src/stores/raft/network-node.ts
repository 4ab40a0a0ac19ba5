import { type Observable, Subject } from 'rxjs';
import type { ClientOperation } from '../../../machines/operations.ts';
import { isMember } from '../../../machines/raft/membership.ts';
import type { RaftSettings } from '../../../machines/raft/settings.ts';
import { ActorMonitor, type Measurement } from '../../actors/actor-monitor.ts';
import type { Answer } from '../../actors/actor-service.ts';
import type { ActorTypes } from '../../actors/actor-types.ts';
import type { Sandbox } from '../../actors/ports.ts';
import { afterThisTurn, monotonicMs, NamedTimers, pause, wallMs } from '../../host/clock.ts';
import { freshSeed, randomId } from '../../host/entropy.ts';
import type { Line } from '../../host/lines.ts';
import { timed } from '../../host/timed-disk.ts';
import type { DirectorySpace } from '../../maelstrom/open-disk.ts';
import { LIN_KV } from '../../protocol/codec.ts';
import { type OpenedDisk, Streams } from '../../replica/replica.ts';
import { emit, listen } from '../../runtime/chart-actor.ts';
import { FAILURE_DETECTOR_TIMERS } from '../../runtime/ports.ts';
import type { Tracer } from '../../trace/tracer.ts';
import type { PeerState, PeerTransport } from '../../transport/peer-transport.ts';
import { PeerWire } from '../peer-wire.ts';
import { type ClusterHealth, HealthMonitor, REPORT_MS } from './health.ts';
import { CLIENT, ClusterNode } from './node.ts';
import { checkReadiness } from './readiness.ts';
import type { Invitation, ServedNode } from './served-node.ts';

export type NetworkNodeOptions = {
  readonly id: string;
  /** The ids of the cluster's initial voters. */
  readonly voters: readonly string[];
  /** If true, the node starts outside any cluster and waits for a leader to add it. */
  readonly joins: boolean;
  readonly storage: OpenedDisk;
  /** Null or left out for storage in memory. */
  readonly space?: DirectorySpace | null;
  readonly transport: PeerTransport;
  readonly clusterName: string;
  readonly types: ActorTypes;
  readonly sandbox: Sandbox;
  readonly maxPromises?: number;
  readonly settings: Partial<RaftSettings>;
};

/**
 * The request timeout. It is longer than an election takes, so a leader change does not normally fail client requests.
 */
const REQUEST_MS = 5000;
const POLL_MS = 50;
/**
 * The maximum number of times that a failure detection timer is postponed, by 10 ms each time, while a large message is
 * in transit. After that, the timer fires anyway.
 */
const MAX_TRANSFER_DELAYS = 1000;

/** The Raft node of `actorum serve`: a `ClusterNode` with real clocks and sockets, whose requests return promises. */
export class NetworkNode extends ClusterNode implements ServedNode {
  readonly syncs: Observable<number>;
  readonly measurements: Observable<Measurement>;
  /** Emits each time log entries are applied to the state machine. */
  readonly applied: Observable<unknown>;
  readonly #options: NetworkNodeOptions;
  readonly #streams: Streams;
  readonly #wire: PeerWire;
  readonly #timers: NamedTimers;
  readonly #health: HealthMonitor;
  /** The pending calls to `reaches`. Each is resolved once its log index has been applied. */
  readonly #waiting = new Set<{ readonly index: number; readonly resolve: (reached: boolean) => void }>();

  constructor(options: NetworkNodeOptions) {
    const { id, voters, joins, storage, transport, types, sandbox, maxPromises, settings } = options;
    const [streams, syncs] = [new Streams(), new Subject<number>()];
    const timers = new NamedTimers(
      (name, delays) => FAILURE_DETECTOR_TIMERS.has(name) && (delays === 0 || transport.isTransferring),
      MAX_TRANSFER_DELAYS,
    );
    const wire = new PeerWire(id, transport, LIN_KV, streams);
    const monitor = new ActorMonitor();
    super(
      id,
      voters,
      { ...storage, disk: timed(storage.disk, (ms) => syncs.next(ms)) },
      {
        nowMs: monotonicMs,
        wallMs,
        timers,
        wire,
        defer: afterThisTurn,
        sandbox,
        maxPromises,
        monitor,
      },
      {
        workload: 'ryw-kv',
        joins,
        seed: freshSeed(),
        nonce: freshSeed(),
        requests: { deadlineMs: REQUEST_MS },
        rywWaitMs: REQUEST_MS / 5,
        settings,
        types,
        store: { mode: 'lww', incarnationId: randomId(), gossipIntervalMs: 500, tombstoneGraceMs: 0 },
        open: () => {},
      },
      streams,
    );
    this.#options = options;
    this.#streams = streams;
    this.#wire = wire;
    this.#timers = timers;
    this.syncs = syncs.asObservable();
    this.measurements = monitor.measurements.asObservable();
    this.applied = streams.applied.asObservable();
    this.#health = new HealthMonitor({
      id,
      replica: this.replica,
      transport,
      measureDisk: () => options.space?.measure() ?? null,
      notify: (notice) => emit(streams.notices, notice),
    });
    listen(streams.applied, ({ entries }) => {
      this.#health.countApplied(entries.reduce((sum, { bytes }) => sum + bytes, 0));
      const index = this.replica.state.revision;
      for (const waiting of this.#waiting)
        if (waiting.index <= index && this.#waiting.delete(waiting)) waiting.resolve(true);
    });
    this.start();
    this.#watchHealth();
  }

  #watchHealth(): void {
    this.#timers.set('health', REPORT_MS, () => {
      if (this.failure !== null) return;
      this.#watchHealth();
      this.#health.tick();
    });
  }

  health(): ClusterHealth {
    return this.#health.describe();
  }

  request(op: ClientOperation, bytes: number): Promise<Answer> {
    for (const tracer of this.#wire.tracers) tracer.heard(CLIENT, this.id, op);
    return new Promise((resolve) =>
      this.ask(op, bytes, (answer) => {
        for (const tracer of this.#wire.tracers) tracer.sent(this.id, CLIENT, answer.outcome);
        resolve(answer);
      }),
    );
  }

  /** Delivers a batch of messages from another node to the replica. */
  receive(lines: readonly Line[], from: string): void {
    this.deliver(this.#wire.decode(this.#health.takeReports(lines, from), from));
  }

  reaches(index: number, timeoutMs: number): Promise<boolean> {
    if (this.replica.state.revision >= index) return Promise.resolve(true);
    return new Promise((resolve) => {
      const waiting = { index, resolve };
      this.#waiting.add(waiting);
      void pause(timeoutMs).then(() => {
        if (this.#waiting.delete(waiting)) resolve(false);
      });
    });
  }

  trace(tracer: Tracer): () => void {
    return this.#wire.trace(tracer);
  }

  peers(): readonly PeerState[] {
    return this.#options.transport.peers().filter(({ id, isConnected }) => isConnected || this.needs(id));
  }

  /**
   * Reports whether to stay connected to `node`. Members only stay connected to other members; a node that has not
   * joined yet keeps all of its connections.
   */
  needs(node: string): boolean {
    const { membership } = this.replica.raft.snapshot.context;
    return isMember(membership, node) || !isMember(membership, this.id);
  }

  invitation(): Invitation {
    const { transport, clusterName } = this.#options;
    const others = this.peers().flatMap(({ id, address }) => (address === null ? [] : [[id, address]]));
    return {
      cluster: clusterName,
      addresses: { ...Object.fromEntries(others), [this.id]: transport.address },
    };
  }

  /** Resolves once this node serves requests and has caught up, or once it has failed. */
  async ready(): Promise<void> {
    while (this.failure === null && 'obstacle' in (await checkReadiness(this))) await pause(POLL_MS);
  }

  /** Finishes processing the messages and requests that have already arrived, then stops the node. */
  async close(): Promise<void> {
    // Unless the node has already failed, wait for the replica to drain. Stop waiting if the last disk sync fails.
    if (this.failure === null) {
      await new Promise<void>((resolve) => {
        this.failures.subscribe(() => resolve());
        this.replica.drain(resolve);
      });
    }
    this.stop();
    this.#timers.clearAll();
    this.#streams.complete();
  }
}
