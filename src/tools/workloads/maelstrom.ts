import { ERROR, isDefinite } from '../../../machines/error-codes.ts';
import { counted, formatNumber } from '../../core/util/format.ts';
import { UsageError } from '../../core/util/usage.ts';
import { type CheckResult, type HistoryEvent, type Json, operations } from '../histories/index.ts';
import { canonicalJson } from '../histories/json.ts';
import type { ReplyBody } from './replies.ts';
import type {
  Call,
  CallOutcome,
  CheckContext,
  Clients,
  ClientsOptions,
  Headline,
  HistoryVerdict,
  Reply,
  Request,
  RequestedOperation,
  Workload,
} from './workload.ts';
import { draw, type Mix, VALIDITY } from './workload.ts';

/** What Maelstrom's workloads have in common, apart from the key-value stores. */
export const MAELSTROM_RULES = { timeoutMs: 5000, eachKindMustSucceed: true, isMaelstroms: true } as const;

/**
 * How long a client waits for a reply: Maelstrom's limit, which grows with the latency of the network. If nodes crash,
 * a workload's longer limit would leave restarted nodes without requests.
 */
export function clientTimeoutMs(
  { timeoutMs }: Pick<Workload, 'timeoutMs'>,
  meanLatencyMs: number,
  hasCrashes: boolean,
): number {
  return (hasCrashes ? undefined : timeoutMs) ?? Math.max(1000, 10 * meanLatencyMs);
}

/** Whether the reply was an error with this code. */
export function hasErrorCode({ error = '' }: CallOutcome, code: number): boolean {
  return error.split(':')[0] === `code ${code}`;
}

/** Whether a node has replied with the error 10, "not supported". */
export function isUnsupported(outcome: CallOutcome): boolean {
  return hasErrorCode(outcome, ERROR.notSupported);
}

/** As in Maelstrom, a client always uses the same node, unless the members change. */
export function nodeOf(client: number, { nodes }: ClientsOptions): string {
  const members = nodes();
  return members[client % members.length]!;
}

/**
 * The outcome of an operation by Maelstrom's rules: without a definite reply it is unknown.
 * @param isRead the operation changes nothing, so it has failed unless it succeeded
 * @param resultOf the value for the history; undefined keeps that of the invocation
 */
export function outcomeBy(
  reply: Reply,
  isRead: boolean,
  resultOf: (reply: ReplyBody) => unknown,
): CallOutcome {
  const open = isRead ? 'fail' : 'info';
  if (typeof reply === 'string') return { type: open, error: reply };
  if (reply.type === 'error') return errorOutcome(reply, open);
  const value = resultOf(reply) as Json | undefined;
  return value === undefined ? { type: 'ok' } : { type: 'ok', value };
}

/**
 * The outcome of an error reply. An unknown or missing code is indefinite: Maelstrom's Go library leaves out code 0.
 * @param open the type of the outcome for an indefinite error
 */
export function errorOutcome({ code, text }: ReplyBody, open: 'fail' | 'info'): CallOutcome {
  const name = code === undefined ? 'no code' : `code ${JSON.stringify(code)}`;
  return {
    type: isDefinite(code as number) ? 'fail' : open,
    error: typeof text === 'string' ? `${name}: ${text}` : name,
  };
}

/**
 * Clients of one replicated value, such as a set. They update it or `read` it, and read it at every node in the end.
 * @param field the field of `read_ok` with the value
 * @param update creates an update, whose argument has this sign if one is given
 * @param signs those that arguments can have. A run has two updates of each, because the second may replace the first
 */
export function updatingClients(
  options: ClientsOptions,
  mix: Mix,
  field: string,
  update: (sign?: number) => Omit<Call, 'node'>,
  signs: readonly number[] = [1],
): Clients {
  const missingSigns = [...signs, ...signs];
  const read = (f: string) => ({ operation: { f }, request: { type: 'read' } });
  return {
    next: (client) => ({
      node: nodeOf(client, options),
      ...(draw(mix, options.prng) === 'read' ? read('read') : update()),
    }),
    ended(_, { request, operation }, reply) {
      const outcome = outcomeBy(reply, request.type === 'read', (body) => body[field]);
      const position = missingSigns.indexOf(Math.sign(operation.value as number));
      if (outcome.type === 'ok' && position >= 0) missingSigns.splice(position, 1);
      return outcome;
    },
    scenario: () => missingSigns.map((sign) => () => update(sign)),
    finalCalls: (node) => [{ node, ...read('final_read') }],
  };
}

/** The operation for a request of such clients. `field` has the argument of an update of the type `update`. */
export function toUpdateOperations(request: Request, update: string, field: string): RequestedOperation[] {
  if (request.type === 'read') return [{ f: 'read' }];
  return request.type === update ? [{ f: update, value: request[field] as Json }] : [];
}

/**
 * Checkers identify a write by its value.
 * @param writes the keys and values of all writes in the requests of a protocol
 * @throws UsageError if two are equal
 */
export function requireUniqueWrites(writes: readonly (readonly [key: Json, value: Json])[]): void {
  const texts = writes.map(canonicalJson);
  const repeated = writes.find((_, index) => texts.indexOf(texts[index]!) < index);
  if (repeated === undefined) return;
  throw new UsageError(
    `"requests" writes the value ${JSON.stringify(repeated[1])} twice`,
    'use another value for each write, so that the checker can tell them apart',
  );
}

/** Whether a run has made its final reads, and each node has served them. Figures about its end need that. */
export function hasReadFinally(history: readonly HistoryEvent[]): boolean {
  const finals = history.filter(({ f }) => f === 'final_read');
  const countReads = (type: HistoryEvent['type']) =>
    new Set(finals.filter((one) => one.type === type).map(({ node, key }) => JSON.stringify([node, key])))
      .size;
  return finals.length > 0 && countReads('ok') >= countReads('invoke');
}

/**
 * Says which part of the cluster a verdict does not cover, as the end of a headline, such as `; 1 of 3 nodes did not
 * answer the final read`. It is empty if all have answered. Maelstrom's histories name only clients, and not their nodes.
 * @param f the final operation
 */
export function describeUnanswered(history: readonly HistoryEvent[], f = 'final_read'): string {
  const finals = history.filter((event) => event.f === f);
  const calls = operations(finals, false).map(({ invocation, outcome }) => {
    const reader = invocation.node ?? invocation.process;
    return { reader, read: JSON.stringify([reader, invocation.key]), outcome };
  });
  const answered = new Set(calls.filter(({ outcome }) => outcome === 'ok').map(({ read }) => read));
  const readers = new Set(calls.map(({ reader }) => reader));
  const { size } = new Set(calls.filter(({ read }) => !answered.has(read)).map(({ reader }) => reader));
  if (size === 0) return '';
  const [noun, problem] =
    typeof calls[0]!.reader === 'string' ? ['node', 'did not answer'] : ['client', 'got no answer to'];
  return `; ${formatNumber(size)} of ${counted(readers.size, noun)} ${problem} the ${f.replace('_', ' ')}`;
}

/** Maelstrom's `msgs-per-op` of servers: all messages of the run, divided by all operations that clients began. */
export function messagesPerOperation(
  history: readonly HistoryEvent[],
  { messages }: CheckContext,
): number | undefined {
  const { length } = history.filter(({ type }) => type === 'invoke');
  return messages === undefined || length === 0 ? undefined : messages / length;
}

/**
 * The verdict for the result of a checker. `results.json` gets the numbers of the result as `checker`.
 * @param texts the headline for each verdict. That of `illegal` is followed by the types of the anomalies
 */
export function verdictOf(
  { problems, notes, ...result }: CheckResult,
  texts: { readonly [verdict in CheckResult['verdict']]: string },
): HistoryVerdict {
  const { verdict, counts } = result;
  const found = Object.entries(counts).map(([type, count]) =>
    count === 1 ? type : `${formatNumber(count)} × ${type}`,
  );
  const headlines: { readonly [name in typeof verdict]: Headline } = {
    ok: { kind: 'good', mark: 'VALID', text: texts.ok },
    illegal: { kind: 'bad', mark: 'NOT VALID', text: `${texts.illegal} (${found.join(', ')})` },
    unknown: { kind: 'fair', mark: 'UNKNOWN', text: texts.unknown },
  };
  return {
    valid: VALIDITY[verdict],
    headlines: [headlines[verdict]],
    anomalies: problems.map(({ type, text }) => ({ type, text })),
    contradictions: problems,
    notes: notes.map((note) => `allowed, as in Maelstrom: ${note}`),
    figures: [],
    details: { checker: result },
  };
}
