import type { FastifyReply, FastifyRequest } from 'fastify';
import { headOf } from '../../machines/durable/changes.ts';
import { ERROR } from '../../machines/operations.ts';
import type { ChangeSink } from '../actors/actor-service.ts';
import { type ActorType, listStates } from '../actors/actor-types.ts';
import { HttpError, malformed, unavailable } from '../actors/errors.ts';
import { isActiveIn } from '../actors/migration.ts';
import { monotonicMs, NamedTimers } from '../host/clock.ts';
import { isCount, isFields } from '../protocol/values.ts';
import { DURATIONS, durationOf } from '../util/duration.ts';
import { describeState, formatSnapshot } from './actor-answers.ts';
import { admit, authorizeSnapshot, type Caller, checkStatus, readActor } from './actor-calls.ts';
import { checkKey, etag, parseIndex, parseJsonBody } from './headers.ts';
import type { RouteContext } from './route-context.ts';
import { beginEvents } from './route-helpers.ts';

/** The three ways to watch actors: a stream for one actor, a stream for many, and a long poll for a condition. */

/** How often an open stream is authorized again, in case the user's session has ended. */
const RECHECK_MS = 60_000;

/**
 * A sink with an optional `fail` method that reports an error to the client. Without it, errors just end the stream.
 */
type ActorSink = ChangeSink & { fail?(error: unknown): void };

/**
 * Prepares a stream of an actor's snapshots. The `authorize` hook decides which snapshots the client sees, and which
 * parts of each.
 * @throws HttpError if the client may not read the actor, or the snapshots since index `after` are no longer stored
 */
export async function prepareActor(
  caller: Caller,
  type: string,
  id: string,
  after: number | null,
): Promise<{ readonly index: number; open(sink: ActorSink): void }> {
  const question = { action: 'read', type, id } as const;
  const admitted = await admit(caller, question);
  const { index, open } = await caller.actors.watch(type, id, after);
  const { ask } = caller;
  return {
    index,
    open(sink) {
      let { audience, dependsOnActor } = admitted;
      let checkedMs = monotonicMs();
      let isDeciding = false;
      let resume = () => {};
      let hasFailed = false;
      const fail = (error: unknown) => {
        if (!hasFailed) void (sink.fail === undefined ? sink.end() : sink.fail(error));
        hasFailed = true;
        return false;
      };
      const show = (at: number, data: string, to = audience) => {
        try {
          return !hasFailed && sink.change(at, formatSnapshot(to, data));
        } catch (error) {
          return fail(error);
        }
      };
      const recheck = async () => {
        checkedMs = monotonicMs();
        ({ audience, dependsOnActor } = await admit(caller, question));
      };
      // Authorizes the stream again if `RECHECK_MS` has passed. This runs on changes as well as on keep-alives, because
      // a slow client gets no keep-alives.
      const recheckIfDue = () => {
        if (ask !== null && monotonicMs() - checkedMs >= RECHECK_MS) recheck().catch(fail);
      };
      /** Authorizes one snapshot, and sends it if allowed. The stream is paused until the `authorize` hook returns. */
      const decide = async (at: number, data: string) => {
        const isDeleted = parseHead(data).value === null;
        const grant = isDeleted ? audience : await authorizeSnapshot(caller, question, data);
        if (grant === null) await recheck();
        isDeciding = false;
        if (grant === null || show(at, data, { ...audience, limited: grant.limited })) resume();
      };
      open({
        change(at, data) {
          recheckIfDue();
          if (!dependsOnActor) return show(at, data);
          isDeciding = true;
          decide(at, data).catch(fail);
          return false;
        },
        progress(at) {
          recheckIfDue();
          return !hasFailed && sink.progress(at);
        },
        on(event, listener) {
          if (event === 'close') return sink.on(event, listener);
          resume = listener;
          return sink.on(event, () => isDeciding || listener());
        },
        end: () => sink.end(),
        destroy: () => sink.destroy(),
      });
    },
  };
}

/** Reads the state value and the status from the JSON of a snapshot whose first field is `index`. */
function parseHead(text: string): ReturnType<typeof headOf> {
  return headOf(`{${text.slice(text.indexOf(',') + 1)}`);
}

/** The maximum number of actors that one stream can watch. Requests for more get 400. */
export const MAX_WATCHED = 1000;
/**
 * The maximum number of bytes buffered for a slow client before its stream is closed. The limit is high, because each
 * watched actor may still write one snapshot after the buffer has signalled backpressure.
 */
const MAX_UNREAD_BYTES = 32 * 1024 * 1024;

/**
 * Handles `POST /actors`: watches many actors over one stream of server-sent events. The client can give a separate
 * start index for each actor.
 */
export async function watchMany(
  routes: RouteContext,
  caller: Caller,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const toHttpError = (error: unknown) => routes.toHttpError(error, request, reply);
  const streams = await Promise.all(
    parseWatchedActors(request).map(({ type, id, since }) =>
      prepareActor(caller, type, id, since ?? null).catch((error) => {
        // On overload or an outage, fail the whole request, so that the client tries another node. Any other error is
        // reported for this actor only.
        if (error instanceof HttpError && (error.status === 429 || error.status > 500)) throw error;
        return toHttpError(error);
      }),
    ),
  );
  const response = beginEvents(routes, reply);
  if (response === null) return reply;
  /** The resume callbacks of the actor streams that are paused until the response drains, in FIFO order. */
  const blocked = new Set<() => void>();
  /** Maps each watched actor's position in the request to the callback that closes its stream. */
  const closers = new Map<number, () => void>();
  let isFull = false;
  const closeAll = () => {
    for (const close of closers.values()) close();
    closers.clear();
  };
  const write = (text: string) => {
    if (reply.raw.writableLength > MAX_UNREAD_BYTES) {
      response.destroy();
      closeAll();
    }
    if (response.destroyed || response.writableEnded || !response.write(text)) isFull = true;
  };
  const refuse = (actor: number, { status, body }: HttpError) =>
    write(`data: ${JSON.stringify({ actor, status, error: body })}\n\n`);
  response.on('drain', () => {
    isFull = false;
    for (const resume of [...blocked]) if (!isFull && blocked.delete(resume)) resume();
  });
  response.on('close', closeAll);
  for (const [actor, stream] of streams.entries()) {
    if (stream instanceof HttpError) refuse(actor, stream);
    else closers.set(actor, () => {});
  }
  write(': open\n\n');
  for (const [actor, stream] of streams.entries()) {
    if (stream instanceof HttpError || response.destroyed) continue;
    let onDrain = () => {};
    const resume = () => onDrain();
    const offer = (text: string | null) => {
      if (text !== null) write(text);
      if (isFull) blocked.add(resume);
      return !isFull;
    };
    // A deleted or missing actor has no stored history, so its watch can resume only from a recent log index. While the
    // actor may not exist, the client is therefore sent the latest index periodically. `reached` is the last index
    // sent, or infinity once the actor is known to exist, which stops these updates.
    let reached = stream.index;
    stream.open({
      change(index, data) {
        reached = data.startsWith('"value":null', data.indexOf(',') + 1) ? index : Number.POSITIVE_INFINITY;
        return offer(`data: {"actor":${actor},"snapshot":${data}}\n\n`);
      },
      progress(index) {
        if (index <= reached) return offer(actor === closers.keys().next().value ? ': keep-alive\n\n' : null);
        reached = index;
        return offer(`reached: ${actor} ${index}\n\n`);
      },
      on(event, listener) {
        if (event === 'close') closers.set(actor, listener);
        else onDrain = listener;
      },
      fail(error) {
        refuse(actor, toHttpError(error));
        blocked.delete(resume);
        closers.get(actor)?.();
        closers.delete(actor);
        if (closers.size === 0) this.end();
      },
      end: () => response.writableEnded || response.end(),
      destroy: () => response.destroy(),
    });
  }
  if (closers.size === 0 && !response.writableEnded) response.end();
  return reply;
}

function parseWatchedActors(
  request: FastifyRequest,
): readonly { type: string; id: string; since?: number }[] {
  const body = parseJsonBody(request);
  const actors = isFields(body) ? body.actors : null;
  if (!Array.isArray(actors) || actors.length === 0 || actors.length > MAX_WATCHED)
    throw malformed(
      `the body must be {"actors": [{"type", "id", "since"}]} with 1 to ${MAX_WATCHED} actors; an event needs a type and an id in the path`,
    );
  for (const [position, one] of actors.entries()) {
    const { type, id, since = 0 } = isFields(one) ? one : { type: null, id: null };
    if (typeof type !== 'string' || typeof id !== 'string' || !isCount(since))
      throw malformed(
        `actors[${position}] must have the strings "type" and "id", and may have the index "since"`,
      );
  }
  return actors;
}

const DEFAULT_WAIT_MS = 30_000;
const MAX_WAIT_MS = 300_000;

export type WaitQuery = { readonly [name in 'state' | 'tag' | 'status' | 'wait' | 'since']?: string };

/**
 * Long poll: responds with the first snapshot that matches the query's `state`, `tag` and `status`. If the query has
 * none of these, waits until the actor is done.
 * @throws HttpError 409 if the actor ends or fails without matching, and 412 on timeout
 */
export async function waitFor(
  caller: Caller,
  type: string,
  id: string,
  query: WaitQuery,
  reply: FastifyReply,
): Promise<string> {
  const waitMs = query.wait === undefined ? DEFAULT_WAIT_MS : durationOf(query.wait);
  if (waitMs === null || waitMs > MAX_WAIT_MS)
    throw malformed(`wait is ${JSON.stringify(query.wait)}; it takes ${DURATIONS}, up to 5 minutes`);
  const since = parseIndex(query.since, 'since');
  const present = await readActor(caller, type, checkKey(id, 'id'), null);
  const isMet = compileCondition(caller.actors.types.get(type) as ActorType, query);
  let last: ReturnType<typeof headOf> | null = null;
  /** Returns true, and sets the response headers, if this snapshot meets the condition. */
  const take = (index: number, text: string): boolean => {
    last = parseHead(text);
    if (isMet(last)) {
      reply
        .header('actorum-index', index)
        .header('etag', etag(index))
        .type('application/json; charset=utf-8');
      return true;
    }
    if (last.status === 'active' || last.status === 'paused') return false;
    const problem = `${type} ${id} has the status ${last.status}, and does not meet the condition`;
    throw new HttpError(409, ERROR.abort, problem, {}, last);
  };
  const { text, written } = present;
  // If the actor has changed after index `since`, skip its current snapshot and replay its history from `since`,
  // because an earlier snapshot may be the first match.
  if (text !== null && written <= (since ?? written) && take(written, text)) return text;
  const stream = await prepareActor(caller, type, id, since ?? present.index);
  const timers = new NamedTimers();
  const closers: (() => void)[] = [];
  return new Promise<string>((resolve, reject) => {
    if (reply.raw.destroyed) return reject(unavailable('the connection is closed', 429));
    timers.set('wait', waitMs, () => {
      const problem = `${type} ${id} has not met the condition within ${waitMs} ms; ask again`;
      reject(new HttpError(412, ERROR.preconditionFailed, problem, {}, last ?? {}));
    });
    reply.raw.once('close', () => reject(unavailable('the connection is closed', 429)));
    const lost = () => reject(unavailable('this node cannot follow the actor at the moment'));
    const sink: ActorSink = {
      change(index, data) {
        try {
          if (!take(index, data)) return true;
          resolve(data);
        } catch (error) {
          reject(error);
        }
        return false;
      },
      progress: () => true,
      on: (event, listener) => event === 'close' && closers.push(listener),
      fail: reject,
      end: lost,
      destroy: lost,
    };
    stream.open(sink);
  }).finally(() => {
    timers.clearAll();
    for (const close of closers) close();
  });
}

/**
 * Builds a predicate that tests a snapshot against the `state`, `tag` and `status` of a long poll.
 * @throws HttpError 400 if the machine has no such state or tag, because the poll could never succeed
 */
function compileCondition(
  { name, machine }: ActorType,
  query: WaitQuery,
): (head: ReturnType<typeof headOf>) => boolean {
  const { state, tag, status = (state ?? tag) === undefined ? 'done' : undefined } = query;
  checkStatus(status);
  const states = listStates(machine.root).slice(1);
  const check = (what: string, given: string | undefined, known: readonly string[]) => {
    if (given === undefined || known.includes(given)) return;
    const list = known.length === 0 ? 'it has none' : `its ${what}s are ${[...new Set(known)].join(', ')}`;
    throw malformed(`${name} has no ${what} ${JSON.stringify(given)}; ${list}`);
  };
  check(
    'state',
    state,
    states.map(({ path }) => path.join('.')),
  );
  check(
    'tag',
    tag,
    [machine.root, ...states].flatMap(({ tags }) => tags),
  );
  return (head) =>
    head.status === (status ?? head.status) &&
    (state === undefined || (head.value !== null && isActiveIn(head.value, state.split('.')))) &&
    (tag === undefined || describeState(machine, head.value).tags.includes(tag));
}
