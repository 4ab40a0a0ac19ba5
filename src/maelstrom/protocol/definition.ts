import {
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type ContextFrom,
  createActor,
  type EventFromLogic,
  type SnapshotFrom,
} from 'xstate';
import { WORKLOADS } from '../../../machines/workloads.ts';
import { checkXStateVersion } from '../../runtime/introspection/machines.ts';
import { inWords, oneOf, UsageError } from '../../util/usage.ts';
import type { Requests } from './messages.ts';
import type { Claim } from './properties.ts';

/** What may happen to a message between two nodes. */
export type NetworkAssumptions = {
  /** It may be lost. If false, only a crash of its sender can lose it. Default: true, unless it is synchronous. */
  readonly lossy: boolean;
  /** It may arrive more than once. Default: true, unless links are ordered or synchronous. */
  readonly duplicating: boolean;
  /** It never overtakes an earlier message on the same link. Default: false. */
  readonly ordered: boolean;
  /** It arrives before time passes, and nodes never pause. So a timeout detects only real crashes. Default: false. */
  readonly synchronous: boolean;
};

/** A request of a client, and its reply. The bodies lack `msg_id` and `in_reply_to`. */
export type ClientCall = {
  readonly client: string;
  readonly node: string;
  readonly request: AnyEventObject;
  /** Null until the node has replied. */
  readonly reply: AnyEventObject | null;
  /** Logical times: `a.end < b.start` means that `a` had its reply before `b` was sent. */
  readonly start: number;
  /** `Infinity` until the node has replied. */
  readonly end: number;
};

/** The second argument of a property. */
export type ClusterStatus = {
  /** The nodes that are down. Each keeps its last snapshot. */
  readonly down: readonly string[];
  /** The requests that have arrived so far, ordered by `start`. */
  readonly history: readonly ClientCall[];
};

/** The first argument of a property: the snapshots of all nodes, by their names. */
export type NodeSnapshots<Snapshot = AnyMachineSnapshot> = { readonly [node: string]: Snapshot };

/** An event without the fields that a client adds. */
export type RequestBody<Event> = Event extends unknown ? Omit<Event, 'src' | 'msg_id' | '~reply'> : never;

/**
 * A request for a node. A function computes the body from the replies that its client has received so far.
 * @typeParam Type keeps the `type` that a function returns a literal, while `Body` is still being inferred
 */
export type ScriptedRequest<Body = AnyEventObject, Type extends string = string> = readonly [
  node: string,
  body: Body | ((...replies: AnyEventObject[]) => Body & { type: Type }),
];

/** The options of `protocol`. */
export type ProtocolOptions<M extends AnyStateMachine, Type extends string = string> = {
  /** The chart that every node runs. It gets a `ProtocolInput`, and each message's body with `src`. */
  readonly node: M;
  /** The workload whose clients and checker `test` and `sim` use. Without it, only `properties` judge a run. */
  readonly workload?: keyof Requests;
  /** The context fields that survive a crash, and come back as `input.stored`. They must be JSON. Default: none. */
  readonly durable?: readonly (keyof ContextFrom<M> & string)[];
  /**
   * What clients send in `check`, and without a workload. Each item is one client: a request, or a list of requests
   * that it sends in sequence. Clients run concurrently. A client stops after an error other than 20 and 22.
   */
  readonly requests?: readonly (
    | ScriptedRequest<RequestBody<EventFromLogic<M>>, Type>
    | readonly ScriptedRequest<RequestBody<EventFromLogic<M>>, Type>[]
  )[];
  readonly network?: Partial<NetworkAssumptions>;
  /** Whether a crashed node restarts, which is the default, or stays down. */
  readonly failures?: 'crash-recovery' | 'crash-stop';
  /**
   * A constraint on states, such as a bound on terms or on the nodes that are down. Invariants are checked in the first
   * state of a run for which it is false, and nothing is checked after that state.
   */
  readonly within?: (nodes: NodeSnapshots<SnapshotFrom<M>>, status: Pick<ClusterStatus, 'down'>) => boolean;
  readonly properties?: readonly Claim<NodeSnapshots<SnapshotFrom<M>>, ClusterStatus>[];
};

/** The result of `protocol`: the checked options, with their defaults. */
export type ProtocolDefinition = {
  readonly kind: 'protocol';
  readonly node: AnyStateMachine;
  readonly workload: keyof Requests | null;
  readonly durable: readonly string[];
  readonly requests: readonly (ScriptedRequest | readonly ScriptedRequest[])[];
  readonly network: NetworkAssumptions;
  readonly failures: 'crash-recovery' | 'crash-stop';
  readonly within: ((nodes: NodeSnapshots, status: Pick<ClusterStatus, 'down'>) => boolean) | null;
  readonly properties: readonly Claim<NodeSnapshots, ClusterStatus>[];
  /**
   * The `createActor` of the XState in the user's project. The executable contains another copy of XState.
   * @internal
   */
  readonly createActor: typeof createActor;
};

const OPTION_NAMES = [
  'node',
  'workload',
  'durable',
  'requests',
  'network',
  'failures',
  'within',
  'properties',
];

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
 * @throws UsageError that names the wrong option
 */
export function protocol<M extends AnyStateMachine, Type extends string>(
  options: ProtocolOptions<M, Type>,
): ProtocolDefinition {
  const {
    node,
    workload = null,
    durable = [],
    requests = [],
    within = null,
    properties = [],
  } = Object(options);
  checkXStateVersion(node, 'node');
  if (node?.root === undefined) throwInvalidOption('node', 'an XState machine');
  const unknownOption = Object.keys(options).find((name) => !OPTION_NAMES.includes(name));
  if (unknownOption !== undefined)
    throw new UsageError(
      `protocol() has no field "${unknownOption}"`,
      `it takes ${inWords(OPTION_NAMES, 'and')}`,
    );
  if (workload !== null) oneOf('"workload" of protocol()', workload, WORKLOADS);
  if (!Array.isArray(durable) || !durable.every((name) => typeof name === 'string'))
    throwInvalidOption('durable', "a list of context fields, such as ['ballot']");
  if (!Array.isArray(requests) || !listClients({ requests }).flat().every(isScriptedRequest))
    throwInvalidOption(
      'requests',
      "a list of [node, body] pairs, such as [['n1', { type: 'read' }]], or of lists of such pairs",
    );
  if (!Array.isArray(properties) || !properties.every((property) => typeof property?.holds === 'function'))
    throwInvalidOption('properties', "a list such as [always('a name', (nodes) => …)]");
  if (within !== null && typeof within !== 'function')
    throwInvalidOption('within', 'a function such as (nodes, { down }) => down.length <= 1');
  const { failures = 'crash-recovery' } = options;
  oneOf('"failures" of protocol()', failures, ['crash-recovery', 'crash-stop']);
  const network = readNetwork(options.network ?? {});
  return {
    kind: 'protocol',
    node,
    workload,
    durable,
    requests,
    network,
    failures,
    within,
    properties,
    createActor,
  };
}

/** The requests of the clients c1, c2 and so on. */
export function listClients({
  requests,
}: Pick<ProtocolDefinition, 'requests'>): (readonly ScriptedRequest[])[] {
  return requests.map((item) => (Array.isArray(item?.[0]) ? item : [item]) as readonly ScriptedRequest[]);
}

function isScriptedRequest(pair: ScriptedRequest | undefined): boolean {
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
