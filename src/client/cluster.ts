import { defer, takeUntil } from 'rxjs';
import type { AnyStateMachine } from 'xstate';
import type { IdOf, MachineOf, Machines } from '../protocol/machine-types.ts';
import { aborts } from './abort.ts';
import { ClusterActor } from './actor.ts';
import { ActorList, type ActorListOptions } from './actor-list.ts';
import type { Reply } from './answers.ts';
import type { Connection } from './connection.ts';
import { List } from './list.ts';
import {
  CALL_OPTIONS,
  CHANGE_OPTIONS,
  checkOptionNames,
  PAGE_OPTIONS,
  READ_OPTIONS,
  WATCH_OPTIONS,
} from './options.ts';
import { type CallOptions, type ChangeOptions, perform } from './perform.ts';
import type { Entry, ListOptions, ReadOptions, Target, WatchOptions } from './reads.ts';
import { changesOf, entriesOf, getEntry, pathOf, toEntry } from './reads.ts';
import { inBrief, RequestFailed } from './request-failed.ts';
import { listSiblings, readSiblings, type Siblings } from './siblings.ts';
import { Watch } from './watch.ts';

export type WriteOptions = ChangeOptions & {
  /**
   * Writes only if the key is as in this entry, from `get`, `list`, `watch` or `put`. Otherwise the operation fails with
   * status 412.
   */
  readonly ifUnchanged?: Pick<Entry<unknown>, 'value' | 'index'> | undefined;
  /**
   * For the conflict store in mode vv: replaces the values that this context has seen, from `siblings`, `get` or `put`.
   * Other values stay as siblings. Without a context, `put` adds a sibling, and `delete` fails.
   */
  readonly context?: string | undefined;
};

export type PutOptions = WriteOptions & {
  /** Writes only if the key does not exist. Otherwise the operation fails with status 412. */
  readonly ifAbsent?: boolean | undefined;
};

const WRITE_OPTIONS = ['ifUnchanged', 'context', ...CHANGE_OPTIONS];
const PUT_OPTIONS = ['ifAbsent', ...WRITE_OPTIONS];
const LIST_OPTIONS = ['prefix', ...PAGE_OPTIONS];

/** A cluster, as applications see it. Created by `connect`. */
export class Cluster<A extends Machines = Machines> {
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
   * @throws RequestFailed with status 409 if the key has several values in the conflict store
   */
  async get<T = unknown>(key: string, options: ReadOptions = {}): Promise<Entry<T | undefined>> {
    checkOptionNames('get', options, READ_OPTIONS);
    return (await getEntry<T>(this.#connection, key, options)).entry;
  }

  /**
   * Writes a JSON value. It is applied once, even if it had to be sent several times. The conflict store gets it only once.
   *
   * @example
   * await cluster.put('greeting', 'hello');
   * await cluster.put('greeting', 'good morning', { ifUnchanged: entry });
   * @returns the new entry
   * @throws RequestFailed with status 412 if the condition does not hold
   * @throws TypeError if the value is undefined, or contains a map, a set or a number that is not finite
   */
  async put<T>(key: string, value: T, options: PutOptions = {}): Promise<Entry<T>> {
    checkOptionNames('put', options, PUT_OPTIONS);
    const body = encodeValue(key, value);
    const condition = options.ifAbsent ? { value: undefined, index: 0 } : options.ifUnchanged;
    const headers = buildHeaders(condition, options.context);
    const request = { type: 'put', key, method: 'PUT', path: pathOf(key), headers, body } as const;
    return { key, value, ...readStamp(await perform(this.#connection, request, options)) };
  }

  /**
   * Deletes a key. Succeeds also if the key does not exist.
   * @throws RequestFailed with status 412 if the condition does not hold
   */
  async delete(key: string, options: WriteOptions = {}): Promise<Entry<undefined>> {
    checkOptionNames('delete', options, WRITE_OPTIONS);
    const headers = buildHeaders(options.ifUnchanged, options.context);
    const request = { type: 'delete', key, method: 'DELETE', path: pathOf(key), headers } as const;
    const reply = await perform(this.#connection, request, options);
    if (reply.mode === 'vv' && options.context === undefined) {
      throw new RequestFailed(
        { ...request, applied: false, status: 400, node: undefined, attempts: 1 },
        'in mode vv a deletion removes only the values that its context has seen; pass the `context` of siblings or get',
      );
    }
    return { key, value: undefined, ...readStamp(reply) };
  }

  /**
   * Reads all values of a key of the conflict store (`actorum serve --workload lww-kv --mode vv`), as one node has them.
   *
   * @example
   * const { values, context } = await cluster.siblings<string[]>('cart');
   * await cluster.put('cart', [...new Set(values.flat()), 'milk'], { context });
   * @throws RequestFailed with status 400 on any other cluster
   */
  async siblings<T = unknown>(key: string, options: CallOptions = {}): Promise<Siblings<T>> {
    checkOptionNames('siblings', options, CALL_OPTIONS);
    return await readSiblings(this.#connection, key, options);
  }

  /** Lists the keys of the conflict store with all their values. @see siblings @see list */
  listSiblings<T = unknown>(options: ListOptions = {}): List<Siblings<T>> {
    checkOptionNames('listSiblings', options, LIST_OPTIONS);
    return new List(() => listSiblings<T>(this.#connection, options));
  }

  /**
   * Reads the siblings of a key, and replaces them by one value. A concurrent write stays as a new sibling.
   *
   * @example
   * await cluster.merge<string[]>('cart', (carts) => [...new Set(carts.flat())]);
   * @param combine is called once, also with one value or none. It returns the new value; undefined deletes the values
   * @throws RequestFailed as `siblings` and `put` do
   */
  async merge<T>(
    key: string,
    combine: (values: readonly T[]) => T | undefined | Promise<T | undefined>,
    options: CallOptions = {},
  ): Promise<Entry<T | undefined>> {
    checkOptionNames('merge', options, CALL_OPTIONS);
    const { values, context } = await this.siblings<T>(key, options);
    const value = await combine(values);
    if (value === undefined) return this.delete(key, { ...options, context });
    return this.put(key, value, { ...options, context });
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
    checkOptionNames('update', options, CALL_OPTIONS);
    for (;;) {
      const entry = await this.get<T>(key, { ...options, consistency: 'linearizable' });
      if (this.#connection.mode !== null) {
        throw new RequestFailed(
          { type: 'update', key, applied: false, status: 400, node: undefined, attempts: 1 },
          'update needs conditional writes, which the conflict store does not have; use merge in mode vv, or put',
        );
      }
      const value = change(entry.value);
      try {
        if (value !== undefined) return await this.put(key, value, { ...options, ifUnchanged: entry });
        if (entry.value === undefined) return entry;
        return await this.delete(key, { ...options, ifUnchanged: entry });
      } catch (error) {
        if (!(error instanceof RequestFailed) || error.status !== 412 || error.applied !== false) throw error;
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
    checkOptionNames('list', options, LIST_OPTIONS);
    const connection = this.#connection;
    return new List(async function* () {
      for await (const { items } of entriesOf<T>(connection, options))
        yield* connection.mode === null ? items : items.map((item) => toEntry<T>('list', item));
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
    checkOptionNames('watch', options, WATCH_OPTIONS);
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
   * const mine = connect<Actors>().actor('order', 'o-17'); // or cluster.actor<typeof order>('order', 'o-17')
   * await mine.send({ type: 'PAY', amount: 5 });
   * mine.subscribe(({ value, context }) => console.log(value, context.amount));
   *
   * @param type the name of the machine
   * @param options for subscriptions, as for `watch`
   */
  actor<M extends AnyStateMachine = never>(
    type: IdOf<M>,
    id: string,
    options?: WatchOptions,
  ): ClusterActor<M>;
  actor<T extends keyof A & string>(
    type: T,
    id: string,
    options?: WatchOptions,
  ): ClusterActor<MachineOf<A, T>>;
  actor(type: string, id: string, options: WatchOptions = {}): ClusterActor {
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
  actors<M extends AnyStateMachine = never>(
    type: IdOf<M>,
    options?: ActorListOptions<NoInfer<M>>,
  ): ActorList<M>;
  actors<T extends keyof A & string>(
    type: T,
    options?: ActorListOptions<MachineOf<A, T>>,
  ): ActorList<MachineOf<A, T>>;
  actors(type: string, options: ActorListOptions = {}): ActorList {
    return new ActorList(this.#connection, type, options);
  }

  /** Ends all requests and watches. Later requests fail. */
  close(): void {
    this.#connection.close();
  }
}

/** A value as JSON. @throws TypeError if JSON would lose a part of it */
function encodeValue(key: string, value: unknown): string {
  const refuse = (verb: string, what: unknown) =>
    new TypeError(`the value of key ${inBrief(key)} ${verb} ${String(what)}, which JSON does not have`);
  const body = JSON.stringify(value) as string | undefined;
  if (body === undefined) throw refuse('is', value);
  // JSON.stringify writes maps and sets as {}, and NaN and Infinity as null. Only then is the slower check needed.
  if (!/\{\}|null/.test(body)) return body;
  return JSON.stringify(value, (_name, part: unknown) => {
    const verb = Object.is(part, value) ? 'is' : 'contains';
    if (part instanceof Map || part instanceof Set) throw refuse(verb, `a ${part.constructor.name}`);
    if (typeof part === 'number' && !Number.isFinite(part)) throw refuse(verb, part);
    return part;
  });
}

/** The condition and the context of a change, as headers. */
function buildHeaders(
  entry: WriteOptions['ifUnchanged'],
  context: string | undefined,
): Record<string, string> {
  const headers: Record<string, string> = {};
  if (context !== undefined) headers['actorum-context'] = context;
  if (entry === undefined) return headers;
  if (entry.value === undefined) headers['if-none-match'] = '*';
  else headers['if-match'] = `"${entry.index}"`;
  return headers;
}

/** What identifies a change: its index, and in the conflict store its timestamp or its context. */
function readStamp({ index, mode, body }: Reply): Pick<Entry<unknown>, 'index' | 'ts' | 'context'> {
  if (mode === null) return { index };
  const { ts, context } = body as { readonly ts: number; readonly context: string };
  return mode === 'vv' ? { index, context } : { index, ts };
}
