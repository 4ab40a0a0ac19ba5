import { formatTable } from '../../core/util/format.ts';
import { wrap } from '../util/wrap.ts';
import {
  type LabFinding,
  listDroppedWrites,
  type StrategyOutcome,
  type StrategyVerdict,
} from './experiments/experiment.ts';
import { describeSurprise, type ExperimentResult, type LabResults } from './lab.ts';
import { titleOf } from './strategies/index.ts';
import { VECTOR_NOTATION } from './strategies/strategy.ts';

const STRATEGY_COLUMNS = 46;
/** These experiments always print their evidence: the lost writes beside their acknowledgements. */
const DEMONSTRATIONS = ['skew-loss', 'tombstone'];

/** The lesson of these experiments compares two strategies, so those come first, and the others follow the lesson. */
const LEADING_STRATEGIES: { readonly [experiment: string]: readonly string[] } = {
  'skew-loss': ['wall', 'dotted'],
};

/** The outcomes as sentences. */
const WORDS: { readonly [outcome in StrategyOutcome]?: (clients: string, count: number) => string } = {
  kept: () => 'the latest write is kept',
  siblings: () => 'both writes are kept side by side',
  concurrent: () => 'the delete is a concurrent version; the latest write is kept',
  refused: () => 'the harmful write is refused with an error',
  confused: () => 'a replaced write is returned beside the latest one',
  dropped: (clients) => `${clients} earlier write is lost; the later one is kept`,
  lost: (clients, count) => `${clients} ${count === 1 ? 'later write is' : `${count} later writes are`} lost`,
  diverged: () => 'the replicas diverge permanently',
};

/** The results for a terminal: for each experiment its question, a line for each strategy, and the conclusion. */
export function printed({ options, found }: LabResults, withDetails: boolean): string {
  const { nodes, skewMs, epsilonMs = skewMs, seed } = options;
  const settings = `(${nodes} nodes, clock skew ${skewMs} ms, ε ${epsilonMs} ms, seed ${seed})\n`;
  const texts = found.map((one) => experimentText(one, withDetails));
  const notation = texts.some((text) => /\{\S+:\d/.test(text)) ? [wrapped(VECTOR_NOTATION)] : [];
  return [...texts, ...notation, settings].join('\n');
}

function experimentText({ experiment, finding }: ExperimentResult, withDetails: boolean): string {
  const { name, title } = experiment;
  const withEvidence = withDetails || DEMONSTRATIONS.includes(name);
  const toLines = (verdict: StrategyVerdict) => [
    `  ${titleOf(verdict.strategy).padEnd(STRATEGY_COLUMNS)} ${outcomeText(verdict, finding)}${describeSurprise(verdict)}`,
    ...(withEvidence ? verdict.evidence.map((line) => `      ${line}`) : []),
  ];
  const leading = finding.verdicts.filter(({ strategy }) => LEADING_STRATEGIES[name]?.includes(strategy));
  const first = leading.length > 0 ? leading : finding.verdicts;
  const later = finding.verdicts.filter((verdict) => !first.includes(verdict));
  const others = later.length === 0 ? [] : ['The other strategies:', ...later.flatMap(toLines), ''];
  const tables = (finding.tables ?? []).flatMap((table) => [
    `${table.title}:`,
    ...formatTable(table.rows).map((line) => `  ${line}`),
    '',
  ]);
  const [question, conclusion] = [wrapped(finding.question), finding.conclusions.map(wrapped).join('')];
  return [
    `${title} (${name})\n`,
    question,
    ...first.flatMap(toLines),
    '',
    ...tables,
    conclusion,
    ...others,
  ].join('\n');
}

/** Experiments without stories have measurements, which the summary of the verdict contains. */
function outcomeText({ strategy, outcome, summary }: StrategyVerdict, { stories }: LabFinding): string {
  const story = stories.find((one) => one.strategy === strategy);
  const words = WORDS[outcome];
  if (story === undefined || words === undefined) return summary;
  const lost = new Set(listDroppedWrites(story).map(({ id }) => id));
  const clients = story.events.flatMap(({ action }) =>
    action.type === 'ack' && lost.has(action.id)
      ? [`${action.client.replace(/^./, (letter) => letter.toUpperCase())}'s`]
      : [],
  );
  return words([...new Set(clients)].join(' and '), lost.size);
}

/** A paragraph, with a line break after each of its lines. */
function wrapped(text: string): string {
  return wrap(text, 100)
    .map((line) => `${line}\n`)
    .join('');
}
