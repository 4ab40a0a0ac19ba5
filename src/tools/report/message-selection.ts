import type { Contradiction, RecordedOperation } from '../histories/index.ts';
import type { LoggedMessage, MessageLog } from '../util/message-log.ts';
import type { RunSource } from './source.ts';

/** Selects the few messages of a run that its Lamport diagram shows. */

export type Excerpt = {
  /** What the messages lead up to, or are around; `load` if nothing is wrong. */
  readonly around: 'contradiction' | 'failure' | 'load';
  /** In the order in which they were sent; empty if the log ends before the anomaly. */
  readonly messages: readonly LoggedMessage[];
  /** The requests and replies of the operations that contradict each other, by their ids. */
  readonly roles: ReadonlyMap<number, 'culprit' | 'witness'>;
};

/** The approximate number of messages in a diagram. */
const MAX_MESSAGES = 40;
const MAX_OPERATIONS = 8;
/** The most earlier messages that are added because their duplicates arrive during the diagram. */
const MAX_EARLIER = 10;
/** Of the messages that repeat the fields of a request, so many first and last ones are shown. */
const CARRIERS = 3;
/** A node may still pass an operation on for this long after its reply. */
const AFTERMATH_MS = 50;
/** The simulator's log has times in whole microseconds. */
const ROUNDING_MS = 0.001;

export function isClient(name: string): boolean {
  return /^c\d+$/.test(name);
}

export function excerptOf({ verdict, load }: RunSource, log: MessageLog): Excerpt {
  const isLogged = (timeMs: number) => log.size === log.count || log.firstFrom(timeMs) < log.size;
  const range = (from: number, to: number) => [...between(log, Math.max(0, from), to)];
  const roles = new Map();
  const found = verdict.contradictions.find(({ operations }) => operations.length > 0);
  if (found !== undefined) return aroundContradiction(found, log);
  // A broken invariant ends a simulation at once.
  const failedMs = verdict.anomalies
    .map(({ type, timeMs }) => (type === 'invariant' ? Number.POSITIVE_INFINITY : timeMs))
    .find((timeMs) => timeMs !== undefined);
  if (failedMs !== undefined) {
    const end = log.firstFrom(failedMs + ROUNDING_MS);
    const last = isLogged(failedMs) ? range(end - MAX_MESSAGES, end) : [];
    return { around: 'failure', messages: withEarlierDuplicated(last, failedMs, log), roles };
  }
  const first = Math.max(0, Math.min(log.firstFrom(load?.fromMs ?? 0), log.size - MAX_MESSAGES));
  return { around: 'load', messages: range(first, first + MAX_MESSAGES), roles };
}

/**
 * The request and the reply of each operation, with all messages between them if those are few. Otherwise each
 * operation gets the first messages of its node, and those that carry its request to the nodes of the others.
 */
function aroundContradiction({ operations, culprits }: Contradiction, log: MessageLog): Excerpt {
  const some = [...new Set([...culprits, ...operations])].slice(0, MAX_OPERATIONS);
  const calls = some.flatMap((operation) => callOf(operation, log) ?? []);
  const roles = new Map<number, 'culprit' | 'witness'>();
  for (const { operation, request, reply } of calls)
    for (const { id } of [request, reply ?? request])
      roles.set(id, culprits.includes(operation) ? 'culprit' : 'witness');
  const ids = new Set(roles.keys());
  const [first, last] = [Math.min(...ids), Math.max(...ids)];
  const nodes = calls.map(({ request }) => request.dest);
  if (last - first < MAX_MESSAGES) for (let id = first; id <= last; id += 1) ids.add(id);
  else {
    const share = Math.max(2, Math.floor(MAX_MESSAGES / calls.length) - 2 - CARRIERS);
    for (const { request, reply } of calls) {
      const end = log.firstFrom((reply?.sentMs ?? request.sentMs) + AFTERMATH_MS);
      const own = [...between(log, request.id, end)].filter(
        (one) => isBetweenNodes(one) && (one.src === request.dest || one.dest === request.dest),
      );
      const carriers = carriersOf(request, nodes, between(log, request.id, last));
      for (const { id } of [
        ...own.slice(0, share),
        ...carriers.slice(0, CARRIERS),
        ...carriers.slice(-CARRIERS),
      ])
        ids.add(id);
    }
  }
  const messages = [...ids].sort((a, b) => a - b).map((id) => log.at(id));
  const endMs = messages.at(-1)?.sentMs ?? 0;
  return { around: 'contradiction', messages: withEarlierDuplicated(messages, endMs, log), roles };
}

/** Adds the earlier messages whose duplicates arrive between the first of these messages and `endMs`. */
function withEarlierDuplicated(messages: readonly LoggedMessage[], endMs: number, log: MessageLog) {
  const [first] = messages;
  if (first === undefined) return messages;
  const ids = new Set<number>();
  for (const { id, timeMs } of log.duplicates())
    if (id < first.id && timeMs >= first.sentMs && timeMs <= endMs + ROUNDING_MS) ids.add(id);
  const earlier = [...ids].slice(-MAX_EARLIER).sort((a, b) => a - b);
  return [...earlier.map((id) => log.at(id)), ...messages];
}

/** The messages of an operation; undefined if the log ends before it. Its request is sent right after its invocation. */
function callOf(operation: RecordedOperation, log: MessageLog) {
  const { invocation, completion } = operation;
  const end = log.firstFrom((completion?.timeMs ?? Number.POSITIVE_INFINITY) + ROUNDING_MS);
  let request: LoggedMessage | undefined;
  let reply: LoggedMessage | undefined;
  for (const one of between(log, log.firstFrom(invocation.timeMs - ROUNDING_MS), end)) {
    if (request === undefined && isClient(one.src) && one.dest === invocation.node) request = one;
    // An earlier message to this client is a late reply to another request.
    else if (one.dest === request?.src && completion?.error !== 'no reply') reply = one;
  }
  return request && { operation, request, reply };
}

/** The messages to these nodes that repeat all plain fields of a request, such as `"message":7`. */
function carriersOf(request: LoggedMessage, nodes: readonly string[], later: Generator<LoggedMessage>) {
  const fields = [...request.text.matchAll(/"(\w+)":(-?\d+|"[\w ]*")(?=[,}])/g)]
    .filter(([, name]) => !['src', 'dest', 'type', 'msg_id'].includes(name!))
    .map(([, name, value]) => new RegExp(`"${name}": ?${value}[,}]`));
  const isCarrier = (one: LoggedMessage) =>
    nodes.includes(one.dest) && isBetweenNodes(one) && fields.every((field) => field.test(one.text));
  return fields.length === 0 ? [] : later.filter(isCarrier).toArray();
}

function isBetweenNodes({ src, dest }: LoggedMessage): boolean {
  return !isClient(src) && !isClient(dest);
}

/** The messages with ids from `from` to below `to`. */
function* between(log: MessageLog, from: number, to: number): Generator<LoggedMessage> {
  for (let id = from; id < Math.min(to, log.size); id += 1) yield log.at(id);
}
