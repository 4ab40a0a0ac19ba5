import type { ElkExtendedEdge, ElkNode, LayoutOptions } from 'elkjs/lib/elk-api.js';
import { type StateModel, withInner } from '../../../../core/runtime/introspection/model.ts';
import { type Arrow, anyOf, dotOf } from './arrows.ts';
import type { Size } from './geometry.ts';

/**
 * Converts a part of a chart into the input of the layout library: boxes with their sizes, and arrows with the sizes
 * of their labels.
 */

/** The direction of the arrows: from top to bottom, or from left to right. */
export type Direction = 'DOWN' | 'RIGHT';

export type GraphPart = {
  /** In an overview, the top state has no frame and no text, and the frames of other states are smaller. */
  readonly isOverview: boolean;
  /** Whether the layout should be fast, rather than have the straightest arrows. */
  readonly isQuick: boolean;
  /** The state whose inner states are laid out. */
  readonly top: StateModel;
  /** The arrows between states of this part. */
  readonly arrows: readonly Arrow[];
  /** The sizes of states whose inner states are laid out already. */
  readonly done: ReadonlyMap<string, Size>;
  /** The size of a state's text. */
  textOf(state: StateModel): Size;
  /** The least width of a state with inner states. */
  leastWidth(state: StateModel): number;
  /** The empty space to the left of a state's inner states, which keeps their arrows beside its text. */
  indentOf(state: StateModel): number;
  /** The greatest width for regions that are placed in rows. */
  readonly rowWidth: number;
  /** The ratio of width to height for a long sequence of states that continues in further rows. Null for one row. */
  readonly wrapRatio: number | null;
};

const DOT: Size = { width: 12, height: 12 };
const ANY: Size = { width: 76, height: 24 };
const MIN_BOX: Size = { width: 90, height: 33 };
/** The least height of a box with an arrow to itself, so that the arrow can leave and return on the same side. */
const MIN_LOOP_HEIGHT = 66;

const OPTIONS: LayoutOptions = {
  'elk.algorithm': 'layered',
  'elk.hierarchyHandling': 'INCLUDE_CHILDREN',
  'elk.edgeRouting': 'ORTHOGONAL',
  'elk.json.shapeCoords': 'ROOT',
  'elk.json.edgeCoords': 'ROOT',
  'elk.randomSeed': '1',
  'elk.padding': '[top=0,left=0,bottom=0,right=0]',
};

/** Spacings are not inherited, so each state with inner states needs them. */
const SPACING: LayoutOptions = {
  'elk.spacing.nodeNode': '24',
  'elk.spacing.edgeNode': '16',
  'elk.spacing.edgeEdge': '14',
  'elk.spacing.edgeLabel': '4',
  'elk.spacing.nodeSelfLoop': '22',
  'elk.layered.spacing.nodeNodeBetweenLayers': '20',
  'elk.layered.spacing.edgeNodeBetweenLayers': '14',
  'elk.layered.spacing.edgeEdgeBetweenLayers': '11',
  'elk.layered.nodePlacement.strategy': 'NETWORK_SIMPLEX',
  // Allows an arrow to leave a box anywhere except near its corners, so that it can be straight.
  'elk.layered.nodePlacement.networkSimplex.nodeFlexibility.default': 'PORT_POSITION',
  'elk.spacing.portsSurrounding': '[top=8,left=16,bottom=8,right=16]',
  'elk.layered.thoroughness': '40',
};

/**
 * The time of network simplex grows faster than the square of a graph's size. Of the other strategies, linear segments
 * needs the least area: Brandes-Köpf turns a sequence with back arrows into a staircase. `thoroughness` is the number
 * of attempts to reduce crossings.
 */
const QUICK: LayoutOptions = {
  'elk.layered.nodePlacement.strategy': 'LINEAR_SEGMENTS',
  'elk.layered.thoroughness': '4',
};

/** Places boxes without arrows in rows, like words on a page. */
const IN_ROWS: LayoutOptions = {
  'elk.algorithm': 'rectpacking',
  'elk.rectpacking.widthApproximation.strategy': 'TARGET_WIDTH',
  'elk.json.shapeCoords': 'ROOT',
  'elk.padding': '[top=0,left=0,bottom=0,right=0]',
  'elk.spacing.nodeNode': '24',
};

/** Distributes the arrows evenly. The library fails if a box has an arrow to itself and movable ports. */
const RIGID: LayoutOptions = { 'elk.layered.nodePlacement.networkSimplex.nodeFlexibility': 'NONE' };

/** Cuts a long sequence of layers into rows. */
const WRAPPED: LayoutOptions = { 'elk.layered.wrapping.strategy': 'MULTI_EDGE' };

const ON_THE_LINE: LayoutOptions = { 'elk.edgeLabels.inline': 'true' };

/** The graph of a part: its top state with all inner states that are not laid out yet. */
export function graphOf(part: GraphPart, direction: Direction): ElkNode {
  const { top, arrows, done, textOf, isOverview } = part;
  const layered = { ...SPACING, ...(part.isQuick && QUICK) };
  const isInRows =
    top.children.length > 0 &&
    top.initial === null &&
    arrows.length === 0 &&
    top.children.every(({ id, children }) => done.has(id) || children.length === 0);

  /** Within a hierarchy, the library swaps width and height of the minimum size if the direction is DOWN. */
  function leastSize(width: number, height: number): string {
    return direction === 'DOWN' && !isInRows ? `(${height}, ${width})` : `(${width}, ${height})`;
  }

  function nodeOf(state: StateModel): ElkNode {
    const { id } = state;
    const hasLoop = arrows.some(({ from, lines }) => from === id && lines.some(({ to }) => to === id));
    const layoutOptions = hasLoop ? RIGID : {};
    const size = done.get(id);
    if (size !== undefined) return { id, ...size, layoutOptions };
    const text = textOf(state);
    if (state.type === 'history') return { id, width: text.width, height: text.height, layoutOptions };
    if (state.children.length === 0) {
      const least = hasLoop ? MIN_LOOP_HEIGHT : MIN_BOX.height;
      const [width, height] = [Math.max(text.width, MIN_BOX.width), Math.max(text.height, least)];
      // Only network simplex moves the ends of arrows apart, so without it a box grows until they fit.
      const growing = {
        'elk.nodeSize.constraints': 'PORTS MINIMUM_SIZE',
        'elk.nodeSize.minimum': leastSize(width, height),
      };
      return { id, width, height, layoutOptions: part.isQuick && !isInRows ? growing : layoutOptions };
    }
    const marks: ElkNode[] = [];
    if (state.initial !== null) marks.push({ id: dotOf(state), ...DOT });
    const inward = arrows.filter(({ from }) => from === anyOf(state)).length;
    if (inward > 0) marks.push(anyNode(state, inward));
    return {
      id,
      children: [...marks, ...state.children.map(nodeOf)],
      layoutOptions: {
        ...(isInRows ? rows : layered),
        ...(part.wrapRatio !== null && { ...WRAPPED, 'elk.aspectRatio': String(part.wrapRatio) }),
        ...layoutOptions,
        ...(isOverview && state.path === '' ? {} : frameOptions(state, text)),
      },
    };
  }

  function frameOptions(state: StateModel, text: Size): LayoutOptions {
    return {
      'elk.padding': `[top=${Math.ceil(text.height) + (isOverview ? 2 : 14)},left=${18 + part.indentOf(state)},bottom=${isOverview ? 14 : 18},right=18]`,
      'elk.nodeSize.constraints': 'MINIMUM_SIZE',
      'elk.nodeSize.minimum': leastSize(Math.ceil(part.leastWidth(state)), Math.ceil(text.height)),
    };
  }

  const rows = { ...IN_ROWS, 'elk.rectpacking.widthApproximation.targetWidth': String(part.rowWidth) };
  if (isInRows) return { id: '', layoutOptions: rows, children: [nodeOf(top)] };
  const unplaced = withInner(top).filter((state) => !done.has(state.id) && !isInsideOf(done, state));
  const edges: ElkExtendedEdge[] = [
    ...unplaced
      .filter(({ initial }) => initial !== null)
      .map((state) => ({ id: dotOf(state), sources: [dotOf(state)], targets: [state.initialId!] })),
    ...arrows.flatMap(edgesOf),
  ];
  return {
    id: '',
    layoutOptions: { ...OPTIONS, ...layered, 'elk.direction': direction },
    children: [nodeOf(top)],
    edges,
  };
}

function isInsideOf(done: ReadonlyMap<string, Size>, { id }: StateModel): boolean {
  return [...done.keys()].some((outer) => id.startsWith(`${outer}.`));
}

/** The box "any state", from which arrows to inner states start. It is high enough for all of them. */
function anyNode(state: StateModel, arrows: number): ElkNode {
  const height = Math.max(ANY.height, 16 + 10 * (arrows - 1));
  return { id: anyOf(state), width: ANY.width, height, layoutOptions: RIGID };
}

/** Reverses arrows to earlier states, so that the graph has no cycles. */
function edgesOf({ from, lines, label }: Arrow): ElkExtendedEdge[] {
  return lines.map(({ id, to, isBack }, index) => ({
    id,
    sources: [isBack ? to : from],
    targets: [isBack ? from : to],
    labels:
      index > 0 ? [] : [{ text: id, width: label.width, height: label.height, layoutOptions: ON_THE_LINE }],
  }));
}
