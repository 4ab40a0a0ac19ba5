import { useMemo, useRef } from 'preact/hooks';
import { formatSeconds, shortened } from '../../../util/format.ts';
import { ticksOf, timeText } from '../../../util/html/plot.ts';
import { type Placed, placedArrows, type Scene, withNames } from './arrows.ts';
import { useSize } from './frames.tsx';
import { eventText, senderText, tint } from './labels.ts';
import { type Arrow, beganMs, CLIENTS, familyOf } from './picture.ts';
import type { Recording } from './recording.ts';
import type { Props, View } from './view.ts';

const SPAN_MS = { min: 5, max: 30_000 } as const;
/** The space for the names of the columns, and below the current moment, in pixels. */
const HEAD = 28;
const FOOT = 20;
/** The least width of the column of an actor, and the width of a letter in its name. */
const COLUMN = 84;
const LETTER = 8.5;

/** The length of the visible period, in milliseconds. */
export function spanOf({ player, view }: Pick<Props, 'player' | 'view'>): number {
  return Math.min(SPAN_MS.max, Math.max(SPAN_MS.min, player.spanMs * view.zoom));
}

/** Multiplies the visible period by a factor, within its limits. */
export function zoomed(props: Pick<Props, 'player' | 'view'>, factor: number): Partial<View> {
  const wanted = spanOf(props) * factor;
  return wanted < SPAN_MS.min || wanted > SPAN_MS.max ? {} : { zoom: props.view.zoom * factor };
}

/**
 * The sequence diagram up to the current moment: time runs from top to bottom, with a line for each node. Messages are
 * arrows, and faults are bands and marks.
 */
export function Diagram(props: Props) {
  const { recording, player, setView } = props;
  const { ref, size } = useSize<HTMLDivElement>();
  const { width, height } = size;
  const { picture } = recording;
  const spanMs = spanOf(props);
  const toMs = player.ms;
  const fromMs = Math.max(recording.startMs, toMs - spanMs);
  // All parts move together with time, so that only new ones have to be drawn. The origin changes now and then, because
  // browsers place large coordinates less exactly.
  const originMs = Math.floor(fromMs / spanMs / 50) * spanMs * 50;
  const yOf = (t: number) => ((t - originMs) / spanMs) * (height - HEAD - FOOT);
  const isNarrow = width < 520;
  const gutter = isNarrow ? 54 : 62;
  const outside = isNarrow ? 38 : 78;
  const nodes = picture.nodesIn(fromMs, toMs, Math.floor((width - gutter - outside) / COLUMN) || 1);
  // The states of the last actor are beside its line.
  const each = (width - gutter - outside - (picture.isOfActors ? COLUMN / 2 : 0)) / Math.max(1, nodes.length);
  const columns = new Map(nodes.map((node, place) => [node, gutter + outside + each * (place + 0.5)]));
  columns.set(CLIENTS, gutter + outside / 2);
  const xOf = (name: string) => columns.get(picture.columnOf(name));
  const scene = { picture, fromMs, toMs, yOf, xOf, showsHeartbeats: props.view.filter.all };
  const { placed, each: sample } = placedArrows(scene);
  const fingersApart = useRef(0);
  return (
    <div
      class="diagram"
      ref={ref}
      onWheel={(event) => {
        // The wheel alone scrolls the page. Browsers report a pinch on a touchpad as a wheel event with Ctrl.
        if (!event.ctrlKey && !event.metaKey) return;
        event.preventDefault();
        setView(zoomed(props, 1.25 ** Math.sign(event.deltaY)));
      }}
      onTouchMove={({ touches: [one, other] }) => {
        const before = fingersApart.current;
        fingersApart.current =
          one && other ? Math.hypot(one.clientX - other.clientX, one.clientY - other.clientY) : 0;
        if (before > 0 && fingersApart.current > 0) setView(zoomed(props, before / fingersApart.current));
      }}
    >
      <svg width={width} height={height} aria-label="the messages over time">
        <g transform={`translate(0 ${HEAD - yOf(fromMs)})`}>
          <Bands scene={scene} x={gutter} width={Math.max(0, width - gutter)} />
          {timesIn(recording, scene, placed, height).map(([t, text]) => (
            <g key={t} class="tick" transform={`translate(0 ${yOf(t)})`}>
              <path d={`M${gutter} 0H${width}`} />
              <text x={gutter - 8} y={4}>
                {text}
              </text>
            </g>
          ))}
          <path class="lane clients" d={`M${columns.get(CLIENTS)} ${yOf(fromMs)}V${yOf(toMs)}`} />
          {nodes.map((node) => (
            <Lane key={node} node={node} scene={scene} />
          ))}
          {withNames(placed).map((place) => {
            const { arrow, copy } = place;
            const go = () => player.show(recording.momentAt(arrow.receivedMs[0] ?? beganMs(arrow)));
            return <Message key={`${arrow.id} ${copy}`} place={place} go={go} />;
          })}
          {picture.marks
            .filter(({ t }) => t >= fromMs && t <= toMs)
            .map(({ t, node, text }, place) => (
              <g key={place} class="mark" transform={`translate(${columns.get(node) ?? 0} ${yOf(t)})`}>
                <circle r={4.5} />
                <text x={9} y={4}>
                  {text}
                </text>
              </g>
            ))}
        </g>
        <rect class="ground" width={width} height={HEAD} />
        {[CLIENTS, ...nodes].map((node) => {
          const isLeader = picture.phases.get(node)?.findLast(({ t }) => t <= toMs)?.role === 'leader';
          const most = node === CLIENTS ? 9 : Math.max(4, Math.floor(each / LETTER));
          const text = node === CLIENTS && picture.isOfActors ? senderText('') : node;
          return (
            <text
              key={node}
              class={`head ${isLeader ? 'leader' : ''} ${node === CLIENTS ? 'clients' : ''}`}
              x={columns.get(node)}
              y={18}
            >
              {shortened(text, most)}
              <title>{text}</title>
            </text>
          );
        })}
      </svg>
      {sample === 1 ? null : <p class="note">1 in {sample} messages is drawn</p>}
    </div>
  );
}

/**
 * The times beside the diagram. Actors of one process have no common scale, so their messages have the real times of
 * their records, where these differ.
 */
function timesIn(
  recording: Recording,
  { picture, fromMs, toMs }: Scene,
  placed: readonly Placed[],
  height: number,
): (readonly [number, string])[] {
  if (!picture.isOfActors) {
    const spanMs = Math.max(toMs - fromMs, 1);
    return ticksOf(fromMs, toMs, height / 60).map((t) => [t, timeText(t, spanMs)]);
  }
  let last = '';
  return placed.flatMap(({ arrow }) => {
    const t = beganMs(arrow);
    const text = formatSeconds(recording.recordAt(recording.momentAt(t))?.t ?? 0, 2);
    if (text === last) return [];
    last = text;
    return [[t, text] as const];
  });
}

function Bands({ scene, x, width }: { readonly scene: Scene; readonly x: number; readonly width: number }) {
  const { picture, fromMs, toMs, yOf } = scene;
  return picture.bands
    .filter((band) => band.fromMs <= toMs && (band.toMs ?? toMs) >= fromMs)
    .map((band) => {
      const top = yOf(Math.max(band.fromMs, fromMs));
      return (
        <g key={band.fromMs} class="band" transform={`translate(${x} ${top})`}>
          <rect width={width} height={Math.max(0, yOf(Math.min(band.toMs ?? toMs, toMs)) - top)} />
          <text x={8} y={14}>
            {band.text}
          </text>
        </g>
      );
    });
}

/** The line of a node. Its look depends on the role, and the term of a leader or the state of an actor is beside it. */
function Lane({ node, scene }: { readonly node: string; readonly scene: Scene }) {
  const { picture, fromMs, toMs, xOf, yOf } = scene;
  const phases = picture.phases.get(node) ?? [];
  const first = Math.max(
    0,
    phases.findLastIndex(({ t }) => t <= fromMs),
  );
  const x = xOf(node) ?? 0;
  return phases.slice(first).flatMap(({ t, role, state, label }, place) => {
    const [top, end] = [yOf(Math.max(t, fromMs)), yOf(Math.min(phases[first + place + 1]?.t ?? toMs, toMs))];
    if (t > toMs) return [];
    const isLast = first + place === phases.length - 1;
    const isLabelled = role === 'leader' ? end - top > 20 : picture.isOfActors && (end - top > 12 || isLast);
    return [
      <path key={place} class={`lane ${role}`} style={tint(role)} d={`M${x} ${top}V${end}`} />,
      isLabelled ? (
        <text key={`label ${place}`} class={`label ${role}`} x={x + 8} y={top + 14}>
          {picture.isOfActors ? label : state}
        </text>
      ) : null,
    ];
  });
}

type MessageProps = { readonly place: Placed; readonly go: () => void };

/** An arrow. It is drawn again only when its look has changed. A click goes to the arrival of the message. */
function Message({ place, go }: MessageProps) {
  const { x1, y1, x2, y2, isLost, isOpen, name } = place;
  return useMemo(() => drawMessage(place, go), [x1, y1, x2, y2, isLost, isOpen, name]);
}

function drawMessage({ arrow, x1, y1, x2, y2, isLost, isOpen, name }: Placed, go: () => void) {
  const line = `M${x1} ${y1}L${x2} ${y2}`;
  // The tip ends beside the line of the node.
  const share = 8 / Math.max(1, Math.hypot(x2 - x1, y2 - y1));
  const [dx, dy] = [(x2 - x1) * share, (y2 - y1) * share];
  const tip = `M${x2 - dx / 2} ${y2 - dy / 2}l${-dx - dy / 2} ${dx / 2 - dy}l${dy} ${-dx}z`;
  const cross = `M${x2 - 4} ${y2 - 4}l8 8m0 -8l-8 8`;
  const angle = (Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI;
  const isToSelf = arrow.from === arrow.to;
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: the arrow keys go from event to event
    <g
      class={`message ${arrow.isHeartbeat ? 'heartbeat' : ''} ${isOpen ? 'open' : ''}`}
      style={tint(isLost ? 'lost' : familyOf(arrow.type))}
      onClick={go}
    >
      <title>{tellOf(arrow)}</title>
      <path class="grip" d={line} />
      <path d={isOpen ? line : line + (isLost ? cross : tip)} />
      {name === null ? null : (
        <text
          class={isToSelf ? 'beside' : ''}
          transform={
            isToSelf
              ? `translate(${x1 + 4} ${y1 + 4})`
              : `translate(${(x1 + x2) / 2} ${(y1 + y2) / 2 - 4}) rotate(${Math.abs(angle) > 90 ? angle + 180 : angle})`
          }
        >
          {name}
        </text>
      )}
    </g>
  );
}

/** What happened to a message, in one line. */
function tellOf({ from, to, type, sentMs, receivedMs, lost }: Arrow): string {
  const took = (receivedMs[0] ?? Number.NaN) - (sentMs ?? Number.NaN);
  return [
    `${eventText(type)}: ${senderText(from)} → ${senderText(to)}`,
    ...(took > 0 ? [`took ${took.toFixed(1)} ms`] : []),
    ...(receivedMs.length > 1 ? [`arrived ${receivedMs.length} times`] : []),
    ...(lost === null ? [] : [`lost: ${lost.why}`]),
  ].join(', ');
}
