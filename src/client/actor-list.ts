import type { AnyStateMachine } from 'xstate';
import type { Repair } from '../../machines/server/actor-requests.ts';
import type { ActorState } from './actor.ts';
import type { ClientConnection } from './connection.ts';
import { List } from './list.ts';
import { type CallOptions, perform } from './perform.ts';
import { encodeParameter, type PageOptions, pagesOf, read, textOf } from './reads.ts';
import type { ClusterRequest } from './request.ts';
import { checkArguments } from './signatures.ts';
import type { ActorSnapshot } from './snapshots.ts';
import {
  type BulkResult,
  type CountGroup,
  FILTER_NAMES,
  type Fields,
  type ListItem,
} from './wire/actor-lists.ts';
import type { StatePath } from './wire/machine-types.ts';
import { bodyOf, type TimeValue, timeTextOf } from './wire/rich-json.ts';
import { isDuration, millisecondsOf } from './wire/temporal.ts';

/** Selects actors by their stored state. An actor must match all the given conditions. A bulk change refuses an undefined one. */
export type ActorFilter<M extends AnyStateMachine = AnyStateMachine> = {
  /** An active state, such as `paid`, or `shipping.packed` for a nested state. */
  readonly state?: StatePath<M> | undefined;
  /** Use `error` for suspended actors. */
  readonly status?: ActorSnapshot['status'] | undefined;
  /** The `version` of the machine that last saved the actor; an empty string for an unversioned machine. */
  readonly version?: string | undefined;
  /**
   * The minimum time in the current state, in milliseconds, as a string such as `2h`, or as a `Duration`. Results are
   * then sorted oldest first.
   */
  readonly olderThan?: number | string | Temporal.Duration | undefined;
  /** Selects active actors that are retrying a failed invocation. */
  readonly retrying?: true | undefined;
  /**
   * Values of `meta.indexes` fields, such as `{ customer: 'c-7' }`, compared as strings. A date or a Temporal value
   * counts as its JSON. While one of these indexes is being built after a deploy, the call fails with status 503.
   */
  readonly where?: { readonly [name: string]: Fields[string] | TimeValue } | undefined;
};

export type ActorListOptions<M extends AnyStateMachine = AnyStateMachine> = ActorFilter<M> & PageOptions;

/** An actor in a list, without its context. */
export type ListedActor<M extends AnyStateMachine = AnyStateMachine> = ListItem<ActorSnapshot<M>['value']>;

export type ActorCount<M extends AnyStateMachine = AnyStateMachine> = {
  readonly count: number;
  readonly groups: readonly CountGroup<ActorSnapshot<M>['value']>[];
};

/** The options of a bulk operation. The deadline applies to each page separately. */
export type BulkOptions = CallOptions & {
  /** Without a filter, the operation fails with status 400 unless this is true. */
  readonly all?: boolean | undefined;
  /** Called after each page, with the result so far. */
  readonly onProgress?: ((result: BulkResult) => void) | undefined;
};

/** How many actors one request changes. */
const BULK_PAGE = 200;

/**
 * The actors that match a filter, sorted by the UTF-8 bytes of their ids. Created by `cluster.actors`.
 *
 * Bulk operations are not atomic: each actor takes its own step. The client's retries change no further actors. If
 * a call fails, the `changed` of its error says how far it has come. A new call selects again.
 */
export class ActorList<M extends AnyStateMachine = AnyStateMachine> extends List<ListedActor<M>> {
  readonly #connection: ClientConnection;
  readonly #target: Pick<ClusterRequest, 'key' | 'path'>;
  readonly #filter: { readonly [parameter: string]: string | undefined };
  readonly #options: ActorListOptions;
  /** Includes the other fields of an instance, which a bulk change refuses. */
  readonly #allFields: object;

  constructor(connection: ClientConnection, type: string, given: ActorListOptions, original = given) {
    const { where = {}, ...options } = given;
    const texts = FILTER_NAMES.map((name) => [name, toFilterText(given[name])]);
    const filter = { ...Object.fromEntries(texts), ...toParameters(where) };
    const target = { key: type, path: `/actors/${encodeURIComponent(type)}` };
    super(async function* () {
      const pages = pagesOf<ListedActor<M>>(connection, { type: 'actors', ...target }, filter, options);
      for await (const { items } of pages) yield* items;
    });
    this.#connection = connection;
    this.#target = target;
    this.#filter = filter;
    this.#options = given;
    this.#allFields = { ...original, ...given };
  }

  /** Counts the matching actors, using an index. Ignores `after` and `limit`. */
  async count(...[argument]: never[]): Promise<ActorCount<M>> {
    checkArguments('actors.count', { argument });
    const { key, path } = this.#target;
    const request = {
      type: 'count',
      key,
      path: path + textOf({ ...this.#filter, count: 'true' }),
      isAlone: true,
    };
    const { body } = await read(this.#connection, request, this.#options);
    const { count, groups } = body as unknown as ActorCount<M>;
    return { count, groups };
  }

  /**
   * Retries each matching actor.
   * @see {@link ClusterActor.retry}
   */
  retry(options: BulkOptions = {}): Promise<BulkResult> {
    return this.#change('retry', {}, options);
  }

  /**
   * Pauses each matching actor.
   * @see {@link ClusterActor.pause}
   */
  pause(options: BulkOptions = {}): Promise<BulkResult> {
    return this.#change('pause', {}, options);
  }

  /**
   * Fires the next timer of each matching actor.
   * @see {@link ClusterActor.fire}
   */
  fire(options: BulkOptions = {}): Promise<BulkResult> {
    return this.#change('fire', {}, options);
  }

  /**
   * Deletes the dead letters of each matching actor.
   * @see {@link ClusterActor.discard}
   */
  discard(options: BulkOptions = {}): Promise<BulkResult> {
    return this.#change('discard', {}, options);
  }

  /**
   * Resumes each matching actor.
   * @see {@link ClusterActor.resume}
   */
  resume(options: BulkOptions = {}): Promise<BulkResult> {
    return this.#change('resume', {}, options);
  }

  /**
   * Migrates each matching actor that needs it.
   * @see {@link ClusterActor.migrate}
   */
  migrate(options: BulkOptions = {}): Promise<BulkResult> {
    return this.#change('migrate', {}, options);
  }

  /**
   * Overwrites the state of each matching actor. One that changes after it was selected is listed in `refused`.
   * @see {@link ClusterActor.replace}
   */
  replace(state: ActorState<M>, options: BulkOptions = {}): Promise<BulkResult> {
    return this.#change('replace', state, options);
  }

  /**
   * Deletes each matching actor. One that changes after it was selected is listed in `refused`.
   * @see {@link ClusterActor.delete}
   */
  delete(options: BulkOptions = {}): Promise<BulkResult> {
    return this.#change('delete', {}, options);
  }

  async #change(action: Repair | 'delete', state: object, options: BulkOptions): Promise<BulkResult> {
    const checked = checkArguments(`actors.${action}`, { filter: this.#allFields, state, options });
    const { all, signal = this.#options.signal, deadlineMs = this.#options.deadlineMs } = options;
    const { key, path } = this.#target;
    const content = bodyOf({ ...checked.state, action }, 'state');
    const { limit = Number.POSITIVE_INFINITY } = this.#options;
    const refused: BulkResult['refused'][number][] = [];
    let changed = 0;
    let current = 0;
    const soFar = () => ({ changed, ...(action === 'migrate' && { current }), refused });
    let after: string | null | undefined = this.#options.after;
    while (after !== null && changed + refused.length < limit) {
      const size = String(Math.min(BULK_PAGE, limit - changed - refused.length));
      const query = textOf({ ...this.#filter, all: all ? 'true' : undefined, after, limit: size });
      const request = {
        type: action,
        key,
        method: 'POST',
        path: path + query,
        // A node of format 26 would select further actors. It refuses this parameter.
        repeatedPath: Number.isFinite(limit) ? `${path}${query}&repeated=true` : undefined,
        changed,
        isAlone: true,
        ...content,
      } as const;
      const reply = await perform(this.#connection, request, { signal, deadlineMs }, { lane: 'slow writes' });
      const page = reply.body as unknown as BulkResult & { readonly next: string | null };
      changed += page.changed;
      current += page.current ?? 0;
      refused.push(...page.refused);
      after = page.next;
      options.onProgress?.(soFar());
    }
    return soFar();
  }
}

function toFilterText(value: unknown): string | undefined {
  return isDuration(value) ? String(Math.ceil(millisecondsOf(value))) : value?.toString();
}

function toParameters(where: NonNullable<ActorFilter['where']>): { readonly [parameter: string]: string } {
  return Object.fromEntries(
    Object.entries(where).map(([name, value]) => [
      `where.${encodeParameter(name)}`,
      timeTextOf(value) ?? String(value),
    ]),
  );
}
