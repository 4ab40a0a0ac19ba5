import type { TraceRecord } from '../../../trace/format.ts';
import { tint } from './labels.ts';
import { describe, findRecords, MAX_SEARCHED } from './records.ts';
import type { Filter, Props } from './view.ts';

const CHOICES = { steps: 'steps', messages: 'messages', faults: 'faults', all: 'routine' } as const;

/** The records up to the current moment, the latest first. A click on one of them shows its moment. */
export function Events({ recording, player, view, setView }: Props) {
  const { filter } = view;
  const { found, searchedAll } = findRecords(recording, player.moment, filter);
  const set = (patch: Partial<Filter>) => setView({ filter: { ...filter, ...patch } });
  const choices = Object.entries(CHOICES);
  return (
    <section class="panel events-panel">
      <header class="row">
        <h2>Events</h2>
        <input
          class="grow"
          type="search"
          placeholder="filter: n2 vote …"
          value={filter.text}
          onInput={(event) => set({ text: event.currentTarget.value })}
        />
        {(choices as [keyof typeof CHOICES, string][]).map(([name, label]) => (
          <label key={name}>
            <input type="checkbox" checked={filter[name]} onChange={() => set({ [name]: !filter[name] })} />{' '}
            {label}
          </label>
        ))}
      </header>
      <ol class="scroller">
        {found.map((at) => {
          const record = recording.recordAt(at) as TraceRecord;
          const [who, what, more, appearance] = describe(record, recording.picture);
          const go = () => {
            player.show(at);
            if (record.kind === 'step') setView({ node: record.node, actor: record.actor });
          };
          return (
            <li
              key={at}
              class={`${appearance} ${at === player.moment ? 'shown' : ''}`}
              style={tint(appearance)}
            >
              <button type="button" onClick={go}>
                <time>{(record.t / 1000).toFixed(3)}</time>
                <b>{who}</b>
                <span>{what}</span>
                <i>{more}</i>
              </button>
            </li>
          );
        })}
        {found.length === 0 ? (
          <li class="empty">
            no matching events{' '}
            {searchedAll ? 'before this moment' : `among the latest ${MAX_SEARCHED} records`}
          </li>
        ) : null}
      </ol>
    </section>
  );
}
