import { HistoryError, type HistoryEvent, type Json } from './history.ts';
import { canonicalJson, show } from './json.ts';

/** An invocation with its completion. */
export type RecordedOperation = {
  readonly process: number;
  readonly f: string;
  readonly key: Json;
  /** Also `info` when the history ends before the operation does. */
  readonly outcome: 'ok' | 'fail' | 'info';
  readonly invocation: HistoryEvent;
  readonly completion?: HistoryEvent;
};

/** An invocation, its position among all invocations, and its completion as soon as that is known. */
type Pair = {
  readonly position: number;
  readonly invocation: HistoryEvent;
  completion: HistoryEvent | undefined;
};

/**
 * Pairs every invocation of a client with its completion, in the order of the invocations. Leaves out the events of
 * the nemesis, but also checks their index and time.
 *
 * @param haveKeys whether each operation must name its register
 * @throws HistoryError when the events are not a valid history: an index that does not increase, a time that steps
 * back, a completion without an invocation or for another operation or session, a process with two open operations or
 * one that continues after an `info`, or an invalid log index
 */
export function operations(events: readonly HistoryEvent[], haveKeys = true): readonly RecordedOperation[] {
  const found: Pair[] = [];
  for (const pair of streamOperations(events, haveKeys)) found[pair.position] = pair;
  return found.map(toOperation);
}

/** As {@link operations}, for a stream. Yields each pair at its invocation, and again at its completion. */
export function* streamOperations(events: Iterable<HistoryEvent>, haveKeys: boolean): Iterable<Pair> {
  const open = new Map<number, Pair>();
  let position = 0;
  let previous: HistoryEvent | undefined;
  for (const event of events) {
    checkPlace(event, previous);
    previous = event;
    if (event.process === 'nemesis') continue;
    const current = open.get(event.process);
    if (event.type === 'invoke') {
      if (haveKeys && event.key === undefined)
        throw invalid(event, 'key', 'is missing; an invocation names its register');
      checkInvocation(event, current);
      const pair: Pair = { position, invocation: event, completion: undefined };
      position += 1;
      open.set(event.process, pair);
      yield pair;
    } else {
      checkCompletion(event, current);
      if (current !== undefined) current.completion = event;
      // After an `info` the operation stays in the map, because its process has ended and must not start another one.
      if (event.type !== 'info') open.delete(event.process);
      yield current!;
    }
  }
}

export function toOperation({ invocation, completion }: Omit<Pair, 'position'>): RecordedOperation {
  const { f, key = null } = invocation;
  const process = invocation.process as number;
  return completion === undefined
    ? { process, f, key, outcome: 'info', invocation }
    : { process, f, key, outcome: completion.type as RecordedOperation['outcome'], invocation, completion };
}

function checkPlace(event: HistoryEvent, previous: HistoryEvent | undefined): void {
  if (!Number.isInteger(event.index) || event.index < 0) {
    throw invalid(event, 'index', `is ${show(event.index)}; it must be an integer from 0`);
  }
  if (!Number.isFinite(event.timeMs)) {
    throw invalid(event, 'timeMs', `is ${String(event.timeMs)}; it must be a finite number`);
  }
  if (previous === undefined) return;
  if (event.index <= previous.index) {
    const problem = `does not follow the index before it, ${previous.index}; indexes strictly increase`;
    throw invalid(event, 'index', problem);
  }
  if (event.timeMs < previous.timeMs) {
    const problem = `is ${event.timeMs}, before the ${previous.timeMs} of event ${previous.index}; time never steps back`;
    throw invalid(event, 'timeMs', problem);
  }
}

function checkInvocation(event: HistoryEvent, current: Pair | undefined): void {
  checkIndex(event, 'token');
  if (current === undefined) return;
  const began = `${current.invocation.f} of event ${current.invocation.index}`;
  throw invalid(
    event,
    'process',
    current.completion === undefined
      ? `is ${event.process}, whose ${began} is still open; a process does one thing at a time`
      : `is ${event.process}, which ended when its ${began} became info; continue with a new process number`,
  );
}

function checkCompletion(event: HistoryEvent, current: Pair | undefined): void {
  if (current === undefined || current.completion !== undefined) {
    throw invalid(event, 'process', `is ${event.process}, which has no open operation to complete`);
  }
  const { index, f, key } = current.invocation;
  if (event.f !== f) {
    throw invalid(event, 'f', `is ${show(event.f)}, but event ${index} began a ${show(f)}`);
  }
  if (event.key !== undefined && canonicalJson(event.key) !== canonicalJson(key as Json)) {
    throw invalid(event, 'key', `is ${show(event.key)}, but event ${index} began on ${show(key)}`);
  }
  const { session } = current.invocation;
  if (event.session !== undefined && event.session !== session) {
    const began = session === undefined ? 'in no session' : `in ${show(session)}`;
    throw invalid(event, 'session', `is ${show(event.session)}, but event ${index} began ${began}`);
  }
  checkIndex(event, 'shownIndex');
}

/** Checks a log index. A value such as NaN would compare as neither lower nor higher, and hide violations. */
function checkIndex(event: HistoryEvent, field: 'token' | 'shownIndex'): void {
  const index = event[field];
  if (index === undefined || (Number.isSafeInteger(index) && index >= 0)) return;
  throw invalid(event, field, `is ${show(index)}; it must be an integer from 0`);
}

/** The error for a field of an event. */
export function invalid(event: HistoryEvent, field: string, problem: string): HistoryError {
  const place = `event ${show(event.index)} (process ${show(event.process)}, ${event.type} ${event.f})`;
  return new HistoryError(place, field, problem);
}

/** `client c3`, as the nodes know it; `process 2` in a history that has no names of clients. */
export function clientOf({ process, invocation }: Pick<RecordedOperation, 'process' | 'invocation'>): string {
  return invocation.client === undefined ? `process ${process}` : `client ${invocation.client}`;
}

/** The name of the node that got the request, or "a node" if the history has none. */
export function nodeOf({ invocation }: RecordedOperation): string {
  return invocation.node ?? 'a node';
}

/** Names the session of an operation at the start of a sentence. */
export function sessionOf({ invocation: { client, session } }: RecordedOperation): string {
  return client === undefined ? `Session ${show(session)}` : `The session of client ${client}`;
}

/** Returns the clause that says that a write got a definite error. It is used to explain a read of that write's value. */
export function describeFailedWrite({ f, invocation, completion }: RecordedOperation): string {
  const place = invocation.node === undefined ? '' : ` at ${invocation.node}`;
  const error = completion?.error === undefined ? '' : `${completion.error}; `;
  return `its ${f}${place} got a definite error (${error}an unknown outcome needs code 0)`;
}
