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
import { type CallOptions, perform } from './perform.ts';
import { type PageOptions, partOf, type ReadOptions, read, type WatchOptions } from './reads.ts';
import { follow } from './stream.ts';
import { type Demand, Watch } from './watch.ts';

export type SendOptions = CallOptions & {
  /** Sends only if the actor had no event since this snapshot. Otherwise the operation fails with status 412. */
  readonly ifUnchanged?: { readonly index: number } | undefined;
};

/** An actor in a list, without its context. */
export type ListedActor<M extends AnyStateMachine = AnyStateMachine> = { readonly id: string } & Pick<
  ActorSnapshot<M>,
  'value' | 'status' | 'index'
>;

export type ActorListOptions = PageOptions & {
  /** Only actors in this state, such as `paid`, or `shipping.packed` for a state within another. */
  readonly state?: string | undefined;
  /** Only actors with this status. Suspended ones have `error`. */
  readonly status?: ListedActor['status'] | undefined;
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
  readonly status: 'active' | 'done' | 'error' | 'stopped';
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
    const path = `${this.#target.path}/retry`;
    return new ActorSnapshot<M>(
      await this.#change({ type: 'retry', method: 'POST', path, body: '{}' }, options),
    );
  }

  /** Deletes the actor, if it exists. Its timers and invocations end, and its id is free again. */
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
  async getSnapshot(options: ReadOptions = {}): Promise<ActorSnapshot<M> | undefined> {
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
): Promise<{ readonly snapshot: ActorSnapshot<M> | undefined; readonly index: number }> {
  const { status, body, index } = await read(connection, { ...target, type: 'getSnapshot' }, options);
  return { snapshot: status === 404 ? undefined : new ActorSnapshot<M>(body as never), index };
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
function exactJson(value: unknown, name: string): string {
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
