import { filter, map, merge, type Observable } from 'rxjs';
import type { JsonText } from '../../../../machines/util/index.ts';
import type { CountGroup } from '../../../client/wire/actor-lists.ts';
import { costOf, type Sliced } from '../../../core/util/index.ts';
import {
  type ActorFilter,
  describeSummary,
  type FoundActor,
  type ListOptions,
  matchesFilter,
  PAGE_CHARACTERS,
  type Page,
} from '../../actors/actor-service.ts';
import type { ActorType, ActorTypes } from '../../actors/model/actor-types.ts';
import { requireFilled, selectCurrentFields } from '../../actors/model/indexes.ts';
import { nameOf, responseText } from '../../actors/model/record.ts';
import type { ActorRow, OutboxMessage } from '../../wire/actor-changes.ts';
import { applyDelta } from '../../wire/delta.ts';
import type { Outcome } from '../../wire/operations.ts';
import { DELETED_VIEW } from '../../wire/stored-actors.ts';
import type { CommittedChange, DeferredText, RecordedChange } from './change-history.ts';
import type { RaftActors } from './raft-actors.ts';
import type { ActorGroup, ActorListing, AgedActor } from './state/actor-listing.ts';
import type { ActorTables, AppliedChange } from './state/actor-tables.ts';
import type { VerifiedDelta } from './state/actor-texts.ts';

/** Provides read access to the committed actor state on the local node. It never runs user code. */
export class NodeActors {
  readonly types: ActorTypes;
  /**
   * Emits each committed actor step (state transition), with the actor's name `type/id` as `key` and the step's JSON
   * response as `text`. Emits null when a snapshot replaces the local state, which means that steps were skipped.
   */
  readonly changes: Observable<CommittedChange | null>;
  readonly #tables: ActorTables;
  readonly #durable: RaftActors;

  /** @param snapshots emits whenever the local state is replaced, for example by a snapshot from the leader */
  constructor(types: ActorTypes, tables: ActorTables, durable: RaftActors, snapshots: Observable<null>) {
    this.types = types;
    this.#tables = tables;
    this.#durable = durable;
    const steps = durable.commits.pipe(
      filter(({ change: { row, emitted } }) => row === null || emitted !== undefined),
      map(({ change, index }) => formatChange(change, index)),
    );
    this.changes = merge(steps, snapshots);
  }

  /**
   * Statistics on pending invocations and outbox messages. Null unless this node is the leader that runs the actors.
   */
  get backlog(): RaftActors['backlog'] {
    return this.#durable.backlog;
  }

  /** Why this node runs no actors although it is the leader; otherwise null. */
  get obstacle(): string | null {
    return this.#durable.obstacle;
  }

  /**
   * Reads an actor from local state. Returns null if the actor must first be migrated to the current version of its
   * machine, which only the leader may do, or if finding its dead letters takes more than a slice.
   */
  readActor(type: string, id: string): Outcome | null {
    return this.#durable.readActor({ type: 'read_actor', actor: type, id });
  }

  readRow(type: string, id: string): ActorRow | null {
    return this.#tables.get(nameOf(type, id))?.row ?? null;
  }

  /** Returns the actor's recorded steps after log index `after`, or null if the actor does not exist. */
  history(type: string, id: string, after: number): ReturnType<ActorTables['history']> | null {
    const name = nameOf(type, id);
    if (this.#tables.get(name) === null) return null;
    return this.#tables.history(name, after);
  }

  /** Lists the messages in the outbox, sorted by id, starting after the id `after`. */
  messages(after: string | null, limit: number): Sliced<Omit<Page<OutboxMessage>, 'index'>> {
    return this.#tables.view((view) => listMessages(view, after, limit));
  }

  /** Reads an actor's steps after the index `after` from its history. Returns null if some are no longer stored. */
  past(key: string, after: number): Iterable<RecordedChange> | null {
    const history = this.#tables.history(key, after);
    function* changes() {
      for (const { index, step } of history.steps())
        yield { index, key, value: responseText(index, step.view, step.emitted) };
    }
    return history.isComplete ? changes() : null;
  }

  /**
   * Lists the actors of one type, sorted by id in UTF-8 order. If `filter.beforeMs` is set, they are sorted by when
   * they entered their current state instead, oldest first. The page shows the moment at which the work begins.
   */
  list(type: string, filter: ActorFilter, options: ListOptions): Sliced<Omit<Page<FoundActor>, 'index'>> {
    return this.#tables.view((view) => listActors(view, this.types.get(type)!, filter, options));
  }

  /**
   * Counts actors, grouped by state value, status and version. Only with `filter.beforeMs` does the cost grow with the
   * number of actors.
   */
  counts(type: string, filter: ActorFilter = {}): Sliced<readonly CountGroup[]> {
    return this.#tables.view((view) => countActors(view, type, filter));
  }
}

function* listMessages(
  view: ActorListing,
  after: string | null,
  limit: number,
): Sliced<Omit<Page<OutboxMessage>, 'index'>> {
  const items: OutboxMessage[] = [];
  let characters = 0;
  for (const message of view.outbox.list(after)) {
    yield costOf(message?.event.length ?? 0);
    if (message === null) continue;
    if (items.length === limit || characters > PAGE_CHARACTERS) return { items, hasMore: true };
    items.push(message);
    characters += message.event.length;
  }
  return { items, hasMore: false };
}

function* listActors(
  view: ActorListing,
  type: ActorType,
  filter: ActorFilter,
  { after, limit, withRows }: ListOptions,
): Sliced<Omit<Page<FoundActor>, 'index'>> {
  const found = yield* findActors(view, type, filter, after, limit + 1);
  const items: FoundActor[] = [];
  let characters = 0;
  for (const { id, position } of found) {
    if (items.length === limit || characters > PAGE_CHARACTERS) break;
    const { row, index, sinceMs } = view.get(nameOf(type.name, id))!;
    const fields = selectCurrentFields(type.indexes, row);
    const actor = { id, ...describeSummary(row.summary, sinceMs), index, fields };
    const length = row.view.length + row.details.length;
    items.push({ actor, row: withRows ? row : null, position });
    if (withRows) characters += length;
    yield costOf(length);
  }
  return { items, hasMore: items.length < found.length };
}

function* findActors(
  view: ActorListing,
  type: ActorType,
  filter: ActorFilter,
  after: string | null,
  limit: number,
): Sliced<readonly { readonly id: string; readonly position: string }[]> {
  const { beforeMs, where = [], ...others } = filter;
  const prefix = nameOf(type.name, '');
  const byId = (id: string) => ({ id, position: id });
  const isFiltered = beforeMs !== undefined || where.length > 0 || Object.keys(others).length > 0;
  if (!isFiltered) return (yield* view.listIds(prefix, null, after, limit)).map(byId);
  const groups = yield* view.listGroups(prefix, (group) => matchesFilter(filter, group));
  if (where[0] !== undefined) {
    const names = where.map(({ name }) => name);
    requireFilled(type, names, yield* view.listGroups(prefix));
    return (yield* view.listIdsWhere(prefix, where[0], groups, after, limit)).map(byId);
  }
  if (beforeMs !== undefined)
    return (yield* view.listOldest(groups, after, limit)).filter(({ sinceMs }) => sinceMs <= beforeMs);
  return (yield* view.listIds(prefix, groups, after, limit)).map(byId);
}

function* countActors(view: ActorListing, type: string, filter: ActorFilter): Sliced<readonly CountGroup[]> {
  const { beforeMs } = filter;
  const counts: CountGroup[] = [];
  for (const group of yield* view.listGroups(nameOf(type, ''), (one) => matchesFilter(filter, one))) {
    const count = beforeMs === undefined ? group.count : yield* countOlder(view, group, beforeMs);
    const [oldest] = yield* view.listOldest([group], null, 1);
    if (count > 0) counts.push({ ...describeSummary(group, oldest?.sinceMs ?? 0), count });
  }
  return counts;
}

/** The page size of the scan in `countOlder`. */
const COUNT_PAGE_SIZE = 2000;

function* countOlder(view: ActorListing, group: ActorGroup, beforeMs: number): Sliced<number> {
  let count = 0;
  for (let after: string | null | undefined = null; after !== undefined;) {
    const page: readonly AgedActor[] = yield* view.listOldest([group], after, COUNT_PAGE_SIZE);
    const older = page.filter(({ sinceMs }) => sinceMs <= beforeMs);
    count += older.length;
    after = older[COUNT_PAGE_SIZE - 1]?.position;
  }
  return count;
}

/** Formats a committed actor step for clients, as the actor's new state plus the events that the step emitted. */
function formatChange(
  { name, row, viewDelta, emitted = '[]' }: AppliedChange,
  index: number,
): CommittedChange {
  const view = row?.view ?? DELETED_VIEW;
  const text =
    viewDelta === undefined
      ? responseText(index, view, emitted)
      : deferResponse(index, viewDelta, view.length, emitted);
  return { key: name, index, text, summary: row?.summary };
}

/** Streams buffer every step, and few are read. So the buffer shares the base instead of holding a copy of the view. */
function deferResponse(
  index: number,
  view: VerifiedDelta,
  viewLength: number,
  emitted: JsonText,
): DeferredText {
  return {
    length: Math.max(viewLength, view.base.length) + emitted.length,
    build: () => responseText(index, applyDelta(view.base, view.delta) as JsonText, emitted),
  };
}
