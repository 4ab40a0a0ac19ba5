import { filter, map, type Observable, Subject } from 'rxjs';
import type { ClientAnswer, ClientRequest, NodeMessage } from '../../machines/maelstrom/events.ts';
import { type ClientOperation, ERROR } from '../../machines/operations.ts';
import { lastIndex } from '../../machines/raft/log.ts';
import { matchOf } from '../../machines/raft/members-reply.ts';
import { isVoter } from '../../machines/raft/membership.ts';
import type { RaftSettings } from '../../machines/raft/settings.ts';
import { emit, listen } from '../actors/cell.ts';
import { KEY } from '../actors/key-registers.ts';
import type { MachineType } from '../actors/machine-type.ts';
import { Member } from '../actors/member.ts';
import type { Notice } from '../actors/notices.ts';
import { JUDGES_OF_SILENCE } from '../actors/ports.ts';
import { RaftReplica } from '../actors/raft-replica.ts';
import type { RegisterChange } from '../actors/registers.ts';
import { type LeaderChange, type Memory, Streams } from '../actors/replica.ts';
import { afterThisTurn, monotonicMs, NamedTimers, pause, wallMs } from '../host/clock.ts';
import { freshLife, freshSeed } from '../host/entropy.ts';
import type { Line } from '../host/lines.ts';
import { decode, encodeForPipe, LIN_KV } from '../maelstrom/codec.ts';
import type { Tracer } from '../trace/tracer.ts';
import type { PeerState, PeerTransport } from '../transport/peer-transport.ts';
import { copyOfItems, itemOf, KeyIndex, keyOf } from './key-index.ts';
import { NodeActors } from './node-actors.ts';
import type { Answer, Change, Invitation, NodeStatus, ServedNode, StoredItem } from './served-node.ts';
import { timed } from './timed-disk.ts';

export type ClusterNodeOptions = {
  readonly id: string;
  /** The first members of the cluster. */
  readonly voters: readonly string[];
  /** The node belongs to no cluster until a leader adds it. */
  readonly joins: boolean;
  readonly memory: Memory;
  readonly transport: PeerTransport;
  readonly clusterName: string;
  /** The user's machines, by the names of their types. */
  readonly machines?: ReadonlyMap<string, MachineType>;
  readonly settings?: Partial<RaftSettings>;
  /** The longest time for a request, in milliseconds. */
  readonly requestMs?: number;
  readonly seed?: number;
};

/** Requests wait for a new leader, so that clients notice no election. */
const REQUEST_MS = 5000;
/** A node on a slow network waits up to 10 s for the end of a long message before it calls the others silent. */
const LONGEST_TRANSFER_DELAYS = 1000;
/** How long the first outcomes of repeatable requests are kept, at least. */
const REPEATS_MS = 60 * 60 * 1000;
const MINUTE_MS = 60 * 1000;
/** How long a leader that stops waits for its successor. */
const HANDOVER_MS = 3000;
/** The name of this process's requests in a node. */
const CLIENT = 'application';

/** A node of `actorum serve`, without its doors: it holds the replica, and talks to the other nodes. */
export class ClusterNode implements ServedNode {
  readonly id: string;
  readonly actors: NodeActors;
  readonly changes: Observable<Change | null>;
  readonly syncs: Observable<number>;
  readonly leaderChanges: Observable<LeaderChange>;
  readonly notices: Observable<Notice>;
  /** Why the node refuses all requests, such as a failed disk; null if it serves them. `failures` emits it once. */
  failure: string | null = null;
  readonly failures: Observable<string>;
  readonly #transport: PeerTransport;
  readonly #clusterName: string;
  readonly #streams = new Streams();
  readonly #changes = new Subject<RegisterChange | null>();
  readonly #syncs = new Subject<number>();
  readonly #tracers = new Set<Tracer>();
  readonly #timers = new NamedTimers(
    (name, delays) => JUDGES_OF_SILENCE.has(name) && (delays === 0 || this.#transport.isTransferring),
    LONGEST_TRANSFER_DELAYS,
  );
  readonly #member: Member;
  readonly #replica: RaftReplica;
  readonly #open = new Map<number, (answer: Answer) => void>();
  /** Requests and messages that have arrived since the last turn. */
  #requests: ClientRequest[] = [];
  #messages: NodeMessage[] = [];
  #isTurnDue = false;
  #lastId = 0;
  #keys: KeyIndex;
  /** Calls that wait until an index is applied. */
  readonly #waiting = new Set<{ readonly index: number; readonly resolve: (reached: boolean) => void }>();
  /** What was applied at the end of each of the last minutes. */
  readonly #minutes: { readonly ms: number; readonly index: number }[] = [];

  constructor(options: ClusterNodeOptions) {
    const {
      id,
      voters,
      joins,
      memory,
      transport,
      settings,
      seed = freshSeed(),
      requestMs = REQUEST_MS,
    } = options;
    this.id = id;
    this.#transport = transport;
    this.#clusterName = options.clusterName;
    const wire = {
      send: (src: string, to: string, body: Parameters<typeof encodeForPipe>[2]) => {
        for (const tracer of this.#tracers) tracer.sent(src, to, body as { readonly type: string });
        const message = encodeForPipe(src, to, body);
        // A heartbeat must not overtake entries, and a short copy must not overtake its chunk.
        transport.send(to, message, body.type === 'append.request' || body.type === 'snapshot.request');
      },
    };
    this.#member = new Member(
      id,
      voters,
      { ...memory, disk: timed(memory.disk, (ms) => this.#syncs.next(ms)) },
      { nowMs: monotonicMs, wallMs, timers: this.#timers, wire },
      {
        workload: 'ryw-kv',
        joins,
        seed,
        nonce: freshSeed(),
        requests: { deadlineMs: requestMs },
        rywWaitMs: requestMs / 5,
        ...(settings === undefined ? {} : { settings }),
        ...(options.machines === undefined ? {} : { machines: options.machines }),
        store: { mode: 'lww', life: freshLife(), gossipIntervalMs: 500, tombstoneGraceMs: 0 },
        open: () => {},
      },
      this.#streams,
    );
    const { replica } = this.#member;
    if (!(replica instanceof RaftReplica)) throw new Error('actorum serve runs a log');
    this.#replica = replica;
    this.syncs = this.#syncs.asObservable();
    this.leaderChanges = this.#streams.leaderChanges.asObservable();
    this.notices = this.#streams.notices.asObservable();
    this.failures = replica.failures.pipe(map(({ text }) => text));
    this.changes = this.#changes.pipe(
      filter((change) => change === null || keyOf(change.name) !== null),
      map(
        (change) =>
          change && { key: keyOf(change.name) ?? '', index: change.index, value: change.stored?.[1] },
      ),
    );
    this.actors = new NodeActors([...(options.machines?.keys() ?? [])], replica.registers, this.#changes);
    replica.registers.onChange = (change) => {
      this.#keys.change(change);
      this.actors.follow(change);
      if (this.#changes.observed) emit(this.#changes, change);
    };
    listen(this.#streams.applied, ({ index, entries }) => this.#applied(index, entries.length === 0));
    listen(replica.answers, (answers) => this.#answer(answers));
    listen(replica.failures, ({ text }) => {
      this.failure = text;
    });
    this.#member.start();
    // A million keys take seconds, so this happens before the first election, and never at a leader.
    this.#keys = new KeyIndex(replica.registers.entries(), keyOf);
    this.#endMinute();
  }

  get openRequests(): number {
    return this.#open.size;
  }

  request(op: ClientOperation, bytes: number): Promise<Answer> {
    if (this.failure !== null) {
      const text = `${this.id} accepts no more requests: ${this.failure}`;
      const outcome = { type: 'error', code: ERROR.temporarilyUnavailable, text } as const;
      return Promise.resolve({ outcome, index: null });
    }
    this.#lastId += 1;
    const msgId = this.#lastId;
    for (const tracer of this.#tracers) tracer.heard(CLIENT, this.id, op);
    return new Promise((resolve) => {
      this.#open.set(msgId, resolve);
      this.#requests.push({ client: CLIENT, msgId, op, bytes });
      this.#endTurnSoon();
    });
  }

  /** Takes messages that have arrived together from another node. */
  receive(lines: readonly Line[], from: string): void {
    for (const { text, bytes, strings } of lines) {
      const decoded = decode(text, bytes, LIN_KV, strings);
      if (decoded.type !== 'peer' || decoded.message === null || decoded.src !== from) continue;
      for (const tracer of this.#tracers) {
        const { from: _, ...body } = decoded.message;
        tracer.heard(from, this.id, body);
      }
      this.#messages.push(decoded.message);
    }
    this.#endTurnSoon();
  }

  reaches(index: number, timeoutMs: number): Promise<boolean> {
    if (this.#replica.registers.appliedIndex >= index) return Promise.resolve(true);
    return new Promise((resolve) => {
      const waiting = { index, resolve };
      this.#waiting.add(waiting);
      void pause(timeoutMs).then(() => {
        if (this.#waiting.delete(waiting)) resolve(false);
      });
    });
  }

  list(prefix: string, after: string | null, limit: number): readonly StoredItem[] {
    return this.#keys.page(prefix, after, limit);
  }

  wallMs(): number {
    return wallMs();
  }

  get(key: string): StoredItem | null {
    const name = KEY + JSON.stringify(key);
    return itemOf(name, this.#replica.registers.entries().get(name));
  }

  snapshot(): { readonly index: number; readonly items: Iterable<StoredItem> } {
    const { registers } = this.#replica;
    return { index: registers.appliedIndex, items: copyOfItems(registers.entries()) };
  }

  status(): NodeStatus {
    const { registers, raft } = this.#replica;
    const { context, value } = raft.snapshot;
    const { leader, term, membership, log, commitIndex } = context;
    const name = typeof value === 'string' ? value : Object.keys(value)[0];
    const isLearner = name === 'follower' && !isVoter(membership, this.id);
    return {
      leader,
      role:
        name === 'leader' ? 'leader' : isLearner ? 'learner' : name === 'follower' ? 'follower' : 'candidate',
      term,
      membership,
      match: matchOf(context),
      lastIndex: lastIndex(log),
      commitIndex,
      appliedIndex: registers.appliedIndex,
      failure: this.failure,
    };
  }

  trace(tracer: Tracer): () => void {
    const steps = this.#streams.steps.subscribe((step) => tracer.step(this.id, step));
    this.#tracers.add(tracer);
    return () => {
      steps.unsubscribe();
      this.#tracers.delete(tracer);
    };
  }

  peers(): readonly PeerState[] {
    return this.#transport.peers();
  }

  invitation(): Invitation {
    const others = this.peers().flatMap(({ id, address }) => (address === null ? [] : [[id, address]]));
    const addresses = { ...Object.fromEntries(others), [this.id]: this.#transport.address };
    return { cluster: this.#clusterName, addresses };
  }

  /** Resolves when a leader has confirmed that this node can serve requests. */
  async ready(): Promise<void> {
    while (
      (await this.request({ type: 'read', key: null }, 0)).outcome.type === 'error' &&
      this.failure === null
    )
      await pause(100);
    const { versions } = this.#replica.registers;
    while (this.failure === null && versions.declarationOf(this.id) !== null) await pause(10);
  }

  /** Makes the most up-to-date follower the leader, if this node leads. Resolves when it does not lead any more. */
  async handOver(): Promise<void> {
    if (this.status().role !== 'leader') return;
    const { match, membership } = this.status();
    const others = membership.voters.filter((voter) => voter !== this.id);
    const [successor] = others.toSorted((a, b) => (match[b] ?? 0) - (match[a] ?? 0));
    if (successor === undefined) return;
    await Promise.race([this.request({ type: 'transfer_leadership', to: successor }, 0), pause(HANDOVER_MS)]);
  }

  /** Stops after the messages and requests that have arrived. */
  async close(): Promise<void> {
    // A node that has failed answers nothing more.
    if (this.failure === null) await new Promise<void>((resolve) => this.#replica.drain(resolve));
    this.#timers.clearAll();
    this.failure ??= 'it has stopped';
    this.#streams.complete();
    this.#changes.complete();
  }

  /** Messages and requests that arrive in the same moment share one turn, and so one sync. */
  #endTurnSoon(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    afterThisTurn(() => {
      this.#isTurnDue = false;
      const [messages, requests] = [this.#messages, this.#requests];
      this.#messages = [];
      this.#requests = [];
      if (messages.length > 0) this.#member.deliver(messages);
      if (requests.length > 0) this.#replica.submit(requests);
      this.#replica.endTurn();
    });
  }

  #answer(answers: readonly ClientAnswer[]): void {
    for (const { msgId, outcome, index } of answers) {
      const resolve = this.#open.get(msgId ?? 0);
      this.#open.delete(msgId ?? 0);
      for (const tracer of this.#tracers) tracer.sent(this.id, CLIENT, outcome);
      resolve?.({ outcome, index });
    }
  }

  #applied(index: number, isReplaced: boolean): void {
    if (isReplaced) {
      this.#keys = new KeyIndex(this.#replica.registers.entries(), keyOf);
      this.actors.follow(null);
      emit(this.#changes, null);
    }
    for (const waiting of this.#waiting) {
      if (waiting.index > index) continue;
      this.#waiting.delete(waiting);
      waiting.resolve(true);
    }
  }

  /**
   * Once a minute, the leader makes the log forget the names of old requests. Each node measures their age with its own
   * monotonic clock, so no wrong clock can shorten it.
   */
  #endMinute(): void {
    this.#timers.set('minute', MINUTE_MS, () => this.#endMinute());
    const ms = monotonicMs();
    this.#minutes.push({ ms, index: this.#replica.registers.appliedIndex });
    const old = this.#minutes.filter((minute) => minute.ms <= ms - REPEATS_MS);
    this.#minutes.splice(0, old.length);
    const through = old.at(-1)?.index ?? 0;
    if (through > 0 && this.status().role === 'leader') void this.request({ type: 'forget', through }, 0);
  }
}
