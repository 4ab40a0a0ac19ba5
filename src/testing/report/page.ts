import { group, sum } from 'd3-array';
import { counted, formatMs, formatNumber } from '../../util/format.ts';
import { dataElement, htmlDocument } from '../../util/html/document.ts';
import { escaped, legend } from '../../util/html/markup.ts';
import type { Contradiction } from '../histories/index.ts';
import { dataOf, packed, type RunData } from './data.ts';
import { drawContradiction } from './draw/contradiction.ts';
import { drawCycle } from './draw/cycle.ts';
import { lamportFigure } from './draw/lamport.ts';
import { PICTURES } from './draw/pictures.ts';
import { headlineOf, headlineOfAll, verdictMarkup } from './headline.ts';
import type { RunSource } from './source.ts';
import { STYLE } from './style.ts';
import { summaryOf } from './summary.ts';
import { comparisonTable, faultTable, levelTable, type ReportedRun, tiles } from './tables.ts';

/** The most anomalies in words; results.json has more. */
const SHOWN_ANOMALIES = 5;
/** The most contradictions at the top of a page about several runs. */
const OPENING = 3;

/** The width of the pictures in the file, before the script adapts them to the page. */
const WIDTH = 1100;

const OUTCOMES = [
  ['ok', 'ok'],
  ['refused', 'refused: no such key, or the cas did not match'],
  ['fail', 'failed: it did not happen'],
  ['info', 'unknown: it may have happened'],
] as const;

const REPEATED = {
  sim: 'The same command makes exactly the same run again.',
  test: 'Real processes: the same command makes a similar run, not the same one.',
  verify: 'If the history has no times, each event counts as one millisecond.',
} as const;

/** The script of the page, and its hash for the Content-Security-Policy. */
export type PageScript = { readonly text: string; readonly hash: string };

/**
 * Creates the self-contained HTML file for one or several runs: first the result and a picture, then numbers, then
 * the details of every run. The script redraws the pictures for the width of the page, and when the viewer zooms.
 *
 * @throws RangeError if there is no run
 * @throws HistoryError if the events of a run are not a valid history
 */
export function pageOf(sources: readonly RunSource[], script: PageScript): string {
  const runs = sources.map((source) => {
    return { source, summary: summaryOf(source), data: dataOf(source, 1 / sources.length) };
  });
  const [first] = runs;
  if (first === undefined) throw new RangeError('a report needs a run');
  const { ran, workload, seed, command } = first.source;
  const title = `actorum ${ran}, ${workload}${ran === 'verify' ? '' : `, seed ${seed}`}`;
  const body = `<header>
<p class="facts">${facts(first.source)}</p>
${runs.length === 1 ? verdictMarkup(headlineOf(first), first, 1) : opening(runs)}
</header>
<main>${runs.map((one) => article(one, runs.length === 1)).join('\n')}</main>
<footer>
<p>Made by <code>${escaped(command)}</code></p>
<p>${REPEATED[ran]}
This file holds all its data, and loads nothing.</p>
</footer>
<script type="module">${script.text}</script>`;
  const policy = `default-src 'none'; style-src 'unsafe-inline'; img-src data:; script-src '${script.hash}'`;
  return htmlDocument({ title, style: STYLE, body, policy });
}

function facts({ ran, workload, seed, nodes, facts: some }: RunSource): string {
  if (ran === 'verify')
    return escaped([`${workload}, a recorded history`, ...some.map(([, text]) => text)].join(' · '));
  return [
    `${workload}, ${ran === 'sim' ? 'simulated' : 'real processes'}`,
    counted(nodes.length, 'node'),
    ...some.map(([name, text]) => (name === '' ? text : `${name} ${text}`)),
    `seed ${seed}`,
  ]
    .map(escaped)
    .join(' · ');
}

/**
 * The top of the page for several runs with the same load: their result, a picture, and a table that compares them.
 */
function opening(runs: readonly ReportedRun[]): string {
  const { kind, text } = headlineOfAll(runs);
  const { source } = runs.find((one) => one.source.verdict.contradictions.length > 0) ?? {};
  const examples = source && pictures(source.verdict.contradictions.slice(0, OPENING), source);
  return `<div class="verdict ${kind}"><h1>${escaped(text)}</h1></div>
<div class="opening">${examples ? `<div class="evidence">${examples}</div>` : ''}${comparisonTable(runs)}</div>`;
}

function article(run: ReportedRun, isOnly: boolean): string {
  const { source, data } = run;
  const headline = headlineOf(run);
  const heading = { ...headline, text: `Mode ${source.mode}: ${headline.text}` };
  const messages = lamportFigure(source, data.faults);
  const isWrong = source.verdict.valid === false;
  return `<article class="run">
${isOnly ? '' : verdictMarkup(heading, run, 2)}
${failuresOfNodes(source)}${isOnly || source.mode !== 'lww' ? contradictions(source) : ''}
${isWrong ? messages : ''}
${overTime(run)}
${isWrong ? '' : messages}
${faultTable(data)}
${dataElement('class="run-data"', packed(data))}
</article>`;
}

function overTime(run: ReportedRun): string {
  const { operations, faults, messages, leftOut } = run.data;
  if (operations.length + faults.length + messages.types.length === 0) {
    return '<p class="note">The run ended before anything happened that could be drawn.</p>';
  }
  // Only with linearizable registers is the lack of a leader worth a picture.
  const hasLeaders = run.data.leaderships.length > 0 || ['lin-kv', 'ryw-kv'].includes(run.source.workload);
  // A history from a file has neither leaders nor messages, whose figure is the last.
  const [first = '', ...others] =
    run.source.ran === 'verify' ? figuresOf(run.data, false).slice(0, -1) : figuresOf(run.data, hasLeaders);
  return `<section class="over-time" aria-label="The run over time">
${first}
${tiles(run)}
<h2>Over time</h2>
${tools()}
${others.join('\n')}
${leftOut.map((note) => `<p class="note">${escaped(note)}</p>`).join('\n')}
</section>`;
}

/** The figures that show the run over time, the most important one first. */
function figuresOf(data: RunData, hasLeaders: boolean): string[] {
  const { service, messages } = data;
  const outcomes = OUTCOMES.filter(
    ([kind]) => kind !== 'refused' || data.operations.some(({ outcome }) => outcome === kind),
  );
  return [
    figure(data, ['throughput', 'faults'], 'Operations a second, and faults', outcomes),
    figure(
      data,
      ['latency'],
      'Latency of served operations (logarithmic)',
      [
        ['p50', 'median'],
        ['p95', 'p95'],
        ['p99', 'p99'],
        ['max', 'max'],
      ],
      levelTable(data),
    ),
    figure(data, ['service'], `Time with service, in windows of ${formatMs(service.widthMs)}`, [
      ['served', 'an operation was served'],
      ['vain', 'clients asked, and none was served'],
    ]),
    ...(hasLeaders
      ? [figure(data, ['elections'], 'Leaders and their terms', [['leader-term', 'leads']])]
      : []),
    figure(data, ['timeline'], 'Operations of every client', outcomes),
    figure(
      data,
      ['messages'],
      'Messages between nodes, a second',
      messages.types.map(({ name, counts }, i) => [`type-${i}`, `${name} (${formatNumber(sum(counts))})`]),
    ),
  ];
}

/**
 * @param names the names of its pictures, from top to bottom
 * @param below HTML below the pictures
 */
function figure(
  data: RunData,
  names: readonly string[],
  title: string,
  entries: readonly (readonly [kind: string, words: string])[],
  below = '',
): string {
  const panels = names.map((name) => {
    const drawn = PICTURES[name]?.(data, { fromMs: 0, toMs: data.endMs, width: WIDTH });
    const label = names.length === 1 ? title : `${title}: ${name}`;
    return `<div data-panel="${name}" tabindex="0" role="group" aria-label="${escaped(label)}">${drawn}</div>`;
  });
  return `<figure><figcaption>${escaped(title)}${legend(entries.map(([kind, words]) => [{ class: kind }, words]))}</figcaption>
<div class="lanes">${panels.join('')}</div>${below}</figure>`;
}

/** Anomalies that no picture shows, such as crashes, with the end of the node's stderr. */
function failuresOfNodes({ verdict }: RunSource): string {
  const { anomalies, contradictions } = verdict;
  const untold = contradictions.length === 0 ? anomalies : anomalies.filter(({ node }) => node !== undefined);
  if (untold.length === 0) return '';
  // A text with columns scrolls sideways, and others wrap.
  const texts = untold
    .slice(0, SHOWN_ANOMALIES)
    .map(({ text }) => `<pre${/\S {2}\S/.test(text) ? ' class="table"' : ''}>${escaped(text)}</pre>`);
  return `<section class="evidence" aria-label="What went wrong"><h2>What went wrong</h2>${texts.join('')}</section>`;
}

function contradictions(source: RunSource): string {
  const { verdict, workload } = source;
  if (verdict.contradictions.length === 0) return '';
  const about =
    workload === 'lww-kv'
      ? 'These are a few of the lost writes, each with the write that it lost to.'
      : 'Each picture shows the smallest group of operations that contradict each other.';
  return `<section class="evidence" aria-label="What is wrong">
${pictures(verdict.contradictions, source)}
<p class="note">${about} ${[...new Set(verdict.contradictions.flatMap(keyTo))].join(' ')}</p></section>`;
}

/** The sentences that say how to read the picture of a contradiction. */
function keyTo({ cycle, labels }: Contradiction): string[] {
  if (cycle)
    return [
      'A box is a transaction: r(5) reads key 5. Each red arrow says why one must come before another.',
    ];
  const bar =
    'A bar is an operation, from its request to its answer. If it is dashed, its outcome is not known.';
  return labels
    ? [bar]
    : [
        bar,
        'It took effect at some moment in between. An arrow leads from a write to a read that returned it.',
      ];
}

/** Draws one contradiction of each kind in full. Similar ones are folded. */
function pictures(found: readonly Contradiction[], { workload }: RunSource): string {
  const kinds = [...group(found, (one) => (workload === 'lww-kv' ? one : sortOf(one))).values()];
  const similar = kinds.flatMap(([, ...others]) => others);
  const entries = [
    [{ class: 'writes' }, 'write'],
    [{ class: 'reads' }, 'read'],
    [{ class: 'culprit' }, workload === 'lww-kv' ? 'lost write' : 'contradicts the others'],
  ] as const;
  return `${found.every(({ cycle }) => cycle) ? '' : legend(entries)}
${groups(kinds.flatMap(([first]) => first ?? []))}
${similar.length === 0 ? '' : `<details><summary>${similar.length} more like this</summary>${groups(similar)}</details>`}`;
}

function groups(some: readonly Contradiction[]): string {
  return `<div class="groups">${some.map(violation).join('\n')}</div>`;
}

/** Identifies the kind of a contradiction. Those of one kind differ only in keys, values and nodes. */
function sortOf({ type, operations }: Contradiction): string {
  return (
    type ?? operations.map(({ f, outcome, completion }) => `${f} ${outcome} ${completion?.error}`).join(', ')
  );
}

function violation(found: Contradiction): string {
  const { title, text, operations } = found;
  const drawn =
    operations.length === 0
      ? ''
      : `<div class="scroll" tabindex="0" role="region" aria-label="the operations, drawn">${(found.cycle ? drawCycle : drawContradiction)(found)}</div>`;
  return `<figure class="violation bad"><figcaption>${escaped(title)}</figcaption>${drawn}
<details><summary>in words</summary><pre>${escaped(text)}</pre></details></figure>`;
}

/** The buttons for zooming, which the script makes visible, and a list of keys and gestures. */
function tools(): string {
  return `<div class="tools" hidden>
<button type="button" data-do="in" aria-label="closer">+</button><button type="button" data-do="out" aria-label="further away">−</button>
<button type="button" data-do="left" aria-label="earlier">◀</button><button type="button" data-do="right" aria-label="later">▶</button>
<button type="button" data-do="all">all</button><output aria-live="polite"></output><span class="told" aria-live="polite"></span>
</div>
<p class="keys" hidden>All pictures show the same time. Dashed lines mark the beginning and the end of the load; thin coloured lines below a plot are the faults.
To zoom, double-click, pinch or scroll with Ctrl; drag to move; drag with Shift to select a part. With a picture focused: <kbd>+</kbd> <kbd>−</kbd> <kbd>←</kbd> <kbd>→</kbd>, and <kbd>0</kbd> for all.
On the operations, <kbd>n</kbd> and <kbd>p</kbd> go to the next and the previous one that was not served.</p>`;
}
