import type { Json } from '../../../machines/util/index.ts';
import { encodeParameter } from '../../client/reads.ts';
import { counted, truncated } from '../../core/util/index.ts';
import { tint } from '../../tools/ui/inspect/page/index.ts';
import { useResponse } from './api.ts';
import { Name, Pages, Problem, Sheet, usePlaceState } from './parts.tsx';
import { encoded, keyLink } from './places.ts';
import type { Health, ListPage } from './responses.ts';

const PAGE_SIZE = 20;
const POLL_MS = 5000;
const SHOWN_CHARACTERS = 80;

/** It has `values` in mode vv, and `value` otherwise. */
type Item = { readonly key: string; readonly value?: Json; readonly values?: readonly Json[] };

/** The keys with a prefix, page by page. */
export function KeysScreen({ health: { node, mode } }: { readonly health: Health }) {
  const [prefix, setPrefix] = usePlaceState('prefix', '');
  const [afters, setAfters] = usePlaceState<readonly string[]>('afters', []);
  const [onlyConflicts, setOnlyConflicts] = usePlaceState('onlyConflicts', false);
  const filter = onlyConflicts ? '&conflicts=true' : '';
  const path = `kv?prefix=${encoded(prefix)}${filter}&limit=${PAGE_SIZE}&after=${encodeParameter(afters.at(-1) ?? '')}`;
  const { value: page, error } = useResponse<ListPage<Item, string>>(path, POLL_MS);
  const search = (
    <form
      class="row"
      onSubmit={(event) => {
        event.preventDefault();
        location.assign(keyLink(prefix));
      }}
    >
      {mode === 'vv' ? (
        <select
          aria-label="selection"
          value={onlyConflicts ? 'conflicts' : 'all'}
          onChange={({ currentTarget }) => {
            setOnlyConflicts(currentTarget.value === 'conflicts');
            setAfters([]);
          }}
        >
          <option value="all">All keys</option>
          <option value="conflicts">In conflict</option>
        </select>
      ) : null}
      <input
        aria-label="key or prefix"
        placeholder="key or prefix"
        required
        value={prefix}
        onInput={({ currentTarget }) => {
          setPrefix(currentTarget.value);
          setAfters([]);
        }}
      />
      <button type="submit">Open or create</button>
    </form>
  );
  return (
    <>
      <div class="row heading">
        <h1>Keys</h1>
        <span class="quiet">
          {mode === undefined ? 'of the Raft store' : `in mode ${mode}, as seen by ${node}`}
        </span>
      </div>
      <Sheet title="By name" tools={search} name="keys">
        <Problem text={error?.status === 0 ? undefined : error?.message} />
        {page?.items.length === 0 ? <p class="empty">No matching keys.</p> : null}
        <table>
          <tbody>
            {page?.items.map((item) => (
              <Row key={item.key} item={item} />
            ))}
          </tbody>
        </table>
        <Pages afters={afters} next={page?.next} setAfters={setAfters} />
      </Sheet>
    </>
  );
}

function Row({ item: { key, value = null, values = [value] } }: { readonly item: Item }) {
  return (
    <tr>
      <td>
        <KeyLink name={key} />
      </td>
      <td>
        {values.length > 1 ? (
          <span class="tag" style={tint('forward')}>
            {counted(values.length, 'sibling')}
          </span>
        ) : (
          <code>{truncated(JSON.stringify(values[0]), SHOWN_CHARACTERS)}</code>
        )}
      </td>
    </tr>
  );
}

export function KeyLink({ name }: { readonly name: string }) {
  if (/\p{Surrogate}/u.test(name)) return <span title="This key is not UTF-8">{encodeParameter(name)}</span>;
  return (
    <a href={keyLink(name)}>
      <Name text={name} />
    </a>
  );
}
