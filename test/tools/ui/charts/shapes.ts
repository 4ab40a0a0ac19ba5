// Charts of several shapes, with any number of states.
import { range } from 'd3-array';
import { Prng } from '../../../../src/core/util/prng.ts';

type On = Record<string, string>;
type Config = { id?: string; type?: 'parallel'; initial?: string; on?: On; states?: Record<string, Config> };

/** The states `s0`, `s1` and so on. A transition to a number beyond them is left out. */
function flat(count: number, targetsOf: (position: number) => Record<string, number>): Config {
  const states = range(count).map((position) => {
    const targets = Object.entries(targetsOf(position)).filter(([, to]) => to >= 0 && to < count);
    const on = targets.map(([event, to]) => [event, `s${to}`]);
    return [`s${position}`, { on: Object.fromEntries(on) }];
  });
  return { initial: 's0', states: Object.fromEntries(states) };
}

const pages = (count: number) =>
  flat(count, (at) => ({ NEXT: at + 1, BACK: at - 1, SKIP: at % 3 === 0 ? at + 2 : -1 }));

/** Each state leads to the next, and to two others that are at most `reach` states away. */
function tangle(count: number, reach: number): Config {
  const prng = new Prng(1);
  const near = (at: number) => prng.pick(range(Math.max(0, at - reach), Math.min(count, at + reach + 1)));
  return flat(count, (at) => ({ NEXT: at + 1, LEFT: near(at), RIGHT: near(at) }));
}

function groups(count: number, groupOf: (position: number) => Config): Record<string, Config> {
  return Object.fromEntries(range(Math.ceil(count)).map((at) => [`part${at}`, groupOf(at)]));
}

export const CHART_SHAPES = {
  pages,
  wizard: (count) => flat(count, (at) => ({ NEXT: at + 1, BACK: at - 1, CANCEL: count - 1 })),
  ring: (count) => flat(count, (at) => ({ NEXT: (at + 1) % count })),
  dense: (count) => tangle(count, count),
  braid: (count) => tangle(count, 6),
  hub: (count) =>
    flat(count, (at) =>
      at > 0 ? { BACK: 0 } : Object.fromEntries(range(count).map((to) => [`OPEN${to}`, to])),
    ),
  loops: (count) => flat(count, (at) => ({ NEXT: at + 1, RETRY: at, EDIT: at })),
  nested: (count) => ({
    initial: 'part0',
    states: groups(count / 10, (at) => ({
      ...pages(9),
      on: { DONE: `part${(at + 1) % Math.ceil(count / 10)}` },
    })),
  }),
  parallel: (count) => ({ type: 'parallel', states: groups(3, () => pages(Math.ceil(count / 3) - 1)) }),
} satisfies Record<string, (states: number) => Config>;

export type Shape = keyof typeof CHART_SHAPES;
