import * as fc from 'fast-check';
import { type AnyStateMachine, fromPromise, setup } from 'xstate';
import type { SourceOptions } from '../../src/server/actors/model/sources.ts';

/** Random applications whose actor types call two limited services, and what those services observe. */

export const PERIOD_MS = 3_600_000;
/** After a failover, a start may count for this much longer than its period. */
const DOUBT_MS = 90_000;

const SERVICE = fc.record({
  starts: fc.constantFrom(undefined, 2, 3, 3),
  concurrency: fc.constantFrom(undefined, 2),
  isKeyed: fc.boolean(),
  /** With a name, each type has a promise of its own. */
  isNamed: fc.boolean(),
});
const TYPE = fc.record({
  service: fc.nat(1),
  place: fc.constantFrom('root', 'child without id', 'child with the same id'),
  /** Whether it has a concurrency of 1, beside the rate that it shares. */
  isNarrow: fc.boolean(),
});
const ACTION = fc.record({
  kind: fc.constantFrom('good', 'good', 'good', 'good', 'bad', 'bad', 'end', 'delete', 'wait', 'deploy'),
  pick: fc.nat(11),
});
export const PLAN = fc.record({
  services: fc.tuple(SERVICE, SERVICE),
  types: fc.array(TYPE, { minLength: 4, maxLength: 4 }),
  actions: fc.array(ACTION, { minLength: 24, maxLength: 24 }),
});
export type Plan = typeof PLAN extends fc.Arbitrary<infer Value> ? Value : never;

type Job = {
  readonly type: number;
  readonly id: string;
  readonly tenant: string;
  readonly fails: boolean;
  status: 'waiting' | 'running' | 'backing off' | 'done';
  end?(): void;
};

/** What the runs need from a store. */
export type Driver = {
  create(type: string, id: string, input: object): Promise<unknown>;
  delete(type: string, id: string): Promise<unknown>;
  deploy(actors: Record<string, AnyStateMachine>): Promise<void>;
  wait(ms: number): Promise<void>;
  /** Fails unless `listIdle` is empty once the store has done what it can. */
  settle(listIdle: () => string[]): Promise<void>;
};

export class Application {
  readonly jobs: Job[] = [];
  readonly excesses: string[] = [];
  nowMs = () => 0;
  readonly #plan: Plan;
  readonly #backoffMs: number;
  readonly #starts: { readonly job: Job; readonly ms: number }[] = [];
  #absentType: number | undefined;
  #addedStarts = 0;

  constructor(plan: Plan, backoffMs: number) {
    this.#plan = plan;
    this.#backoffMs = backoffMs;
  }

  /** Builds the machines anew. A deploy that lacks a type also has higher rates, and another order of exports. */
  build(absentType?: number): Record<string, AnyStateMachine> {
    this.#absentType = absentType;
    if (absentType !== undefined) this.#addedStarts += 1;
    const createLogic = () =>
      fromPromise<void, { id: string }>(({ input, signal }) => this.#call(input.id, signal));
    const shared = [createLogic(), createLogic()];
    const entries = this.#plan.types.map(({ service, place }, type) => {
      const send = this.#plan.services[service]!.isNamed ? createLogic() : shared[service]!;
      const sender = setup({ actors: { send } }).createMachine({
        ...(place !== 'child without id' && { id: 'sender' }),
        meta: { sources: { send: this.#optionsOf(type) } },
        context: ({ input }) => input as object,
        initial: 'sending',
        states: {
          sending: { invoke: { src: 'send', input: ({ context }) => context as Job, onDone: 'sent' } },
          sent: {},
        },
      });
      const parent = setup({ actors: { sender } }).createMachine({
        context: ({ input }) => input as object,
        invoke: { src: 'sender', input: ({ context }) => context },
      });
      return [`t${type}`, place === 'root' ? sender : parent] as const;
    });
    return Object.fromEntries(
      absentType === undefined ? entries : entries.toSpliced(absentType, 1).reverse(),
    );
  }

  async run(driver: Driver): Promise<void> {
    for (const [position, { kind, pick }] of this.#plan.actions.entries()) {
      const type = pick % 4;
      if (kind === 'end') this.endCalls();
      else if (kind === 'wait') await driver.wait((pick * PERIOD_MS) / 8);
      else if (kind === 'deploy') await driver.deploy(this.build(this.#chooseAbsent(type)));
      else if (kind === 'delete') await this.#delete(driver, this.jobs[pick]);
      else if (type !== this.#absentType) {
        const input = { id: `j${position}`, tenant: pick < 8 ? 'ann' : 'ben' };
        this.jobs.push({ ...input, type, fails: kind === 'bad', status: 'waiting' });
        await driver.create(`t${type}`, input.id, input);
      }
      await driver.settle(() => this.#listIdle());
    }
  }

  endCalls(): void {
    for (const job of this.jobs) if (job.status === 'running') job.end!();
  }

  /** A deploy removes one type that has no open job, and whose service keeps another type. The next one adds it again. */
  #chooseAbsent(type: number): number | undefined {
    const { types } = this.#plan;
    const isBusy = this.jobs.some((job) => job.type === type && job.status !== 'done');
    const isLast = types.filter(({ service }) => service === types[type]!.service).length === 1;
    return isBusy || isLast || this.#absentType !== undefined ? undefined : type;
  }

  async #delete(driver: Driver, job: Job | undefined): Promise<void> {
    if (job === undefined || job.status === 'done') return;
    await driver.delete(`t${job.type}`, job.id);
    job.status = 'done';
  }

  #optionsOf(type: number): SourceOptions {
    const { service, isNarrow } = this.#plan.types[type]!;
    const { starts, concurrency, isKeyed, isNamed } = this.#plan.services[service]!;
    return {
      retries: Number.POSITIVE_INFINITY,
      backoffMs: () => this.#backoffMs,
      concurrency: starts === undefined ? 2 : isNarrow && !isNamed ? 1 : concurrency,
      ...(starts && { rate: { starts: starts + this.#addedStarts, periodMs: PERIOD_MS } }),
      ...(isKeyed && { concurrencyKey: ({ tenant }) => tenant }),
      ...(isNamed && { limitName: `service ${service}` }),
    } as SourceOptions;
  }

  #call(id: string, signal: AbortSignal): Promise<void> {
    const job = this.jobs.find((one) => one.id === id)!;
    if (!this.#hasRoom(job, PERIOD_MS)) this.excesses.push(`${id} of t${job.type} exceeds its limit`);
    this.#starts.push({ job, ms: this.nowMs() });
    job.status = 'running';
    signal.addEventListener('abort', () => {
      if (job.status === 'running') job.status = 'waiting';
    });
    return new Promise((resolve, reject) => {
      job.end = () => {
        job.status = job.fails ? 'backing off' : 'done';
        if (job.fails) reject(new Error('down'));
        else resolve();
      };
    });
  }

  #listIdle(): string[] {
    return this.jobs
      .filter((job) => job.status === 'waiting' && this.#hasRoom(job, PERIOD_MS + DOUBT_MS))
      .map(({ id, type }) => `${id} of t${type} waits, though its limit has room`);
  }

  #hasRoom(job: Job, periodMs: number): boolean {
    const { types } = this.#plan;
    const { rate, concurrency, concurrencyKey } = this.#optionsOf(job.type);
    const isOfService = ({ type, tenant }: Job) =>
      types[type]!.service === types[job.type]!.service && (!concurrencyKey || tenant === job.tenant);
    const starts = this.#starts.filter(
      (start) => isOfService(start.job) && this.nowMs() < start.ms + periodMs,
    );
    const running = this.jobs.filter(
      (one) =>
        one.status === 'running' && isOfService(one) && this.#optionsOf(one.type).concurrency === concurrency,
    );
    return starts.length < (rate?.starts ?? Infinity) && running.length < (concurrency ?? Infinity);
  }
}
