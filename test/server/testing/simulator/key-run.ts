import { isDefinite } from '../../../../machines/error-codes.ts';
import { type KeyValue, rangeOfKey, rangeOfPrefix } from '../../../../machines/register/values.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { awaitTurn } from '../../../../src/client/lock.ts';
import { yieldToEventLoop } from '../../../../src/core/platform/clock.ts';
import { INLINE_BYTES } from '../../../../src/core/replica/raft/registers/key-items.ts';
import { unlessCorrupt } from '../../../../src/core/replica/raft/state-items.ts';
import type { ActorStep } from '../../../../src/core/runtime/chart-actor.ts';
import type { Timers } from '../../../../src/core/runtime/ports.ts';
import { advance, runToEnd } from '../../../../src/core/util/sliced.ts';
import type { StoreResponse } from '../../../../src/server/actors/actor-service.ts';
import { ActorTypes } from '../../../../src/server/actors/model/actor-types.ts';
import { awaitReadable } from '../../../../src/server/routes/raft-requests.ts';
import { PROMPT_COMMIT_MS } from '../../../../src/server/stores/raft/keys/leases.ts';
import { LEASE_CHECK_MS } from '../../../../src/server/stores/raft/lease-timer.ts';
import type { ClusterNode } from '../../../../src/server/stores/raft/node.ts';
import { simulatedCore } from '../../../../src/server/testing/simulator/actor-run.ts';
import { HttpError } from '../../../../src/server/util/http-error.ts';
import { actorProtocol } from '../../../../src/server/wire/actor-messages.ts';
import type { ClientOperation } from '../../../../src/server/wire/operations.ts';
import {
  type KeyTransaction,
  type TransactionResult,
  type TransactionStep,
  transactionOf,
} from '../../../../src/server/wire/transactions.ts';
import type { EventType, HistoryEvent } from '../../../../src/tools/histories/history.ts';
import { checkTransactions } from '../../../../src/tools/histories/transactions/check.ts';
import type { SimulatedHost } from '../../../../src/tools/simulator/host.ts';
import { drawOptions } from '../../../../src/tools/simulator/options.ts';
import { type Phase, until } from '../../../../src/tools/simulator/run.ts';
import { LogRun } from '../../../../src/tools/simulator/stores/log-run.ts';
import { WORKLOADS } from '../../../../src/tools/workloads/index.ts';
import type { Workload } from '../../../../src/tools/workloads/workload.ts';
import {
  checkLeases,
  checkListing,
  checkLocks,
  checkWatch,
  type HeldLease,
  type Listing,
  type Watched,
} from './key-checkers.ts';
import { listChanges, ServedReferenceState } from './served-reference.ts';

/** Ends one round of a client, whose node is down or whose lease has ended. */
class GaveUp extends Error {}

const LISTS = ['list/a', 'list/b', 'list/c'];
const TIMEOUT_MS = 1000;
const DISK_PAUSE_MS = 250;
/** The longest pause between two slices of an entry, and the share of pauses that get a fault of their own. */
const PAUSES = { maxMs: 3, faultShare: 0.02 } as const;
/** Nearly every read takes several slices. */
const SLICE_BUDGET = 2;
const TYPES = new ActorTypes([]);

/** Simulates the nodes of `actorum serve` under a seed's faults, with clients of transactions, locks and watches. */
export class KeyRun extends LogRun {
  readonly #random = this.prng.fork();
  readonly #history: HistoryEvent[] = [];
  readonly #watches: Watched[] = [];
  readonly #listings: Listing[] = [];
  readonly #leases: HeldLease[] = [];
  readonly #errors: string[] = [];
  #lastElement = 0;
  #interruptions = 0;
  #hasResumedClient = false;

  constructor(seed: number, seconds = 4) {
    const create = simulatedCore(() => TYPES);
    // A small history is trimmed all the time.
    const historyBytes = seed % 3 === 0 ? 4000 : 40_000;
    // With a tiny heap, entries wait for checkpoints that Raft has not planned.
    const heapBytes = seed % 5 < 2 ? 50_000 : undefined;
    const limits = { historyBytes, heapBytes, sliceCost: 1 + (seed % 4) };
    super({ ...drawOptions(seed, 'lin-kv'), seconds, opsPerSecond: 0, keys: 1 }, () => {}, null, {
      workload: WORKLOADS.find(({ name }) => name === 'lin-kv') as Workload,
      wireProtocol: actorProtocol(),
      reference: ServedReferenceState,
      createCore: (id, ids, disk, ports, options, streams) =>
        create(
          id,
          ids,
          disk,
          { ...ports, timers: this.#watchPauses(id, ports.timers) },
          { ...options, ...limits },
          streams,
        ),
    });
  }

  /** Performs the run. Returns what is wrong, and how much was checked. */
  async check() {
    while (!this.isOver) {
      this.#hasResumedClient = false;
      this.advance(Number.POSITIVE_INFINITY, () => this.#hasResumedClient);
      // Virtual time stands still until the client waits again, so the run stays deterministic.
      await yieldToEventLoop();
    }
    const { failure } = this.run();
    const changes = listChanges(this.invariants.reference);
    const { verdict, committed } = checkTransactions(this.#history);
    const problems = [
      failure,
      ...this.#errors,
      verdict === 'illegal' ? 'the transactions are not strictly serializable' : null,
      ...this.#watches.map((watch) => checkWatch(watch, changes)),
      ...this.#listings.map((listing) => checkListing(listing, changes)),
      checkLocks(this.#leases),
      checkLeases(this.#leases),
    ];
    return {
      problems: problems.filter((problem) => problem !== null),
      transactions: committed,
      interruptions: this.#interruptions,
      events: this.#watches.flatMap(({ batches }) => batches.flat()).length,
      locks: this.#leases.filter(({ lock }) => lock !== null).length,
      expiries: this.#leases.filter(({ expiredMs }) => expiredMs !== null).length,
    };
  }

  protected override *beforeClients(): Phase {
    yield* super.beforeClients();
    for (let i = 0; i < 2; i += 1) void this.#repeat(() => this.#append());
    for (let i = 0; i < 3; i += 1) void this.#repeat(() => this.#holdLock());
    void this.#repeat(() => this.#readLists());
    void this.#repeat(() => this.#listAll());
    for (const prefix of ['', 'list/', 'list/a']) void this.#repeat(() => this.#watch(prefix));
  }

  protected override *recover(): Phase {
    yield* super.recover();
    yield* this.#grantInDiskPause();
    const haveEnded = () =>
      this.cluster.hosts.some((host) => host.leads && nodeOf(host)?.keys.leases.count === 0);
    yield until(this.schedule.nowMs + 5000, haveEnded);
    invariant(haveEnded(), 'every abandoned lease ends', () => this.#leases);
  }

  override onStep(host: SimulatedHost, step: ActorStep): void {
    super.onStep(host, step);
    const { type, ttlMs } = step.event as { readonly type: string; readonly ttlMs: number };
    if ((type !== 'expire' && type !== 'grant') || step.effects.length === 0) return;
    const lease = this.#leases.find(({ id }) => step.actor === `lease ${id}`)!;
    if (type === 'expire') lease.expiredMs ??= this.schedule.nowMs;
    // The first node applies a grant when it commits.
    else lease.lastsUntilMs ||= this.schedule.nowMs + ttlMs - PROMPT_COMMIT_MS;
  }

  /** Lets time pass between the slices of a node's entries, and compares its keys with the reference in each pause. */
  #watchPauses(id: string, timers: Timers): Timers {
    const set: Timers['set'] = (name, delayMs, fire) => {
      if (name !== 'apply') return timers.set(name, delayMs, fire);
      const host = this.cluster.hosts.find((one) => one.name === id)!;
      if (this.#isActive && this.#random.chance(PAUSES.faultShare))
        this.schedule.after(0, () => this.#interrupt(host));
      timers.set(name, this.#isActive ? this.#random.between(1, PAUSES.maxMs) : delayMs, () => {
        unlessCorrupt(() => this.onCheckpoint(host));
        fire();
      });
    };
    return { ...timers, set };
  }

  /** Crashes a node in the middle of its work, or makes it hand over. */
  #interrupt(host: SimulatedHost): void {
    if (!host.isRunning || !host.isDiskSound) return;
    this.#interruptions += 1;
    if (host.leads && this.#random.chance(0.5)) return host.transferLeadership(this.#pickHost().name);
    this.onCrash(host);
    host.crash();
    host.start();
  }

  #transferLeadership(): void {
    const leader = this.cluster.hosts.find((host) => host.isRunning && host.leads);
    if (this.#isActive) leader?.transferLeadership(this.#pickHost().name);
  }

  /** Appends to some lists and reads the others, on condition that the former have not changed since it read them. */
  async #append(): Promise<void> {
    const found = this.#readLocally(this.#pickHost(), transactionOf(...LISTS.map(get)));
    if (found === null) return;
    const lists = LISTS.map((key, i) => ({
      key,
      item: itemsOf(found, i)[0],
      element: this.#random.chance(0.5) ? ++this.#lastElement : null,
    }));
    const steps = lists.map(({ key, item, element }) =>
      element === null ? get(key) : put(key, [...((item?.value ?? []) as Json[]), element]),
    );
    const other: TransactionStep = this.#random.chance(0.3)
      ? { type: 'delete', range: rangeOfPrefix('other/'), returnsPrevious: false }
      : put(`other/${this.#lastElement}`, `${this.#lastElement}`.padEnd(INLINE_BYTES));
    const compare = lists.flatMap(({ key, item, element }) =>
      element === null ? [] : isWrittenAt(key, item?.written ?? 0),
    );
    const describe = (result?: TransactionResult) =>
      lists.map(({ key, element }, i) =>
        element === null
          ? ['r', key, (result && itemsOf(result, i)[0]?.value) ?? null]
          : ['append', key, element],
      );
    const complete = this.#invoke(describe());
    const result = await this.#transact({ ...transactionOf(...steps, other), compare });
    if (typeof result === 'string') complete(result, describe());
    else if (result.succeeded) complete('ok', describe(result));
    else complete('fail', describe());
  }

  /** Reads the first list at once, and the others later at the same revision, as further pages do. */
  async #readLists(): Promise<void> {
    const host = this.#pickHost();
    const complete = this.#invoke(LISTS.map((key) => ['r', key, null]));
    const first = await this.#read(host, transactionOf(...LISTS.slice(0, 1).map(get)));
    await this.#sleep(100);
    const { revision } = first;
    const rest = await this.#read(
      host,
      transactionOf(...LISTS.slice(1).map((key) => ({ ...get(key), revision }))),
      revision,
    );
    const whole = { ...first, results: [...first.results, ...rest.results] };
    complete(
      'ok',
      LISTS.map((key, i) => ['r', key, itemsOf(whole, i)[0]?.value ?? null]),
    );
  }

  /** Lists and counts all keys, so slowly that writes, checkpoints and snapshots fall between the slices. */
  async #listAll(): Promise<void> {
    const all = { ...get(''), range: rangeOfPrefix('') };
    const result = await this.#read(
      this.#pickHost(),
      transactionOf(all, { ...all, returns: 'count' }),
      0,
      100,
    );
    const { count } = result.results[1] as { readonly count: number };
    this.#listings.push({ revision: result.revision, items: itemsOf(result, 0), count });
  }

  /** Queues for a lock, and renews its lease at random times. It may give up, release the lock, or abandon it. */
  async #holdLock(): Promise<void> {
    const id = String(this.#leases.length + 1);
    const ttlMs = this.#random.pick([200, 500, 1200]);
    const lease: HeldLease = { id, lastsUntilMs: 0, revokedMs: null, expiredMs: null, lock: null };
    this.#leases.push(lease);
    for (let round = 0; round < 12 && this.#isActive; round += 1) {
      const sentMs = this.schedule.nowMs;
      const answer = await this.#ask(
        round === 0 ? { type: 'lease', action: 'grant', id, ttlMs } : { type: 'renew_leases', ids: [id] },
      );
      const outcome = answer?.outcome;
      if (outcome?.type === 'renew_leases_ok' ? outcome.ttlsMs[0] === 0 : outcome?.type !== 'lease_ok')
        return;
      lease.lastsUntilMs = Math.max(lease.lastsUntilMs, sentMs + ttlMs);
      if (round === 0) void this.#attempt(this.#acquire(lease));
      if (lease.lock !== null && this.#random.chance(0.15)) break;
      // A leader may repeat an expiry long after a renewal has overtaken it.
      if (this.#random.chance(0.4)) void this.#ask({ type: 'lease', action: 'expire', id });
      // Most renewals are in time, and stay in the leader's memory. The others race with the expiry, also of a new leader.
      const isLate = this.#random.chance(0.25);
      if (isLate && round > 1 && this.#random.chance(0.6)) this.#transferLeadership();
      await (isLate ? this.#sleep(ttlMs + LEASE_CHECK_MS, ttlMs) : this.#sleep(0.7 * ttlMs, 0.2 * ttlMs));
    }
    if (this.#random.chance(0.4) || !this.#isActive) return;
    lease.revokedMs = this.schedule.nowMs;
    await this.#ask({ type: 'lease', action: 'revoke', id });
  }

  /** Asks for a lease while all disks pause, and never renews it. */
  *#grantInDiskPause(): Phase {
    const id = String(this.#leases.length + 1);
    this.#leases.push({ id, lastsUntilMs: 0, revokedMs: null, expiredMs: null, lock: null });
    for (const host of this.cluster.hosts) this.schedule.after(DISK_PAUSE_MS, host.freezeDisk());
    void this.#ask({ type: 'lease', action: 'grant', id, ttlMs: 500 });
    yield until(this.schedule.nowMs + 2 * DISK_PAUSE_MS, () => false);
  }

  /** Waits for the lock with the client library's own algorithm. */
  async #acquire(lease: HeldLease): Promise<void> {
    const { id } = lease;
    const askedMs = this.schedule.nowMs;
    const queued = await this.#transact(transactionOf(put(`lock/${id}`, 1, id), put(`up/${id}`, 1, id)));
    if (typeof queued === 'string') return;
    const token = queued.revision;
    const query = {
      ...transactionOf({ ...get(''), range: rangeOfPrefix('lock/') }),
      compare: [isWrittenAt(`lock/${id}`, token)],
    };
    const list = async () => {
      const result = await this.#read(this.#pickHost(), query);
      if (!result.succeeded || !this.#isActive) throw new GaveUp();
      return itemsOf(result, 0);
    };
    const awaitDeparture = async ({ key }: { readonly key: string; readonly created: number }) => {
      do await this.#sleep(300);
      while ((await list()).some((item) => item.key === key));
    };
    await awaitTurn(token, { list, awaitDeparture });
    lease.lock = { token, askedMs, grantedMs: this.schedule.nowMs };
  }

  /** Reads slowly, and moves from node to node, until the history no longer has its next changes. */
  async #watch(prefix: string): Promise<void> {
    const after = nodeOf(this.#pickHost())?.keys.history.floor ?? 0;
    const watched: Watched = { prefix, after, through: after, batches: [] };
    this.#watches.push(watched);
    let isCompacted = false;
    let isReady = true;
    while (!isCompacted && this.#isActive) {
      const host = this.#pickHost();
      const node = nodeOf(host);
      const watch = node?.keys.watches.open(
        LISTS.includes(prefix) ? rangeOfKey(prefix) : rangeOfPrefix(prefix),
        watched.through,
        {
          isReady: () => isReady,
          send: (changes) => {
            watched.batches.push(
              changes.map(({ revision, key, current }) => ({
                index: revision,
                name: `kv/${key}`,
                value: current?.value,
              })),
            );
            watched.through = changes.at(-1)?.revision ?? 0;
            isReady = this.#random.chance(0.7);
          },
          onCompacted: () => {
            isCompacted = true;
          },
        },
      );
      do {
        isReady = true;
        watch?.resume();
        if (watch?.isSynced)
          watched.through = Math.max(watched.through, node?.replica.stateMachine.revision ?? 0);
        await this.#sleep(400);
      } while (nodeOf(host) === node && this.#random.chance(0.8));
      watch?.cancel();
    }
  }

  #invoke(value: Json): (type: EventType, value: Json) => void {
    const process = this.#history.length;
    const add = (type: EventType, value: Json) =>
      this.#history.push({
        index: this.#history.length,
        timeMs: this.schedule.nowMs,
        process,
        type,
        f: 'txn',
        value,
      });
    add('invoke', value);
    return add;
  }

  /** Reads behind the routes' own barrier. `seen` is the token of a session, or null for a linearizable read. */
  async #read(
    host: SimulatedHost,
    transaction: KeyTransaction,
    seen: number | null = null,
    maxPauseMs = 3,
  ): Promise<TransactionResult> {
    const node = nodeOf(host);
    if (node === null) throw new GaveUp();
    const request = async (op: ClientOperation) =>
      (await this.#ask(op, node)) ?? Promise.reject(new GaveUp());
    const reaches = async (revision: number) => {
      await this.#sleep(100);
      return node.status().revision >= revision;
    };
    await awaitReadable({ id: node.id, status: () => node.status(), request, reaches }, seen);
    const work = node.keys.query(transaction);
    while (nodeOf(host) === node) {
      const slice = unlessCorrupt(() => advance(work, SLICE_BUDGET));
      if (slice?.value?.type === 'txn') return slice.value;
      if (slice === null || slice.done) break;
      await this.#sleep(maxPauseMs);
    }
    throw new GaveUp();
  }

  #readLocally(host: SimulatedHost, transaction: KeyTransaction): TransactionResult | null {
    const node = nodeOf(host);
    const result = node && unlessCorrupt(() => runToEnd(node.keys.query(transaction)));
    return result?.type === 'txn' ? result : null;
  }

  async #transact(transaction: KeyTransaction): Promise<TransactionResult | 'fail' | 'info'> {
    const outcome = (await this.#ask(transaction))?.outcome;
    if (outcome?.type === 'txn_ok') return JSON.parse(outcome.result) as TransactionResult;
    return outcome?.type === 'error' && isDefinite(outcome.code) ? 'fail' : 'info';
  }

  /** Returns undefined without an answer. A paused node handles the request when it resumes. */
  #ask(op: ClientOperation, node = nodeOf(this.#pickHost())): Promise<StoreResponse | undefined> {
    return new Promise((resolve) => {
      this.#resumeAfter(node === null ? 1 : TIMEOUT_MS, () => resolve(undefined));
      node?.ask(op, 300, (answer) => this.#resumeAfter(1, () => resolve(answer)));
    });
  }

  #sleep(maxMs: number, minMs = 1): Promise<void> {
    return new Promise((resolve) => this.#resumeAfter(this.#random.between(minMs, maxMs), resolve));
  }

  #resumeAfter(delayMs: number, resolve: () => void): void {
    this.schedule.after(delayMs, () => {
      this.#hasResumedClient = true;
      resolve();
    });
  }

  async #repeat(round: () => Promise<void>): Promise<void> {
    do {
      await this.#sleep(300);
      await this.#attempt(round());
    } while (this.#isActive);
  }

  #attempt(work: Promise<void>): Promise<void> {
    return work.catch((error) => {
      if (!(error instanceof GaveUp || error instanceof HttpError)) this.#errors.push(String(error));
    });
  }

  get #isActive(): boolean {
    return this.schedule.nowMs < this.options.seconds * 1000;
  }

  #pickHost(): SimulatedHost {
    return this.#random.pick(this.cluster.hosts.filter(({ hasRun }) => hasRun));
  }
}

function nodeOf({ node, failure }: SimulatedHost): ClusterNode | null {
  return failure === null ? ((node?.core ?? null) as ClusterNode | null) : null;
}

function get(key: string) {
  return { type: 'get', range: rangeOfKey(key), returns: 'values' } as const;
}

function put(key: string, value: Json, lease: string | null = null): TransactionStep {
  return { type: 'put', key, content: { value, encoding: null }, lease, returnsPrevious: false };
}

function isWrittenAt(key: string, operand: number) {
  return { range: rangeOfKey(key), field: 'written', operator: '=', operand } as const;
}

function itemsOf({ results }: TransactionResult, step: number): readonly KeyValue[] {
  const result = results[step];
  return result?.type === 'get' ? result.items : [];
}
