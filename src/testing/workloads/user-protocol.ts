import { greatest } from 'd3-array';
import type { AnyEventObject, AnyStateMachine, AnyStateNode } from 'xstate';
import type { Mode } from '../../../machines/conflict-store/operations.ts';
import { ERROR } from '../../../machines/operations.ts';
import {
  type ClusterStatus,
  listClients,
  type NodeSnapshots,
  type ProtocolDefinition,
  type ScriptedRequest,
} from '../../maelstrom/protocol/definition.ts';
import type { Step } from '../../maelstrom/protocol/node-actor.ts';
import { deepFreeze, toJsonText } from '../../maelstrom/protocol/values.ts';
import { counted, messageOf } from '../../util/format.ts';
import { UsageError } from '../../util/usage.ts';
import type { HistoryEvent } from '../histories/history.ts';
import { WORKLOADS } from './index.ts';
import { outcomeBy } from './maelstrom.ts';
import { listMachines, listStates } from './transition-coverage.ts';
import {
  type Call,
  type Clients,
  hasFinalReads,
  type ProtocolWorkload,
  toBasic,
  type Workload,
} from './workload.ts';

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

/**
 * The assumptions of a protocol, as each verdict repeats them.
 * @param losses a bound on lost messages that replaces the protocol's own assumption
 */
export function describeAssumptions(
  { network, failures }: Pick<ProtocolDefinition, 'network' | 'failures'>,
  losses: number | null = null,
): string {
  const lossy = network.lossy ? 'lossy' : 'not lossy';
  const links = [
    losses === null ? lossy : `lossy for at most ${counted(losses, 'message')}`,
    network.duplicating ? 'duplicating' : 'not duplicating',
    network.ordered ? 'ordered' : 'not ordered',
    ...(network.synchronous ? ['synchronous'] : []),
  ];
  return `the network is ${links.join(', ')}; failures are ${failures}`;
}

/** XState does not report the transitions that a machine takes at its start, so only the chart shows these states. */
function isAlwaysLeft({ always }: AnyStateNode): boolean {
  return always?.some(({ guard }) => !guard) ?? false;
}

/**
 * Names the states that a step enters and leaves again. Properties see only the snapshots between steps.
 * @param passedThrough as `NodeActor` collects it
 */
export function listTransient(node: AnyStateMachine, passedThrough: ReadonlySet<AnyStateNode>): string[] {
  const passed = new Set([...passedThrough].map(({ id }) => id));
  const names = [...listMachines(node)].flatMap(([{ root }, owner]) =>
    listStates(root)
      .filter((state) => state !== root && (passed.has(state.id) || isAlwaysLeft(state)))
      .map(({ path }) => `"${path.join('.')}"${owner}`),
  );
  return [...new Set(names)];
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
export function countNodes(protocol: ProtocolDefinition): number {
  return Math.max(
    3,
    ...listClients(protocol)
      .flat()
      .map(([node]) => Number(/^n(\d)$/.exec(node)?.[1] ?? 0)),
  );
}

/** @throws UsageError if nothing would judge a run. Only `actorum node` takes such a protocol */
export function requireWorkloadOrProperties({ workload, properties }: ProtocolDefinition): void {
  if (workload === null && properties.length === 0)
    throw new UsageError('protocol() has nothing to check', 'give it a workload, or requests and properties');
}

/** @throws UsageError if a request is for a node that does not exist */
export function checkReceivers(protocol: ProtocolDefinition, nodes: readonly string[]): void {
  const stray = listClients(protocol)
    .flat()
    .find(([node]) => !nodes.includes(node));
  if (stray === undefined) return;
  throw new UsageError(
    `"requests" names the node "${stray[0]}", and this run has ${nodes.join(', ')}`,
    nodes[0] === 'n0'
      ? '--node-count counts from n0, as in Maelstrom; name one of these, or use --nodes'
      : 'name one of these, or change --nodes',
  );
}

/** A property has read the history in a search that does not keep all of it. */
export class HistoryNeeded extends Error {}

/** @throws UsageError if the property throws, or returns a promise */
export function evaluate(
  { name, holds }: ProtocolProperty,
  nodes: NodeSnapshots,
  status: ClusterStatus,
): boolean {
  return callPredicate(`the property "${name}"`, nodes, () => holds(nodes, status));
}

/**
 * Whether a state satisfies the protocol's constraint, if there is one.
 * @throws UsageError if `within` throws, or returns a promise
 */
export function isWithin(
  { within }: ProtocolDefinition,
  nodes: NodeSnapshots,
  status: Pick<ClusterStatus, 'down'>,
): boolean {
  return within === null || callPredicate('"within"', nodes, () => within(nodes, status));
}

function callPredicate(subject: string, nodes: NodeSnapshots, call: () => unknown): boolean {
  let result: unknown;
  Object.freeze(nodes);
  try {
    result = call();
  } catch (error) {
    if (error instanceof HistoryNeeded) throw error;
    throw new UsageError(
      `${subject} throws: ${messageOf(error)}`,
      `it gets an object with the snapshots of ${Object.keys(nodes).join(', ')}, and must not change its arguments`,
    );
  }
  if (result instanceof Promise)
    throw new UsageError(`${subject} returns a promise`, 'remove "async", and return a boolean');
  return Boolean(result);
}

/**
 * The request that a client sends after these replies, and its receiver; null if the client is done.
 * @throws UsageError if the user's function throws, or returns no body
 */
export function nextRequest(
  requests: readonly ScriptedRequest[],
  replies: readonly AnyEventObject[],
): { readonly node: string; readonly request: AnyEventObject } | null {
  const next = requests[replies.length];
  if (next === undefined || !replies.every(isResult)) return null;
  const [node, body] = next;
  try {
    const request = typeof body === 'function' ? body(...replies) : body;
    if (typeof request?.type !== 'string') throw new Error(`it is ${JSON.stringify(request)}`);
    return { node, request: JSON.parse(toJsonText(request, 'it')) };
  } catch (error) {
    throw new UsageError(
      `"requests" has no valid body for ${node} after the replies ${JSON.stringify(replies)}: ${messageOf(error)}`,
      'a body is JSON with a "type", or a function that gets the earlier replies as its arguments and returns that',
    );
  }
}

function isResult({ type, code }: AnyEventObject): boolean {
  return type !== 'error' || code === ERROR.keyDoesNotExist || code === ERROR.preconditionFailed;
}

/** The types of those requests whose bodies are not computed. */
export function listRequestTypes(protocol: ProtocolDefinition): string[] {
  return listClients(protocol)
    .flat()
    .flatMap(([, body]) => (typeof body === 'function' ? [] : [body.type]));
}

/** A conflict store is tested with version vectors if it has their requests, unless its own clients send `write`. */
export function defaultModeOf(protocol: ProtocolDefinition): Mode {
  const sent = listRequestTypes(protocol);
  const types = sent.includes('write') ? sent : [...sent, ...protocol.node.events];
  return types.some((type) => type.startsWith('vv_')) ? 'vv' : 'lww';
}

const FIRST_UNUSED_PROCESS = 1_000_000;

/**
 * In an eventually consistent store, a node that stays down takes along what only it knew. This makes the outcomes of
 * its operations unknown.
 */
export function excuseStopped(
  workload: Workload,
  history: readonly HistoryEvent[],
  stopped: readonly string[],
): readonly HistoryEvent[] {
  if (workload.needs !== 'one' || !hasFinalReads(workload)) return history;
  // An unknown outcome ends its process, so each of these operations gets an unused number.
  const processes = new Map<HistoryEvent['process'], number>();
  return history.map((event) => {
    const { ts: _, type, ...fields } = event;
    if (!stopped.includes(event.node ?? '')) return event;
    if (type === 'invoke') processes.set(event.process, FIRST_UNUSED_PROCESS + event.index);
    return { ...fields, type: type === 'ok' ? 'info' : type, process: Number(processes.get(event.process)) };
  });
}

/** The protocol's workload. Without one, clients send its requests, and only its properties judge a run. */
export function workloadOf(
  protocol: ProtocolDefinition,
  mode: string = defaultModeOf(protocol),
): ProtocolWorkload {
  const named = WORKLOADS.find((one) => one.name === protocol.workload && (one.mode ?? mode) === mode);
  if (named !== undefined) return toBasic(named);
  const first = createScriptedClients(protocol);
  return {
    name: 'requests',
    help: 'the requests of a protocol',
    rule: 'any reply is allowed',
    // The types of computed requests are not known yet.
    replies: { '*': [] },
    needs: 'one',
    mix: {},
    script: protocol.requests.map((_, client) => first.next(client)),
    clients: () => createScriptedClients(protocol),
    toOperations: () => [],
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

function createScriptedClients(protocol: ProtocolDefinition): Clients {
  const clients = listClients(protocol);
  const replies = clients.map((): AnyEventObject[] => []);
  const findNext = (client: number) => nextRequest(clients[client] ?? [], replies[client] ?? []);
  return {
    next(client) {
      const { node, request } = findNext(client)!;
      return { node, request, operation: { f: request.type } } satisfies Call;
    },
    continues: (client) => findNext(client) !== null,
    ended(client, _call, reply) {
      const timeout = { type: 'error', code: ERROR.timeout };
      replies[client]?.push(typeof reply === 'string' ? timeout : withoutIds(reply));
      return outcomeBy(reply, false, ({ type }) => type);
    },
    finalCalls: () => [],
  };
}

/** A body as properties and computed requests see it. It is frozen. */
export function withoutIds({ msg_id: _own, in_reply_to: _request, ...body }: AnyEventObject): AnyEventObject {
  deepFreeze(body);
  return body;
}
