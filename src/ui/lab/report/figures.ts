import { sum } from 'd3-array';
import { OUTCOMES } from '../experiments/experiment.ts';
import type { Results } from '../lab.ts';
import { titleOf } from '../strategies/index.ts';
import { asFile } from './drawing.ts';
import { plot } from './plot.ts';
import { spaceTime } from './space-time.ts';

/** The pictures in docs/clocks.md: for each experiment, the names of strategies or curves. */
const SHOWN: { readonly [experiment: string]: readonly string[] } = {
  'skew-loss': ['wall', 'lamport', 'dotted'],
  'causal-skew': ['wall'],
  tombstone: ['wall', 'dotted'],
  metadata: ['bytes-all', 'bytes-few', 'false-all'],
  siblings: ['siblings'],
  'commit-wait': ['latency', 'inversions'],
};

/** The pictures for docs/clocks.md, as far as their experiments and strategies ran. */
export function figuresOf({ found }: Results): { readonly file: string; readonly text: string }[] {
  return found.flatMap(({ experiment: { name }, finding: { stories, curves } }) => {
    const drawn = new Map([
      ...stories.map(
        (story) => [story.strategy, () => asFile(titleOf(story.strategy), spaceTime(story))] as const,
      ),
      ...curves.map((curve) => [curve.name, () => asFile(curve.title, plot(curve))] as const),
    ]);
    return (SHOWN[name] ?? []).flatMap((own) => {
      const text = drawn.get(own)?.();
      return text === undefined ? [] : [{ file: `${name}-${own}.svg`, text }];
    });
  });
}

/** The tables for docs/clocks.md, in Markdown, separated by empty lines. */
export function tablesOf(results: Results): string {
  return `${[verdictTable(results), priceTable(results, 'all'), priceTable(results, 'few')].join('\n\n')}\n`;
}

/** The verdicts, with a row for each strategy and a column for each experiment. */
function verdictTable({ options, found }: Results): string {
  const rows = options.strategies.map(({ name, title }) => [
    title,
    ...found.map(({ finding }) => {
      const verdict = finding.verdicts.find(({ strategy }) => strategy === name);
      return verdict === undefined ? '–' : OUTCOMES[verdict.outcome].word;
    }),
  ]);
  return markdown([['strategy', ...found.map(({ experiment }) => experiment.name)], ...rows]);
}

/**
 * The size of the metadata and the number of missed conflicts, from 3 to 50 nodes. It is empty if the experiment
 * `metadata` did not run.
 * @param replication `all` or `few`: how many of the nodes have the key
 */
function priceTable({ options, found }: Results, replication: 'all' | 'few'): string {
  const curves = found.find(({ experiment }) => experiment.name === 'metadata')?.finding.curves ?? [];
  const valuesOf = (measure: string, strategy: string) =>
    (curves.find(({ name }) => name === `${measure}-${replication}`)?.points ?? []).filter(
      ({ x, series }) => x <= 50 && series === strategy,
    );
  const sizes = valuesOf('bytes', options.strategies[0]?.name ?? '').map(({ x }) => `${x} nodes`);
  const rows = options.strategies.map(({ name }) => [
    name,
    ...valuesOf('bytes', name).map(({ y }) => String(y)),
    ...['missed', 'false'].map((measure) => String(sum(valuesOf(measure, name), ({ y }) => y))),
  ]);
  return markdown([['bytes a key', ...sizes, 'missed', 'false'], ...rows]);
}

/** A Markdown table. The first row is the head. */
function markdown([head = [], ...rows]: readonly (readonly string[])[]): string {
  const widths = head.map((_, i) => Math.max(...[head, ...rows].map((row) => row[i]?.length ?? 0)));
  const rule = widths.map((width) => '-'.repeat(width));
  return [head, rule, ...rows]
    .map((cells) => `| ${cells.map((text, i) => text.padEnd(widths[i] ?? 0)).join(' | ')} |`)
    .join('\n');
}
