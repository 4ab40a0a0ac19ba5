import { group } from 'd3-array';
import type { Period } from '../../histories/history.ts';
import { element, escaped, line, rounded, text } from '../../html/markup.ts';
import { svg, ticksOf, timeText, yAxis } from '../../html/plot.ts';
import type { RunData, ShownOperation } from '../data.ts';

/** The visible period of a run, and the width of the picture in pixels. */
export type Viewport = Period & {
  readonly width: number;
  /** The operation to highlight. */
  readonly chosen?: ShownOperation | undefined;
};

/**
 * Draws a picture of a run as one SVG element. The same code draws it when the page is written, and in the browser.
 */
export type Draw = (run: RunData, view: Viewport) => string;

/** The space on the left for names and numbers, the same in all pictures, so that equal times are aligned. */
export const LEFT = 78;
const RIGHT = 10;
/** The height of the time axis. */
const AXIS = 24;
/** The distance between two pictures that belong together. */
const JOINT = 10;
/** The height of a fault's lane below the plot. */
const FAULT_LANE = 5;
/** If there are more faults than this, none gets a vertical line in the plot. */
const MAX_LINES = 16;
/** The approximate distance between two labels on the time axis, in pixels. */
const TICK = 110;
/** The approximate width of a letter in a bar, in pixels. */
const LETTER = 6.4;

/** The width of the plot without its margins, in pixels. */
export function plotWidth({ width }: Viewport): number {
  return Math.max(40, width - LEFT - RIGHT);
}

/** Converts times to positions, in pixels from the left of the plot. */
export function scaleOf(view: Viewport): (timeMs: number) => number {
  const perMs = plotWidth(view) / Math.max(0.001, view.toMs - view.fromMs);
  return (timeMs) => (timeMs - view.fromMs) * perMs;
}

export type ReportPicture = {
  readonly name: string;
  /** A description for screen readers. */
  readonly label: string;
  /** The height of the plot without the axis. */
  readonly height: number;
  /** Names and numbers to the left of the plot, each with the height of its middle. */
  readonly left: readonly (readonly [y: number, label: string])[];
  /** The labels on the left are values, and a line goes from each through the plot. */
  readonly hasValues?: boolean;
  /**
   * `itself`: the picture shows the faults. `below`: the picture below shows them. Otherwise thin lanes are added.
   */
  readonly faults?: 'itself' | 'below';
  /** SVG within the plot, in pixels from its top left corner. Parts outside of the plot are cut off. */
  readonly marks: readonly string[];
  /** The text in the middle of a picture that has nothing to show. */
  readonly nothing?: string | false;
};

/** Draws a picture with its time axis, and with thin lanes for the faults. */
export function picture(run: RunData, view: Viewport, about: ReportPicture): string {
  const { name, label, height, left, hasValues, marks, faults, nothing } = about;
  const x = scaleOf(view);
  const inner = plotWidth(view);
  const upright = (timeMs: number, appearance: Appearance) =>
    line(x(timeMs), 0, x(timeMs), height, appearance);
  const load = run.load === null ? [] : [run.load.fromMs, run.load.toMs].filter((timeMs) => timeMs > 0);
  const begun = run.faults.filter(
    ({ fromMs, toMs }) => toMs > fromMs && fromMs >= view.fromMs && fromMs <= view.toMs,
  );
  const plot = [
    ...(faults === 'itself' || begun.length > MAX_LINES ? [] : begun).map(({ colour, fromMs }) =>
      upright(fromMs, faultAppearance(colour, 'start')),
    ),
    ...marks,
    ...load.map((timeMs) => upright(timeMs, { class: 'phase' })),
    nothing ? text(inner / 2, height / 2 + 4, nothing, 'empty', 'middle') : '',
  ];
  const lanes = faults === undefined ? faultLanes(run, view, height) : [];
  const bottom = height + lanes.length * FAULT_LANE;
  // Two pictures that belong together share the labels of the lower axis.
  const full = bottom + (faults === 'below' ? JOINT : AXIS);
  const content = [
    yAxis(left, LEFT, hasValues ? LEFT + inner : null),
    ...timeAxis(view, bottom, faults !== 'below'),
    element('svg', { x: LEFT, y: 0, width: inner, height }, plot.join('')),
    ...lanes,
    line(LEFT, height, LEFT + inner, height, { class: 'axis' }),
  ].join('');
  return svg({ width: view.width, height: full, label, content }, { class: `plot ${name}` });
}

function timeAxis(view: Viewport, height: number, hasLabels: boolean): string[] {
  const x = scaleOf(view);
  const inner = plotWidth(view);
  const ticks = ticksOf(view.fromMs, view.toMs, inner / TICK);
  const step = (ticks[1] ?? view.toMs) - (ticks[0] ?? view.fromMs);
  return ticks.map((timeMs) => {
    const at = LEFT + x(timeMs);
    const words = hasLabels ? timeText(timeMs, step * 10) : '';
    // The last label is right-aligned, so that it stays within the picture.
    const isLast = x(timeMs) > inner - 20;
    const label = text(isLast ? view.width : at, height + 17, words, 'tick', isLast ? 'end' : 'middle');
    return line(at, 0, at, height, { class: 'grid' }) + label;
  });
}

/** A lane for each kind of fault. It shows when at least one such fault was present. */
function faultLanes({ faults }: RunData, view: Viewport, top: number): string[] {
  const x = scaleOf(view);
  const lasting = faults.filter(({ fromMs, toMs }) => toMs > fromMs);
  return [...group(lasting, ({ name }) => name)].map(([name, some], lane) => {
    const y = top + lane * FAULT_LANE + 1;
    const path = some
      .filter(({ fromMs, toMs }) => toMs >= view.fromMs && fromMs <= view.toMs)
      .map(({ fromMs, toMs }) => {
        const [from, to] = [Math.max(0, x(fromMs)), Math.min(plotWidth(view), x(toMs))];
        return box(LEFT + from, y, Math.max(1, to - from), FAULT_LANE - 1);
      });
    const appearance = faultAppearance(some[0]?.colour ?? '');
    return element(
      'path',
      { ...appearance, d: path.join('') },
      element('title', {}, escaped(faultWords(name))),
    );
  });
}

/** The class and the style of an element. */
export type Appearance = { readonly class: string; readonly style?: string };

/** The look of an element in the colour of a fault. @param kind further CSS classes */
export function faultAppearance(colour: string, kind = ''): Appearance {
  return { class: `fault ${kind}`.trim(), style: `--fault:${colour}` };
}

/** The name of a kind of fault in words: `slow disk`, `one-way partition`. */
export function faultWords(name: string): string {
  return name.replaceAll('-', ' ').replace('one way', 'one-way');
}

/** The part of a path that draws a rectangle. */
export function box(x: number, y: number, width: number, height: number): string {
  return `M${rounded(x)} ${rounded(y)}h${rounded(width)}v${rounded(height)}H${rounded(x)}Z`;
}

export type Bar = Period & {
  readonly y: number;
  readonly height: number;
  readonly appearance: Appearance;
  /** The text that appears under the pointer. */
  readonly title: string;
  /** The first one that fits into the visible part of the bar is its label. */
  readonly labels: readonly string[];
};

/** Draws a period as a bar; nothing if it is not visible. */
export function bar(view: Viewport, { fromMs, toMs, y, height, appearance, title, labels }: Bar): string {
  const x = scaleOf(view);
  const [left, right] = [Math.max(0, x(fromMs)), Math.min(plotWidth(view), x(toMs))];
  if (right < left) return '';
  const size = { x: x(fromMs), y, width: Math.max(2, x(toMs) - x(fromMs)), height, rx: 2 };
  const label = labels.find((words) => words.length * LETTER + 8 <= right - left) ?? '';
  return (
    element('rect', { ...appearance, ...size }, element('title', {}, escaped(title))) +
    text(left + 4, y + height / 2 + 4, label, 'in-bar on-dark')
  );
}
