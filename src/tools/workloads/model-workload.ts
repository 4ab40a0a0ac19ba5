import type { AnyEventObject, AnyStateMachine } from 'xstate';
import { ERROR } from '../../../machines/error-codes.ts';
import type { JsonEvent } from '../../../machines/operations.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import {
  hasTransitionFor,
  type OperationContext,
  type ProtocolDefinition,
  type WorkloadOptions,
} from '../../core/maelstrom/protocol/definition.ts';
import { NodeActor, ROOT } from '../../core/maelstrom/protocol/node-actor.ts';
import { ChartError, deepFreeze, toJsonText } from '../../core/maelstrom/protocol/values.ts';
import { withoutConsole, withReadings } from '../../core/platform/virtual-globals.ts';
import { stateText } from '../../core/runtime/plain-data.ts';
import { counted, messageOf, shortened } from '../../core/util/format.ts';
import { Prng } from '../../core/util/prng.ts';
import { UsageError } from '../../core/util/usage.ts';
import type { HistoryEvent, Json } from '../histories/history.ts';
import { operations, type RecordedOperation } from '../histories/operations.ts';
import { canEndIn, checkSequential, type Result, type SequentialModel } from '../histories/sequential.ts';
import { errorOutcome, nodeOf } from './maelstrom.ts';
import { isResult, toScriptedReply } from './requests.ts';
import {
  type CheckContext,
  type Clients,
  type ClientsOptions,
  type Doubt,
  type Headline,
  type HistoryVerdict,
  type OpenCall,
  type ProtocolWorkload,
  type Request,
  type RequestedOperation,
  VALIDITY,
} from './workload.ts';

/** A user's own workload: operations, and optionally a chart that is their sequential specification. */

/** A state of the model chart. */
type ModelState = {
  readonly text: string;
  /** Takes the model's actor back to this state. */
  readonly restore: () => boolean;
  /** The known steps from here, by client and request. */
  readonly steps: Map<string, ModelStep | null>;
};

type ModelStep = { readonly state: ModelState; readonly result: Result };
type Item = WorkloadOptions['operations'][number];
type Invocation = Pick<HistoryEvent, 'f' | 'value' | 'client'>;

/** The name of the model's only node, which errors in its chart begin with. */
const MODEL = 'the model';
/** How often `listOperationTypes` calls each function of `operations`, which may draw random numbers. */
const RANDOM_DRAWS = 16;
const LONGEST_STATE = 160;

/** The verdict of a workload that leaves the replies to the protocol's properties. */
export const UNCHECKED: HistoryVerdict = {
  valid: true,
  headlines: [],
  anomalies: [],
  contradictions: [],
  figures: [],
  details: {},
};

/** @throws UsageError if neither a model nor a property would check the replies */
export function createModelWorkload(
  protocol: ProtocolDefinition,
  options: WorkloadOptions,
): ProtocolWorkload {
  const { model } = options;
  if (model === undefined && protocol.properties.length === 0)
    throw new UsageError('protocol() has nothing to check', 'give it properties, or its workload a "model"');
  const types = { events: listOperationTypes(options) };
  const withoutModel: ProtocolWorkload = {
    name: 'of the protocol',
    help: 'the operations of a protocol',
    rule: 'any reply is allowed',
    replies: { '*': [] },
    needs: 'majority',
    hasStickyClients: protocol.stickyClients,
    clients: (clientsOptions) => createClients(options, clientsOptions),
    toOperations: ({ request }) => (hasTransitionFor(types, request.type) ? [toOperation(request)] : []),
    check: () => UNCHECKED,
  };
  if (model === undefined) return { ...withoutModel, refusalsServe: true };
  // Each pause asks the model again, mostly about the same steps.
  let shared: ChartModel | undefined;
  const getModel = () => (shared ??= new ChartModel(protocol, model));
  const askModel = <T>(ifFaulty: NoInfer<T>, ask: (chart: ChartModel) => T): T => {
    try {
      return withoutConsole(() => ask(getModel()));
    } catch (error) {
      // The check of the history reports a faulty model.
      if (error instanceof ChartError) return ifFaulty;
      throw error;
    }
  };
  return {
    ...withoutModel,
    name: model.id === '(machine)' ? 'of the model' : model.id,
    rule: 'the replies are linearizable',
    check: (history, context) => withoutConsole(() => judge(protocol, model, history, context)),
    mustWait(calls, history, mayTakeEffect) {
      const waiting = calls.map(toInvocation);
      const all = operations(history, false);
      const possible = all.filter((one) => one.outcome !== 'info' || mayTakeEffect(one));
      return askModel(true, (chart) => mustWait(chart, waiting, { all, possible }));
    },
    listNonBlocking: (calls, history) => askModel([], (chart) => listNonBlocking(chart, calls, history)),
  };
}

/** The events of the model. Without one, the types of the requests with which a client can begin. */
export function listOperationTypes(workload: WorkloadOptions): string[] {
  if (workload.model !== undefined) return workload.model.events;
  const prng = new Prng(1);
  const requests = Array.from({ length: RANDOM_DRAWS }, (_, index) =>
    workload.operations.map((item) =>
      createRequest(workload, item, { serial: index + 1, replies: [] }, prng),
    ),
  );
  return [...new Set(requests.flat().flatMap((request) => request?.type ?? []))];
}

function toOperation({ type, ...fields }: Request): RequestedOperation {
  return { f: type, value: fields as Json };
}

function toInvocation({ client, request }: OpenCall): Invocation {
  return { ...toOperation(request), client };
}

function createClients(workload: WorkloadOptions, options: ClientsOptions): Clients {
  const { prng, takesTurns, moves } = options;
  const items = workload.operations;
  const replies = new Map<number, readonly AnyEventObject[]>();
  /** For each type, the position of the first item that has returned it. */
  const firstItems = new Map<string, number>();
  let serial = 0;
  /** Items that share a type can still be different operations, such as `{ type: 'op', kind: 'put' }`. */
  const findVariant = (item: Item, { type }: Request) => {
    const position = items.findIndex((other) => isSameItem(other, item)) + 1;
    return firstItems.getOrInsert(type, position) === position
      ? undefined
      : `from item ${position} of the operations`;
  };
  return {
    next(client) {
      const turn = serial % items.length;
      serial += 1;
      const context = { serial, replies: replies.get(client) ?? [] };
      for (const item of takesTurns
        ? [...items.slice(turn), ...items.slice(0, turn)]
        : prng.shuffled(items)) {
        const request = createRequest(workload, item, context, prng);
        if (request === null) continue;
        const variant = findVariant(item, request);
        const node = moves ? prng.pick(options.nodes()) : nodeOf(client, options);
        return { node, request, operation: toOperation(request), variant };
      }
      throw new UsageError(
        `every item of "workload.operations" returns null after the reply ${JSON.stringify(context.replies.at(-1))}`,
        'a client needs an operation after any reply, and at its start',
      );
    },
    ended(client, _call, reply) {
      const body = toScriptedReply(reply);
      const failure =
        typeof reply === 'string' ? ({ type: 'info', error: reply } as const) : errorOutcome(reply, 'info');
      const outcome = isResult(body) ? ({ type: 'ok', value: body as Json } as const) : failure;
      if (client >= 0) replies.set(client, Object.freeze([...(replies.get(client) ?? []), body]));
      return outcome;
    },
    finalCalls: () => [],
  };
}

/** An item may be listed several times, to be drawn more often. */
function isSameItem(one: unknown, other: unknown): boolean {
  return typeof one === 'function' ? one === other : JSON.stringify(one) === JSON.stringify(other);
}

/** @throws UsageError if the user's function throws, or returns no request of the model */
function createRequest(
  { model }: WorkloadOptions,
  item: Item,
  context: OperationContext,
  prng: Prng,
): Request | null {
  try {
    const request =
      typeof item === 'function'
        ? withReadings(
            () => prng.fraction(),
            () => item(context),
          )
        : item;
    if (request === null) return null;
    if (typeof request?.type !== 'string') throw new Error(`it is ${JSON.stringify(request)}`);
    if (model !== undefined && !hasTransitionFor(model, request.type))
      throw new Error(`the model has no transition for "${request.type}"`);
    return fromJson(toJsonText(request, 'it')) as Request;
  } catch (error) {
    throw new UsageError(
      `"workload.operations" has an invalid request: ${messageOf(error)}`,
      `each item is JSON with a "type"${model ? ' that the model takes' : ''}, or a function that returns that or null`,
    );
  }
}

function judge(
  protocol: ProtocolDefinition,
  chart: AnyStateMachine,
  history: readonly HistoryEvent[],
  { isCancelled }: CheckContext,
): HistoryVerdict {
  const toVerdict = (valid: HistoryVerdict['valid'], headline: Headline): HistoryVerdict => ({
    ...UNCHECKED,
    valid,
    headlines: [headline],
  });
  try {
    const result = checkSequential(history, new ChartModel(protocol, chart), isCancelled);
    const details = { linearizability: { verdict: result.verdict, operations: result.operations } };
    if (result.verdict !== 'illegal') {
      const headline: Headline =
        result.verdict === 'ok'
          ? {
              kind: 'good',
              mark: 'LINEARIZABLE',
              text: `${counted(result.operations, 'operation')}; ${result.reason}`,
            }
          : { kind: 'fair', mark: 'UNKNOWN', text: result.reason, isUndecided: result.operations > 0 };
      return { ...toVerdict(VALIDITY[result.verdict], headline), details };
    }
    const { contradiction } = result;
    return {
      ...toVerdict(false, { kind: 'bad', mark: 'NOT LINEARIZABLE', text: contradiction.title }),
      anomalies: [{ type: 'not-linearizable', text: contradiction.text }],
      contradictions: [contradiction],
      details,
    };
  } catch (error) {
    if (!(error instanceof ChartError)) throw error;
    return {
      ...toVerdict(false, { kind: 'bad', mark: 'INVALID MODEL', text: error.message }),
      anomalies: [{ type: 'invalid-model', text: error.message }],
    };
  }
}

/** `possible` lacks those of all operations that cannot have taken effect unless they hang. */
function mustWait(
  model: ChartModel,
  waiting: readonly Invocation[],
  { all, possible }: Record<'all' | 'possible', readonly RecordedOperation[]>,
): boolean | Doubt {
  const blocksOne = (state: ModelState) => waiting.some((one) => model.apply(state, one) === null);
  const mayBlock = canEndIn(possible, model, blocksOne);
  // A search that gives up has met so many states that a call blocks in one of them, if it blocks at all.
  if (mayBlock === 'undecided') return model.listStates().some(blocksOne) && 'search limit';
  // The check of the history reports one that has no linearization at all.
  if (mayBlock === 'no linearization') return canEndIn(all, model, () => true) === 'no linearization';
  if (!mayBlock || possible.every(({ outcome }) => outcome !== 'info')) return mayBlock;
  const mayProceed = canEndIn(possible, model, (state) => !blocksOne(state));
  if (mayProceed === 'undecided') return 'search limit';
  return mayProceed === true ? 'unknown outcome' : true;
}

/** The order of the completions stands in for a linearization, because only the kinds of states matter. */
function listNonBlocking(
  model: ChartModel,
  calls: readonly OpenCall[],
  history: readonly HistoryEvent[],
): OpenCall[] {
  const served = operations(history, false).filter(({ outcome }) => outcome === 'ok');
  const passed = [model.initial];
  for (const { invocation } of served.sort((a, b) => a.completion!.index - b.completion!.index))
    passed.push(model.apply(passed.at(-1)!, invocation)?.state ?? passed.at(-1)!);
  const blocksIn = (call: OpenCall) => (one: ModelState) => model.apply(one, toInvocation(call)) === null;
  const unblocked = calls.filter((call) => !passed.some(blocksIn(call)));
  if (unblocked.length === 0) return [];
  const following = calls.flatMap((call) =>
    passed.flatMap((one) => model.apply(one, toInvocation(call))?.state ?? []),
  );
  return unblocked.filter((call) => !following.some(blocksIn(call)));
}

/** Runs the model as a cluster of one node. */
class ChartModel implements SequentialModel<ModelState> {
  readonly initial: ModelState;
  readonly #actor: NodeActor;
  readonly #states = new Map<string, ModelState>();
  /** The body of the latest message as the chart has created it. Its JSON lacks the fields that are undefined. */
  #latestBody: Result = {};

  /** @throws ChartError if the chart fails at its start */
  constructor(protocol: ProtocolDefinition, model: AnyStateMachine) {
    const role = { name: null, node: model, count: 1, durable: [], failures: 'none', tolerates: 0 } as const;
    this.#actor = new NodeActor({ ...protocol, roles: [role], client: null }, { isStrict: true });
    this.#actor.step(
      { type: 'start', input: { id: MODEL, nodes: [MODEL], stored: {} }, lastCallId: 0 },
      refuseReading,
    );
    // This must precede the first checkpoint, which also restores the actor's listeners.
    this.#actor.actors.get(ROOT)!.on('send', ({ body }) => {
      this.#latestBody = body;
    });
    this.initial = this.#internState();
  }

  /** @throws ChartError if the chart fails, or is not sequential */
  apply(state: ModelState, invocation: Invocation): ModelStep | null {
    const key = JSON.stringify([invocation.client, invocation.f, invocation.value]);
    return state.steps.getOrInsertComputed(key, () => this.#step(state, invocation)) ?? null;
  }

  /** The states that `apply` has reached so far. */
  listStates(): ModelState[] {
    return [...this.#states.values()];
  }

  describe({ text }: ModelState): string {
    return text;
  }

  #step(state: ModelState, { client = 'c0', f, value }: Invocation): ModelStep | null {
    state.restore();
    const body = { ...(value as Result), type: f, msg_id: 1 } as JsonEvent;
    const { sent } = this.#actor.step({ type: 'message', src: client, body }, refuseReading);
    const after = this.#internState();
    const [reply] = sent;
    if (reply === undefined) return null;
    if (sent.length > 1 || reply.dest !== client)
      throw new ChartError(`${MODEL} sends more than a reply on "${f}"; to let a request wait, ignore it`);
    const absent = Object.entries(this.#latestBody).filter(([, field]) => field === undefined);
    const { in_reply_to: _request, ...result } = { ...Object.fromEntries(absent), ...reply.body };
    if (!isResult(result))
      throw new ChartError(
        `${MODEL} replies to "${f}" with error code ${result.code}; only ${ERROR.keyDoesNotExist} and ${ERROR.preconditionFailed} count as results`,
      );
    // The text of an error is free.
    return { state: after, result: result.type === 'error' ? { type: 'error', code: result.code! } : result };
  }

  #internState(): ModelState {
    const { actors, timers, snapshot } = this.#actor;
    if (actors.size > 1 || timers.size > 0 || snapshot.status !== 'active')
      throw new ChartError(`${MODEL} has a timer, a child or a final state; it must only reply to requests`);
    const { value, context = {}, historyValue } = snapshot;
    deepFreeze(context);
    const fields = fromJson(toModelJson(context)) as Result;
    const remembered = Object.entries(historyValue as Record<string, { id: string }[]>).map(
      ([id, states]) => [id, states.map((node) => node.id)],
    );
    // A chart can observe the order of an object's keys, as a cache does that evicts its first entry.
    const key = JSON.stringify([value, fields, remembered]);
    const words = [
      stateText(value),
      ...Object.entries(fields).map(([name, field]) => `${name}=${JSON.stringify(field)}`),
    ];
    const content = words.join(' ').trim();
    const text = content && `the state ${shortened(content, LONGEST_STATE)}`;
    return this.#states.getOrInsertComputed(key, () => ({
      text,
      restore: this.#actor.checkpoint(),
      steps: new Map(),
    }));
  }
}

/** JSON would make all maps equal, and all sets. */
function toModelJson(context: object): string {
  return JSON.stringify(context, (_name, value) =>
    value instanceof Map || value instanceof Set ? [...value] : value,
  );
}

function refuseReading(source: string): never {
  throw new ChartError(`reads ${source}; a model must give the same reply each time`);
}
