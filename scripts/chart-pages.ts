import { catalogue } from '../machines/index.ts';
import { NOTHING_DECLARED } from '../src/runtime/introspection/declarations.ts';
import { type ChartModel, modelOf } from '../src/runtime/introspection/model.ts';
import type { OutputFile } from '../src/ui/charts/formats/format.ts';
import { pageOf as htmlPageOf } from '../src/ui/charts/formats/html.ts';
import { json } from '../src/ui/charts/formats/json.ts';
import { diagramOf } from '../src/ui/charts/formats/mermaid.ts';
import { svg } from '../src/ui/charts/formats/svg.ts';
import { xstate } from '../src/ui/charts/formats/xstate.ts';
import { overviewOf } from '../src/ui/charts/overview.ts';
import { LEGEND, type Section, sectionsOf } from '../src/ui/charts/sections.ts';
import { readDeclarations } from './declarations.ts';

/** The charts of the catalogue, with what their TypeScript types say. */
export function documentedCharts(): ChartModel[] {
  const declarations = readDeclarations();
  return catalogue.map((entry) =>
    modelOf({ ...entry, declared: declarations[entry.machine.id] ?? NOTHING_DECLARED }),
  );
}

/** The files of docs/charts: for each chart a Markdown page, its drawing and its definition, and an index. */
export async function pagesOf(charts: readonly ChartModel[]): Promise<readonly OutputFile[]> {
  const files = await Promise.all([svg, json, xstate].map((format) => format.files(charts)));
  const overviews = await svg.files(charts.filter(({ overview }) => overview !== null).map(overviewOf));
  return [
    { name: 'README.md', content: indexOf(charts) },
    ...charts.map((chart) => ({ name: `${chart.name}.md`, content: pageOf(chart) })),
    ...files.flat(),
    { name: 'index.html', content: await htmlPageOf(charts) },
    ...overviews.map(({ name, content }) => ({ name: name.replace('.svg', OVERVIEW_ENDING), content })),
  ];
}

const OVERVIEW_ENDING = '-overview.svg';

const GENERATED = '<!-- Made from the charts by `npm run charts`: change a chart, not this page. -->';

function indexOf(charts: readonly ChartModel[]): string {
  const rows = charts.map(({ name, title, purpose, states, events }) => [
    `[${title}](${name}.md)`,
    purpose,
    String(states.length),
    String(events.length),
    `[svg](${name}.svg), [json](${name}.json), [xstate](${name}.xstate.js)`,
  ]);
  return join([
    '# The charts',
    GENERATED,
    'Every protocol in Actorum is a statechart. These pages are drawn from the charts that run. [index.html](index.html) shows all of them on one page and needs no network.',
    ...charts.flatMap(overviewPart).slice(0, 1),
    LEGEND,
    table(['Chart', 'Purpose', 'States', 'Events', 'As'], rows),
  ]);
}

/** The overview of a chart, if there is one. */
function overviewPart({ name, title, overview }: ChartModel): string[] {
  return overview === null ? [] : [`![${title} at a glance](${name}${OVERVIEW_ENDING})`];
}

function pageOf(chart: ChartModel): string {
  const { name, title, purpose, sources } = chart;
  const overview = overviewPart(chart);
  return join([
    `# ${title}`,
    GENERATED,
    purpose,
    ...(overview.length === 0 ? [] : [...overview, '## The whole chart']),
    `[![The statechart ${title}](${name}.svg)](${name}.svg)`,
    LEGEND,
    `The definition as JSON: [${name}.json](${name}.json). A source to paste into the [Stately editor](https://stately.ai/editor): [${name}.xstate.js](${name}.xstate.js). All charts: [index](README.md).`,
    ...(sources.length === 0 ? [] : ['## Implements', sources.map((source) => `- ${source}`).join('\n')]),
    ...sectionsOf(chart).flatMap(sectionParts),
    '## As Mermaid',
    `\`\`\`mermaid\n${diagramOf(chart)}\`\`\``,
  ]);
}

function sectionParts({ title, text, head, rows }: Section): string[] {
  return [`## ${title}`, ...(text === '' ? [] : [text]), table(head, rows)];
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [line(head), line(head.map(() => '---')), ...rows.map(line)].join('\n');
}

function join(parts: readonly string[]): string {
  return `${parts.join('\n\n')}\n`;
}
