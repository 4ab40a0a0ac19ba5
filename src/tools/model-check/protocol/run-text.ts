import { sum } from 'd3-array';
import type { ClientCall } from '../../../core/maelstrom/protocol/definition.ts';
import { listDroppedActions } from '../../../core/maelstrom/protocol/dropped-action.ts';
import { isClient } from '../../../core/maelstrom/protocol/node-actor.ts';
import { durationText } from '../../../core/runtime/introspection/labels.ts';
import { counted } from '../../../core/util/format.ts';
import { describeFaults } from '../../steps/faults.ts';
import {
  FAULTS_END,
  fitSentence,
  foldRepeats,
  formatSection,
  formatSteps,
  type Row,
} from '../../steps/print.ts';
import {
  createStep,
  describeInFlight,
  describeMessage,
  describeNode,
  describeSends,
  describeTimer,
  describeUnhandled,
  listMissingReenters,
  type Step,
} from '../../steps/record.ts';
import { describeBody } from '../../steps/values.ts';
import { MAX_DRAWS } from './choices.ts';
import {
  type Counterexample,
  listTakenSteps,
  recordTrace,
  type TakenStep,
  tallyMessages,
  toFaultFreeStep,
  toStep,
} from './counterexample.ts';
import type { Miss } from './fault-free-run.ts';
import { isIgnored, type ProtocolModel } from './model.ts';
import {
  type CheckedCluster,
  type InternedMessage,
  nameOfProcess,
  READINGS,
  roleOfProcess,
} from './processes.ts';

/** A run of the model checker, for people. */

/** A line above so many steps of a run. */
export type Heading = { readonly text: string; readonly steps: number };

/** More lost messages than this are listed without their fields. */
const MAX_LOSSES = 3;
/** The number of steps to show before and after the arrival of a request that gets no reply. */
const AROUND_LOST_REQUEST = 4;

/** The steps of a run, and the state at its end. */
export function formatRun(
  model: ProtocolModel,
  found: Counterexample,
  stages: readonly Heading[] = [],
): string {
  const { run, miss, explanation, needs = [] } = found;
  const { history } = listTakenSteps(found);
  const { duplicates, undelivered } = tallyMessages(model, run);
  const starts = history.length - run.transitions.length;
  const steps = history.map((one, index) => {
    const step = describeTakenStep(model, one);
    return duplicates.includes(index - starts) ? { ...step, event: `${step.event} (duplicate)` } : step;
  });
  const rows: Row[] = steps.splice(0, steps.length - sum(stages, (stage) => stage.steps));
  for (const stage of stages) rows.push({ text: stage.text }, ...steps.splice(0, stage.steps));
  if (miss !== null) rows.push(...describeMiss(model, found, miss, undelivered));
  const reactions = [...history.flatMap(({ reaction }) => reaction ?? []), ...(miss?.steps ?? [])];
  const unhandled = new Set(
    reactions.flatMap(({ input, taken, sent, before }) =>
      input.type === 'message' && taken.length + sent.length === 0
        ? describeUnhandled(input.body, before.snapshots)
        : [],
    ),
  );
  const hasIgnored = reactions.some(
    (one) => one.input.type === 'message' && one.input.src === miss?.waitingClient && isIgnored(one),
  );
  const { protocol, nodes } = model.reactions.cluster;
  const crashed = history.flatMap(({ cause, before }) =>
    cause.type === 'crash' ? nodes[before.process]! : [],
  );
  const notes = [
    hasIgnored && miss?.ifIgnored ? `${explanation} ${miss.ifIgnored}.` : (explanation ?? ''),
    ...unhandled,
    ...listMissingReenters(reactions.map((one) => ({ ...one, after: one.after.snapshots }))),
    ...listDroppedActions(() => recordTrace(model, found, null, () => true)).map(fitSentence),
    ...describeFaults(protocol, nodes, { network: needs, crashed, areNeeded: stages.length === 0 }).map(
      fitSentence,
    ),
  ];
  return [
    formatSteps(rows).join('\n') || 'This happens at the start.',
    rows.length === 0 ? '' : describeEnd(model, found).join('\n'),
    ...notes,
  ]
    .filter(Boolean)
    .join('\n\n');
}

/** The run without faults that follows the steps of the search. */
function describeMiss(
  model: ProtocolModel,
  found: Counterexample,
  miss: Miss,
  undelivered: readonly InternedMessage[],
): Row[] {
  const { faultFree, loop } = listTakenSteps(found);
  const { locals } = found.run.worlds.at(-1)!;
  const lost = [...new Set(undelivered)].filter(
    (one) => model.mayLose(one) || !locals[model.indexOf(one.dest)]?.queue.includes(one),
  );
  const rows: Row[] = [];
  const remark = (text: string) => rows.push({ text });
  const add = (part: readonly TakenStep[]) =>
    rows.push(...foldRepeats(part.map((one) => describeTakenStep(model, one))));
  for (const [receiver, own] of Map.groupBy(lost, ({ dest }) => dest)) {
    const texts = own.map((one) =>
      lost.length > MAX_LOSSES ? `${one.body.type} from ${one.src}` : describeMessage(one),
    );
    remark(`${receiver}  never gets ${texts.join(', ')}`);
  }
  for (const name of miss.away) remark(`${name}  goes down, or is cut off, for good`);
  if (faultFree.length + loop.length > 0) remark(FAULTS_END);
  add(faultFree);
  const arrival = miss.steps.findLastIndex(
    ({ input }) => input.type === 'message' && input.src === miss.waitingClient,
  );
  // A client chart that has not given up repeats its request, so its first steps show enough.
  const client = miss.waitingClient === undefined ? -1 : model.indexOf(miss.waitingClient);
  const isRepeated = miss.steps.findLast(({ after }) => after.process === client)?.after.session?.open;
  if (arrival >= faultFree.length && !isRepeated) {
    const first = Math.max(faultFree.length, arrival - AROUND_LOST_REQUEST);
    if (first > faultFree.length) remark(`${counted(first - faultFree.length, 'step')} later:`);
    add(miss.steps.slice(first, arrival + AROUND_LOST_REQUEST).map(toFaultFreeStep));
  }
  if (miss.loopStart !== null && found.calls === undefined)
    remark(loop.length === 0 ? 'and nothing more can happen' : 'and then, forever:');
  else if (faultFree.length < miss.steps.length)
    remark(`and so on, for ${counted(miss.steps.length, 'step')} and ${durationText(miss.elapsedMs)}`);
  add(loop);
  return rows;
}

function describeEnd(model: ProtocolModel, { run, miss, calls }: Counterexample): string[] {
  const { cluster } = model.reactions;
  const { locals, shared } = run.worlds.at(-1)!;
  const replies = describeReplies(cluster, calls ?? shared.history.calls);
  if (miss !== null && calls !== undefined)
    return formatSection(
      typeof cluster.protocol.workload === 'string' ? 'The replies, with the final reads:' : 'The replies:',
      replies,
    );
  const last = locals.map(({ state }) => state);
  const steps = miss?.steps.slice(0, miss.loopStart ?? undefined) ?? [];
  for (const { after } of steps) last[after.process] = after;
  // The state of a client chart matters only while it is busy.
  const states = last
    .filter(({ process, session }) => process < cluster.nodes.length || session?.open)
    .map(({ process, snapshots, timerEvents }) =>
      describeNode(
        labelOf(cluster, process)!,
        snapshots,
        locals[process]?.isDown === true,
        miss && timerEvents.keys(),
      ),
    );
  if (miss === null) return formatSection('In the end:', [...states, ...replies]);
  const title = steps.length < miss.steps.length ? 'Before and after each round of the loop:' : 'In the end:';
  return formatSection(title, [...states, describeInFlight(miss.inFlight)]);
}

/** A final read may be repeated, so equal lines are shown once. */
function describeReplies({ protocol }: CheckedCluster, calls: readonly ClientCall[]): string[] {
  const lines = calls.flatMap(({ client, node, request, reply }) => {
    if (reply === null) return [];
    // A chart may have got its reply from any node.
    return `${client}  got ${describeBody(reply)} ${protocol.client === null ? `from ${node}` : `for ${describeBody(request)}`}`;
  });
  return lines.filter((line, index) => line !== lines[index - 1]);
}

/** The name of a node with its role, or that of a client chart. */
function labelOf(cluster: CheckedCluster, process: number): string | null {
  const name = nameOfProcess(cluster, process);
  const role = roleOfProcess(cluster, process)?.name;
  return role ? `${name} (${role})` : name;
}

/** The record of a step of the search, or of a fault-free run. */
export function describeTakenStep(model: ProtocolModel, taken: TakenStep): Step {
  const { before, reaction } = taken;
  const { cluster } = model.reactions;
  const { actor, choices = [] } = toStep(model, taken);
  const readings = choices
    .filter(({ source }) => source in READINGS)
    .slice(0, MAX_DRAWS)
    .map(({ source, value }) => `, ${source} = ${value}`);
  const node = labelOf(cluster, before.process) ?? actor;
  const event = describeCause(taken) + readings.join('');
  if (reaction === null) return createStep(node, event);
  const { after, sent, error } = reaction;
  if (error !== null) return { ...createStep(node, event), changes: ['FAILS'] };
  if (before.process === cluster.nodes.length) {
    const sends = isClient(actor)
      ? describeSends(sent)
      : sent.map(({ body }) => `replies ${describeBody(body)}`);
    return { ...createStep(node, event), sends };
  }
  const completion = (before.session && after.session?.replies[before.session.replies.length]) ?? null;
  return createStep(node, event, {
    ...reaction,
    before: before.snapshots,
    after: after.snapshots,
    completion,
    hasClientCharts: cluster.protocol.client !== null,
  });
}

function describeCause({ cause, before }: TakenStep): string {
  if (cause.type === 'message') return describeMessage(cause);
  if (cause.type === 'operation') return `begins ${describeBody(cause.request)}`;
  if (cause.type === 'start') return 'starts';
  if (cause.type === 'restart') return 'restarts';
  if (cause.type === 'elapse') return 'time passes';
  if (cause.type === 'crash') return cause.restarts ? 'crashes and restarts' : 'crashes';
  if (cause.type === 'loss') return `never gets ${describeMessage(cause.message)}`;
  return describeTimer(cause.name, before.snapshots);
}
