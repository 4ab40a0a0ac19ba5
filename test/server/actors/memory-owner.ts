import type { AnyStateMachine } from 'xstate';
import type { ExecutorEnding } from '../../../machines/server/executor.machine.ts';
import type { Timers } from '../../../src/core/runtime/ports.ts';
import { Executor, type ExecutorLink, type Launch } from '../../../src/server/actors/executor/executor.ts';
import { InProcessExecutor, launchInProcess } from '../../../src/server/actors/executor/in-process.ts';
import { NO_SANDBOX, type RunnerDependencies } from '../../../src/server/actors/executor/ports.ts';
import { ActorTypes } from '../../../src/server/actors/model/actor-types.ts';
import { splitName } from '../../../src/server/actors/model/record.ts';
import { toRichJson } from '../../../src/server/actors/model/tagged-json.ts';
import { Owner } from '../../../src/server/actors/owner/owner.ts';
import type { Permits } from '../../../src/server/actors/owner/permits.ts';
import type { OwnerDependencies } from '../../../src/server/actors/owner/ports.ts';
import type { ActorStore, Loaded } from '../../../src/server/actors/owner/store.ts';
import { show } from '../../../src/server/actors/step/show.ts';
import { STILL } from '../../../src/server/testing/scenario/world.ts';
import {
  type ActorChange,
  type ActorRow,
  countMessage,
  type OutboxMessage,
  outcomeOfChange,
} from '../../../src/server/wire/actor-changes.ts';
import type {
  ActorOperation,
  ActorView,
  IdempotencyKey,
  Outcome,
} from '../../../src/server/wire/operations.ts';
import { Schedule, simulatedTimers } from '../../../src/tools/simulator/schedule.ts';

/** A response as HTTP would give it. */
export type Answer = Partial<ActorView> & {
  index: number;
  emitted?: unknown[];
  code?: number;
  text?: string;
};

/**
 * An owner in virtual time, on a store with latency that keeps its data as JSON. It is a second implementation of the
 * store interface. The wall clock moves only with `advance`. Promises and actions of the machines really run.
 */
export class MemoryOwner {
  readonly rows = new Map<string, readonly [index: number, row: ActorRow]>();
  readonly outbox = new Map<string, OutboxMessage>();
  readonly committed: ActorChange[] = [];
  readonly notices: string[] = [];
  wallMs = 1_700_000_000_000;
  /** While this is true, commits wait. */
  isStalled = false;
  /** While this is true, the executor reads no commands. */
  isExecutorHeld = false;
  /** Whether later owners behave as if the user's code ran in a process of its own. */
  hasExecutorProcess = false;
  /** How long the store takes to load an actor. */
  loadMs = 1;
  /** The permits that later owners share with those of other stores. */
  permits: Permits | undefined;
  types!: ActorTypes;
  executor!: Executor;
  #owner: Owner | null = null;
  readonly #schedule = new Schedule();
  readonly #requests = new Map<string, NonNullable<Loaded['storedResult']>>();
  readonly #runner: Partial<RunnerDependencies>;
  #endExecutor: (ending: ExecutorEnding) => void = () => {};
  readonly #ports: Partial<OwnerDependencies>;
  #epoch = 0;
  #number = 0;

  constructor(
    machines: readonly AnyStateMachine[],
    runner: Partial<RunnerDependencies> = {},
    ports: Partial<OwnerDependencies> = {},
  ) {
    this.#ports = ports;
    this.#runner = runner;
    this.#own(machines);
  }

  /** Replaces the owner, as after a crash, by one with these machines; by default with the same. */
  async failover(...machines: AnyStateMachine[]): Promise<void> {
    this.#own(machines);
    await this.settle();
  }

  /** The same after a planned stop. */
  async restart(...machines: AnyStateMachine[]): Promise<void> {
    this.#owner?.release();
    await this.settle();
    await this.failover(...machines);
  }

  /** Lets the owner do all that it can. @param ms the time for its own timers; the wall clock stands still */
  async settle(ms = 600): Promise<void> {
    for (let rounds = 0; ; rounds += 1) {
      const before = this.committed.length;
      const untilMs = this.#schedule.nowMs + (rounds === 0 ? ms : 600);
      while (this.#schedule.runNext(untilMs));
      await new Promise(setImmediate);
      if (rounds > 0 && this.committed.length === before) return;
    }
  }

  /** Lets exactly this much time pass, on the wall clock, too. Promises run after each event. */
  async run(ms: number): Promise<void> {
    const [beganMs, wallMs] = [this.#schedule.nowMs, this.wallMs];
    this.#schedule.after(ms, () => {});
    do {
      this.wallMs = wallMs + this.#schedule.nowMs - beganMs;
      for (let turns = 0; turns < 5; turns += 1) await null;
    } while (this.#schedule.runNext(beganMs + ms));
  }

  /** Replaces the owner, and lets no time pass. */
  crash(...machines: AnyStateMachine[]): void {
    this.#own(machines);
  }

  /** The same from within a step. Nothing of the running turn is committed. */
  crashAfterThisTurn(): void {
    this.#epoch += 1;
    this.#schedule.after(0, () => this.crash());
  }

  /** Prepares to hand all actors over, with `leftMs` of a minute left. Returns true while promises run. */
  windDown(leftMs = 6000): boolean {
    const handover = { partOf: () => 0, timeoutMs: 60_000, leftMs };
    this.#owner?.windDown(handover);
    return this.#owner?.listAwaited(handover).length !== 0;
  }

  /** Ends the executor, as if its process had died. The owner stays. */
  endExecutor(ending: Partial<ExecutorEnding> = {}): void {
    this.#endExecutor({ reason: 'it was killed', suspect: null, isCertain: false, ...ending });
  }

  async advance(ms: number): Promise<void> {
    this.wallMs += ms;
    await this.settle();
  }

  /** Begins a request whose caller waits for `withinMs`. The list gets its response. */
  begin(
    name: string,
    op: object,
    idempotencyKey?: IdempotencyKey,
    withinMs = Number.POSITIVE_INFINITY,
  ): Answer[] {
    const [actor, id] = splitName(name);
    const answers: Answer[] = [];
    this.#number += 1;
    const key = idempotencyKey ?? { clientId: 'test', number: this.#number, ackedBelow: 0 };
    this.#owner?.request(
      { actor, id, ...op } as ActorOperation,
      key,
      (outcome, index) => answers.push(answerOf(outcome, index)),
      this.wallMs + withinMs,
    );
    return answers;
  }

  async ask(name: string, op: object, idempotencyKey?: IdempotencyKey): Promise<Answer> {
    const answers = this.begin(name, op, idempotencyKey);
    await this.settle();
    return answers[0]!;
  }

  send(name: string, event: object, idempotencyKey?: IdempotencyKey): Promise<Answer> {
    return this.ask(name, { type: 'send', event: this.types.codec.encode(event, String) }, idempotencyKey);
  }

  create(name: string, input?: unknown): Promise<Answer> {
    return this.ask(name, {
      type: 'create',
      ...(input === undefined ? {} : { input: this.types.codec.encode(input, String) }),
    });
  }

  /** What a read shows; null for an actor that does not exist. */
  readActor(name: string): ActorView | null {
    const row = this.rows.get(name)?.[1];
    return row === undefined ? null : JSON.parse(toRichJson(show(this.types, name, row, STILL).row.view));
  }

  #own(machines: readonly AnyStateMachine[]): void {
    this.#owner?.close();
    if (machines.length > 0)
      this.types = new ActorTypes(machines.map((machine) => ({ name: machine.id, machine })));
    const epoch = ++this.#epoch;
    const timers = simulatedTimers(this.#schedule, (run) => (epoch === this.#epoch ? run() : undefined));
    let isAwake = false;
    const work = () => {
      isAwake = false;
      owner.work();
    };
    this.executor = this.#startExecutor(timers);
    const owner = new Owner(this.#storeOf(epoch), {
      types: this.types,
      executor: this.executor,
      timers,
      wallMs: () => this.wallMs,
      wake() {
        if (!isAwake) timers.set('work', 1, work);
        isAwake = true;
      },
      notify: ({ text }) => this.notices.push(text),
      observer: () => null,
      ...this.#ports,
    });
    this.#owner = owner;
  }

  #startExecutor(timers: Timers): Executor {
    let count = 0;
    const defer = (run: () => void) => timers.set(`defer ${++count}`, 0, run);
    const clocks = { nowMs: () => 0, wallMs: () => this.wallMs };
    const launch: Launch = (listener, reportsTasks) => {
      let given: ExecutorEnding | null = null;
      const inProcess = launchInProcess({
        types: this.types,
        sandbox: NO_SANDBOX,
        timers,
        defer,
        ...clocks,
        ...this.#runner,
      });
      const link = inProcess(
        { ...listener, onEnd: (ending) => listener.onEnd(given ?? ending) },
        reportsTasks,
      );
      this.#endExecutor = (ending) => {
        given = ending;
        this.isExecutorHeld = false;
        link.kill();
      };
      const held: Parameters<ExecutorLink['send']>[0][] = [];
      const pass = () => {
        if (given !== null) return;
        if (this.isExecutorHeld) return timers.set('held', 1, pass);
        for (const commands of held.splice(0)) link.send(commands);
      };
      return {
        ...link,
        send(commands) {
          held.push(commands);
          pass();
        },
      };
    };
    const ports = { timers, defer, nowMs: clocks.nowMs };
    const executor = this.hasExecutorProcess
      ? new Executor(launch, ports)
      : new InProcessExecutor(launch, ports);
    executor.notices.subscribe(({ text }) => this.notices.push(text));
    return executor;
  }

  #storeOf(epoch: number): ActorStore {
    const later = (run: () => void, ms = 1) =>
      this.#schedule.after(ms, () => (epoch === this.#epoch ? run() : undefined));
    const reported = new Map<string, ActorRow>();
    const waiting: (readonly [ActorChange, (index: number) => void])[] = [];
    let onScan: Parameters<ActorStore['scan']>[0] = () => {};
    const flush = () => {
      if (this.isStalled) return void this.#schedule.after(100, () => later(flush));
      for (const [change, done] of waiting.splice(0)) {
        const index = this.#apply(JSON.parse(JSON.stringify(change)));
        if (change.sent !== undefined) onScan([], change.sent.map(countMessage));
        done(index);
      }
    };
    return {
      ...(this.permits && { permits: this.permits }),
      epochOf: () => `e${epoch}`,
      load: (name, idempotencyKey, done) => {
        const [index = 0, row = null] = this.rows.get(name) ?? [];
        const storedResult =
          this.#requests.get(`${idempotencyKey?.number} ${idempotencyKey?.clientId}`) ?? null;
        later(() => done({ row, index, storedResult }), this.loadMs);
      },
      commit(changes, done) {
        waiting.push(...changes.map((change) => [change, done] as const));
        later(flush);
      },
      scan: (done) => {
        const names = [...this.rows].flatMap(([name, [, row]]) => (row.needsRecovery ? [name] : []));
        const arrivals = [...this.outbox.values()].map(countMessage);
        onScan = done;
        later(() => done(names, arrivals));
      },
      readMessages: ({ to, isDeadLetter, after, limit }, done) => {
        const all = [...this.outbox.values()];
        const messages = all
          .slice(all.findIndex(({ id }) => id === after) + 1)
          .filter((one) => one.to === to && (one.isDeadLetter === true) === isDeadLetter);
        later(() => done(messages.slice(0, limit)));
      },
      find: (type, select, after, limit, done) => {
        const names = [...this.rows].flatMap(([name, [, row]]) => {
          const { summary } = row;
          const isListed = splitName(name)[0] === type && name > (after ?? '');
          return isListed && select(summary) ? name : [];
        });
        later(() => done(names.sort().slice(0, limit)));
      },
      finished: (_type, _beforeMs, _limit, done) => later(() => done([])),
      dueTimers: (nowMs, limit, done) => {
        const open = [...this.rows].filter(
          ([name, [, row]]) => row.dueMs !== null && reported.get(name) !== row,
        );
        const due = open.filter(([, [, row]]) => row.dueMs! <= nowMs).slice(0, limit);
        for (const [name, [, row]] of due) reported.set(name, row);
        const times = open.filter((one) => !due.includes(one)).map(([, [, row]]) => row.dueMs!);
        later(() =>
          done(
            due.map(([name]) => name),
            times.length === 0 ? null : Math.min(...times),
          ),
        );
      },
    };
  }

  #apply(change: ActorChange): number {
    const { name, row, emitted, sent = [], taken = [], kept = [], isRefused, discarded, request } = change;
    const index = this.committed.push(change);
    if (row === null) this.rows.delete(name);
    else if (row !== undefined)
      this.rows.set(name, [emitted === undefined ? (this.rows.get(name)?.[0] ?? 0) : index, row]);
    for (const message of this.outbox.values()) {
      const { id, to, isDeadLetter } = message;
      if (kept.includes(id))
        this.outbox.set(id, { ...message, isDeadLetter: true, ...(isRefused && { isRefused }) });
      else if (to === name && (discarded === 'all' || (discarded && isDeadLetter))) this.outbox.delete(id);
    }
    for (const message of sent) this.outbox.set(message.id, message);
    for (const id of taken) this.outbox.delete(id);
    if (request !== undefined)
      this.#requests.set(`${request.idempotencyKey.number} ${request.idempotencyKey.clientId}`, {
        index,
        outcome: outcomeOfChange(change),
        hash: request.hash,
      });
    return index;
  }
}

/** A clock that advances whenever it is read, so that steps seem to take time. */
export function tickingClock(tickMs: () => number): () => number {
  let ms = 0;
  return () => {
    ms += tickMs();
    return ms;
  };
}

function answerOf(outcome: Outcome, index: number): Answer {
  if (outcome.type === 'send_ok')
    return { index, ...JSON.parse(toRichJson(outcome.view)), emitted: JSON.parse(outcome.emitted) };
  if (outcome.type !== 'error') return { index };
  return { index, code: outcome.code, text: outcome.text, ...(outcome.isBlocked && { isBlocked: true }) };
}
