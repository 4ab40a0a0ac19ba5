import { Resvg } from '@resvg/resvg-js';
import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { modelOf, withInner } from '../../../../src/core/runtime/introspection/model.ts';
import { measureArrows } from '../../../../src/tools/ui/charts/draw/arrows.ts';
import { compactOf, thinOut } from '../../../../src/tools/ui/charts/draw/compact.ts';
import { drawChart } from '../../../../src/tools/ui/charts/draw/index.ts';
import { withFittedSpans } from '../../../../src/tools/ui/charts/draw/svg.ts';
import { soakOnly } from '../../../support/more.ts';
import { listCrossedTexts } from './crossings.ts';
import { insurance } from './insurance.ts';
import { CHART_SHAPES, type Shape } from './shapes.ts';

/** States in a row. Every ninth can also skip to the last one. */
function createSequence(length: number) {
  const names = Array.from({ length }, (_, position) => `s${position}`);
  return createMachine({
    initial: 's0',
    states: Object.fromEntries(
      names.map((name, at) => [
        name,
        { on: { NEXT: names[at + 1] ?? 's0', ...(at % 9 === 0 && { CANCEL: `s${length - 1}` }) } },
      ]),
    ),
  });
}
const sequence = createSequence(52);
/** Too few phases for rows, so arrows lead between them. */
const twoPhases = createMachine({
  id: 'two',
  initial: 'a',
  states: {
    a: { initial: 'x', states: { x: { on: { OUT: '#two.b.y', UP: '#two.a' } } }, on: { IN: 'b.y' } },
    b: { initial: 'x', states: { x: {}, y: {} } },
  },
});

it.each([insurance, sequence, twoPhases])(
  'a compact chart has each transition with its target: %#',
  (machine) => {
    const chart = modelOf({ machine });
    const compact = withInner(compactOf(chart).root);
    for (const [position, { transitions }] of withInner(chart.root).entries()) {
      const shown = compact[position]?.transitions.map((one) => [
        one.label,
        one.guard,
        one.targets.join() + (one.leadsTo ?? ''),
      ]);
      expect(shown?.slice(0, transitions.length)).toEqual(
        transitions.map((one) => [one.label, one.guard, one.targets.join()]),
      );
    }
  },
);

it('repeats a transition that leaves a state as an arrow between the outer states', () => {
  const [a] = compactOf(modelOf({ machine: twoPhases })).root.children;
  expect(a?.transitions.map(({ label, targets }) => `${label} ${targets}`)).toEqual(['IN b', 'OUT b']);
});

// The library breaks an arrow when it wraps these sequences. They were once drawn as one column.
it.each([insurance, sequence, ...soakOnly(42, 43, 51, 60).map(createSequence)])(
  'a large drawing has about the shape of a screen, and no arrow through a text: %#',
  async (machine) => {
    const svg = await drawChart(machine);
    expect(listCrossedTexts(svg)).toEqual([]);
    const [, width = 0, height = 0] = (/width="([\d.]+)" height="([\d.]+)"/.exec(svg) ?? []).map(Number);
    expect(Math.max(width / height, height / width)).toBeLessThan(2.5);
    expect(width * height).toBeLessThan(6_000_000);
  },
);

it.each(Object.entries(CHART_SHAPES))(
  '200 states in the shape %s have three arrows abreast at most',
  (_, shape) => {
    const chart = modelOf({ machine: createMachine(shape(200)) });
    expect(measureArrows(thinOut(chart))).toBeLessThanOrEqual(3 * chart.states.length);
  },
);

it('keeps the arrows that skip a state if there are few of them', () => {
  const chart = modelOf({ machine: createMachine(CHART_SHAPES.pages(120)) });
  expect(measureArrows(thinOut(chart))).toBe(measureArrows(chart));
});

it.each(['dense', ...soakOnly<Shape[]>('pages', 'wizard', 'ring', 'braid', 'loops', 'nested')] as const)(
  'a long chart in the shape %s shows each transition, and has no arrow through a text',
  async (shape) => {
    const machine = createMachine({ id: 'long', ...CHART_SHAPES[shape](70) });
    const svg = await drawChart(machine);
    expect(listCrossedTexts(svg)).toEqual([]);
    const drawn = [...svg.matchAll(/class="transition" data-from="(.*?)" data-event="(.*?)"/g)].flatMap(
      ([, from, events]) => events!.split(' ').map((event) => `${from} ${event}`),
    );
    const all = modelOf({ machine }).states.flatMap(({ id, transitions }) =>
      transitions.map(({ event }) => `${id} ${event}`),
    );
    expect(drawn.sort()).toEqual(all.sort());
  },
);

it('the tips of many arrows to one state do not overlap', async () => {
  const svg = await drawChart(createMachine(CHART_SHAPES.hub(20)));
  const tips = [...svg.matchAll(/class="tip" d="M([\d.]+) ([\d.]+)/g)].map(
    ([, x, y]) => [Number(x), Number(y)] as const,
  );
  expect(tips).toHaveLength(40);
  const gaps = tips.flatMap(([x, y], at) =>
    tips.slice(0, at).map((other) => Math.hypot(x - other[0], y - other[1])),
  );
  expect(Math.min(...gaps)).toBeGreaterThan(8);
});

it('a line of a PNG has its planned width in a much wider font', async () => {
  const svg = await drawChart(
    createMachine({ initial: 'a', states: { a: { entry: ['illicit<&>', 'lilliput'] } } }),
  );
  const [line = '', planned] =
    /<text [^>]*textLength="([\d.]+)"[^>]*><tspan class="mark">entry.*?<\/text>/.exec(svg) ?? [];
  const alone = `<svg xmlns="http://www.w3.org/2000/svg" xml:space="preserve" font-size="30">${line}</svg>`;
  const drawn = new Resvg(withFittedSpans(alone)).getBBox();
  // A machine without any font draws no text.
  if (drawn !== undefined) expect(drawn.width / Number(planned)).toBeCloseTo(1, 1);
});
