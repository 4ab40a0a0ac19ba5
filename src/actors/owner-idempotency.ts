import type { ActorRow } from '../../machines/durable/changes.ts';
import { type ActorOperation, ERROR, type IdempotencyKey, type Outcome } from '../../machines/operations.ts';
import { buildReusedKeyError } from '../protocol/idempotency.ts';
import { hash } from '../util/hash.ts';
import { TransientMap } from '../util/transient-map.ts';
import { DELETED_VIEW, nameOf } from './record.ts';
import type { Loaded } from './store.ts';

/** Takes the answer to a request, and the index at which the request was applied. */
export type Reply = (outcome: Outcome, index: number) => void;

/** A client's request, from its arrival at the owner until its answer. */
export type Request = {
  /** Null for a request that is never retried. */
  readonly idempotencyKey: IdempotencyKey | null;
  /** @see StoredResult.hash */
  readonly hash: number;
  /** The request applies only if the actor's latest step has this index. */
  readonly ifIndex: number | undefined;
  readonly reply: Reply;
  /** Set when the actor is loaded, if the store shows that this request is a retry. */
  storedResult: Loaded['storedResult'];
};

type DeduplicatorHost = {
  submit(name: string, op: ActorOperation, request: Request): void;
  /** Whether the owner may still queue a job for this actor. */
  canSubmit(name: string): boolean;
};

/**
 * Lets only one request with a given idempotency key run at a time. The store knows a key only after the commit, so a
 * duplicate that arrives earlier waits here. It then runs as a retry, and gets the stored result.
 */
export class Deduplicator {
  readonly #host: DeduplicatorHost;
  /** For each key whose request is under way, the callbacks that resume its duplicates. */
  readonly #duplicates = new TransientMap<string, ((index: number) => void)[]>();

  constructor(host: DeduplicatorHost) {
    this.#host = host;
  }

  admit(op: ActorOperation, idempotencyKey: IdempotencyKey | null, reply: Reply): void {
    const name = nameOf(op.actor, op.id);
    const { ifIndex } = op;
    if (idempotencyKey === null)
      return this.#host.submit(name, op, { idempotencyKey, hash: 0, ifIndex, storedResult: null, reply });
    const id = `${idempotencyKey.number} ${idempotencyKey.clientId}`;
    const duplicates = this.#duplicates.get(id);
    if (duplicates !== undefined) {
      duplicates.push((index) => {
        if (this.#host.canSubmit(name)) this.admit(op, idempotencyKey, reply);
        // This request reuses the key for another actor, and that actor has moved to another owner meanwhile.
        else reply(buildReusedKeyError(idempotencyKey), index);
      });
      return;
    }
    this.#duplicates.set(id, []);
    this.#host.submit(name, op, {
      idempotencyKey,
      hash: hash(0, `${op.type} ${ifIndex} ${name} ${getPayload(op)}`),
      ifIndex,
      storedResult: null,
      reply: (outcome, index) => {
        const waiting = this.#duplicates.get(id) ?? [];
        this.#duplicates.delete(id);
        reply(outcome, index);
        for (const resume of waiting) resume(index);
      },
    });
  }
}

/**
 * Answers a retry from its stored result.
 * @param row the present state of the actor
 * @param index the index of the empty commit that the owner has made for the retry
 */
export function answerRetry(request: Request, row: ActorRow | null, index: number): void {
  const { storedResult, idempotencyKey, reply } = request;
  if (storedResult === 'expired' || storedResult === null) {
    const text = 'the request was answered before, and its outcome is no longer known';
    return reply({ type: 'error', code: ERROR.timeout, text }, index);
  }
  if (storedResult.hash !== request.hash)
    return reply(buildReusedKeyError(idempotencyKey as IdempotencyKey), index);
  const { outcome } = storedResult;
  if (outcome.type !== 'send_ok' || outcome.view !== '') return reply(outcome, storedResult.index);
  // The view was too large for the idempotency record, and the history no longer has it. So the answer combines the
  // original index and emitted events with the present view.
  reply({ ...outcome, view: row?.view ?? DELETED_VIEW, isPresent: true }, storedResult.index);
}

/** The part of a request that distinguishes it from others of the same type for the same actor. */
function getPayload(op: ActorOperation): string | undefined {
  switch (op.type) {
    case 'send':
      return op.event;
    case 'create':
      return op.input;
    case 'replace':
      return op.state;
    case 'fire':
      return op.timer;
    default:
      return '';
  }
}
