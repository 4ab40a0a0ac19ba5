import { ERROR } from '../../../../machines/error-codes.ts';
import { REQUESTS } from '../../../../machines/server/actor-requests.ts';
import { invariant, OMITTED } from '../../../../machines/util/index.ts';
import { hash, TransientMap } from '../../../core/util/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { buildReusedKeyError } from '../../wire/idempotency.ts';
import { type ActorOperation, type IdempotencyKey, isPlainKey, type Outcome } from '../../wire/operations.ts';
import { DELETED_VIEW } from '../../wire/stored-actors.ts';
import { nameOf } from '../model/record.ts';
import type { Loaded } from './store.ts';

/** A callback that receives a request's outcome and the commit index at which the request was applied. */
export type ReplyCallback = (outcome: Outcome, index: number) => void;

/** The wall-clock times at which a request has reached its owner, and at which its client gives up. */
export type Deadline = { readonly arrivalMs: number; readonly endMs: number };

/** A client request that is being processed. */
export type ActiveRequest = {
  /** The key used to detect retries, or null if the request will never be retried. */
  readonly idempotencyKey: IdempotencyKey | null;
  /**
   * Set if the caller chose `idempotencyKey`. A rejection must not use up that key, so it is stored under `refusalKey`,
   * which all forwarded duplicates of the request share. `refusalKey` is null if there can be no duplicates.
   */
  readonly plain?: { readonly refusalKey: IdempotencyKey | null } | undefined;
  /** A hash of the request's contents, used to detect an idempotency key that is reused for a different request. */
  readonly hash: number;
  /** The other hashes that earlier releases may have stored for this request. */
  readonly formerHashes?: readonly number[];
  /** An optional precondition: the request is applied only if the actor's latest step has this commit index. */
  readonly ifIndex: number | undefined;
  /** Null if no client waits. A request is rejected if its step cannot start early enough. */
  readonly deadline: Deadline | null;
  readonly reply: ReplyCallback;
  /** The outcome to store, if the request exists only for its record. */
  readonly outcome?: Outcome | undefined;
  /** For an external event: the in-flight events with its key, including itself. They run in order. */
  readonly copies?: Set<ActiveRequest>;
  /** The result of the original request, if this one is a retry. Filled in when the actor is loaded. */
  storedResult: Loaded['storedResult'];
};

/** A request hash that matches every request. External events use it, because `jsonb` does not preserve their text. */
const ANY_REQUEST = 0;

type DeduplicatorDependencies = {
  submit(name: string, op: ActorOperation, request: ActiveRequest): void;
  /** Reports whether this process may still queue jobs for the actor. */
  canSubmit(name: string): boolean;
};

/**
 * Ensures that only one request per idempotency key is in flight. The store learns of a key only at commit time, so a
 * duplicate that arrives earlier waits here. It then runs as a retry and receives the stored result.
 */
export class Deduplicator {
  readonly #deps: DeduplicatorDependencies;
  /** Maps the idempotency key of each in-flight request to the callbacks that resume its waiting duplicates. */
  readonly #duplicates = new TransientMap<string, ((index: number) => void)[]>();
  /** The in-flight external events by their key, and the function that releases the key after the last of them. */
  readonly #messages = new TransientMap<
    string,
    { copies: Set<ActiveRequest>; release(index: number): void }
  >();

  constructor(deps: DeduplicatorDependencies) {
    this.#deps = deps;
  }

  /** Queues a request, or makes it wait for an in-flight request with the same key. See `Owner.request`. */
  admit(
    op: ActorOperation,
    idempotencyKey: IdempotencyKey | null,
    reply: ReplyCallback,
    deadline: Deadline,
    refusalKey: IdempotencyKey | null,
  ): void {
    const name = nameOf(op.actor, op.id);
    const { ifIndex } = op;
    if (idempotencyKey === null)
      return this.#deps.submit(name, op, {
        idempotencyKey,
        hash: 0,
        ifIndex,
        deadline,
        storedResult: null,
        reply,
      });
    const resume = (index: number) => {
      if (this.#deps.canSubmit(name)) this.admit(op, idempotencyKey, reply, deadline, refusalKey);
      // The key was reused for a different actor, which has since moved to another process.
      else reply(buildReusedKeyError(idempotencyKey), index);
    };
    const release = this.#claim(idempotencyKey, resume);
    if (release === null) return;
    this.#deps.submit(name, op, {
      idempotencyKey,
      plain: isPlainKey(idempotencyKey) ? { refusalKey } : undefined,
      hash: hashRequest(op, name, op.payloadHash ?? getPayload(op)),
      formerHashes: [op.formerPayloadHash ?? [], op.formerPayloadHashes ?? []]
        .flat()
        .map((former) => hashRequest(op, name, former)),
      ifIndex,
      deadline,
      outcome: op.selection === undefined ? undefined : { type: 'txn_ok', result: op.selection },
      storedResult: null,
      reply: (outcome, index) => {
        reply(outcome, index);
        release(index);
      },
    });
  }

  /**
   * Deduplicates an external event by its idempotency key. It does not wait for other external events with that key,
   * because each duplicate would then cost several round trips to the store. See `dropCopies`.
   * @param submit queues the job that delivers the event
   * @returns false if the event must wait for an in-flight request with the same key
   */
  admitMessage(
    to: string,
    idempotencyKey: IdempotencyKey,
    submit: (request: ActiveRequest) => void,
  ): boolean {
    const { clientId } = idempotencyKey;
    // Try again, unless the actor has moved to another process. In that case, its new owner delivers the event.
    const resume = () => this.#deps.canSubmit(to) && this.admitMessage(to, idempotencyKey, submit);
    const { copies, release } = this.#messages.get(clientId) ?? {
      copies: new Set<ActiveRequest>(),
      release: this.#claim(idempotencyKey, resume),
    };
    if (release === null) return false;
    this.#messages.set(clientId, { copies, release });
    const request: ActiveRequest = {
      idempotencyKey,
      plain: { refusalKey: null },
      hash: ANY_REQUEST,
      ifIndex: undefined,
      deadline: null,
      storedResult: null,
      copies,
      reply: (_outcome, index) => {
        copies.delete(request);
        if (copies.size > 0) return;
        this.#messages.delete(clientId);
        release(index);
      },
    };
    copies.add(request);
    submit(request);
    return true;
  }

  /**
   * Marks an idempotency key as in flight, and returns the function that releases it. If the key is already in flight,
   * returns null, and calls `resume` once the key is released.
   */
  #claim(key: IdempotencyKey, resume: (index: number) => void): ((index: number) => void) | null {
    const id = `${key.number} ${key.clientId}`;
    const duplicates = this.#duplicates.get(id);
    if (duplicates !== undefined) {
      duplicates.push(resume);
      return null;
    }
    const waiting: ((index: number) => void)[] = [];
    this.#duplicates.set(id, waiting);
    return (index) => {
      invariant(this.#duplicates.get(id) === waiting, 'only the request in flight releases its key');
      this.#duplicates.delete(id);
      for (const resumeDuplicate of waiting) resumeDuplicate(index);
    };
  }
}

/** Marks the queued duplicates of an applied external event as handled. Their removal commits after its step. */
export function dropCopies(applied: ActiveRequest): void {
  for (const copy of applied.copies ?? []) if (copy !== applied) copy.storedResult = 'expired';
}

/**
 * Replies to a retried request with the stored result of the original request.
 * @param row the actor's current row
 * @param index the commit index of the no-op write that was committed for this retry, to confirm ownership of the actor
 */
export function respondToRetry(request: ActiveRequest, row: ActorRow | null, index: number): void {
  const { storedResult, idempotencyKey, reply } = request;
  if (storedResult === 'expired' || storedResult === null) {
    const text = 'the request has already had its response, and its outcome is no longer known';
    return reply({ type: 'error', code: ERROR.timeout, text }, index);
  }
  if (![request.hash, ...(request.formerHashes ?? []), ANY_REQUEST].includes(storedResult.hash))
    return reply(buildReusedKeyError(idempotencyKey!), index);
  const { outcome } = storedResult;
  if (outcome.type !== 'send_ok' || outcome.view !== OMITTED) return reply(outcome, storedResult.index);
  // The stored result lacks the actor's state: that state was too large to store with the idempotency key, and is no
  // longer in the history. Reply with the current state instead, plus the original index and emitted events.
  reply({ ...outcome, view: row?.view ?? DELETED_VIEW, isPresent: true }, storedResult.index);
}

/** The precondition is left out, because a retry may have read the actor again, after the original has changed it. */
function hashRequest({ type }: ActorOperation, name: string, payload: string | number | undefined): number {
  return hash(0, `${type} ${name} ${payload}`);
}

/** Returns the operation's payload, which is included in the request hash. */
function getPayload(op: ActorOperation): string | undefined {
  if (op.type === 'send' && op.input !== undefined) return `${op.event} ${op.input}`;
  const { payload } = REQUESTS[op.type];
  return payload === undefined ? '' : Reflect.get(op, payload.field);
}
