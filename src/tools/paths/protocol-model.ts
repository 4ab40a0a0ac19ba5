import type { AnyEventObject, AnyStateMachine } from 'xstate';
import { fromJson } from '../../../machines/parse-json.ts';
import {
  hasTransitionFor,
  listClients,
  type ProtocolDefinition,
} from '../../core/maelstrom/protocol/definition.ts';
import {
  assignRoles,
  countMembers,
  membersByRole,
  nameNodes,
  roleOf,
} from '../../core/maelstrom/protocol/roles.ts';
import { inWords } from '../../core/util/usage.ts';
import type { AnyModel, PartialModel } from './model.ts';
import { pendingOf, type StepRecord } from './pending.ts';
import { createMachineRunner, type Trigger } from './runner.ts';
import { Search } from './search.ts';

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

const CLIENT = 'c1';
/** Limits of the searches for messages: the examples of one type from one sender, and the states of one node. */
const MAX_EXAMPLES = 3;
const MAX_STATES = 100;

/** @throws TypeError if `node` names nothing, or is needed */
export function toNodeModel({ protocol, node, ...options }: ProtocolModel): AnyModel {
  const { roles, client } = protocol;
  const nodes = nameNodes(countMembers(roles));
  const names = [...nodes, ...(client ? [CLIENT] : [])];
  const resolve = (name: string) =>
    assignRoles(roles, nodes).find(({ role }) => role.name === name)?.members[0] ?? name;
  const tested = resolve(node ?? (roles.length === 1 ? 'n1' : ''));
  if (!names.includes(tested))
    throw new TypeError(
      `node is ${JSON.stringify(node)}; it takes ${inWords([...roles.flatMap(({ name }) => name ?? []), ...names], 'or')}`,
    );
  const shared = {
    nodes,
    stored: {},
    ...(roles[0]!.name !== null && { roles: membersByRole(roles, nodes) }),
  };
  const members = new Map(
    names.map((id): [string, Member] => {
      const machine = id === CLIENT ? client! : roleOf(roles, nodes, id).node;
      return [id, { machine, inputs: [{ id, ...shared }], events: [], outputs: {}, errors: {} }];
    }),
  );
  const operations = (Object(protocol.workload).operations ?? []).map((body: unknown) => ['n1', body]);
  for (const [receiver, request] of [...listClients(protocol).flat(), ...operations]) {
    if (typeof request === 'function') continue;
    if (client)
      addExample(
        members.get(CLIENT)!.events,
        { type: 'operation', request, node: resolve(receiver) },
        Infinity,
      );
    else
      for (const id of nodes)
        addExample(members.get(id)!.events, { ...request, src: CLIENT, msg_id: 1 }, Infinity);
  }
  exchangeMessages(members);
  const { machine, inputs, events, outputs, errors } = members.get(tested)!;
  const { events: given = [] } = options;
  return {
    machine,
    ...(options.fromState ? {} : { inputs }),
    ...options,
    events: Array.isArray(given)
      ? [...events.filter(({ type }) => hasTransitionFor(machine, type)), ...given]
      : given,
    outputs: { ...outputs, ...options.outputs },
    errors: { ...errors, ...options.errors },
  };
}

/** The events of a step as a node's peers see them. The request of an `rpc` is a message, too. */
export function listMessages({ emitted }: StepRecord): AnyEventObject[] {
  return emitted.flatMap(({ event, owner }) => {
    if (isMessage(event)) return [{ type: 'send', dest: event.dest, body: toJson(event.body) }];
    return owner === undefined ? [event] : [];
  });
}

const isMessage = ({ type }: AnyEventObject) => type === 'send' || type === 'actorum.call';
const toJson = (body: unknown) => fromJson(JSON.stringify(body ?? null)) as AnyEventObject;

/** Types do not exist at run time, so this searches each member, and gives its messages to their receivers, until none is new. */
function exchangeMessages(members: ReadonlyMap<string, Member>): void {
  const due = new Set(members.keys());
  /** The names of the `rpc` actors. The position of one, counted from 1, is the `msg_id` of its requests. */
  const calls: string[] = [];
  function deliver(src: string, { event: { type, dest, body }, owner }: StepRecord['emitted'][number]): void {
    const receiver = members.get(dest);
    if (receiver === undefined) return;
    const message = toJson(body);
    if (type === 'actorum.call') message.msg_id = calls.indexOf(owner!) + 1 || calls.push(owner!);
    const call = calls[message.in_reply_to - 1];
    const results = message.type === 'error' ? receiver.errors : receiver.outputs;
    if (call !== undefined) results[call] ??= [];
    if (
      call === undefined
        ? addExample(receiver.events, { ...message, src })
        : addExample(results[call]!, message)
    )
      due.add(dest);
  }
  for (const name of due) {
    due.delete(name);
    const member = members.get(name)!;
    const events = [...member.events];
    const model = { ...member, events: () => events, maxStates: MAX_STATES };
    const runner = createMachineRunner(model);
    const run = (trigger: Trigger) => {
      const outcomes = runner.run(trigger).filter(({ trace }) => trace.missing.size === 0);
      for (const outcome of outcomes)
        for (const one of pendingOf(Object(outcome).state).last.emitted)
          if (isMessage(one.event)) deliver(name, one);
      return outcomes;
    };
    new Search(model, { ...runner, run });
  }
}

/** @returns whether the example was added */
function addExample(examples: AnyEventObject[], event: AnyEventObject, most = MAX_EXAMPLES): boolean {
  const alike = examples.filter(({ type, src }) => type === event.type && src === event.src);
  const isNew = alike.every((one) => JSON.stringify(one) !== JSON.stringify(event));
  return isNew && alike.length < most && examples.push(event) > 0;
}
