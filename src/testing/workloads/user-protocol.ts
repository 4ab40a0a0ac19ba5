import { greatest } from 'd3-array';
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import type {
  ClusterStatus,
  NodeSnapshots,
  ProtocolDefinition,
} from '../../maelstrom/protocol/definition.ts';
import type { Step } from '../../maelstrom/protocol/node-actor.ts';
import { deepFreeze } from '../../maelstrom/protocol/values.ts';
import { counted, messageOf } from '../../util/format.ts';
import { UsageError } from '../../util/usage.ts';
import { WORKLOADS } from '../workloads/index.ts';
import { outcomeBy } from '../workloads/maelstrom.ts';
import type { Call, Workload } from '../workloads/workload.ts';

/** What `check`, `sim` and `test` have in common when they judge a user's protocol. */

export type ProtocolProperty = ProtocolDefinition['properties'][number];

export function isLiveness({ kind }: ProtocolProperty): boolean {
  return kind === 'eventually' || kind === 'eventuallyAlways';
}

/**
 * How long a run goes on after the faults have ended. A goal must be reached before the deadline, and that of
 * `eventuallyAlways` must then hold for `stableMs`.
 * @param longestDelayMs the longest delay of the timers that the nodes have used
 */
export function livenessHorizon(longestDelayMs: number) {
  return {
    deadlineMs: Math.max(60_000, 20 * longestDelayMs),
    stableMs: Math.max(10_000, 3 * longestDelayMs),
  };
}

/** The assumptions of a protocol, as each verdict repeats them. */
export function describeAssumptions({
  network,
  failures,
}: Pick<ProtocolDefinition, 'network' | 'failures'>): string {
  const links = [
    network.lossy ? 'lossy' : 'not lossy',
    network.duplicating ? 'duplicating' : 'not duplicating',
    network.ordered ? 'ordered' : 'not ordered',
  ];
  return `the network is ${links.join(', ')}; failures are ${failures}`;
}

/**
 * Lists the states and messages of a chart and its children that no run has reached.
 * @param reached as `NodeActor` collects it
 */
export function listUnreached(node: AnyStateMachine, reached: ReadonlySet<AnyStateNode | string>): string[] {
  const descendants = (state: AnyStateNode): AnyStateNode[] =>
    Object.values(state.states).flatMap((child) => [child, ...descendants(child)]);
  // XState does not report the transitions that a machine takes at its start.
  const isTransient = ({ type, always }: AnyStateNode) =>
    type === 'history' || always?.some(({ guard }) => !guard);
  const machines = new Set([node]);
  const unreached: string[] = [];
  for (const machine of machines) {
    const all = descendants(machine.root);
    const invoked = [machine.root, ...all].flatMap(({ config }) => config.invoke ?? []).map(({ src }) => src);
    for (const logic of [...Object.values(machine.implementations.actors), ...invoked])
      if ('root' in Object(logic)) machines.add(logic as AnyStateMachine);
    const owner = machine === node ? '' : ` of ${machine.id}`;
    for (const state of all.filter((one) => !reached.has(one) && !isTransient(one)))
      unreached.push(`the state "${state.path.join('.')}"${owner}`);
    for (const type of machine.events.filter((one) => !reached.has(one) && !/^xstate\.|\*/.test(one)))
      unreached.push(`the message "${type}"`);
  }
  return [...new Set(unreached)];
}

/** Describes a context or a message of a strict step that has more than `maxValues`; null if there is none. */
export function findOversized(
  { transitions, sent }: Pick<Step, 'transitions' | 'sent'>,
  maxValues: number,
): string | null {
  const describe = (what: string) => `${what} has grown beyond ${counted(maxValues, 'value')}`;
  for (const { snapshot } of transitions) {
    const { context } = Object(snapshot);
    if (deepFreeze(context) <= maxValues) continue;
    return describe(
      `a context with the field "${greatest(Object.keys(context), (name: string) => deepFreeze(context[name]))}"`,
    );
  }
  const message = sent.find(({ body }) => deepFreeze(body) > maxValues);
  return message === undefined ? null : describe(`the message "${message.body.type}"`);
}

/** The default size of a cluster in `sim` and `check`: three nodes, or as many as the requests name. */
export function countNodes({ requests }: ProtocolDefinition): number {
  return Math.max(3, ...requests.map(([node]) => Number(/^n(\d)$/.exec(node)?.[1] ?? 0)));
}

/** @throws UsageError if a request is for a node that does not exist */
export function checkReceivers({ requests }: ProtocolDefinition, nodes: readonly string[]): void {
  const stray = requests.find(([node]) => !nodes.includes(node));
  if (stray === undefined) return;
  throw new UsageError(
    `"requests" names the node "${stray[0]}", and this run has ${nodes.join(', ')}`,
    'name one of these, or change --nodes',
  );
}

/** @throws UsageError if the property throws, or returns a promise */
export function evaluate(
  { name, holds }: ProtocolProperty,
  nodes: NodeSnapshots,
  status: ClusterStatus,
): boolean {
  let result: unknown;
  try {
    result = holds(nodes, status);
  } catch (error) {
    throw new UsageError(
      `the property "${name}" throws: ${messageOf(error)}`,
      `it gets an object with the snapshots of ${Object.keys(nodes).join(', ')}`,
    );
  }
  if (result instanceof Promise)
    throw new UsageError(`the property "${name}" returns a promise`, 'remove "async", and return a boolean');
  return Boolean(result);
}

/** The protocol's workload. Without one, clients send its requests, and only its properties judge a run. */
export function workloadOf({ workload, requests }: ProtocolDefinition): Workload {
  const named = WORKLOADS.find(({ name }) => name === workload);
  if (named !== undefined) return named;
  const script = requests.map(([node, request]): Call => ({ node, request, operation: { f: request.type } }));
  return {
    name: 'requests',
    help: 'the requests of a protocol',
    replies: Object.fromEntries(requests.map(([, { type }]) => [type, []])),
    needs: 'one',
    mix: {},
    script,
    clients: () => ({
      next: (client) => script[client] as Call,
      ended: (_client, _call, reply) => outcomeBy(reply, false, ({ type }) => type),
      finalCalls: () => [],
    }),
    check: () => ({
      valid: true,
      headlines: [],
      anomalies: [],
      contradictions: [],
      figures: [],
      details: {},
    }),
  };
}
