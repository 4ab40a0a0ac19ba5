import { concatMap, map, type Observable, startWith, takeUntil } from 'rxjs';
import type {
  AnyStateMachine,
  ContextFrom,
  EmittedFrom,
  EventFrom,
  InputFrom,
  OutputFrom,
  SnapshotFrom,
  StateValueFrom,
} from 'xstate';
import { abortable, aborts } from './abort.ts';
import type { Connection, Request } from './connection.ts';
import { List } from './list.ts';
import { type CallOptions, perform } from './perform.ts';
import { pagesOf, partOf, type ReadOptions, read, type WatchOptions } from './reads.ts';
import { follow } from './stream.ts';
import { type Demand, Watch } from './watch.ts';

export type SendOptions = CallOptions & {
  /** Sends only if the actor had no event since this snapshot. Otherwise the operation fails with status 412. */
  readonly ifUnchanged?: { readonly index: number } | undefined;
};

/** What `replace` gives an actor. The part that is left out stays as it is. */
export type ActorState<M extends AnyStateMachine = AnyStateMachine> =
  | { readonly value: StateValueFrom<M>; readonly context?: ContextFrom<M> }
  | { readonly value?: StateValueFrom<M>; readonly context: ContextFrom<M> };

export type HistoryOptions = ReadOptions & {
  /** Only the steps after this index. */
  readonly after?: number | undefined;
  /** The most steps. */
  readonly limit?: number | undefined;
};

/** A snapshot as nodes send it. */
type SentSnapshot = Pick<ActorSnapshot<AnyStateMachine>, 'value' | 'context' | 'status' | 'index'> & {
  readonly output?: unknown;
  readonly emitted?: readonly never[];
};

/** The state of an actor after an event. It has the names that snapshots of XState have. */
export class ActorSnapshot<M extends AnyStateMachine = AnyStateMachine> {
  readonly value: SnapshotFrom<M>['value'];
  readonly context: ContextFrom<M>;
  readonly status: 'active' | 'paused' | 'done' | 'error' | 'stopped';
  /** The output of the machine, when it is done. */
  readonly output: OutputFrom<M> | undefined;
  /** What has failed, when the status is `error`. */
  readonly error: string | undefined;
  /** What the actor has emitted with this event. */
  readonly emitted: readonly EmittedFrom<M>[];
  /** The index of the actor's latest event. Later events have higher ones. */
  readonly index: number;

  constructor({ value, context, status, output, emitted = [], index }: SentSnapshot) {
    this.value = value;
    this.context = context as ContextFrom<M>;
    this.status = status;
    this.output = status === 'done' ? ((output ?? undefined) as OutputFrom<M> | undefined) : undefined;
    this.error = status === 'error' ? String(output) : undefined;
    this.emitted = emitted;
    this.index = index;
  }

  /** Whether the actor is in a state, such as `'paid'` or `{ shipping: 'packed' }`. */
  matches(state: StateValueFrom<M>): boolean {
    return isWithin(state, this.value);
  }
}

/** A delayed event that has not fired yet. */
export type PendingTimer = {
  /** The type of the event; null if it is not known. */
  readonly event: string | null;
  /** In milliseconds since 1970. */
  readonly due: number;
  /** The id of the child machine that has set it. */
  readonly child?: string;
};

/** A promise, a callback or an observable that has not ended. Times are in milliseconds since 1970. */
export type OpenInvocation = {
  readonly id: string;
  readonly src: string;
  readonly kind: 'promise' | 'observable' | 'callback' | 'custom';
  /** Its idempotency key. */
  readonly key: string;
  readonly since: number;
  readonly ageMs: number;
  /** How often it was started. */
  readonly attempts: number;
  /** It waits for a slot, or for the end of its back-off. */
  readonly waiting: boolean;
  /** The message of the latest attempt that has failed and is retried. */
  readonly error: string | null;
  readonly retryAt: number | null;
};

/** A snapshot with all that explains why the actor is in its state. */
export class ExplainedSnapshot<M extends AnyStateMachine = AnyStateMachine> extends ActorSnapshot<M> {
  /** The types of events that its state takes. A guard may still refuse some. */
  readonly takes: readonly EventFrom<M>['type'][];
  /** The `version` of its machine; null without one. */
  readonly version: string | null;
  /** When it got its state value, in milliseconds since 1970; null if that is not known. */
  readonly since: number | null;
  readonly timers: readonly PendingTimer[];
  readonly invocations: readonly OpenInvocation[];
  /** The stack of `error`, if your code has thrown it. */
  readonly stack: string | undefined;

  constructor(
    sent: SentSnapshot &
      Pick<ExplainedSnapshot<M>, 'takes' | 'version' | 'since' | 'timers' | 'invocations'> & {
        readonly error: { readonly stack: string | null } | null;
      },
  ) {
    super(sent);
    this.takes = sent.takes;
    this.version = sent.version;
    this.since = sent.since;
    this.timers = sent.timers;
    this.invocations = sent.invocations;
    this.stack = sent.error?.stack ?? undefined;
  }
}

/** A step in the history of an actor: its cause, and the snapshot after it. */
export class HistoryStep<M extends AnyStateMachine = AnyStateMachine> extends ActorSnapshot<M> {
  /** In milliseconds since 1970. */
  readonly time: number;
  readonly cause:
    | ('create' | 'send' | 'message' | 'timer' | 'invocation')
    | ('retry' | 'pause' | 'resume' | 'replace' | 'recover' | 'suspend');
  /** The sender of a `message`, as `type/id`. */
  readonly from: string | undefined;
  readonly event:
    | EventFrom<M>
    | { readonly type: `xstate.${string}` | `actorum.${string}`; readonly [field: string]: unknown };
  /** The history no longer has the step before this one. */
  readonly followsGap: boolean;

  constructor(
    sent: SentSnapshot & Pick<HistoryStep<M>, 'time' | 'cause' | 'from' | 'event'>,
    followsGap: boolean,
  ) {
    super(sent);
    this.time = sent.time;
    this.cause = sent.cause;
    this.from = sent.from;
    this.event = sent.event;
    this.followsGap = followsGap;
  }
}

/**
 * An actor of the cluster, as `createActor` of XState gives you one of your program. It is also an RxJS observable and an
 * async iterable of its snapshots: first the present one, then one after each event. Created by `cluster.actor`.
 */
export class ClusterActor<M extends AnyStateMachine = AnyStateMachine> extends Watch<ActorSnapshot<M>> {
  readonly id: string;
  readonly #connection: Connection;
  readonly #target: Pick<Request, 'key' | 'path'>;
  /** Settled when no earlier event is on its way. */
  #sent: Promise<unknown> = Promise.resolve();

  constructor(connection: Connection, type: string, id: string, options: WatchOptions) {
    const target = { key: `${type}/${id}`, path: `/actors/${partOf('type', type)}/${partOf('id', id)}` };
    super((demand) =>
      snapshotsOf<M>(connection, target, options.since, demand).pipe(
        takeUntil(aborts(options.signal, connection.closed)),
      ),
    );
    this.id = id;
    this.#connection = connection;
    this.#target = target;
  }

  /**
   * Sends an event. It is applied once, even if it had to be sent several times. Events that you send through the same
   * object arrive in the order of the calls. Only one that failed with `applied: 'unknown'` may still arrive later.
   *
   * @returns the snapshot after the event, with what the actor has emitted
   * @throws RequestFailed with status 409 if the actor does not take the event in its state. The error has the state as
   *   `value`, and the types of events that it takes as `takes`.
   * @throws TypeError if the event has a value that JSON would change, such as a date or a map
   */
  async send(event: EventFrom<M>, options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return new ActorSnapshot<M>(
      await this.#change({ type: 'send', method: 'POST', body: exactJson(event, 'event') }, options),
    );
  }

  /**
   * Creates the actor, and resolves with its first snapshot. Without an input, the machine gets `{ id }`.
   * @throws RequestFailed with status 409 if the actor exists
   */
  async create(options: CallOptions & { readonly input?: InputFrom<M> } = {}): Promise<ActorSnapshot<M>> {
    const body = options.input === undefined ? '{}' : `{"input":${exactJson(options.input, 'input')}}`;
    return new ActorSnapshot<M>(await this.#change({ type: 'create', method: 'PUT', body }, options));
  }

  /**
   * Lets a suspended actor go on from its state before the failure.
   * @throws RequestFailed with status 409 if it is not suspended
   */
  async retry(options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('retry', '{}', options);
  }

  /**
   * Stops the actor until `resume`. It refuses events, and its timers, invocations and messages wait.
   * @throws RequestFailed with status 409 if it is done or suspended
   */
  async pause(options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('pause', '{}', options);
  }

  /**
   * Lets a paused or suspended actor go on. Its invocations start again under their keys.
   * @throws RequestFailed with status 409 if it is done
   */
  async resume(options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('resume', '{}', options);
  }

  /**
   * Gives the actor another state value, another context, or both. No action runs. The states that it leaves lose their
   * timers and invocations, and those that it enters start theirs.
   *
   * @example
   * await order.replace({ value: 'paid' }, { ifUnchanged: snapshot });
   * @throws RequestFailed with status 409 if the machine has no such state
   */
  async replace(state: ActorState<M>, options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('replace', exactJson(state, 'state'), options);
  }

  async #repair(type: string, body: string, options: SendOptions): Promise<ActorSnapshot<M>> {
    const path = `${this.#target.path}/${type}`;
    return new ActorSnapshot<M>(await this.#change({ type, method: 'POST', path, body }, options));
  }

  /**
   * The latest steps of the actor, oldest first: as an array, or page by page with `for await`.
   *
   * @example
   * for (const { time, event, value } of await order.history()) console.log(new Date(time), event.type, value);
   * @throws RequestFailed with status 404 if the actor does not exist
   */
  history({ after, ...options }: HistoryOptions = {}): List<HistoryStep<M>> {
    const connection = this.#connection;
    const request = { type: 'history', key: this.#target.key, path: `${this.#target.path}/history` };
    return new List(async function* () {
      const pages = pagesOf<never>(connection, request, {}, { ...options, after: after?.toString() });
      for await (const { items, truncated = false } of pages)
        yield* items.map((item, place) => new HistoryStep<M>(item, truncated && place === 0));
    });
  }

  /** Deletes the actor, if it exists. Its timers and invocations end, its history goes, and its id is free again. */
  async delete(options: SendOptions = {}): Promise<void> {
    await this.#change({ type: 'delete', method: 'DELETE' }, options);
  }

  /** Sends a change after the earlier ones of this object have ended. */
  async #change(
    given: Pick<Request, 'type' | 'method'> & Partial<Pick<Request, 'path' | 'body'>>,
    options: SendOptions,
  ): Promise<SentSnapshot> {
    const { ifUnchanged } = options;
    const headers = ifUnchanged === undefined ? {} : { 'If-Match': `"${ifUnchanged.index}"` };
    const request = { ...this.#target, ...given, headers } as Request;
    const turn = this.#sent;
    let end = () => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    this.#sent = turn.then(() => ended);
    try {
      // Only this line waits for the answer, so that the stack of an error leads to the caller.
      const { body } = await perform(this.#connection, request, { ...options, turn });
      return body as never;
    } finally {
      end();
    }
  }

  /**
   * Asks the cluster for the present snapshot, so unlike in XState it returns a promise. It is undefined if the actor
   * does not exist.
   */
  async getSnapshot(options: ReadOptions = {}): Promise<ExplainedSnapshot<M> | undefined> {
    return (await readActor<M>(this.#connection, this.#target, options)).snapshot;
  }

  /**
   * Calls a function with each event that the actor emits from now on; with `*`, for all types.
   *
   * @example
   * order.on('paid', ({ amount }) => console.log(amount));
   */
  on<T extends EmittedFrom<M>['type'] | '*'>(
    type: T,
    handle: (event: EmittedFrom<M> & (T extends '*' ? unknown : { type: T })) => void,
  ): { unsubscribe(): void } {
    return this.subscribe(({ emitted }) => {
      for (const event of emitted) if (type === '*' || event.type === type) handle(event as never);
    });
  }
}

/** The snapshot of an actor, and the index at which it was read. */
async function readActor<M extends AnyStateMachine>(
  connection: Connection,
  target: Pick<Request, 'key' | 'path'>,
  options: ReadOptions,
): Promise<{ readonly snapshot: ExplainedSnapshot<M> | undefined; readonly index: number }> {
  const { status, body, index } = await read(connection, { ...target, type: 'getSnapshot' }, options);
  return { snapshot: status === 404 ? undefined : new ExplainedSnapshot<M>(body as never), index };
}

function snapshotsOf<M extends AnyStateMachine>(
  connection: Connection,
  target: Pick<Request, 'key' | 'path'>,
  since: number | undefined,
  demand: Demand,
): Observable<ActorSnapshot<M>> {
  const request = { ...target, type: 'subscribe', method: 'GET' } as const;
  const changesAfter = (after: number) =>
    follow(connection, request, after, demand).pipe(
      map(({ index, data }) => {
        connection.saw(index);
        return new ActorSnapshot<M>(JSON.parse(data));
      }),
    );
  if (since !== undefined) return changesAfter(since);
  return abortable((signal) =>
    readActor<M>(connection, target, { signal, consistency: 'linearizable' }),
  ).pipe(
    concatMap(({ snapshot, index }) =>
      snapshot === undefined ? changesAfter(index) : changesAfter(index).pipe(startWith(snapshot)),
    ),
  );
}

/** Whether a state value has all states of another one. */
function isWithin(part: unknown, whole: unknown): boolean {
  if (whole === null) return false;
  if (typeof part === 'string') {
    return typeof whole === 'string' ? part === whole : Object.hasOwn(whole as object, part);
  }
  if (typeof whole === 'string') return false;
  return Object.entries(part as object).every(([name, inner]) => {
    return Object.hasOwn(whole as object, name) && isWithin(inner, (whole as Record<string, unknown>)[name]);
  });
}

/** @throws TypeError for a value that the machine would get as something else */
export function exactJson(value: unknown, name: string): string {
  const paths = new Map<unknown, string>();
  return JSON.stringify(value, function (this: { readonly [key: string]: unknown }, key, written: unknown) {
    const given = this[key];
    const path = paths.has(this) ? `${paths.get(this)}.${key}` : name;
    const kind = Object.prototype.toString.call(given).slice('[object '.length, -1);
    const isExact =
      kind === 'Number'
        ? Number.isFinite(given)
        : kind === 'Undefined'
          ? !Array.isArray(this)
          : ['Object', 'Array', 'String', 'Boolean', 'Null'].includes(kind) && given === written;
    if (!isExact) {
      const what =
        kind === 'Number' || kind === 'Undefined'
          ? String(given)
          : `a ${(given as object).constructor?.name}`;
      throw new TypeError(
        `${path} is ${what}, which JSON would change; send a string, a number, a list or a plain object`,
      );
    }
    if (typeof given === 'object') paths.set(given, path);
    return written;
  });
}
