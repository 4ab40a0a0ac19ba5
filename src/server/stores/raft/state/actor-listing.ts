import { type ItemReader, walkItems } from '../../../../core/replica/raft/index.ts';
import type { ScannedItem } from '../../../../core/runtime/index.ts';
import { type Sliced, sortedMap } from '../../../../core/util/index.ts';
import { fromSortable, toSortable } from '../../../util/sortable.ts';
import type { ActorSummary } from '../../../wire/actor-changes.ts';
import { type FieldCondition, listFieldPrefixes } from '../../../wire/index-entries.ts';
import { type StoredActor, TIME_DIGITS } from '../../../wire/stored-actors.ts';
import {
  ACTORS_PREFIX,
  AGE_PREFIX,
  COUNT_PREFIX,
  type CountItem,
  FIELDS_PREFIX,
  readActor,
  STATE_PREFIX,
} from './actor-items.ts';
import { OutboxView } from './outbox-tables.ts';

/** A group of actors with the same type and the same summary (mainly status, version and state value). */
export type ActorGroup = ActorSummary & { readonly key: string; readonly count: number };

/** An actor, the time at which it entered its state, and its position in the age index. */
export type AgedActor = { readonly id: string; readonly sinceMs: number; readonly position: string };

/** Lists the actors as of one moment, in slices. */
export class ActorListing {
  readonly outbox: OutboxView;
  readonly #items: ItemReader;

  constructor(items: ItemReader) {
    this.outbox = new OutboxView(items);
    this.#items = items;
  }

  get(name: string): StoredActor | null {
    return readActor(this.#items, name);
  }

  /** Returns the non-empty groups of an actor type. `type` is the type's name followed by a slash. */
  *listGroups(
    type: string,
    select: (summary: ActorSummary) => boolean = () => true,
  ): Sliced<readonly ActorGroup[]> {
    const prefix = COUNT_PREFIX + toSortable(type);
    const groups: ActorGroup[] = [];
    for (const [name, item] of walkItems<CountItem>(this.#items, prefix)) {
      yield 1;
      if (item === undefined) continue;
      const [, [count, summary]] = item;
      if (select(summary)) groups.push({ ...summary, count, key: name.slice(prefix.length) });
    }
    return groups;
  }

  /**
   * Lists up to `limit` actor ids of one actor type, in UTF-8 byte order, starting after the id `after`.
   * @param groups lists only the actors in these groups; null lists all actors of the type
   */
  listIds(
    type: string,
    groups: readonly ActorGroup[] | null,
    after: string | null,
    limit: number,
  ): Sliced<string[]> {
    const prefixes = groups?.map(({ key }) => `${STATE_PREFIX}${key}/`) ?? [ACTORS_PREFIX + toSortable(type)];
    return this.#listSuffixes(prefixes, after, limit);
  }

  /** Like `listIds`, but lists only the actors whose indexed field matches `condition`. */
  listIdsWhere(
    type: string,
    condition: FieldCondition,
    groups: readonly ActorGroup[],
    after: string | null,
    limit: number,
  ): Sliced<string[]> {
    const fields = listFieldPrefixes(type, condition);
    const prefixes = fields.flatMap((field) => groups.map(({ key }) => `${FIELDS_PREFIX}${field}${key}/`));
    return this.#listSuffixes(prefixes, after, limit);
  }

  /**
   * Lists the actors in the given groups, starting with the one that has been in its current state the longest.
   * @param after the `position` of the last actor on the previous page
   */
  *listOldest(
    groups: readonly ActorGroup[],
    after: string | null,
    limit: number,
  ): Sliced<readonly AgedActor[]> {
    const prefixes = groups.map(({ key }) => `${AGE_PREFIX}${key}/`);
    const positions = yield* this.#listSuffixes(prefixes, after, limit);
    return positions.map((position) => ({
      id: position.slice(TIME_DIGITS + 1),
      sinceMs: Number(position.slice(0, TIME_DIGITS)),
      position,
    }));
  }

  /** Lists the names of the items under these prefixes, without the prefix, merged into one sorted list. */
  *#listSuffixes(prefixes: readonly string[], after: string | null, limit: number): Sliced<string[]> {
    type Source = { readonly prefix: string; readonly items: Iterator<ScannedItem> };
    /** The sources, ordered by their next suffix. A machine with parallel states can have as many groups as actors. */
    const sourcesBySuffix = sortedMap<Source>();
    function* advanceSource(source: Source): Sliced {
      for (let next = source.items.next(); !next.done; next = source.items.next()) {
        yield 1;
        const [name, item] = next.value;
        if (item === undefined) continue;
        sourcesBySuffix.set(name.slice(source.prefix.length), source);
        return;
      }
    }
    for (const prefix of prefixes) {
      const from = after === null ? prefix : `${prefix}${toSortable(after)}\0`;
      yield* advanceSource({ prefix, items: walkItems(this.#items, prefix, from)[Symbol.iterator]() });
      yield 1;
    }
    const suffixes: string[] = [];
    for (let suffix = sourcesBySuffix.minKey(); suffix !== undefined; suffix = sourcesBySuffix.minKey()) {
      if (suffixes.push(fromSortable(suffix)) >= limit) break;
      const source = sourcesBySuffix.get(suffix)!;
      sourcesBySuffix.delete(suffix);
      yield* advanceSource(source);
    }
    return suffixes;
  }
}
