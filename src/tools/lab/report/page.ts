import { dataElement, htmlDocument } from '../../html/document.ts';
import { escaped, table } from '../../html/markup.ts';
import { OUTCOMES } from '../experiments/experiment.ts';
import { EXPERIMENTS } from '../experiments/index.ts';
import { skewLoss } from '../experiments/schedules.ts';
import { dataOf, describeSurprise, type ExperimentResult, type LabResults } from '../lab.ts';
import type { Story } from '../story.ts';
import { titleOf } from '../strategies/index.ts';
import { VECTOR_NOTATION } from '../strategies/strategy.ts';
import { inPage } from './drawing.ts';
import { plot } from './plot.ts';
import { drawPair, drawStory } from './story-diagram.ts';
import { LAB_STYLE } from './style.ts';

/** The report as a self-contained HTML file, for phones and projectors, in light and dark mode. */
export function page(results: LabResults): string {
  const { nodes, skewMs, seed } = results.options;
  const body = `<header>
<h1>The clocks lab</h1>
${demonstration(results)}
<p class="note">In the diagrams, time runs down and each node has a lane; nodes that only exchange messages are left out. A write
has the reading of its node's clock, and its stamp: a timestamp or a vector. An arrow carries the state of a replica.
A lost write and its acknowledgement are <b class="bad">red</b>. ${VECTOR_NOTATION}</p>
<p class="facts">Every strategy below runs the same schedules, in virtual time. ${nodes} nodes · clock skew ${skewMs} ms · seed ${seed}</p>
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

/**
 * The main result in one example: the two writes of `skew-loss`, under the first strategy that loses one of them, and
 * under the first that keeps both.
 */
function demonstration({ found }: LabResults): string {
  const finding = found.find(({ experiment }) => experiment === skewLoss)?.finding;
  if (finding === undefined)
    return '<p class="lead">Which write survives when clocks are wrong, and what it costs to keep every write.</p>';
  const lost = finding.stories.find(({ anomalies }) => anomalies.lost.length > 0);
  const kept = finding.stories.find(({ anomalies }) => anomalies.lost.length === 0);
  const lostId = lost?.anomalies.lost[0]?.id;
  const keeps = lostId === undefined ? 'both writes are kept as siblings' : `${lostId} is kept as a sibling`;
  const picture = (story: Story | undefined, kind: string, result: string) =>
    story === undefined
      ? ''
      : `<figure class="${kind}"><figcaption>${escaped(titleOf(story.strategy))} <b class="${kind}">${result}</b></figcaption>${inPage(drawStory(story))}</figure>`;
  return `<p class="lead">${escaped(finding.question)}</p>
<div class="demonstration">
${picture(lost, 'bad', `${lostId} is lost`)}
${picture(kept, 'good', keeps)}
</div>
<p class="lesson">${escaped(finding.conclusions.join(' '))}</p>`;
}

function verdicts({ found, options }: LabResults): string {
  const heads = found.map(
    ({ experiment: { name, title } }) => `<a href="#${name}" title="${escaped(title)}">${name}</a>`,
  );
  const rows = options.strategies.map(({ name, title, idea }) => {
    const cells = found.map(({ experiment, finding }) => {
      const verdict = finding.verdicts.find(({ strategy }) => strategy === name);
      // On a narrow page, the table has no head, and each cell names its experiment.
      const head = `<small>${experiment.name}</small>`;
      if (verdict === undefined) return `${head}–`;
      const { kind, word } = OUTCOMES[verdict.outcome];
      return `${head}<a class="${kind}" href="#${anchor(experiment.name, name)}" title="${escaped(verdict.summary)}">${word}</a>`;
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
  const { name, title } = experiment;
  const cards = finding.verdicts.map((verdict) => {
    const { strategy } = verdict;
    const story = finding.stories.find((one) => one.strategy === strategy);
    const pair = finding.pairs?.find((one) => one.strategy === strategy);
    const drawing = story ? drawStory(story) : pair && drawPair(pair);
    const { kind, word } = OUTCOMES[verdict.outcome];
    const lines = [verdict.summary, ...verdict.evidence].map((text) => `<li>${escaped(text)}</li>`);
    return `<figure id="${anchor(name, strategy)}" class="${kind}">
<figcaption>${escaped(titleOf(strategy))} <b class="${kind}">${word}${describeSurprise(verdict)}</b></figcaption>
${drawing === undefined ? '' : inPage(drawing)}<ul class="note">${lines.join('')}</ul></figure>`;
  });
  const plots = finding.curves.map(
    (curve) => `<figure><figcaption>${escaped(curve.title)}</figcaption>${inPage(plot(curve))}</figure>`,
  );
  return `<section id="${name}">
<h2>${escaped(title)} <code>actorum lab ${name}</code></h2>
<p class="question">${escaped(finding.question)}</p>
<p class="lesson">${escaped(finding.conclusions.join(' '))}</p>
<details><summary>Measurements and runs</summary>
<div class="cards">${[...plots, ...cards].join('\n')}</div></details>
</section>`;
}
