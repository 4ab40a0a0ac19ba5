import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { activeIds, type TracedActor, type TraceWorld } from '../../../../core/trace/world.ts';
import { drawingOf, isBeingDrawn, sizeOf } from './charts.ts';
import { useSize } from './frames.tsx';
import { stateText } from './labels.ts';
import type { SetView } from './view.ts';

/** The scales at which a drawing is made to fit, and the step of the buttons. */
const SCALES = [0.8, 1] as const;
const ZOOM = 1.3;
/** The space around a drawing, in pixels. */
const PADDING = 10;

type ChartProps = {
  readonly world: TraceWorld;
  readonly node: string;
  readonly name: string;
  readonly actor: TracedActor | undefined;
  readonly setView: SetView;
  readonly scales?: DrawingProps['scales'];
  /** More controls for the header. */
  readonly children?: ComponentChildren;
};

/** The chart of an actor. The active states and the transition of the latest event are highlighted. */
export function Chart({ world, node, name, actor, setView, scales = SCALES, children }: ChartProps) {
  const [zoom, setZoom] = useState(1);
  const drawing = actor === undefined ? null : drawingOf(actor.chart, world.charts[actor.chart]);
  const actors = actorsIn(world);
  const chosen = actors.findIndex((other) => other.node === node && other.name === name);
  return (
    <section class="panel">
      <header class="row">
        <h2>Chart</h2>
        <select
          aria-label="actor"
          value={String(chosen)}
          onChange={(event) => {
            const { node, name } = actors[Number(event.currentTarget.value)] ?? {};
            setView({ node: node ?? null, actor: name ?? null });
          }}
        >
          {chosen < 0 ? <option value="-1">{`${node} ${name}`}</option> : null}
          {actors.map((other, place) => (
            <option key={`${other.node} ${other.name}`} value={String(place)}>
              {`${other.node} ${other.name}`}
            </option>
          ))}
        </select>
        <span class="quiet">{actor === undefined ? '' : stateText(actor.chart, actor.state)}</span>
        <span class="grow" />
        {children}
        <Zoom zoom={zoom} setZoom={setZoom} />
      </header>
      {drawing === null ? (
        <p class="empty">{absenceText(world, actor)}</p>
      ) : (
        <Drawing svg={drawing.svg} actor={actor} zoom={zoom} scales={scales} />
      )}
    </section>
  );
}

export function Zoom({ zoom, setZoom }: { readonly zoom: number; readonly setZoom: (zoom: number) => void }) {
  return (
    <>
      <button type="button" title="smaller" onClick={() => setZoom(zoom / ZOOM)}>
        −
      </button>
      <button type="button" title="larger" onClick={() => setZoom(zoom * ZOOM)}>
        +
      </button>
    </>
  );
}

type DrawingProps = {
  /** It is safe to embed: it was made from the chart, with all texts escaped. */
  readonly svg: string;
  /** The actor whose states and latest transition are highlighted. */
  readonly actor?: Pick<TracedActor, 'chart' | 'state' | 'from' | 'event' | 'ignored'> | undefined;
  readonly zoom: number;
  /** The height into which it is made to fit, in pixels; by default that of its element. */
  readonly height?: number;
  /** The range of scales at which it is made to fit. */
  readonly scales?: readonly [least: number, most: number];
  /** Placed over the drawing, and scaled with it. */
  readonly children?: ComponentChildren;
};

/** The drawing of a chart, made to fit. It scrolls to the innermost active state. */
export function Drawing({ svg, actor, zoom, height, scales = SCALES, children }: DrawingProps) {
  const { ref: scroller, size } = useSize<HTMLDivElement>();
  const [wide, high] = sizeOf(svg);
  const fitting = Math.min(
    scales[1],
    (size.width - 2 * PADDING) / wide,
    (height ?? size.height - PADDING) / high,
  );
  const scale = zoom * Math.max(scales[0], fitting);
  const active = actor === undefined ? [] : activeIds(actor.chart, actor.state);
  const deepest = active.at(-1) ?? '';
  useLayoutEffect(() => {
    if (scroller.current !== null && actor !== undefined) light(scroller.current, actor, active);
  });
  useLayoutEffect(() => {
    const element = scroller.current?.querySelector(`[data-state="${CSS.escape(deepest)}"]`);
    if (scroller.current && element) reveal(scroller.current, element);
  }, [deepest, svg, scale]);
  return (
    <div class="drawing scroller" ref={scroller} style={{ '--zoom': String(scale) }}>
      <div>
        <div key={svg} dangerouslySetInnerHTML={{ __html: svg }} />
        {children}
      </div>
    </div>
  );
}

function absenceText({ charts }: TraceWorld, actor: TracedActor | undefined): string {
  if (actor === undefined) return 'This actor does not exist at this point in the run.';
  return isBeingDrawn(charts[actor.chart]) ? 'Drawing the chart …' : 'This actor has no chart.';
}

/** Every actor. Those of a node are sorted by their names. */
function actorsIn({ nodes }: TraceWorld): { readonly node: string; readonly name: string }[] {
  return [...nodes].flatMap(([node, { actors }]) =>
    [...actors.keys()].sort().map((name) => ({ node, name })),
  );
}

/** Highlights the active states in a drawing, and the transition that has led to them. */
export function light(
  within: HTMLElement,
  { event, from, chart, ignored }: Pick<TracedActor, 'event' | 'from' | 'chart' | 'ignored'>,
  active: readonly string[],
): void {
  // The chart's root state is always active, so it is not highlighted.
  const lit = active.slice(1);
  for (const element of within.querySelectorAll('[data-state]')) {
    const state = element.getAttribute('data-state') ?? '';
    element.classList.toggle('active', lit.includes(state));
  }
  const taken = ignored ? null : wayTaken(within, event, activeIds(chart, from), active);
  for (const element of within.querySelectorAll('[data-from]')) {
    element.classList.toggle('taken', element === taken);
  }
}

/**
 * The transition that the latest event has probably taken. Searches from the innermost state outwards, as XState
 * does.
 */
function wayTaken(
  within: HTMLElement,
  event: string,
  before: readonly string[],
  after: readonly string[],
): Element | null {
  for (const type of [event.replaceAll(' ', '_'), 'always']) {
    for (const state of [...before].reverse()) {
      const way = `[data-from="${CSS.escape(state)}"][data-event~="${CSS.escape(type)}"]`;
      const ways = [...within.querySelectorAll(way)];
      // The targets are separated by spaces, which the names of states may contain, too.
      const isTaken = (to: string) => after.some((id) => ` ${to} `.includes(` ${id} `));
      const found =
        ways.find((arrow) => isTaken(arrow.getAttribute('data-to') ?? '')) ??
        ways.find((arrow) => !arrow.hasAttribute('data-to'));
      if (found !== undefined) return found;
    }
  }
  return null;
}

/** Scrolls only if the element is not visible. */
export function reveal(scroller: HTMLElement, element: Element): void {
  const [frame, box] = [scroller.getBoundingClientRect(), element.getBoundingClientRect()];
  if (box.top < frame.top || box.bottom > frame.bottom) {
    scroller.scrollTop += box.top + box.height / 2 - frame.top - frame.height / 2;
  }
  if (box.left < frame.left || box.right > frame.right) {
    scroller.scrollLeft += box.left + box.width / 2 - frame.left - frame.width / 2;
  }
}
