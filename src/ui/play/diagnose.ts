import type { RaftContext } from '../../../machines/raft/context.ts';
import { type Log, lastIndex, termAt } from '../../../machines/raft/log.ts';
import type { ActorStep } from '../../runtime/chart-actor.ts';
import type { FaultBand } from '../../testing/faults/fault.ts';
import { describeOperation } from '../../testing/histories/explanation.ts';
import type { Contradiction } from '../../testing/histories/index.ts';
import { originOf } from '../../testing/histories/problems.ts';
import type { SimulationOptions } from '../../testing/simulator/options.ts';
import { EXTRA_REQUEST } from '../../testing/workloads/recorder.ts';
import { headlineText } from '../../testing/workloads/workload.ts';
import type { Diagnosis } from '../../trace/format.ts';
import { roundTime } from '../../trace/tracer.ts';
import { counted } from '../../util/format.ts';
import { inWords } from '../../util/usage.ts';
import { historyText, virtualTimeText } from './labels.ts';
import { type ProtocolStep, ProtocolSteps } from './protocol-steps.ts';
import { type PlayNote, PlaySession } from './session.ts';

/** The most steps of each kind in a diagnosis. */
const MOST = { evidence: 6, operations: 12, elections: 3, votes: 4, faults: 4, faultsOfChart: 40 } as const;

/**
 * Replays a failed run, and selects the few steps that led to its failure: what happened to the entry or the operations
 * in dispute, the elections since then, and the faults. The selection is a heuristic; `explain` measures which steps
 * matter.
 * @param failure that of the run. It names the nodes and the entry
 */
export function diagnose(options: SimulationOptions, failure: string): Diagnosis {
  const index = options.protocol ? null : Number(/(?:entry #|\bindex = )(\d+)/.exec(failure)?.[1]) || null;
  const chart = options.protocol && new ProtocolSteps();
  const session = new PlaySession(options, 0, chart?.sink);
  // The session would read the messages as Raft's.
  if (chart) session.run.network.onTransit = null;
  const entryNotes = index === null ? [] : followEntry(session, index);
  session.advance(Number.POSITIVE_INFINITY);

  const { verdict, faults, history } = session.run.run();
  const extraRequests = history
    .filter(({ process, f }) => process === 'nemesis' && f === EXTRA_REQUEST)
    .map((event) => ({ atMs: event.timeMs, text: historyText(event, '') }));
  const isFromHistory = verdict.headlines.some((headline) => headlineText(headline) === failure);
  const contradiction = isFromHistory ? verdict.contradictions[0] : undefined;
  const summary = summarize(failure, contradiction).map((sentence) => sentence.replace(/\.?$/, '.'));
  const nodes = namesIn(summary.join(' ')).filter((name) => session.run.cluster.names.includes(name));
  // Such an anomaly has no time, and lists its own events.
  if (isFromHistory && contradiction === undefined) {
    const steps = chart ? toSteps([...listAllFaults(session.notes, faults), ...extraRequests]) : [];
    return { summary, nodes, index, t: roundTime(session.nowMs), steps };
  }

  const evidence = contradiction === undefined ? entryNotes : notesOn(contradiction);
  const t = (contradiction && evidence.at(-1)?.atMs) ?? session.nowMs;
  const notes = session.notes.filter(({ atMs }) => atMs <= t);
  const elections = selectElections(notes, nodes, evidence[0]?.atMs);
  const votes = isFromHistory ? [] : selectVotes(notes, elections.at(-1)?.term);
  const last = notes.findLast(({ node }) => node !== undefined && nodes.includes(node));
  const disputedMs = Math.min(
    ...(contradiction?.operations.map(({ invocation }) => invocation.timeMs) ?? []),
  );
  const transitions = [
    ...notes.filter((note) => note === last || elections.includes(note) || votes.includes(note)),
    ...(chart?.select(contradiction?.operations.slice(-MOST.evidence) ?? [], nodes, disputedMs, t) ?? []),
  ];
  const involved = [...nodes, ...votes.flatMap(({ node }) => node ?? [])];
  const sinceMs = (evidence[0] ?? transitions[0])?.atMs ?? 0;
  const steps = toSteps([
    ...transitions,
    // The steps of a chart show its replies.
    ...(chart
      ? [...listAllFaults(notes, faults), ...extraRequests.filter(({ atMs }) => atMs <= t)]
      : [...evidence.slice(-MOST.evidence), ...selectFaults(notes, faults, involved, sinceMs)]),
  ]);
  const diagnosis = { summary, nodes, index, t: roundTime(t), steps };
  if (contradiction !== undefined) return { ...diagnosis, operations: describeOperations(contradiction) };
  if (chart === undefined) return diagnosis;
  const down = session.run.cluster.hosts.filter(({ isDown }) => isDown).map(({ name }) => name);
  return { ...diagnosis, states: chart.describeStates(down) };
}

function toSteps(notes: readonly Pick<ProtocolStep, 'atMs' | 'text' | 'brief'>[]): Diagnosis['steps'] {
  return notes
    .toSorted((a, b) => a.atMs - b.atMs)
    .map(({ atMs, text, brief }) => ({ t: roundTime(atMs), text, ...(brief && { brief }) }));
}

/** The violated rule, and how it was violated, unless the rule already says that. */
function summarize(failure: string, contradiction: Contradiction | undefined): string[] {
  if (contradiction === undefined) return failure.split(/\. (.*)/s, 2);
  return failure.includes(contradiction.title) ? [failure] : [failure, contradiction.title];
}

/** Selects the latest election that each of these nodes has won, and all elections since this time. */
function selectElections(
  notes: readonly PlayNote[],
  nodes: readonly string[],
  sinceMs = Number.POSITIVE_INFINITY,
): PlayNote[] {
  const wins = notes.filter(
    ({ rule }) => rule?.state === 'raft.candidate.vote' && rule.guard === 'hasMajority',
  );
  const own = nodes.map((name) => wins.findLast(({ node }) => node === name));
  return wins.filter((win) => own.includes(win) || win.atMs >= sinceMs).slice(-MOST.elections);
}

function selectVotes(notes: readonly PlayNote[], term: number | undefined): PlayNote[] {
  return notes.filter((note) => note.rule?.guard === 'mayVoteFor' && note.term === term).slice(-MOST.votes);
}

/** The beginning of a fault, with its end in the text. `endMs` is infinite for a fault that never ends. */
type FaultNote = PlayNote & { readonly endMs: number };

function describeFaults(notes: readonly PlayNote[], bands: readonly FaultBand[]): FaultNote[] {
  return notes.flatMap((note) => {
    const band = note.band === undefined ? undefined : bands[note.band];
    if (band === undefined) return [];
    const { fault, fromMs, toMs } = band;
    // A crash without a duration is one for good.
    if (toMs === null || (fault === 'kill' && toMs === fromMs))
      return { ...note, endMs: Number.POSITIVE_INFINITY };
    const text = toMs === fromMs ? note.text : note.text.replace(/\.$/, `, until ${virtualTimeText(toMs)}.`);
    return { ...note, text, endMs: toMs };
  });
}

/**
 * Lists the faults of a user's protocol. Any of them may be the cause, since a node can depend on any other, and a crash
 * long ago may have erased its state. Of a very long list, the earliest faults that have ended are only counted.
 */
function listAllFaults(
  notes: readonly PlayNote[],
  bands: readonly FaultBand[],
): Pick<PlayNote, 'atMs' | 'text'>[] {
  const faults = describeFaults(notes, bands);
  const omitted = faults.slice(0, -MOST.faultsOfChart).filter(({ endMs }) => Number.isFinite(endMs));
  const [first] = omitted;
  if (first === undefined) return faults;
  const text = `… ${counted(omitted.length, 'earlier fault')}. --verbose lists them, and --explain finds those that matter.`;
  return [{ atMs: first.atMs, text }, ...faults.filter((fault) => !omitted.includes(fault))];
}

/**
 * Selects the faults of these nodes that lasted beyond this time, and all faults that never ended.
 * @param nodes the most important one first
 */
function selectFaults(
  notes: readonly PlayNote[],
  bands: readonly FaultBand[],
  nodes: readonly string[],
  sinceMs: number,
): PlayNote[] {
  const faults = describeFaults(notes, bands).filter(({ atMs, endMs }) => endMs >= sinceMs && endMs > atMs);
  const byImportance = nodes.flatMap((name) =>
    faults.filter(({ text }) => namesIn(text).includes(name)).reverse(),
  );
  const permanent = faults.filter(({ endMs }) => !Number.isFinite(endMs));
  return [...new Set([...[...new Set(byImportance)].slice(0, MOST.faults), ...permanent])];
}

/** Notes when leaders append and commit an entry at this index, and when followers replace it. The list grows with the run. */
function followEntry({ run }: PlaySession, index: number): PlayNote[] {
  const notes: PlayNote[] = [];
  const termIn = (log: Log) =>
    index >= log.base.index && index <= lastIndex(log) ? termAt(log, index) : null;
  const describe = (step: ActorStep): string | null => {
    const { context: before } = step.before as { readonly context: RaftContext };
    const { context } = step.snapshot as { readonly context: RaftContext };
    const [old, term] = [termIn(before.log), termIn(context.log)];
    if (term === null) return null;
    const entry = `entry #${index} of term ${term}`;
    if (old !== null && old !== term) return `replaces its entry of term ${old} with ${entry}.`;
    if (context.leader !== context.settings.id) return null;
    if (old === null) return `appends ${entry} to its log.`;
    if (before.commitIndex >= index || context.commitIndex < index) return null;
    const holders = run.cluster.hosts
      .filter(({ diskChecker }) => termIn(diskChecker.durable.log) === term)
      .map(({ name }) => name);
    return `commits ${entry}, as the leader of term ${context.term}. It is on disk at ${inWords(holders, 'and') || 'no node'}.`;
  };
  const { onWatch } = run;
  run.onWatch = (host, step) => {
    onWatch?.(host, step);
    const text = step.actor === 'raft' && step.before !== null ? describe(step) : null;
    if (text !== null) notes.push({ atMs: run.schedule.nowMs, kind: 'step', text: `${host.name} ${text}` });
  };
  return notes;
}

/** One line for each operation, with the reason why it must precede the next one if they form a cycle. */
function describeOperations({ operations, labels, remarks, cycle }: Contradiction): string[] {
  const lines = operations.map((operation, i) => {
    const text =
      labels === undefined ? describeOperation(operation) : `${labels[i]}  (${originOf(operation)})`;
    const remark = cycle?.[i]?.reason ?? remarks?.[i];
    return remark === undefined ? text : `${text}: ${remark}`;
  });
  const hidden = lines.length - MOST.operations;
  return hidden > 0 ? [`… ${hidden} earlier`, ...lines.slice(hidden)] : lines;
}

/** The outcomes of the operations that contradict each other, oldest first. */
function notesOn({ operations }: Contradiction): PlayNote[] {
  return operations
    .map(({ invocation, completion }) => completion ?? invocation)
    .map((event): PlayNote => ({ atMs: event.timeMs, kind: 'client', text: historyText(event, '') }))
    .sort((a, b) => a.atMs - b.atMs);
}

/** The names of simulated nodes in a text, each once. */
function namesIn(text: string): string[] {
  return [...new Set(text.match(/\bn\d+\b/g))];
}
