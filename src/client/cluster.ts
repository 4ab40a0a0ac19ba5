import { defer, takeUntil } from 'rxjs';
import type { AnyStateMachine } from 'xstate';
import { aborts } from './abort.ts';
import { ClusterActor } from './actor.ts';
import { ActorList, type ActorListOptions } from './actor-list.ts';
import type { Connection } from './connection.ts';
import { List } from './list.ts';
import { type CallOptions, perform } from './perform.ts';
import type { Entry, ListOptions, ReadOptions, Target, WatchOptions } from './reads.ts';
import { changesOf, entriesOf, getEntry, pathOf } from './reads.ts';
import { inBrief, RequestFailed } from './request-failed.ts';
import { Watch } from './watch.ts';

export type WriteOptions = CallOptions & {
  /**
   * Writes only if the key is as in this entry, from `get`, `list`, `watch` or `put`. Otherwise the operation fails with
   * status 412.
   */
  readonly ifUnchanged?: Pick<Entry<unknown>, 'value' | 'index'> | undefined;
};

export type PutOptions = WriteOptions & {
  /** Writes only if the key does not exist. Otherwise the operation fails with status 412. */
  readonly ifAbsent?: boolean | undefined;
};

/** A cluster, as applications see it. Created by `connect`. */
export class Cluster {
  readonly #connection: Connection;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /**
   * The highest index that this client has seen. Another client that starts with it (`connect(urls, { index })`) sees at
   * least as much, even in another process.
   */
  get index(): number {
    return this.#connection.index;
  }

  /**
   * Reads a key. `value` is undefined if the key does not exist.
   *
   * @example
   * const { value } = await cluster.get<number>('visits');
   */
  async get<T = unknown>(key: string, options: ReadOptions = {}): Promise<Entry<T | undefined>> {
    return (await getEntry<T>(this.#connection, key, options)).entry;
  }

  /**
   * Writes a JSON value. It is applied once, even if it had to be sent several times.
   *
   * @example
   * await cluster.put('greeting', 'hello');
   * await cluster.put('greeting', 'good morning', { ifUnchanged: entry });
   * @returns the new entry
   * @throws RequestFailed with status 412 if the condition does not hold
   */
  async put<T>(key: string, value: T, options: PutOptions = {}): Promise<Entry<T>> {
    const body = JSON.stringify(value) as string | undefined;
    // JSON.stringify writes NaN and Infinity as null.
    if (body === undefined || (body === 'null' && value !== null)) {
      throw new TypeError(`the value of key ${inBrief(key)} is ${String(value)}, which JSON does not have`);
    }
    const headers = match(options.ifAbsent ? { value: undefined, index: 0 } : options.ifUnchanged);
    const request = { type: 'put', key, method: 'PUT', path: pathOf(key), headers, body } as const;
    const { index } = await perform(this.#connection, request, options);
    return { key, value, index };
  }

  /**
   * Deletes a key. Succeeds also if the key does not exist.
   * @throws RequestFailed with status 412 if the condition does not hold
   */
  async delete(key: string, options: WriteOptions = {}): Promise<Entry<undefined>> {
    const { ifUnchanged } = options;
    const headers = match(ifUnchanged);
    const request = { type: 'delete', key, method: 'DELETE', path: pathOf(key), headers } as const;
    const { index } = await perform(this.#connection, request, options);
    return { key, value: undefined, index };
  }

  /**
   * Replaces a value by one that depends on it. If another client changes the key in the meantime, `change` is called
   * again with the new value.
   *
   * @example
   * await cluster.update<number>('visits', (visits = 0) => visits + 1);
   * @param change returns the new value; undefined deletes the key
   */
  async update<T>(
    key: string,
    change: (value: T | undefined) => T | undefined,
    options: CallOptions = {},
  ): Promise<Entry<T | undefined>> {
    for (;;) {
      const entry = await this.get<T>(key, { ...options, consistency: 'linearizable' });
      const value = change(entry.value);
      try {
        if (value !== undefined) return await this.put(key, value, { ...options, ifUnchanged: entry });
        if (entry.value === undefined) return entry;
        return await this.delete(key, { ...options, ifUnchanged: entry });
      } catch (error) {
        if (!(error instanceof RequestFailed) || error.status !== 412) throw error;
      }
    }
  }

  /**
   * Lists entries by the UTF-8 bytes of their keys.
   *
   * @example
   * const users = await cluster.list<User>({ prefix: 'users/' }); // an array
   * for await (const { key, value } of cluster.list<User>({ prefix: 'users/' })) … // page by page, for many
   */
  list<T = unknown>(options: ListOptions = {}): List<Entry<T>> {
    const connection = this.#connection;
    return new List(async function* () {
      for await (const { items } of entriesOf<T>(connection, options)) yield* items;
    });
  }

  /**
   * Follows a key, or all keys with a prefix: first the present state, then every change in order. After a lost
   * connection it continues at any node without a gap. A deleted key has the value `undefined`.
   *
   * The result is an RxJS observable and an async iterable. It fails with status 410 if the connection was lost for so long
   * that no node has all changes since then. A new watch begins with the present state again, and RxJS's
   * `retry({ delay: 1000 })` starts one.
   *
   * @example
   * cluster.watch<number>('visits').subscribe(({ value }) => console.log(value));
   * for await (const { key, value } of cluster.watch({ prefix: 'users/' })) …
   */
  watch<T = unknown>(target: Target, options: WatchOptions = {}): Watch<Entry<T | undefined>> {
    const connection = this.#connection;
    return new Watch((demand) =>
      defer(() => changesOf<T>(connection, target, options.since, demand)).pipe(
        takeUntil(aborts(options.signal, connection.closed)),
      ),
    );
  }

  /**
   * An actor of a machine that the cluster runs (`actorum serve --actors`). Its first event creates it.
   *
   * @example
   * import type { order } from './order.ts';
   * const mine = cluster.actor<typeof order>('order', 'o-17');
   * await mine.send({ type: 'PAY', amount: 5 });
   * mine.subscribe(({ value, context }) => console.log(value, context.amount));
   *
   * @param type the name of the machine
   * @param options for subscriptions, as for `watch`
   */
  actor<M extends AnyStateMachine = AnyStateMachine>(
    type: string,
    id: string,
    options: WatchOptions = {},
  ): ClusterActor<M> {
    return new ClusterActor(this.#connection, type, id, options);
  }

  /**
   * The actors of a machine that match a filter. List them like `list`, count them, repair them, or delete them.
   *
   * @example
   * const unpaid = await cluster.actors<typeof order>('order', { state: 'open', olderThan: '2h' });
   * const { count } = await cluster.actors('order').count();
   * const { changed, refused } = await cluster.actors('order', { status: 'error' }).retry();
   */
  actors<M extends AnyStateMachine = AnyStateMachine>(
    type: string,
    options: ActorListOptions = {},
  ): ActorList<M> {
    return new ActorList(this.#connection, type, options);
  }

  /** Ends all requests and watches. Later requests fail. */
  close(): void {
    this.#connection.close();
  }
}

/** The condition as a header. */
function match(entry: WriteOptions['ifUnchanged']): Record<string, string> {
  if (entry === undefined) return {};
  return entry.value === undefined ? { 'if-none-match': '*' } : { 'if-match': `"${entry.index}"` };
}
