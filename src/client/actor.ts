import { catchError, concat, concatMap, map, Observable, of, scan, startWith, takeUntil, tap } from 'rxjs';
import type { AnyStateMachine, ContextFrom, EmittedFrom, EventFrom, InputFrom, StateValueFrom } from 'xstate';
import type { Repair } from '../../machines/server/actor-requests.ts';
import { fromJson } from '../../machines/util/parse-json.ts';
import { abortable, aborts } from '../core/util/abort.ts';
import { ACCEPTED_STREAM, type Followed, followActor, type Listeners } from './actor-streams.ts';
import type { ClientConnection } from './connection.ts';
import { List } from './list.ts';
import { LONGEST_DEADLINE_MS } from './options.ts';
import { type CallOptions, type ChangeOptions, perform } from './perform.ts';
import { pagesOf, type ReadOptions, read, type WatchOptions } from './reads.ts';
import { ClusterActorRef, type Emission, listenForEvents } from './ref.ts';
import type { ClusterRequest } from './request.ts';
import { RequestFailed } from './request-failed.ts';
import { checkArguments } from './signatures.ts';
import { ActorSnapshot, DetailedSnapshot, HistoryStep } from './snapshots.ts';
import { follow } from './stream.ts';
import { AT_ONCE, type Demand, Watch } from './watch.ts';
import {
  buildCreateBody,
  type CreateArguments,
  type CreateFields,
  type ExportedActor,
} from './wire/machine-types.ts';
import type { ProgressMark } from './wire/progress.ts';
import { bodyOf, plainText, revive } from './wire/rich-json.ts';
import { deriveBase, expandSnapshot } from './wire/snapshot-deltas.ts';

export type SendOptions = ChangeOptions & {
  /** Sends the event only if the actor has not changed since this snapshot. Otherwise the call fails with status 412. */
  readonly ifUnchanged?: { readonly index: number };
};

/** The new state for `replace`. Omitted fields keep their current values. */
export type ActorState<M extends AnyStateMachine = AnyStateMachine> =
  | { readonly value: StateValueFrom<M>; readonly context?: ContextFrom<M> }
  | { readonly value?: StateValueFrom<M>; readonly context: ContextFrom<M> };

export type HistoryOptions = ReadOptions & {
  /** Only the steps after this index. */
  readonly after?: number | undefined;
  /** The maximum number of steps to return. */
  readonly limit?: number | undefined;
};

export type RefOptions<M extends AnyStateMachine = AnyStateMachine> = CallOptions & {
  /** The input, if the actor has to be created. Without one, the machine gets `{ id }`. */
  readonly input?: InputFrom<M>;
  /**
   * Whether to create the actor if it does not exist. Default: true, unless its type requires explicit creation and
   * `input` is missing.
   */
  readonly create?: boolean | undefined;
  /**
   * Whether the ref also gets the progress events that the running attempts have already emitted, as far as the node
   * still has them. Add listeners as soon as you have the ref. Default: false.
   */
  readonly replay?: boolean | undefined;
};

type Target = Pick<ClusterRequest, 'key' | 'path'> & {
  readonly actor: { readonly type: string; readonly id: string };
};

/**
 * A handle to a durable actor: the remote counterpart of XState's `createActor`. It is also an RxJS observable and an
 * async iterable, which yield the current snapshot and then one per event. Created by `cluster.actor`.
 */
export class ClusterActor<M extends AnyStateMachine = AnyStateMachine> extends Watch<ActorSnapshot<M>> {
  readonly id: string;
  readonly #connection: ClientConnection;
  readonly #target: Target;
  readonly #emitted: Observable<Emission<M>>;
  readonly #signal: AbortSignal | undefined;

  constructor(connection: ClientConnection, type: string, id: string, options: WatchOptions) {
    const path = `/actors/${encodeURIComponent(type)}/${encodeURIComponent(id)}`;
    const target = { key: `${type}/${id}`, path, actor: { type, id } };
    const disposal = new AbortController();
    const observe = (demand: Demand, listeners: Listeners = {}) =>
      snapshotsOf<M>(connection, target, options.since, demand, listeners).pipe(
        takeUntil(aborts(options.signal, connection.pool.closed, disposal.signal)),
      );
    super(observe, disposal);
    this.#emitted = new Observable<Emission<M>>((subscriber) =>
      observe(AT_ONCE, { onProgress: (event, mark) => subscriber.next({ event, mark }) })
        .pipe(concatMap(({ emitted }) => emitted.map((event) => ({ event }))))
        .subscribe(subscriber),
    );
    this.id = id;
    this.#connection = connection;
    this.#target = target;
    this.#signal = options.signal;
  }

  /**
   * Returns an XState actor ref, which tracks the actor until it is done or deleted, or until you call `stop()`.
   *
   * @example
   * const ref = await cluster.actor<typeof order>('order', 'o-17').ref();
   * const isPaid = useSelector(ref, (snapshot) => snapshot.matches('paid'));
   * @throws RequestFailed with status 404 if the actor does not exist and is not created
   */
  async ref(options: RefOptions<M> = {}): Promise<ClusterActorRef<M>> {
    const { input, create, replay, ...call } = checkArguments('actor.ref', { options }).options;
    const [connection, target] = [this.#connection, this.#target];
    const read = () => readActor<M>(connection, target, { ...call, consistency: 'linearizable' });
    let found = await read();
    if (found.snapshot === undefined && (create ?? (input !== undefined || !found.isExplicit))) {
      let failure: unknown;
      await this.#create({ ...call, ...(input !== undefined && { input }) }).catch((error) => {
        // Another client may have been faster.
        if (error?.status !== 409) throw error;
        failure = error;
      });
      found = await read();
      if (found.snapshot === undefined && failure !== undefined) throw failure;
    }
    const { snapshot, since, base } = found;
    if (snapshot === undefined) {
      const details = { type: 'ref', key: target.key, status: 404, node: undefined, attempts: 1 };
      const reason = 'the actor does not exist; ref({ input }) creates it';
      throw new RequestFailed({ ...details, applied: false }, reason);
    }
    return new ClusterActorRef<M>(
      {
        id: this.id,
        name: target.key,
        send: (event, options) => this.send(event as never, options),
        changes: (listeners) =>
          skippingGaps<M>(connection, target, { since, base, replay, ...listeners }, snapshot.index).pipe(
            takeUntil(aborts(this.#signal, connection.pool.closed)),
          ),
      },
      snapshot,
    );
  }

  /**
   * Sends an event. It is applied only once, even if the client has to retry. Events sent through the same handle
   * arrive in call order, except that one that failed with `applied: 'unknown'` may still arrive later.
   *
   * With `input`, a missing actor is created from it, in the same commit as the event. If the event is refused, no actor
   * is created. An existing actor gets only the event.
   *
   * @example
   * await order.send({ type: 'PAID' }, { idempotencyKey: webhook.id });
   * await cart.send({ type: 'ADD', item }, { input: { currency: 'EUR' } });
   * @returns the snapshot after the event, with the events that the actor emitted
   * @throws RequestFailed with status 409 if the actor refuses the event in its state. The error has the state as
   *   `value`, and the types of events that it accepts as `accepts`.
   * @throws TypeError if the event has a value that cannot be sent, such as a function
   */
  async send(
    event: EventFrom<M>,
    options: SendOptions & { readonly input?: InputFrom<M> | undefined } = {},
  ): Promise<ActorSnapshot<M>> {
    const { input, ...call } = checkArguments('actor.send', { event, options }).options;
    if (input === undefined) return await this.#change('send', 'POST', bodyOf(event, 'event'), call);
    return await this.#change('send', 'POST', bodyOf({ event, input }, ''), call, '/send');
  }

  /**
   * Creates the actor, and resolves with its initial snapshot. The default input is `{ id }`. Pass a `snapshot` to
   * import an actor that was running elsewhere.
   *
   * @example
   * await order.create({ snapshot: local.getPersistedSnapshot(), promises: 'fail' });
   * @throws RequestFailed with status 409 if the actor exists, and 400 if the snapshot does not match the machine
   */
  async create(...[options = {}]: CreateArguments<M, ChangeOptions>): Promise<ActorSnapshot<M>> {
    return await this.#create(checkArguments('actor.create', { options }).options);
  }

  async #create(options: ChangeOptions & CreateFields): Promise<ActorSnapshot<M>> {
    const { input, snapshot, timers, promises, ...call } = options;
    const body = buildCreateBody(options);
    return await this.#change('create', 'PUT', bodyOf(body, ''), call);
  }

  /**
   * Exports the actor as an XState persisted snapshot, with its timers. Resolves with undefined if it does not exist.
   * `JSON.stringify` of the whole result loses nothing that `create` needs.
   *
   * @example
   * const exported = await cluster.actor('order', 'o-17').export();
   * if (exported) createActor(order, { snapshot: exported.snapshot }).start();
   */
  async export(options: CallOptions = {}): Promise<ExportedActor | undefined> {
    const checked = checkArguments('actor.export', { options });
    const request = { type: 'export', key: this.#target.key, path: `${this.#target.path}/export` };
    const { status, body } = await read(this.#connection, request, checked.options);
    if (status === 404) return undefined;
    const exported: ExportedActor = revive(body as never, { isExport: true });
    // By default, JSON would empty maps and sets and turn bytes into objects, and an import would take that for an edit.
    const toJSON = () => fromJson(plainText({ ...exported }));
    return Object.defineProperty(exported, 'toJSON', { value: toJSON });
  }

  /**
   * Resumes a suspended actor from its state before the failure, and then redelivers its dead letters.
   * @throws RequestFailed with status 409 unless it is suspended, or is active and has dead letters
   */
  async retry(options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('retry', {}, options);
  }

  /**
   * Pauses the actor. Until it is resumed, it refuses events, and its timers, invocations and messages are on hold.
   * @throws RequestFailed with status 409 if it is done or suspended
   */
  async pause(options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('pause', {}, options);
  }

  /**
   * Resumes a paused or suspended actor. Its invocations restart with the same idempotency keys.
   * @throws RequestFailed with status 409 if it is done
   */
  async resume(options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('resume', {}, options);
  }

  /**
   * Migrates the actor to the current version and saves it. A paused or finished actor keeps its status.
   * @throws RequestFailed with status 409 if it is suspended, or if the code cannot read it
   */
  async migrate(options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('migrate', {}, options);
  }

  /**
   * Fires a timer early: the one whose `key` is `timer`, or by default the next one.
   * @throws RequestFailed with status 409 if it has no such timer, or is not active
   */
  async fire(options: SendOptions & { readonly timer?: string } = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('fire', { timer: options?.timer }, options);
  }

  /**
   * Overwrites the actor's state value, its context, or both, without running any actions. The timers and invocations
   * of exited states are cancelled, and those of entered states are started.
   *
   * @example
   * await order.replace({ value: 'paid' }, { ifUnchanged: snapshot });
   * @throws RequestFailed with status 409 if the machine has no such state
   */
  async replace(state: ActorState<M>, options: SendOptions = {}): Promise<ActorSnapshot<M>> {
    return await this.#repair('replace', state, options);
  }

  #repair(type: Repair, state: object, options: SendOptions): Promise<ActorSnapshot<M>> {
    const checked = checkArguments(`actor.${type}`, { state, options });
    return this.#change(type, 'POST', bodyOf(checked.state ?? state, 'state'), checked.options, `/${type}`);
  }

  /**
   * Lists the actor's recent steps, oldest first. Await the result for an array, or page through it with `for await`.
   *
   * @example
   * for (const { time, event, value } of await order.history()) console.log(new Date(time), event.type, value);
   * @throws RequestFailed with status 404 if the actor does not exist
   */
  history(given: HistoryOptions = {}): List<HistoryStep<M>> {
    const { after, ...options } = checkArguments('actor.history', { options: given }).options;
    const connection = this.#connection;
    const request = { type: 'history', key: this.#target.key, path: `${this.#target.path}/history` };
    return new List(async function* () {
      const pages = pagesOf<never>(connection, request, {}, { ...options, after: after?.toString() });
      for await (const { items, truncated = false } of pages)
        yield* items.map((item, position) => new HistoryStep<M>(item, truncated && position === 0));
    });
  }

  /**
   * Deletes the actor and its history, if it exists, and cancels its timers and invocations. The id can then be reused.
   */
  async delete(options: SendOptions = {}): Promise<void> {
    checkArguments('actor.delete', { options });
    await this.#change('delete', 'DELETE', {}, options);
  }

  /** Deletes the actor's dead letters, which `getSnapshot` lists as `deadLetters`. */
  async discard(options: SendOptions = {}): Promise<void> {
    await this.#repair('discard', {}, options);
  }

  /** Sends a change after the earlier ones of this object have ended. */
  async #change(
    type: string,
    method: ClusterRequest['method'],
    content: Pick<ClusterRequest, 'body' | 'headers'>,
    options: SendOptions,
    suffix = '',
  ): Promise<ActorSnapshot<M>> {
    const { ifUnchanged } = options;
    const { key, path, actor } = this.#target;
    const condition = ifUnchanged && {
      headers: { ...content.headers, 'if-match': `"${ifUnchanged.index}"` },
    };
    const request = { type, key, method, path: path + suffix, ...content, ...condition };
    const scheduling = { lane: `actors/${actor.type}`, series: this } as const;
    const { body } = await perform(this.#connection, request, options, scheduling);
    return new ActorSnapshot<M>(body as never);
  }

  /** Fetches the current snapshot, or undefined if the actor does not exist. Unlike in XState, this is asynchronous. */
  async getSnapshot(options: ReadOptions = {}): Promise<DetailedSnapshot<M> | undefined> {
    const checked = checkArguments('actor.getSnapshot', { options });
    const { key, path } = this.#target;
    const { status, body } = await read(
      this.#connection,
      { key, path, type: 'getSnapshot' },
      checked.options,
    );
    return status === 404 ? undefined : new DetailedSnapshot<M>(body as never);
  }

  /**
   * Listens for events that the actor or its invocations emit from now on. Use `*` for all event types. An event
   * of an invocation comes with a mark, which tells its attempt from the others.
   *
   * @example
   * order.on('paid', ({ amount }) => console.log(amount));
   */
  on<T extends EmittedFrom<M>['type'] | '*'>(
    type: T,
    handle: (event: EmittedFrom<M> & (T extends '*' ? unknown : { type: T }), mark?: ProgressMark) => void,
  ): { unsubscribe(): void } {
    return listenForEvents(this.#emitted, type, handle);
  }
}

/** The snapshot of an actor, where its stream begins, and whether a missing one needs explicit creation. */
async function readActor<M extends AnyStateMachine>(
  connection: ClientConnection,
  { key, path }: Target,
  options: ReadOptions,
): Promise<{
  snapshot: DetailedSnapshot<M> | undefined;
  index: number;
  since: Cursor['since'];
  base: Cursor['base'];
  isExplicit: boolean;
}> {
  const request = { key, path, type: 'getSnapshot' };
  const { status, body, index, cursor } = await read(connection, request, { ...options, lane: 'streams' });
  // The snapshot revives the body in place, so the base comes first.
  const base = status === 404 ? undefined : deriveBase(body as object);
  return {
    base,
    snapshot: status === 404 ? undefined : new DetailedSnapshot<M>(body as never),
    index,
    since: cursor ?? index,
    isExplicit: (body as { readonly creation?: string } | null)?.creation === 'explicit',
  };
}

type Cursor = Omit<Followed, 'type' | 'id'>;

/** The snapshots after an index. A loop sets the pace of its connection, so it cannot share one. */
function changesOf<M extends AnyStateMachine>(
  connection: ClientConnection,
  { key, path, actor }: Target,
  cursor: Cursor,
  demand: Demand,
): Observable<ActorSnapshot<M>> {
  const headers = { accept: ACCEPTED_STREAM };
  const request = { key, path, headers, type: 'subscribe', method: 'GET' } as const;
  const sent: Observable<unknown> =
    demand === AT_ONCE
      ? followActor(connection, { ...actor, ...cursor })
      : follow(connection, request, cursor.since, demand).pipe(
          scan((previous, { data }) => expandSnapshot(previous, data.join()), ''),
          map((text) => fromJson(text)),
        );
  return sent.pipe(
    map((snapshot) => new ActorSnapshot<M>(snapshot as never)),
    tap(({ index }) => connection.saw(index)),
  );
}

function snapshotsOf<M extends AnyStateMachine>(
  connection: ClientConnection,
  target: Target,
  since: number | undefined,
  demand: Demand,
  listeners: Listeners,
): Observable<ActorSnapshot<M>> {
  if (since !== undefined) return changesOf(connection, target, { since, ...listeners }, demand);
  return abortable((signal) =>
    readActor<M>(connection, target, { signal, consistency: 'linearizable' }),
  ).pipe(
    concatMap(({ snapshot, since, base }) => {
      const changes = changesOf<M>(connection, target, { since, base, ...listeners }, demand);
      return snapshot === undefined ? changes : changes.pipe(startWith(snapshot));
    }),
  );
}

/**
 * The snapshots after an index. If the cluster no longer has the next one, they go on from the present one.
 * @param shown the index of the snapshot that the subscriber has
 */
function skippingGaps<M extends AnyStateMachine>(
  connection: ClientConnection,
  target: Target,
  cursor: Cursor,
  shown: number,
): Observable<ActorSnapshot<M>> {
  let last = shown;
  const present = abortable((signal) =>
    readActor<M>(connection, target, {
      signal,
      consistency: 'linearizable',
      deadlineMs: LONGEST_DEADLINE_MS,
    }),
  );
  return changesOf<M>(connection, target, cursor, AT_ONCE).pipe(
    tap(({ index }) => (last = index)),
    catchError((error) => {
      if (error?.status !== 410) throw error;
      return present.pipe(
        concatMap(({ snapshot, index, since, base }) => {
          if (snapshot === undefined)
            return of(
              new ActorSnapshot<M>({ value: null, context: null, status: 'stopped', index } as never),
            );
          const later = skippingGaps<M>(connection, target, { ...cursor, since, base }, snapshot.index);
          const skipped = snapshot.index === last ? of() : of(snapshot);
          return concat(skipped.pipe(tap({ complete: () => cursor.onReached?.(index) })), later);
        }),
      );
    }),
  );
}
