import { describe, expect, it } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import { catalogue } from '../../../../machines/index.ts';
import {
  type ChartModel,
  modelOf,
  type OverviewWords,
  withInner,
} from '../../../../src/core/runtime/introspection/model.ts';
import { drawModel } from '../../../../src/tools/ui/charts/draw/index.ts';
import { overviewOf } from '../../../../src/tools/ui/charts/overview.ts';

const machine = setup({ actions: { note: assign({}) }, guards: { isSo: () => true } }).createMachine({
  id: 'a',
  initial: 'off',
  on: { reset: { target: '.off', actions: 'note' }, ping: { actions: 'note' } },
  states: {
    off: { entry: 'note', on: { go: [{ guard: 'isSo', target: 'on.fast' }, { target: 'on' }] } },
    on: {
      initial: 'slow',
      on: { again: '.slow' },
      states: {
        slow: { on: { more: { guard: 'isSo', target: 'fast' }, stop: '#a.gone' } },
        fast: { on: { stop: '#a.gone', more: { actions: 'note' } } },
      },
    },
    gone: { always: 'off' },
  },
});

/** Each arrow of a chart as `from --event [guard]--> to`. */
function arrowsOf({ root }: ChartModel): string[] {
  return withInner(root).flatMap(({ path, transitions }) =>
    transitions.map(({ event, guard, words, targets }) => {
      const label = words ?? `${event ?? 'always'}${guard === null ? '' : ` [${guard}]`}`;
      return `${path || '*'} --${label}--> ${targets.join()}`;
    }),
  );
}

function overview(words?: OverviewWords): ChartModel {
  const entry = { name: 'a', title: 'A', purpose: 'A test.', machine };
  return overviewOf(modelOf(words === undefined ? entry : { ...entry, overview: words }));
}

describe('an overview', () => {
  it('has only transitions that change the state, between states of the same level', () => {
    expect(arrowsOf(overview())).toEqual([
      'off --go [isSo]--> on',
      'off --go--> on',
      // `reset` is an event of the whole chart, and changes nothing in `off`.
      'on --reset--> off',
      // Both states inside `on` stop through `gone`, which is left in the same step.
      'on --stop--> off',
      // The target does not depend on the guard of `more`.
      'on.slow --more--> on.fast',
      'on.fast --again--> on.slow',
    ]);
  });

  it('leaves out a history state whose arrows end at the border around it', () => {
    const form = createMachine({
      id: 'form',
      initial: 'open',
      states: {
        open: {
          initial: 'first',
          on: { help: 'help' },
          states: { first: { on: { next: 'second' } }, second: {}, latest: { type: 'history' } },
        },
        help: { on: { close: 'open.latest' } },
      },
    });
    const chart = overviewOf(modelOf({ name: 'form', title: 'Form', purpose: '', machine: form }));
    expect(arrowsOf(chart)).toContain('help --close--> open');
    expect(chart.states.map(({ path }) => path)).toEqual(['open', 'open.first', 'open.second', 'help']);
  });

  it('starts and ends its arrows behind a chain of states that are left at once', async () => {
    const form = createMachine({
      initial: 'boot',
      states: {
        boot: { always: 'idle' },
        idle: { on: { SUBMIT: 'validate' } },
        validate: { always: 'save' },
        save: { always: 'done' },
        done: {},
      },
    });
    const chart = overviewOf(modelOf({ machine: form }));
    expect([chart.root.initial, ...arrowsOf(chart)]).toEqual(['idle', 'idle --SUBMIT--> done']);
    expect(await drawModel(chart)).toContain('SUBMIT');
  });

  it('has no arrow between the regions of a parallel state', () => {
    const player = createMachine({
      type: 'parallel',
      on: { RESET: '.track.paused' },
      states: {
        track: { initial: 'paused', states: { paused: {}, playing: {} } },
        volume: { initial: 'normal', states: { normal: {} } },
      },
    });
    expect(arrowsOf(overviewOf(modelOf({ machine: player })))).toEqual([
      'track.playing --RESET--> track.paused',
    ]);
  });

  it('uses the texts of the catalogue, in their order', () => {
    const words = { stop: 'ends', reset: 'ends', 'go [isSo]': 'begins fast', go: 'begins' };
    const { root, states } = overview({ states: { on: 'does its work' }, transitions: words });
    expect(states.map(({ description }) => description)).toEqual(['', 'does its work', '', '']);
    expect(arrowsOf({ ...overview({ states: {}, transitions: words }), root })).toEqual([
      'off --begins fast--> on',
      'off --begins--> on',
      'on --ends--> off',
      'on.slow --more--> on.fast',
      'on.fast --again--> on.slow',
    ]);
  });

  it('uses every text of the catalogue, and needs no other', () => {
    const charts = catalogue.map((entry) => modelOf(entry)).filter((chart) => chart.overview !== null);
    expect(charts.length).toBeGreaterThan(0);
    for (const chart of charts) {
      const { states, root } = overviewOf(chart);
      const { states: meanings = {}, transitions = {} } = chart.overview ?? {};
      expect(states.map(({ path }) => path).sort()).toEqual(Object.keys(meanings).sort());
      const used = withInner(root).flatMap((state) => state.transitions.map(({ words }) => words));
      expect(new Set(used)).toEqual(new Set(Object.values(transitions)));
    }
  });
});
