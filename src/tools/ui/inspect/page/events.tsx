import { useLayoutEffect } from 'preact/hooks';
import { reveal } from './chart.tsx';
import { useSize } from './frames.tsx';
import { tint } from './labels.ts';
import { describeRecord, findRecords, MAX_SEARCHED } from './records.ts';
import type { Filter, Props } from './view.ts';

const CHOICES = { steps: 'steps', messages: 'messages', faults: 'faults', all: 'routine' } as const;

/** The records around the current moment. A click on one of them shows its moment. */
export function Events({ recording, player, view, setView }: Props) {
  const { filter } = view;
  const { past, future } = findRecords(recording, player.moment, filter);
  const found = [...past, ...future];
  const shown = past.at(-1);
  const { ref: list, size } = useSize<HTMLOListElement>();
  useLayoutEffect(() => {
    const item = list.current?.querySelector('.shown');
    if (list.current && item) reveal(list.current, item);
  }, [shown, filter, size]);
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
          onKeyDown={({ key, currentTarget }) => key === 'Enter' && currentTarget.blur()}
        />
        {(choices as [keyof typeof CHOICES, string][]).map(([name, label]) => (
          <label key={name}>
            <input type="checkbox" checked={filter[name]} onChange={() => set({ [name]: !filter[name] })} />{' '}
            {label}
          </label>
        ))}
      </header>
      <ol class="scroller" ref={list}>
        {found.map((at) => {
          const record = recording.recordAt(at)!;
          const [who, what, more, appearance] = describeRecord(record, recording);
          const go = () => {
            player.show(at);
            if (recording.picture.runsUserProtocol) setView({ node: null, actor: null });
            else if (record.kind === 'step') setView({ node: record.node, actor: record.actor });
          };
          return (
            <li
              key={at}
              class={`${appearance} ${at === shown ? 'shown' : ''} ${at > player.moment ? 'future' : ''}`}
              style={tint(appearance)}
            >
              <button type="button" onClick={go}>
                <time>{recording.formatTime(record.t)}</time>
                <div>
                  <b>{who}</b> <span>{what}</span> <i>{more}</i>
                </div>
              </button>
            </li>
          );
        })}
        {found.length === 0 ? (
          <li class="empty">
            no matching events{' '}
            {recording.records.length > MAX_SEARCHED ? `within ${MAX_SEARCHED} records of this moment` : ''}
          </li>
        ) : null}
      </ol>
    </section>
  );
}
