import { ReplaySubject, Subject } from 'rxjs';
import {
  type Claim,
  type OwnershipEffect,
  type OwnershipEvent,
  ownershipMachine,
  shareOf,
  splitSurplus,
} from '../../../../machines/server/index.ts';
import {
  afterThisTurn,
  type Logger,
  monotonicMs,
  NamedTimers,
  packageVersion,
  pause,
  randomId,
  sleep,
  wallMs,
} from '../../../core/platform/index.ts';
import { ChartActor, createStepper, emit, listen } from '../../../core/runtime/index.ts';
import { counted } from '../../../core/util/index.ts';
import { Owner } from '../../actors/owner/owner.ts';
import type { EmittedProgress, OwnerDependencies } from '../../actors/owner/ports.ts';
import type { StopTimeout } from '../../actors/owner/wind-down.ts';
import { unavailable } from '../../util/http-error.ts';
import { TransferSize } from '../../util/transfer-size.ts';
import type { ActorChange } from '../../wire/actor-changes.ts';
import { type CodeFingerprints, describeCode, differsIn } from './code.ts';
import { type Database, DatabaseFailure, type Query } from './database.ts';
import { DatabaseClock } from './database-clock.ts';
import { PARTITIONS, partitionOf } from './rows.ts';
import { Session, splitClaims } from './session.ts';
import { shortenRetentions } from './shorten-retentions.ts';
import { PostgresStore, type StoreDependencies } from './store.ts';
import { startSweeping } from './sweeper.ts';

/**
 * The cluster state as recorded in the database: the sessions of all workers, oldest first, and the session that owns
 * each partition.
 */
export type Topology = {
  /** The cluster format. */
  readonly version: number;
  readonly cluster: string;
  /**
   * Ranges of commit indexes that were skipped after a database restart, failover or restore. The database has no
   * commits in these ranges.
   */
  readonly skipped: readonly (readonly [first: number, end: number])[];
  /** The distinct code versions that the live workers run, each as a list of machine fingerprints. */
  readonly codes: readonly CodeFingerprints[];
  readonly sessions: readonly {
    readonly session: string;
    /** The unique name of the worker's process. Other workers connect to it at `address`. */
    readonly process: string;
    readonly address: string;
    /** The `--id` of the worker. */
    readonly worker: string;
    /** The names of this worker's actors that have a full mailbox. */
    readonly full: readonly string[];
    /** The worker is shutting down, so the others take its share of the partitions. */
    readonly isLeaving: boolean;
  }[];
  readonly owners: readonly (string | null)[];
};

export type WorkerOptions = Pick<
  OwnerDependencies,
  'types' | 'executor' | 'maxPromises' | 'measure' | 'notify'
> & {
  /** The maximum time to wait for running promises before their partitions move to another worker. */
  readonly stopTimeoutMs: number;
  /**
   * Resolves to the address at which other workers can reach this one, once its ports are bound and the schema is
   * ready. The worker joins the cluster only then. Resolves to null if the worker stops first.
   */
  readonly address: Promise<string | null>;
  readonly id: string;
  readonly process: string;
  readonly database: Database;
  readonly leaseMs: number;
  readonly log: Logger;
};

/** The events that a worker emits to other components in its process, such as the request router. */
export type WorkerEvent =
  | { readonly type: 'topology'; readonly topology: Topology }
  /** This worker needs partitions or has released some, so the other workers should rebalance. */
  | { readonly type: 'rebalance' }
  | { readonly type: 'adopted' }
  | { readonly type: 'progress'; readonly progress: EmittedProgress }
  /**
   * The worker's session has ended, and its pending requests will never complete. Requests to the actors in `inDoubt`
   * may have been committed; all others were not.
   */
  | { readonly type: 'abandoned'; readonly inDoubt: ReadonlySet<string> }
  | { readonly type: 'committed'; readonly changes: readonly ActorChange[] }
  /** This worker has stored outbox messages or permits for `partitions`, which it does not own. */
  | { readonly type: 'sent'; readonly partitions: ReadonlySet<number> };

/**
 * The result of the SQL function `join_cluster`: the new session's starting commit index, and flags that indicate
 * possible data loss in the database.
 */
type Joined = { index: number; hasLost: boolean; isCopy: boolean; hasNewTimeline: boolean };

/**
 * The objects that live as long as one session: the session itself, its actor store, and the `Owner` that runs its
 * actors.
 */
/** `nowMs` is the time on the database's clock, in Unix milliseconds. */
type Timed<T> = T & { readonly nowMs: number };
type KnownTopology = { readonly digest: string; readonly topology: Topology };
type Ownership = { readonly session: Session; readonly store: PostgresStore; readonly owner: Owner };

const RENEWALS_PER_LEASE = 6;
const LONGEST_TICK_MS = 500;
const WORTH_A_BATCH = 16;
const WORTH_TWO_BATCHES = 40;
const DRAIN_POLL_MS = 2;
const PROMISES_POLL_MS = 50;
/** A database outage is logged as a warning only after SQL statements have been failing for this long. */
const OUTAGE_MS = 500;

/** How long a read waits for this worker to get a lease. While the database is up, rejoining takes less time. */
const LEASE_WAIT = { totalMs: 2 * LONGEST_TICK_MS, pollMs: 10 } as const;

const stepper = createStepper(ownershipMachine);

/**
 * A worker process of the PostgreSQL store. It acquires and releases partitions in the database as directed by
 * `ownershipMachine`, and runs the actors in the partitions that it owns.
 */
export class Worker {
  readonly events = new Subject<WorkerEvent>();
  /** Emits an error message once if the worker fails permanently. The message tells the operator what to do. */
  readonly failures = new ReplaySubject<string>(1);
  failure: string | null = null;
  /** The reason why this worker currently cannot use the database, or null if it can. */
  outageReason: string | null = null;
  /**
   * Counters for metrics: how often this worker lost its session, and how often the database lost confirmed commits.
   */
  readonly counts = { lostSessions: 0, rollbacks: 0 };
  /** Emits the duration of each commit, in milliseconds. */
  readonly commitTimes = new Subject<number>();
  readonly clock = new DatabaseClock();
  readonly #code: CodeFingerprints;
  readonly #options: WorkerOptions;
  readonly #sizes: StoreDependencies['sizes'];
  readonly #chart = new ChartActor('ownership', stepper);
  readonly #timers = new NamedTimers();
  readonly #stopped = new ReplaySubject<void>(1);
  #ownership: Ownership | null = null;
  /**
   * The session whose lease makes client reads safe. It outlives `#ownership`, so that a worker can still serve reads
   * during shutdown, after handing over its partitions. It is cleared when the worker tries to rejoin.
   */
  #reader: Session | null = null;
  /**
   * The index of this worker's latest confirmed commit. The worker sends it when it rejoins, so that the database can
   * detect data loss. `session` is the id of the worker's previous session, or null if that session committed nothing.
   */
  #known: { readonly session: string | null; readonly index: number } = { session: null, index: 0 };
  #announcedMs = Number.NEGATIVE_INFINITY;
  #fullMailboxes: ReadonlySet<string> = new Set();
  #outage: { readonly sinceMs: number; isLogged: boolean } | null = null;
  #hasLoggedObstacle = false;
  /** Whether the partitions had requests for permits when this worker last acquired some. */
  #hasAcquiredPermits = false;
  #isAwake = false;
  #isLeaving = false;
  /** The number of partitions that this worker should have, as of its latest renewal. */
  #share = PARTITIONS;
  /** The time at which the stop timeout expires, on the monotonic clock. */
  #moveByMs = 0;
  #codes: readonly CodeFingerprints[] = [];
  #knownTopology: KnownTopology | undefined;
  #skipped: Topology['skipped'] = [];
  /** Lost commits below this index have already been reported. This prevents reporting the same data loss twice. */
  #reportedIndex = 0;

  constructor(options: WorkerOptions) {
    this.#options = options;
    this.#code = describeCode(options.types);
    const targetMs = options.leaseMs / RENEWALS_PER_LEASE;
    this.#sizes = { reads: new TransferSize(targetMs), commits: new TransferSize(targetMs) };
    listen(this.#chart.outlet, (effect) => this.#carryOut(effect));
    this.#chart.start(undefined);
  }

  /** The `Owner` that runs this worker's actors, or null while the worker has no session. */
  get owner(): Owner | null {
    return this.#ownership?.owner ?? null;
  }

  /** The id of the session in which this worker commits, or an empty string while it has none. */
  get sessionId(): string {
    return this.#ownership?.session.id ?? '';
  }

  get hasLease(): boolean {
    return this.#ownership?.session.leaseHolds === true;
  }

  /** Whether this worker holds a lease, and may therefore serve client reads. */
  get mayRead(): boolean {
    return this.#reader?.leaseHolds === true;
  }

  /**
   * Waits briefly for a valid lease, and returns its session. A new database server serves nothing until all old leases
   * have expired, so the server that granted this lease still has the latest state.
   * @throws HttpError 503 if the worker has no lease
   */
  async requireLease(): Promise<Session> {
    const endMs = monotonicMs() + LEASE_WAIT.totalMs;
    while (!this.mayRead) {
      if (this.#outage !== null || this.isStopping || monotonicMs() > endMs)
        throw unavailable(this.outageReason ?? 'this worker has no lease');
      await pause(LEASE_WAIT.pollMs);
    }
    return this.#reader!;
  }

  /**
   * Runs a linearizable SELECT for a client.
   * @throws HttpError 503 if the worker has no lease, or DatabaseFailure if the statement fails
   */
  readonly read: Query = async (text, values) => {
    const session = await this.requireLease();
    // If the worker has rejoined in the meantime, the statement failed because of the old lease. Retry with the new.
    return session
      .read<never>(text, values)
      .catch((error) => (session === this.#reader ? Promise.reject(error) : this.read(text, values)));
  };

  get partitions(): number {
    return this.#chart.snapshot.context.held.length;
  }

  get isStopping(): boolean {
    return this.#chart.snapshot.context.isStopping;
  }

  /** Reports whether another worker runs a different machine for this actor type, as in a rolling deploy. */
  readonly hasOtherCode = (type: string): boolean => differsIn(type, this.#code, this.#codes);

  /** Reports whether this worker currently owns the named actor and accepts requests for it. */
  holds(name: string): boolean {
    return this.#ownership?.store.share.holds(name) === true;
  }

  /**
   * Checks a commit index that a client claims to have seen. If the index is in a range that the database has skipped,
   * that commit was lost, and the data loss is logged.
   */
  witness(index: number | null | undefined): void {
    if (index == null || index < this.#reportedIndex) return;
    const [, end] = this.#skipped.find(([first, end]) => first <= index && index < end) ?? [];
    if (end !== undefined) this.#reportLoss(end, `the index ${index}, which a client claims to have seen`);
  }

  /** Checks immediately whether this worker should acquire or release partitions. */
  rebalance(): void {
    this.#tell({ type: 'tick' });
  }

  /** Looks for the messages and permits that other workers have stored for this one. */
  fetchMessages(): void {
    this.#ownership?.store.fetchMessages();
    this.#ownership?.store.permits.poll();
  }

  /** Shuts the worker down. It releases each partition once its promises have finished and its steps are committed. */
  async stop(): Promise<void> {
    if (!this.#isLeaving) this.#moveByMs = monotonicMs() + this.#options.stopTimeoutMs;
    this.#isLeaving = true;
    this.#options.executor.isDraining = true;
    const mustWait = () => this.failure === null && this.#listBusy().length > 0;
    // The renewal tells the other workers that this one is leaving.
    if (mustWait()) this.rebalance();
    while (mustWait()) await sleep(PROMISES_POLL_MS);
    // The last long promise may have ended since the latest poll. No short one must start from now on.
    this.#pollPromises();
    this.#tell({ type: 'stop' });
    return new Promise((resolve) => this.#stopped.subscribe(resolve));
  }

  /** Stops the worker permanently. `reason` tells the operator what to do. */
  fail(reason: string): void {
    if (this.failure !== null) return;
    this.failure = reason;
    this.failures.next(reason);
    this.#tell({ type: 'stop' });
  }

  get #stopTimeout(): StopTimeout {
    return { timeoutMs: this.#options.stopTimeoutMs, leftMs: this.#moveByMs - monotonicMs() };
  }

  /** Lists the partitions with promises whose stop timeout has not expired. */
  #listBusy(): readonly number[] {
    return [...new Set(this.owner?.listAwaited(this.#stopTimeout).map(partitionOf))];
  }

  /** Notes this worker's share. The stop timeout counts from the latest change that has left it a surplus. */
  #setShare(share: number): void {
    const isWaiting = this.#isLeaving || (share === this.#share && this.partitions > share);
    if (!isWaiting) this.#moveByMs = monotonicMs() + this.#options.stopTimeoutMs;
    this.#share = share;
  }

  get #isHandingOver(): boolean {
    return this.#isLeaving || this.partitions > this.#share;
  }

  /** Lists the partitions in which a handover waits for promises. There are none without a handover. */
  #listBusyForHandover(): readonly number[] {
    return this.#isHandingOver ? this.#listBusy() : [];
  }

  /** Lets the promises run out in the partitions that will move, and repeats that until they have moved. */
  #windDown({ owner, session }: Ownership, busy: readonly number[]): void {
    if (!this.#isHandingOver) return owner.windDown(null);
    const { idle, waiting } = splitSurplus(this.#chart.snapshot.context.held, this.#share, busy);
    const surplus = new Set([...idle, ...waiting].map(([partition]) => partition));
    // A leaving worker has a share only if no other one stays. It then releases all its partitions together.
    const movesAsOne = this.#isLeaving && this.#share > 0;
    const partOf = (name: string) => {
      if (movesAsOne) return 0;
      return surplus.has(partitionOf(name)) ? partitionOf(name) : null;
    };
    owner.windDown({ partOf, ...this.#stopTimeout });
    session.timers.set('wind-down', PROMISES_POLL_MS, () => this.#pollPromises());
  }

  #pollPromises(): void {
    if (this.#ownership === null) return;
    const busy = this.#listBusyForHandover();
    this.#windDown(this.#ownership, busy);
    if (splitSurplus(this.#chart.snapshot.context.held, this.#share, busy).idle.length > 0) this.rebalance();
  }

  get #tickMs(): number {
    return Math.min(LONGEST_TICK_MS, this.#options.leaseMs / RENEWALS_PER_LEASE);
  }

  #tell(event: OwnershipEvent): void {
    if (this.#chart.snapshot.status === 'active') emit(this.#chart.inbox, event);
    if (this.#chart.snapshot.status === 'active') return;
    this.#timers.clearAll();
    this.#stopped.next();
  }

  #carryOut(effect: OwnershipEffect): void {
    if (effect.type === 'join') return void this.#join();
    if (effect.type === 'wait') return this.#timers.set('tick', this.#tickMs, () => this.rebalance());
    const ownership = this.#ownership!;
    if (effect.type === 'abandon') this.#abandon(ownership);
    else if (effect.type === 'drain') this.#drain(ownership, effect.claims);
    else if (effect.type === 'renew') ownership.session.run(() => this.#renew(ownership));
    else if (effect.type === 'acquire') ownership.session.run(() => this.#acquire(ownership, effect.share));
    else if (effect.type === 'release') ownership.session.run(() => this.#release(ownership, effect));
    else if (effect.claims.length > 0) {
      ownership.store.adopt(effect.claims, this.#hasAcquiredPermits);
      ownership.owner.adopt();
      this.events.next({ type: 'adopted' });
    }
  }

  /** Why this worker must own no partitions; otherwise null. */
  get #obstacle(): string | null {
    return this.#options.executor.problem ?? this.clock.problem;
  }

  /** Reads the database's clock, and reports whether this worker may join. */
  async #checkFitness(): Promise<boolean> {
    const { database, log } = this.#options;
    try {
      const topology = await this.clock.read(() => database.call<Timed<Topology> | null>('topology'));
      if (topology !== null && !this.#adoptFormat(topology)) return false;
    } catch (error) {
      if (!(error instanceof DatabaseFailure)) throw error;
      this.#onStatement(error);
      return false;
    }
    const obstacle = this.#obstacle;
    if (obstacle !== null) {
      this.outageReason = `this worker takes no partitions: ${obstacle}`;
      if (!this.#hasLoggedObstacle) log.warn(this.outageReason);
    }
    this.#hasLoggedObstacle = obstacle !== null;
    return obstacle === null;
  }

  /** Adopts the cluster format. Stops the worker and returns false if it can no longer use the store. */
  #adoptFormat({ version, cluster }: Topology): boolean {
    const fault = this.#options.database.adoptFormat(version, cluster);
    if (fault !== null) this.fail(`${fault.message}; ${fault.hint}`);
    return fault === null;
  }

  /** Gives up all partitions at once. Uncommitted steps are discarded, as they may have a wrong time. */
  #resign({ session }: Ownership, obstacle: string): void {
    const { database, log } = this.#options;
    log.warn(`this worker gives up its ${counted(this.partitions, 'partition')}: ${obstacle}`);
    this.outageReason = `this worker takes no partitions: ${obstacle}`;
    this.#hasLoggedObstacle = true;
    this.#tell({ type: 'lost' });
    // If this fails, the other workers take over when the lease expires.
    database.call('end_sessions', [session.id]).catch(() => {});
  }

  async #join(): Promise<void> {
    const { id, process, database, leaseMs, log } = this.#options;
    const address = await this.#options.address;
    if (address === null) return this.#tell({ type: 'join.failed' });
    this.#reader = null;
    if (!(await this.#checkFitness())) return this.#tell({ type: 'join.failed' });
    const [own, sentMs] = [randomId(), monotonicMs()];
    const values = [
      own,
      process,
      id,
      address,
      packageVersion(),
      JSON.stringify(this.#code),
      leaseMs,
      this.#known.session,
      this.#known.index,
      database.format.current,
      database.format.supported.newest,
    ];
    const joined = await database.call<Joined | string>('join_cluster', ...values).then(
      (result) => {
        this.#onStatement(null);
        if (typeof result !== 'string') return result;
        this.outageReason = result;
        return null;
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
    this.#reader = this.#ownership.session;
    startSweeping(this.#ownership.session, this.#ownership.store.ackedBelow);
    shortenRetentions(this.#ownership.session, this.#options.types);
    this.#tell({ type: 'joined' });
  }

  #reportLoss(index: number, lack: string): void {
    const { database, log } = this.#options;
    this.#reportedIndex = index;
    this.counts.rollbacks += 1;
    log.error(
      `${database.title} has gone back in time: it lacks ${lack}. Actors continue from their earlier states. A restore or ` +
        'a failover to an asynchronous standby can cause this; see docs/postgres.md',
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
      skewMs: this.clock.skewMs,
      onCommit: (changes, ms) => {
        this.commitTimes.next(ms);
        this.#wake();
        this.events.next({ type: 'committed', changes });
      },
      onSent: (partitions) => this.events.next({ type: 'sent', partitions }),
      isFull: (name) => this.#fullMailboxes.has(name),
      hasPeers: () => this.#knownTopology?.topology.sessions.length !== 1,
      sizes: this.#sizes,
    });
    const deps = {
      ...this.#options,
      timers: session.timers,
      wallMs,
      hasOtherCode: this.hasOtherCode,
      publishProgress: (progress: EmittedProgress) => this.events.next({ type: 'progress', progress }),
      observer: () => null,
      wake: () => this.#wake(),
    };
    return { session, store, owner: new Owner(store, deps) };
  }

  #wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    afterThisTurn(() => {
      this.#isAwake = false;
      // Check the lease explicitly: after a process pause, this callback may run before the lease expiry timer fires.
      if (!this.hasLease) return;
      const ownership = this.#ownership!;
      const obstacle = this.#obstacle;
      if (obstacle !== null) return this.#resign(ownership, obstacle);
      const { owner, store } = ownership;
      owner.work(countTurns(owner.queued, store.isCommitting));
    });
  }

  async #renew(ownership: Ownership): Promise<void> {
    const { session, store, owner } = ownership;
    const { database, leaseMs } = this.#options;
    const known = this.#knownTopology;
    const { changed } = await session.callAndRenew(() =>
      this.clock.read(() =>
        database.call<Timed<{ changed?: KnownTopology }> | null>(
          'renew',
          session.id,
          leaseMs,
          session.confirmedIndex,
          JSON.stringify(owner.fullMailboxes),
          this.#isLeaving,
          known?.digest ?? null,
        ),
      ),
    );
    this.#knownTopology = changed ?? known!;
    const { topology } = this.#knownTopology;
    const { version, sessions, owners } = topology;
    // The next renewal returns the result.
    if (this.#adoptFormat(topology) && version < database.format.supported.newest)
      session.run(() => session.attempt(() => database.call<void>('raise_format')));
    this.#skipped = topology.skipped;
    this.#codes = topology.codes;
    this.#fullMailboxes = new Set(sessions.flatMap(({ full }) => full));
    this.events.next({ type: 'topology', topology });
    // If this worker has no partitions, ask the other workers to rebalance. This is rate-limited: the request makes
    // them renew their leases at once, and each renewal runs this code, so two workers without partitions would
    // otherwise trigger each other forever.
    if (this.partitions === 0 && monotonicMs() >= this.#announcedMs + this.#tickMs) {
      this.#announcedMs = monotonicMs();
      this.events.next({ type: 'rebalance' });
    }
    // Poll on every lease renewal, in case a notification from another worker was lost.
    store.fetchMessages();
    store.permits.poll();
    this.#wake();
    const staying = sessions.filter(({ isLeaving }) => !isLeaving);
    const sharing = staying.length > 0 ? staying : sessions;
    const rank = sharing.findIndex((one) => one.session === session.id);
    const renewal = {
      total: PARTITIONS,
      free: owners.filter((one) => one === null).length,
      sessions: sharing.length,
      rank: rank === -1 ? null : rank,
      owned: owners.flatMap((one, partition) => (one === session.id ? partition : [])),
    };
    this.#setShare(shareOf(renewal));
    const busy = this.#listBusyForHandover();
    this.#windDown(ownership, busy);
    this.#tell({ type: 'renewed', ...renewal, busy });
  }

  async #acquire({ session, store }: Ownership, share: number): Promise<void> {
    const { database, log } = this.#options;
    const result = await session.retry(() =>
      database.call<{ index: number; hasPermits: boolean; claims: Claim[] } | null>(
        'acquire',
        session.id,
        share,
      ),
    );
    if (result === null) return session.refused();
    if (result.claims.length !== this.partitions)
      log.info(`this worker owns ${result.claims.length} of ${PARTITIONS} partitions`);
    store.skipTo(result.index);
    this.#hasAcquiredPermits = result.hasPermits;
    this.#tell({ type: 'acquired', claims: result.claims });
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
    owner.close();
    session.close();
    this.events.next({ type: 'abandoned', inDoubt: store.inDoubt });
  }

  #onStatement(failure: DatabaseFailure | null): void {
    const { database, log } = this.#options;
    if (failure === null) {
      if (this.#outage?.isLogged) log.warn(`${database.title} responds again`);
      [this.#outage, this.outageReason] = [null, null];
      return;
    }
    this.outageReason = `the database does not respond: ${failure.message}`;
    this.#outage ??= { sinceMs: monotonicMs(), isLogged: false };
    if (this.#outage.isLogged || monotonicMs() < this.#outage.sinceMs + OUTAGE_MS)
      return log.debug(this.outageReason);
    this.#outage.isLogged = true;
    log.warn(`cannot use ${database.title}: ${failure.message}; this worker keeps trying`);
  }
}

/** Returns how many of the waiting actors should run now. 0 means: wait for the in-flight commit to finish. */
function countTurns(queued: number, isCommitting: boolean): number {
  // While a commit is in flight, wait for more steps unless enough are queued. Each batch has a fixed cost, and a new
  // batch could not be committed yet anyway.
  if (isCommitting) return queued === 0 || queued >= WORTH_A_BATCH ? Number.POSITIVE_INFINITY : 0;
  // Run only half of a long queue, so that the database commits that half while the worker runs the rest. Otherwise all
  // clients get their responses at once and send their next requests at once, so the worker and the database take turns
  // being idle.
  return queued > WORTH_TWO_BATCHES ? Math.ceil(queued / 2) : Number.POSITIVE_INFINITY;
}
