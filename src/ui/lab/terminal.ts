import type { Finding, Outcome, Verdict } from './experiments/experiment.ts';
import { type Found, holds, type Results } from './lab.ts';
import { titleOf } from './strategies/index.ts';

const STRATEGY_COLUMNS = 46;
/** This experiment always prints its evidence: a lost write beside its acknowledgement is what the lab is to show. */
const DEMONSTRATION = 'skew-loss';

/** The outcomes as sentences. */
const WORDS: { readonly [outcome in Outcome]?: (clients: string) => string } = {
  kept: () => 'the latest write is kept',
  siblings: () => 'both writes are kept side by side',
  refused: () => 'the harmful write is refused with an error',
  dropped: (clients) => `${clients} earlier write is lost; the later one is kept`,
  lost: (clients) => `${clients} later write is lost`,
  diverged: () => 'the replicas disagree for ever',
};

/** The results for a terminal: for each experiment its question, a line for each strategy, and the conclusion. */
export function printed({ options, found }: Results, withDetails: boolean): string {
  const { nodes, skewMs, seed } = options;
  const settings = `(${nodes} nodes, the fast clock is ${skewMs} ms ahead, seed ${seed})\n`;
  return [...found.map((one) => experimentText(one, withDetails)), settings].join('\n');
}

function experimentText({ experiment, finding }: Found, withDetails: boolean): string {
  const { name, title, question, lesson } = experiment;
  const withEvidence = withDetails || name === DEMONSTRATION;
  const verdicts = finding.verdicts.flatMap((verdict) => {
    const mark = holds(verdict) ? '' : ` (expected: ${verdict.expected.join(' or ')})`;
    return [
      `  ${titleOf(verdict.strategy).padEnd(STRATEGY_COLUMNS)} ${outcomeText(verdict, finding)}${mark}`,
      ...(withEvidence ? verdict.evidence.map((line) => `      ${line}`) : []),
    ];
  });
  const [conclusion = ''] = lesson.split(/(?<=\.) /);
  return [`${title} (${name})\n`, wrapped(question), ...verdicts, '', wrapped(conclusion)].join('\n');
}

/** Experiments without stories have measurements, which the summary of the verdict contains. */
function outcomeText({ strategy, outcome, summary }: Verdict, { stories }: Finding): string {
  const story = stories.find((one) => one.strategy === strategy);
  const words = WORDS[outcome];
  if (story === undefined || words === undefined) return summary;
  const lost = new Set(story.anomalies.lost.map(({ id }) => id));
  const clients = story.events.flatMap(({ happening }) =>
    happening.type === 'ack' && lost.has(happening.id)
      ? [`${happening.client.replace(/^./, (letter) => letter.toUpperCase())}'s`]
      : [],
  );
  return words([...new Set(clients)].join(' and '));
}

/** Breaks a text into lines. */
function wrapped(text: string): string {
  return text.replaceAll(/(.{1,100})(?: |$)/g, '$1\n');
}
