import type { ListItem } from '../../client/wire/actor-lists.ts';
import type { ChartModel } from '../../core/runtime/index.ts';
import type { StateValue } from '../../core/trace/index.ts';
import { request } from './api.ts';
import { findMisfits } from './counts.ts';
import { encoded, type ListFilter, listPath } from './places.ts';
import type { Chart, ListPage, StateGroup } from './responses.ts';

type Page = ListPage<ListItem<StateValue>, string>;

/**
 * Lists a page of the actors that `countMisfits` counts. The node has no such filter, so this merges its lists by
 * version and state, which are all in the order of the ids.
 */
export async function listMisfits(
  { type, version }: Chart,
  { misfit, ...filter }: ListFilter,
  { limit, after }: { readonly limit: number; readonly after: string },
  signal: AbortSignal,
): Promise<Page> {
  const [model, { groups }] = await Promise.all([
    request<ChartModel>(`charts/${encoded(type)}`, { signal }),
    request<{ groups: readonly StateGroup[] }>(listPath(type, { ...filter, count: 'true' }), { signal }),
  ]);
  const paths = findMisfits(groups, model, version)
    .filter(({ kind }) => kind === misfit)
    .map(({ state, version: stored }) => {
      const path = listPath(type, { ...filter, version: '', state, limit: String(limit), after });
      // An empty version selects the actors without one, and `listPath` would leave it out.
      return `${path}&version=${encoded(stored)}`;
    });
  const pages = await Promise.all([...new Set(paths)].map((path) => request<Page>(path, { signal })));
  const byId = new Map(pages.flatMap(({ items }) => items.map((item) => [item.id, item] as const)));
  const items = [...byId.values()].sort((a, b) => compareCodePoints(a.id, b.id)).slice(0, limit);
  const hasMore = byId.size > limit || pages.some(({ next }) => next !== null);
  return { items, next: hasMore ? items.at(-1)!.id : null };
}

/** The order of UTF-8 bytes. That of `<` differs for surrogate pairs. */
function compareCodePoints(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at += 1;
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}
