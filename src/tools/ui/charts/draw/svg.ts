import {
  type ChartModel,
  type StateModel,
  type TransitionModel,
  withInner,
} from '../../../../core/runtime/introspection/model.ts';
import { parseStatePath } from '../../../../core/util/state-paths.ts';
import { escaped, escapedAttribute, rounded as n } from '../../../html/markup.ts';
import { type Arrow, anyOf, dotOf } from './arrows.ts';
import { type BoxContent, ROLES } from './content.ts';
import { distance, outside, type Point, type Rect } from './geometry.ts';
import type { Scene } from './layout.ts';
import { CHART_STYLE } from './style.ts';
import { LINE_HEIGHT, measure, type TextLine, type TextRole, type TextSpan } from './text.ts';

/**
 * Writes a drawing as SVG. Numbers are rounded to a tenth of a pixel, so that the same chart always gives the same
 * bytes.
 */

const MARGIN = 12;
/** The height of the line below the drawing that explains the labels. */
const LEGEND_HEIGHT = 14;
const BEND = 7;
const TIP = 8;

/** Explains the kinds of text in a chart: `event [guard] / update of the context, ›effect`. */
function legendOf({ isOverview, guards, actions }: ChartModel): TextSpan[] {
  if (isOverview || guards.length + actions.length === 0) return [];
  const guard: TextSpan[] = [
    { role: 'mark', text: ' ' },
    { role: 'guard', text: '[guard]' },
  ];
  const done: TextSpan[] = [
    { role: 'update', text: 'update of the context' },
    { role: 'effect', text: '›effect' },
    { role: 'words', text: 'action' },
  ];
  const roles = new Set(actions.map(({ kind }) => ROLES[kind]));
  const shown = done.filter(({ role }) => roles.has(role));
  return [
    { role: 'event', text: 'event' },
    ...(guards.length === 0 ? [] : guard),
    ...shown.flatMap((span, index): TextSpan[] => [{ role: 'mark', text: index === 0 ? ' / ' : ', ' }, span]),
  ];
}

/** Writes the SVG of a chart. Its title is the description for screen readers. */
export function svgOf(chart: ChartModel, scene: Scene): string {
  const { root, title, isOverview } = chart;
  const spans = legendOf(chart);
  const below = spans.length === 0 ? 0 : LEGEND_HEIGHT;
  const legend = { spans, indent: 0, width: measure(spans) };
  const right = Math.max(scene.width, legend.width);
  // `xml:space` is for programs that do not support the style `white-space`.
  const [width, height] = [n(right + 2 * MARGIN), n(scene.height + 2 * MARGIN + below)];
  const all = withInner(root);
  const [frames, boxes] = [all.filter(hasInner), all.filter((state) => !hasInner(state))];
  const framed = isOverview ? frames.filter((state) => state !== root) : frames;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" class="chart" role="img" xml:space="preserve" width="${width}" height="${height}" viewBox="${-MARGIN} ${-MARGIN} ${width} ${height}">`,
    `<title>${root.key === '' ? 'A statechart' : `The statechart ${escaped(title)}`}</title>`,
    `<style>\n${CHART_STYLE}\n</style>`,
    `<rect class="card" x="${-MARGIN}" y="${-MARGIN}" width="${width}" height="${height}" rx="10"/>`,
    // Arrows to inner states are drawn above the frame of a state.
    ...framed.map((state) => stateOf(scene, state)),
    ...frames.map((state) => beginningOf(scene, state)),
    ...scene.arrows.map((arrow) => arrowOf(scene, arrow)),
    ...boxes.map((state) => stateOf(scene, state)),
    ...(below === 0 ? [] : [lineOf(legend, right, scene.height + LEGEND_HEIGHT, 'end')]),
    '</svg>',
    '',
  ].join('\n');
}

function hasInner({ children }: StateModel): boolean {
  return children.length > 0;
}

/** Alternates the background of nested frames, so that they can be distinguished. */
function depthOf({ path }: StateModel): string {
  return path !== '' && parseStatePath(path).length % 2 === 1 ? 'odd' : 'even';
}

function stateOf(scene: Scene, state: StateModel): string {
  const at = scene.rects.get(state.id)!;
  const kinds = ['state', hasInner(state) ? depthOf(state) : 'leaf', ...(state.isRegion ? ['region'] : [])];
  const border = [`<rect class="box" ${rectOf(at)} rx="${state.type === 'history' ? n(at.width / 2) : 8}"/>`];
  if (state.type === 'final') {
    const ring = { x: at.x + 3, y: at.y + 3, width: at.width - 6, height: at.height - 6 };
    border.push(`<rect class="ring" ${rectOf(ring)} rx="6"/>`);
  }
  return [
    `<g class="${kinds.join(' ')}" data-state="${escapedAttribute(state.id)}">`,
    ...border,
    textOf(scene, state),
    '</g>',
  ].join('\n');
}

function textOf({ rects, contents }: Scene, { id }: StateModel): string {
  const at = rects.get(id)!;
  const content = contents.get(id)!;
  const rules = content.rules.map((rule) => {
    const y = n(at.y + rule);
    return `<line class="rule" x1="${n(at.x)}" y1="${y}" x2="${n(at.x + at.width)}" y2="${y}"/>`;
  });
  return [...rules, ...contentOf(content, at, id)].join('\n');
}

/** The dot that points to the initial state, and the box "any state". */
function beginningOf({ rects, lines }: Scene, state: StateModel): string {
  const parts: string[] = [];
  const dot = rects.get(dotOf(state));
  const [start, next] = lines.get(dotOf(state)) ?? [];
  if (dot !== undefined && start !== undefined && next !== undefined) {
    // The library does not start the arrow at the centre of the dot, so the dot is moved to the arrow.
    const direction = directionOf(start, next);
    const radius = dot.width / 2;
    const [x, y] = [n(start.x - direction.x * radius), n(start.y - direction.y * radius)];
    parts.push(`<circle class="dot" cx="${x}" cy="${y}" r="${n(radius)}"/>`);
    parts.push(wayOf([lines.get(dotOf(state)) ?? []]));
  }
  const any = rects.get(anyOf(state));
  if (any !== undefined) {
    const [x, y] = [n(any.x + any.width / 2), n(any.y + any.height / 2 + 4)];
    parts.push(`<rect class="any" ${rectOf(any)} rx="12"/>`);
    parts.push(`<text x="${x}" y="${y}" text-anchor="middle">any state</text>`);
  }
  return `<g class="beginning" data-inside="${escapedAttribute(state.id)}">\n${parts.join('\n')}\n</g>`;
}

function arrowOf(scene: Scene, { source, lines, transitions, label }: Arrow): string {
  const at = scene.labels.get(lines[0]?.id ?? '')!;
  const box = { ...at, width: label.width, height: label.height };
  const targets = lines.map(({ to }) => to).join(' ');
  return [
    `<g class="arrow" data-from="${escapedAttribute(source.id)}" data-to="${escapedAttribute(targets)}" data-event="${eventsOf(transitions)}">`,
    ...lines.map(({ id }) => wayOf(outside(scene.lines.get(id) ?? [], box))),
    `<rect class="label" ${rectOf(box)} rx="5"/>`,
    ...contentOf(label, at, source.id),
    '</g>',
  ].join('\n');
}

function contentOf({ placed }: BoxContent, at: Point, source: string): string[] {
  return placed.map(({ x, y, block, transitions }) => {
    const lines = block.lines.map((line, index) =>
      lineOf(line, at.x + x + line.indent, at.y + y + (index + 0.78) * LINE_HEIGHT),
    );
    if (transitions.length === 0) return lines.join('');
    return `<g class="transition" data-from="${escapedAttribute(source)}" data-event="${eventsOf(transitions)}">${lines.join('')}</g>`;
  });
}

/** @param anchor `end` right-aligns the line, so that it never extends beyond `x`, even in a wider font */
function lineOf({ spans, width }: TextLine, x: number, y: number, anchor: 'start' | 'end' = 'start'): string {
  const pieces = spans.map(
    ({ role, text }: TextSpan) => `<tspan class="${role}">${escaped(text.replace(/\s/g, ' '))}</tspan>`,
  );
  const end = anchor === 'end' ? ' text-anchor="end"' : '';
  return `<text x="${n(x)}" y="${n(y)}"${end} textLength="${n(width)}" lengthAdjust="spacingAndGlyphs">${pieces.join('')}</text>`;
}

/**
 * Gives each piece of each line its own position and width. resvg ignores the `textLength` of a line that has pieces, so
 * a wide font would leave its box. The SVG format keeps whole lines, which browsers set better.
 * See test/project/library-workarounds.test.ts.
 */
export function withFittedSpans(svg: string): string {
  const line = /<text x="([^"]*)" y="([^"]*)"( text-anchor="end")? textLength="([^"]*)" [^>]*>(.*?)<\/text>/g;
  return svg.replace(line, (_line, start: string, y: string, isEnd, length: string, pieces: string) => {
    let x = Number(start) - (isEnd ? Number(length) : 0);
    const fitted = pieces.replace(/<tspan class="(\w+)">(.*?)</g, (_piece, role: TextRole, text: string) => {
      const width = measure([
        { role, text: text.replace(/&(\w+|#\d+);/g, (entity) => UNESCAPED.get(entity) ?? entity) },
      ]);
      x += width;
      return `<tspan class="${role}" x="${n(x - width)}" textLength="${n(width)}" lengthAdjust="spacingAndGlyphs">${text}<`;
    });
    return `<text y="${y}">${fitted}</text>`;
  });
}

const UNESCAPED = new Map([...'&<>"\''].map((letter) => [escaped(letter), letter]));

/** An arrow with a tip at its end. It has several parts if its label interrupts it. */
function wayOf(parts: readonly (readonly Point[])[]): string {
  const last = parts.at(-1) ?? [];
  const [before, end] = [last.at(-2), last.at(-1)];
  if (before === undefined || end === undefined) return '';
  const direction = directionOf(before, end);
  const shaftEnd = { x: end.x - direction.x * TIP * 0.8, y: end.y - direction.y * TIP * 0.8 };
  const shaft = parts.map((points) => pathOf(points, points === last ? shaftEnd : points.at(-1)!));
  const back = { x: end.x - direction.x * TIP, y: end.y - direction.y * TIP };
  const side = { x: direction.y * 4, y: direction.x * 4 };
  const tip = `M${n(end.x)} ${n(end.y)}L${n(back.x + side.x)} ${n(back.y + side.y)}L${n(back.x - side.x)} ${n(back.y - side.y)}Z`;
  return `<path class="way" d="${shaft.join('')}"/><path class="tip" d="${tip}"/>`;
}

/** A line with round corners, which stops at `end` instead of its last point. */
function pathOf(points: readonly Point[], end: Point): string {
  const corners = points.slice(1, -1).map((here, index) => {
    const [into, out] = [toward(here, points[index]!), toward(here, points[index + 2]!)];
    return `L${n(into.x)} ${n(into.y)}Q${n(here.x)} ${n(here.y)} ${n(out.x)} ${n(out.y)}`;
  });
  return `M${n(points[0]!.x)} ${n(points[0]!.y)}${corners.join('')}L${n(end.x)} ${n(end.y)}`;
}

/** The direction of a horizontal or vertical line. Ignores rounding errors. */
function directionOf(from: Point, to: Point): Point {
  const [x, y] = [to.x - from.x, to.y - from.y];
  return Math.abs(x) > Math.abs(y) ? { x: Math.sign(x), y: 0 } : { x: 0, y: Math.sign(y) };
}

/** The point at the distance of the corner's radius from `from` towards `to`, at most halfway. */
function toward(from: Point, to: Point): Point {
  const length = distance(from, to);
  const share = length === 0 ? 0 : Math.min(BEND, length / 2) / length;
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}

function eventsOf(transitions: readonly TransitionModel[]): string {
  const types = transitions.map(({ event }) => (event ?? 'always').replace(/\s/g, '_'));
  return escaped([...new Set(types)].join(' '));
}

function rectOf({ x, y, width, height }: Rect): string {
  return `x="${n(x)}" y="${n(y)}" width="${n(width)}" height="${n(height)}"`;
}
