import * as v from 'valibot';
import { fromJson } from '../../../../machines/util/index.ts';
import { createChecker, fields, rule } from '../../../client/argument-checks.ts';
import { NAME } from '../../../client/signatures.ts';
import { DetailedSnapshot, type SentExplanation, type SentSnapshot } from '../../../client/snapshots.ts';
import type { MachineOf, Machines } from '../../../client/wire/machine-types.ts';
import { createLogger } from '../../../core/platform/index.ts';
import {
  bindCalls,
  buildActorTypes,
  callAsApplication,
  type EmbeddedNode,
  explainUsageErrors,
  stoppedBy,
} from '../../embedded/embedded-node.ts';
import type { Authorize } from '../../http/authorization.ts';
import { isModulePath, type NodeOptions } from '../../options/node-options.ts';
import { checkOptions, type RaftOptions } from '../../options/serve-options.ts';
import { admit, readActor } from '../../routes/actor-calls.ts';
import { DURATION_OPTIONS, durationOf } from '../../util/duration.ts';
import { VirtualNode } from './virtual-node.ts';
import type { VirtualTime } from './virtual-time.ts';

/** The options that a test node shares with `startNode`. */
const SHARED = ['authorize', 'onError', 'allowHost', 'allowOrigin', 'logLevel', 'maxPromises'] as const;

/** @inline */
type SharedOption = Exclude<(typeof SHARED)[number], 'authorize'>;

/** The options of `startTestNode`. */
export type TestNodeOptions<A extends Machines = Machines> = Pick<NodeOptions, SharedOption> & {
  /** Maps each actor type to its machine, or to a list of its versions. */
  readonly actors: A;
  /** Allows or denies the requests made through `fetch` and `handler`. */
  readonly authorize?: Authorize<NoInfer<A>> | undefined;
  /**
   * The clock's starting time: a Date, an `Instant`, a `ZonedDateTime`, a date string, or
   * milliseconds since 1970. Default: the current time.
   */
  readonly now?: Date | Temporal.Instant | Temporal.ZonedDateTime | string | number | undefined;
  /**
   * How long `advance` waits for a running promise, in real milliseconds. After that, the clock moves on while the
   * promise runs. Default: 1,000.
   */
  readonly promiseWaitMs?: number | undefined;
};

export type RestartOptions = {
  /** How long the node is down, in milliseconds, as a string such as `2 days`, or as a `Duration`. Default: 0. */
  readonly outage?: number | string | Temporal.Duration | undefined;
  /** The machines to run after the restart, to simulate a deploy. Default: the same machines. */
  readonly actors?: Machines | undefined;
};

/** A node for tests. Each call resolves once all its immediate effects have happened, including those on other actors. */
export type TestNode<A extends Machines = Machines> = Omit<EmbeddedNode<A>, 'url'> & {
  /** The time of the virtual clock, in milliseconds since 1970. */
  now(): number;
  /** Reads an actor with its timers and invocations; undefined if it does not exist. */
  get<T extends keyof A & string>(
    type: T,
    id: string,
  ): Promise<DetailedSnapshot<MachineOf<A, T>> | undefined>;
  /**
   * Advances the clock. Timers, retries and timeouts fire in order, and the machine sees each one's due time in `Date`.
   * `advance(0)` only waits for running promises.
   * @param duration milliseconds, a string such as `14 days`, or a `Duration` without months
   */
  advance(duration: number | string | Temporal.Duration): Promise<void>;
  /**
   * Simulates a failover: the node reloads its actors from storage, and running invocations restart with the same
   * idempotency keys.
   */
  restart(options?: RestartOptions): Promise<void>;
};

const PROMISE_WAIT_MS = 1000;

/** The values of these options are checked where they are parsed. */
const optionsNamed = (...names: string[]) => v.entriesFromList(names, v.optional(v.unknown()));
const WAIT = rule('a number of milliseconds from 0', (ms: number) => Number.isFinite(ms) && ms >= 0);
const checkArguments = createChecker({
  startTestNode: v.object({
    options: fields({
      ...optionsNamed('actors', 'now'),
      promiseWaitMs: v.optional(WAIT),
      ...optionsNamed(...SHARED),
    }),
  }),
  restart: v.object({ options: fields(optionsNamed('outage', 'actors')) }),
  get: v.object({ type: NAME, id: NAME }),
});

/** @see startTestNode */
export async function openTestNode(given: TestNodeOptions, time: VirtualTime): Promise<TestNode> {
  checkArguments('startTestNode', { options: given });
  const { actors, now: _, promiseWaitMs: waitMs = PROMISE_WAIT_MS, ...shared } = given;
  const options = await explainUsageErrors(async () => checkOptions(shared) as RaftOptions);
  const log = createLogger(options.logLevel);
  const node = new VirtualNode(time, options, log);
  let types = await buildTypes(actors);
  for (const warning of types.listWarnings()) log.warn(warning);
  await node.start(types);
  const turns = new ExclusiveCalls();
  const getServer = () => {
    const { http } = node;
    const request: typeof http.actors.request = async (op, bytes) => {
      // Virtual time says nothing about load, so no call is refused for it.
      const response = http.actors.request(op, bytes);
      // After a loop, no turn runs until a call settles the time again.
      if (time.hasFoundLoop) await time.settle();
      return response.finally(() => time.settle());
    };
    return { ...http, actors: { ...http.actors, request } };
  };
  return {
    ...bindCalls(getServer),
    id: options.id,
    now: time.nowMs,
    async get(type, id) {
      checkArguments('get', { type, id });
      await time.settle();
      const { text } = await callAsApplication(node.http.actors, async (caller) =>
        readActor(await admit(caller, 'read', type, String(id)), null),
      );
      return text === null
        ? undefined
        : new DetailedSnapshot(fromJson(text) as SentSnapshot & SentExplanation);
    },
    advance: (duration) =>
      turns.run('advance', async () => {
        const endMs = time.nowMs() + parseDuration(duration, 'the duration');
        await node.awaitPromises(waitMs);
        while (time.nowMs() < endMs && !turns.isClosed) {
          await node.moveClock(endMs);
          await node.awaitPromises(waitMs);
        }
      }),
    restart: (restart = {}) =>
      turns.run('restart', async () => {
        checkArguments('restart', { options: restart });
        const endMs = time.nowMs() + parseDuration(restart.outage ?? 0, 'outage');
        if (restart.actors !== undefined) types = await buildTypes(restart.actors);
        await node.kill();
        while (time.nowMs() < endMs) time.moveTowards(endMs);
        await node.start(types);
      }),
    ...stoppedBy(() => turns.close(() => node.kill())),
  };
}

/** Lets only one call at a time move the clock or restart the node. */
class ExclusiveCalls {
  #running: { readonly name: string; readonly done: Promise<void> } | null = null;
  #closed: Promise<void> | null = null;

  get isClosed(): boolean {
    return this.#closed !== null;
  }

  async run(name: string, call: () => Promise<void>): Promise<void> {
    if (this.isClosed) throw new Error(`${name}() needs a running node, and this one has stopped`);
    if (this.#running !== null)
      throw new Error(`${name}() was called during ${this.#running.name}(); await that call first`);
    this.#running = { name, done: call() };
    await this.#running.done.finally(() => {
      this.#running = null;
    });
  }

  /** Runs a last call after the running one. */
  close(last: () => Promise<void>): Promise<void> {
    this.#closed ??= Promise.allSettled([this.#running?.done]).then(last);
    return this.#closed;
  }
}

function buildTypes(actors: Machines) {
  if (typeof actors !== 'object' || actors === null || Array.isArray(actors) || isModulePath(actors))
    throw new TypeError(
      `actors is ${Array.isArray(actors) ? 'a list' : String(actors)}; a test node takes machines by the names of their types, such as { order }`,
    );
  return explainUsageErrors(() => buildActorTypes(actors));
}

function parseDuration(given: unknown, name: string): number {
  const ms = durationOf(given);
  if (ms === null) throw new RangeError(`${name} is ${JSON.stringify(given)}; it takes ${DURATION_OPTIONS}`);
  return Math.round(ms);
}
