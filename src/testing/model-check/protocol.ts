import type { AnyEventObject, AnyStateMachine, AnyStateNode } from 'xstate';
import type { JsonEvent } from '../../../machines/operations.ts';
import {
  type Cause,
  type EarlierSteps,
  isClient,
  type NodeState,
  type Step,
  stepNode,
} from '../../maelstrom/protocol/step.ts';
import { SERVICE_NAMES } from '../../trace/format.ts';
import { counted, messageOf } from '../../util/format.ts';
import { isUsageError, UsageError } from '../../util/usage.ts';
import {
  checkReceivers,
  countNodes,
  defineProtocol,
  evaluate,
  type ProtocolDefinition,
  type ProtocolOptions,
  type Snapshots,
  workloadOf,
} from '../scenario/protocol.ts';
import { replyProblem } from '../workloads/replies.ts';
import { eventText } from './counterexample.ts';
import { jsonText, type Model, type Outcome, type Property, stateText } from './model.ts';
import { type Calls, linearizability, recordReplies, startCall } from './protocol-clients.ts';

/** The bounds of a search through a user's protocol. */
export type ProtocolBounds = {
  /** The number of nodes, which are named n1, n2 and so on. Default: 3, or as many as the requests name. */
  readonly nodes?: number;
  /** The number of crashes in one run. Default: 0. */
  readonly crashes?: number;
  /** How many timers may fire at each node. With this bound, `eventually` is not checked. Default: any number. */
  readonly timeouts?: number;
};

/** The result of `protocol`. `model` builds the argument of `check` and `replay`. */
export type UserProtocol = ProtocolDefinition & { model(bounds?: ProtocolBounds): Model };

/**
 * Makes an XState machine the node of a distributed protocol. As the default export of a module, it works with
 * `actorum node`, `test`, `sim`, `check` and `charts`. See docs/write-a-protocol.md.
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
export function protocol<M extends AnyStateMachine>(options: ProtocolOptions<M>): UserProtocol {
  const definition = defineProtocol(options);
  return { ...definition, model: (bounds = {}) => createModel(definition, bounds) as Model };
}

const CRASH = 'actorum.crash';
const TIMER = 'actorum.timer';
const LOSS = 'actorum.loss';

/** `timeoutsLeft` is infinite without a bound. */
type Local = NodeState & { readonly timeoutsLeft: number };
type Shared = { readonly calls: Calls; readonly crashesLeft: number };

function createModel(
  definition: ProtocolDefinition,
  bounds: ProtocolBounds,
): Model<Local, AnyEventObject, Shared> {
  const { nodes: count = countNodes(definition), crashes = 0, timeouts = Number.POSITIVE_INFINITY } = bounds;
  const { requests, workload } = definition;
  const nodes = Array.from({ length: count }, (_, index) => `n${index + 1}`);
  checkReceivers(definition, nodes);
  const { replies: shapes, setup: createSetup } = workloadOf(definition);
  const setup = createSetup?.(nodes) as JsonEvent | undefined;
  const reached = new Set<AnyStateNode | string>();
  const earlier: EarlierSteps = new Map();

  function step(before: NodeState | null, cause: Cause): Step {
    const result = stepNode(definition, before, cause, { earlier });
    reached.add(result.event.type);
    for (const state of result.state.snapshot._nodes) reached.add(state);
    const service = result.sent.find(({ dest }) => SERVICE_NAMES.includes(dest));
    if (service === undefined) return result;
    throw new UsageError(`check has no model of the service ${service.dest}`, 'use "actorum sim --protocol"');
  }

  function boot(id: string, stored: NodeState['stored']): Step {
    const started = step(null, { type: 'start', input: { id, nodes, stored } });
    if (setup === undefined || !definition.node.events.includes(setup.type)) return started;
    const ready = step(started.state, { type: 'message', src: 'c0', body: { ...setup, msg_id: 0 } });
    return { ...ready, sent: [...started.sent, ...ready.sent] };
  }

  /** @throws Error if the workload does not allow this form of reply */
  function checkReply(id: string, { dest, body }: Step['sent'][number]): void {
    const type = requests.find((_, index) => dest === `c${index + 1}`)?.[1].type;
    if (type === undefined || !Object.hasOwn(shapes, type) || body.in_reply_to === undefined) return;
    const problem = replyProblem(shapes, type, body, id);
    if (problem !== undefined) throw new Error(`${id} ${problem}`);
  }

  function toOutcome({ state, sent }: Step, timeoutsLeft: number): Outcome<Local, AnyEventObject> {
    const replies = sent.filter(({ dest }) => isClient(dest));
    for (const reply of replies) checkReply(state.id, reply);
    return {
      local: { ...state, timeoutsLeft },
      sent: sent
        .filter(({ dest }) => !isClient(dest))
        .map(({ dest, body }) => ({ to: dest, event: { ...body, src: state.id } })),
      note: workload === 'lin-kv' && replies.length > 0 ? replies : null,
    };
  }

  function start(id: string): Outcome<Local, AnyEventObject> {
    try {
      return toOutcome(boot(id, {}), timeouts);
    } catch (error) {
      throw isUsageError(error) ? error : new UsageError(messageOf(error), 'see docs/write-a-protocol.md');
    }
  }

  const initial = Object.fromEntries(nodes.map((id) => [id, start(id).local.snapshot]));
  return {
    actors: nodes,
    symmetries: [new Map()],
    shared: { calls: requests.map(() => null), crashesLeft: crashes },
    bounds: [
      counted(count, 'node'),
      counted(requests.length, 'request'),
      counted(crashes, 'crash', 'crashes'),
      ...(bounds.timeouts === undefined ? [] : [`${counted(timeouts, 'timeout')} per node`]),
      'any number of lost, duplicated and reordered messages',
    ].join(', '),
    builtIn: ['no node fails'],
    start,
    step(id, local, { src, ...body }) {
      const { stored, timeoutsLeft } = local;
      if (body.type === CRASH) return [toOutcome(boot(id, stored), timeoutsLeft)];
      if (body.type === TIMER)
        return [toOutcome(step(local, { type: 'timer', id: body.id }), timeoutsLeft - 1)];
      return [toOutcome(step(local, { type: 'message', src, body }), timeoutsLeft)];
    },
    timeouts: (_id, { timers, timeoutsLeft }) =>
      timeoutsLeft === 0 ? [] : [...timers.keys()].map((id) => ({ type: TIMER, id })),
    externalEvents: ({ calls, crashesLeft }) => [
      ...requests.flatMap(([to, body], index) => {
        if (calls[index] !== null) return [];
        const event = { ...body, src: `c${index + 1}`, msg_id: index + 1 };
        return [{ to, event, shared: { calls: startCall(calls, index), crashesLeft }, isCertain: true }];
      }),
      ...(crashesLeft === 0 ? [] : nodes).map((to) => ({
        to,
        event: { type: CRASH },
        shared: { calls, crashesLeft: crashesLeft - 1 },
      })),
    ],
    record: (shared, _id, replies) => ({
      ...shared,
      calls: recordReplies(shared.calls, replies as Step['sent']),
    }),
    view: ({ snapshot: { value, context, historyValue }, timers, timeoutsLeft }) => ({
      value,
      context,
      history: Object.entries(historyValue).map(([id, states]) => [id, states.map((state) => state.id)]),
      timers: [...timers.keys()].sort().map((id) => [id, timers.get(id)?.event]),
      timeoutsLeft,
    }),
    comparesExactly: true,
    show: showNode,
    describe: describeEvent,
    isRepeatable: () => true,
    lossOf: (message) => ({ type: LOSS, message }),
    properties: listProperties(definition, bounds, initial),
    describeShared: ({ calls }) =>
      calls.flatMap((call, index) =>
        call?.reply ? [`c${index + 1}  got ${eventText(call.reply, null)}`] : [],
      ),
    listGaps: () => listGaps(definition, bounds, reached),
  };
}

function listProperties(definition: ProtocolDefinition, { timeouts }: ProtocolBounds, initial: Snapshots) {
  const own = definition.properties
    .filter(({ kind }) => kind !== 'eventually' || timeouts === undefined)
    .map(
      (claim): Property<Local, Shared, AnyEventObject> => ({
        kind: claim.kind,
        name: claim.name,
        holds: ({ actors }) =>
          evaluate(
            claim,
            Object.fromEntries(Object.values(actors).map(({ id, snapshot }) => [id, snapshot])),
          ),
        ...(claim.kind === 'eventually' &&
          evaluate(claim, initial) && {
            witness: { name: 'to be false at the start', holds: () => false },
          }),
      }),
    );
  return definition.workload === 'lin-kv' ? [linearizability(definition.requests), ...own] : own;
}

/** The state and the context. After a step, it shows only the fields that have changed. */
function showNode({ id, nodes, snapshot }: Local, before?: Local): string {
  const known = before?.snapshot.context ?? { id, nodes };
  const fields = Object.entries(snapshot.context)
    .filter(([name, value]) => jsonText(value) !== jsonText(known[name]))
    .map(([name, value]) => `${name}=${jsonText(value)}`);
  return [stateText(snapshot.value), ...fields].join(' ').trim();
}

function describeEvent(event: AnyEventObject, before?: Local): string {
  const { type, src, msg_id: _, ...fields } = event;
  if (type === CRASH) return 'crashes and restarts';
  if (type === TIMER) return eventText(event, before);
  if (type === LOSS) return `never gets ${describeEvent(event.message)}`;
  return `${type} from ${src}${Object.keys(fields).length === 0 ? '' : ` ${jsonText(fields)}`}`;
}

/** @param reached the states and the types of the events that the search has seen */
function listGaps(
  { node, workload, properties }: ProtocolDefinition,
  { crashes = 0, timeouts }: ProtocolBounds,
  reached: ReadonlySet<AnyStateNode | string>,
): string[] {
  const descendants = (state: AnyStateNode): AnyStateNode[] =>
    Object.values(state.states).flatMap((child) => [child, ...descendants(child)]);
  const isTransient = ({ type, always }: AnyStateNode) =>
    type === 'history' || always?.some(({ guard }) => !guard);
  const states = descendants(node.root).filter((state) => !reached.has(state) && !isTransient(state));
  const events = node.events.filter((type) => !reached.has(type) && !/^xstate\.|\*/.test(type));
  const skipped = properties.filter(({ kind }) => kind === 'eventually' && timeouts !== undefined);
  return [
    ...(crashes === 0 ? ['crashes (add --crashes 1)'] : []),
    ...states.map(({ path }) => `the state "${path.join('.')}"`),
    ...events.map((type) => `the message "${type}"`),
    ...skipped.map(({ name }) => `"${name}" (remove --timeouts)`),
    ...(workload === null || workload === 'lin-kv'
      ? []
      : [`the checker of ${workload} (sim and test run it)`]),
  ];
}
