import { ReplaySubject, Subject } from 'rxjs';
import type { ActorChange } from '../../../machines/durable/changes.ts';
import {
  type Claim,
  type OwnershipEffect,
  type OwnershipEvent,
  ownershipMachine,
} from '../../../machines/durable/ownership.machine.ts';
import { Owner } from '../../actors/owner.ts';
import type { OwnerHost } from '../../actors/ports.ts';
import { afterThisTurn, monotonicMs, NamedTimers, wallMs } from '../../host/clock.ts';
import { randomId } from '../../host/entropy.ts';
import type { Logger } from '../../host/log.ts';
import { ChartActor, listen } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import { counted } from '../../util/format.ts';
import { type Database, DatabaseFailure } from './database.ts';
import { type Codes, RollingDeploy } from './deploy.ts';
import { encodeClientId, PARTITIONS } from './rows.ts';
import { Session, splitClaims } from './session.ts';
import { PostgresStore } from './store.ts';

/** The sessions of all workers, oldest first, and the session of each partition. */
export type Topology = Codes & {
  readonly version: number;
  readonly cluster: string;
  /** The ranges of indexes that the database has skipped after a change of its server. It has no commit in these ranges. */
  readonly skipped: readonly (readonly [first: number, end: number])[];
  /** How many sessions have begun. */
  readonly joins: number;
  readonly sessions: readonly {
    readonly session: string;
    /** The name of the process, and where other workers reach it. */
    readonly process: string;
    readonly address: string;
    /** The `--id` of the worker. */
    readonly worker: string;
    /** The actors of this worker whose mailboxes are full. */
    readonly full: readonly string[];
  }[];
  readonly owners: readonly (string | null)[];
};

export type WorkerOptions = Pick<OwnerHost, 'types' | 'sandbox' | 'maxPromises' | 'monitor' | 'notify'> & {
  /** Whether the process has got its HTTP port. Until then the worker takes no partitions from others. */
  readonly isListening: Promise<boolean>;
  readonly id: string;
  readonly process: string;
  readonly address: string;
  readonly database: Database;
  readonly leaseMs: number;
  readonly log: Logger;
};

/** What the other parts of a worker learn from it. */
export type WorkerEvent =
  | { readonly type: 'topology'; readonly topology: Topology }
  /** This worker has joined or has released partitions, so the other workers should check their shares. */
  | { readonly type: 'rebalance' }
  | { readonly type: 'adopted' }
  /**
   * The session is over, and its open requests get no answer. Only those for the actors in `inDoubt` may have been
   * applied.
   */
  | { readonly type: 'abandoned'; readonly inDoubt: ReadonlySet<string> }
  | { readonly type: 'committed'; readonly changes: readonly ActorChange[] }
  /** Messages for these partitions of other workers are committed. */
  | { readonly type: 'sent'; readonly partitions: ReadonlySet<number> };

/** The first index of a session, and the signs that the database may have lost commits. */
type Joined = { index: number; hasLost: boolean; isCopy: boolean; hasNewTimeline: boolean };

/** All that belongs to one session. */
type Ownership = { readonly session: Session; readonly store: PostgresStore; readonly owner: Owner };

const RENEWALS_PER_LEASE = 6;
const LONGEST_TICK_MS = 500;
const WORTH_A_BATCH = 16;
const WORTH_TWO_BATCHES = 40;
const DRAIN_POLL_MS = 2;
const SWEEP = { idleMs: 1000, busyMs: 20, rows: 2000 } as const;
/** An outage is logged when statements have failed for this long. */
const OUTAGE_MS = 500;

const stepper = createStepper(ownershipMachine);

/** Runs the ownership chart of one process against the database, and the actors of the partitions that it gets. */
export class Worker {
  readonly events = new Subject<WorkerEvent>();
  /** Emits once if the worker cannot go on. The text tells the operator what to do. */
  readonly failures = new ReplaySubject<string>(1);
  failure: string | null = null;
  /** Why the database cannot be used at the moment; null if it can. */
  outageReason: string | null = null;
  /** For the metrics: lost sessions, and how often the database has lost confirmed commits. */
  readonly counts = { lostSessions: 0, rollbacks: 0 };
  /** How long each commit has taken, in milliseconds. */
  readonly commitTimes = new Subject<number>();
  readonly deploy: RollingDeploy;
  readonly #options: WorkerOptions;
  readonly #chart = new ChartActor('ownership', stepper);
  readonly #timers = new NamedTimers();
  readonly #stopped = new ReplaySubject<void>(1);
  #ownership: Ownership | null = null;
  /**
   * The latest commit that the database has confirmed to this worker. `session` is null unless the previous session
   * made it.
   */
  #known: { readonly session: string | null; readonly index: number } = { session: null, index: 0 };
  #announcedMs = Number.NEGATIVE_INFINITY;
  #fullMailboxes: ReadonlySet<string> = new Set();
  #outage: { readonly sinceMs: number; isLogged: boolean } | null = null;
  #isAwake = false;
  #skipped: Topology['skipped'] = [];
  /** The end of the skipped range of the latest reported loss. It keeps the worker from reporting a loss twice. */
  #reportedIndex = 0;

  constructor(options: WorkerOptions) {
    this.#options = options;
    this.deploy = new RollingDeploy(options.types);
    listen(this.#chart.outlet, (effect) => this.#carryOut(effect));
    this.#chart.start(undefined);
  }

  /** Null without a session. */
  get owner(): Owner | null {
    return this.#ownership?.owner ?? null;
  }

  get hasLease(): boolean {
    return this.#ownership?.session.isLive === true;
  }

  get partitions(): number {
    return this.#chart.snapshot.context.held.length;
  }

  get isStopping(): boolean {
    return this.#chart.snapshot.context.isStopping;
  }

  /** Whether requests for this actor go to `owner`. */
  holds(name: string): boolean {
    return this.#ownership?.store.share.holds(name) === true;
  }

  /**
   * Checks an index that a client has seen. If it lies in a skipped range, the database has lost commits, and this
   * reports it.
   */
  witness(index: number | null | undefined): void {
    if (index == null || index < this.#reportedIndex) return;
    const [, end] = this.#skipped.find(([first, end]) => first <= index && index < end) ?? [];
    if (end !== undefined) this.#reportLoss(end, `the index ${index}, which a client claims to have seen`);
  }

  /** Checks at once whether this worker should take or release partitions. */
  rebalance(): void {
    this.#tell({ type: 'tick' });
  }

  fetchMessages(): void {
    this.#ownership?.store.fetchMessages();
  }

  /** Commits the open steps, gives up all partitions, and stops all invocations. */
  stop(): Promise<void> {
    this.#tell({ type: 'stop' });
    return new Promise((resolve) => this.#stopped.subscribe(resolve));
  }

  get #tickMs(): number {
    return Math.min(LONGEST_TICK_MS, this.#options.leaseMs / RENEWALS_PER_LEASE);
  }

  #tell(event: OwnershipEvent): void {
    if (this.#chart.snapshot.status === 'active') this.#chart.inbox.next(event);
    if (this.#chart.snapshot.status === 'active') return;
    this.#timers.clearAll();
    this.#stopped.next();
  }

  #carryOut(effect: OwnershipEffect): void {
    if (effect.type === 'join') return void this.#join();
    if (effect.type === 'wait') return this.#timers.set('tick', this.#tickMs, () => this.rebalance());
    const ownership = this.#ownership as Ownership;
    if (effect.type === 'abandon') this.#abandon(ownership);
    else if (effect.type === 'drain') this.#drain(ownership, effect.claims);
    else if (effect.type === 'renew') ownership.session.run(() => this.#renew(ownership));
    else if (effect.type === 'acquire') ownership.session.run(() => this.#acquire(ownership, effect.share));
    else if (effect.type === 'release') ownership.session.run(() => this.#release(ownership, effect));
    else if (effect.claims.length > 0) {
      ownership.store.adopt(effect.claims);
      ownership.owner.pollTimers();
      this.events.next({ type: 'adopted' });
    }
  }

  async #join(): Promise<void> {
    const { id, process, address, database, leaseMs, log, isListening } = this.#options;
    if (!(await isListening)) return this.#tell({ type: 'join.failed' });
    const [own, sentMs] = [randomId(), monotonicMs()];
    const values = [
      own,
      process,
      id,
      address,
      JSON.stringify(this.deploy.code),
      leaseMs,
      this.#known.session,
      this.#known.index,
    ];
    const joined = await database.call<Joined | null>('join_cluster', ...values).then(
      (answer) => {
        this.#onStatement(null);
        if (answer === null) this.outageReason = 'the cluster is restoring a backup';
        return answer;
      },
      (error) => {
        if (!(error instanceof DatabaseFailure)) throw error;
        this.#onStatement(error);
        return null;
      },
    );
    if (joined === null) return this.#tell({ type: 'join.failed' });
    this.#known = { session: null, index: joined.hasLost ? 0 : this.#known.index };
    if (joined.hasLost) this.#reportLoss(joined.index, 'commits that it had confirmed to this worker');
    else if (joined.isCopy)
      log.warn(
        `${database.title} has a copy of its tables, such as a restored dump. Actors have lost all steps that came ` +
          'after the copy was made; see docs/postgres.md',
      );
    else if (joined.hasNewTimeline)
      log.warn(
        `${database.title} has a new timeline: a standby was promoted, or a backup was restored. Unless that was a ` +
          'synchronous standby, actors may have lost their latest steps; see docs/postgres.md',
      );
    this.#ownership = this.#own(own, joined.index, sentMs);
    this.#sweepAfter(this.#ownership, SWEEP.idleMs);
    this.#tell({ type: 'joined' });
  }

  #reportLoss(index: number, lack: string): void {
    const { database, log } = this.#options;
    this.#reportedIndex = index;
    this.counts.rollbacks += 1;
    log.error(
      `${database.title} has gone back in time: it lacks ${lack}. Actors go on from their earlier states. A restore or ` +
        'a failover to an asynchronous standby does that; see docs/postgres.md',
    );
  }

  #own(id: string, index: number, sentMs: number): Ownership {
    const { database, leaseMs, log } = this.#options;
    const session = new Session(id, index, sentMs, {
      database,
      leaseMs,
      onStatement: (failure) => this.#onStatement(failure),
      onLost: (reason) => {
        log.warn(`this worker has lost its ${counted(this.partitions, 'partition')}: ${reason}`);
        this.counts.lostSessions += 1;
        this.outageReason ??= `this worker has lost its session in the database: ${reason}`;
        this.#tell({ type: 'lost' });
      },
    });
    const store = new PostgresStore(session, {
      onCommit: (changes, ms) => {
        this.commitTimes.next(ms);
        this.#wake();
        this.events.next({ type: 'committed', changes });
      },
      onSent: (partitions) => this.events.next({ type: 'sent', partitions }),
      isFull: (name) => this.#fullMailboxes.has(name),
    });
    const host = {
      ...this.#options,
      timers: session.timers,
      wallMs,
      deploy: this.deploy,
      observer: () => null,
      wake: () => this.#wake(),
    };
    return { session, store, owner: new Owner(store, host) };
  }

  #wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    afterThisTurn(() => {
      this.#isAwake = false;
      // Check the lease here, because a process that was frozen may get here before the timer of its lease fires.
      if (!this.hasLease) return;
      const { owner, store } = this.#ownership as Ownership;
      const most = stepsToRun(owner.queued, store.isCommitting);
      if (most !== null) owner.work(most);
    });
  }

  async #renew({ session, store, owner }: Ownership): Promise<void> {
    const { database, leaseMs } = this.#options;
    const topology = await session.callAndRenew(() =>
      database.call<Topology | null>(
        'renew',
        session.id,
        leaseMs,
        session.confirmedIndex,
        JSON.stringify(owner.fullMailboxes),
      ),
    );
    const { version, cluster, sessions, owners } = topology;
    const fault = database.checkCompatibility(version, cluster);
    if (fault !== null && this.failure === null) {
      this.failure = `${fault.message}; ${fault.hint}`;
      this.failures.next(this.failure);
      this.#tell({ type: 'stop' });
    }
    this.#skipped = topology.skipped;
    if (this.deploy.follow(topology)) owner.retryMessages();
    store.knownJoins = topology.joins;
    this.#fullMailboxes = new Set(sessions.flatMap(({ full }) => full));
    this.events.next({ type: 'topology', topology });
    // Ask the others to release partitions; they renew at once. Limit the rate, or two workers without partitions would
    // trigger each other for ever.
    if (this.partitions === 0 && monotonicMs() >= this.#announcedMs + this.#tickMs) {
      this.#announcedMs = monotonicMs();
      this.events.next({ type: 'rebalance' });
    }
    // Fetch messages at each renewal, because the hint from a sending worker may have been lost.
    store.fetchMessages();
    this.#wake();
    this.#tell({
      type: 'renewed',
      total: PARTITIONS,
      free: owners.filter((one) => one === null).length,
      sessions: sessions.length,
      rank: sessions.findIndex((one) => one.session === session.id),
      owned: owners.flatMap((one, partition) => (one === session.id ? partition : [])),
    });
  }

  async #acquire({ session, store }: Ownership, share: number): Promise<void> {
    const { database, log } = this.#options;
    const answer = await session.retry(() =>
      database.call<{ index: number; claims: Claim[] } | null>('acquire', session.id, share),
    );
    if (answer === null) return session.refused();
    if (answer.claims.length !== this.partitions)
      log.info(`this worker owns ${answer.claims.length} of ${PARTITIONS} partitions`);
    store.skipTo(answer.index);
    this.#tell({ type: 'acquired', claims: answer.claims });
  }

  #drain({ session, store, owner }: Ownership, claims: readonly Claim[]): void {
    store.drain(claims);
    owner.drain();
    const poll = () =>
      owner.isDrained ? this.#tell({ type: 'drained' }) : session.timers.set('drain', DRAIN_POLL_MS, poll);
    poll();
  }

  async #release(
    { session, store, owner }: Ownership,
    { claims, isLast }: Extract<OwnershipEffect, { type: 'release' }>,
  ): Promise<void> {
    const { database, log } = this.#options;
    owner.drop();
    store.drop();
    await session.retry(() =>
      isLast
        ? database.call('end_sessions', [session.id])
        : database.call('release', session.id, ...splitClaims(claims)),
    );
    log.info(`this worker owns ${this.partitions} of ${PARTITIONS} partitions`);
    this.events.next({ type: 'rebalance' });
    this.#tell({ type: 'released' });
  }

  #abandon({ session, store, owner }: Ownership): void {
    this.#ownership = null;
    if (session.hasCommitted) this.#known = { session: session.id, index: session.confirmedIndex };
    const invocations = owner.close();
    while (invocations.hasWork) invocations.work();
    session.close();
    this.events.next({ type: 'abandoned', inDoubt: store.inDoubt });
  }

  /** Deletes old steps and idempotency records, a limited number at a time. */
  #sweepAfter(ownership: Ownership, delayMs: number): void {
    const { session, store } = ownership;
    const sweep = async () => {
      const floors = [...store.ackedBelow].map(([clientId, floor]) => ({
        ...encodeClientId(clientId),
        floor,
      }));
      store.ackedBelow.clear();
      const values = [
        floors.map(({ key }) => key),
        floors.map(({ series }) => series),
        floors.map(({ floor }) => floor),
        SWEEP.rows,
      ];
      const { database } = session;
      const rows = await session.attempt(() =>
        database.rows<{ sweep: boolean }>('sweep', values, database.read),
      );
      this.#sweepAfter(ownership, rows?.[0]?.sweep ? SWEEP.busyMs : SWEEP.idleMs);
    };
    session.timers.set('sweep', delayMs, () => session.run(sweep));
  }

  #onStatement(failure: DatabaseFailure | null): void {
    const { database, log } = this.#options;
    if (failure === null) {
      if (this.#outage?.isLogged) log.warn(`${database.title} answers again`);
      [this.#outage, this.outageReason] = [null, null];
      return;
    }
    this.outageReason = `the database does not answer: ${failure.message}`;
    this.#outage ??= { sinceMs: monotonicMs(), isLogged: false };
    if (this.#outage.isLogged || monotonicMs() < this.#outage.sinceMs + OUTAGE_MS)
      return log.debug(this.outageReason);
    this.#outage.isLogged = true;
    log.warn(`cannot use ${database.title}: ${failure.message}; this worker keeps trying`);
  }
}

/** How many of the waiting steps the owner runs now; null if it should wait for the end of the commit under way. */
function stepsToRun(queued: number, isCommitting: boolean): number | null {
  // Each batch has a fixed cost, and its commit would have to wait for the running one anyway. So let a small batch
  // grow.
  if (isCommitting) return queued === 0 || queued >= WORTH_A_BATCH ? Number.POSITIVE_INFINITY : null;
  // Clients that get their answers together send their next requests together, so worker and database would wait for
  // each other. Run only half of the steps: the database commits them while the worker runs the other half.
  return queued > WORTH_TWO_BATCHES ? Math.ceil(queued / 2) : Number.POSITIVE_INFINITY;
}
