import type { CountGroup } from '../../client/wire/actor-lists.ts';
import { yieldToEventLoop } from '../../core/platform/index.ts';
import { formatStatePath } from '../../core/util/index.ts';
import { statesOf } from '../../core/xstate/index.ts';
import type { ActorFilter, FoundActor, ListOptions, Page } from '../actors/actor-service.ts';
import type { ActorType } from '../actors/model/actor-types.ts';
import { type Caller, showListed } from '../http/disclosure.ts';
import type { Query } from '../http/route-helpers.ts';
import { malformed, partlyUnavailable, unavailable } from '../util/http-error.ts';
import { createFieldTest, type FieldCondition } from '../wire/index-entries.ts';
import { timeField } from '../wire/stored-actors.ts';
import type { TimeTest } from './actor-filters.ts';

/** Lists and counts actors. The store uses one index; this file applies the other filters and the `authorize` hook. */

/** A request to list or count actors: the caller, the actor type and the filter. */
export type Selection = {
  readonly caller: Caller;
  readonly type: string;
  readonly filter: ActorFilter;
  readonly timeTests: readonly TimeTest[];
  /** The highest commit index that the client has seen, or null for a linearizable read. */
  readonly seen: number | null;
  /** Reports whether the client has disconnected. */
  isAbandoned(): boolean;
};

/** The number of actors to fetch at a time when filters or the `authorize` hook have left a page incomplete. */
const SCAN_PAGE_SIZE = 1000;
/** Under a hook, small pages make a list read the store only as fast as it gets its share of hook calls. */
const HOOKED_PAGE_SIZE = 64;
/** The page sizes of the trial queries that find the most selective of several `where` conditions. */
const PROBE_SIZES = [100, 1000];
const WHERE = 'where.';

/** Whether a query parameter is a condition on an indexed field, such as `where.customer`. */
export function isWhere(parameter: string): boolean {
  return parameter.startsWith(WHERE);
}

/** Extracts the conditions on indexed fields, such as `where.customer=c-7`, from the query parameters. */
export function parseWhere(query: Query): readonly FieldCondition[] {
  return Object.entries(query)
    .filter(([parameter]) => isWhere(parameter))
    .map(([parameter, text = '']) => ({ name: parameter.slice(WHERE.length), text }));
}

/** Checks that each `where` condition names an index. Throws 400 if not, or 503 during a rolling deploy. */
export function checkWhere({ actors }: Caller, type: ActorType, where: readonly FieldCondition[]): void {
  const { marks } = type.indexes;
  const unknown = where.find(({ name }) => !marks.has(name));
  if (unknown === undefined) return;
  const known =
    marks.size === 0 ? 'add it to meta.indexes' : `its indexes are ${[...marks.keys()].join(', ')}`;
  const problem = `${type.name} has no index ${JSON.stringify(unknown.name)}`;
  if (actors.hasOtherCode?.(type.name))
    throw partlyUnavailable(`${problem} on this worker; retry when the deploy has finished`);
  throw malformed(`${problem}; ${known}`);
}

/**
 * Throws 400 for the path of a state whose dots lack their escapes. Any other unknown path passes, because an actor of
 * an earlier version may be in that state.
 */
export function checkEscapes({ name, machine }: ActorType, state: string | undefined): void {
  if (state === undefined) return;
  const paths = statesOf(machine).map(({ path }) => path);
  const meant = paths.find((keys) => keys.join('.') === state);
  if (meant === undefined || paths.some((keys) => formatStatePath(keys) === state)) return;
  throw malformed(
    `${name} has no state ${state}; write ${formatStatePath(meant)}, because a dot separates states`,
  );
}

/**
 * Returns a page of the matching actors that the caller may read. A full page always ends with a readable actor, so the
 * pagination cursor does not reveal the id of a hidden actor.
 */
export async function listActors(selection: Selection, options: ListOptions): Promise<Page<FoundActor>> {
  const { limit, withRows } = options;
  // With `where`, fetch one extra readable actor. Otherwise `hasMore` could reveal that a hidden actor matches.
  const wanted = selection.filter.where === undefined ? limit : limit + 1;
  const items: FoundActor[] = [];
  let last = { hasMore: false, index: 0 };
  for await (const page of scan(selection, { ...options, limit: wanted })) {
    items.push(...page.items);
    last = page;
    if (items.length >= wanted || (withRows && items.length > 0)) break;
  }
  return { items: items.slice(0, limit), hasMore: last.hasMore || items.length > limit, index: last.index };
}

/** Counts actors by state value, status and version. With `where` or `timeTests`, it must scan the actors. */
export async function countActors(
  selection: Selection,
): Promise<{ readonly groups: readonly CountGroup[]; readonly index: number }> {
  const { caller, type, filter, seen } = selection;
  const groups = new Map<string, CountGroup>();
  const add = ({ since, count, ...shared }: CountGroup) => {
    const key = JSON.stringify(shared);
    const known = groups.get(key) ?? { since, count: 0 };
    const oldest = Math.min(known.since ?? 0, since ?? 0) || null;
    groups.set(key, { ...shared, since: oldest, count: known.count + count });
  };
  let index = 0;
  if (filter.where === undefined && selection.timeTests.length === 0) {
    // Merge the store's groups, because the store also separates actors by the code that indexed them.
    const counted = await caller.actors.counts(type, filter, seen);
    for (const group of counted.groups) add(group);
    return { groups: [...groups.values()], index: counted.index };
  }
  for await (const page of scan(selection, { after: null, limit: SCAN_PAGE_SIZE, withRows: false })) {
    for (const { actor } of page.items) {
      const { id: _id, index: _index, fields: _fields, ...summary } = actor;
      add({ ...summary, count: 1 });
    }
    index = page.index;
  }
  return { groups: [...groups.values()], index };
}

/** Yields pages of actors from the store, keeping only those that match all filters and that the caller may read. */
async function* scan(selection: Selection, options: ListOptions): AsyncGenerator<Page<FoundActor>> {
  const { caller, type, seen } = selection;
  const { where, beforeMs = Number.POSITIVE_INFINITY } = selection.filter;
  const filter =
    where === undefined ? selection.filter : { ...selection.filter, where: await order(selection) };
  const fieldTests = (where ?? []).map(createFieldTest);
  const matches = (found: FoundActor | null): found is FoundActor =>
    found !== null &&
    (found.actor.since ?? 0) <= beforeMs &&
    selection.timeTests.every((test) => test(found.actor.since ?? 0)) &&
    fieldTests.every((test) => test(found.actor.fields));
  // With `beforeMs`, a cursor must have the form `TIME/ID`. A `where` lookup is sorted by id, so add a dummy time.
  const agePrefix = where !== undefined && Number.isFinite(beforeMs) ? `${timeField(0)}/` : '';
  let after = options.after?.slice(agePrefix.length) ?? null;
  const maxLimit = caller.ask === null ? Number.POSITIVE_INFINITY : HOOKED_PAGE_SIZE;
  for (let wanted = options.limit; ; wanted = SCAN_PAGE_SIZE) {
    const limit = Math.min(wanted, maxLimit);
    const page = await caller.actors.list(type, filter, { ...options, after, limit }, seen);
    const shown = await Promise.all(page.items.filter(matches).map((one) => showListed(caller, type, one)));
    // Filter again, because the `authorize` hook may have hidden a field that a condition needs.
    const items = shown.filter(matches).map((one) => ({ ...one, position: agePrefix + one.position }));
    yield { ...page, items };
    if (!page.hasMore) return;
    after = page.items.at(-1)?.position ?? null;
    await yieldToEventLoop();
    // Stop if the client has disconnected. Otherwise each of its retries would add another running scan.
    if (selection.isAbandoned()) throw unavailable('the connection is closed', 429);
  }
}

/** Moves a `where` condition with few matches to the front, because the store uses the index of the first one. */
async function order({ caller, type, filter, seen }: Selection): Promise<readonly FieldCondition[]> {
  const { where = [] } = filter;
  if (where.length === 1) return where;
  const candidates = where.map((first) => [first, ...where.filter((other) => other !== first)]);
  for (const limit of PROBE_SIZES) {
    for (const candidate of candidates) {
      const options = { after: null, limit, withRows: false };
      const { hasMore } = await caller.actors.list(type, { ...filter, where: candidate }, options, seen);
      if (!hasMore) return candidate;
    }
  }
  return where;
}
