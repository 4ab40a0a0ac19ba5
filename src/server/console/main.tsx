import { Fragment, render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { counted, formatNumber } from '../../core/util/index.ts';
import { drawDefinition, keepFocus } from '../../tools/ui/inspect/page/index.ts';
import { ActorScreen } from './actor.tsx';
import { codeProblem, hasToken, request, setToken, useResponse } from './api.ts';
import { dismiss, unsettled } from './changes.ts';
import { spanText } from './clock.ts';
import { ClusterScreen } from './cluster.tsx';
import { KeyScreen } from './key.tsx';
import { KeysScreen } from './keys.tsx';
import { List } from './list.tsx';
import { Problem, READ_ONLY_REASON, ReadOnly } from './parts.tsx';
import { isAddressable, listLink, type Place, placeOf, RETRYING } from './places.ts';
import type { Charts, Health } from './responses.ts';
import { type Sum, Type } from './type.tsx';
import { UnsettledChanges } from './unsettled.tsx';

/** The console: the page at `/ui/` of every node and worker. */

const LONG = 'actorum long wait';
const LONG_CHOICES_MS = [60_000, 600_000, 3_600_000, 86_400_000, 7 * 86_400_000, 30 * 86_400_000];

function Console() {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const follow = () => setHash(location.hash);
    addEventListener('hashchange', follow);
    follow();
    return () => removeEventListener('hashchange', follow);
  }, []);
  const { value: charts, error } = useResponse<Charts>('charts');
  const [health, setHealth] = useState<Health>();
  useEffect(() => {
    if (health === undefined) request<Health>('health').then(setHealth, () => {});
  }, [charts]);
  const asked = placeOf(hash);
  const place: Place = asked.screen === 'types' && health?.store === 'conflict' ? { screen: 'keys' } : asked;
  const title = [
    'key' in place ? place.key : [],
    'id' in place ? place.id : [],
    'type' in place ? place.type : [],
    'Actorum',
  ]
    .flat()
    .join(' · ');
  useEffect(() => {
    document.title = title;
    scrollTo(0, 0);
  }, [title]);
  const isRefused = error?.status === 401 || error?.status === 403;
  return (
    <>
      <nav class="row bar">
        <a class="brand" href="#/">
          Actorum
        </a>
        {TABS.filter(({ notIn }) => notIn !== health?.store).map(({ name, link, screens }) => (
          <a key={name} href={link} aria-current={screens.includes(place.screen) ? 'page' : undefined}>
            {name}
          </a>
        ))}
        <span class="grow" />
        {isRefused || (charts ?? error) === undefined ? null : (
          <span class={error === undefined ? 'status on' : 'status wrong'}>
            ● {error === undefined ? 'live' : 'offline'}
          </span>
        )}
        {hasToken() && !isRefused ? (
          <button type="button" onClick={signOut}>
            Sign out
          </button>
        ) : null}
      </nav>
      <main class="app">
        {codeProblem.value === null ? null : (
          <div class="problem" role="alert">
            <b>The saved code failed to load. The previous code is still running.</b>
            <pre>{codeProblem.value}</pre>
          </div>
        )}
        {isRefused ? (
          <SignIn
            problem={hasToken() || error.status === 403 ? error.message.replace(/;.*/s, '') : undefined}
          />
        ) : (
          <Problem
            text={error && `Offline: ${error.message}. Showing the last known data while reconnecting.`}
          />
        )}
        {charts?.isReadOnly ? <p class="quiet read-only">{READ_ONLY_REASON}</p> : null}
        {charts ? (
          <ReadOnly.Provider value={charts.isReadOnly}>
            <UnsettledChanges />
            <Screen place={place} charts={charts} health={health} isLive={error === undefined} />
          </ReadOnly.Provider>
        ) : null}
      </main>
    </>
  );
}

/** The next user of this tab must not see the requests of this one. */
function signOut(): void {
  dismiss(...unsettled.value);
  setToken(null);
}

/** The tabs, each with its screens and the store that lacks it. */
const TABS = [
  { name: 'Actors', link: '#/', screens: ['types', 'list', 'actor'], notIn: 'conflict' },
  { name: 'Keys', link: '#/keys', screens: ['keys', 'key'], notIn: 'postgres' },
  { name: 'Cluster', link: '#/cluster', screens: ['cluster'], notIn: null },
];

type ScreenProps = {
  readonly place: Place;
  readonly charts: Charts;
  readonly health: Health | undefined;
  readonly isLive: boolean;
};

function Screen({ place, charts, health, isLive }: ScreenProps) {
  const name = 'id' in place ? place.id : 'key' in place ? place.key : '';
  if (!isAddressable(name))
    return (
      <Problem
        text={`A browser cannot open "${name}", because it removes that name from a URL. Use curl --path-as-is.`}
      />
    );
  if (place.screen === 'cluster' && !isLive) return <h1>The health of the cluster is unknown.</h1>;
  if (place.screen === 'cluster') return health ? <ClusterScreen health={health} /> : null;
  if (place.screen === 'keys') return health ? <KeysScreen health={health} /> : null;
  if (place.screen === 'key') return <KeyScreen key={place.key} name={place.key} />;
  return <Actors place={place} charts={charts} />;
}

function Actors({ place, charts }: { readonly place: Place; readonly charts: Charts }) {
  const { items } = charts;
  const [longMs, setLongMs] = useState(Number(localStorage.getItem(LONG)) || 3_600_000);
  const [sums, setSums] = useState<ReadonlyMap<string, Sum>>(new Map());
  const onCounted = (sum: Sum) => setSums((before) => new Map(before).set(sum.type, sum));
  if (items.length === 0)
    return (
      <div class="welcome">
        <h1>This node runs no machines</h1>
        <p class="quiet">
          Start it with <code>--actors FILE</code>, or try <code>npx actorum new app</code>.
        </p>
      </div>
    );
  if ('type' in place) {
    const chart = items.find(({ type }) => type === place.type);
    if (chart === undefined)
      return (
        <Problem
          text={`There is no type ${place.type}. The types are ${items.map(({ type }) => type).join(', ')}.`}
        />
      );
    if (place.screen === 'actor')
      return <ActorScreen key={location.hash} chart={chart} id={place.id} node={charts} />;
    return (
      <Type key={chart.type} chart={chart} longMs={longMs} filter={place.filter}>
        <List key={location.hash} chart={chart} filter={place.filter} />
      </Type>
    );
  }
  return (
    <>
      <Headline sums={items.flatMap(({ type }) => sums.get(type) ?? [])} types={items.length} />
      {items.map((chart) => (
        <Type key={chart.type} chart={chart} longMs={longMs} onCounted={onCounted} />
      ))}
      <p class="row quiet key">
        <span>
          <span class="count">n</span> actors in a state
        </span>
        <span>
          <span class="count failed">✕</span> suspended
        </span>
        <span>
          <span class="count retrying">↻</span> retrying a failed invocation
        </span>
        <label>
          <span class="count late">◷</span> longest time in a state, if over{' '}
          <select
            value={longMs}
            onChange={({ currentTarget: { value } }) => {
              localStorage.setItem(LONG, value);
              setLongMs(Number(value));
            }}
          >
            {LONG_CHOICES_MS.map((ms) => (
              <option key={ms} value={ms}>
                {spanText(ms)}
              </option>
            ))}
          </select>
        </label>
      </p>
    </>
  );
}

/** All types in one sentence, so that no failure is hidden below the first screen. */
function Headline({ sums, types }: { readonly sums: readonly Sum[]; readonly types: number }) {
  const add = (name: 'total' | 'suspended' | 'retrying' | 'incompatible' | 'unmigrated') =>
    sums.reduce((all, sum) => all + sum[name], 0);
  const troubles = [
    add('suspended') === 0 ? [] : `${counted(add('suspended'), 'is', 'are')} suspended`,
    add('retrying') === 0 ? [] : `${counted(add('retrying'), 'is', 'are')} retrying`,
    add('incompatible') === 0 ? [] : `${counted(add('incompatible'), 'is', 'are')} incompatible`,
    add('unmigrated') === 0 ? [] : `${counted(add('unmigrated'), 'needs', 'need')} a migration`,
  ].flat();
  const verdict =
    add('total') === 0 || sums.some(({ isStale }) => isStale)
      ? ''
      : `; ${troubles.join(', ') || 'none suspended or retrying'}`;
  return (
    <div class="row heading">
      <h1>{sums.length < types ? 'Counting …' : `${counted(add('total'), 'actor')}${verdict}.`}</h1>
      {sums.map(({ type, suspended, retrying }) => (
        <Fragment key={type}>
          {suspended === 0 ? null : (
            <a class="count failed" href={listLink(type, { status: 'error' })}>
              {type} ✕ {formatNumber(suspended)}
            </a>
          )}
          {retrying === 0 ? null : (
            <a class="count retrying" href={listLink(type, RETRYING)}>
              {type} ↻ {formatNumber(retrying)}
            </a>
          )}
        </Fragment>
      ))}
    </div>
  );
}

function SignIn({ problem }: { readonly problem: string | undefined }) {
  return (
    <form
      class="sheet form sign-in"
      onSubmit={(event) => {
        event.preventDefault();
        setToken(String(new FormData(event.currentTarget).get('token')).trim());
      }}
    >
      <h1>This node needs a token</h1>
      <p class="quiet">
        A read token lets you view data, and a write token also lets you change it. The token is stored only
        in this tab. With
        <code> actorum dev</code>, open the URL that it printed.
      </p>
      <input
        name="token"
        type="password"
        aria-label="token"
        placeholder="token"
        required
        pattern="\s*[!-~]+\s*"
        autocomplete="off"
      />
      <Problem text={problem} />
      <button type="submit" class="main">
        Sign in
      </button>
    </form>
  );
}

/** `actorum dev` prints an address with a token. */
function takeToken(): void {
  const token = /^#token=([!-~]+)$/.exec(location.hash)?.[1];
  if (token === undefined) return;
  history.replaceState(null, '', '#/');
  setToken(token);
}

takeToken();
keepFocus();
addEventListener('hashchange', takeToken);
globalThis.drawDefinition = drawDefinition;
render(<Console />, document.getElementById('root')!);
