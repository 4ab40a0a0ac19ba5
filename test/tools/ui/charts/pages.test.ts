import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine, emit, setup } from 'xstate';
import { catalogue } from '../../../../machines/index.ts';
import { faultsOf } from '../../../../scripts/chart-faults.ts';
import { documentedCharts, drawingNamesOf, drawingsOf, pagesOf } from '../../../../scripts/chart-pages.ts';
import { modelOf } from '../../../../src/core/runtime/introspection/model.ts';
import { pageOf } from '../../../../src/tools/ui/charts/formats/html.ts';
import { FORMATS } from '../../../../src/tools/ui/charts/formats/index.ts';
import { SOAK } from '../../../support/more.ts';

const FOLDER = fileURLToPath(new URL('../../../../docs/charts', import.meta.url));
const REMEDY =
  'a chart has changed and its documentation has not: run `npm run charts` and commit docs/charts';
const charts = documentedCharts();
// A change of a chart also changes its page, and a change of the drawing code changes any drawing. So the gate draws one chart.
const drawings = await drawingsOf(charts.filter(({ name }) => SOAK || name === 'session'));
const files = [...pagesOf(charts), ...drawings].map(({ name, content }) => ({ name, text: String(content) }));
const allNames = [...files.map(({ name }) => name), ...charts.flatMap(drawingNamesOf)];
const textOf = (name: string) => files.find((file) => file.name === name)?.text ?? '';

describe('docs/charts', () => {
  it.each(files.map(({ name, text }) => [name, text]))('matches the charts: %s', (name, text) => {
    const committed = readdirSync(FOLDER).includes(name) ? readFileSync(join(FOLDER, name), 'utf8') : '';
    expect(committed === text, `docs/charts/${name}: ${REMEDY}`).toBe(true);
  });

  it('contains the files of all charts, and no others', () => {
    expect(new Set(readdirSync(FOLDER)), REMEDY).toEqual(new Set(allNames));
  });
});

describe.each(charts.map((chart, index) => [chart.name, chart, index] as const))(
  'the chart %s',
  (_, chart, index) => {
    it('has a complete documentation', () => {
      expect(faultsOf(chart, catalogue[index]?.machine as AnyStateMachine), 'mend the chart').toEqual([]);
    });

    it('has types for all its events', () => {
      const { declared, events } = chart;
      expect(declared.events.map(({ type }) => type).sort()).toEqual([...events].sort());
    });
  },
);

describe('a page', () => {
  const page = (name: string) => textOf(`${name}.md`);

  it('names every state, event, effect, guard and action of its chart, and the sources of its protocol', () => {
    for (const { name: chart, states, events, guards, actions, declared, sources } of charts) {
      const names = [
        ...states.map(({ path }) => path),
        ...events,
        ...declared.effects.map(({ type }) => type),
        ...guards,
        ...actions.map(({ name }) => name),
      ];
      const text = page(chart);
      expect(names.filter((name) => !text.includes(`| \`${name}\` |`))).toEqual([]);
      expect(sources.filter((source) => !text.includes(`- ${source}\n`))).toEqual([]);
    }
  });

  it('describes the fields of events and effects with the text of their types', () => {
    const row = (name: string, event: string) =>
      page(name)
        .split('\n')
        .find((line) => line.startsWith(`| \`${event}\` |`));
    expect(row('raft', 'vote.request')).toContain('`from: string`, `term: number`');
    expect(row('raft', 'vote.request')).toContain('RequestVote (paper figure 2).');
    expect(row('raft', 'vote.request')).toContain('`transfer`: The leader itself asked for this election');
    expect(row('raft', 'apply')).toContain('`entries: Entry[]`');
    expect(row('raft', 'mayVoteFor')).toContain('once in each term, for a candidate whose log is up to date');
    expect(row('raft', 'progress')).toContain('what it knows of each follower');
    expect(row('raft', 'ReplicationState')).toContain("'probing' \\| 'replicating' \\| 'snapshot'");
    expect(row('session', 'isNewer')).toContain('The reply has a higher index than all before it.');
    expect(row('raft', 'Entry')).toContain('`origin: Origin \\| null`');
  });

  it('names the states that use each event, guard and action', () => {
    const machine = setup({
      actions: { note: assign({}), tell: emit({ type: 'told' }) },
      guards: { isSo: () => true },
    }).createMachine({
      id: 'a',
      initial: 'b',
      on: { ping: {} },
      states: {
        b: { exit: 'tell', on: { ping: { guard: 'isSo', target: 'c', actions: 'note' } } },
        c: { always: { guard: 'isSo', target: 'b', actions: 'tell' } },
      },
    });
    const [, drawn] = pagesOf([modelOf({ name: 'a', title: 'A', purpose: 'A test.', machine })]);
    expect(drawn?.content).toContain('| `b` | `ping` | `isSo` | `c` | `note` |');
    expect(drawn?.content).toContain('| `ping` | any state, `b` |');
    expect(drawn?.content).toContain('| `isSo` | `ping` in `b`; always in `c` |');
    expect(drawn?.content).toContain('| `note` | updates the context | `ping` in `b` |');
    expect(drawn?.content).toContain('| `tell` | emits effects | on leaving `b`; always in `c` |');
  });

  it('shows one diagram, and keeps its tables in collapsed sections', () => {
    for (const { name } of charts) {
      const visible = page(name).replace(/<details>.*?<\/details>/gs, '');
      expect(visible.match(/!\[/g), name).toHaveLength(1);
      expect(visible, name).not.toMatch(/^\|/m);
    }
  });

  it('links only to existing files', () => {
    const links = files
      .filter(({ name }) => name.endsWith('.md'))
      .flatMap(({ text }) => [...text.matchAll(/\]\(([^)]+)\)/g)].map((match) => match[1]));
    expect(links.length).toBeGreaterThan(0);
    const local = links.filter((link) => !String(link).startsWith('https://stately.ai/'));
    expect(local.filter((link) => !allNames.includes(String(link)))).toEqual([]);
  });

  it('has the tags, the meta data and the actors of states, and no empty columns', () => {
    const loading = { tags: 'busy', meta: { title: 'Wait' }, invoke: { src: 'load' } };
    const machine = createMachine({ id: 'a', initial: 'loading', states: { loading } });
    const [, drawn] = pagesOf([modelOf({ machine })]);
    expect(drawn?.content).toContain('| State | Tags | Meta | Runs |');
    expect(drawn?.content).toContain('| `loading` | `busy` | `{"title":"Wait"}` | `load` |');
  });

  it('escapes vertical bars in tables', () => {
    const machine = createMachine({ id: 'a', initial: 'b', states: { b: { description: 'this | that' } } });
    const [, drawn] = pagesOf([modelOf({ name: 'a', title: 'A', purpose: 'A test.', machine })]);
    expect(drawn?.content).toContain('| `b` | this \\| that |');
  });
});

describe('the page of all charts', async () => {
  const shown = SOAK ? charts : charts.slice(-2);
  const page = await pageOf(shown);

  it('has a table of contents, and every chart with its drawing and its tables', () => {
    for (const { name, title, states, guards } of shown) {
      expect(page).toContain(`<li><a href="#${name}">${title}</a>`);
      expect(page).toContain(`<h2 id="${name}">${title}</h2>`);
      expect(states.filter(({ id }) => !page.includes(`data-state="${id}"`))).toEqual([]);
      expect(guards.filter((guard) => !page.includes(`<td><code>${guard}</code></td>`))).toEqual([]);
    }
  });

  it('needs no network', () => {
    const asked = [...page.matchAll(/(?:src|href)="([^"]*)"|url\(([^)]*)\)|@import|<script/g)].map(
      ([text]) => text,
    );
    expect(asked.length).toBeGreaterThanOrEqual(shown.length);
    expect(asked.filter((text) => !text.startsWith('href="#'))).toEqual([]);
  });
});

describe('a definition', () => {
  it.each(catalogue.map((entry) => [entry.name, entry.machine] as const))(
    'creates the same chart again: %s',
    async (name, machine) => {
      const content = await FORMATS.json!.contentOf(charts.find((chart) => chart.name === name)!);
      const again = createMachine(JSON.parse(String(content)));
      expect(again.id).toBe(machine.id);
      expect([...again.events].sort()).toEqual([...machine.events].sort());
      expect(JSON.stringify(again.definition)).toBe(JSON.stringify(machine.definition));
    },
  );
});
