import { group } from 'd3-array';
import { fromJson, type Json } from '../../../machines/json.ts';
import { isClient } from '../../maelstrom/protocol/node-actor.ts';
import { stateText } from '../../runtime/plain-data.ts';
import { canonicalJson } from '../../testing/histories/json.ts';
import type { RecordedOperation } from '../../testing/histories/operations.ts';
import {
  isProtocolActor,
  SERVICE_NAMES,
  type SendRecord,
  type StepRecord,
  type TraceSink,
} from '../../trace/format.ts';
import { roundTime } from '../../trace/tracer.ts';
import { shortened } from '../../util/format.ts';
import { inWords } from '../../util/usage.ts';

/** Describes the steps of a user's protocol as `check` does, and selects those that explain a failure. */

export type ProtocolStep = {
  readonly atMs: number;
  readonly node: string;
  /** `routine` leaves the node as it was. `stale` is a reply of a service, and `loss` a message that never arrived. */
  readonly kind: 'change' | 'routine' | 'ignored' | 'stale' | 'loss';
  /** The sender of its event, and the receivers of its messages. */
  readonly partners: readonly string[];
  readonly text: string;
  /** The same without the fields of messages and contexts. */
  readonly brief?: string;
  /** The type of its event; absent if it is a loss or a note. */
  readonly eventType?: string;
  /** The keys of the message that it has received, and of those that it has sent. Equal messages have equal keys. */
  readonly received?: string | undefined;
  readonly sent?: readonly string[];
};

type Body = SendRecord['body'];

/** The most steps of each kind in a selection, and the most actors in a list of states. */
const MOST = {
  ofClient: 3,
  meanwhile: 16,
  ofOperation: 6,
  change: 6,
  ignored: 2,
  stale: 2,
  loss: 3,
  states: 12,
} as const;
/** The most characters of the fields of a message, of a changed field, and of all changes or messages of a step. */
const LONGEST = { body: 100, field: 50, part: 160 } as const;

export class ProtocolSteps {
  readonly #steps: ProtocolStep[] = [];
  readonly #inFlight = new Map<number, SendRecord>();
  /** The latest state and context of each actor, by a name such as `n1` or `n1/child`. */
  readonly #actors = new Map<string, { readonly state: string; readonly context: object }>();
  /** The receiver of the latest reply of a service. A note about that reply follows it. */
  #lastServed = '';

  /** Takes the trace of the run. */
  readonly sink: TraceSink = (record) => {
    if (record.kind === 'step' && isProtocolActor(record.actor)) this.#addStep(record);
    if (record.kind === 'send') this.#inFlight.set(record.id, record);
    if (record.kind === 'send' && SERVICE_NAMES.includes(record.from)) this.#lastServed = record.to;
    if (record.kind === 'lost') this.#addLoss(record.id, record.t);
    if (record.kind === 'lost' || record.kind === 'receive') this.#inFlight.delete(record.id);
    if (record.kind === 'note') {
      const { t: atMs, text } = record;
      this.#steps.push({ atMs, node: this.#lastServed, kind: 'stale', partners: [], text });
    }
    return true;
  };

  /**
   * Selects how the nodes have handled these operations, and the latest unusual steps and changes before this time.
   * @param nodes those that the failure names; all nodes if it names none
   * @param sinceMs when the first operation in dispute began
   */
  select(
    operations: readonly RecordedOperation[],
    nodes: readonly string[],
    sinceMs: number,
    untilMs: number,
  ): ProtocolStep[] {
    const earlier = this.#steps.filter(({ atMs }) => atMs <= roundTime(untilMs));
    const hasClientCharts = earlier.some(({ node }) => isClient(node));
    const handling = operations.flatMap((operation) =>
      hasClientCharts ? selectRoute(earlier, operation) : selectHandling(earlier, operation),
    );
    const involved = [
      ...nodes,
      ...operations.flatMap(({ invocation }) => invocation.node ?? []),
      ...(hasClientCharts ? handling.map(({ node }) => node).filter((name) => !isClient(name)) : []),
    ];
    const isInvolved = (name: string) => involved.length === 0 || involved.includes(name);
    // A lost message concerns its sender, too.
    const local = earlier.filter(
      ({ node, kind, partners }) => isInvolved(node) || (kind === 'loss' && partners.some(isInvolved)),
    );
    // The cause may be a step that belongs to none of the operations, such as a duplicate.
    const changesMeanwhile = local.filter(({ kind, atMs }) => kind === 'change' && atMs >= sinceMs);
    const selected = new Set([
      ...(changesMeanwhile.length <= MOST.meanwhile ? changesMeanwhile : []),
      // Among many requests, a rare event such as a failover would not be one of the latest changes.
      ...(hasClientCharts ? selectLatestOfEachType(changesMeanwhile) : []),
      ...handling,
      ...(['change', 'ignored', 'stale', 'loss'] as const).flatMap((kind) =>
        local.filter((step) => step.kind === kind).slice(-MOST[kind]),
      ),
    ]);
    return earlier.filter((step) => selected.has(step));
  }

  /**
   * The latest state and context of each node and its children, without the fields of a node's input.
   * @param down the nodes that are down
   */
  describeStates(down: readonly string[]): string[] {
    const lines = [...this.#actors].flatMap(([name, { state, context }]) => {
      const fields = Object.entries(context)
        .filter(([field]) => !['id', 'nodes', 'peers'].includes(field))
        .map(([field, value]) => `${field}=${shortened(JSON.stringify(value), LONGEST.part)}`);
      const text = [down.includes(name) ? '(down)' : '', state, ...fields].filter(Boolean).join(' ');
      return text === '' ? [] : `${name}  ${text}`;
    });
    return lines.slice(0, MOST.states).sort();
  }

  #addStep(record: StepRecord): void {
    const { t: atMs, node, actor, event, effects = [], ignored } = record;
    // The path of a child starts with that of the root.
    const name = actor.replace(/^[^/]+/, node);
    const isStart = record.context !== undefined;
    if (isStart && name === node) this.#forget(node);
    const before = this.#actors.get(name);
    const state = stateText(record.state);
    const context = { ...before?.context, ...record.context, ...record.changed };
    if (record.ended) this.#actors.delete(name);
    else this.#actors.set(name, { state, context });
    if (isStart && effects.length === 0) return;

    const changes = [...(state === before?.state ? [] : [state]), ...describeChanges(record)]
      .join(' ')
      .trim();
    const sends = effects.filter(({ type }) => type === 'send');
    const isIgnored = ignored === true && sends.length === 0;
    // The end of a child is no message, and a parent need not handle it.
    if (isIgnored && event.src === undefined) return;
    const parts = [
      name,
      isStart && event.src === undefined ? 'starts' : describeEvent(event),
      isIgnored ? 'IGNORED' : shortened(changes, LONGEST.part),
      shortened(describeSends(sends), LONGEST.part),
    ];
    this.#steps.push({
      atMs,
      node,
      kind: isIgnored ? 'ignored' : changes === '' ? 'routine' : 'change',
      partners: [event.src, ...sends.map(({ dest }) => dest)].filter((name) => typeof name === 'string'),
      text: parts.filter((part) => part !== '').join('  '),
      brief: `${name} ${summarize(record, before?.state ?? '', isIgnored)}`,
      eventType: event.type,
      received: toMessageKey(node, Object(event.output ?? event.error ?? event)),
      sent: sends.flatMap(
        ({ dest, body }) => toMessageKey(String(dest), { ...Object(body), src: node }) ?? [],
      ),
    });
  }

  /** A node restarts without its children. */
  #forget(node: string): void {
    for (const name of this.#actors.keys()) if (name.startsWith(`${node}/`)) this.#actors.delete(name);
  }

  #addLoss(id: number, atMs: number): void {
    const sent = this.#inFlight.get(id);
    if (sent === undefined || isClient(sent.to)) return;
    const text = `${sent.to}  never gets ${describeBody(sent.body, ` from ${sent.from}`)}`;
    const brief = `${sent.to} never gets ${sent.body.type} from ${sent.from}`;
    this.#steps.push({ atMs, node: sent.to, kind: 'loss', partners: [sent.from], text, brief });
  }
}

/** The steps in which a node gets the request or sends the reply, and the last ones of that node between them. */
function selectHandling(
  steps: readonly ProtocolStep[],
  { invocation, completion }: RecordedOperation,
): ProtocolStep[] {
  const { client = '', node, timeMs } = invocation;
  const during = steps.filter(({ atMs }) => atMs >= timeMs && atMs <= (completion?.timeMs ?? timeMs));
  const own = during.filter(({ partners }) => partners.includes(client));
  const between = during
    .slice(during.indexOf(own[0]!), during.indexOf(own.at(-1)!))
    .filter((step) => step.node === node && !step.partners.some(isClient));
  return [...own.slice(-MOST.ofClient), ...between.slice(-MOST.ofOperation)];
}

/**
 * The chain of messages that ends with the step in which a client chart completes the operation, and the latest steps
 * in which its messages have changed a node. The chain may pass through nodes that the client never talks to.
 */
function selectRoute(
  steps: readonly ProtocolStep[],
  { invocation, completion }: RecordedOperation,
): ProtocolStep[] {
  const { client = '' } = invocation;
  const [fromMs, toMs] = [
    roundTime(invocation.timeMs),
    roundTime(completion?.timeMs ?? Number.POSITIVE_INFINITY),
  ];
  const during = steps.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs);
  const route: ProtocolStep[] = [];
  let step = completion && during.findLast(({ node, received }) => node === client && received !== undefined);
  while (step !== undefined && route.length < MOST.ofOperation) {
    route.push(step);
    const { received = '' } = step;
    // The first of several equal messages shows how it came about. The later ones are retransmissions.
    step = during
      .slice(0, during.indexOf(step))
      .find(({ node, sent }) => node !== client && sent?.includes(received));
  }
  const effects = during.filter(({ kind, partners }) => kind === 'change' && partners[0] === client);
  return [...route, ...effects.slice(-MOST.ofClient)];
}

/** For each node and type of event, the latest of these steps. */
function selectLatestOfEachType(steps: readonly ProtocolStep[]): ProtocolStep[] {
  const latest = new Map(steps.map((step) => [`${step.node} ${step.eventType}`, step]));
  return [...latest.values()].sort((a, b) => a.atMs - b.atMs).slice(-MOST.meanwhile);
}

/** Undefined for an event that is no message. A node may add `msg_id` after the step, so the key has none. */
function toMessageKey(dest: string, { src, msg_id: _, ...body }: Body): string | undefined {
  return src === undefined ? undefined : canonicalJson([src, dest, body]);
}

/** `gets vote from n1, enters leader, changes term, sends append to n1 and n3`. */
function summarize(record: StepRecord, stateBefore: string, isIgnored: boolean): string {
  const { event, effects = [], changed = {} } = record;
  const cause = describeEvent(event)
    .replace(/ \{.*/s, '')
    .replace(/^(the child .*) ends$/s, 'the result of $1');
  if (isIgnored) return `ignores ${cause}`;
  const active = stateBefore.split(', ');
  const entered = stateText(record.state)
    .split(', ')
    .filter((path) => path !== '' && !active.includes(path));
  const receivers = group(
    effects.filter(({ type }) => type === 'send'),
    ({ body }) => String(Object(body).type),
  );
  const sent = Array.from(
    receivers,
    ([type, own]) =>
      `${type} to ${inWords(
        own.map(({ dest }) => String(dest)),
        'and',
      )}`,
  );
  const clause = (verb: string, objects: readonly string[]) =>
    objects.length === 0 ? [] : `${verb} ${inWords(objects, 'and')}`;
  return [
    event.type === 'xstate.init'
      ? 'starts'
      : event.type.startsWith('xstate.after.')
        ? `times out ${cause}`
        : `gets ${cause}`,
    clause(
      'enters',
      entered.map((path) => path.split('.').at(-1)!),
    ),
    clause('changes', Object.keys(changed)),
    clause('sends', sent),
  ]
    .flat()
    .join(', ');
}

function describeEvent({ src, ...body }: Body): string {
  const { type, actorId, output, error } = body;
  if (type.startsWith('xstate.after.')) return `after ${type.split('.')[2]}`;
  if (!/^xstate\.(done|error)\.actor\./.test(type)) return describeBody(body, src ? ` from ${src}` : '');
  const reply: Body = Object(output ?? error);
  return reply.in_reply_to === undefined ? `the child ${actorId} ends` : describeEvent(reply);
}

/** `write from c1 {"key":0}`. @param partner the words after the type */
function describeBody(
  { type, msg_id: _own, in_reply_to: _request, ...fields }: Body,
  partner: string,
): string {
  const text = Object.keys(fields).length === 0 ? '' : ` ${shortened(JSON.stringify(fields), LONGEST.body)}`;
  return `${type}${partner}${text}`;
}

/** Shows a small field as a whole, and of a large one only the parts that have changed. */
function describeChanges({ changed = {}, edits = [] }: StepRecord): string[] {
  return Object.entries(changed).flatMap(([name, value]) => {
    const own = edits.filter(({ path }) => path[0] === name);
    const whole = JSON.stringify(value);
    if (own.length > 0 && whole.length <= LONGEST.field) return `${name}=${whole}`;
    return own.map(
      ({ path, to }) => `${path.join('.')}${to === undefined ? ' removed' : `=${JSON.stringify(to)}`}`,
    );
  });
}

/** Joins the receivers of equal messages. */
function describeSends(sends: readonly { readonly [field: string]: Json }[]): string {
  const receivers = new Map<string, Json[]>();
  for (const { dest = null, body } of sends) {
    const text = JSON.stringify(body);
    receivers.set(text, [...(receivers.get(text) ?? []), dest]);
  }
  const texts = [...receivers].map(([text, names]) =>
    describeBody(fromJson(text), ` to ${names.join(', ')}`),
  );
  return texts.length === 0 ? '' : `sends ${texts.join('; ')}`;
}
