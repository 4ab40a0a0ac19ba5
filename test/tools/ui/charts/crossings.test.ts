import { mkdtempDisposableSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { chartsCommand } from '../../../../src/tools/cli/charts.ts';
import { drawChart } from '../../../../src/tools/ui/charts/draw/index.ts';
import { runCommand } from '../../../support/command.ts';
import { MORE, soakOnly } from '../../../support/more.ts';
import { listCrossedTexts } from './crossings.ts';

it('finds a line through a text, and none beside it or interrupted by it', () => {
  const text = '<text x="10" y="50" textLength="80"><tspan>idle</tspan></text>';
  const crossed = (path: string) => listCrossedTexts(`${text}<path class="way" d="${path}"/>`);
  expect(crossed('M40 0L40 100')).toEqual(['idle']);
  expect(crossed('M0 0L0 40Q0 45 5 45L200 45')).toEqual(['idle']);
  expect(crossed('M95 0L95 100')).toEqual([]);
  expect(crossed('M40 0L40 30M40 60L40 100')).toEqual([]);
});

const committed = [
  ...readdirSync('docs/charts')
    .filter((name) => name.endsWith('.svg'))
    .map((name) => `docs/charts/${name}`),
  'docs/checkout.svg',
  'examples/order/order.svg',
];

it.each(committed)('no arrow crosses a text in %s', (file) => {
  expect(listCrossedTexts(readFileSync(file, 'utf8'))).toEqual([]);
});

const modules = ['examples/billing', 'examples/lease', 'examples/protocols', 'examples/seats'].flatMap(
  (folder) =>
    readdirSync(folder)
      .map((name) => `${folder}/${name}`)
      .filter(
        (file) => /(?<!\.test)\.ts$/.test(file) && readFileSync(file, 'utf8').includes('.createMachine('),
      ),
);

it.each([
  ...new Set(['examples/billing/subscription.ts', 'examples/protocols/raft.ts', ...soakOnly(...modules)]),
])('no arrow crosses a text in the drawings of %s', async (file) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'actorum-crossings-'));
  await runCommand(chartsCommand, [file, '--format', 'svg', '--out', folder.path]);
  const drawings = readdirSync(folder.path).map((name) => readFileSync(join(folder.path, name), 'utf8'));
  expect(drawings).not.toEqual([]);
  expect(drawings.flatMap(listCrossedTexts)).toEqual([]);
});

it('draws a transition of a region to its own inner state and to that of another region', async () => {
  const machine = createMachine({
    id: 'editor',
    type: 'parallel',
    states: {
      text: {
        initial: 'clean',
        on: { reset: { target: ['.clean', '#editor.panel.closed'] } },
        states: { clean: {} },
      },
      panel: { initial: 'closed', states: { closed: {} } },
    },
  });
  expect(listCrossedTexts(await drawChart(machine))).toEqual([]);
});

it('gives a state one arrow to itself, also if some of its transitions have further targets', async () => {
  const machine = createMachine({
    id: 'editor',
    type: 'parallel',
    states: {
      text: {
        initial: 'open',
        states: {
          open: {
            on: {
              save: 'open',
              undo: 'open',
              reset: { target: ['open', '#editor.panel.closed'] },
              help: { target: ['open', '#editor.panel.shown'] },
            },
          },
        },
      },
      panel: { initial: 'closed', states: { closed: {}, shown: {} } },
    },
  });
  const svg = await drawChart(machine);
  expect(listCrossedTexts(svg)).toEqual([]);
  expect([...svg.matchAll(/data-to="([^"]*)" data-event="([^"]*)"/g)].map((found) => found.slice(1))).toEqual(
    [
      ['editor.text.open', 'save undo reset help'],
      ['editor.panel.closed', 'reset'],
      ['editor.panel.shown', 'help'],
    ],
  );
});

/** A state. Its parent and its targets are positions in the list of states, modulo the number of choices. */
const states = fc.record({
  parent: fc.nat(),
  isParallel: fc.nat(5).map((roll) => roll === 5),
  words: fc.nat(25),
  handlers: fc.nat(3),
  transitions: fc.array(fc.array(fc.nat(), { minLength: 1, maxLength: 2 }), { maxLength: 3 }),
});

type Drawn = typeof states extends fc.Arbitrary<infer State> ? State : never;

/** Nested states with descriptions and handlers, and transitions between any two of them. */
function createNested(all: readonly Drawn[]) {
  const configOf = ({ isParallel, words, handlers, transitions }: Drawn, at: number): object => {
    const children = all.flatMap((child, index) =>
      index > 0 && child.parent % index === at ? [[`s${index}`, configOf(child, index)] as const] : [],
    );
    const [initial] = children[0] ?? [];
    return {
      id: `s${at}`,
      description: 'waits for payment '.repeat(words).slice(0, 6 * words),
      ...(initial !== undefined && (isParallel ? { type: 'parallel' } : { initial })),
      states: Object.fromEntries(children),
      on: Object.fromEntries([
        ...Array.from({ length: handlers }, (_, index) => [
          `note.${index}`,
          { actions: ['count', 'notifyCustomer'] },
        ]),
        ...transitions.map((targets, index) => [
          `go.${index}`,
          { target: targets.map((target) => `#s${target % all.length}`) },
        ]),
      ]),
    };
  };
  return createMachine(configOf(all[0]!, 0));
}

it('no arrow crosses a text in random nested machines', async () => {
  const machines = fc.array(states, { minLength: 3, maxLength: 10 });
  const property = fc.property(machines, fc.boolean(), async (all, overview) => {
    expect(listCrossedTexts(await drawChart(createNested(all), { overview }))).toEqual([]);
  });
  await fc.assert(property, { numRuns: 6 * MORE });
});
