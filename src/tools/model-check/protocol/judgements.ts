import { inWords } from '../../../core/util/usage.ts';
import {
  findWaiver,
  NOTHING_TO_TOLERATE,
  outsideAssumption,
  type ProgressRule,
  RECOVERY_RULE,
  TOLERANCE_RULE,
} from '../../workloads/progress.ts';
import { isLiveness, listTransient, type ProtocolProperty } from '../../workloads/user-protocol.ts';
import { held, type Judgement, limited, unjudged } from '../../workloads/verdict.ts';
import type { ProtocolCheck } from './check.ts';

const INSTANT_MESSAGES =
  'runs in which a message takes time, because "synchronous" assumes that it takes none';

/** What a complete search without a violation has judged, and what has kept it from looking further. */
export function judgeSearch(check: ProtocolCheck): Judgement[] {
  const { protocol } = check.reactions.cluster;
  const { constraint } = check.model.limits;
  const unchecked = describeUnchecked(check);
  const { rule } = check.exploration.workloadChecker.workload;
  const hasLeft =
    constraint?.hasReached('assuming') ||
    constraint?.hasCutFaultFreeRun ||
    check.exploration.progressCheckers.some((one) => one.hasLeft);
  const limit = (isReached: unknown, obstacle: Parameters<typeof limited>[1], text: string) =>
    isReached ? [limited('the search', obstacle, text)] : [];
  return [
    held('no node fails'),
    ...(protocol.workload === null
      ? []
      : [unchecked === null ? held(rule) : unjudged(rule, 'no operation', unchecked)]),
    ...protocol.properties.map((property) => judgeProperty(check, property)),
    // Without a request that was served, there is nothing to say about progress either.
    ...(unchecked === null
      ? ([RECOVERY_RULE, TOLERANCE_RULE] as const).flatMap((one) => judgeProgress(check, one))
      : []),
    ...check.traffic,
    ...check.vacuousInvariants,
    ...limit(protocol.network.synchronous, 'assumption', INSTANT_MESSAGES),
    ...limit(constraint?.hasReached('within'), 'bound', 'the states beyond "within"'),
    ...limit(hasLeft, 'assumption', 'the states after "assuming" became false'),
    ...listUnfired(check).map((text) => limited('the search', 'bound', text)),
    ...Array.from(findVacuous(check), ([name, need]) =>
      limited('the search', 'no operation', `"${name}": it needs ${need}`),
    ),
    ...listSampled(check).map((text) => limited('the search', 'sample', `the search tried only ${text}`)),
    ...listUnseen(check).map((state) =>
      limited('the search', 'sample', `${state} is transient, so properties are not checked in it`),
    ),
  ];
}

function judgeProperty(
  { exploration: { decided, model } }: ProtocolCheck,
  property: ProtocolProperty,
): Judgement {
  const { name } = property;
  if (!isLiveness(property) || decided.has(property)) return held(name);
  if (model.limits.constraint?.hasCutFaultFreeRun) return outsideAssumption(name);
  return unjudged(
    name,
    'bound',
    `"${name}" could not be checked, because in no state have all requests arrived`,
  );
}

function judgeProgress(check: ProtocolCheck, rule: ProgressRule): Judgement[] {
  const { protocol, nodes } = check.reactions.cluster;
  const waiver = findWaiver(rule, protocol, nodes);
  if (protocol.workload === null && !protocol.safetyOnly && (waiver !== null || rule === RECOVERY_RULE))
    return [];
  if (waiver !== null) return [waiver];
  const checker = check.exploration.progressCheckers.find((one) => one.rule === rule);
  if (checker === undefined && protocol.workload === null) return [NOTHING_TO_TOLERATE];
  if (checker?.judgement) return [checker.judgement, ...checker.waivers.values()];
  if (checker?.hasLeft) return [outsideAssumption(rule)];
  return [
    unjudged(
      rule,
      'bound',
      `"${rule}" could not be checked, because no state of the search allows a test of it`,
    ),
  ];
}

/** What has too many possibilities for a search, so that only some were tried. */
export function listSampled({ reactions, exploration, sampledValues }: ProtocolCheck): string[] {
  const { workloadChecker, progressCheckers } = exploration;
  const uses = {
    'each state': [
      ...(reactions.cluster.protocol.properties.some(isLiveness) ? ['liveness'] : []),
      ...(workloadChecker.settling === null ? [] : ['the final reads']),
    ],
    'some states': [] as string[],
  };
  for (const { rule, isComplete, hasSampledOutages } of progressCheckers) {
    const outages = hasSampledOutages ? 'some outages' : 'each outage';
    uses[isComplete ? 'each state' : 'some states'].push(rule === RECOVERY_RULE ? 'recovery' : outages);
  }
  const schedules = Object.entries(uses)
    .filter(([, names]) => names.length > 0)
    .map(([states, names]) => `one schedule from ${states} for ${inWords(names, 'and')}`);
  return [...sampledValues, ...schedules];
}

export function listUnseen({ reactions: { cluster } }: ProtocolCheck): string[] {
  const { protocol, passedThrough } = cluster;
  return protocol.properties.length === 0 ? [] : listTransient({ ...protocol, client: null }, passedThrough);
}

const NEEDED_REQUESTS: { readonly [workload: string]: string } = {
  'lin-kv': 'a write, and a read or cas that succeeds',
  'ryw-kv': 'a client that writes, and then reads with the index of that write',
};

/** The properties that could not have failed, each with what it would need. */
export function findVacuous({ reactions, exploration }: ProtocolCheck): Map<string, string> {
  const { workloadChecker, exercised } = exploration;
  const { protocol } = reactions.cluster;
  const vacuous = new Map<string, string>();
  const { name, rule } = workloadChecker.workload;
  if (protocol.workload !== null && !workloadChecker.isExercised)
    vacuous.set(rule, NEEDED_REQUESTS[name] ?? 'a request of the workload that succeeds');
  if (workloadChecker.unhandledRequest !== null)
    vacuous.set(rule, `a transition for the request "${workloadChecker.unhandledRequest}"`);
  for (const goal of protocol.properties)
    if (goal.kind === 'eventually' && !exercised.has(goal))
      vacuous.set(goal.name, 'a state in which it is false');
  return vacuous;
}

/** Why the workload's checker has had nothing to judge; null if it has judged, or if there is no workload. */
function describeUnchecked({ reactions, exploration: { workloadChecker } }: ProtocolCheck): string | null {
  const { workload } = reactions.cluster.protocol;
  const { hasJudged, hasReadFinally, settling, unhandledRequest } = workloadChecker;
  let cause = null;
  if (settling !== null && !hasReadFinally) cause = 'no run got to the final reads';
  if (!hasJudged) cause = 'no request of it was served';
  if (unhandledRequest !== null) cause = `the chart has no transition for its final "${unhandledRequest}"`;
  if (workload === null || cause === null) return null;
  return `the workload ${workloadChecker.workload.name} was not checked, because ${cause}`;
}

/** The maximum number of timers that a verdict names, so that it stays readable. */
const MAX_NAMED_TIMERS = 3;

/** For each bound that has kept timers from ever firing, a phrase that names them. */
export function listUnfired({ model: { limits }, reactions: { coverage } }: ProtocolCheck): string[] {
  const byTimeouts = coverage.listUnfired('timeouts');
  const byConstraint = limits.constraint?.hasReached('within') ? coverage.listUnfired('within') : [];
  const describe = (bound: string, timers: readonly string[]) => {
    const others = timers.length - MAX_NAMED_TIMERS;
    const named = [...timers.slice(0, MAX_NAMED_TIMERS), ...(others > 0 ? [`${others} more`] : [])];
    return timers.length === 0 ? [] : [`${bound} kept ${inWords(named, 'and')} from firing`];
  };
  return [
    ...describe(`--timeouts ${limits.timeouts}`, byTimeouts),
    ...describe(
      '"within"',
      byConstraint.filter((timer) => !byTimeouts.includes(timer)),
    ),
  ];
}
