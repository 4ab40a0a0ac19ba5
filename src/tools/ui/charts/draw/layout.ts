import type { ELK, ElkNode } from 'elkjs/lib/elk-api.js';
import { type ChartModel, type StateModel, withInner } from '../../../../core/runtime/introspection/model.ts';
import { type Arrow, arrowsOf, measureArrows } from './arrows.ts';
import { isLarge, isLong } from './compact.ts';
import { type BoxContent, writer } from './content.ts';
import { moved, overlap, type Point, type Rect, type Size, spanned, straightened } from './geometry.ts';
import { type Direction, graphOf } from './graph.ts';

/** The positions of all elements of a drawing. */
export type Scene = Size & {
  readonly arrows: readonly Arrow[];
  /** The boxes of states and the marks inside them, by id. */
  readonly rects: ReadonlyMap<string, Rect>;
  /** The lines of arrows from start to end, and those to initial states, by id. */
  readonly lines: ReadonlyMap<string, readonly Point[]>;
  /** The positions of labels, by the id of the arrow's first line. */
  readonly labels: ReadonlyMap<string, Point>;
  readonly contents: ReadonlyMap<string, BoxContent>;
  /** Whether a long sequence of states is one column, because the library broke an arrow when it wrapped them. */
  readonly hasFailedWrap?: boolean;
};

/** The widths of texts in pixels: in a box without inner states, in one with inner states, and on an arrow. */
type WidthLimits = { readonly box: number; readonly frame: number; readonly label: number };

type Plan = {
  /** The greatest widths in pixels: of the whole drawing, and of a part that may have arrows beside it. */
  readonly pageWidth: number;
  readonly partWidth: number;
  /** The alternatives that are tried for every part of a chart. */
  readonly ways: readonly (readonly [Direction, WidthLimits])[];
};

const WHOLE_CHART: Plan = {
  pageWidth: 985,
  partWidth: 985,
  ways: [
    ['DOWN', { box: 280, frame: 560, label: 140 }],
    ['RIGHT', { box: 220, frame: 560, label: 150 }],
    ['RIGHT', { box: 180, frame: 560, label: 130 }],
  ],
};

/** The size of an overview, which fits into a README on GitHub at full size. */
const OVERVIEW: Plan = {
  pageWidth: 806,
  partWidth: 706,
  ways: [
    ['DOWN', { box: 150, frame: 560, label: 150 }],
    ['RIGHT', { box: 120, frame: 560, label: 150 }],
    ['RIGHT', { box: 120, frame: 560, label: 90 }],
  ],
};

let library: Promise<ELK> | undefined;

/** Loads the layout library. It is large, and only needed for drawings. */
function load(): Promise<ELK> {
  library ??= import('elkjs/lib/elk.bundled.js').then(({ default: { default: Elk } }) => new Elk());
  return library;
}

/**
 * Lays out a chart. If no arrow crosses the border of a state, its inner states are laid out separately, with the
 * alternative that has the least height within the page width. For the outer state it is then a box of fixed size.
 */
export async function layout(chart: ChartModel): Promise<Scene> {
  const isQuick = chart.states.length + measureArrows(chart) > MAX_THOROUGH_SIZE;
  return layoutPart({ chart, isQuick, layOut: cacheLayouts(await load()) }, chart.root);
}

/** The greatest number of states plus length of arrows for which a thorough layout takes only a few seconds. */
const MAX_THOROUGH_SIZE = 150;

type LayOut = (graph: ElkNode) => Promise<ElkNode>;

/** What all parts of one drawing share. */
type Job = { readonly chart: ChartModel; readonly isQuick: boolean; readonly layOut: LayOut };

/** Lays out each graph once. Alternatives that differ only in their width limits give the same graph if all texts are short. */
function cacheLayouts(elk: ELK): LayOut {
  const layouts = new Map<string, Promise<ElkNode>>();
  return (graph) => layouts.getOrInsertComputed(JSON.stringify(graph), () => elk.layout(graph));
}

function planOf({ isOverview }: ChartModel): Plan {
  return isOverview ? OVERVIEW : WHOLE_CHART;
}

/** The greatest width of a part, in pixels. */
function widestOf(chart: ChartModel, top: StateModel): number {
  const { pageWidth, partWidth } = planOf(chart);
  return top === chart.root ? pageWidth : partWidth;
}

/** The least width, in pixels, to which the text of a state is wrapped to make room for arrows. */
const MIN_TEXT_WIDTH = 220;

/** The ratio of width to height that a large chart should have. */
const SCREEN_RATIO = 1.5;

/** For each alternative of a plan: the square of the width for boxes in rows, as a multiple of their area. */
const ROW_SHAPES = [1.6, 2.4, 3.6];

/** A large chart fits no page. It should have a small area, and about the shape of a screen. */
function costOnScreen({ width, height }: Size): number {
  const ratio = width / height / SCREEN_RATIO;
  return width * height * (1 + 0.15 * Math.max(ratio, 1 / ratio));
}

async function layoutPart(job: Job, top: StateModel): Promise<Scene> {
  const { chart } = job;
  const inner: [StateModel, Scene][] = [];
  for (const state of outermost(top.children, (child) => isSealed(chart, child))) {
    // Regions in rows may have empty space around their frame, where arrows must not end.
    const scene = await layoutPart(job, state);
    const { width, height } = scene.rects.get(state.id)!;
    inner.push([state, { ...scene, width, height }]);
  }
  const scenes = [];
  const done = new Map(inner.map(([{ id }, scene]) => [id, scene]));
  const { ways } = planOf(chart);
  const widest = widestOf(chart, top);
  const costOnPage = ({ width, height }: Size) => height + 4 * Math.max(0, width - widest);
  const cost = isLarge(chart) ? costOnScreen : costOnPage;
  for (const way of ways.keys()) scenes.push(await layoutInOneWay(job, top, done, way));
  const usable = scenes.filter((scene, way) => way === 0 || isConnected(scene));
  const best = usable.reduce((least, scene) => (cost(scene) < cost(least) ? scene : least));
  const hasFailedWrap = (isLong(top) && usable.length === 1) || inner.some(([, part]) => part.hasFailedWrap);
  return { ...best, hasFailedWrap };
}

/**
 * Only the layout shows the width of boxes with inner states. If their text then fits into other columns, the layout
 * is made once more.
 *
 * The text of such a box stays to the left of all arrows that pass it. It gets narrower, down to `MIN_TEXT_WIDTH`, and
 * the inner states move to the right by the rest.
 */
async function layoutInOneWay(
  { chart, isQuick, layOut }: Job,
  top: StateModel,
  done: ReadonlyMap<string, Scene>,
  way: number,
): Promise<Scene> {
  const [direction, limits] = planOf(chart).ways[way]!;
  const write = writer(chart);
  const all = arrowsOf({ ...chart, root: top }, (transitions) => write.label(transitions, limits.label));
  const arrows = all.filter((arrow) => belongs(arrow, top, done));
  const area = [...done.values()].reduce((sum, { width, height }) => sum + width * height, 0);
  const rowWidth = Math.max(widestOf(chart, top), isLarge(chart) ? Math.sqrt(ROW_SHAPES[way]! * area) : 0);
  const wraps = isLarge(chart) && direction === 'RIGHT' && isLong(top);
  const wrapRatio = wraps ? SCREEN_RATIO : null;
  const contentsWith = (widths: ReadonlyMap<string, number>) =>
    new Map(
      withInner(top).map((state) => {
        const isFrame = state.children.length > 0;
        return [state.id, write.box(state, isFrame ? (widths.get(state.id) ?? limits.frame) : limits.box)];
      }),
    );
  const indents = new Map<string, number>();
  const run = async (contents: ReadonlyMap<string, BoxContent>, widths: ReadonlyMap<string, number>) => {
    const textOf = (state: StateModel) => contents.get(state.id)!;
    const leastWidth = (state: StateModel) => Math.max(widths.get(state.id) ?? 0, textOf(state).width);
    const indentOf = (state: StateModel) => indents.get(state.id) ?? 0;
    const { isOverview } = chart;
    const part = {
      isOverview,
      isQuick,
      top,
      arrows,
      done,
      textOf,
      leastWidth,
      indentOf,
      rowWidth,
      wrapRatio,
    };
    return sceneOf(await layOut(graphOf(part, direction)), arrows, contents, done);
  };
  const frames = withInner(top).filter(
    (state) =>
      state.children.length > 0 && !(chart.isOverview && state === chart.root) && !isDone(state, done),
  );
  const contents = contentsWith(new Map());
  const first = await run(contents, new Map());
  const widths = new Map([...first.rects].map(([id, { width }]) => [id, width]));
  for (const { id } of frames) {
    const free = freeWidth(first, id);
    if (free < widths.get(id)!) widths.set(id, Math.max(free, MIN_TEXT_WIDTH));
  }
  const fitted = contentsWith(widths);
  for (const { id } of frames)
    indents.set(id, Math.max(0, Math.ceil(fitted.get(id)!.width - freeWidth(first, id))));
  const isSettled = [...fitted].every(([id, { width, height }]) => {
    const before = contents.get(id);
    return width === before?.width && height === before.height && !indents.get(id);
  });
  let scene = isSettled ? first : await run(fitted, widths);
  // The arrows can move in a new layout. None passes a text if the indent is as wide as that text.
  for (;;) {
    const crossed = frames.filter(({ id }) => {
      const { width } = fitted.get(id)!;
      return freeWidth(scene, id) < width - 1 && indents.get(id)! < width;
    });
    if (crossed.length === 0) return scene;
    for (const { id } of crossed) indents.set(id, Math.ceil(fitted.get(id)!.width));
    scene = await run(fitted, widths);
  }
}

/** The distance from the left border of a state to the first arrow at the height of its text, or to its right border. */
function freeWidth({ rects, contents, lines }: Scene, id: string): number {
  const frame = rects.get(id)!;
  const header = { ...frame, y: frame.y + 1, height: contents.get(id)!.height - 1 };
  const segments = [...lines.values()].flatMap((line) =>
    line.slice(1).map((to, index) => spanned(line[index]!, to)),
  );
  return Math.min(frame.width, ...segments.filter((one) => overlap(one, header)).map(({ x }) => x - frame.x));
}

/** Whether a state, or one around it, is laid out already. */
function isDone({ id }: StateModel, done: ReadonlyMap<string, Scene>): boolean {
  return [...done.values()].some(({ rects }) => rects.has(id));
}

/**
 * Whether each arrow reaches its target. The library can lose a part of a wrapped arrow that skips states.
 * See test/project/library-workarounds.test.ts.
 */
function isConnected({ arrows, lines, rects }: Scene): boolean {
  const touches = (point: Point | undefined, id: string) =>
    point !== undefined && overlap({ x: point.x - 1, y: point.y - 1, width: 2, height: 2 }, rects.get(id)!);
  return arrows.every(({ from, lines: own }) =>
    own.every(({ id, to }) => touches(lines.get(id)?.[0], from) && touches(lines.get(id)?.at(-1), to)),
  );
}

/** Reads the result of the library, and inserts the parts that were laid out before. */
function sceneOf(
  graph: ElkNode,
  arrows: readonly Arrow[],
  texts: ReadonlyMap<string, BoxContent>,
  done: ReadonlyMap<string, Scene>,
): Scene {
  const rects = new Map<string, Rect>(rectsOf(graph.children ?? []));
  const lines = new Map<string, readonly Point[]>();
  const labels = new Map<string, Point>();
  const contents = new Map(texts);
  const back = new Set(
    arrows.flatMap((arrow) => arrow.lines.filter(({ isBack }) => isBack).map(({ id }) => id)),
  );
  for (const { id, sections = [], labels: [label] = [] } of graph.edges ?? []) {
    const points = sections.flatMap(({ startPoint, bendPoints = [], endPoint }) => [
      startPoint,
      ...bendPoints,
      endPoint,
    ]);
    const line = straightened(points);
    lines.set(id, back.has(id) ? line.toReversed() : line);
    if (label !== undefined) labels.set(id, { x: label.x ?? 0, y: label.y ?? 0 });
  }
  const inner: Arrow[] = [];
  for (const [id, scene] of done) {
    const [at, own] = [rects.get(id), scene.rects.get(id)] as [Rect, Rect];
    const by = { x: at.x - own.x, y: at.y - own.y };
    for (const [key, rect] of scene.rects) rects.set(key, moved(rect, by));
    for (const [key, line] of scene.lines)
      lines.set(
        key,
        line.map((point) => moved(point, by)),
      );
    for (const [key, point] of scene.labels) labels.set(key, moved(point, by));
    for (const [key, content] of scene.contents) contents.set(key, content);
    inner.push(...scene.arrows);
  }
  const { width = 0, height = 0 } = graph;
  return { width, height, arrows: [...arrows, ...inner], rects, lines, labels, contents };
}

function rectsOf(nodes: readonly ElkNode[]): [string, Rect][] {
  return nodes.flatMap(({ id, x = 0, y = 0, width = 0, height = 0, children = [] }) => [
    [id, { x, y, width, height }] as [string, Rect],
    ...rectsOf(children),
  ]);
}

/** The states that satisfy the condition, without those inside another one that does. */
function outermost(states: readonly StateModel[], passes: (state: StateModel) => boolean): StateModel[] {
  return states.flatMap((state) => (passes(state) ? [state] : outermost(state.children, passes)));
}

/** Whether a state has inner states, and no arrow crosses its border. */
function isSealed(chart: ChartModel, state: StateModel): boolean {
  if (state.children.length === 0) return false;
  const isInside = (id: string) => id.startsWith(`${state.id}.`);
  return withInner(chart.root).every((source) =>
    source.transitions.every(
      ({ targetIds }) =>
        targetIds.every((id) => isInside(id) === isInside(source.id)) ||
        (source === state && targetIds.every(isInside)),
    ),
  );
}

/** Whether an arrow is inside `top`, but not inside a state that is laid out already. */
function belongs({ from, lines }: Arrow, top: StateModel, done: ReadonlyMap<string, Scene>): boolean {
  const isIn = (id: string, outer: string) => id.startsWith(`${outer}.`) || id.startsWith(`${outer}\\#`);
  const isWithin = (outer: string) => isIn(from, outer) && lines.every(({ to }) => isIn(to, outer));
  return (top.path === '' || isWithin(top.id)) && ![...done.keys()].some(isWithin);
}
