import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { ChartModel } from '../../core/runtime/index.ts';
import { counted, formatNumber } from '../../core/util/index.ts';
import { Drawing, tint, Zoom } from '../../tools/ui/inspect/page/index.ts';
import { useResponse } from './api.ts';
import { ageText, nowMs, spanText } from './clock.ts';
import { type Count, countMisfits, countsOf, MISFIT_TEXTS, type Misfits, NO_ACTORS } from './counts.ts';
import { type Drawn, Problem, useDrawing } from './parts.tsx';
import { actorLink, type ListFilter, listLink, listPath, RETRYING } from './places.ts';
import type { Chart, StateGroup } from './responses.ts';

/** The count of a whole type. */
export type Sum = Count & Misfits & { readonly type: string; readonly isStale: boolean };

type TypeProps = {
  readonly chart: Chart;
  /** An active actor that has had its state for so long is marked. */
  readonly longMs: number;
  /** The filter of the list; absent on the first screen. */
  readonly filter?: ListFilter;
  readonly onCounted?: (sum: Sum) => void;
  /** The list of actors. It takes the place of the list of states. */
  readonly children?: ComponentChildren;
};

type Counted = TypeProps & { readonly counts: ReadonlyMap<string, Count> };

/** A type: its chart with the number of actors in each state, and the same numbers as a list. */
export function Type(props: TypeProps) {
  const { type, version } = props.chart;
  const { value, error } = useResponse<{ groups: readonly StateGroup[] }>(listPath(type, { count: 'true' }));
  const { drawn, problem } = useDrawing(props.chart, true);
  const [zoom, setZoom] = useState(1);
  const counts = useMemo(() => countsOf(value?.groups ?? []), [value]);
  const all = counts.get('') ?? NO_ACTORS;
  const misfits = drawn
    ? countMisfits(value?.groups ?? [], drawn.model, version)
    : { incompatible: 0, unmigrated: 0 };
  const isStale = error !== undefined || (drawn ?? problem) === undefined;
  useEffect(() => value && props.onCounted?.({ ...all, ...misfits, type, isStale }), [value, drawn, isStale]);
  const tag = (count: number, text: string, filter: ListFilter, colour: string) =>
    count === 0 ? null : (
      <a class="tag" style={tint(colour)} href={listLink(type, filter)}>
        {formatNumber(count)} {text}
      </a>
    );
  return (
    <section class="sheet type" data-type={type}>
      <header class="row">
        <h2>
          <a href={listLink(type)}>{type}</a>
        </h2>
        {version === null ? null : <span class="quiet">version {version}</span>}
        <span class="total">{value === undefined ? '' : counted(all.total, 'actor')}</span>
        {all.suspended + all.retrying + all.paused + all.done + misfits.incompatible + misfits.unmigrated ===
        0 ? null : (
          <span class="quiet">of which</span>
        )}
        {tag(all.suspended, 'suspended', { status: 'error' }, 'lost')}
        {tag(misfits.incompatible, MISFIT_TEXTS.incompatible, { misfit: 'incompatible' }, 'lost')}
        {tag(misfits.unmigrated, MISFIT_TEXTS.unmigrated, { misfit: 'unmigrated' }, 'paused')}
        {all.retrying === 0 ? null : (
          <a class="tag retrying" href={listLink(type, RETRYING)}>
            {formatNumber(all.retrying)} retrying
          </a>
        )}
        {tag(all.paused, 'paused', { status: 'paused' }, 'paused')}
        {tag(all.done, 'done', { status: 'done' }, 'soft')}
        <span class="grow" />
        <div class="row tools">
          <Search {...props} />
          <Zoom zoom={zoom} setZoom={setZoom} />
        </div>
      </header>
      <Problem text={(error?.status === 0 ? undefined : error?.message) ?? problem} />
      <div class="split">
        {drawn === undefined ? (
          <p class="empty">{problem === undefined ? 'Drawing the chart …' : ''}</p>
        ) : (
          <CountedChart {...props} {...{ drawn, counts, zoom }} />
        )}
        {props.children ?? (value && <States {...props} counts={counts} model={drawn?.model} />)}
      </div>
    </section>
  );
}

/** Opens an actor by its id, or lists the actors that have a value in an indexed field. */
function Search({ chart: { type, indexes }, filter = {} }: Pick<TypeProps, 'chart' | 'filter'>) {
  // An index may have the name "id", so the empty text stands for the id.
  const [chosen, choose] = useState(indexes.find((name) => `where.${name}` in filter) ?? '');
  const field = indexes.includes(chosen) ? chosen : '';
  return (
    <form
      class="row search"
      onSubmit={(event) => {
        event.preventDefault();
        const text = String(new FormData(event.currentTarget).get('text'));
        location.hash = field === '' ? actorLink(type, text) : listLink(type, { [`where.${field}`]: text });
      }}
    >
      {indexes.length === 0 ? null : (
        <select
          aria-label="search by"
          value={field}
          onChange={({ currentTarget }) => choose(currentTarget.value)}
        >
          {['', ...indexes].map((name) => (
            <option key={name} value={name}>
              {name || 'id'}
            </option>
          ))}
        </select>
      )}
      <input
        name="text"
        type="search"
        required
        placeholder={field === '' ? 'Open an id…' : 'Find a value…'}
        aria-label={`the ${field || 'id'} of an actor of ${type}`}
      />
    </form>
  );
}

/** The origin of a drawing is so far from its corner, in pixels. */
const MARGIN = 12;

function CountedChart(props: Counted & { readonly drawn: Drawn; readonly zoom: number }) {
  const { chart, drawn, counts, zoom, filter } = props;
  const { root, states } = drawn.model;
  const element = useRef<HTMLDivElement>(null);
  const edges = useMemo(() => edgesOf(drawn.svg), [drawn]);
  const shown = states.length === 0 ? [root] : states;
  const stateAt = (target: EventTarget | null) => {
    const id = (target as Element).closest('[data-state]')?.getAttribute('data-state');
    return shown.find((state) => state.id === id);
  };
  useLayoutEffect(() => {
    for (const group of element.current?.querySelectorAll('[data-state]') ?? []) {
      const path = stateAt(group)?.path;
      const { total, suspended } = (path !== undefined && counts.get(path)) || NO_ACTORS;
      group.classList.toggle('filled', total > 0);
      group.classList.toggle('failing', suspended > 0);
      group.classList.toggle('chosen', path !== undefined && path === filter?.state);
    }
  });
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions lint/a11y/useKeyWithClickEvents: the list beside it has the same links
    <div
      class="counted"
      ref={element}
      onClick={({ target }) => {
        const state = stateAt(target);
        if (state !== undefined) location.hash = listLink(chart.type, { state: state.path });
      }}
    >
      <Drawing svg={drawn.svg} zoom={zoom} height={filter === undefined ? 520 : 680} scales={[0.72, 1.2]}>
        {shown.map(({ id, path, isRegion, children }) => {
          const [count, box] = [counts.get(path), edges.get(id)];
          if (count === undefined || box === undefined || (isRegion && children.length > 0)) return null;
          return (
            <span key={id} class="marks" style={box} data-marks={path}>
              <a class="count" href={listLink(chart.type, { state: path })} title={`the actors in ${path}`}>
                {formatNumber(count.total)}
              </a>
              <span>{children.length === 0 ? <Marks {...props} path={path} count={count} /> : null}</span>
            </span>
          );
        })}
      </Drawing>
    </div>
  );
}

/** The right edge of each state in a drawing, as a style. */
function edgesOf(svg: string): ReadonlyMap<string, { readonly [property: string]: string }> {
  const boxes = new DOMParser().parseFromString(svg, 'image/svg+xml').querySelectorAll('[data-state] > .box');
  return new Map(
    [...boxes].map((box) => {
      const [x = 0, y = 0, width = 0, height] = ['x', 'y', 'width', 'height'].map((name) =>
        Number(box.getAttribute(name)),
      );
      const edge = { left: `${x + width + MARGIN}px`, top: `${y + MARGIN}px`, height: `${height}px` };
      return [box.parentElement?.getAttribute('data-state') ?? '', edge];
    }),
  );
}

/** Links to the actors of a state that are suspended, that retry, or that have waited long. */
function Marks({
  chart: { type },
  longMs,
  path,
  count,
}: TypeProps & { readonly path: string; readonly count: Count }) {
  const { suspended, retrying, oldestMs } = count;
  return (
    <>
      {oldestMs === null || nowMs() - oldestMs < longMs ? null : (
        <a
          class="count late"
          href={listLink(type, { state: path, status: 'active', olderThan: String(longMs) })}
          title={`Actors have waited here for more than ${spanText(longMs)}, the oldest for ${ageText(oldestMs)}`}
        >
          ◷ {ageText(oldestMs)}
        </a>
      )}
      {retrying === 0 ? null : (
        <a
          class="count retrying"
          href={listLink(type, { state: path, ...RETRYING })}
          title={`${counted(retrying, 'actor is retrying', 'actors are retrying')} a failed invocation here`}
        >
          ↻ {formatNumber(retrying)}
        </a>
      )}
      {suspended === 0 ? null : (
        <a
          class="count failed"
          href={listLink(type, { state: path, status: 'error' })}
          title={`${counted(suspended, 'actor is', 'actors are')} suspended here`}
        >
          ✕ {formatNumber(suspended)}
        </a>
      )}
    </>
  );
}

/** The innermost states with actors, in the order of the chart. It also has states that only earlier code had. */
function States(props: Counted & { readonly model: ChartModel | undefined }) {
  const { chart, counts, model } = props;
  const order = model?.states.map(({ path }) => path) ?? [];
  const outer = new Set([...counts.keys()].flatMap((path) => (path ? path.replace(/\.?[^.]*$/, '') : [])));
  const paths = [...new Set([...order, ...counts.keys()])].filter(
    (path) => counts.has(path) && !outer.has(path),
  );
  const most = Math.max(...paths.map((path) => counts.get(path)?.total ?? 0));
  if (paths.length === 0)
    return <p class="empty tally">There is no {chart.type} yet. Open any id, and send it its first event.</p>;
  return (
    <ul class="tally">
      {paths.map((path) => {
        const count = counts.get(path)!;
        return (
          <li key={path} style={{ '--share': String(count.total / most) }}>
            <a class="grow" href={listLink(chart.type, { state: path })}>
              {path || 'all'}
              {model === undefined || path === '' || order.includes(path) ? null : (
                <i> (not in this chart)</i>
              )}
            </a>
            <Marks {...props} path={path} count={count} />
            <b>{formatNumber(count.total)}</b>
          </li>
        );
      })}
    </ul>
  );
}
