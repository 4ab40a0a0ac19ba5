import type { AnyMachineSnapshot, AnyStateMachine, ContextFrom, EventFromLogic, SnapshotFrom } from 'xstate';
import type { JsonEvent } from '../../../machines/operations.ts';
import { MAELSTROM_WORKLOADS } from '../../../machines/workloads.ts';
import type { NodeDefinition } from '../../maelstrom/protocol/step.ts';
import { checkXStateVersion } from '../../runtime/introspection/machines.ts';
import { messageOf } from '../../util/format.ts';
import { inWords, oneOf, UsageError } from '../../util/usage.ts';
import { WORKLOADS } from '../workloads/index.ts';
import { outcomeBy } from '../workloads/maelstrom.ts';
import type { Call, Workload } from '../workloads/workload.ts';
import type { Claim } from './properties.ts';

/**
 * The name of one of Maelstrom's workloads.
 * @useDeclaredType
 */
export type ProtocolWorkload = (typeof MAELSTROM_WORKLOADS)[number];

/** The options of `protocol`. */
export type ProtocolOptions<M extends AnyStateMachine> = {
  /** The chart that every node runs. It gets a `ProtocolInput` and each message's body with `src`, and emits `SendEvent`s. */
  readonly node: M;
  /** The Maelstrom workload whose clients and checker `test` and `sim` use. Optional with `requests` and `properties`. */
  readonly workload?: ProtocolWorkload;
  /** The context fields that survive a crash, and come back as `input.stored`. They must be JSON. Default: none. */
  readonly durable?: readonly (keyof ContextFrom<M> & string)[];
  /** What clients send in `check`, and without a workload: each request once, in any order. */
  readonly requests?: readonly (readonly [node: string, body: RequestBody<EventFromLogic<M>>])[];
  /** Made by `always`, `sometimes` and `eventually`. Each gets the snapshots of all nodes by their names. */
  readonly properties?: readonly Claim<{ readonly [node: string]: SnapshotFrom<M> }>[];
};

/** An event without the fields that a client adds. */
export type RequestBody<Event> = Event extends unknown ? Omit<Event, 'src' | 'msg_id'> : never;

export type Snapshots = { readonly [node: string]: AnyMachineSnapshot };

/** The checked options of `protocol`, with their defaults. */
export type ProtocolDefinition = NodeDefinition & {
  readonly kind: 'protocol';
  readonly workload: ProtocolWorkload | null;
  readonly requests: readonly (readonly [node: string, body: JsonEvent])[];
  readonly properties: readonly Claim<Snapshots>[];
};

const FIELDS = ['node', 'workload', 'durable', 'requests', 'properties'];

/** @throws UsageError that names the wrong field */
export function defineProtocol(options: object): ProtocolDefinition {
  const { node, workload = null, durable = [], requests = [], properties = [] } = Object(options);
  const refuse = (field: string, expected: string) => {
    throw new UsageError(`"${field}" of protocol() is not valid`, `it takes ${expected}`);
  };
  checkXStateVersion(node, 'node');
  if (node?.root === undefined) refuse('node', 'an XState machine');
  const unknown = Object.keys(options).find((name) => !FIELDS.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`protocol() has no field "${unknown}"`, `it takes ${inWords(FIELDS, 'and')}`);
  if (workload !== null) oneOf('"workload" of protocol()', workload, MAELSTROM_WORKLOADS);
  if (!Array.isArray(durable) || !durable.every((name) => typeof name === 'string'))
    refuse('durable', "a list of context fields, such as ['ballot']");
  if (!Array.isArray(requests) || !requests.every((pair) => typeof pair?.[1]?.type === 'string'))
    refuse('requests', "a list of [node, body] pairs, such as [['n1', { type: 'read' }]]");
  if (!Array.isArray(properties) || !properties.every((one) => one?.holds?.length <= 1))
    refuse(
      'properties',
      "a list such as [always('a name', (nodes) => …)], whose functions have one parameter",
    );
  if (workload === null && properties.length === 0)
    throw new UsageError('protocol() has nothing to check', 'give it a workload, or requests and properties');
  return { kind: 'protocol', node, workload, durable, requests, properties };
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

/** @throws UsageError if the property throws */
export function evaluate({ name, holds }: Claim<Snapshots>, nodes: Snapshots): boolean {
  try {
    return Boolean(holds(nodes, []));
  } catch (error) {
    throw new UsageError(
      `the property "${name}" throws: ${messageOf(error)}`,
      `it gets an object with the snapshots of ${Object.keys(nodes).join(', ')}`,
    );
  }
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
