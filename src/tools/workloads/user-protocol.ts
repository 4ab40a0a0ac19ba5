import { greatest } from 'd3-array';
import type { AnyEventObject } from 'xstate';
import type { Mode } from '../../../machines/conflict-store/operations.ts';
import {
  type ClusterStatus,
  hasTransitionFor,
  listCharts,
  listClients,
  type NodeSnapshots,
  type ProtocolDefinition,
  type RoleSnapshots,
  type ScriptedRequest,
} from '../../core/maelstrom/protocol/definition.ts';
import { requireKnownNames } from '../../core/maelstrom/protocol/names.ts';
import type { NodeStep } from '../../core/maelstrom/protocol/node-actor.ts';
import { createClaim } from '../../core/maelstrom/protocol/properties.ts';
import {
  assignRoles,
  countMembers,
  findShortage,
  membersByRole,
  type RoleMembers,
} from '../../core/maelstrom/protocol/roles.ts';
import { deepFreeze } from '../../core/maelstrom/protocol/values.ts';
import { type World, withWorld } from '../../core/platform/virtual-globals.ts';
import { counted, messageOf } from '../../core/util/format.ts';
import { refuseUnknown, UsageError } from '../../core/util/usage.ts';
import { type ChartState, statesOf } from '../../core/xstate/outline.ts';
import type { Assumptions } from '../faults/assumptions.ts';
import type { HistoryEvent } from '../histories/history.ts';
import { WORKLOADS } from './index.ts';
import { outcomeBy } from './maelstrom.ts';
import { createModelWorkload, listOperationTypes, UNCHECKED } from './model-workload.ts';
import { NO_REQUEST, nextRequest, toScriptedReply } from './requests.ts';
import { type Charts, listMachines } from './transition-coverage.ts';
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
  { network, roles, nodeCount, stickyClients }: Assumptions,
  losses: number | null = null,
): string {
  const lossy = network.lossy ? 'lossy' : 'not lossy';
  const links = [
    losses === null ? lossy : `lossy for at most ${counted(losses, 'message')}`,
    network.duplicating ? 'duplicating' : 'not duplicating',
    network.ordered ? 'ordered' : 'not ordered',
    ...(network.synchronous ? ['synchronous'] : []),
  ];
  const { failures } = roles[0]!;
  const byRole = roles.map((role) => `${role.failures} for ${role.name}`).join(', ');
  const isUniform = roles.every((role) => role.failures === failures);
  return [
    `the network is ${links.join(', ')}`,
    `failures are ${isUniform ? failures : byRole}`,
    ...(nodeCount ? [`the cluster has ${counted(nodeCount, 'node')}`] : []),
    ...(stickyClients ? ['each client stays with one node'] : []),
  ].join('; ');
}

/** XState does not report the transitions that a machine takes at its start, so only the chart shows these states. */
function isAlwaysLeft({ always }: ChartState): boolean {
  return always.some(({ guard }) => !guard);
}

/**
 * Names the states that a step enters and leaves again. Properties see only the snapshots between steps.
 * @param passedThrough as `NodeActor` collects it
 */
export function listTransient(charts: Charts, passedThrough: ReadonlySet<ChartState>): string[] {
  const passed = new Set([...passedThrough].map(({ id }) => id));
  const names = [...listMachines(charts)].flatMap(([machine, owner]) =>
    statesOf(machine)
      .filter((state) => state.parent && (passed.has(state.id) || isAlwaysLeft(state)))
      .map(({ name }) => `"${name}"${owner}`),
  );
  return [...new Set(names)];
}

/** Describes a context or a message of a strict step that has more than `maxValues`; null if there is none. */
export function findOversized(
  { transitions, sent }: Pick<NodeStep, 'transitions' | 'sent'>,
  maxValues: number,
): string | null {
  const describe = (what: string) => `${what} has grown beyond ${counted(maxValues, 'value')}`;
  for (const { snapshot } of transitions) {
    const { context } = (snapshot ?? {}) as { context: Record<string, unknown> };
    if (deepFreeze(context) <= maxValues) continue;
    return describe(
      `a context with the field "${greatest(Object.keys(context), (name: string) => deepFreeze(context[name]))}"`,
    );
  }
  const message = sent.find(({ body }) => deepFreeze(body) > maxValues);
  return message === undefined ? null : describe(`the message "${message.body.type}"`);
}

/**
 * The default size of a cluster in `sim` and `check`: the declared one, or else the counts of the roles, or as many as
 * the requests name.
 */
export function countNodes(protocol: ProtocolDefinition): number {
  if (protocol.nodeCount !== null) return protocol.nodeCount;
  return Math.max(
    countMembers(protocol.roles),
    ...listClients(protocol)
      .flat()
      .map(([node]) => Number(/^n(\d)$/.exec(node)?.[1] ?? 0)),
  );
}

/** Whether a command may add nodes by itself. The last role takes them, and if it has only one, it probably does not replicate. */
export function takesMoreNodes({ nodeCount, roles }: Assumptions): boolean {
  return !nodeCount && roles.at(-1)!.count > 1;
}

/** @throws UsageError if nothing would judge a run. Only `actorum node` takes such a protocol */
export function requireWorkloadOrProperties({ workload, properties }: ProtocolDefinition): void {
  if (workload === null && properties.length === 0)
    throw new UsageError('protocol() has nothing to check', 'give it a workload, or requests and properties');
}

/**
 * Returns the protocol for a cluster of these nodes: its requests name nodes in place of roles, and its properties get
 * the snapshots by role.
 * @throws UsageError if a chart has an unknown name, or a role would have no node
 */
export function bindToNodes(protocol: ProtocolDefinition, nodes: readonly string[]): ProtocolDefinition {
  requireKnownNames(protocol);
  const shortage = findShortage(protocol.roles, nodes);
  if (shortage !== null) throw new UsageError(`the protocol ${shortage}`, 'raise the number of nodes');
  const members = membersByRole(protocol.roles, nodes);
  if (Object.keys(members).length === 0) return protocol;
  const withRoles =
    <Status extends object>(predicate: (snapshots: NodeSnapshots, status: Status) => boolean) =>
    (snapshots: NodeSnapshots, status: Status) =>
      predicate(snapshots, new StatusWithRoles(status as ClusterStatus, members, snapshots) as Status);
  return {
    ...protocol,
    requests: listClients(protocol).map((own) =>
      own.map(([name, body]) => [members[name]?.[0] ?? name, body] as const),
    ),
    assuming: protocol.assuming && withRoles(protocol.assuming),
    within: protocol.within && withRoles(protocol.within),
    properties: protocol.properties.map(({ kind, name, holds }) => createClaim(kind, name, withRoles(holds))),
  };
}

/** `check` notes which fields of the status a property reads, so they must not be copied. */
class StatusWithRoles {
  readonly #parts: readonly [ClusterStatus, RoleMembers, NodeSnapshots];

  constructor(...parts: [ClusterStatus, RoleMembers, NodeSnapshots]) {
    this.#parts = parts;
  }

  get down() {
    return this.#parts[0].down;
  }

  get history() {
    return this.#parts[0].history;
  }

  /** Only the goal of a search in stages has this field. */
  get messages() {
    return (this.#parts[0] as { messages?: unknown })?.messages;
  }

  get roles() {
    return groupByRole(this.#parts[1], this.#parts[2]);
  }
}

/** The snapshots of the nodes of each role. */
export function groupByRole(members: RoleMembers, snapshots: NodeSnapshots): RoleSnapshots['roles'] {
  const roles: Record<string, Record<string, NodeSnapshots[string]>> = {};
  for (const role in members) {
    roles[role] = {};
    for (const name of members[role]!) roles[role][name] = snapshots[name]!;
  }
  return roles;
}

/** @throws UsageError if one of these requests is for a node that does not exist */
export function checkReceivers(
  requests: readonly (readonly ScriptedRequest[])[],
  nodes: readonly string[],
): void {
  const stray = requests.flat().find(([node]) => !nodes.includes(node));
  if (stray === undefined) return;
  throw new UsageError(
    `"requests" names the node "${stray[0]}", and this run has ${nodes.join(', ')}`,
    nodes[0] === 'n0'
      ? '--node-count counts from n0, as in Maelstrom; name one of these, or use --nodes'
      : 'name one of these or a role, or change --nodes',
  );
}

/** Whether a workload has requests of this type. One with several modes has those of all modes. */
function hasRequestType(workload: ProtocolDefinition['workload'], type: string): boolean {
  if (typeof workload === 'object')
    return workload !== null && hasTransitionFor({ events: listOperationTypes(workload) }, type);
  return type === 'topology' || listWorkloadTypes(workload).includes(type);
}

function listWorkloadTypes(name: string): string[] {
  const modes = WORKLOADS.filter((workload) => workload.name === name);
  return name === 'echo' ? ['echo'] : modes.flatMap(({ replies }) => Object.keys(replies));
}

/**
 * The requests that `sim` and `test` send beside a workload, for each client that has any: those that are not the
 * workload's, such as a reconfiguration. The workload's own clients write unique values, so none of its requests is added.
 * @param workload the one of this run, which `--workload` may have replaced
 */
export function listExtraRequests(
  protocol: ProtocolDefinition,
  workload: ProtocolDefinition['workload'],
): ScriptedRequest[][] {
  if (workload === null) return [];
  const isExtra = (type: string) =>
    !hasRequestType(workload, type) && !hasRequestType(protocol.workload, type);
  // The history would lack a computed request of the workload, so its client stops there.
  const unlessOfWorkload = ([node, body]: ScriptedRequest): ScriptedRequest => {
    if (typeof body !== 'function') return [node, body];
    const compute = (...replies: AnyEventObject[]) => {
      const request = body(...replies);
      return typeof request?.type !== 'string' || isExtra(request.type) ? request : NO_REQUEST;
    };
    return [node, compute];
  };
  return listClients(protocol)
    .map((own) => {
      const written = own.filter(([, body]) => typeof body !== 'function');
      const extra = written.filter(([, body]) => isExtra((body as AnyEventObject).type));
      // A computed body needs all earlier replies of its client.
      if (extra.length > 0 && extra.length === written.length) return own.map(unlessOfWorkload);
      // Without a model, any request that follows an operation may be another one.
      return typeof workload === 'object' && workload.model === undefined ? [] : extra;
    })
    .filter((own) => own.length > 0);
}

/** The nodes that get a workload's requests: those of the roles that take one of them, or else all. */
export function listServers(
  protocol: ProtocolDefinition,
  workload: ProtocolDefinition['workload'],
  nodes: readonly string[],
): readonly string[] {
  if (workload === null) return nodes;
  const types = typeof workload === 'string' ? listWorkloadTypes(workload) : listOperationTypes(workload);
  const servers = assignRoles(protocol.roles, nodes).flatMap(({ role, members }) =>
    types.some((type) => hasTransitionFor(role.node, type)) ? members : [],
  );
  return servers.length > 0 ? servers : nodes;
}

/**
 * Finds where the clients of `sim` or `test` send their requests.
 * @param protocol the result of `bindToNodes`
 * @param workload replaces that of the protocol
 * @throws UsageError if the run would check nothing, or a request names no node
 */
export function planRequests(
  protocol: ProtocolDefinition,
  nodes: readonly string[],
  workload = protocol.workload,
) {
  if (workload === null) requireWorkloadOrProperties(protocol);
  const extraRequests = listExtraRequests(protocol, workload);
  checkReceivers(workload === null ? listClients(protocol) : extraRequests, nodes);
  return { servers: listServers(protocol, workload, nodes), extraRequests };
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
 * Whether a state satisfies the protocol's assumption or its bound, if it has one.
 * @throws UsageError if the function throws, or returns a promise
 */
export function satisfies(
  protocol: ProtocolDefinition,
  field: 'assuming' | 'within',
  nodes: NodeSnapshots,
  status: Pick<ClusterStatus, 'down'>,
): boolean {
  const condition = protocol[field];
  return condition === null || callPredicate(`"${field}"`, nodes, () => condition(nodes, status));
}

/** A user's predicate has failed. A predicate that has called that one passes this error on. */
class PredicateError extends UsageError {}

function refuseCall(name: string): never {
  throw new Error(
    `it calls ${name}, but must depend only on its arguments; keep times and random values in a context`,
  );
}

/** The nodes have clocks of their own, so a property has none. */
const STATE_ONLY: World = { read: (_source, name) => refuseCall(name), refuse: refuseCall };

/** @throws UsageError that begins with the subject, if the call throws, or returns a promise, a function or a list */
export function callPredicate(subject: string, nodes: NodeSnapshots, call: () => unknown): boolean {
  let result: unknown;
  Object.freeze(nodes);
  try {
    result = withWorld(STATE_ONLY, call);
  } catch (error) {
    if (error instanceof HistoryNeeded || error instanceof PredicateError) throw error;
    const failure = new PredicateError(
      `${subject} throws: ${messageOf(error)}`,
      `it gets an object with the snapshots of ${Object.keys(nodes).join(', ')} in every state from the first, and must not change its arguments`,
    );
    throw Object.assign(failure, { cause: error });
  }
  if (result instanceof Promise)
    throw new PredicateError(`${subject} returns a promise`, 'remove "async", and return a boolean');
  const kind = typeof result === 'boolean' ? null : nameTruthyKind(result);
  if (kind !== null)
    throw new PredicateError(
      `${subject} returns ${kind}, which always counts as true`,
      'return a boolean, as every() and some() do',
    );
  return Boolean(result);
}

/** The results that are true even if they are empty, or if all their items are false. */
function nameTruthyKind(result: unknown): string | null {
  if (typeof result === 'function') return 'a function';
  if (Array.isArray(result)) return 'a list';
  return result instanceof Iterator ? 'an iterator' : null;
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
  const types = sent.includes('write')
    ? sent
    : [...sent, ...listCharts(protocol).flatMap(({ events }) => events)];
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
  if (stopped.length === 0 || workload.needs !== 'one' || !hasFinalReads(workload)) return history;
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
  const { workload, client } = protocol;
  if (typeof workload === 'object' && workload !== null) return createModelWorkload(protocol, workload);
  const named = WORKLOADS.find((one) => one.name === workload && (one.mode ?? mode) === mode);
  if (named !== undefined) return { ...toBasic(named), ...(client !== null && named.withClientCharts) };
  const first = createScriptedClients(protocol);
  return {
    name: 'requests',
    help: 'the requests of a protocol',
    rule: 'any reply is allowed',
    // The types of computed requests are not known yet.
    replies: { '*': [] },
    needs: 'one',
    script: protocol.requests.map((_, index) => first.next(index)),
    clients: () => createScriptedClients(protocol),
    toOperations: () => [],
    check: () => UNCHECKED,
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
      replies[client]?.push(toScriptedReply(reply));
      return outcomeBy(reply, false, ({ type }) => type);
    },
    finalCalls: () => [],
  };
}

/** Returns the number of nodes that a test asks for. @throws UsageError that names the function */
export function readNodeCount(
  caller: string,
  protocol: ProtocolDefinition,
  options: { readonly nodes?: number },
  ...others: string[]
): number {
  if (protocol?.kind !== 'protocol')
    throw new UsageError(`${caller} got no protocol`, 'it takes the result of protocol()');
  refuseUnknown(caller, options, ['nodes', ...others]);
  const { nodes = countNodes(protocol) } = options;
  if (Number.isInteger(nodes) && nodes >= 1) return nodes;
  throw new UsageError(`"nodes" of ${caller} is ${nodes}`, 'it takes a whole number from 1');
}
