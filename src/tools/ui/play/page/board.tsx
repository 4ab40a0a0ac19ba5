import { useRef, useState } from 'preact/hooks';
import { lastTerm } from '../../../../../machines/raft/log.ts';
import type { TraceWorld } from '../../../../core/trace/world.ts';
import type { SimulatedHost } from '../../../simulator/host.ts';
import type { Point } from '../../charts/draw/geometry.ts';
import { useMoves, useSize } from '../../inspect/page/frames.tsx';
import { isCut, statusesOf } from '../../inspect/page/node-status.ts';
import { familyOf } from '../../inspect/page/picture.ts';
import {
  asButton,
  Client,
  MAX_BOXES,
  MAX_LABELS,
  pathOf,
  type Ring,
  RingLink,
  RingMember,
  RingMessage,
  ringOf,
  withCompacted,
} from '../../inspect/page/ring.tsx';
import { operationText, outcomeText } from '../labels.ts';
import { clockText, compactedIndexOf, lastEntriesOf, valuesOf } from '../node-contents.ts';
import type { PlaySession } from '../session.ts';
import { type Props, worldOf } from './view.ts';

const MAX_MESSAGES = 60;
/** A pointer that moves less far has clicked, in pixels. */
const MIN_STROKE = 12;

/** The picture of the cluster. A click selects a node or a message, and a stroke cuts the links that it crosses. */
export function Board(props: Props) {
  const { game, view, setView } = props;
  const { ref, size } = useSize<HTMLDivElement>();
  const { session } = game;
  const world = worldOf(session);
  const names = [...world.nodes.keys()];
  const ring = ringOf(names, size);
  const isSevered = (a: string, b: string) => isCut(world, a, b) && isCut(world, b, a);
  const crossedBy = (places: readonly Point[]) =>
    ring.pairs.filter(([a, b]) => !isSevered(a, b) && crosses(places, ring.placeOf(a), ring.placeOf(b)));
  const { stroke, handlers } = useStroke((places) =>
    game.play(...crossedBy(places).map(([a, b]) => `cut:${a}:${b}`)),
  );
  return (
    <div class="board" ref={ref} {...handlers}>
      <svg class="cluster" width={size.width} height={size.height} aria-label="the cluster">
        {ring.pairs.map(([a, b]) => {
          const [word, verb] = isSevered(a, b) ? ['Repair', 'join'] : ['Cut', 'cut'];
          return (
            <g
              key={`${a} ${b}`}
              class="wire"
              {...asButton(`${word} the link between ${a} and ${b}`, () => game.play(`${verb}:${a}:${b}`))}
            >
              <path class="reach" d={pathOf(ring.placeOf(a), ring.placeOf(b))} />
              <RingLink {...{ ring, world, a, b }} />
            </g>
          );
        })}
        {crossedBy(stroke).map(([a, b]) => (
          <path key={`${a}-${b}`} class="cross" d={pathOf(ring.placeOf(a), ring.placeOf(b))} />
        ))}
        <Client ring={ring} {...clientOf(session)} />
        {statusesOf(world, names).map((status, at) => {
          const host = session.hosts[at]!;
          const values = valuesOf(host).map(({ text }) => ({ text, isCommitted: true }));
          const hasClock = host.isRunning && host.node?.storeReplica;
          return (
            <RingMember
              key={host.name}
              ring={ring}
              status={hasClock ? { ...status, text: clockText(session.nowMs + host.clockOffsetMs) } : status}
              boxes={[
                ...withCompacted(
                  lastEntriesOf(host, MAX_BOXES, session.seen.get(host.name)),
                  compactedIndexOf(host) > 0,
                ),
                ...values.slice(-MAX_BOXES),
              ]}
              isChosen={view.chosen === host.name}
              choose={() => setView({ chosen: view.chosen === host.name ? null : host.name })}
            >
              <Remarks isFirst={at === 0} host={host} ring={ring} />
            </RingMember>
          );
        })}
      </svg>
      {/* Only this layer is rendered and painted in every frame. */}
      <svg class="cluster moving" width={size.width} height={size.height} aria-label="messages">
        <Timers {...props} ring={ring} />
        <Messages {...props} ring={ring} world={world} />
        {stroke.length > 1 ? <path class="stroke" d={pathOf(...stroke)} /> : null}
      </svg>
    </div>
  );
}

/** What the only client waits for, or has learned last. */
function clientOf({ run, options }: PlaySession): { text: string; colour?: string } {
  if (options.opsPerSecond > 0) return { text: 'clients' };
  const latest = run.clients.recorder.events.findLast(({ process }) => process !== 'nemesis');
  if (latest === undefined) return { text: 'client' };
  if (latest.type === 'invoke') return { text: `${operationText(latest)} …` };
  return { text: outcomeText(latest), colour: latest.type === 'ok' ? 'good' : 'fault' };
}

/** The election timer of each node, as a ring that runs out. */
function Timers({ game, ring }: Props & { readonly ring: Ring }) {
  useMoves(game);
  const { hosts, seen, nowMs } = game.session;
  return hosts.map(({ name, raft, leads }) => {
    const timer = raft === null || leads ? undefined : seen.get(name)?.timers.get('election');
    if (timer === undefined || timer.dueMs <= nowMs) return null;
    const { x, y } = ring.placeOf(name);
    return (
      <circle
        key={name}
        class={`timer ${raft?.context.leader === null ? 'urgent' : ''}`}
        r={ring.radius + 2}
        pathLength={1}
        stroke-dasharray={`${((timer.dueMs - nowMs) / (timer.dueMs - timer.setMs)).toFixed(3)} 1`}
        transform={`translate(${x} ${y}) rotate(-90)`}
      />
    );
  });
}

type RemarksProps = { readonly host: SimulatedHost; readonly ring: Ring; readonly isFirst: boolean };

/** The vote of a node, and what is wrong with its disk or its clock. */
function Remarks({ host, ring, isFirst }: RemarksProps) {
  const { clockOffsetMs, isDiskSound, slowMs } = host;
  const seconds = Math.round(clockOffsetMs / 100) / 10;
  const remarks = [
    ...voteOf(host),
    ...(isDiskSound ? [] : [slowMs[1] > 0 ? 'slow disk' : 'bad disk']),
    ...(seconds === 0 ? [] : [`clock ${seconds > 0 ? '+' : ''}${seconds} s`]),
  ];
  // There is no space above the first node.
  const y = isFirst ? 4 : -ring.radius - (host.leads ? 34 : 14);
  return remarks.map((text, line) => (
    <text
      key={text}
      class={text.startsWith('voted') ? 'remark' : 'remark fault'}
      x={isFirst ? ring.radius + 60 : 0}
      y={y - 14 * line}
    >
      {text}
    </text>
  ));
}

/** The vote of a follower in an election that it has not seen end. The lower line comes first. */
function voteOf({ name, raft, diskChecker }: SimulatedHost): string[] {
  if (raft === null) return [];
  const { votedFor, term, log } = raft.context;
  if (votedFor === null || votedFor === name || lastTerm(log) === term) return [];
  const isDurable = diskChecker.durable.term === term && diskChecker.durable.votedFor === votedFor;
  return [...(isDurable ? [] : ['not on disk yet']), `voted for ${votedFor}`];
}

function Messages({
  game,
  view,
  setView,
  ring,
  world,
}: Props & { readonly ring: Ring; readonly world: TraceWorld }) {
  useMoves(game);
  const { transits, nowMs, run } = game.session;
  const shown = transits.slice(-MAX_MESSAGES);
  const showsText = shown.filter(({ text }) => text !== '').length <= MAX_LABELS;
  return shown.map(({ number, src: from, dest: to, body, sentMs, dueMs, text }) => {
    const progress = (nowMs - sentMs) / (dueMs - sentMs);
    if (progress > 0.5 && isCut(world, from, to)) return null;
    const choose = () => {
      game.pause();
      setView({ chosen: number });
    };
    // A moving message is gone before a click is complete, or before the keyboard has reached it.
    const button = game.isPlaying
      ? { 'aria-hidden': true }
      : asButton(`Message ${body.type} from ${from} to ${to}`, choose);
    // Messages near a node leave the pointer to the node.
    const isFree = !game.isPlaying || (progress > 0.15 && progress < 0.85);
    return (
      <g
        key={number}
        class={`${isFree ? 'transit' : ''} ${view.chosen === number ? 'chosen' : ''}`}
        onPointerDown={choose}
        {...button}
      >
        <RingMessage
          family={familyOf(String(body.type))}
          isLost={run.network.dropped.has(number)}
          {...{ ring, from, to, progress, text, showsText }}
        />
      </g>
    );
  });
}

/** Follows a mouse, pen or finger that draws. @param done gets the places of the stroke, relative to the element */
function useStroke(done: (places: readonly Point[]) => void) {
  const places = useRef<Point[]>([]);
  const [stroke, show] = useState<readonly Point[]>([]);
  const set = (next: Point[]) => {
    places.current = next;
    show(next);
  };
  const placeOf = ({ currentTarget, clientX, clientY }: PointerEvent) => {
    const element = currentTarget as Element;
    const { left, top, width } = element.getBoundingClientRect();
    // The page is zoomed on large screens.
    const zoom = width / element.clientWidth;
    return { x: (clientX - left) / zoom, y: (clientY - top) / zoom };
  };
  const handlers = {
    onPointerDown: (event: PointerEvent) => set(event.button === 0 ? [placeOf(event)] : []),
    onPointerMove(event: PointerEvent) {
      const [last, next] = [places.current.at(-1), placeOf(event)];
      if (event.buttons === 0 || !last || Math.hypot(next.x - last.x, next.y - last.y) < MIN_STROKE) return;
      // The end of a captured stroke is no click on what is below it.
      (event.currentTarget as Element).setPointerCapture(event.pointerId);
      set([...places.current, next]);
    },
    onPointerUp(event: PointerEvent) {
      if (places.current.length > 1) done([...places.current, placeOf(event)]);
      set([]);
    },
    onPointerCancel: () => set([]),
  };
  return { stroke, handlers };
}

/** Whether a stroke crosses the line from `a` to `b`. */
function crosses(stroke: readonly Point[], a: Point, b: Point): boolean {
  const isLeft = (p: Point, q: Point, r: Point) => (q.x - p.x) * (r.y - p.y) > (q.y - p.y) * (r.x - p.x);
  return stroke.slice(1).some((to, at) => {
    const from = stroke[at]!;
    return isLeft(a, b, from) !== isLeft(a, b, to) && isLeft(from, to, a) !== isLeft(from, to, b);
  });
}
