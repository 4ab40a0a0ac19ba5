import { useEffect, useRef, useState } from 'preact/hooks';
import { type BulkResult, FILTERS, type FilterName, type ListItem } from '../../client/wire/actor-lists.ts';
import type { StateValue } from '../../core/trace/index.ts';
import { counted, parseStatePath } from '../../core/util/index.ts';
import { durationOf } from '../util/duration.ts';
import { actorPathOf, request, usePolled } from './api.ts';
import { change, useAction } from './changes.ts';
import { ageText, spanText } from './clock.ts';
import { MISFIT_TEXTS, type Misfits } from './counts.ts';
import { listMisfits } from './misfits.ts';
import {
  ActionProblem,
  ChangeButton,
  Name,
  Pages,
  Problem,
  Sheet,
  STATUS_TEXTS,
  Status,
  statesText,
  usePlaceState,
} from './parts.tsx';
import { actorLink, isAddressable, type ListFilter, listLink, listPath } from './places.ts';
import type { ActorResponse, Chart, ListPage } from './responses.ts';

const PAGE_SIZE = 20;
const STATUSES = [['', 'any status'], ...STATUS_TEXTS];

type ListProps = { readonly chart: Chart; readonly filter: ListFilter };

/** One page of the actors that match a filter. */
export function List({ chart, filter }: ListProps) {
  const { type } = chart;
  const [afters, setAfters] = usePlaceState<readonly string[]>('afters', []);
  const after = afters.at(-1) ?? '';
  const path = listPath(type, { ...filter, limit: String(PAGE_SIZE), after });
  const { value: page, error } = usePolled<ListPage<ListItem<StateValue>, string>>(
    `${chart.version} ${path}`,
    (signal) =>
      filter.misfit
        ? listMisfits(chart, filter, { limit: PAGE_SIZE, after }, signal)
        : request(path, { signal }),
  );
  const action = useAction();
  const end = useRef<HTMLDivElement>(null);
  // On a narrow screen, the list is below the chart.
  useEffect(() => {
    if (page !== undefined && innerWidth < 900) end.current?.parentElement?.scrollIntoView();
  }, [page === undefined]);
  const { status = '', ...others } = filter;
  const tools = (
    <>
      {Object.entries(others).map(([name, text]) => (
        <a key={name} class="tag" href={listLink(type, { ...filter, [name]: '' })} title="Remove this filter">
          {describeFilter(name, text)} ✕
        </a>
      ))}
      <select
        aria-label="status"
        value={status}
        onChange={({ currentTarget }) =>
          location.assign(listLink(type, { ...filter, status: currentTarget.value }))
        }
      >
        {STATUSES.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
      {status === 'error' && !filter.misfit && page?.items.length ? (
        <ChangeButton
          class="main"
          disabled={action.isBusy}
          onClick={() => action.run((tell) => retryAll(type, filter, tell))}
        >
          Retry all
        </ChangeButton>
      ) : null}
    </>
  );
  return (
    <Sheet title="Actors" tools={tools} name="actors">
      <ActionProblem action={action} />
      <Problem text={error?.status === 0 ? undefined : error?.message} />
      {action.note === undefined ? null : (
        <p class="empty" role="status">
          {action.note}
        </p>
      )}
      {page?.items.length ? (
        <Rows chart={chart} filter={filter} items={page.items} />
      ) : (
        <p class="empty">{page !== undefined ? 'No matching actors.' : error ? '' : 'Loading …'}</p>
      )}
      <Pages afters={afters} next={page?.next} setAfters={setAfters} />
      <div ref={end} />
    </Sheet>
  );
}

/** The actors of a page. A click on the value of an indexed field adds it to the filter. */
function Rows({ chart, filter, items }: ListProps & { readonly items: readonly ListItem<StateValue>[] }) {
  const { type, indexes } = chart;
  const hasVersions = items.some(({ version }) => version !== null);
  const formatField = (name: string, { fields }: ListItem<StateValue>) => {
    const text = Object.hasOwn(fields, name) ? String(fields[name]) : '';
    return (
      <td key={name} class="indexed">
        <a
          href={listLink(type, { ...filter, [`where.${name}`]: text })}
          title={`Only ${name} = ${text}`}
          hidden={text === ''}
        >
          {text}
        </a>
      </td>
    );
  };
  return (
    <div class="rows">
      <table>
        <thead>
          <tr>
            <th>id</th>
            <th>status</th>
            <th>state</th>
            {indexes.map((name) => (
              <th key={name}>{name}</th>
            ))}
            {hasVersions ? <th>version</th> : null}
            <th class="number">time in state</th>
          </tr>
        </thead>
        <tbody>
          {items.map((actor) => (
            <tr key={actor.id}>
              <td>
                <a href={actorLink(type, actor.id)}>
                  <Name text={actor.id} />
                </a>
              </td>
              <td>
                <RowStatus chart={chart} item={actor} />
              </td>
              <td>{statesText(actor.value)}</td>
              {indexes.map((name) => formatField(name, actor))}
              {hasVersions ? <td>{actor.version}</td> : null}
              <td class="number quiet">{ageText(actor.since)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** A list has the stored status. Only a read tells whether this code can load the actor. */
function RowStatus({ chart, item }: { readonly chart: Chart; readonly item: ListItem<StateValue> }) {
  const isIncompatible = useIncompatibility(chart, item);
  return isIncompatible ? (
    <Status status="incompatible" isRetrying={false} />
  ) : (
    <Status status={item.status} isRetrying={item.retrying === true} />
  );
}

function useIncompatibility({ type, hash, version }: Chart, item: ListItem<StateValue>): boolean {
  const { id } = item;
  const [isIncompatible, setIncompatible] = useState(false);
  // Only a deploy makes an actor incompatible. One that is gets read with each poll of the list.
  useEffect(() => {
    if (!isAddressable(id)) return;
    const controller = new AbortController();
    request<ActorResponse>(actorPathOf(type, id), { signal: controller.signal }).then(
      ({ incompatible }) => setIncompatible(incompatible === true),
      // A client may be allowed to list an actor, but not to read it.
      () => {},
    );
    return () => controller.abort();
  }, [hash, version, isIncompatible && item]);
  return isIncompatible;
}

function describeFilter(name: string, text: string): string {
  if (name === 'state') return parseStatePath(text).join('.');
  if (name === 'misfit') return MISFIT_TEXTS[text as keyof Misfits] ?? text;
  if (name.startsWith('where.')) return `${name.slice('where.'.length)} = ${text}`;
  const entry = FILTERS[name as FilterName];
  if (entry.takes === 'time') return `${entry.label} ${spanText(durationOf(text) ?? 0)}`;
  return text === 'true' ? name : `${name} ${text}`;
}

async function retryAll(type: string, filter: ListFilter, tell: (note: string) => void): Promise<void> {
  type Result = BulkResult & { readonly next: string | null };
  let [changed, refused, reason] = [0, 0, ''];
  for (let after: string | null = ''; after !== null;) {
    const path = listPath(type, { ...filter, after });
    const result: Result = await change(
      `Retry suspended actors of ${type}`,
      'POST',
      path,
      '{"action":"retry"}',
    );
    changed += result.changed;
    refused += result.refused.length;
    reason ||= result.refused[0]?.text ?? '';
    after = result.next;
    tell(
      `Retried ${counted(changed, 'actor')}.${refused === 0 ? '' : ` ${refused} refused, such as: ${reason}`}`,
    );
  }
}
