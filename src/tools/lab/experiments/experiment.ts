import { compare } from '../../../../machines/clocks/version-vector.ts';
import { type CausalLoss, futureOf } from '../causality.ts';
import type { Story } from '../story.ts';
import type { StampedVersion, Strategy, StrategySettings } from '../strategies/strategy.ts';

/** An experiment: a schedule that runs under all strategies, and the expected results. */
export type Experiment = {
  /** The name on the command line. */
  readonly name: string;
  /** Names the schedule. It claims no result, because that depends on the options. */
  readonly title: string;
  run(options: LabOptions): LabFinding;
};

export type LabOptions = {
  readonly strategies: readonly Strategy[];
  /** How far the fast clock is ahead, in milliseconds. */
  readonly skewMs: number;
  /** The ε of commit-wait: the largest error that it assumes of a clock, in milliseconds. By default `skewMs`. */
  readonly epsilonMs?: number | undefined;
  readonly nodes: number;
  readonly seed: number;
};

export type LabFinding = {
  /** The schedule and its question in a few sentences. It introduces the ids of the writes, such as `w1`. */
  readonly question: string;
  /** The explanation of the results. Each sentence is about strategies that ran, and about the outcome that they had. */
  readonly conclusions: readonly string[];
  /** One for each strategy, in the order of the strategies. */
  readonly verdicts: readonly StrategyVerdict[];
  /** The runs of the script under each strategy, which are drawn side by side. */
  readonly stories: readonly Story[];
  /** For verdicts that count writes in long runs: two of those writes under each strategy. */
  readonly pairs?: readonly WritePair[];
  readonly curves: readonly Curve[];
  /** Measurements for the terminal. The first row of a table is its head. */
  readonly tables?: readonly { readonly title: string; readonly rows: readonly (readonly string[])[] }[];
};

/** The events of two writes of a longer run. The second began after the first was acknowledged. */
export type WritePair = Pick<Story, 'strategy' | 'script' | 'events'> & {
  /** The id of the second write, if its timestamp is not the higher one. */
  readonly outOfOrder: string | null;
};

/** The outcome of the writes: how good it is, its name in tables, and its meaning. */
export const OUTCOMES = {
  kept: {
    kind: 'good',
    word: 'kept',
    meaning: 'every write is there, or was replaced by a client that had read it',
  },
  siblings: { kind: 'good', word: 'siblings', meaning: 'concurrent writes are kept side by side' },
  concurrent: {
    kind: 'good',
    word: 'concurrent',
    meaning: 'a delete is one more version, so the writes that are concurrent with it are kept',
  },
  refused: { kind: 'good', word: 'refused', meaning: 'the harmful write was refused with an error' },
  dropped: {
    kind: 'fair',
    word: 'dropped',
    meaning: 'the earlier of two concurrent writes is lost without an error',
  },
  missed: {
    kind: 'fair',
    word: 'missed conflicts',
    meaning: 'concurrent writes are taken for corrections, and are lost without an error',
  },
  confused: {
    kind: 'fair',
    word: 'false conflicts',
    meaning: 'replaced versions are returned beside the new ones',
  },
  explodes: {
    kind: 'fair',
    word: 'explodes',
    meaning: 'every write adds a version, which no client can remove',
  },
  lost: {
    kind: 'bad',
    word: 'lost',
    meaning: 'a later write is lost without an error, or one whose client had read the write that stays',
  },
  diverged: { kind: 'bad', word: 'diverged', meaning: 'replicas hold different values and cannot detect it' },
} as const;

export type StrategyOutcome = keyof typeof OUTCOMES;

export type StrategyVerdict = {
  readonly strategy: string;
  readonly outcome: StrategyOutcome;
  /** The outcomes that theory predicts. If a verdict differs, the lab fails. */
  readonly expected: readonly StrategyOutcome[];
  /** A short text for the table. */
  readonly summary: string;
  /** The observations, one per line, such as the lost write and its acknowledgement. */
  readonly evidence: readonly string[];
};

export type Curve = {
  readonly name: string;
  readonly title: string;
  readonly x: string;
  readonly y: string;
  /** The y axis is logarithmic. Then no value may be 0. */
  readonly logarithmic?: true;
  readonly points: readonly { readonly series: string; readonly x: number; readonly y: number }[];
};

/** The outcomes that theory predicts, by strategy; `others` for all that are not listed. */
export type Expected = {
  readonly [strategy: string]: readonly StrategyOutcome[];
  readonly others: readonly StrategyOutcome[];
};

/** An explanation, with the strategies that it is about and the outcome that it explains. */
export type Explanation = readonly [strategies: readonly string[], outcome: StrategyOutcome, text: string];

/** The strategies that keep a vector for each version, and all strategies with vectors. */
export const VERSION_VECTORS = ['client-vectors', 'pruned', 'dotted'];
export const ALL_VECTORS = [...VERSION_VECTORS, 'server-vectors'];

/** Selects the explanations that apply: one of their strategies ran, and all that ran had their outcome. */
export function selectExplanations(
  verdicts: readonly StrategyVerdict[],
  explanations: readonly Explanation[],
): string[] {
  return explanations.flatMap(([strategies, explained, text]) => {
    const own = verdicts.filter(({ strategy }) => strategies.includes(strategy));
    return own.length > 0 && own.every(({ outcome }) => outcome === explained) ? [text] : [];
  });
}

/** Determines the verdict from the versions that are left at the end of a run. */
export function verdictOf(story: Story, expected: Expected): StrategyVerdict {
  const { strategy, script, shown, events } = story;
  const outcome = outcomeOf(story);
  const left = shown[script.nodes[0]!] ?? [];
  const ids = left.map(({ id }) => id).join(' and ');
  const dropped = listDroppedWrites(story);
  const losses = dropped.map(({ id }) => `${id} ${outcome}`).join(', ');
  const summaries: { readonly [outcome in StrategyOutcome]?: string } = {
    lost: losses,
    dropped: losses,
    diverged: 'the replicas diverge permanently',
    siblings: `concurrent: ${ids}`,
    concurrent: `${ids} stays, concurrent with the delete`,
    refused: `refused; ${ids || 'nothing'} stays`,
  };
  const refusals = events.flatMap(({ action }) =>
    action.type === 'refused' ? [`${action.id} by ${action.client}: refused: ${action.reason}`] : [],
  );
  const ends =
    outcome === 'diverged'
      ? script.nodes.map((node) => `${node} shows ${listed(shown[node] ?? [])}`)
      : [
          `${outcome === 'siblings' ? `concurrent: ${left.length === 2 ? 'both' : 'all'} siblings are returned:` : 'every replica shows'} ${listed(left)}`,
        ];
  return {
    strategy,
    outcome,
    expected: expected[strategy] ?? expected.others,
    summary: summaries[outcome] ?? (ids === '' ? 'nothing is left, as it should be' : `${ids} stays`),
    evidence: [
      ...dropped.flatMap((loss) => lossLines(story, loss)),
      ...refusals.slice(0, 1),
      ...describeConcurrentDeletes(story),
      ...ends,
    ],
  };
}

/**
 * The lost writes, in their order. With them come the writes before them that no replica has ever shown. Those count as
 * replaced by their client's next write, although they were suppressed at once.
 */
export function listDroppedWrites({ anomalies, writes, events }: Story): CausalLoss[] {
  const everShown = new Set(events.flatMap(({ versions }) => versions.map(({ id }) => id)));
  return [...writes.values()].flatMap(({ id, deletes }) => {
    const own = anomalies.lost.find((loss) => loss.id === id);
    if (own !== undefined) return [own];
    if (deletes || everShown.has(id)) return [];
    const later = anomalies.lost.find((loss) => futureOf(writes, [id]).has(loss.id));
    return later === undefined ? [] : [{ ...later, id }];
  });
}

/** A line for each write whose vector is concurrent with that of a delete. */
function describeConcurrentDeletes({ events }: Story): string[] {
  const versions = events.flatMap(({ action }) =>
    'vector' in action && action.vector !== null ? [{ ...action, vector: action.vector }] : [],
  );
  const deletes = versions.filter(({ type }) => type === 'delete');
  return deletes.flatMap((deletion) =>
    versions
      .filter(({ type, vector }) => type === 'write' && compare(vector, deletion.vector) === 'concurrent')
      .map(({ id, stamp }) => `concurrent: the delete ${deletion.id} ${deletion.stamp} and ${id} ${stamp}`),
  );
}

export function outcomeOf(story: Story): StrategyOutcome {
  const { anomalies, shown, events, converged } = story;
  if (!converged) return 'diverged';
  if (anomalies.lost.some(({ toOlder, toItsPast }) => toOlder || toItsPast)) return 'lost';
  if (anomalies.lost.length > 0) return 'dropped';
  if (anomalies.falseSiblings.length > 0) return 'confused';
  if (events.some(({ action }) => action.type === 'refused')) return 'refused';
  if (describeConcurrentDeletes(story).length > 0) return 'concurrent';
  return Object.values(shown).some((versions) => versions.length > 1) ? 'siblings' : 'kept';
}

/** The most versions in a list. */
const LISTED = 6;

function listed(versions: readonly StampedVersion[]): string {
  const some = versions
    .slice(0, LISTED)
    .map(({ id, stamp }) => `${id} ${stamp.startsWith('{') ? stamp : `with stamp ${stamp}`}`);
  if (versions.length > LISTED) some.push(`and ${versions.length - LISTED} more`);
  return some.join(', ') || 'nothing';
}

function lossLines({ events }: Story, { id, survivors }: CausalLoss): string[] {
  const lines = events.flatMap(({ atMs, clockMs, node, action }) => {
    const clock = `at ${atMs} ms (clock of ${node}: ${clockMs} ms)`;
    if (!('id' in action) || action.id !== id) return [];
    return action.type === 'write'
      ? [`dropped write: ${id} by ${action.client} at ${node}, ${clock}, stamp ${action.stamp}`]
      : [`its acknowledgement: write_ok to ${action.client} ${clock}`];
  });
  return [...lines, `what is there instead: ${survivors.join(', ') || 'nothing'}`];
}

/** The default settings of the strategies. */
export function settingsFor({
  skewMs,
  epsilonMs = skewMs,
}: Pick<LabOptions, 'skewMs' | 'epsilonMs'>): StrategySettings {
  return { maxDriftMs: Math.max(1000, 2 * skewMs), maxEntries: 3, uncertaintyMs: epsilonMs };
}
