import type { ActorCount, ActorFilter, FoundActor, ListOptions, Page } from '../actors/actor-service.ts';
import type { ActorType } from '../actors/actor-types.ts';
import { malformed, unavailable } from '../actors/errors.ts';
import { yieldToEventLoop } from '../host/clock.ts';
import { type FieldCondition, matchesField } from '../protocol/index-entries.ts';
import { timeField } from '../protocol/stored-actors.ts';
import { type Caller, showListed } from './disclosure.ts';

/** Lists and counts actors for a client. A store reads one index; this file applies the other conditions and the hook. */

/** What a request selects. */
export type Selection = {
  readonly caller: Caller;
  readonly type: string;
  readonly filter: ActorFilter;
  /** @see ActorService */
  readonly seen: number | null;
  /** Reports whether the client has disconnected. */
  isAbandoned(): boolean;
};

/** If conditions or the hook leave a page short, further actors are fetched in batches of this size. */
const SCAN_PAGE_SIZE = 1000;
/** Of several conditions, one with fewer matches than this is looked up, and the others are checked. */
const PROBE_SIZES = [100, 1000];
const WHERE = 'where.';

/** Whether a query parameter is a condition on an indexed field. */
export function isWhere(parameter: string): boolean {
  return parameter.startsWith(WHERE);
}

/** Returns the conditions of a query, such as `where.customer=c-7`. */
export function parseWhere(query: {
  readonly [name: string]: string | undefined;
}): readonly FieldCondition[] {
  return Object.entries(query)
    .filter(([parameter]) => isWhere(parameter))
    .map(([parameter, text = '']) => ({ name: parameter.slice(WHERE.length), text }));
}

/** @throws HttpError 400 if a condition names no index; 503 if, during a rolling deploy, other code may have it */
export function checkWhere({ actors }: Caller, type: ActorType, where: readonly FieldCondition[]): void {
  const { marks } = type.indexes;
  const unknown = where.find(({ name }) => !marks.has(name));
  if (unknown === undefined) return;
  const known =
    marks.size === 0 ? 'add it to meta.indexes' : `its indexes are ${[...marks.keys()].join(', ')}`;
  const problem = `${type.name} has no index ${JSON.stringify(unknown.name)}`;
  if (actors.hasOtherCode?.(type.name))
    throw unavailable(`${problem} on this worker; repeat the request until the deploy has ended`);
  throw malformed(`${problem}; ${known}`);
}

/**
 * Returns a page of the actors that match and that the caller may read. A full page ends with such an actor, so that the
 * cursor does not reveal the id of a hidden one.
 */
export async function listActors(selection: Selection, options: ListOptions): Promise<Page<FoundActor>> {
  const { limit, withRows } = options;
  // In a lookup, a further page would reveal that a hidden actor matches. So only a readable one counts as more.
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

/** Counts actors by state value, status and version. With conditions on fields, it reads each match. */
export async function countActors(
  selection: Selection,
): Promise<{ readonly groups: readonly ActorCount[]; readonly index: number }> {
  const { caller, type, filter, seen } = selection;
  const groups = new Map<string, ActorCount>();
  const add = ({ value, status, version, since, retrying }: Omit<ActorCount, 'count'>, count: number) => {
    const key = JSON.stringify([value, status, version, retrying]);
    const known = groups.get(key) ?? { since, count: 0 };
    const oldest = Math.min(known.since ?? 0, since ?? 0) || null;
    groups.set(key, {
      value,
      status,
      version,
      since: oldest,
      ...(retrying && { retrying }),
      count: known.count + count,
    });
  };
  let index = 0;
  if (filter.where === undefined) {
    // A store has separate groups for actors whose fields different code has computed.
    const counted = await caller.actors.counts(type, filter, seen);
    for (const group of counted.groups) add(group, group.count);
    return { groups: [...groups.values()], index: counted.index };
  }
  for await (const page of scan(selection, { after: null, limit: SCAN_PAGE_SIZE, withRows: false })) {
    for (const { actor } of page.items) add(actor, 1);
    index = page.index;
  }
  return { groups: [...groups.values()], index };
}

/** Yields the store's pages, each reduced to what matches and what the caller may see. */
async function* scan(selection: Selection, options: ListOptions): AsyncGenerator<Page<FoundActor>> {
  const { caller, type, seen } = selection;
  const { where, beforeMs = Number.POSITIVE_INFINITY } = selection.filter;
  const filter =
    where === undefined ? selection.filter : { ...selection.filter, where: await order(selection) };
  const matches = (found: FoundActor | null): found is FoundActor =>
    found !== null &&
    (found.actor.since ?? 0) <= beforeMs &&
    (where ?? []).every((condition) => matchesField(found.actor.fields, condition));
  // A lookup is in the order of the ids. With `olderThan`, its cursors still have the form of those without conditions.
  const agePrefix = where !== undefined && Number.isFinite(beforeMs) ? `${timeField(0)}/` : '';
  let after = options.after?.slice(agePrefix.length) ?? null;
  for (let { limit } = options; ; limit = SCAN_PAGE_SIZE) {
    const page = await caller.actors.list(type, filter, { ...options, after, limit }, seen);
    const shown = await Promise.all(page.items.filter(matches).map((one) => showListed(caller, type, one)));
    // The hook may have hidden a field, and then the actor does not match.
    const items = shown.filter(matches).map((one) => ({ ...one, position: agePrefix + one.position }));
    yield { ...page, items };
    if (!page.hasMore) return;
    after = page.items.at(-1)?.position ?? null;
    await yieldToEventLoop();
    // Without this, each retry of a client would add another running scan.
    if (selection.isAbandoned()) throw unavailable('the connection is closed', 429);
  }
}

/** Puts a condition with few matches first, because the store looks that one up. */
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
