import { hasTransitionFor, listClients } from '../../../core/maelstrom/protocol/definition.ts';
import { listUnhandledRequests } from '../../../core/maelstrom/protocol/names.ts';
import { describeMembers } from '../../../core/maelstrom/protocol/roles.ts';
import { counted, formatNumber } from '../../../core/util/format.ts';
import { inWords } from '../../../core/util/usage.ts';
import { RECOVERY_RULE, TOLERANCE_RULE } from '../../workloads/progress.ts';
import { describeUntaken } from '../../workloads/transition-coverage.ts';
import { describeAssumptions, listRequestTypes } from '../../workloads/user-protocol.ts';
import {
  type Conclusion,
  conclude,
  type Judgement,
  limited,
  unjudged,
  violated,
} from '../../workloads/verdict.ts';
import { toCheckVerdict } from '../result.ts';
import type { CheckConclusion, ProtocolCheck } from './check.ts';
import { type Counterexample, listTakenSteps, type ProtocolStep, toStep } from './counterexample.ts';
import { findGrowth } from './growth.ts';
import { findVacuous, judgeSearch, listSampled, listUnfired, listUnseen } from './judgements.ts';
import { describeRound, type Round, type RoundsResult } from './rounds.ts';
import { formatRun, type Heading } from './run-text.ts';

/** The result of `check` for a protocol. `actorum check --json` prints it. */
export type ProtocolResult = {
  /** `unknown` means that there is no violation, but that some property was not checked. */
  readonly verdict: 'holds' | 'violated' | 'unknown';
  /** The number of states that the search has stored. Each may stand for many states of the cluster. */
  readonly states: number;
  readonly depth: number;
  readonly complete: boolean;
  /** The violated property, or the error of a chart. */
  readonly property: string | null;
  /** The steps to the violation. No step before the end of the faults can be left out. */
  readonly trace: readonly ProtocolStep[];
  /** For a liveness property: the steps that then repeat for ever, if any. */
  readonly cycle?: readonly ProtocolStep[];
  /** What the verdict relies on, in words. */
  readonly assumptions: string;
  readonly bounds: string;
  /** If no property is violated: what no run has put to the test, such as a transition of the chart. */
  readonly unexercised?: readonly string[];
  /** If no property is violated: the bounds that have kept timers from firing, each in a phrase with those timers. */
  readonly unfired?: readonly string[];
  /** If no property is violated: what the search has not covered, but only sampled. */
  readonly sampled?: readonly string[];
  /** If no property is violated: the states that a step enters and leaves again, which properties do not see. */
  readonly transient?: readonly string[];
  /** For each property, whether it was checked, and if not, why. */
  readonly judgements: readonly Judgement[];
  /** If the protocol has `assuming` or `within`: whether a run has left one of them. */
  readonly reachedConstraint?: boolean;
  /** Why the verdict is unknown, and which bound the search needs, if that is evident. */
  readonly reason?: string;
  readonly advice?: string;
  /** If the search was cut off: the field and the message with the most different values. */
  readonly growing?: readonly string[];
};

export function summarize(check: ProtocolCheck, conclusion: CheckConclusion): ProtocolResult {
  const { model, reactions, progress } = check;
  const { constraint } = model.limits;
  const judgements = judge(check, conclusion);
  const { valid, headlines } = conclude(judgements);
  const result = {
    verdict: toCheckVerdict(valid),
    judgements,
    states: progress.states,
    depth: progress.depth,
    complete: conclusion.type === 'holds' || conclusion.type === 'never',
    property: null,
    trace: [],
    assumptions: describeAssumptions(reactions.cluster.protocol, model.limits.losses),
    bounds: describeBounds(check, conclusion.type === 'holds'),
    ...(constraint && { reachedConstraint: constraint.wasReached || constraint.hasCutFaultFreeRun }),
  } as const;
  if (conclusion.type === 'holds') {
    const unexercised = [
      ...findVacuous(check).keys(),
      ...check.vacuousInvariants.map(({ property }) => property),
      ...listGaps(check),
    ];
    return {
      ...result,
      ...(valid === 'unknown' && { reason: headlines.at(-1)!.text }),
      unexercised,
      unfired: listUnfired(check),
      sampled: listSampled(check),
      transient: listUnseen(check),
    };
  }
  if (conclusion.type === 'cut off') {
    const { reason, advice } = conclusion;
    return {
      ...result,
      reason,
      ...(advice && { advice }),
      growing: findGrowth(reactions),
    };
  }
  if (conclusion.type === 'not found')
    return { ...result, reason: describeNotFound(check, conclusion.property) };
  if (conclusion.type !== 'counterexample') return { ...result, property: conclusion.property };
  const { property, miss } = conclusion.counterexample;
  const { history, faultFree, loop } = listTakenSteps(conclusion.counterexample);
  const trace = [...history, ...faultFree].map((one) => toStep(model, one));
  return { ...result, property, trace, ...(miss && { cycle: loop.map((one) => toStep(model, one)) }) };
}

function judge(check: ProtocolCheck, conclusion: CheckConclusion): Judgement[] {
  switch (conclusion.type) {
    case 'holds':
      return judgeSearch(check);
    case 'counterexample': {
      const { property, miss } = conclusion.counterexample;
      if (property === RECOVERY_RULE && miss?.waitingClient !== undefined)
        return [violated(property, `a request of ${miss.waitingClient} gets no reply`)];
      const kind = findKind(check, property);
      return [violated(property, `${kind ? HEADLINES[kind] : 'a node fails'}: ${property}`)];
    }
    case 'never':
      return [violated(conclusion.property, `${HEADLINES.sometimes}: ${conclusion.property}`)];
    case 'nondeterminism':
      return [violated('the chart is deterministic', conclusion.property)];
    case 'not found': {
      const obstacle = check.reachedBounds.length > 0 ? 'bound' : 'sample';
      return [unjudged(conclusion.property, obstacle, describeNotFound(check, conclusion.property))];
    }
    case 'cut off': {
      const size = counted(check.progress.states, 'state');
      const text = `no violation so far, but the search was cut off, because ${conclusion.reason}: ${size}`;
      return [unjudged('the search', 'bound', text)];
    }
  }
}

/** The verdict, with all that the search has left out. */
export function concludeCheck(check: ProtocolCheck, conclusion: CheckConclusion): Conclusion {
  const gaps = conclusion.type === 'holds' ? listGaps(check) : [];
  return conclude(judge(check, conclusion), { bounds: describeSize(check), gaps });
}

function describeSize({ reactions }: ProtocolCheck): string {
  return `on ${counted(reactions.cluster.nodes.length, 'node')}`;
}

/** The round with the most to say. A round with few timeouts may have served no request. */
export function findDecisiveRound({ rounds }: RoundsResult): Round {
  const passed = rounds.findLast(({ check, conclusion }) => concludeCheck(check, conclusion).valid === true);
  return passed ?? rounds.at(-1)!;
}

const NO_TIMER =
  'no round in which a timer fires has ended; raise --seconds or --max-states, or use fewer requests';

/** The verdict of a check in rounds. A pass names the largest bounds that the rounds have covered. */
export function concludeRounds(result: RoundsResult): Conclusion {
  const { check, conclusion } = findDecisiveRound(result);
  if (conclusion.type !== 'holds') return concludeCheck(check, conclusion);
  const judgements = judge(check, conclusion);
  const [first] = result.unfinished;
  if (first !== undefined) {
    const text = `the runs with ${describeRound(first)}, because that round did not end`;
    judgements.push(limited('the search', 'bound', text));
  }
  const { hasFiredTimer, hasReachedTimeouts } = check.reactions.coverage;
  if (hasReachedTimeouts && !hasFiredTimer && result.unfinished.some(({ timeouts }) => timeouts !== 0))
    judgements.push(unjudged('the search', 'bound', NO_TIMER));
  const rounds = result.rounds.map((one) => describeRound(one.bounds)).join(', and with ');
  const bounds = `with ${rounds}, ${describeSize(check)}`;
  return conclude(judgements, { bounds, gaps: listGaps(check, result.variesCrashes) });
}

/** The line that a round prints when it ends. */
export function formatRound({ bounds, check, conclusion }: Round, seconds: number): string {
  const size = `${counted(check.progress.states, 'state')}, ${seconds.toFixed(1)} s`;
  const isViolation = conclusion.type === 'counterexample' || conclusion.type === 'nondeterminism';
  const outcome = isViolation ? 'a violation' : 'covered';
  return `${describeRound(bounds)}: ${conclusion.type === 'cut off' ? `stopped, because ${conclusion.reason}` : outcome} (${size})`;
}

/** The result for people. Its first line is the verdict. */
export function formatResult(
  check: ProtocolCheck,
  conclusion: CheckConclusion,
  seconds: number,
  { verdict: { text: headline } }: Conclusion = concludeCheck(check, conclusion),
): string {
  const result = summarize(check, conclusion);
  const { states, assumptions, bounds, judgements, sampled = [], growing = [] } = result;

  const cost = `(${seconds.toFixed(1)} s, ${formatNumber(check.progress.bytes / 1e6)} MB)`;
  const size = `${counted(states, 'state')} ${cost}`;
  const premises = `Assumptions: ${assumptions}.\nLimits: ${bounds}.`;
  switch (conclusion.type) {
    case 'holds':
      return `${headline}\n${formatProperties(check, judgements)}\n\n${sampled.length > 0 ? 'Searched' : 'Covered all runs with'} ${size}.\n${premises} A run beyond these limits may still violate a property.`;
    case 'counterexample':
      return `${headline}\n\n${formatRun(check.model, conclusion.counterexample)}\n\nSearched ${size}.\n${premises}`;
    case 'never':
      return `${headline}\nNo reachable state satisfies it. Is the protocol missing a request, or the search a crash?\n${formatUnreached(check)}\nSearched ${size}.\n${premises}`;
    case 'not found':
      return `${headline}\nIt may hold in a run that the search has left out${['', ...listUnfired(check)].join('; ')}. "actorum sim" tries such runs, and reports whether it has held.\n\nSearched ${size}.\n${premises}`;
    case 'nondeterminism':
      return headline;
    case 'cut off':
      return [
        `${headline} ${cost}`,
        ...growing.map((text) => `  ${text}`),
        ...(conclusion.advice === null ? [] : [`Hint: ${conclusion.advice}.`]),
        'If a value keeps growing, see "If the check does not finish" in docs/check-a-protocol.md.\n',
        premises,
      ].join('\n');
  }
}

/** The likely reasons why a state is never reached: messages that no node handles, and transitions that no run takes. */
function formatUnreached({ reactions: { cluster, messages, coverage } }: ProtocolCheck): string {
  const events = cluster.protocol.roles.flatMap(({ node }) => node.events);
  const unhandled = [...messages.values()]
    .filter(({ dest, body }) => cluster.nodes.includes(dest) && body.in_reply_to === undefined)
    .filter(({ body }) => body.type !== 'topology' && !hasTransitionFor({ events }, body.type))
    .map(({ body }) => `  No state handles the message "${body.type}".\n`);
  const untaken = describeUntaken(coverage.transitions).map((text) => `  No run takes ${text}.\n`);
  return [...new Set(unhandled), ...untaken].join('');
}

function describeNotFound({ sampledValues, reachedBounds }: ProtocolCheck, property: string): string {
  const limits = [
    ...(reachedBounds.length > 0 ? [`was bounded by ${inWords(reachedBounds, 'and')}`] : []),
    ...(sampledValues.length > 0 ? [`tried only ${inWords(sampledValues, 'and')}`] : []),
  ];
  return `"${property}" has not held in any state, but the search ${limits.join(', and ') || 'did not end in every round'}`;
}

function describeBounds(
  { options: { crashes = 0, timeouts }, model, reactions }: ProtocolCheck,
  isComplete: boolean,
): string {
  const { nodes, protocol } = reactions.cluster;
  const roles = describeMembers(protocol.roles, nodes);
  const parts = [
    counted(nodes.length, 'node') + (roles === '' ? '' : ` (${roles})`),
    counted(listClients(protocol).flat().length, 'request'),
    counted(crashes, 'crash', 'crashes'),
  ];
  const owners = protocol.client === null ? 'node' : 'node and client';
  const remark = isComplete && !reactions.coverage.hasReachedTimeouts ? ' (no run has more)' : '';
  if (timeouts !== undefined)
    parts.push(`${counted(timeouts, 'timeout')} per ${owners} before the faults end${remark}`);
  const { losses, constraint } = model.limits;
  if (losses !== null) parts.push(counted(losses, 'lost message'));
  if (protocol.within !== null)
    parts.push(`"within" (${constraint?.hasReached('within') ? 'reached' : 'never reached'})`);
  return parts.join(', ');
}

/** @param hasRounds whether other rounds have the crashes */
function listGaps(
  { options, exploration, reactions: { cluster, coverage } }: ProtocolCheck,
  hasRounds = false,
): string[] {
  const { workload, requests, roles } = cluster.protocol;
  const mayCrash = roles.some(({ failures }) => failures !== 'none');
  const calls = [...exploration.workloadChecker.verdicts.keys()].flatMap((history) => history.calls);
  const unserved = new Set([
    ...listRequestTypes(cluster.protocol),
    ...calls.map(({ request }) => request.type),
  ]);
  for (const { request, reply } of calls)
    if (reply !== null && reply.type !== 'error') unserved.delete(request.type);
  return [
    ...(hasRounds || options.crashes || !mayCrash ? [] : ['crashes (add --crashes 1)']),
    ...(workload !== null && requests.length === 0 ? ['clients (add "requests" to the protocol)'] : []),
    ...listUnhandledRequests(cluster.protocol),
    ...describeUntaken(coverage.transitions),
    ...(workload === null ? [] : [...unserved].map((type) => `a successful reply to "${type}"`)),
  ];
}

function formatProperties(check: ProtocolCheck, judgements: readonly Judgement[]): string {
  const { protocol } = check.reactions.cluster;
  const { workload, settling } = check.exploration.workloadChecker;
  const vacuous = findVacuous(check);
  const properties = [
    ...(protocol.workload === null
      ? []
      : [{ kind: settling ? 'in the end' : 'always', name: workload.rule }]),
    ...check.exploration.progressCheckers.map(({ rule }) => ({ kind: 'eventually', name: rule })),
    ...protocol.properties,
  ];
  const isUnjudged = (name: string) =>
    judgements.some((one) => one.property === name && one.status === 'unjudged');
  const rows = [...properties, { kind: 'always', name: 'no node fails' }].map(({ kind, name }) => ({
    kind:
      vacuous.has(name) || check.vacuousInvariants.some(({ property }) => property === name)
        ? 'not exercised'
        : isUnjudged(name)
          ? 'not checked'
          : kind,
    name,
  }));
  const width = Math.max('eventually'.length, ...rows.map(({ kind }) => kind.length));
  return rows.map(({ kind, name }) => `  ${kind.padEnd(width)}  ${name}`).join('\n');
}

const HEADLINES = {
  always: 'does not hold',
  sometimes: 'never happens',
  eventually: 'may never happen',
  eventuallyAlways: 'may never become and stay true',
};

/** The kind of a property or a rule; undefined for the error of a chart. */
function findKind({ reactions, exploration }: ProtocolCheck, property: string) {
  const rules = [
    { kind: 'always', name: exploration.workloadChecker.workload.rule },
    { kind: 'eventually', name: RECOVERY_RULE },
    { kind: 'always', name: TOLERANCE_RULE },
  ] as const;
  return [...rules, ...reactions.cluster.protocol.properties].find(({ name }) => name === property)?.kind;
}

/** The verdict and the run of a search in stages. */
export function formatViolation(
  check: ProtocolCheck,
  counterexample: Counterexample,
  stages: readonly Heading[],
): string {
  const { headlines } = conclude(judge(check, { type: 'counterexample', counterexample }));
  return `${headlines.at(-1)!.text}\n\n${formatRun(check.model, counterexample, stages)}`;
}
