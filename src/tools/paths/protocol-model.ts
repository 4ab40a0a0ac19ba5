import type { AnyEventObject, AnyStateMachine } from 'xstate';
import { fromJson } from '../../../machines/util/parse-json.ts';
import {
  hasTransitionFor,
  listClients,
  type ProtocolDefinition,
  type ScriptedRequest,
} from '../../core/maelstrom/protocol/definition.ts';
import { countMembers, membersByRole, nameNodes, roleOf } from '../../core/maelstrom/protocol/roles.ts';
import { asObject } from '../../core/util/containers.ts';
import { inWords } from '../../core/util/usage.ts';
import { outlineOf, setupOf } from '../../core/xstate/outline.ts';
import type { PartialModel, SearchModel } from './model.ts';
import { validatePathOptions } from './options.ts';
import { pendingOf, type StepRecord } from './pending.ts';
import { createMachineRunner, type Trigger } from './runner.ts';
import { Search } from './search.ts';
import { createServices } from './service-replies.ts';

/** One node of a protocol, from which tests are generated. Its `events` are added to the examples of the protocol. */
export type ProtocolModel = Omit<PartialModel<AnyStateMachine>, 'machine'> & {
  readonly protocol: ProtocolDefinition;
  /** A node, a role for its first node, or `c1` for the client chart. Default: `n1`; a protocol with several roles has none. */
  readonly node?: string;
};

type Member = {
  readonly machine: AnyStateMachine;
  readonly inputs: readonly unknown[];
  readonly events: AnyEventObject[];
  readonly outputs: Record<string, AnyEventObject[]>;
  readonly errors: Record<string, AnyEventObject[]>;
};

export const CLIENT = 'c1';
/** Limits of the searches for messages: the examples of one type from one sender, and the states of one node. */
const MAX_EXAMPLES = 3;
const MAX_STATES = 100;

type NodeOptions = Omit<ProtocolModel, 'protocol' | 'node'>;

/** @throws TypeError if `node` names nothing, or is needed, or for a wrong option */
export function toNodeModel({ protocol, node, ...options }: ProtocolModel): SearchModel {
  const name = resolveNode(protocol, node);
  return createNodeModels(protocol)(name, options);
}

export function listNodes({ roles, nodeCount }: ProtocolDefinition): string[] {
  return nameNodes(nodeCount ?? countMembers(roles));
}

/** The node or client that the option `node` names. @throws TypeError if it names nothing, or is needed */
export function resolveNode(protocol: ProtocolDefinition, node: string | undefined): string {
  const { roles, client } = protocol;
  const nodes = listNodes(protocol);
  const name = membersByRole(roles, nodes)[node ?? '']?.[0] ?? node ?? (roles.length === 1 ? 'n1' : '');
  if (nodes.includes(name) || (client !== null && /^c[1-9]\d*$/.test(name))) return name;
  const names = [...roles.flatMap((role) => role.name ?? []), ...nodes, ...(client ? [CLIENT] : [])];
  throw new TypeError(`node is ${JSON.stringify(node)}; it takes ${inWords(names, 'or')}`);
}

/**
 * Returns a function that gives the model of a node or a client, and throws a TypeError for a wrong option.
 * @param drawn further requests. A chart may throw on them, because a real client may send them only after others
 */
export function createNodeModels(
  protocol: ProtocolDefinition,
  drawn: readonly ScriptedRequest[] = [],
): (name: string, options: NodeOptions) => SearchModel {
  const { roles, client } = protocol;
  const nodes = listNodes(protocol);
  const shared = {
    nodes,
    stored: {},
    ...(roles[0]!.name !== null && { roles: membersByRole(roles, nodes) }),
  };
  const members = new Map(
    [...nodes, ...(client ? [CLIENT] : [])].map((id): [string, Member] => {
      const machine = id === CLIENT ? client! : roleOf(roles, nodes, id).node;
      return [id, { machine, inputs: [{ id, ...shared }], events: [], outputs: {}, errors: {} }];
    }),
  );
  /** @returns the examples that are new */
  const addRequest = ([receiver, request]: ScriptedRequest): AnyEventObject[] => {
    if (typeof request === 'function') return [];
    const node = membersByRole(roles, nodes)[receiver]?.[0] ?? receiver;
    const event = client ? { type: 'operation', request, node } : { ...request, src: CLIENT, msg_id: 1 };
    const added = (client ? [CLIENT] : nodes).map((id) =>
      addExample(members.get(id)!.events, event, Infinity),
    );
    return added.includes(event) ? [event] : [];
  };
  const { operations = [] } = asObject<{ operations: AnyEventObject[] }>(protocol.workload);
  for (const request of [...listClients(protocol).flat(), ...operations.map((body) => ['n1', body] as const)])
    addRequest(request);
  const doubtful = drawn.flatMap(addRequest);
  const peerMessages = exchangeMessages(members);
  for (const event of doubtful) peerMessages.set(event, []);

  return (id, options) => {
    const { machine, events, outputs, errors } = members.get(id) ?? members.get(CLIENT)!;
    const { events: given = [] } = options;
    const model = {
      machine,
      ...(options.fromState ? {} : { inputs: [{ id, ...shared }] }),
      ...options,
      events: Array.isArray(given)
        ? [...events.filter(({ type }) => hasTransitionFor(machine, type)), ...given]
        : given,
      outputs: { ...keepOwn(machine, outputs), ...options.outputs },
      errors: { ...keepOwn(machine, errors), ...options.errors },
    };
    validatePathOptions(model);
    const durable = nodes.includes(id) ? roleOf(roles, nodes, id).durable : undefined;
    return { ...model, listEmitted: listMessages, peerMessages, durable };
  };
}

/** Leaves out the results for the `rpc` actors of child machines. A path ends only the children of the node itself. */
function keepOwn(machine: AnyStateMachine, results: Member['outputs']): Member['outputs'] {
  const own = [...listInvoked(machine), ...Object.keys(setupOf(machine).actors)];
  return Object.fromEntries(Object.entries(results).filter(([actor]) => own.includes(actor)));
}

function listInvoked(machine: AnyStateMachine): string[] {
  return outlineOf(machine).invocations.map(({ id }) => id);
}

/** The input with which a node starts again after a crash. */
export function toRestartInput(
  input: unknown,
  durable: readonly string[],
  context: Record<string, unknown>,
): object {
  return {
    ...asObject(input),
    stored: toJson(Object.fromEntries(durable.map((field) => [field, context[field]]))),
  };
}

/** The events of a step as a node's peers see them. The request of an `rpc` is a message, too. */
export function listMessages({ emitted }: Pick<StepRecord, 'emitted'>): AnyEventObject[] {
  return emitted.flatMap(({ event, owner }) => {
    if (isMessage(event)) return [{ type: 'send', dest: event.dest, body: toJson(event.body) }];
    return owner === undefined ? [event] : [];
  });
}

const isMessage = ({ type }: AnyEventObject) => type === 'send' || type === 'actorum.call';

/** A copy of a body, as it arrives over the network. */
export const toJson = (body: unknown) => fromJson(JSON.stringify(body ?? null)) as AnyEventObject;

/**
 * Types do not exist at run time, so this searches each member, and gives its messages to their receivers, until none is new.
 * @returns each message, with the messages of its receiver that it has answered; none if it was also sent unasked
 */
function exchangeMessages(members: ReadonlyMap<string, Member>): Map<unknown, AnyEventObject[]> {
  const due = new Set(members.keys());
  const requests = new Map<unknown, AnyEventObject[]>();
  /** The ids or names of the `rpc` actors. The position of one, counted from 1, is the `msg_id` of its requests. */
  const calls: string[] = [];
  const askService = createServices();

  /** @param cause the event that the sender is handling */
  function deliver(
    src: string,
    dest: string,
    message: AnyEventObject,
    cause: AnyEventObject | undefined,
  ): void {
    const receiver = members.get(dest);
    if (receiver === undefined) {
      for (const reply of askService(dest, message))
        deliver(dest, src, { ...reply, in_reply_to: message.msg_id }, { ...message, src });
      return;
    }
    const call = calls[message.in_reply_to - 1];
    const results = message.type === 'error' ? receiver.errors : receiver.outputs;
    if (call !== undefined) results[call] ??= [];
    const examples = call === undefined ? receiver.events : results[call]!;
    const example = addExample(examples, call === undefined ? { ...message, src } : message);
    if (example === undefined) return;
    const earlier = requests.get(example);
    if (earlier === undefined) due.add(dest);
    const { src: asker, ...body } = cause ?? { src: undefined };
    // The result of an `rpc` can only follow its request.
    if (asker !== dest || call !== undefined || earlier?.length === 0) requests.set(example, []);
    else addExample(requests.getOrInsert(example, []), { type: 'send', dest: src, body }, Infinity);
  }

  for (const name of due) {
    due.delete(name);
    const member = members.get(name)!;
    const events = [...member.events];
    const model = { ...member, events: () => events, maxStates: MAX_STATES };
    const invoked = listInvoked(member.machine);
    const runner = createMachineRunner(model);
    const run = (trigger: Trigger) => {
      const outcomes = runner.run(trigger).filter(({ trace }) => trace.missing.size === 0);
      const emitted = outcomes.flatMap((outcome) => pendingOf(asObject(outcome).state).last.emitted);
      for (const { event, owner, id } of emitted.filter(({ event }) => isMessage(event))) {
        const message = toJson(event.body);
        const call = invoked.includes(id) ? id : owner!;
        if (event.type === 'actorum.call') message.msg_id = calls.indexOf(call) + 1 || calls.push(call);
        deliver(name, event.dest, message, 'event' in trigger ? trigger.event : undefined);
      }
      return outcomes;
    };
    new Search(model, { ...runner, run });
  }
  return requests;
}

/** @returns the equal example in the list; undefined if that has too many of this kind */
function addExample(examples: AnyEventObject[], event: AnyEventObject, most = MAX_EXAMPLES) {
  const alike = examples.filter(({ type, src }) => type === event.type && src === event.src);
  const text = JSON.stringify(event);
  const known = alike.find((one) => JSON.stringify(one) === text);
  return known ?? (alike.length < most ? examples[examples.push(event) - 1] : undefined);
}
