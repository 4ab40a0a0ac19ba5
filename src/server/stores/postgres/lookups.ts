import { fromJson } from '../../../../machines/util/index.ts';
import {
  type ActorFilter,
  type ActorService,
  describeSummary,
  type FoundActor,
  matchesFilter,
  PAGE_CHARACTERS,
} from '../../actors/actor-service.ts';
import type { ActorType } from '../../actors/model/actor-types.ts';
import { requireFilled, selectCurrentFields } from '../../actors/model/indexes.ts';
import { nameOf, splitName } from '../../actors/model/record.ts';
import type { ActorSummary } from '../../wire/actor-changes.ts';
import { decodeListing, type EncodedListing } from '../../wire/actor-encoding.ts';
import { type FieldCondition, listFieldPrefixes } from '../../wire/index-entries.ts';
import { type ActorColumns, decodeRowColumns, fromText, toText } from './rows.ts';
import { selectTexts, TEXT_BYTES } from './schema.ts';

/** This file finds actors by their indexed fields (`meta.indexes`), using the table `index_entries`. */

export type Group = ActorSummary & { readonly summary: string; readonly count: number };
export type GroupColumns = Pick<Group, 'summary' | 'count'> & { readonly content: string };
export type Select = <Row>(text: string, ...values: unknown[]) => Promise<Row[]>;

/** SQL that counts the actors of type `$1`, grouped by state, status and version. Decode rows with `decodeGroup`. */
export const SELECT_GROUPS = `
  select summary, min(content) as content, sum(count) as count from $schema.summaries
  where type = $1 group by summary having sum(count) > 0 order by summary`;

/** Converts a row of `actor_rows` to an item of a list that is sorted by id. */
export function decodeListed({ indexes }: ActorType, columns: ActorColumns, withRows: boolean): FoundActor {
  const [, id] = splitName(fromText(columns.name));
  const listing = decodeListing(fromJson(columns.listing) as EncodedListing);
  const fields = selectCurrentFields(indexes, listing);
  const actor = { id, ...describeSummary(listing.summary, columns.since_ms), index: columns.index, fields };
  return { actor, position: id, row: withRows ? decodeRowColumns(columns) : null };
}

export function decodeGroup({ content, summary, count }: GroupColumns): Group {
  return { ...(fromJson(content) as ActorSummary), summary, count };
}

/** SQL for a column that has the groups of type `$1` in the first row of a page, so that both come from one snapshot. */
export const selectPageGroups = (order: string): string =>
  `case when row_number() over (order by ${order}) = 1 then (select coalesce(json_agg(g), '[]') from (${SELECT_GROUPS}) g) end as groups`;

/** A row of a page. If no actor matches, the page has one row, in which all columns except `groups` are null. */
export type PageRow = ActorColumns & {
  readonly fits: boolean | null;
  readonly groups: readonly GroupColumns[] | null;
};

/** Returns the matching groups that have appeared since `expected` was read. A page must be read again with them. */
export function findMissedGroups(
  rows: readonly PageRow[],
  filter: ActorFilter,
  expected: readonly Group[],
): readonly Group[] {
  const summaries = new Set(expected.map(({ summary }) => summary));
  return groupsOf(rows).filter((group) => matchesFilter(filter, group) && !summaries.has(group.summary));
}

function groupsOf([first]: readonly PageRow[]): readonly Group[] {
  return (first?.groups ?? []).map(decodeGroup);
}

// SQL for one page of an index lookup. The entries under a prefix P lie between "P/" and "P0", because "0" follows "/"
// in ASCII.
const LOOKUP = `
  with page as (
    select e.id from unnest($2::text[]) g (prefix), lateral (
      select substr(entry, length(g.prefix) + 2) as id from $schema.index_entries
      where entry > g.prefix || '/' || $3 and entry < g.prefix || '0' order by entry limit $4) e
    order by e.id limit $4),
  found as (
    select a.*, not $5 or coalesce(sum(${TEXT_BYTES}) over (
      order by name rows between unbounded preceding and 1 preceding), 0) <= ${PAGE_CHARACTERS} as fits
    from page, lateral (select * from $schema.actor_rows where name = $1 || page.id offset 0) a)
  select name, index, since_ms, due_ms, needs_recovery, fits, listing,
    ${selectTexts('intact_text', '$5 and fits')},
    ${selectPageGroups('name')}
  from (select) one left join found on true order by name`;

/**
 * Lists the actors that match the first condition of `filter.where`.
 * @param expected the actor groups (by state, status and version) that matched the filter in an earlier query
 * @throws HttpError 503 if the backfill of an index has not finished
 */
export async function lookUp(
  query: Select,
  type: ActorType,
  filter: ActorFilter & { readonly where: readonly FieldCondition[] },
  { after, limit, withRows }: Parameters<ActorService['list']>[2],
  expected: readonly Group[],
): ReturnType<ActorService['list']> {
  const prefix = nameOf(type.name, '');
  const fields = listFieldPrefixes(prefix, filter.where[0]!);
  const prefixes = fields.flatMap((field) => expected.map(({ summary }) => field + summary));
  const rows = await query<PageRow>(
    LOOKUP,
    toText(prefix),
    prefixes,
    toText(after ?? ''),
    limit + 1,
    withRows,
  );
  const names = filter.where.map(({ name }) => name);
  requireFilled(type, names, groupsOf(rows));
  const missed = findMissedGroups(rows, filter, expected);
  if (missed.length > 0)
    return lookUp(query, type, filter, { after, limit, withRows }, [...expected, ...missed]);
  const found = rows.filter(({ fits }) => fits !== null);
  const page = found.slice(0, limit).filter(({ fits }) => fits);
  const items = page.map((columns) => decodeListed(type, columns, withRows));
  return { items, hasMore: found.length > page.length, index: 0 };
}
