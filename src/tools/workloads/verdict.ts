import { asObject } from '../../core/util/containers.ts';
import { counted, type Style } from '../../core/util/format.ts';
import { describeUntaken, type TransitionCoverage } from './transition-coverage.ts';
import { type Headline, type HistoryVerdict, headlineText, type Validity } from './workload.ts';

/**
 * The verdict of `check`, `sim`, `test` and `verify`. Each property reports whether it was judged, and `conclude`
 * computes the last line and the exit status from those reports. No other code says that a command has passed.
 */

/** What has kept a command from looking. */
export type Obstacle = 'bound' | 'sample' | 'assumption' | 'no operation' | 'excuse';

/** What a command knows about one property. It is JSON, because a worker process may report it. */
export type Judgement = { readonly property: string } & (
  | { readonly status: 'held'; readonly finding?: Headline }
  | { readonly status: 'violated'; readonly finding: Headline }
  /** `limited`: it held as far as the command has looked. `unjudged`: the command has not looked at all. */
  | { readonly status: 'limited' | 'unjudged'; readonly obstacle: Obstacle; readonly text: string }
  /** The protocol does not claim it. */
  | { readonly status: 'waived'; readonly text: string }
);

export type Conclusion = {
  readonly valid: Validity;
  readonly exitCode: 0 | 1 | 2;
  /** The findings of the checkers, the decisive one last. After a failure, these are only the violations. */
  readonly headlines: readonly Headline[];
  /** What was only sampled, or not checked at all. Empty after a failure. */
  readonly unchecked: readonly string[];
  readonly verdict: Headline;
  /** The verdict as text, without a full stop. */
  readonly line: string;
};

export function held(property: string, finding?: Headline): Judgement {
  return { property, status: 'held', ...(finding && { finding }) };
}

export function violated(property: string, text: string, mark = 'FAILED'): Judgement {
  return { property, status: 'violated', finding: { kind: 'bad', mark, text } };
}

export function limited(property: string, obstacle: Obstacle, text: string): Judgement {
  return { property, status: 'limited', obstacle, text };
}

export function unjudged(property: string, obstacle: Obstacle, text: string): Judgement {
  return { property, status: 'unjudged', obstacle, text };
}

export function waived(property: string, text: string): Judgement {
  return { property, status: 'waived', text };
}

/** Whether a property has held only by an excuse that may be wrong. Other runs in which it held do not make up for that. */
export function isExcuse(
  judgement: Judgement | null,
): judgement is Judgement & { readonly obstacle: 'excuse'; readonly text: string } {
  return judgement?.status === 'limited' && judgement.obstacle === 'excuse';
}

/**
 * A command fails if a property is violated. It passes only if it has judged some property, and every one that is
 * claimed. The last line of a pass counts the limits, waivers and gaps.
 * @param subject what was checked, such as `raft`
 * @param scope where the properties held, such as `in 200 runs`
 * @param bounds what a search has covered, such as `with 2 timeouts and 1 crash`
 * @param gaps what no run has exercised, such as a transition
 */
export function conclude(
  judgements: readonly Judgement[],
  {
    subject,
    scope,
    bounds,
    gaps = [],
  }: { subject?: string; scope?: string; bounds?: string; gaps?: readonly string[] } = {},
): Conclusion {
  const findingsOf = (status: 'held' | 'violated') =>
    judgements.flatMap((one) => (one.status === status && one.finding) || []);
  const textsOf = (status: 'limited' | 'unjudged' | 'waived') => [
    ...new Set(judgements.flatMap((one) => (one.status === status ? one.text : []))),
  ];
  const limits = textsOf('limited');
  const unchecked = [...new Set([...limits, ...textsOf('waived'), ...gaps])];
  const end = (valid: Validity, others: readonly Headline[], last: Headline): Conclusion => {
    const verdict = subject === undefined ? last : { ...last, text: `${subject}: ${last.text}` };
    return {
      valid,
      exitCode: valid === true ? 0 : valid === false ? 1 : 2,
      headlines: valid === true && others.length > 0 ? others : [...others, verdict],
      unchecked: valid === false ? [] : unchecked,
      verdict,
      line: headlineText(verdict),
    };
  };
  const [findings, violations] = [findingsOf('held'), findingsOf('violated')];
  if (violations.length > 0) return end(false, violations.slice(0, -1), violations.at(-1)!);
  const unknown = textsOf('unjudged');
  if (unknown.length > 0 || judgements.every(({ status }) => status === 'waived')) {
    const text = unknown.join('; ') || 'no property was checked';
    // A checker knows only the history, so its VALID must not stand above another verdict.
    const partial = findings.filter(({ mark }) => mark !== 'VALID');
    return end('unknown', partial, { kind: 'fair', mark: 'UNKNOWN', text });
  }

  // Only a search shows that a property holds. Findings and a scope belong to single runs.
  const isProof = limits.length + findings.length === 0 && scope === undefined;
  const claim = isProof ? 'all properties hold' : `no violation ${scope ?? 'found'}`;
  const caveats = findings.filter(({ kind }) => kind === 'fair');
  // "No violation" beside lost writes would read like a contradiction.
  const omitsClaim =
    (scope ?? bounds) === undefined && caveats.some(({ allowance }) => allowance !== undefined);
  const parts = [
    ...(omitsClaim ? [] : [bounds === undefined ? claim : `${claim} ${bounds}`]),
    ...caveats.map(({ text, allowance }) => (allowance === undefined ? text : `${text}, ${allowance}`)),
    ...(unchecked.length > 0 ? [`${counted(unchecked.length, 'item')} not checked`] : []),
  ];
  const toned = findings.map((one): Headline => (limits.length > 0 ? { ...one, kind: 'fair' } : one));
  return end(true, toned, { kind: limits.length > 0 ? 'fair' : 'good', mark: 'OK', text: parts.join('; ') });
}

/** The last lines of a command: the findings, what was not checked, and the verdict. */
export function formatConclusion({ headlines, unchecked, verdict }: Conclusion, style?: Style): string[] {
  const format = (headline: Headline) => `${headlineText(headline, style)}.`;
  return [
    ...headlines.filter((one) => one !== verdict).map(format),
    ...formatUnchecked(unchecked),
    format(verdict),
  ];
}

export function formatUnchecked(unchecked: readonly string[]): string[] {
  return unchecked.length === 0 ? [] : ['Not checked:', ...unchecked.map((text) => `  ${text}`)];
}

/** What runs have not exercised. @param details those of a `HistoryVerdict` */
export function listGaps(details: { readonly unseen?: unknown; readonly transitions?: unknown }): string[] {
  const { unseen = [], transitions } = details as { unseen?: string[]; transitions?: TransitionCoverage };
  return [...unseen.map((name) => `no run has exercised ${name}`), ...describeUntaken(transitions)];
}

/**
 * Asserts that `check`, or `finish` of a test cluster, has passed. It works in any test runner.
 *
 * @example
 * assertOk(check(paxos, { crashes: 1 }));
 * @throws Error with the counterexample, or with the reason for an unknown verdict
 */
export function assertOk(
  result: { readonly text: string } & (
    | { readonly verdict: string }
    | { readonly valid: boolean | 'unknown' }
  ),
): void {
  const { verdict, valid } = asObject(result);
  if (verdict === 'holds' || valid === true) return;
  throw new Error(result?.text ?? 'assertOk() takes the result of check(), or of finish() of a test cluster');
}

/** What the checker of a workload has judged in a history. */
export function judgeHistory({ valid, headlines }: HistoryVerdict): Judgement[] {
  const property = 'the history';
  const judgements = headlines.map((finding): Judgement => {
    if (finding.kind === 'bad') return { property, status: 'violated', finding };
    if (!finding.mark.includes('UNKNOWN')) return held(property, finding);
    return unjudged(property, finding.isUndecided ? 'bound' : 'no operation', finding.text);
  });
  const has = (status: Judgement['status']) => judgements.some((one) => one.status === status);
  if (valid === false && !has('violated')) judgements.push(violated(property, 'the history is not valid'));
  if (valid === 'unknown' && !has('unjudged'))
    judgements.push(unjudged(property, 'no operation', 'a part of the history could not be checked'));
  return judgements;
}

/** Replaces the verdict of a checker by that of the whole run. */
export function withConclusion(verdict: HistoryVerdict, judgements: readonly Judgement[]): HistoryVerdict {
  const { valid, headlines, unchecked } = conclude(judgements, { gaps: listGaps(verdict.details) });
  return { ...verdict, valid, headlines, unchecked };
}

/** Why a run was inconclusive. */
const OBSTACLES: { readonly [obstacle in Obstacle]: string } = {
  bound: 'the checker reached a limit',
  sample: 'only a sample was checked',
  assumption: '"assuming" became false',
  'no operation': 'too few requests succeeded',
  excuse: 'an operation may have had to wait',
};

/** Sums up the judgements of many runs, none of which has failed. */
export class Campaign {
  #runs = 0;
  /** The runs in which every claimed property was judged. */
  #judgedRuns = 0;
  readonly #obstacles = new Map<Obstacle, number>();
  readonly #excuses = new Map<string, number>();
  readonly #waivers = new Map<string, number>();
  /** The limits that all judged runs have, by their properties. */
  #limits: Judgement[] | null = null;
  readonly #held = new Set<string>();

  add(judgements: readonly Judgement[]): void {
    this.#runs += 1;
    const count = <Key>(counts: Map<Key, number>, keys: readonly Key[]) => {
      for (const key of new Set(keys)) counts.set(key, (counts.get(key) ?? 0) + 1);
    };
    const obstacles = judgements.flatMap((one) =>
      one.status === 'unjudged' || (one.status === 'limited' && one.obstacle === 'assumption')
        ? one.obstacle
        : [],
    );
    // A run that has left the assumption may lack operations only for that reason.
    count(this.#obstacles, obstacles.includes('assumption') ? ['assumption'] : obstacles.slice(0, 1));
    count(
      this.#excuses,
      judgements.filter(isExcuse).map(({ text }) => text),
    );
    count(
      this.#waivers,
      judgements.flatMap((one) => (one.status === 'waived' ? one.text : [])),
    );
    for (const { property, status } of judgements) if (status === 'held') this.#held.add(property);
    if (conclude(judgements).valid !== true) return;
    this.#judgedRuns += 1;
    const limits = judgements.filter(
      (one) => one.status === 'limited' && one.obstacle !== 'assumption' && one.obstacle !== 'excuse',
    );
    this.#limits = (this.#limits ?? limits).filter((known) =>
      limits.some((one) => one.property === known.property),
    );
  }

  /** Whether some run has judged every claimed property. */
  get isConclusive(): boolean {
    return this.#judgedRuns > 0;
  }

  hasHeld(property: string): boolean {
    return this.#held.has(property);
  }

  /** What limits the verdict on all runs, and what they did not require. */
  listCaveats(): Judgement[] {
    const obstacles = [...this.#obstacles].map(([obstacle, runs]) =>
      limited(
        'the runs',
        obstacle,
        `${counted(runs, 'run was', 'runs were')} inconclusive: ${OBSTACLES[obstacle]}`,
      ),
    );
    const excuses = [...this.#excuses].map(([text, runs]) =>
      limited('the runs', 'excuse', `in ${counted(runs, 'run')}, ${text}`),
    );
    const waivers = [...this.#waivers].map(([text, runs]) =>
      waived('the runs', runs === this.#runs ? text : `in ${counted(runs, 'run')}, ${text}`),
    );
    const limits = (this.#limits ?? []).filter(({ property }) => !this.#held.has(property));
    return [...limits, ...obstacles, ...excuses, ...waivers];
  }

  /**
   * @param seeds such as `seeds 1 to 200`
   * @param gaps what no run has exercised
   * @param others judgements about all runs together
   */
  conclude(seeds: string, gaps: readonly string[] = [], others: readonly Judgement[] = []): Conclusion {
    const caveats = [...this.listCaveats(), ...others];
    if (this.isConclusive)
      return conclude([held('the runs'), ...caveats], {
        scope: `in ${counted(this.#runs, 'run')} (${seeds})`,
        gaps,
      });
    const causes = Array.from(this.#obstacles.keys(), (obstacle) => OBSTACLES[obstacle]);
    const text = `none of the ${counted(this.#runs, 'run')} (${seeds}) was conclusive: ${causes.join(', or ')}`;
    return conclude([unjudged('the runs', 'no operation', text), ...caveats], { gaps });
  }
}

/**
 * The verdict of `test --test-count`, which ends with the first test that is not valid.
 * @param tests the judgements of each test that has run
 */
export function concludeTests(
  tests: readonly (readonly Judgement[])[],
  testCount: number,
  limits: readonly Judgement[],
): Conclusion {
  const verdicts = tests.map((judgements) => conclude(judgements).valid);
  const passed = verdicts.filter((valid) => valid === true).length;
  const left = testCount - tests.length;
  const text = `${passed} of ${testCount} tests were valid${left === 0 ? '' : `; ${left} did not run`}`;
  if (verdicts.includes(false)) return conclude([violated('the tests', text)]);
  if (passed < testCount) return conclude([unjudged('the tests', 'bound', text)]);
  const campaign = new Campaign();
  for (const judgements of tests) campaign.add(judgements);
  return conclude([held('the tests'), ...campaign.listCaveats(), ...limits], {
    scope: `in ${testCount} tests`,
  });
}
