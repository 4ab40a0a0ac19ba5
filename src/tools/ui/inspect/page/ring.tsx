import type { ComponentChildren } from 'preact';
import type { TraceWorld } from '../../../../core/trace/world.ts';
import type { Point, Size } from '../../charts/draw/geometry.ts';
import { tint } from './labels.ts';
import { isCut, type NodeStatus } from './node-status.ts';

/** The parts of the picture of a cluster, for the live view and for the page of `actorum play`. */

/** Where the nodes are. Clients are in the centre. */
export type Ring = {
  readonly radius: number;
  readonly centre: Point;
  /** There is no space for working links, roles and logs. */
  readonly isCrowded: boolean;
  /** Each pair of nodes, once. */
  readonly pairs: readonly (readonly [string, string])[];
  placeOf(name: string): Point;
};

/** The space for a crown above a node, and for texts and a log below and beside it. */
const [ABOVE, BELOW, BESIDE] = [34, 60, 72];

/** Places the nodes on an ellipse, the first one at the top. */
export function ringOf(nodes: readonly string[], { width, height }: Size): Ring {
  const isCrowded = nodes.length > 12;
  const radius = Math.min(
    44,
    Math.max(isCrowded ? 13 : 22, Math.min(width, height) / Math.max(14, 1.3 * nodes.length + 7.5)),
  );
  const angles = nodes.map((_, place) => (place / nodes.length) * 2 * Math.PI);
  // With an odd number, no node is at the very bottom or side. The ellipse is stretched to use the whole space.
  const high =
    (height - 2 * radius - ABOVE - BELOW) / Math.max(...angles.map((angle) => 1 - Math.cos(angle)), 1);
  const wide = Math.min(
    (width / 2 - BESIDE) / Math.max(...angles.map(Math.sin), nodes.length === 2 ? 1 : 0.5),
    high * 1.5,
  );
  const centre = { x: width / 2, y: radius + ABOVE + high };
  const places = angles.map((angle) => ({
    x: centre.x + Math.sin(angle) * wide,
    y: centre.y - Math.cos(angle) * high,
  }));
  // The client would be on the only link of two nodes.
  if (nodes.length === 2) centre.x += wide;
  return {
    radius,
    centre,
    isCrowded,
    pairs: nodes.flatMap((a, at) => nodes.slice(at + 1).map((b) => [a, b] as const)),
    placeOf: (name) => places[nodes.indexOf(name)] ?? centre,
  };
}

export function between(from: Point, to: Point, share: number): Point {
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}

/** The SVG path through these places. */
export function pathOf(...places: readonly Point[]): string {
  return `M${places.map(({ x, y }) => `${x} ${y}`).join('L')}`;
}

function at({ x, y }: Point): string {
  return `translate(${x.toFixed(1)} ${y.toFixed(1)})`;
}

/** The attributes that make a part of a picture a button. */
export function asButton(label: string, press: () => void) {
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== 'Enter' && event.key !== ' ') return;
    event.preventDefault();
    event.stopPropagation();
    press();
  };
  // The second click of a double click would undo the first.
  const onClick = ({ detail: clicks }: MouseEvent) => clicks > 1 || press();
  // Attributes of SVG are case-sensitive.
  return { role: 'button', tabindex: 0, 'aria-label': label, onClick, onKeyDown } as const;
}

type LinkProps = { readonly ring: Ring; readonly world: TraceWorld; readonly a: string; readonly b: string };

/** A link has two halves. Each is red when the messages of the node at its end are dropped. */
export function RingLink({ ring, world, a, b }: LinkProps) {
  const middle = between(ring.placeOf(a), ring.placeOf(b), 0.5);
  const cuts = [isCut(world, a, b), isCut(world, b, a)];
  if (ring.isCrowded && !cuts.includes(true)) return null;
  return (
    <>
      {[a, b].map((node, end) => (
        <path key={node} class={`link ${cuts[end] ? 'cut' : ''}`} d={pathOf(ring.placeOf(node), middle)} />
      ))}
      {cuts.includes(true) ? <path class="cross" d={CROSS} transform={at(middle)} /> : null}
    </>
  );
}

const CROSS = 'M-6 -6l12 12m0 -12l-12 12';

/** Of more messages with words, none shows its words: they would cover each other. */
export const MAX_LABELS = 9;

type MessageProps = {
  readonly ring: Ring;
  readonly from: string;
  readonly to: string;
  /** The share of its path that it has covered. */
  readonly progress: number;
  readonly family: string;
  /** Empty for routine, which is a small dot. */
  readonly text: string;
  readonly showsText: boolean;
  readonly isLost: boolean;
};

/** A message on its way. It keeps to the right, so that two messages can pass each other. */
export function RingMessage({ ring, from, to, progress, family, text, showsText, isLost }: MessageProps) {
  const [start, end] = [ring.placeOf(from), ring.placeOf(to)];
  const length = Math.max(1, Math.hypot(end.x - start.x, end.y - start.y));
  const edge = (ring.radius + 8) / length;
  const { x, y } = between(start, end, edge + progress * (1 - 2 * edge));
  const aside = 5 / length;
  const transform = at({ x: x - (end.y - start.y) * aside, y: y + (end.x - start.x) * aside });
  if (isLost) return <path class="cross" d={CROSS} transform={transform} />;
  const width = 15 + text.length * 7;
  return (
    <g class={`message ${text === '' ? 'heartbeat' : ''}`} style={tint(family)} transform={transform}>
      <circle class="grip" r={15} />
      {showsText && text !== '' ? (
        <>
          <rect x={-width / 2} y={-11} width={width} height={22} rx={11} />
          <text y={4}>{text}</text>
        </>
      ) : (
        <circle r={text === '' ? 4.5 : 7} />
      )}
    </g>
  );
}

type MemberProps = {
  readonly ring: Ring;
  readonly status: NodeStatus;
  /** The end of its log, or its values. */
  readonly boxes: readonly { readonly text: string; readonly isCommitted: boolean }[];
  readonly isChosen: boolean;
  readonly choose: () => void;
  /** Drawn around the centre of the node. */
  readonly children?: ComponentChildren;
};

/** The most boxes below a node. */
export const MAX_BOXES = 5;

/** Puts one box for the compacted entries before the boxes of a log, if there is room. */
export function withCompacted(boxes: MemberProps['boxes'], isCompacted: boolean): MemberProps['boxes'] {
  return isCompacted && boxes.length < MAX_BOXES ? [{ text: '…', isCommitted: true }, ...boxes] : boxes;
}

/** A node with its role and the end of its log. */
export function RingMember({ ring, status, boxes, isChosen, choose, children }: MemberProps) {
  const { name, role, text, term, isCutOff } = status;
  const { radius } = ring;
  const what = isCutOff && role !== 'down' ? `${text}, cut off` : text;
  const side = radius > 30 ? 24 : 20;
  return (
    <g
      class={`member ${role} ${isCutOff ? 'cut-off' : ''} ${isChosen ? 'chosen' : ''}`}
      style={tint(role)}
      data-member={name}
      data-role={role}
      transform={at(ring.placeOf(name))}
      {...asButton(`${name}: ${what}`, choose)}
    >
      <circle class="glow" r={radius + 9} />
      <circle class="body" r={radius} />
      {children}
      {role.endsWith('leader') ? (
        <path
          class="crown"
          d="M-15 0L-18 -15L-8 -7L0 -19L8 -7L18 -15L15 0Z"
          transform={`translate(0 ${-radius - 2}) scale(${0.6 + radius / 55})`}
        />
      ) : null}
      <text class="name" y={term ? 1 : radius / 5} style={{ fontSize: `${5 + radius * 0.45}px` }}>
        {name}
      </text>
      <text class="term" y={radius * 0.3 + 5} style={{ fontSize: `${5.5 + radius / 6}px` }}>
        {term ? `term ${term}` : ''}
      </text>
      <text class="what" y={radius + 24}>
        {ring.isCrowded ? '' : what}
      </text>
      {(ring.isCrowded ? [] : boxes).map((box, place) => (
        <g
          key={place}
          class={`entry ${box.isCommitted ? 'committed' : ''}`}
          transform={at({ x: (place - (boxes.length - 1) / 2) * (side + 3), y: radius + 30 + side / 2 })}
        >
          <rect x={-side / 2} y={-side / 2} width={side} height={side} rx={5} />
          <text y={4} style={{ fontSize: `${Math.min(12, (side * 1.3) / box.text.length)}px` }}>
            {box.text}
          </text>
        </g>
      ))}
    </g>
  );
}

/** The clients, as one person in the centre. @param props.colour the name of a colour for the text */
export function Client({
  ring,
  text,
  colour = 'soft',
}: {
  readonly ring: Ring;
  readonly text: string;
  readonly colour?: string;
}) {
  const scale = 0.45 + ring.radius / 60;
  return (
    <g class="person" transform={at(ring.centre)} style={tint(colour)}>
      <g transform={`scale(${scale})`}>
        <circle r={22} />
        <path d="M-11 12a11 10 0 0 1 22 0zM0 -13a6 6 0 1 0 .01 0z" />
      </g>
      <text y={22 * scale + 16}>{text}</text>
    </g>
  );
}
