import { fromJson, type Json, withoutTypes } from '../../../../machines/util/index.ts';
import type { ReplicatedState } from '../../../core/replica/raft/index.ts';
import type { Prng } from '../../../core/util/index.ts';
import { type Schedule, type SimulatedHost, simulatedTimers } from '../../../tools/simulator/index.ts';
import { asEvents, ChangeStreams, type EventSink } from '../../http/change-streams.ts';
import { ClusterNode } from '../../stores/raft/node.ts';
import type { Watched } from '../scenario/checker.ts';

/** The latest actors each have a subscriber. */
const MAX_SUBSCRIBERS = 30;
/** Subscribers read this often. Each time, a connection breaks with this chance, and loses what was not read. */
const READ_MS = 200;
const BREAKS = 0.2;
/** A connection asks its node to wait when it holds so many events. */
const BUFFERED = 3;

/** The streams of a node in one of its incarnations. */
type Server = {
  readonly incarnation: number;
  readonly streams: ChangeStreams;
  readonly state: ReplicatedState;
};
type Subscriber = {
  readonly key: string;
  after: number;
  through: number;
  snapshots: Json[];
  connection: Connection | null;
};

/**
 * Clients that follow actors through the streams of `actorum serve`. They read slowly, lose connections, and resume at any
 * node with the id of their last event.
 */
export class Subscribers {
  snapshots = 0;
  connections = 0;
  /** How often no running node had the changes that a subscriber had missed. */
  gaps = 0;
  readonly #schedule: Schedule;
  readonly #prng: Prng;
  readonly #report: (key: string, watched: Watched) => void;
  readonly #servers = new Map<SimulatedHost, Server>();
  readonly #all: Subscriber[] = [];

  /** @param report takes everything that a subscriber has got, when its subscription ends */
  constructor(schedule: Schedule, prng: Prng, report: (key: string, watched: Watched) => void) {
    this.#schedule = schedule;
    this.#prng = prng;
    this.#report = report;
    const tick = () => {
      for (const one of this.#all) this.#advance(one);
      schedule.after(READ_MS, tick);
    };
    tick();
  }

  /** Opens the streams of a node that has started. */
  serve(host: SimulatedHost): void {
    const { incarnation } = host;
    const node = host.node?.core;
    if (!(node instanceof ClusterNode) || node.failure !== null) return;
    const { state } = node.replica;
    const streams = new ChangeStreams(node, {
      timers: simulatedTimers(this.#schedule, (run) =>
        host.incarnation === incarnation ? run() : undefined,
      ),
      historyBytes: 1024 * 1024,
      keepAliveMs: 1000,
    });
    this.#servers.set(host, { incarnation, streams, state });
  }

  /** Subscribes to the changes of an actor after an index, unless it has a subscriber. */
  add(key: string, after: number): void {
    if (this.#all.some((one) => one.key === key)) return;
    this.#all.push({ key, after, through: after, snapshots: [], connection: null });
    if (this.#all.length > MAX_SUBSCRIBERS) this.#close(this.#all.shift()!);
  }

  /** Ends all subscriptions. */
  end(): void {
    for (const one of this.#all.splice(0)) this.#close(one);
  }

  #advance(one: Subscriber): void {
    if (one.connection === null || one.connection.destroyed) return this.#connect(one);
    if (this.#prng.chance(BREAKS)) return one.connection.destroy();
    for (const text of one.connection.read()) {
      const [, id, data] = /^id: (\d+)\n(?:data: ([^\n]*))?/m.exec(text) ?? [];
      one.through = Number(id);
      if (data !== undefined) one.snapshots.push(fromJson(withoutTypes(data)) as Json);
    }
  }

  #connect(one: Subscriber): void {
    const running = [...this.#servers].flatMap(([host, server]) =>
      host.isRunning && host.incarnation === server.incarnation && server.state.appliedIndex >= one.through
        ? [server]
        : [],
    );
    if (running.length === 0) return;
    const able = running.filter(({ streams }) => streams.reachesBack(one.key, one.through));
    const { streams, state: registers } = this.#prng.pick(able.length === 0 ? running : able);
    if (able.length === 0) {
      this.gaps += 1;
      this.#close(one);
      Object.assign(one, { after: registers.appliedIndex, through: registers.appliedIndex, snapshots: [] });
    }
    this.connections += 1;
    one.connection = new Connection();
    streams.open(asEvents(one.connection), one.key, one.through);
  }

  #close({ key, after, through, snapshots, connection }: Subscriber): void {
    connection?.destroy();
    this.snapshots += snapshots.length;
    this.#report(key, { after, through, snapshots });
  }
}

/** Stands for the HTTP response of a stream. */
class Connection implements EventSink {
  destroyed = false;
  readonly #unread: string[] = [];
  readonly #listeners = new Map<string, () => void>();

  write(text: string): boolean {
    return this.#unread.push(text) < BUFFERED;
  }

  read(): readonly string[] {
    const texts = this.#unread.splice(0);
    if (texts.length >= BUFFERED) this.#listeners.get('drain')?.();
    return texts;
  }

  on(event: string, listener: () => void): void {
    this.#listeners.set(event, listener);
  }

  end(): void {
    this.destroy();
  }

  destroy(): void {
    if (!this.destroyed) this.#listeners.get('close')?.();
    this.destroyed = true;
  }
}
