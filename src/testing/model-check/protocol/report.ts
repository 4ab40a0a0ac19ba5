import { greatest } from 'd3-array';
import type { AnyMachineSnapshot } from 'xstate';
import { type ClientCall, listClients } from '../../../maelstrom/protocol/definition.ts';
import { isClient, ROOT } from '../../../maelstrom/protocol/node-actor.ts';
import { durationText, eventText } from '../../../runtime/introspection/labels.ts';
import { counted, formatNumber } from '../../../util/format.ts';
import {
  describeAssumptions,
  listRequestTypes,
  listUnreached,
  workloadOf,
} from '../../workloads/user-protocol.ts';
import { formatSteps } from '../counterexample.ts';
import { jsonText, stateText } from '../model.ts';
import type { Conclusion, ProtocolCheck } from './check.ts';
import {
  type Counterexample,
  type Happening,
  listHappenings,
  type ProtocolStep,
  tallyMessages,
  toStep,
} from './counterexample.ts';
import type { ProtocolModel, World } from './model.ts';
import { MAX_RANDOM_CHOICES, type Message, READINGS } from './processes.ts';
import type { ProcessState, Reactions } from './reactions.ts';
import { fingerprint, memoize } from './tables.ts';

/** The result of `check` for a protocol. `actorum check --json` prints it. */
export type ProtocolResult = {
  /** `unknown` means that the search was cut off without a violation. */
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
  /** If all properties hold: what no run has put to the test. */
  readonly unexercised?: readonly string[];
  /** Why the search was cut off. */
  readonly reason?: string;
  /** If the search was cut off: the field and the message with the most different values. */
  readonly growing?: readonly string[];
};

export function summarize(check: ProtocolCheck, conclusion: Conclusion): ProtocolResult {
  const { model, reactions, progress } = check;
  const result = {
    verdict: 'violated',
    states: progress.states,
    depth: progress.depth,
    complete: conclusion.type === 'holds' || conclusion.type === 'never',
    property: null,
    trace: [],
    assumptions: describeAssumptions(reactions.cluster.protocol),
    bounds: describeBounds(check),
  } as const;
  if (conclusion.type === 'holds')
    return { ...result, verdict: 'holds', unexercised: [...findVacuous(check).keys(), ...listGaps(check)] };
  if (conclusion.type === 'cut off')
    return { ...result, verdict: 'unknown', reason: conclusion.reason, growing: findGrowth(reactions) };
  if (conclusion.type !== 'counterexample') return { ...result, property: conclusion.property };
  const { property, miss } = conclusion.counterexample;
  const { history, calm, loop } = listHappenings(conclusion.counterexample);
  const trace = [...history, ...calm].map((one) => toStep(model, one));
  return { ...result, property, trace, ...(miss && { cycle: loop.map((one) => toStep(model, one)) }) };
}

/** The result for people. */
export function formatResult(check: ProtocolCheck, conclusion: Conclusion, seconds: number): string {
  const { states, assumptions, bounds, growing = [] } = summarize(check, conclusion);
  const size = `${counted(states, 'state')} (${seconds.toFixed(1)} s, ${formatNumber(check.progress.bytes / 1e6)} MB)`;
  const premises = `Assumptions: ${assumptions}.\nLimits: ${bounds}.`;
  switch (conclusion.type) {
    case 'holds':
      return `${formatProperties(check)}\n\nCovered all runs with ${size}.\n${premises} A run beyond these limits may still violate a property.`;
    case 'counterexample':
      return `${formatCounterexample(check.model, conclusion.counterexample)}\n\nSearched ${size}.\n${premises}`;
    case 'never':
      return `never happens: ${conclusion.property}\nNo reachable state satisfies it. Is the protocol missing a request?\n\nSearched ${size}.\n${premises}`;
    case 'nondeterminism':
      return conclusion.property;
    case 'cut off':
      return [
        `no violation so far, but the search was cut off, because ${conclusion.reason}: ${size}`,
        ...growing.map((text) => `  ${text}`),
        'If a value keeps growing, see "If the check does not finish" in docs/write-a-protocol.md.\n',
        premises,
      ].join('\n');
  }
}

function describeBounds({ options: { crashes = 0, timeouts }, model, reactions }: ProtocolCheck): string {
  const { nodes, protocol } = reactions.cluster;
  const parts = [
    counted(nodes.length, 'node'),
    counted(listClients(protocol).flat().length, 'request'),
    counted(crashes, 'crash', 'crashes'),
  ];
  if (timeouts !== undefined) parts.push(`${counted(timeouts, 'timeout')} per node before the faults end`);
  if (model.hasReachedMaxCopies) parts.push(`${model.maxCopies} equal messages in flight`);
  for (const [source, values] of Object.entries(READINGS)) {
    const draws = source === 'Math.random()' ? ` for ${MAX_RANDOM_CHOICES} draws per step` : '';
    if (reactions.sources.has(source))
      parts.push(`${values.length} values of ${source} (${values.join(', ')})${draws}`);
  }
  return parts.join(', ');
}

const NEEDED_REQUESTS: { readonly [workload: string]: string } = {
  'lin-kv': 'a write, and a read or cas that succeeds',
  'ryw-kv': 'a client that writes, and then reads with the index of that write',
};

/** The properties that could not have failed, each with what it would need. */
function findVacuous({ reactions, workloadChecker, exercised }: ProtocolCheck): Map<string, string> {
  const { protocol } = reactions.cluster;
  const vacuous = new Map<string, string>();
  const { name, rule } = workloadChecker.workload;
  if (protocol.workload !== null && !workloadChecker.isExercised)
    vacuous.set(rule, NEEDED_REQUESTS[name] ?? 'a request of the workload that succeeds');
  for (const goal of protocol.properties)
    if (goal.kind === 'eventually' && !exercised.has(goal))
      vacuous.set(goal.name, 'a state in which it is false');
  return vacuous;
}

function listGaps({ options, workloadChecker, reactions: { cluster } }: ProtocolCheck): string[] {
  const { node, workload, requests } = cluster.protocol;
  const calls = [...workloadChecker.verdicts.keys()].flatMap((history) => history.calls);
  const unserved = new Set([
    ...listRequestTypes(cluster.protocol),
    ...calls.map(({ request }) => request.type),
  ]);
  for (const { request, reply } of calls)
    if (reply !== null && reply.type !== 'error') unserved.delete(request.type);
  return [
    ...(options.crashes ? [] : ['crashes (add --crashes 1)']),
    ...(workload !== null && requests.length === 0 ? ['clients (add "requests" to the protocol)'] : []),
    ...listUnreached(node, cluster.reached),
    ...(workload === null ? [] : [...unserved].map((type) => `a successful reply to "${type}"`)),
  ];
}

function formatProperties(check: ProtocolCheck): string {
  const { protocol } = check.reactions.cluster;
  const { workload, settling } = check.workloadChecker;
  const vacuous = findVacuous(check);
  const properties = [
    ...(protocol.workload === null
      ? []
      : [{ kind: settling ? 'in the end' : 'always', name: workload.rule }]),
    ...protocol.properties,
  ];
  const rows = [...properties, { kind: 'always', name: 'no node fails' }].map(({ kind, name }) =>
    vacuous.has(name)
      ? { kind: 'not exercised', name: `${name} (it needs ${vacuous.get(name)})` }
      : { kind, name },
  );
  const width = Math.max('eventually'.length, ...rows.map(({ kind }) => kind.length));
  let headline = properties.length === 0 ? 'no failure, but also no properties' : 'all properties hold';
  if (vacuous.size > 0)
    headline = `no violation, but ${counted(vacuous.size, 'property was', 'properties were')} not exercised`;
  const lines = [headline, ...rows.map(({ kind, name }) => `  ${kind.padEnd(width)}  ${name}`)];
  const gaps = listGaps(check);
  if (gaps.length > 0) lines.push('', 'Not exercised:', ...gaps.map((gap) => `  ${gap}`));
  return lines.join('\n');
}

/** Memory may be short, so only the latest states and messages are counted. */
const GROWTH_SAMPLE = 2000;

function findGrowth({ states, messages }: Reactions): string[] {
  const fields = new Map<string, Set<string>>();
  const bodies = new Map<string, Set<string>>();
  const count = (table: typeof fields, name: string, value: unknown) =>
    memoize(table, name, () => new Set()).add(fingerprint(value));
  for (const { snapshots, survivor, timerCount } of [...states.values()].slice(-GROWTH_SAMPLE)) {
    count(fields, 'the number of rpc calls', survivor.calls);
    count(fields, 'the number of random ids', survivor.draws);
    count(fields, 'the set of children', [...snapshots.keys()].slice(1));
    count(fields, 'the number of timers', timerCount);
    for (const [path, { context = {}, machine }] of snapshots) {
      const owner = path === ROOT ? '' : ` of the child ${machine?.id ?? path}`;
      for (const [name, value] of Object.entries(context))
        count(fields, `the field "${name}"${owner}`, value);
    }
  }
  for (const { body } of [...messages.values()].slice(-GROWTH_SAMPLE))
    for (const [name, value] of Object.entries(body))
      count(bodies, `"${name}" in the message "${body.type}"`, value);
  return [fields, bodies].flatMap((table) => {
    const [name, values = new Set()] = greatest(table, ([, { size }]) => size) ?? [];
    return values.size > 1 ? `${name} has at least ${counted(values.size, 'different value')}` : [];
  });
}

const HEADLINES = {
  always: 'does not hold',
  sometimes: 'never happens',
  eventually: 'may never happen',
  eventuallyAlways: 'may never become and stay true',
};

function formatCounterexample(model: ProtocolModel, found: Counterexample): string {
  const { property, run, miss, explanation } = found;
  const { nodes, protocol } = model.reactions.cluster;
  const kind =
    property === workloadOf(protocol).rule
      ? 'always'
      : protocol.properties.find(({ name }) => name === property)?.kind;
  const { history, calm, loop } = listHappenings(found);
  const { duplicates, undelivered } = tallyMessages(run);
  const { locals, shared } = run.worlds.at(-1) as World;
  const rows = formatSteps([...history, ...calm, ...loop].map((one) => describeHappening(model, one)));
  const lines = rows.splice(0, history.length);
  const note = (text: string) => lines.push(`      ${text}`);
  if (miss !== null) {
    const isLost = (one: Message) =>
      model.mayLose(one) || !locals[model.indexOf(one.dest)]?.queue.includes(one);
    for (const lost of new Set(undelivered.filter(isLost)))
      note(`${lost.dest}  never gets ${describeMessage(lost)}`);
    if (rows.length > 0) note('from here on, messages arrive promptly, and timers fire when they are due');
    lines.push(...rows.splice(0, calm.length));
    if (found.calls !== undefined) {
      if (calm.length < miss.steps.length) note(`and so on, for ${durationText(miss.elapsedMs)}`);
    } else if (miss.loopStart !== null)
      note(loop.length === 0 ? 'and nothing more can happen' : 'and then, forever:');
    else if (kind !== undefined)
      note(`and so on, for ${counted(miss.steps.length, 'step')} and ${durationText(miss.elapsedMs)}`);
    lines.push(...rows);
  }
  const parts = [
    `${kind ? HEADLINES[kind] : 'a node fails'}: ${property}`,
    lines.join('\n') || 'This happens at the start.',
  ];
  if (duplicates[0] !== undefined) {
    parts.push(
      `This run needs a duplicate of ${describeMessage(duplicates[0])}. Maelstrom's network makes none; to assume that, set network: { duplicating: false }.`,
    );
  }
  const replies = describeReplies(found.calls ?? shared.history.calls);
  if (miss === null && history.length > 0) {
    const states = nodes.map(
      (name, i) => `${name}  ${locals[i]?.isDown ? '(down) ' : ''}${showState(locals[i]?.state)}`,
    );
    parts.push(['In the end:', ...states, ...replies].join('\n      '));
  } else if (found.calls !== undefined)
    parts.push(['The replies, with the final reads:', ...replies].join('\n      '));
  if (explanation !== undefined) parts.push(explanation);
  return parts.join('\n\n');
}

/** A final read may be repeated, so equal lines are shown once. */
function describeReplies(calls: readonly ClientCall[]): string[] {
  const lines = calls.flatMap(({ client, node, reply }) =>
    reply ? `${client}  got ${describeBody(reply)} from ${node}` : [],
  );
  return lines.filter((line, index) => line !== lines[index - 1]);
}

function describeHappening(model: ProtocolModel, happening: Happening): [string, string, string] {
  const { before, reaction } = happening;
  const { actor, choices = [] } = toStep(model, happening);
  const readings = choices
    .filter(({ source }) => source in READINGS)
    .map(({ source, value }) => `, ${source} = ${value}`);
  const [reply] = before.process === model.reactions.cluster.nodes.length ? (reaction?.sent ?? []) : [];
  const verb = isClient(actor) ? 'sends' : 'replies';
  const result = reply ? `${verb} ${describeBody(reply.body)}` : showState(reaction?.after, before);
  return [actor, describeCause(happening) + readings.join(''), result];
}

function describeCause({ cause, before }: Happening): string {
  if (cause.type === 'message') return describeMessage(cause);
  if (cause.type === 'start') return 'starts';
  if (cause.type === 'crash') return cause.restarts ? 'crashes and restarts' : 'crashes';
  if (cause.type === 'loss') return `never gets ${describeMessage(cause.message)}`;
  for (const [path, { _nodes: states = [] }] of before.snapshots) {
    for (const state of states) {
      const after = state.after.find(({ eventType }) => cause.name === `${path} ${eventType}`);
      if (after) return eventText(state, after.eventType) + (path === ROOT ? '' : ` in ${childName(path)}`);
    }
  }
  return `after the delay "${childName(cause.name).trim()}"`;
}

function childName(path: string): string {
  return path.slice(ROOT.length + 1);
}

function describeMessage({ src, body }: Message): string {
  return describeBody({ ...body, type: `${body.type} from ${src}` });
}

function describeBody({ type, msg_id: _own, in_reply_to: _request, ...fields }: Message['body']): string {
  return Object.keys(fields).length === 0 ? type : `${type} ${jsonText(fields)}`;
}

/** The states and contexts of a node's machines. After a step, it shows only what has changed. */
function showState(state: ProcessState | undefined, before?: ProcessState): string {
  const show = ({ value, context }: AnyMachineSnapshot, known: Record<string, unknown>) => {
    const changed = Object.entries(context).filter(
      ([name, field]) => jsonText(field) !== jsonText(known[name]),
    );
    return [stateText(value), ...changed.map(([name, field]) => `${name}=${jsonText(field)}`)]
      .join(' ')
      .trim();
  };
  const parts = [...(state?.snapshots ?? [])].flatMap(([path, snapshot]) => {
    const earlier = before?.snapshots.get(path);
    const { id, nodes, peers } = snapshot.context ?? {};
    if (path === ROOT) return show(snapshot, earlier?.context ?? { id, nodes, peers });
    if (!path.startsWith(`${ROOT}/`) || snapshot.machine === undefined) return [];
    if (earlier !== undefined && show(earlier, {}) === show(snapshot, {})) return [];
    return `${childName(path)}: ${show(snapshot, earlier?.context ?? {})}`;
  });
  return parts.filter((part) => part !== '').join('; ');
}
