import {
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type ContextFrom,
  createActor,
  type EventFromLogic,
  type SnapshotFrom,
} from 'xstate';
import type { JsonEvent } from '../../../machines/operations.ts';
import { WORKLOADS } from '../../../machines/workloads.ts';
import { checkXStateVersion } from '../../runtime/introspection/machines.ts';
import { inWords, oneOf, UsageError } from '../../util/usage.ts';
import type { Requests } from './messages.ts';
import type { Claim } from './properties.ts';

/** What may happen to a message between two nodes. */
export type NetworkAssumptions = {
  /** It may be lost. If false, only a crash of its sender can lose it. Default: true. */
  readonly lossy: boolean;
  /** It may arrive more than once. Default: true, unless links are ordered. */
  readonly duplicating: boolean;
  /** It never overtakes an earlier message on the same link. Default: false. */
  readonly ordered: boolean;
};

/** The second argument of a property. A node that is down keeps its last snapshot. */
export type ClusterStatus = { readonly down: readonly string[] };

/** The first argument of a property: the snapshots of all nodes, by their names. */
export type NodeSnapshots<Snapshot = AnyMachineSnapshot> = { readonly [node: string]: Snapshot };

/** An event without the fields that a client adds. */
export type RequestBody<Event> = Event extends unknown ? Omit<Event, 'src' | 'msg_id' | '~reply'> : never;

/** The options of `protocol`. */
export type ProtocolOptions<M extends AnyStateMachine> = {
  /** The chart that every node runs. It gets a `ProtocolInput`, and each message's body with `src`. */
  readonly node: M;
  /** The workload whose clients and checker `test` and `sim` use. Optional with `properties`. */
  readonly workload?: keyof Requests;
  /** The context fields that survive a crash, and come back as `input.stored`. They must be JSON. Default: none. */
  readonly durable?: readonly (keyof ContextFrom<M> & string)[];
  /** The requests that clients send in `check`, and in runs without a workload. Each is sent once, in any order. */
  readonly requests?: readonly (readonly [node: string, body: RequestBody<EventFromLogic<M>>])[];
  readonly network?: Partial<NetworkAssumptions>;
  /** Whether a crashed node restarts, which is the default, or stays down. */
  readonly failures?: 'crash-recovery' | 'crash-stop';
  readonly properties?: readonly Claim<NodeSnapshots<SnapshotFrom<M>>, ClusterStatus>[];
};

/** The result of `protocol`: the checked options, with their defaults. */
export type ProtocolDefinition = {
  readonly kind: 'protocol';
  readonly node: AnyStateMachine;
  readonly workload: keyof Requests | null;
  readonly durable: readonly string[];
  readonly requests: readonly (readonly [node: string, body: JsonEvent])[];
  readonly network: NetworkAssumptions;
  readonly failures: 'crash-recovery' | 'crash-stop';
  readonly properties: readonly Claim<NodeSnapshots, ClusterStatus>[];
  /**
   * The `createActor` of the XState in the user's project. The executable contains another copy of XState.
   * @internal
   */
  readonly createActor: typeof createActor;
};

const OPTION_NAMES = ['node', 'workload', 'durable', 'requests', 'network', 'failures', 'properties'];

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
export function protocol<M extends AnyStateMachine>(options: ProtocolOptions<M>): ProtocolDefinition {
  const { node, workload = null, durable = [], requests = [], properties = [] } = Object(options);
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
  if (!Array.isArray(requests) || !requests.every((pair) => typeof pair?.[1]?.type === 'string'))
    throwInvalidOption('requests', "a list of [node, body] pairs, such as [['n1', { type: 'read' }]]");
  if (!Array.isArray(properties) || !properties.every((property) => typeof property?.holds === 'function'))
    throwInvalidOption('properties', "a list such as [always('a name', (nodes) => …)]");
  if (workload === null && properties.length === 0)
    throw new UsageError('protocol() has nothing to check', 'give it a workload, or requests and properties');
  const { failures = 'crash-recovery' } = options;
  oneOf('"failures" of protocol()', failures, ['crash-recovery', 'crash-stop']);
  const network = readNetwork(options.network ?? {});
  return { kind: 'protocol', node, workload, durable, requests, network, failures, properties, createActor };
}

function readNetwork(network: Partial<NetworkAssumptions>): NetworkAssumptions {
  const { lossy = true, duplicating = true, ordered = false, ...unknownFields } = network;
  const areBooleans = [lossy, duplicating, ordered].every((flag) => typeof flag === 'boolean');
  if (typeof network !== 'object' || !areBooleans || Object.keys(unknownFields).length > 0)
    throwInvalidOption(
      'network',
      `the booleans lossy, duplicating and ordered, not ${JSON.stringify(network)}`,
    );
  return { lossy, duplicating: duplicating && !ordered, ordered };
}

function throwInvalidOption(field: string, expected: string): never {
  throw new UsageError(`"${field}" of protocol() is not valid`, `it takes ${expected}`);
}
