import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../../machines/error-codes.ts';
import { fromJson, type Json, type JsonText, jsonObject, toJson } from '../../../machines/util/index.ts';
import type { ProgressMark } from '../../client/wire/progress.ts';
import { DELTA_JSON, deriveBase } from '../../client/wire/snapshot-deltas.ts';
import { NamedTimers, yieldToEventLoop } from '../../core/platform/index.ts';
import { isActiveIn, parseStatePath } from '../../core/util/index.ts';
import { isCount, isFields } from '../../core/wire/index.ts';
import { statesOf } from '../../core/xstate/index.ts';
import type { ChangeSink, PreparedStream } from '../actors/actor-service.ts';
import type { ActorType } from '../actors/model/actor-types.ts';
import { parseBody } from '../actors/model/bodies.ts';
import { nameOf } from '../actors/model/record.ts';
import type { ProgressEvent } from '../actors/owner/ports.ts';
import { describeState, type Head, parseHead } from '../http/actor-responses.ts';
import { asEvents } from '../http/change-streams.ts';
import { DeltaEncoder } from '../http/delta-encoder.ts';
import { type Caller, isDeletion, type Permission, StreamDisclosure } from '../http/disclosure.ts';
import { type Cursor, etag, parseCursor } from '../http/headers.ts';
import { type MergedSink, mergeProgress } from '../http/progress-merge.ts';
import type { RouteContext } from '../http/route-context.ts';
import { beginEvents, parseSince } from '../http/route-helpers.ts';
import { DURATIONS, durationOf } from '../util/duration.ts';
import { HttpError, malformed, unavailable } from '../util/http-error.ts';
import { admit, checkStatus, readActor, readRunningAttempts } from './actor-calls.ts';

/** The three ways to watch actors: a stream for one actor, a stream for many, and a long poll for a condition. */

type ActorSink = ChangeSink & {
  /** Sends a progress event. If omitted, the stream has only snapshots. */
  emit?(event: JsonText, progress: Pick<ProgressEvent, 'serial' | 'mark'>): boolean;
  /** Called in place of `change` for a step that the client may not see. */
  skip?(): boolean;
  /** Runs `decide`, an `authorize` check, once the client can receive more data. If omitted, checks run at once. */
  schedule?(decide: () => Promise<void>): void;
};

type ActorStream = Required<Omit<PreparedStream, 'open'>> & { open(sink: ActorSink): void };

/** An actor of `POST /actors`. `base` is the hash of a `DeltaBase` that the client has from a read. */
type Watched = {
  readonly type: string;
  readonly id: string;
  readonly since: Cursor | null;
  readonly base: number | null;
  /** The serial of the last progress event that the client has, or 0. Null if it wants none from before this request. */
  readonly serial: number | null;
  /** Whether the client also wants the earlier progress events of the attempts that are running. */
  readonly replay: boolean;
};

/** Streams one actor's snapshots, after the index in `Last-Event-ID` or `since`, or else from now on. */
export async function watchOne(
  routes: RouteContext,
  caller: Caller,
  { type, id, replay }: Pick<Watched, 'type' | 'id' | 'replay'>,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const since = parseSince(request);
  const read = await admit(caller, 'read', type, id);
  const { index, open, cursorOf } = await prepareAdmitted(read, since, { serial: replay ? 0 : null, replay });
  const response = beginEvents(routes, reply, { 'actorum-index': index });
  if (response === null) return reply;
  const events = asEvents(response, cursorOf);
  const deltas = createEncoder(caller);
  response.on('close', () => deltas?.close());
  let previous: ProgressMark | null = null;
  open({
    ...events,
    change: (at, data) => events.change(at, deltas?.encode(data) ?? data),
    emit(event, { mark }) {
      const continues = mark.attemptId === previous?.attemptId && mark.position === previous.position + 1;
      previous = mark;
      const heading = continues ? '' : `event: attempt\ndata: ${toJson(mark)}\n\n`;
      return response.write(heading + formatProgress(event));
    },
  });
  return reply;
}

function createEncoder({ headers }: Caller, base?: string): DeltaEncoder | null {
  return headers?.accept?.includes(DELTA_JSON) ? new DeltaEncoder(base) : null;
}

function formatProgress(data: JsonText): string {
  return `event: progress\ndata: ${data}\n\n`;
}

/** The most actors that one request reads to find their `DeltaBase`. The others begin with a whole snapshot. */
const MAX_BASES = 16;
/** A request prepares this many actors at a time, so that its work ends soon after its client has left. */
const MAX_PREPARING = 100;

/** Authorizes and prepares the streams of many actors. An error that concerns only one actor takes its place. */
async function prepareMany(
  caller: Caller,
  actors: readonly Watched[],
  toHttpError: (error: unknown) => HttpError,
  response: FastifyReply['raw'],
): Promise<((ActorStream & { readonly deltas: DeltaEncoder | null }) | HttpError)[]> {
  const withBase = new Set(actors.filter(({ base }) => base !== null).slice(0, MAX_BASES));
  const prepare = async (actor: Watched) => {
    try {
      const read = await admit(caller, 'read', actor.type, actor.id);
      const present = withBase.has(actor) ? (await readActor(read, null)).text : null;
      const base =
        present === null ? undefined : deriveBase(fromJson(present) as { readonly context?: Json });
      const stream = await prepareAdmitted(read, actor.since, actor);
      return { ...stream, deltas: createEncoder(caller, base?.hash === actor.base ? base.text : undefined) };
    } catch (error) {
      // On overload or an outage, fail the whole request, so that the client tries another node.
      if (error instanceof HttpError && (error.status === 429 || error.status > 500)) throw error;
      return toHttpError(error);
    }
  };
  const streams = [];
  while (streams.length < actors.length) {
    if (streams.length > 0) await yieldToEventLoop();
    if (response.destroyed) throw unavailable('the connection is closed', 429);
    streams.push(
      ...(await Promise.all(actors.slice(streams.length, streams.length + MAX_PREPARING).map(prepare))),
    );
  }
  return streams;
}

/** @throws HttpError 410 if the snapshots after `since` are no longer stored */
async function prepareAdmitted(
  read: Permission,
  since: Cursor | null,
  { serial, replay }: Pick<Watched, 'serial' | 'replay'> = { serial: null, replay: false },
): Promise<ActorStream> {
  const [{ index, open }, disclosure] = await StreamDisclosure.open(read, since);
  if (serial || replay) await disclosure.guardPastProgress(index);
  const running = replay ? await readRunningAttempts(read) : null;
  const isWanted = (progress: ProgressEvent, isPast: boolean) => {
    // Progress after an unseen step is also unseen.
    if (serial !== null && progress.index > index) return true;
    if (serial) return progress.serial > serial;
    return !isPast || progress.mark.attempt >= (running?.get(progress.key) ?? Number.POSITIVE_INFINITY);
  };
  const watchProgress = (listener: (progress: ProgressEvent) => void) =>
    read.caller.actors.watchProgress(nameOf(read.type.name, read.id), (progress, isPast) => {
      if (isWanted(progress, isPast)) listener(progress);
    });
  return {
    index,
    cursorOf: (at) => disclosure.cursorOf(at),
    open(sink) {
      const filtered = filterSink(sink, disclosure);
      open(sink.emit === undefined ? filtered : mergeProgress(filtered, watchProgress));
    },
  };
}

/** Wraps `sink` so that it gets only what the client may see. The stream pauses while the `authorize` hook runs. */
function filterSink(sink: ActorSink, disclosure: StreamDisclosure): MergedSink {
  const { schedule = (decide) => void decide(), emit = () => true, skip = () => true } = sink;
  let isDeciding = false;
  let hasFailed = false;
  let resume = () => {};
  const fail = (error: unknown) => {
    if (!hasFailed) void (sink.fail === undefined ? sink.end() : sink.fail(error));
    hasFailed = true;
  };
  const pass = (
    decision: ReturnType<StreamDisclosure['decide']>,
    write: (text: JsonText | null) => boolean,
  ) => {
    const send = (text: JsonText | null) => !hasFailed && write(text);
    if (typeof decision !== 'function') return send(decision);
    isDeciding = true;
    const finish = (text: JsonText | null) => {
      isDeciding = false;
      if (send(text)) resume();
    };
    schedule(() => decision().then(finish).catch(fail));
    return false;
  };
  return {
    needsOnlyStates: sink.needsOnlyStates === true,
    change: (at, data) =>
      pass(disclosure.decide(at, data), (text) => (text === null ? skip() : sink.change(at, text))),
    emit: (progress) =>
      pass(disclosure.decideProgress(progress), (text) => text === null || emit(text, progress)),
    progress: (at) => !hasFailed && sink.progress(at),
    on(event, listener) {
      if (event === 'close') return sink.on(event, listener);
      resume = listener;
      return sink.on(event, () => isDeciding || listener());
    },
    expiry: sink.expiry,
    fail,
    end: () => sink.end(),
    destroy: () => sink.destroy(),
  };
}

/** The maximum number of actors that one stream can watch. Requests for more get 400. */
export const MAX_WATCHED = 1000;
/**
 * The maximum number of bytes buffered for a slow client before its stream is closed. The limit is high, because each
 * watched actor may still write one snapshot after the buffer has signalled backpressure.
 */
const MAX_UNREAD_BYTES = 32 * 1024 * 1024;
/** The maximum number of concurrent `authorize` checks per response. It bounds memory, as a snapshot can be 12 MB. */
const MAX_DECIDING = 16;

/** Flow control for the actors that share one response. They queue while the client or the `authorize` hook is slow. */
class Turns {
  /** True while the response's buffer is full, until its `drain` event. */
  isFull = false;
  /** The callbacks to run when the response can accept data again, in FIFO order. */
  readonly waiting = new Set<() => void>();
  #deciding = 0;

  get hasCapacity(): boolean {
    return !this.isFull && this.#deciding < MAX_DECIDING;
  }

  schedule(decide: () => Promise<void>): void {
    if (!this.hasCapacity) return void this.waiting.add(() => this.schedule(decide));
    this.#deciding += 1;
    void decide().finally(() => {
      this.#deciding -= 1;
      this.advance();
    });
  }

  advance(): void {
    for (const next of this.waiting) {
      if (!this.hasCapacity) return;
      this.waiting.delete(next);
      next();
    }
  }
}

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
  const streams = await prepareMany(caller, parseWatchedActors(request), toHttpError, reply.raw);
  const response = beginEvents(routes, reply);
  if (response === null) return reply;
  const turns = new Turns();
  /** Maps each watched actor's position in the request to the callback that closes its stream. */
  const closers = new Map<number, () => void>();
  const closeAll = () => {
    for (const close of closers.values()) close();
    closers.clear();
    for (const stream of streams) if (!(stream instanceof HttpError)) stream.deltas?.close();
  };
  const write = (text: string) => {
    if (reply.raw.writableLength > MAX_UNREAD_BYTES) {
      response.destroy();
      closeAll();
    }
    if (!response.write(text)) turns.isFull = true;
  };
  const refuse = (actor: number, { status, body }: HttpError) =>
    write(`data: ${JSON.stringify({ actor, status, error: body })}\n\n`);
  response.on('drain', () => {
    turns.isFull = false;
    turns.advance();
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
      if (!turns.hasCapacity) turns.waiting.add(resume);
      return turns.hasCapacity;
    };
    // A deleted or missing actor has no stored history, so its watch can resume only from a recent log index. While the
    // actor may not exist, the client is therefore sent the latest index periodically. `reached` is the last index
    // sent, or infinity once the actor is known to exist, which stops these updates.
    let reached = stream.index;
    stream.open({
      change(index, data) {
        reached = isDeletion(data) ? index : Number.POSITIVE_INFINITY;
        const cursor = caller.ask === null ? undefined : toJson(stream.cursorOf(index));
        if (stream.deltas === null)
          return offer(`data: ${jsonObject({ actor, cursor, snapshot: data })}\n\n`);
        // The client needs the snapshot's exact text, so that gets a field of its own.
        return offer(`data: ${jsonObject({ actor, cursor })}\nsnapshot: ${stream.deltas.encode(data)}\n\n`);
      },
      skip() {
        // A ref may wait for this step. The next keep-alive releases it, and does not reveal the step's index.
        reached = 0;
        return true;
      },
      emit: (event, { serial, mark }) =>
        offer(formatProgress(jsonObject({ actor, serial, mark: toJson(mark), event }))),
      progress(index) {
        if (index <= reached) return offer(actor === closers.keys().next().value ? ': keep-alive\n\n' : null);
        reached = index;
        return offer(`reached: ${actor} ${stream.cursorOf(index)}\n\n`);
      },
      on(event, listener) {
        if (event === 'close') closers.set(actor, listener);
        else onDrain = listener;
      },
      expiry: response.expiry,
      schedule: (decide) => turns.schedule(decide),
      fail(error) {
        refuse(actor, toHttpError(error));
        turns.waiting.delete(resume);
        closers.get(actor)?.();
        closers.delete(actor);
        if (closers.size === 0) this.end();
      },
      end: () => response.end(),
      destroy: () => response.destroy(),
    });
  }
  if (closers.size === 0) response.end();
  return reply;
}

function parseWatchedActors(request: FastifyRequest): readonly Watched[] {
  const body = parseBody(request.body);
  const actors = isFields(body) ? body.actors : null;
  if (!Array.isArray(actors) || actors.length === 0 || actors.length > MAX_WATCHED)
    throw malformed(
      `the body must be {"actors": [{"type", "id", "since"}]} with 1 to ${MAX_WATCHED} actors; an event needs a type and an id in the path`,
    );
  return actors.map((one, position) => {
    const {
      type,
      id,
      since = '',
      base = null,
      serial = null,
      replay = false,
    } = isFields(one) ? one : { type: null, id: null };
    if (typeof type !== 'string' || typeof id !== 'string' || !(isCount(since) || typeof since === 'string'))
      throw malformed(
        `actors[${position}] must have the strings "type" and "id", and may have the index "since"`,
      );
    if (/\p{Surrogate}/u.test(id))
      throw malformed(`actors[${position}].id has a lone surrogate, which no id has`);
    if (typeof replay !== 'boolean')
      throw malformed(`actors[${position}].replay is ${JSON.stringify(replay)}; it takes true or false`);
    return {
      type,
      id,
      since: parseCursor(String(since), `actors[${position}].since`),
      base: isCount(base) ? base : null,
      serial: isCount(serial) ? serial : null,
      replay,
    };
  });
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
  routes: RouteContext,
  caller: Caller,
  { type, id }: Pick<Watched, 'type' | 'id'>,
  query: WaitQuery,
  reply: FastifyReply,
): Promise<string> {
  const waitMs = query.wait === undefined ? DEFAULT_WAIT_MS : durationOf(query.wait);
  if (waitMs === null || waitMs > MAX_WAIT_MS)
    throw malformed(`wait is ${JSON.stringify(query.wait)}; it takes ${DURATIONS}, up to 5 minutes`);
  const since = parseCursor(query.since, 'since');
  const read = await admit(caller, 'read', type, id);
  const present = await readActor(read, null);
  const isMet = compileCondition(read.type, query);
  let last: Head | null = null;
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
  if (text !== null && written <= (since?.index ?? written) && take(written, text)) return text;
  const stream = await prepareAdmitted(
    read,
    since ?? parseCursor(present.cursor ?? `${present.index}`, 'cursor'),
  );
  /** Reads the actor once more at the timeout. The stream may have missed changes because this node is partitioned. */
  const conclude = async (when: string) => {
    const { text, written } = await readActor(read, null);
    if (text !== null && take(written, text)) return text;
    const problem = `${type} ${id} has not met the condition ${when}; poll again`;
    throw new HttpError(412, ERROR.preconditionFailed, problem, {}, last ?? {});
  };
  const timers = new NamedTimers();
  const closers: (() => void)[] = [];
  let isOver = false;
  return new Promise<string>((resolve, reject) => {
    if (reply.raw.destroyed) return reject(unavailable('the connection is closed', 429));
    const end = (when: string) => {
      if (!isOver) resolve(conclude(when));
      isOver = true;
    };
    routes.openResponses.takeStreamSlot(reply.raw);
    routes.onStreamExpiry(reply, () => end('yet, and the client must be authorized again'));
    timers.set('wait', waitMs, () => end(`within ${waitMs} ms`));
    reply.raw.once('close', () => {
      if (!reply.raw.writableEnded) reject(unavailable('the connection is closed', 429));
    });
    const lost = () => reject(unavailable('this node cannot follow the actor at the moment'));
    const sink: ActorSink = {
      change(index, data) {
        try {
          if (isOver) return false;
          if (!take(index, data)) return true;
          resolve(data);
        } catch (error) {
          reject(error);
        }
        return false;
      },
      // The `authorize` hook may hide the step that has entered a state, and show a later one.
      needsOnlyStates: caller.ask === null,
      progress: () => true,
      on: (event, listener) => event === 'close' && closers.push(listener),
      fail: reject,
      end: lost,
      destroy: lost,
    };
    stream.open(sink);
  }).finally(() => {
    isOver = true;
    timers.clearAll();
    for (const close of closers) close();
  });
}

/**
 * Builds a predicate that tests a snapshot against the `state`, `tag` and `status` of a long poll.
 * @throws HttpError 400 if the machine has no such state or tag, because the poll could never succeed
 */
function compileCondition({ name, machine }: ActorType, query: WaitQuery): (head: Head) => boolean {
  const { state, tag, status = (state ?? tag) === undefined ? 'done' : undefined } = query;
  checkStatus(status);
  const states = statesOf(machine);
  const check = (what: string, given: string | undefined, known: readonly string[]) => {
    if (given === undefined || known.includes(given)) return;
    const list = known.length === 0 ? 'it has none' : `its ${what}s are ${[...new Set(known)].join(', ')}`;
    throw malformed(`${name} has no ${what} ${JSON.stringify(given)}; ${list}`);
  };
  const [paths, tags] = [states.slice(1).map((one) => one.name), states.flatMap((one) => one.tags)];
  check('state', state, paths);
  check('tag', tag, tags);
  return (head) =>
    head.status === (status ?? head.status) &&
    (state === undefined || (head.value !== null && isActiveIn(head.value, parseStatePath(state)))) &&
    (tag === undefined || describeState(machine, head.value).tags.includes(tag));
}
