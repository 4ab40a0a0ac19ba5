import {
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createActor,
  type EventFromLogic,
  type SnapshotFrom,
  spawnChild,
  stopChild,
} from 'xstate';
import { WORKLOADS } from '../../../../machines/workloads.ts';
import { checkXStateVersion } from '../../runtime/introspection/machines.ts';
import { SERVICE_NAMES } from '../../trace/format.ts';
import { asObject } from '../../util/containers.ts';
import { oneOf, refuseUnknown, UsageError } from '../../util/usage.ts';
import { machineOf } from '../../xstate/outline.ts';
import type { AnyReply, CompletionOf, RequestBody, Requests } from './messages.ts';
import type { Claim } from './properties.ts';
import type { Failures, ProtocolRole, RoleOptions, Tolerance } from './roles.ts';

/** The assumptions of a protocol about the network: what may happen to a message between two nodes. */
export type NetworkAssumptions = {
  /**
   * Whether a message may be lost. If false, only a crash of its sender can lose it. Default: true, unless the network
   * is synchronous.
   */
  readonly lossy: boolean;
  /** Whether a message may arrive more than once. Default: true, unless links are ordered or synchronous. */
  readonly duplicating: boolean;
  /** Whether each link is FIFO, so that a message never overtakes an earlier one on it. Default: false. */
  readonly ordered: boolean;
  /**
   * Whether every message arrives before time passes, and nodes never pause. A timeout then detects only real crashes.
   * Default: false.
   */
  readonly synchronous: boolean;
};

/**
 * One entry of the history: a client's request with its reply. With a client chart, it is an operation with its result.
 * The bodies have no `msg_id` and no `in_reply_to`.
 */
export type ClientCall<Request = AnyEventObject, Reply = AnyEventObject> = {
  readonly client: string;
  readonly node: string;
  readonly request: Request;
  /** Null until the node has replied. */
  readonly reply: Reply | null;
  /** The logical time of the request. `a.end < b.start` means that `a` had its reply before `b` was sent. */
  readonly start: number;
  /** The logical time of the reply. It is `Infinity` until the node has replied. */
  readonly end: number;
};

/** The second argument of a property: the nodes that are down, and the history of the clients' requests. */
export type ClusterStatus<Request = AnyEventObject, Reply = AnyEventObject> = {
  /** The nodes that are down. Each keeps its last snapshot. */
  readonly down: readonly string[];
  /** The requests that have arrived so far, ordered by `start`. */
  readonly history: readonly ClientCall<Request, Reply>[];
};

/** The first argument of a property: the snapshots of all nodes, by their names. */
export type NodeSnapshots<Snapshot = AnyMachineSnapshot> = { readonly [node: string]: Snapshot };

/** The machines of a protocol's roles, by the names of the roles. */
export type RoleCharts = { readonly [role: string]: AnyStateMachine };

/** A part of a property's second argument: the snapshots of each role's nodes, such as `roles.server.n2`. */
export type RoleSnapshots<Charts = RoleCharts> = {
  readonly roles: Charts extends AnyStateMachine
    ? never
    : { readonly [Role in keyof Charts]: NodeSnapshots<SnapshotFrom<Charts[Role]>> };
};

/**
 * One request in the option `requests`, as a pair of its receiver and its body. The receiver is a node, or a role,
 * which stands for its first node. The body may be a function of the replies that the client has received so far.
 * @typeParam Type keeps the `type` that a function returns a literal, while `Body` is still being inferred
 */
export type ScriptedRequest<Body = AnyEventObject, Type extends string = string, Name = string> = readonly [
  node: Name,
  body: Body | ((...replies: AnyEventObject[]) => Body & { type: Type }),
];

/** What a function in `operations` knows about the operation that it creates. */
export type OperationContext = {
  /** The number of this operation among those of all clients, counted from 1. Use it for unique values. */
  readonly serial: number;
  /** The replies that this client has received so far, oldest first. A timeout is an error with code 0. */
  readonly replies: readonly AnyEventObject[];
};

/**
 * The definition of a custom workload: the operations that clients send, and optionally a model. With a model, each
 * history must be linearizable with respect to it (Herlihy and Wing, "Linearizability", 1990).
 * @typeParam Type keeps the `type` that a function returns a literal, while `Body` is still being inferred
 */
export type WorkloadOptions<Body = AnyEventObject, Type extends string = string> = {
  /**
   * The sequential specification: a chart that serves all requests by itself, and replies at once. A request to which it
   * does not reply is blocked in that state. Without a model, only `properties` check the replies, and no request may block.
   */
  readonly model?: AnyStateMachine;
  /**
   * The operations from which a client of `sim` and `test` draws its next one. Each is a body, or a function that
   * returns a body. A function that returns null is skipped.
   */
  readonly operations: readonly (Body | ((context: OperationContext) => (Body & { type: Type }) | null))[];
};

/**
 * The type of the bodies in `requests` and `operations`. These are the operations of the client chart if there is one,
 * and otherwise the events of the nodes.
 */
export type ScriptedBody<Node extends AnyStateMachine, Client extends AnyStateMachine> = [Client] extends [
  never,
]
  ? RequestBody<EventFromLogic<Node>>
  : EventFromLogic<Client> extends infer Event
    ? Event extends { type: 'operation'; request: infer Body }
      ? Body
      : string extends Event[keyof Event & 'type']
        ? AnyEventObject
        : never
    : never;

/**
 * The type of the replies in a history. These are the results with which the client chart completes its operations if
 * there is one, and otherwise the replies that the nodes declare.
 */
export type ScriptedReply<Node extends AnyStateMachine, Client extends AnyStateMachine> = [Client] extends [
  never,
]
  ? AnyReply<EventFromLogic<Node>>
  : CompletionOf<EventFromLogic<Client>>;

/**
 * The type of a receiver in `requests`: the name of a node, or of a role if the protocol has roles.
 * @typeParam Name the names that are given. A computed one is only a `string`, so it is checked when the protocol runs
 */
export type Receiver<Charts, Name extends string = string> = Charts extends AnyStateMachine
  ? string
  : (keyof Charts & string) | `n${number}` | (string extends Name ? Name : never);

/** The union of the types of the machines that the nodes run, over all roles. */
export type NodeChart<Charts> = Extract<
  Charts extends AnyStateMachine ? Charts : Charts[keyof Charts],
  AnyStateMachine
>;

/** A predicate on the state of the whole cluster, as the options `assuming` and `within` take it. */
export type StateCondition<Charts> = (
  nodes: NodeSnapshots<SnapshotFrom<NodeChart<Charts>>>,
  status: Pick<ClusterStatus, 'down'> & RoleSnapshots<Charts>,
) => boolean;

/**
 * The options of `protocol`. It needs either `node` or `roles`.
 * @typeParam Charts the machine of all nodes, or an object with the machine of each role
 */
export type ProtocolOptions<
  Charts extends AnyStateMachine | RoleCharts,
  Type extends string = string,
  Client extends AnyStateMachine = never,
  Name extends string = string,
> = {
  /** The chart that every node runs. It gets a `ProtocolInput`, and each message's body with `src`. */
  readonly node?: Charts;
  /** The context fields of `node` that survive a crash, and come back as `input.stored`. They must be JSON. Default: none. */
  readonly durable?: Charts extends AnyStateMachine ? RoleOptions<Charts>['durable'] & {} : never;
  /**
   * The roles of a protocol whose nodes run different charts. Nodes are assigned to the roles in the order of this
   * object. Each chart gets the members of all roles as `input.roles`.
   */
  readonly roles?: { readonly [Role in keyof Charts]: RoleOptions<Charts[Role]> };
  /**
   * The chart that every client runs. It gets one `operation` event at a time, and ends each with `complete`. Without
   * it, a client sends each request once, and waits for the reply.
   */
  readonly client?: Client;
  /** The workload whose clients and checker `test` and `sim` use. Without it, only `properties` judge a run. */
  readonly workload?: keyof Requests | WorkloadOptions<ScriptedBody<NodeChart<Charts>, Client>, Type>;
  /**
   * The requests that clients send in `check`. Each item stands for one client, and is a request or a list of requests
   * that it sends in sequence. Clients run concurrently. A client stops after any error other than 20 (the key does not
   * exist) and 22 (a precondition has failed).
   *
   * `sim` and `test` send only those of these requests whose types the workload does not have.
   */
  readonly requests?: readonly (
    | ScriptedRequest<ScriptedBody<NodeChart<Charts>, Client>, Type, Receiver<NoInfer<Charts>, Name>>
    | readonly ScriptedRequest<
        ScriptedBody<NodeChart<Charts>, Client>,
        Type,
        Receiver<NoInfer<Charts>, Name>
      >[]
  )[];
  readonly network?: Partial<NetworkAssumptions>;
  /** Whether a crashed node restarts, which is the default, or stays down. With `none`, no node crashes. */
  readonly failures?: Failures;
  /**
   * The number of nodes on which the protocol relies, over all roles. It becomes the default of all commands. Without
   * it, some runs of `sim` have one more node than usual.
   */
  readonly nodeCount?: number;
  /**
   * If true, the protocol relies on each client of `workload.operations` using only one node. Otherwise clients change
   * their node in some runs of `sim`. Default: false.
   */
  readonly stickyClients?: boolean;
  /**
   * The number of nodes that may stay down or cut off while the service remains available, whatever their roles are.
   * Default: 0.
   */
  readonly tolerates?: Tolerance;
  /**
   * If true, the protocol claims no liveness: operations need not complete, and requests need not be served again after
   * faults. Default: false.
   */
  readonly safetyOnly?: boolean;
  /**
   * If true, a node may leave requests unanswered, as does a follower that ignores clients. Some node must still serve
   * each kind of operation, and a client chart must still complete its operations. Default: false.
   */
  readonly mayIgnoreRequests?: boolean;
  /**
   * A condition that the protocol assumes of every state, such as a limit on the nodes that are down. When a run first
   * reaches a state in which it is false, all commands still check the invariants in that state. They judge no property
   * after it.
   */
  readonly assuming?: StateCondition<Charts>;
  /** A bound for `check`, such as one on terms. The search does not go beyond a state for which it is false. */
  readonly within?: StateCondition<Charts>;
  readonly properties?: readonly Claim<
    NodeSnapshots<SnapshotFrom<NodeChart<Charts>>>,
    ClusterStatus<ScriptedBody<NodeChart<Charts>, Client>, ScriptedReply<NodeChart<Charts>, Client>> &
      RoleSnapshots<Charts>
  >[];
};

/** The result of `protocol`: the checked options, with their defaults. */
export type ProtocolDefinition = {
  readonly kind: 'protocol';
  readonly roles: readonly ProtocolRole[];
  readonly client: AnyStateMachine | null;
  readonly workload: keyof Requests | WorkloadOptions | null;
  readonly requests: readonly (ScriptedRequest | readonly ScriptedRequest[])[];
  readonly network: NetworkAssumptions;
  readonly nodeCount: number | null;
  readonly stickyClients: boolean;
  readonly tolerates: Tolerance;
  readonly safetyOnly: boolean;
  readonly mayIgnoreRequests: boolean;
  readonly assuming: ProtocolDefinition['within'];
  readonly within: ((nodes: NodeSnapshots, status: Pick<ClusterStatus, 'down'>) => boolean) | null;
  readonly properties: readonly Claim<NodeSnapshots, ClusterStatus>[];
  /**
   * The `createActor` of the XState in the user's project. The executable contains another copy of XState.
   * @internal
   */
  readonly createActor: typeof createActor;
  /**
   * The actions that spawn and stop children, from the XState in the user's project. The accelerator needs them.
   * @internal
   */
  readonly childActions: { readonly spawnChild: typeof spawnChild; readonly stopChild: typeof stopChild };
};

const OPTION_NAMES = [
  'node',
  'roles',
  'client',
  'workload',
  'durable',
  'requests',
  'network',
  'failures',
  'nodeCount',
  'stickyClients',
  'tolerates',
  'safetyOnly',
  'mayIgnoreRequests',
  'assuming',
  'within',
  'properties',
];
const FAILURES: readonly Failures[] = ['crash-recovery', 'crash-stop', 'none'];
/** The number of nodes in `sim` and `check`, if all of them run the same chart. */
const DEFAULT_COUNT = 3;

/**
 * Defines a distributed protocol. Make the result the default export of a module.
 *
 * @example
 * export default protocol({
 *   node: paxos,
 *   workload: 'lin-kv',
 *   durable: ['ballot', 'slots'],
 *   requests: [['n1', { type: 'write', key: 0, value: 1 }], ['n2', { type: 'read', key: 0 }]],
 * });
 * @example
 * export default protocol({
 *   roles: { viewServer: { node: viewServer, failures: 'none' }, server: { node: server, count: 2 } },
 *   client,
 *   workload: 'lin-kv',
 * });
 * @throws UsageError that names the wrong option
 */
export function protocol<
  Charts extends AnyStateMachine | RoleCharts,
  Type extends string,
  Client extends AnyStateMachine = never,
  Name extends string = string,
>(options: ProtocolOptions<Charts, Type, Client, Name>): ProtocolDefinition {
  const given = asObject<ProtocolDefinition>(options);
  const { client = null, workload = null, requests = [], properties = [] } = given;
  const { assuming = null, within = null } = given;
  const roles = readRoles(asObject<GivenRole>(options));
  refuseUnknown('protocol()', options, OPTION_NAMES, 'field');
  if (client !== null) requireMachine('client', client);
  if (typeof workload === 'object' && workload !== null) checkWorkload(workload);
  else if (workload !== null) oneOf('"workload" of protocol()', workload, WORKLOADS);
  if (!Array.isArray(requests) || !listClients({ requests }).flat().every(isScriptedRequest))
    throwInvalidOption(
      'requests',
      "a list of [node, body] pairs, such as [['n1', { type: 'read' }]], or of lists of such pairs",
    );
  if (!Array.isArray(properties) || !properties.every((property) => typeof property?.holds === 'function'))
    throwInvalidOption('properties', "a list such as [always('a name', (nodes) => …)]");
  if (assuming !== null && typeof assuming !== 'function')
    throwInvalidOption('assuming', 'a function such as (nodes, { down }) => down.length <= 1');
  if (within !== null && typeof within !== 'function')
    throwInvalidOption('within', 'a function such as ({ n1 }) => n1.context.term <= 3');
  const network = readNetwork(options.network ?? {});
  const claims = readClaims(options, roles);
  return {
    kind: 'protocol',
    roles,
    client,
    workload,
    requests,
    network,
    ...readClusterAssumptions(given),
    ...claims,
    assuming,
    within,
    properties,
    createActor,
    childActions: { spawnChild, stopChild },
  };
}

type ClusterAssumptions = Pick<ProtocolDefinition, 'nodeCount' | 'stickyClients'>;

function readClusterAssumptions({
  nodeCount = null,
  stickyClients = false,
  workload,
}: Partial<ProtocolDefinition>): ClusterAssumptions {
  if (nodeCount !== null && !(Number.isInteger(nodeCount) && nodeCount >= 1))
    throwInvalidOption('nodeCount', `a whole number from 1, not ${JSON.stringify(nodeCount)}`);
  if (typeof stickyClients !== 'boolean') throwInvalidOption('stickyClients', 'true or false');
  if (stickyClients && (typeof workload !== 'object' || workload === null))
    throw new UsageError(
      'protocol() has "stickyClients", but no "workload.operations"',
      'leave it out, because a named workload and "requests" choose the nodes themselves',
    );
  return { nodeCount, stickyClients };
}

type Claims = Pick<ProtocolDefinition, 'tolerates' | 'safetyOnly' | 'mayIgnoreRequests'>;

function readClaims(
  { tolerates = 0, safetyOnly = false, mayIgnoreRequests = false }: Partial<Claims>,
  roles: readonly ProtocolRole[],
): Claims {
  checkTolerance('tolerates', tolerates);
  if (typeof safetyOnly !== 'boolean') throwInvalidOption('safetyOnly', 'true or false');
  if (typeof mayIgnoreRequests !== 'boolean') throwInvalidOption('mayIgnoreRequests', 'true or false');
  const tolerant = roles.find((role) => role.tolerates !== 0);
  if (tolerates !== 0 && tolerant !== undefined)
    throw new UsageError(
      `protocol() has both "tolerates" and "roles.${tolerant.name}.tolerates"`,
      'declare it either for the whole cluster, or for its roles',
    );
  if (safetyOnly && (tolerates !== 0 || tolerant !== undefined))
    throw new UsageError(
      'protocol() has both "safetyOnly" and "tolerates"',
      '"tolerates" claims progress, so leave one of them out',
    );
  return { tolerates, safetyOnly, mayIgnoreRequests };
}

function checkTolerance(field: string, value: Tolerance): void {
  if (value !== 'minority' && !(Number.isInteger(value) && value >= 0))
    throwInvalidOption(field, `a whole number from 0, or 'minority', not ${JSON.stringify(value)}`);
}

/** The charts of a protocol's roles, and that of its clients. */
export function listCharts({ roles, client }: ProtocolDefinition): AnyStateMachine[] {
  return [...new Set([...roles.map(({ node }) => node), ...(client === null ? [] : [client])])];
}

/** Whether some state of a chart has a transition for this type of event. */
export function hasTransitionFor({ events }: Pick<AnyStateMachine, 'events'>, type: string): boolean {
  return events.some(
    (descriptor) =>
      descriptor === type || (descriptor.endsWith('*') && type.startsWith(descriptor.slice(0, -1))),
  );
}

type GivenRole = Partial<RoleOptions<AnyStateMachine>>;

function readRoles(options: GivenRole & { readonly roles?: Record<string, GivenRole> }): ProtocolRole[] {
  const { roles, failures = 'crash-recovery' } = options;
  oneOf('"failures" of protocol()', failures, FAILURES);
  if (roles === undefined)
    return [readRole(null, { ...options, count: DEFAULT_COUNT, tolerates: 0 }, failures)];
  const misplaced = (['node', 'durable'] as const).find((field) => options[field] !== undefined);
  if (misplaced !== undefined)
    throw new UsageError(
      `protocol() has both "roles" and "${misplaced}"`,
      `give each role its own "${misplaced}"`,
    );
  const entries = typeof roles === 'object' && !Array.isArray(roles) ? Object.entries(roles ?? {}) : [];
  if (entries.length === 0)
    throwInvalidOption('roles', 'an object such as { server: { node: machine, count: 2 } }');
  return entries.map(([name, role]) => {
    // Requests and faults can name a role in place of a node.
    if (!/^[a-z][\w-]*$/i.test(name) || /^[nc]\d+$/.test(name) || SERVICE_NAMES.includes(name))
      throw new UsageError(
        `"roles" of protocol() has the name "${name}"`,
        'use a word such as "server", which is not the name of a node, a client or a service',
      );
    const given = asObject<GivenRole>(role);
    if ('root' in given) throwInvalidOption(`roles.${name}`, 'an object such as { node: machine }');
    const fields = ['node', 'count', 'durable', 'failures', 'tolerates'];
    refuseUnknown(`"roles.${name}" of protocol()`, given, fields, 'field');
    return readRole(name, given, failures);
  });
}

function readRole(name: string | null, role: GivenRole, defaultFailures: Failures): ProtocolRole {
  const { node, count = 1, durable = [], failures = defaultFailures, tolerates = 0 } = role;
  const path = name === null ? '' : `roles.${name}.`;
  requireMachine(`${path}node`, node);
  if (!Number.isInteger(count) || count < 1) throwInvalidOption(`${path}count`, 'a whole number from 1');
  if (!Array.isArray(durable) || !durable.every((field) => typeof field === 'string'))
    throwInvalidOption(`${path}durable`, "a list of context fields, such as ['ballot']");
  oneOf(`"${path}failures" of protocol()`, failures, FAILURES);
  checkTolerance(`${path}tolerates`, tolerates);
  return { name, node, count, durable, failures, tolerates };
}

function checkWorkload(workload: WorkloadOptions): void {
  const { model, operations } = workload;
  if ('root' in workload || Array.isArray(workload))
    throwInvalidOption(
      'workload',
      'a name, or an object such as { model: machine, operations: [{ type: "pop" }] }',
    );
  refuseUnknown('"workload" of protocol()', workload, ['model', 'operations'], 'field');
  if ('model' in workload) requireMachine('workload.model', model);
  const isOperation = (item: unknown) =>
    typeof item === 'function' || typeof asObject(item).type === 'string';
  if (!Array.isArray(operations) || operations.length === 0 || !operations.every(isOperation))
    throwInvalidOption(
      'workload.operations',
      "a list of bodies and functions, such as [{ type: 'pop' }, ({ serial }) => ({ type: 'push', value: serial })]",
    );
}

function requireMachine(field: string, value: unknown): asserts value is AnyStateMachine {
  checkXStateVersion(value, field);
  if (machineOf(value) === null) throwInvalidOption(field, 'an XState machine');
}

/** Returns the option `requests` as one list of requests for each client: first that of c1, then c2, and so on. */
export function listClients({
  requests,
}: Pick<ProtocolDefinition, 'requests'>): (readonly ScriptedRequest[])[] {
  return requests.map((item) => (Array.isArray(item?.[0]) ? item : [item]) as readonly ScriptedRequest[]);
}

/** Whether this is a `[node, body]` pair. */
export function isScriptedRequest(pair: ScriptedRequest | undefined): boolean {
  const body = pair?.[1];
  return typeof pair?.[0] === 'string' && (typeof body === 'function' || typeof body?.type === 'string');
}

function readNetwork(network: Partial<NetworkAssumptions>): NetworkAssumptions {
  const { synchronous = false, ordered = false, ...otherFields } = network;
  const { lossy = !synchronous, duplicating = !synchronous, ...unknownFields } = otherFields;
  const areBooleans = [lossy, duplicating, ordered, synchronous].every((flag) => typeof flag === 'boolean');
  if (typeof network !== 'object' || !areBooleans || Object.keys(unknownFields).length > 0)
    throwInvalidOption(
      'network',
      `the booleans lossy, duplicating, ordered and synchronous, not ${JSON.stringify(network)}`,
    );
  if (synchronous && duplicating && !ordered)
    throw new UsageError(
      '"network" of protocol() is both synchronous and duplicating',
      'a duplicate can arrive at any later time, so leave one of them out',
    );
  return { lossy, duplicating: duplicating && !ordered, ordered, synchronous };
}

function throwInvalidOption(field: string, expected: string): never {
  throw new UsageError(`"${field}" of protocol() is not valid`, `it takes ${expected}`);
}
