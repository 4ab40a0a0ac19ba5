import { dataElement, htmlDocument } from '../../util/html/document.ts';
import { escaped, table } from '../../util/html/markup.ts';
import { OUTCOMES, type StrategyVerdict } from '../experiments/experiment.ts';
import { EXPERIMENTS } from '../experiments/index.ts';
import { dataOf, type ExperimentResult, holds, type LabResults } from '../lab.ts';
import type { Story } from '../story.ts';
import { titleOf } from '../strategies/index.ts';
import { inPage } from './drawing.ts';
import { plot } from './plot.ts';
import { drawStory } from './story-diagram.ts';
import { LAB_STYLE } from './style.ts';

/** The report as a self-contained HTML file, for phones and projectors, in light and dark mode. */
export function page(results: LabResults): string {
  const { nodes, skewMs, seed } = results.options;
  const body = `<header>
<h1>The clocks lab</h1>
${lostWrite(results)}
<p class="facts">Every strategy below runs the same schedules, in virtual time. ${nodes} nodes · the fast clock is ${skewMs} ms ahead · seed ${seed}</p>
</header>
${verdicts(results)}
${results.found.map(section).join('\n')}
<footer>
<p>To create exactly this file again: <code>${escaped(replayCommand(results))} --out report.html</code></p>
<p>This file contains the raw data, in the element <code>#data</code>; <code>--json</code> prints them.</p>
</footer>
${dataElement('id="data"', dataOf(results))}`;
  return htmlDocument({ title: 'The clocks lab', style: LAB_STYLE, body });
}

/** The command that reproduces this report. */
function replayCommand({ options, found }: LabResults): string {
  const names = found.map(({ experiment }) => experiment.name);
  const { skewMs, epsilonMs, nodes, seed, strategies } = options;
  return [
    'actorum lab',
    ...(names.length === EXPERIMENTS.length ? [] : names),
    `--strategy ${strategies.map(({ name }) => name).join(',')}`,
    ...(epsilonMs === undefined ? [] : [`--epsilon-ms ${epsilonMs}`]),
    `--skew-ms ${skewMs} --nodes ${nodes} --seed ${seed}`,
  ].join(' ');
}

/** The main result in one example: the same two writes with wall clocks, and with a strategy that keeps both. */
function lostWrite({ found, options }: LabResults): string {
  const { stories = [] } = found.find(({ experiment }) => experiment.name === 'skew-loss')?.finding ?? {};
  const [lost, kept] = ['wall', 'dotted'].map((name) => stories.find(({ strategy }) => strategy === name));
  const [first, second] = lost?.events.filter(({ action }) => action.type === 'write') ?? [];
  if (lost?.anomalies.lost[0]?.id !== 'w2' || first === undefined || second === undefined) {
    return '<p class="lead">Which write survives when clocks are wrong, and what it costs to keep every write.</p>';
  }
  const picture = (story: Story, kind: string, caption: string) =>
    `<figure class="${kind}"><figcaption>${caption}</figcaption>${inPage(drawStory(story))}</figure>`;
  return `<p class="lead">Alice writes at ${first.node}, whose clock is ${options.skewMs} ms fast. ${second.atMs - first.atMs} ms later Bob writes
at ${second.node}, whose clock is right. Both are told that their write succeeded. But the store keeps the write with the highest
timestamp, and ${first.clockMs} is more than ${second.clockMs}: <b class="bad">Bob's write is lost</b>, on every node.</p>
<details><summary>Both runs, step by step</summary><div class="cards">
${picture(lost, 'bad', "With timestamps, Bob's write is lost")}
${kept === undefined ? '' : picture(kept, 'good', 'With version vectors, both writes are kept')}
</div></details>`;
}

function verdicts({ found, options }: LabResults): string {
  const heads = found.map(
    ({ experiment: { name, title } }) => `<a href="#${name}" title="${escaped(title)}">${name}</a>`,
  );
  const rows = options.strategies.map(({ name, title, idea }) => {
    const cells = found.map(({ experiment, finding }) => {
      const verdict = finding.verdicts.find(({ strategy }) => strategy === name);
      if (verdict === undefined) return '–';
      const { kind, word } = OUTCOMES[verdict.outcome];
      const link = `<a class="${kind}" href="#${anchor(experiment.name, name)}">${word}</a>`;
      return `${link}<small>${escaped(verdict.summary)}</small>`;
    });
    return { cells: [`${escaped(title)}<small>${escaped(idea)}</small>`, ...cells] };
  });
  const meanings = Object.values(OUTCOMES).map(
    ({ kind, word, meaning }) => `<b class="${kind}">${word}</b>: ${meaning}.`,
  );
  return `<section id="verdicts">
<h2>Verdicts</h2>
${table('verdicts', ['strategy', ...heads], rows)}
<p class="note">Each verdict links to its evidence. ${meanings.join(' ')}</p>
<p class="note">In the diagrams, time runs down and each node has a lane; nodes that only exchange messages are left out. A write
has the reading of its node's clock, and its stamp: a timestamp or a vector. An arrow carries the state of a replica.
A lost write and its acknowledgement are <b class="bad">red</b>.</p>
</section>`;
}

/** The id of the element with the evidence of a verdict. */
function anchor(experiment: string, strategy: string): string {
  return `${experiment}--${strategy.replaceAll(/[^a-z0-9]+/g, '-')}`;
}

/**
 * The section of an experiment: question and explanation, the measurements, and the runs of its schedule under every
 * strategy.
 */
function section({ experiment, finding }: ExperimentResult): string {
  const { name, title, question, lesson } = experiment;
  const strategies = [...finding.stories, ...finding.verdicts].map(({ strategy }) => strategy);
  const cards = [...new Set(strategies)].map((strategy) => {
    const verdict = finding.verdicts.find((one) => one.strategy === strategy);
    const story = finding.stories.find((one) => one.strategy === strategy);
    const kind = verdict === undefined ? '' : OUTCOMES[verdict.outcome].kind;
    const texts = verdict === undefined ? [] : [verdict.summary, ...verdict.evidence];
    const lines = texts.map((text) => `<li>${escaped(text)}</li>`);
    return `<figure id="${anchor(name, strategy)}" class="${kind}">
<figcaption>${escaped(titleOf(strategy))}${verdict === undefined ? '' : badge(verdict)}</figcaption>
${story === undefined ? '' : inPage(drawStory(story))}<ul class="note">${lines.join('')}</ul></figure>`;
  });
  const plots = finding.curves.map(
    (curve) => `<figure><figcaption>${escaped(curve.title)}</figcaption>${inPage(plot(curve))}</figure>`,
  );
  return `<section id="${name}">
<h2>${escaped(title)} <code>actorum lab ${name}</code></h2>
<p class="question">${escaped(question)}</p>
<p class="lesson">${escaped(lesson)}</p>
<details><summary>Measurements and runs</summary>
<div class="cards">${[...plots, ...cards].join('\n')}</div></details>
</section>`;
}

function badge(verdict: StrategyVerdict): string {
  const { kind, word } = OUTCOMES[verdict.outcome];
  const wrong = holds(verdict) ? '' : ` (expected: ${verdict.expected.join(' or ')})`;
  return ` <b class="${kind}">${word}${wrong}</b>`;
}
