import { useEffect, useRef, useState } from 'preact/hooks';
import { durationOf } from '../../util/duration.ts';
import { counted } from '../../util/format.ts';
import type { Page, Summary } from './answers.ts';
import { change, useAction, useAnswer } from './api.ts';
import { ageText, spanText } from './clock.ts';
import { Pages, Problem, Sheet, Status, statesText } from './parts.tsx';
import { actorLink, type Filter, listLink, listPath } from './places.ts';

const PAGE_SIZE = 20;
const STATUSES = { '': 'any status', active: 'active', error: 'failed', paused: 'paused', done: 'done' };

type ListProps = { readonly type: string; readonly filter: Filter };

/** One page of the actors that match a filter. */
export function List({ type, filter }: ListProps) {
  const [afters, setAfters] = useState<readonly string[]>([]);
  const path = listPath(type, { ...filter, limit: String(PAGE_SIZE), after: afters.at(-1) ?? '' });
  const { value: page, error } = useAnswer<Page<Summary & { id: string }, string>>(path);
  const action = useAction();
  const end = useRef<HTMLDivElement>(null);
  // On a narrow screen, the list is below the chart.
  useEffect(() => {
    if (page !== undefined && innerWidth < 900) end.current?.parentElement?.scrollIntoView();
  }, [page === undefined]);
  const { state, status = '', olderThan } = filter;
  const hasVersions = page?.items.some(({ version }) => version !== null);
  const without = (name: keyof Filter, text: string) => (
    <a class="tag" href={listLink(type, { ...filter, [name]: '' })} title="Remove this filter">
      {text} ✕
    </a>
  );
  const tools = (
    <>
      {state === undefined ? null : without('state', state)}
      {olderThan === undefined
        ? null
        : without('olderThan', `longer than ${spanText(durationOf(olderThan) ?? 0)}`)}
      <select
        aria-label="status"
        value={status}
        onChange={({ currentTarget }) =>
          location.assign(listLink(type, { ...filter, status: currentTarget.value }))
        }
      >
        {Object.entries(STATUSES).map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
      {status === 'error' && page?.items.length ? (
        <button
          type="button"
          class="main"
          disabled={action.isBusy}
          onClick={() => action.run((tell) => retryAll(type, filter, tell))}
        >
          Retry all
        </button>
      ) : null}
    </>
  );
  return (
    <Sheet title="Actors" tools={tools} name="actors">
      <Problem text={action.problem ?? (error?.status === 0 ? undefined : error?.message)} />
      {action.note === undefined ? null : (
        <p class="empty" role="status">
          {action.note}
        </p>
      )}
      {page?.items.length ? (
        <table>
          <thead>
            <tr>
              <th>id</th>
              <th>state</th>
              <th>status</th>
              {hasVersions ? <th>version</th> : null}
              <th class="number">for</th>
            </tr>
          </thead>
          <tbody>
            {page.items.map(({ id, value, status, version, since }) => (
              <tr key={id}>
                <td>
                  <a href={actorLink(type, id)}>{id}</a>
                </td>
                <td>{statesText(value)}</td>
                <td>
                  <Status status={status} />
                </td>
                {hasVersions ? <td>{version}</td> : null}
                <td class="number quiet">{ageText(since)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      ) : (
        <p class="empty">{page !== undefined ? 'No actor matches.' : error ? '' : 'Loading …'}</p>
      )}
      <Pages afters={afters} next={page?.next} setAfters={setAfters} />
      <div ref={end} />
    </Sheet>
  );
}

async function retryAll(type: string, filter: Filter, tell: (note: string) => void): Promise<void> {
  type Result = { changed: number; refused: readonly { text: string }[]; next: string | null };
  let [changed, refused, reason] = [0, 0, ''];
  for (let after: string | null = ''; after !== null; ) {
    const result: Result = await change('POST', listPath(type, { ...filter, after }), { action: 'retry' });
    changed += result.changed;
    refused += result.refused.length;
    reason ||= result.refused[0]?.text ?? '';
    after = result.next;
    tell(
      `Retried ${counted(changed, 'actor')}.${refused === 0 ? '' : ` ${refused} refused, such as: ${reason}`}`,
    );
  }
}
