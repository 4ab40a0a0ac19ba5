import { group, sum } from 'd3-array';
import { formatMs, formatNumber, formatShare, shortened } from '../../../core/util/format.ts';
import type { Period } from '../../histories/history.ts';
import { element, escaped, line, text } from '../../html/markup.ts';
import { curve, ticksOf } from '../../html/plot.ts';
import { inLines, type RunData, type ShownFault } from '../data.ts';
import {
  bar,
  box,
  type Draw,
  faultAppearance,
  faultWords,
  picture,
  plotWidth,
  type ReportPicture,
  scaleOf,
  type Viewport,
} from './frame.ts';
import { drawTimeline } from './timeline.ts';

/** The height of a plot with values, and of the space above the highest value. */
const HEIGHT = 160;
const TOP = 18;
/** The height of a row for a node. */
const ROW = 20;
/** The least width of a window in pixels. */
const MIN_BAR = 4;
const MIN_STEP = 7;
/** With fewer operations in a window, the higher quantiles would all be the same. */
const MIN_OPERATIONS = 30;
/** With fewer windows, a picture would not show any changes over time. */
const FEW = 40;
const MIN_MS = 0.01;

const throughput: Draw = (run, view) => {
  const [finest] = run.levels;
  const series = Object.entries(finest?.counts ?? {});
  return rates(run, view, finest?.widthMs ?? 1, series, {
    name: 'throughput',
    faults: 'below',
    label: 'Operations per second over time, by outcome. The table below has the numbers.',
  });
};

const messages: Draw = (run, view) => {
  const { widthMs, types } = run.messages;
  return rates(
    run,
    view,
    widthMs,
    types.map(({ counts }, i) => [`type-${i}`, counts]),
    {
      name: 'messages',
      label: `Messages between nodes per second over time, by type: ${types.map(({ name }) => name).join(', ')}.`,
      nothing: types.length === 0 && 'no messages between nodes',
    },
  );
};

/** Draws how often things happened a second, as bars that are stacked by kind. */
function rates(
  run: RunData,
  view: Viewport,
  widthMs: number,
  series: readonly (readonly [kind: string, counts: readonly number[]])[],
  about: Pick<ReportPicture, 'name' | 'label' | 'faults' | 'nothing'>,
): string {
  const x = scaleOf(view);
  // Combines windows until each bar is wide enough to be seen.
  const together = Math.max(1, Math.ceil(MIN_BAR / (x(widthMs) - x(0))));
  const stepMs = widthMs * together;
  const first = Math.max(0, Math.floor(view.fromMs / stepMs));
  const steps = Array.from({ length: Math.ceil(Math.min(view.toMs, run.endMs) / stepMs) - first }, (_, i) => {
    const fromMs = (first + i) * stepMs;
    // The last window ends with the run.
    const seconds = Math.max(widthMs, Math.min(stepMs, run.endMs - fromMs)) / 1000;
    const from = (first + i) * together;
    return { fromMs, rates: series.map(([, counts]) => sum(counts.slice(from, from + together)) / seconds) };
  });
  const most = Math.max(1, ...steps.map((step) => sum(step.rates)));
  const height = (rate: number) => (rate / most) * (HEIGHT - TOP);
  const paths = series.map(([kind], index) => {
    const boxes = steps.map(({ fromMs, rates: all }) => {
      const top = HEIGHT - height(sum(all.slice(0, index + 1)));
      const rate = all[index] ?? 0;
      return rate === 0 ? '' : box(x(fromMs), top, x(fromMs + stepMs) - x(fromMs), height(rate));
    });
    return element('path', { class: kind, d: boxes.join('') });
  });
  return picture(run, view, {
    ...about,
    height: HEIGHT,
    hasValues: true,
    left: ticksOf(0, most, 3).map((rate) => [HEIGHT - height(rate), formatNumber(rate)]),
    marks: [...paths, windowNote(view, stepMs)],
  });
}

function windowNote(view: Viewport, widthMs: number): string {
  return text(plotWidth(view) - 4, 10, `windows of ${formatMs(widthMs)}`, 'window', 'end');
}

/** The latency of served operations. The scale is logarithmic, so that slow operations are visible, too. */
const latency: Draw = (run, view) => {
  const { levels, endMs } = run;
  const x = scaleOf(view);
  const level = levels.find(
    ({ widthMs }) =>
      x(widthMs) - x(0) >= MIN_STEP &&
      ((run.operations.length * widthMs) / endMs >= MIN_OPERATIONS ||
        (view.toMs - view.fromMs) / widthMs <= FEW),
  );
  const { widthMs, latency: all } = level ?? levels.at(-1)!;
  const first = Math.max(0, Math.floor(view.fromMs / widthMs) - 1);
  const shown = all.slice(first, Math.ceil(view.toMs / widthMs) + 1);
  const exponent = (ms: number) => Math.log10(Math.max(MIN_MS, ms));
  const known = shown.filter((one) => one !== null);
  const low = Math.floor(Math.min(...known.map(({ p50 }) => exponent(p50)), 3));
  const high = Math.max(low + 1, Math.ceil(Math.max(...known.map(({ max }) => exponent(max)), 0)));
  const y = (power: number) => HEIGHT - 6 - ((power - low) / (high - low)) * (HEIGHT - TOP - 6);
  const powers = Array.from({ length: high - low + 1 }, (_, i) => low + i);
  // A window without a served operation interrupts the lines.
  const lines = (['p50', 'p95', 'p99', 'max'] as const).map((name) =>
    curve(
      shown.map((one, i) => one && [x((first + i + 0.5) * widthMs), y(exponent(one[name]))]),
      { class: `stroke ${name}` },
    ),
  );
  return picture(run, view, {
    name: 'latency',
    label: 'Latency over time, as quantiles. The table below has the numbers.',
    height: HEIGHT,
    hasValues: true,
    left: powers.map((power) => [y(power), formatMs(10 ** power)]),
    marks: [...lines, windowNote(view, widthMs)],
  });
};

/** The faults: a group for each kind, with as many lines as there were faults at the same time. */
const faults: Draw = (run, view) => {
  const marks: string[] = [];
  let y = 2;
  for (const [name, all] of group(run.faults, (fault) => fault.name)) {
    const title = shortened(faultWords(name), Math.floor(plotWidth(view) / 8));
    marks.push(text(2, y + 11, `${title} (${all.length})`, 'row-name'));
    y += 15;
    for (const some of inLines(all)) {
      marks.push(...some.map((fault) => faultBar(view, fault, y)));
      y += 17;
    }
    y += 3;
  }
  return picture(run, view, {
    name: 'faults',
    faults: 'itself',
    label: `Faults over time: ${run.faults.length}. They are listed below.`,
    height: Math.max(26, y),
    left: [],
    marks,
    nothing: run.faults.length === 0 && 'no faults',
  });
};

function faultBar(
  view: Viewport,
  { name, colour, what, fromMs, toMs, ended }: ShownFault,
  y: number,
): string {
  const words = what === '' ? name : `${name}: ${what}`;
  if (toMs > fromMs) {
    const title = `${words} (${formatMs(fromMs)} to ${formatMs(toMs)}${ended ? '' : ', the end of the run'})`;
    const appearance = faultAppearance(colour, ended ? 'bar' : 'bar open');
    return bar(view, { fromMs, toMs, y, height: 14, appearance, title, labels: [what] });
  }
  const at = scaleOf(view)(fromMs);
  const diamond = `M${at - 5} ${y + 7}l5 -6l5 6l-5 6Z`;
  const title = element('title', {}, escaped(`${words} (at ${formatMs(fromMs)})`));
  return element('path', { ...faultAppearance(colour, 'bar'), d: diamond }, title);
}

/** For all nodes together, and for each: in which windows of time operations were served. */
const service: Draw = (run, view) => {
  const { widthMs, rows } = run.service;
  const x = scaleOf(view);
  const paths = { served: '', vain: '', idle: '' };
  rows.forEach(({ states }, row) => {
    // Draws consecutive windows with the same state as one.
    for (let from = 0, to = 0; from < states.length; from = to) {
      const state = states[from]!;
      while (states[to] === state) to += 1;
      paths[state] += box(x(from * widthMs), row * ROW + 5, x(to * widthMs) - x(from * widthMs), ROW - 6);
    }
  });
  const named = rows.map(
    ({ name, share }) => `${shortened(name, 4)} ${share === null ? '–' : formatShare(share)}`,
  );
  return picture(run, view, {
    name: 'service',
    label: `Availability by node: ${named.join(', ')}.`,
    height: rows.length * ROW + 4,
    left: named.map((words, row) => [(row + 0.5) * ROW + 2, words]),
    marks: [
      element('path', { class: 'served', d: paths.served }),
      element('path', { class: 'vain', d: paths.vain }),
    ],
  });
};

type LeaderTerm = Period & { readonly node: string; readonly term: number };

/** The periods in which nodes led: each ends when another node leads with a higher term, or when the leader fails. */
export function leaderTermsOf({ leaderships, faults: all, endMs }: RunData): LeaderTerm[] {
  const ordered = leaderships.toSorted((a, b) => a.term - b.term || a.timeMs - b.timeMs);
  return ordered.map(({ node, term, timeMs }, index) => {
    const next = ordered.find((other, later) => later > index && other.timeMs >= timeMs);
    const death = all.find(({ isDown, nodes, fromMs }) => isDown && nodes.includes(node) && fromMs >= timeMs);
    return { node, term, fromMs: timeMs, toMs: Math.min(next?.timeMs ?? endMs, death?.fromMs ?? endMs) };
  });
}

/** The leaders and their terms, with a row for each node. */
const elections: Draw = (run, view) => {
  const { nodes } = run;
  const leaderTerms = leaderTermsOf(run);
  const middle = (row: number) => (row + 0.5) * ROW + 2;
  const bars = leaderTerms.map(({ node, term, fromMs, toMs }) =>
    bar(view, {
      fromMs,
      toMs,
      y: middle(nodes.indexOf(node)) - 8,
      height: 16,
      appearance: { class: 'leader-term' },
      title: `${node} led term ${term}, ${formatMs(fromMs)} to ${formatMs(toMs)}`,
      labels: [`term ${term}`, String(term)],
    }),
  );
  return picture(run, view, {
    name: 'elections',
    label: `Leaders over time: ${leaderTerms.map(({ node, term }) => `${node} in term ${term}`).join(', ')}.`,
    height: nodes.length * ROW + 4,
    left: nodes.map((node, row) => [middle(row), shortened(node, 10)]),
    marks: [
      ...nodes.map((_, row) => line(0, middle(row), plotWidth(view), middle(row), { class: 'lane' })),
      ...bars,
    ],
    nothing: leaderTerms.length === 0 && 'no leader was seen',
  });
};

/** The functions that draw the pictures over time, by the names of the pictures on the page. */
export const PICTURES: { readonly [name: string]: Draw } = {
  throughput,
  faults,
  latency,
  service,
  elections,
  timeline: drawTimeline,
  messages,
};
