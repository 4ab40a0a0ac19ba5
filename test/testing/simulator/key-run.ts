import { invariant } from '../../../machines/assert.ts';
import type { Json } from '../../../machines/json.ts';
import {
  type Step,
  type Transaction,
  type TransactionResult,
  transactionOf,
} from '../../../machines/keys/transactions.ts';
import { type KeyValue, rangeOfKey, rangeOfPrefix } from '../../../machines/keys/values.ts';
import { isDefinite, type KeyOperation } from '../../../machines/operations.ts';
import type { Answer } from '../../../src/actors/actor-service.ts';
import { ActorTypes } from '../../../src/actors/model/actor-types.ts';
import { unlessDamaged } from '../../../src/replica/raft/state-items.ts';
import type { ActorStep } from '../../../src/runtime/chart-actor.ts';
import type { ClusterNode } from '../../../src/stores/raft/node.ts';
import type { EventType, HistoryEvent } from '../../../src/testing/histories/history.ts';
import { checkTransactions } from '../../../src/testing/histories/transactions/check.ts';
import { simulatedCore } from '../../../src/testing/simulator/actor-run.ts';
import type { SimulatedHost } from '../../../src/testing/simulator/host.ts';
import { LogRun } from '../../../src/testing/simulator/log-run.ts';
import { drawOptions } from '../../../src/testing/simulator/options.ts';
import { type Phase, until } from '../../../src/testing/simulator/run.ts';
import { WORKLOADS } from '../../../src/testing/workloads/index.ts';
import type { Workload } from '../../../src/testing/workloads/workload.ts';
import { checkLeases, checkLocks, checkWatch, type HeldLease, type Watched } from './key-checkers.ts';

/** A part of a client. It yields a function that starts something, and calls back when the client may go on. */
type Script<Result = void> = Generator<(resume: () => void) => void, Result, undefined>;

const LISTS = ['list/a', 'list/b', 'list/c'];
const TIMEOUT_MS = 1000;
const TYPES = new ActorTypes([]);

/** Simulates the nodes of `actorum serve` under a seed's faults, with clients of transactions, locks and watches. */
export class KeyRun extends LogRun {
  readonly #random = this.prng.fork();
  readonly #history: HistoryEvent[] = [];
  readonly #watches: Watched[] = [];
  readonly #leases: HeldLease[] = [];
  #lastElement = 0;

  constructor(seed: number) {
    const create = simulatedCore(() => TYPES);
    // A small history is trimmed all the time.
    const historyBytes = seed % 3 === 0 ? 4000 : 40_000;
    super({ ...drawOptions(seed, 'lin-kv'), seconds: 4, opsPerSecond: 0, keys: 1 }, () => {}, null, {
      workload: WORKLOADS.find(({ name }) => name === 'lin-kv') as Workload,
      createCore: (id, ids, disk, ports, options, streams) =>
        create(id, ids, disk, ports, { ...options, historyBytes }, streams),
    });
  }

  /** Performs the run. Returns what is wrong, and how much was checked. */
  check() {
    const { failure } = this.run();
    const changes = this.invariants.reference.listChanges();
    const { verdict, committed } = checkTransactions(this.#history);
    const problems = [
      failure,
      verdict === 'illegal' ? 'the transactions are not strictly serializable' : null,
      ...this.#watches.map((watch) => checkWatch(watch, changes)),
      checkLocks(this.#leases),
      checkLeases(this.#leases),
    ];
    return {
      problems: problems.filter((problem) => problem !== null),
      transactions: committed,
      events: this.#watches.flatMap(({ batches }) => batches.flat()).length,
      locks: this.#leases.filter(({ lock }) => lock !== null).length,
      expiries: this.#leases.filter(({ expiredMs }) => expiredMs !== null).length,
    };
  }

  protected override *beforeClients(): Phase {
    yield* super.beforeClients();
    for (let i = 0; i < 2; i += 1) {
      this.#repeat(() => this.#append());
      this.#repeat(() => this.#holdLock());
    }
    this.#repeat(() => this.#readLists());
    for (const prefix of ['', 'list/', 'list/a']) this.#repeat(() => this.#watch(prefix));
  }

  protected override *recover(): Phase {
    yield* super.recover();
    const haveEnded = () =>
      this.cluster.hosts.some((host) => host.leads && nodeOf(host)?.keys.leases.list().length === 0);
    yield until(this.schedule.nowMs + 5000, haveEnded);
    invariant(haveEnded(), 'every abandoned lease ends', () => this.#leases);
  }

  override onStep(host: SimulatedHost, step: ActorStep): void {
    super.onStep(host, step);
    if (step.event.type !== 'expire' || step.effects.length === 0) return;
    const lease = this.#leases.find(({ id }) => step.actor === `lease ${id}`) as HeldLease;
    lease.expiredMs ??= this.schedule.nowMs;
  }

  /** Appends to some lists and reads the others, on condition that the former have not changed since it read them. */
  *#append(): Script {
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
    const other: Step = this.#random.chance(0.3)
      ? { type: 'delete', range: rangeOfPrefix('other/'), returnsPrevious: false }
      : put(`other/${this.#lastElement}`, 1);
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
    const result = yield* this.#transact({ ...transactionOf(...steps, other), compare });
    if (typeof result === 'string') complete(result, describe());
    else if (result.succeeded) complete('ok', describe(result));
    else complete('fail', describe());
  }

  /** Reads as the routes do: it asks the leader for its index, and then reads that moment from the node's own state. */
  *#readLists(): Script {
    const host = this.#pickHost();
    const complete = this.#invoke(LISTS.map((key) => ['r', key, null]));
    const index = (yield* this.#ask({ type: 'read', key: null }, host))?.index;
    yield* this.#sleep(100);
    const state = nodeOf(host)?.replica.state;
    if (index == null || state === undefined || state.revision < index) return;
    const revision = Math.min(index, state.keys.revision);
    const result = this.#readLocally(host, transactionOf(...LISTS.map((key) => ({ ...get(key), revision }))));
    if (result !== null)
      complete(
        'ok',
        LISTS.map((key, i) => ['r', key, itemsOf(result, i)[0]?.value ?? null]),
      );
  }

  /** Queues for a lock as the client library does, renews its lease at random times, and may abandon it. */
  *#holdLock(): Script {
    const id = String(this.#leases.length + 1);
    const ttlMs = this.#random.pick([200, 500, 1200]);
    const lease: HeldLease = { id, lastsUntilMs: 0, revokedMs: null, expiredMs: null, lock: null };
    this.#leases.push(lease);
    const queue = transactionOf(put(`lock/${id}`, 1, id), put(`up/${id}`, 1, id), {
      ...get(''),
      range: rangeOfPrefix('lock/'),
    });
    for (let round = 0; round < 3 && this.#isActive; round += 1) {
      const sentMs = this.schedule.nowMs;
      const answer = yield* this.#ask(
        round === 0 ? { type: 'lease', action: 'grant', id, ttlMs } : { type: 'lease', action: 'renew', id },
      );
      if (answer?.outcome.type !== 'lease_ok') return;
      lease.lastsUntilMs = sentMs + ttlMs;
      const result = lease.lock === null ? yield* this.#transact(queue) : 'fail';
      const [oldest] =
        typeof result === 'string' ? [] : itemsOf(result, 2).toSorted((a, b) => a.created - b.created);
      if (oldest?.lease === id)
        lease.lock = { token: oldest.created, askedMs: sentMs, grantedMs: this.schedule.nowMs };
      if (lease.lock !== null && this.#random.chance(0.5)) break;
      yield* this.#sleep(1.3 * ttlMs);
    }
    if (this.#random.chance(0.4) || !this.#isActive) return;
    lease.revokedMs = this.schedule.nowMs;
    yield* this.#ask({ type: 'lease', action: 'revoke', id });
  }

  /** Reads slowly, and moves from node to node, until the history no longer has its next changes. */
  *#watch(prefix: string): Script {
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
        if (watch?.isSynced) watched.through = Math.max(watched.through, node?.replica.state.revision ?? 0);
        yield* this.#sleep(400);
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

  #readLocally(host: SimulatedHost, transaction: Transaction): TransactionResult | null {
    const result = unlessDamaged(() => nodeOf(host)?.keys.query(transaction));
    return result?.type === 'txn' ? result : null;
  }

  *#transact(transaction: Transaction): Script<TransactionResult | 'fail' | 'info'> {
    const outcome = (yield* this.#ask(transaction))?.outcome;
    if (outcome?.type === 'txn_ok') return JSON.parse(outcome.result) as TransactionResult;
    return outcome?.type === 'error' && isDefinite(outcome.code) ? 'fail' : 'info';
  }

  /** Returns undefined without an answer. A paused node handles the request when it resumes. */
  *#ask(op: KeyOperation, host = this.#pickHost()): Script<Answer | undefined> {
    const node = nodeOf(host);
    const answers: (Answer | undefined)[] = [];
    yield (resume) => {
      const end = (answer?: Answer) => answers.push(answer) === 1 && this.schedule.after(1, resume);
      this.schedule.after(node === null ? 0 : TIMEOUT_MS, () => end());
      node?.ask(op, 300, end);
    };
    return answers[0];
  }

  *#sleep(maxMs: number): Script {
    yield (resume) => this.schedule.after(this.#random.between(1, maxMs), resume);
  }

  #repeat(begin: () => Script): void {
    const script = begin();
    const advance = () => {
      const next = script.next();
      if (!next.done) next.value(advance);
      else if (this.#isActive) this.#repeat(begin);
    };
    this.schedule.after(this.#random.between(1, 300), advance);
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

function put(key: string, value: Json, lease: string | null = null): Step {
  return { type: 'put', key, content: { value, encoding: null }, lease, returnsPrevious: false };
}

function isWrittenAt(key: string, operand: number) {
  return { range: rangeOfKey(key), field: 'written', operator: '=', operand } as const;
}

function itemsOf({ results }: TransactionResult, step: number): readonly KeyValue[] {
  const result = results[step];
  return result?.type === 'get' ? result.items : [];
}
