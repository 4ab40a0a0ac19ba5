import { counted, shortened } from '../../core/util/format.ts';
import { escaped } from '../html/markup.ts';
import { type Headline, headlineText } from '../workloads/workload.ts';
import type { ReportedRun } from './tables.ts';

const MAX_LETTERS = 160;
const SENTENCE_END = /\.?\n|\. /;
/** With lower availability than this, a run shows too little to be called correct throughout. */
const MIN_SERVICE = 0.25;

/** The result of one run in one sentence. */
export function headlineOf({ source, summary }: Omit<ReportedRun, 'data'>): Pick<Headline, 'kind' | 'text'> {
  const { valid, headlines, contradictions } = source.verdict;
  const last = headlines.at(-1);
  const [found] = contradictions;
  if (valid === false) {
    const text = found === undefined ? sentenceOf(last) : `${found.title.replace(/\.$/, '')}.`;
    return { kind: 'bad', text };
  }
  if (valid === true && source.notExercised?.length)
    return { kind: 'fair', text: `No violation was found, but ${source.notExercised.join(', and ')}.` };
  if (last?.kind !== 'good') return { kind: 'fair', text: sentenceOf(last) };
  if (!summary.servedShare) {
    return { kind: 'fair', text: 'No operation was served under load, so the run is inconclusive.' };
  }
  const count = source.faults.length;
  const under = count === 0 ? '' : ` under ${count === 1 ? 'one fault' : counted(count, 'fault')}`;
  const { timeWithService: share, majorityShare } = summary;
  const most =
    majorityShare === null || majorityShare === 1
      ? ''
      : ` (a majority was up and connected ${wholePercent(majorityShare)} of the time)`;
  if (share !== null && share < MIN_SERVICE) {
    const text = `No violation was found, but availability was only ${wholePercent(share)}${under}${most}.`;
    return { kind: 'fair', text };
  }
  const served = share === null ? '' : `; availability was ${wholePercent(share)}${under}${most}`;
  return {
    kind: 'good',
    text: `${source.mode === null ? 'Correct throughout' : sentenceOf(last).slice(0, -1)}${served}.`,
  };
}

/** The result of several runs with the same load in one sentence. */
export function headlineOfAll(runs: readonly ReportedRun[]): Pick<Headline, 'kind' | 'text'> {
  const kinds = runs.map((run) => headlineOf(run).kind);
  const kind = kinds.includes('bad') ? 'bad' : kinds.includes('fair') ? 'fair' : 'good';
  const texts = runs.map(({ source }) => source.verdict.headlines.at(-1)?.text ?? '');
  return { kind, text: `${texts.join('; ')}.` };
}

/** The verdict on the page: the sentence, and below it the lines that the terminal shows. */
export function verdictMarkup(
  { kind, text }: Pick<Headline, 'kind' | 'text'>,
  { source }: ReportedRun,
  level: 1 | 2,
): string {
  const { headlines, unchecked = [], notes = [] } = source.verdict;
  const lines = [
    ...headlines.toReversed().map((one) => formatBelow(text, one)),
    ...unchecked.map((one) => `Not checked: ${one}.`),
    ...notes,
  ].map(escaped);
  return `<div class="verdict ${kind}"><h${level}>${escaped(text)}</h${level}>
${lines.map((line) => `<p>${line}</p>`).join('')}</div>`;
}

/** Formats a headline without the sentence that the heading above it already shows. */
function formatBelow(heading: string, headline: Headline): string {
  const [first = ''] = headline.text.split(SENTENCE_END);
  if (`${first}.`.toLowerCase() !== heading.toLowerCase()) return `${headlineText(headline)}.`;
  const text = headline.text.slice(first.length).replace(SENTENCE_END, '');
  return `${text === '' ? headline.mark : headlineText({ ...headline, text })}.`;
}

/** The text of a headline up to its first full stop or JSON value. The rest is shown below it. */
function sentenceOf(headline: Headline | undefined): string {
  const [first = ''] = (headline?.text ?? '').split(/\.?\n|\. |: [{[]"/);
  const text = first.replace(/^[a-z]/, (letter) => letter.toUpperCase()).replace(/\.$/, '');
  return `${shortened(text, MAX_LETTERS)}.`;
}

/** A share in whole percent. Only 1 becomes `100 %`, and only 0 becomes `0 %`. */
function wholePercent(share: number): string {
  const percent =
    share === 1 || share === 0 ? share * 100 : Math.min(99, Math.max(1, Math.round(share * 100)));
  return `${percent}\u00a0%`;
}
