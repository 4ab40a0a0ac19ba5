import type { AnyEventObject } from 'xstate';
import { ERROR } from '../../../machines/error-codes.ts';
import { type ActorRequest, STATUSES } from '../../../machines/server/actor-requests.ts';
import { fromJson, jsonObject, toJson, withoutTypes } from '../../../machines/util/index.ts';
import type { SentExplanation } from '../../client/snapshots.ts';
import type { Ticket } from '../../client/window.ts';
import { monotonicMs, randomId } from '../../core/platform/index.ts';
import { isFields } from '../../core/wire/index.ts';
import { isReserved } from '../../core/xstate/events.ts';
import type { ActorService, StoreResponse } from '../actors/actor-service.ts';
import type { CallResult } from '../actors/executor/protocol.ts';
import type { Valid } from '../actors/executor/validation.ts';
import { type ActorType, findRouteProblem, knowsEvent } from '../actors/model/actor-types.ts';
import { reviveBody, type ValueText } from '../actors/model/bodies.ts';
import { nameOf } from '../actors/model/record.ts';
import type { Issue } from '../actors/model/schemas.ts';
import { TooLong } from '../actors/model/values.ts';
import { buildUnknownEventError } from '../actors/owner/reads.ts';
import { traceRequest } from '../actors/step/actor-monitor.ts';
import { MAX_IMPORT_BYTES } from '../actors/step/export.ts';
import type { Replacement } from '../actors/step/restore.ts';
import { MAX_ROW_LENGTH } from '../actors/step/save.ts';
import type { Ask, Question } from '../http/authorization.ts';
import { type Caller, Permission, showOutcome, showRefusal, unlessForbidden } from '../http/disclosure.ts';
import { callExecutor } from '../http/executor-calls.ts';
import { checkKey, scopeNumberedKey } from '../http/headers.ts';
import { LIMITS } from '../http/limits.ts';
import { ENVELOPE_BYTES, failure, notFound, withConditions } from '../http/route-helpers.ts';
import { HttpError, malformed, partlyUnavailable } from '../util/http-error.ts';
import { type ActorOperation, isPlainKey } from '../wire/operations.ts';
import { Turn } from './call-order.ts';
import { awaitPlace } from './direct-calls.ts';
import { hashPayloads } from './payload-hashes.ts';

/**
 * Validates, authorizes and executes reads and writes of a single actor. Used by the HTTP routes and by `startNode`.
 */

/** The maximum length of an encoded event, input or replacement state, in characters. Longer ones get 413. */
const MAX_EVENT_LENGTH = 1024 * 1024;
/** Marks an actor ref in a snapshot. In other JSON it is only data, until the actor is exported and imported. */
const REF_FIELD = /"xstate\$\$type\\*"/;

/** A write request for one actor, such as sending an event or deleting it. It has not been validated yet. */
export type ActorCall = Pick<ActorOperation, 'actor' | 'id' | 'ifIndex' | 'idempotencyKey'> &
  (ActorRequest<unknown> | UnparsedImport);

type DeadLetters = Pick<SentExplanation, 'deadLetters' | 'deadLetterCount'>;

/** An import whose body is so long that parsing it would delay the node's heartbeats. */
type UnparsedImport = { readonly type: 'import'; readonly body: ValueText };

/**
 * Validates, authorizes and executes a write request for one actor.
 * @param body the text from which the call was parsed. The schema and the hook get it, so that the node encodes
 *   nothing for a client that is then denied
 * @param ticket that of a call from the application's own code, which waits for a place in the node's window
 * @returns the log index of the write, the JSON response body, and a signed cursor if an `authorize` hook applies
 * @throws HttpError if the request is malformed or rejected, or if its outcome is unknown
 */
export function callActor(
  caller: Caller,
  given: ActorCall,
  body: ValueText | null = null,
  ticket?: Ticket,
): Promise<{ index: number; body: string; cursor?: string | undefined }> {
  if (caller.headers !== null || caller.actors.types.get(given.actor)?.schemas == null)
    return runCall(caller, given, body, ticket);
  const turn = new Turn();
  return runCall(caller, given, body, ticket, turn).finally(() => turn.end());
}

async function runCall(
  caller: Caller,
  given: ActorCall,
  body: ValueText | null,
  ticket?: Ticket,
  turn?: Turn,
): ReturnType<typeof callActor> {
  const { actors, ask } = caller;
  if (given.type === 'discard' && actors.types.get(given.actor) === undefined)
    return discardOrphans(caller, given);
  const type = actors.types.get(given.actor) ?? (await throwUnknownType(caller, given.actor));
  if (typeof given.id !== 'string') throw malformed(`the id is ${typeof given.id}; it must be a string`);
  checkKey(given.id, 'id');
  if (given.type === 'send') checkEvent(given.event);
  if (given.type === 'replace') checkState(given.state);
  const field = given.type === 'send' ? 'event' : 'state' in given ? 'state' : 'input';
  const encode = () => encodeField(actors, given, field, body);
  const sent = field !== 'state' && field in given ? (body ?? asEncoded(encode())) : null;
  // The application may change its objects while the call waits.
  const state = ticket !== undefined && field === 'state' ? encode() : null;
  const creation = findCreation(actors, given, body);
  const length = ((sent?.text ?? state)?.length ?? 0) + (creation?.sent.text.length ?? 0);
  const submitInOrder = ticket && (await awaitPlace(ticket, length));
  turn?.take(actors.executor, nameOf(given.actor, given.id));
  const validate = () =>
    Promise.all([
      validateOrRefuse(caller, type, given, sent),
      creation && validateOrRefuse(caller, type, creation.call, creation.sent),
    ]);
  const [parsed = null, parsedInput = null] = type.schemas === null ? [] : await validate();
  let call = given;
  if (ask !== null) await ask(buildQuestion(call, preferParsed(parsed, sent)));
  if (ask !== null && creation !== null)
    await ask(buildQuestion(creation.call, preferParsed(parsedInput, creation.sent)));
  if (ask !== null && call.type === 'replace') await refuseBlindReplacement(ask, call);
  // Refs and timers can send events to any actor, about which the hook is never asked.
  if (ask !== null && call.type === 'import') await ask({ action: 'operate' });
  const encoded = sent?.format === 'encoded' ? sent.text : field in given ? (state ?? encode()) : null;
  const text = parsed?.text == null ? encoded : checkLength(parsed.text, field);
  const input = creation && encodeInput(actors, creation, parsedInput);
  if (ask !== null && call.type !== 'import' && [text, input?.text].some((one) => REF_FIELD.test(one ?? '')))
    await ask({ action: 'operate' });
  if (call.type === 'send') checkRoute(type, call.event as AnyEventObject);
  const packed = call.type === 'import' ? await admitImport(caller, call, text) : null;
  if (ask !== null && call.idempotencyKey !== undefined) {
    const key = scopeNumberedKey(nameOf(call.actor, call.id), call.idempotencyKey);
    call = { ...call, idempotencyKey: key };
  }
  if (input === null && parsed?.implicitIssues !== undefined)
    await refuseImplicitInput(actors, call, parsed.implicitIssues, turn);
  const payload = packed?.state ?? text;
  const op = buildOperation(call, field, payload);
  if (input !== null) Object.assign(op, { input: input.text });
  const isRewritten = parsed !== null || packed !== null;
  if (call.idempotencyKey !== undefined && (isRewritten || isPlainKey(call.idempotencyKey)))
    Object.assign(
      op,
      packed?.hashes ?? hashPayloads(encoded ?? '', input?.encoded, actors.types.codec.temporalName),
    );
  const read = new Permission(caller, 'read', type, call.id);
  const attempt = () => submit(caller, op, (payload?.length ?? 0) + (input?.text.length ?? 0));
  if (turn?.earlier !== undefined) await turn.earlier.submitted;
  const response = submitInOrder === undefined ? attempt() : submitInOrder(attempt);
  turn?.pass();
  const { outcome, index } = await response.catch(async (error) => {
    throw await showRefusal(read, error);
  });
  if (outcome.type !== 'send_ok') return { index, body: JSON.stringify({ index }) };
  return { index, ...(await showOutcome(read, index, outcome)) };
}

/**
 * The creation that is part of a `send` with an input. It is validated and authorized like a `create`, even if the actor
 * exists, because the actor may be deleted before the step.
 */
type Creation = { readonly call: ActorCall; readonly sent: ValueText };

function findCreation(actors: ActorService, given: ActorCall, body: ValueText | null): Creation | null {
  if (given.type !== 'send' || given.input === undefined) return null;
  const call = { type: 'create', actor: given.actor, id: given.id, input: given.input } as const;
  return { call, sent: body ?? asEncoded(encodeField(actors, call, 'input', null)) };
}

/** Returns the input of a `send` as the caller gave it (`encoded`), and as the machine gets it (`text`). */
function encodeInput(actors: ActorService, { call, sent }: Creation, parsed: Valid | null) {
  const encoded = sent.format === 'encoded' ? sent.text : encodeField(actors, call, 'input', sent);
  return { encoded, text: parsed?.text == null ? encoded : checkLength(parsed.text, 'input') };
}

function validateOrRefuse(caller: Caller, type: ActorType, call: ActorCall, sent: ValueText | null) {
  return validateCall(caller.actors, type, call, sent).catch((error) =>
    refuseInvalid(caller, buildQuestion(call, sent), error),
  );
}

/** @param text the encoded value of the call's `field`, if it has one */
function buildOperation(call: ActorCall, field: string, text: string | null): ActorOperation {
  const { type, actor, id, ifIndex = null, idempotencyKey = null } = call;
  if (text === null) return call as ActorOperation;
  if (type === 'send') return withConditions({ type, actor, id, event: text }, ifIndex, idempotencyKey);
  if (type === 'import') return withConditions({ type, actor, id, state: text }, ifIndex, idempotencyKey);
  return { ...call, [field]: text } as ActorOperation;
}

/** Runs an operation on the store. All but events and plain creations go to the audit log. @throws HttpError */
function submit(
  { actors, headers, audit, deadlineMs, id }: Caller,
  op: ActorOperation,
  payloadBytes: number,
) {
  if (id !== undefined) (op as { caller?: string }).caller = id;
  const timeoutMs = deadlineMs === undefined ? undefined : deadlineMs - monotonicMs();
  const response = traceRequest(op, headers, (traced) =>
    actors.request(traced, payloadBytes + ENVELOPE_BYTES, timeoutMs),
  );
  const applied = response.then(({ outcome, index }) => {
    if (index === null || outcome.type === 'error') throw toActorError({ outcome, index });
    return { outcome, index };
  });
  if (audit === null || op.type === 'send' || op.type === 'create') return applied;
  return audit({ action: op.type === 'remove' ? 'delete' : op.type, type: op.actor, id: op.id }, applied);
}

/** A response with an index comes from an owner that works, so its error concerns only this actor. */
function toActorError({ outcome, index }: StoreResponse): HttpError {
  return failure(index !== null && outcome.type === 'error' ? { ...outcome, isPartial: true } : outcome);
}

/** @throws HttpError 403 if a `replace` has a context, and the caller may not read all of the present one */
async function refuseBlindReplacement(
  ask: Ask,
  { actor: type, id, state }: ActorCall & { type: 'replace' },
): Promise<void> {
  if ((state as Replacement).context === undefined) return;
  const grant = await unlessForbidden(ask({ action: 'read', type, id }));
  if (grant?.limit === null) return;
  throw new HttpError(
    403,
    ERROR.abort,
    `authorize hides parts of ${type} ${id}, and a new context would erase them; replace only the value, or use credentials that may read all of it`,
  );
}

/** Throws the error of a schema if the hook would allow the request. Other clients must not learn what is valid. */
async function refuseInvalid({ ask }: Caller, question: Question, invalid: unknown): Promise<never> {
  if (!(invalid instanceof HttpError)) throw invalid;
  await ask?.(question).catch((error) => {
    // A hook may rely on the schema, and throw for this value.
    if (error.status !== 500) throw error;
    throw invalid.status === 400 ? malformed('the body does not match its schema') : invalid;
  });
  throw invalid;
}

function checkRoute(type: ActorType, event: AnyEventObject): void {
  const problem = findRouteProblem(type, event.type);
  if (problem !== null) throw malformed(problem);
}

/**
 * Checks an import in the executor. A short one is then sent as it is, so that the history can show it.
 * @param encoded the encoded state, or null for an `UnparsedImport`
 * @returns the payload that replaces a long one, and otherwise null
 * @throws HttpError 401 or 403 if the caller may not create the actor, and 400 if the snapshot does not fit
 */
async function admitImport({ actors: { executor }, ask }: Caller, call: ActorCall, encoded: string | null) {
  const { actor, id } = call;
  await ask?.(buildQuestion({ type: 'create', actor, id }, null));
  const name = nameOf(actor, id);
  if (encoded !== null && encoded.length <= MAX_EVENT_LENGTH) {
    requireFit(await callExecutor(executor, 'checkImport', { name, text: encoded }));
    return null;
  }
  const { text, format } = 'body' in call ? call.body : asEncoded(encoded!);
  const token = randomId();
  const hasPlainKey = call.idempotencyKey !== undefined && isPlainKey(call.idempotencyKey);
  const packed = requireFit(
    await callExecutor(executor, 'packImport', { name, text, format, token, hasPlainKey }),
  );
  if (packed !== null) return packed;
  const problem = `the body is too large; without a snapshot, the limit is ${LIMITS.bodyBytes} bytes`;
  throw new HttpError(413, ERROR.malformedRequest, problem);
}

function requireFit<T>(returned: CallResult<{ readonly result: T } | { readonly issue: Issue }>): T {
  const checked =
    returned.failure === undefined
      ? returned.value
      : { issue: { path: ['snapshot'], message: returned.failure } };
  if ('result' in checked) return checked.result;
  throw buildInvalid([checked.issue], []);
}

/**
 * Reads an actor as the JSON of an `ExportedActor`.
 * @throws HttpError 403 if the caller may see only a part, 404 if it does not exist, 409 if this code cannot read it
 */
export async function readExport(read: Permission): Promise<{ text: string; index: number }> {
  const { caller, type, id } = read;
  const { row, index } = await caller.actors.readRow(type.name, id);
  const title = `${type.name} ${id}`;
  if (row === null)
    throw new HttpError(404, ERROR.keyDoesNotExist, `${title} does not exist`, {
      'actorum-index': String(index),
    });
  if ((await read.findLimit({ text: row.view })) !== null)
    throw new HttpError(403, ERROR.abort, `authorize hides parts of ${title}, so it cannot be exported`);
  const returned = await callExecutor(caller.actors.executor, 'exportActor', {
    name: nameOf(type.name, id),
    row,
  });
  if (returned.failure !== undefined)
    throw new HttpError(409, ERROR.abort, `${title} cannot be exported: ${returned.failure}`);
  return { text: caller.isRich ? returned.value : withoutTypes(returned.value), index };
}

/** Discards the dead letters of an actor whose type is not in the deployed code. */
async function discardOrphans(caller: Caller, call: ActorCall): Promise<{ index: number; body: string }> {
  const { actors, ask } = caller;
  const { actor, id } = call;
  checkKey(id, 'id');
  await ask?.(buildQuestion(call, null));
  const { deadLetters } = await readOrFail(actors, actor, id, null);
  if (deadLetters === undefined || (await actors.hasElsewhere?.(actor)))
    await throwUnknownType(caller, actor);
  const { index } = await submit(caller, { type: 'discard', actor, id }, 0);
  return { index, body: JSON.stringify({ index }) };
}

/** Converts a write request into the action that the `authorize` hook decides. `value` is its event or input. */
function buildQuestion(call: ActorCall, value: ValueText | null): Question {
  const { actor: type, id } = call;
  if (call.type === 'send') return { action: 'send', type, id, event: value! };
  if (call.type === 'create') return { action: 'create', type, id, input: value };
  // An import can produce any state, so the permission to create is not enough.
  if (call.type === 'import') return { action: 'replace', type, id };
  return { action: call.type === 'remove' ? 'delete' : call.type, type, id };
}

/**
 * Returns the actor type with this name.
 * @throws HttpError 404 for an unknown type
 */
export async function requireType(caller: Caller, name: string): Promise<ActorType> {
  return caller.actors.types.get(name) ?? throwUnknownType(caller, name);
}

/**
 * Checks that the actor type exists, and that the `authorize` hook allows the action on the actor.
 * @throws HttpError 401 or 403 if the hook denies it, and 404 for an unknown actor type
 */
export async function admit(
  caller: Caller,
  action: 'read' | 'history',
  type: string,
  id: string,
): Promise<Permission> {
  checkKey(id, 'id');
  const known = caller.actors.types.get(type) ?? (await throwUnknownType(caller, type, id));
  return new Permission(caller, action, known, id).check();
}

/**
 * Throws the error for an actor type that this node does not run.
 * @param id if given, the 404 lists this actor's dead letters, unless an `authorize` hook applies to the caller
 * @throws HttpError 503 if another PostgreSQL worker runs the type, and otherwise 404. The 404 message lists the known
 * types if the caller is allowed to see them
 */
async function throwUnknownType({ actors, ask }: Caller, type: string, id?: string): Promise<never> {
  const mayKnow = await ask?.({ action: 'types' }).catch(
    (error) => error.status === 401 && Promise.reject(error),
  );
  if (await actors.hasElsewhere?.(type))
    throw partlyUnavailable(
      `this worker has no actor type ${JSON.stringify(type)}, but another one has; ask that one`,
    );

  const known = actors.types.names.join(', ');
  const text =
    known === ''
      ? ': this node runs no machines; start every node with --actors FILE'
      : `: the types are ${known}`;
  const problem = `there is no actor type ${JSON.stringify(type)}${mayKnow === false ? '' : text}`;
  const showsKept = id !== undefined && ask === null && known !== '';
  const { deadLetters = '{}' } = showsKept ? await readOrFail(actors, type, id, null) : {};
  throw notFound(problem, fromJson(deadLetters) as DeadLetters);
}

export type ActorRead = {
  /** The snapshot as JSON, or null if the actor does not exist. */
  readonly text: string | null;
  /** The log index of the actor's last write. */
  readonly written: number;
  /** The log index at which the read was served. */
  readonly index: number;
  /** A signed form of `index`, from which the client can start a stream. Undefined if no `authorize` hook applies. */
  readonly cursor: string | undefined;
  /** Extra fields for the 404 response if the actor does not exist: the dead letters addressed to it. */
  readonly absent?: object;
};

/** Reads an actor's snapshot, including its timers, invocations and accepted event types. */
export async function readActor(read: Permission, seen: number | null): Promise<ActorRead> {
  const found = await readOrFail(read.caller.actors, read.type.name, read.id, seen);
  const { view, accepts, details = '{}', deadLetters = '{}', written = 0, index } = found;
  const whole = view && jsonObject({ index: written }, view, toJson({ accepts }), details, deadLetters);
  const text = whole && (await read.show({ text: whole, view, hasAccepts: true }));
  const cursor = (await read.openCursors())?.issue(index, written || index);
  // If an `authorize` hook applies, hide the dead letters of a missing actor: the hook has no snapshot to check.
  const absent = view === null && read.caller.ask === null ? (fromJson(deadLetters) as DeadLetters) : {};
  return { text, written, index, cursor, absent };
}

/** Reads the number of the running attempt for each of an actor's invocation keys, or of the next one if it waits. */
export async function readRunningAttempts({ caller, type, id }: Permission): Promise<Map<string, number>> {
  const { details = '{}' } = await readOrFail(caller.actors, type.name, id, null);
  const invocations = (fromJson(details) as Partial<SentExplanation>).invocations ?? [];
  return new Map(invocations.map(({ key, attempts, waiting }) => [key, waiting ? attempts + 1 : attempts]));
}

/** Reads the JSON of an actor's current state, for the `snapshot()` function of the `authorize` hook. */
export async function readView(actors: ActorService, type: string, id: string): Promise<string | null> {
  return (await readOrFail(actors, type, id, null)).view;
}

async function readOrFail(actors: ActorService, type: string, id: string, seen: number | null) {
  const { outcome, index } = await actors.read(type, id, seen);
  if (outcome.type !== 'read_actor_ok') throw toActorError({ outcome, index });
  return { ...outcome, index: index ?? 0 };
}

/**
 * Validates the call's event or input against the machine's schema. The schema runs in the executor.
 * @throws HttpError 400 if the value is invalid; 503 if, during a rolling deploy, another version of the machine may
 *   know the event type
 */
async function validateCall(
  actors: ActorService,
  { machine }: ActorType,
  call: ActorCall,
  sent: ValueText | null,
): Promise<Valid | null> {
  if (call.type !== 'create' && call.type !== 'send') return null;
  const field = call.type === 'send' ? 'event' : 'input';
  const returned = await callExecutor(actors.executor, 'validate', {
    type: call.actor,
    id: call.id,
    field,
    sent,
  });
  if (returned.failure !== undefined)
    throw buildInvalid([{ path: [], message: `its schema fails: ${returned.failure}` }], [field]);
  if ('text' in returned.value) return returned.value;
  const event = call.type === 'send' ? (call.event as AnyEventObject).type : null;
  if (event !== null && actors.hasOtherCode?.(call.actor) && !knowsEvent(machine, event))
    throw partlyUnavailable(buildUnknownEventError(call.actor, event).text);
  throw buildInvalid(returned.value.issues, [field]);
}

/**
 * Throws if an event would create its target actor with invalid input. An event for an actor that does not exist
 * creates it with the input `{ id }`, and `issues` lists why the machine's input schema rejects that input.
 */
async function refuseImplicitInput(
  actors: ActorService,
  { actor, id }: ActorCall,
  issues: readonly Issue[],
  turn: Turn | undefined,
): Promise<void> {
  const exists = async () => (await readOrFail(actors, actor, id, null)).view !== null;
  // An earlier call may still create the actor.
  if ((await exists()) || (await turn?.earlier?.ended.then(exists))) return;
  throw buildInvalid(
    issues,
    ['input'],
    `${actor} ${id} does not exist; create it with PUT and an input, or send the event with one, because `,
  );
}

/** @param root the path of the value that the issues are about */
function buildInvalid(issues: readonly Issue[], root: readonly string[], before = ''): HttpError {
  const text = issues.map(({ path, message }) => `${[...root, ...path].join('.')}: ${message}`).join('; ');
  return new HttpError(
    400,
    ERROR.malformedRequest,
    before + text.slice(0, 2000),
    {},
    { path: issues[0]?.path, issues },
  );
}

export function checkStatus(status: string | undefined): void {
  if (status !== undefined && !STATUSES.some((one) => one === status))
    throw malformed(`status is ${JSON.stringify(status)}; it takes ${STATUSES.join(', ')}`);
}

function checkEvent(event: unknown): void {
  if (!isFields(event) || typeof event.type !== 'string' || event.type === '')
    throw malformed('an event must be an object with a type, such as {"type": "PAY"}');
  // XState raises `xstate.*` events itself, for example when a timer fires. `checkRoute` decides on `xstate.route`.
  if (isReserved(event.type)) throw malformed(`${event.type} is an event that only XState may send`);
}

export function checkState(state: unknown): void {
  const names = isFields(state) ? Object.keys(state) : [];
  if (!isFields(state) || names.length === 0 || names.some((name) => name !== 'value' && name !== 'context'))
    throw malformed('the new state must be {"value": …, "context": {…}}; one of the two may be left out');
  if ('value' in state && typeof state.value !== 'string' && !isFields(state.value))
    throw malformed('value must be a state value, such as "paid" or {"shipping": "packed"}');
  if ('context' in state && !isFields(state.context)) throw malformed('context must be an object');
}

function encodeField(actors: ActorService, call: ActorCall, field: string, body: ValueText | null): string {
  const given = call[field as keyof ActorCall];
  // The hook does not see an import, so its types are restored only now.
  const value = call.type === 'import' && body?.format === 'rich' ? reviveBody(given, true) : given;
  const limit = call.type !== 'import' ? MAX_EVENT_LENGTH : body === null ? MAX_IMPORT_BYTES : MAX_ROW_LENGTH;
  let text: string;
  try {
    const { codec } = actors.types;
    text =
      field === 'event' || field === 'input'
        ? codec.encodeArgument(value, field, limit)
        : codec.encode(value, (path) => field + path, undefined, limit);
  } catch (error) {
    throw new HttpError(
      error instanceof TooLong ? 413 : 400,
      ERROR.malformedRequest,
      (error as Error).message,
    );
  }
  return checkLength(text, field, limit);
}

function preferParsed(parsed: Valid | null, sent: ValueText | null): ValueText | null {
  return parsed?.text == null ? sent : asEncoded(parsed.text);
}

function asEncoded(text: string): ValueText {
  return { text, format: 'encoded' };
}

function checkLength(text: string, field: string, limit = MAX_EVENT_LENGTH): string {
  if (text.length <= limit) return text;
  const problem = `the ${field} has ${text.length} characters; at most ${limit} are allowed`;
  throw new HttpError(413, ERROR.malformedRequest, problem);
}
