import type { IncomingMessage } from 'node:http';
import type {
  FastifyInstance,
  FastifyReply,
  FastifyRequest,
  preParsingHookHandler,
  RouteHandlerMethod,
} from 'fastify';
import { unavailable } from '../util/http-error.ts';
import { wantsEvents } from './headers.ts';
import { LIMITS, type Limits } from './limits.ts';
import { type OpenResponses, READ_BYTES } from './open-responses.ts';
import { estimateParsedBytes, MIN_COUNTED_LENGTH, ParsedBodies } from './parsed-bodies.ts';
import { Turns } from './turns.ts';

/** The hooks that bound the memory and the time of a request before it is authorized. See docs/design/access.md. */

/** A chunk counts this much besides its bytes. A body in chunks of one byte takes far longer than its size suggests. */
const CHUNK_BYTES = 512;
/** So much of a refused body is discarded, because a client that is still sending may miss a response that closes. */
export const DISCARDED_BYTES = 8 * 1024 * 1024;

/** Call this before any other hook or route is added. */
export function addAdmission(app: FastifyInstance, responses: OpenResponses, limits: Limits): void {
  const turns = new Turns();
  const parsed = new ParsedBodies(limits.parsedBytes);
  app.server.on('connection', () => turns.countConnection());
  app.addHook('onRequest', ({ raw }, reply, done) => {
    const proceed = () => {
      // Node.js still dispatches buffered requests after their connection has closed.
      if (raw.socket.destroyed) reply.hijack();
      done();
    };
    if (responses.isAnonymous(raw)) turns.run(proceed, reply.raw);
    else proceed();
  });
  app.addHook('onSend', ({ raw }, reply, payload, done) => {
    if (typeof payload === 'string') responses.reserve(reply.raw, Buffer.byteLength(payload));
    else if (responses.isAnonymous(raw)) responses.reserve(reply.raw, payload ? 2 * READ_BYTES : 0);
    if (!raw.complete && responses.isAnonymous(raw)) discardBody(raw, responses, turns);
    done();
  });
  app.addHook('onRoute', (route) => {
    const { handler, preParsing, method } = route;
    // Fastify adds the route for HEAD from the options of the one for GET, which may have been changed here already.
    if (guarded.has(handler)) return;
    // `allowLargeBodies` authorizes and limits a body that is larger than an ordinary one.
    const countedBytes = preParsing === undefined ? Number.POSITIVE_INFINITY : LIMITS.bodyBytes;
    if (method !== 'GET' && method !== 'HEAD')
      route.preParsing = [
        preParsing ?? [],
        countBody(responses, turns, countedBytes),
      ].flat() as preParsingHookHandler[];
    route.handler = function (request, reply) {
      const { body } = request;
      const run = () => handler.call(this, request, reply);
      // The handler of a stream ends only with its stream.
      const isCounted =
        typeof body === 'string' && body.length >= MIN_COUNTED_LENGTH && !wantsEvents(request);
      const handle = isCounted ? () => parsed.hold(body, run) : run;
      return responses.isAnonymous(request.raw) ? runAnonymous(request, reply, handle) : handle();
    };
    guarded.add(route.handler);
  });

  async function runAnonymous(
    { raw, body }: FastifyRequest,
    reply: FastifyReply,
    handle: () => unknown,
  ): Promise<unknown> {
    responses.release(reply.raw);
    responses.pin(raw, typeof body === 'string' ? estimateParsedBytes(body) : 0);
    try {
      const start = async () => handle();
      // A request without a body still has its turn from `onRequest`.
      return await (body === undefined
        ? start()
        : new Promise((resolve) => turns.run(() => resolve(start()))));
    } finally {
      responses.unpin(raw);
    }
  }
}

const guarded = new WeakSet<RouteHandlerMethod>();

/** Counts a body while it arrives. If the budget evicts it, Fastify drops what it has read, and responds with 429. */
function countBody(responses: OpenResponses, turns: Turns, countedBytes: number): preParsingHookHandler {
  return ({ raw, headers }, reply, payload, done) => {
    const length = Number(
      headers['content-length'] ?? (headers['transfer-encoding'] ? Number.POSITIVE_INFINITY : 0),
    );
    // With a token, a small body takes less memory than its connection.
    if (length <= (responses.isAnonymous(raw) ? 0 : 16 * 1024)) return done(null, payload);
    let bytes = 0;
    const count = (chunk: Buffer) => {
      bytes += chunk.length;
      // A response that came early may have closed already, and nothing would release further bytes.
      if (bytes > countedBytes || reply.sent) return stop();
      if (bytes < length && responses.isAnonymous(raw))
        turns.pace(payload, chunk.length + CHUNK_BYTES, raw.socket);
      responses.addToBody(reply.raw, chunk.length + CHUNK_BYTES, refuse);
    };
    const stop = () => {
      payload.off('data', count).off('end', stop);
      if (!reply.sent) responses.release(reply.raw);
    };
    const refuse = () => {
      stop();
      // The response needs space in the budget, too, and this eviction must end first.
      const error = unavailable('the node is reading too many bodies; try again', 429);
      queueMicrotask(() => payload.listenerCount('error') > 0 && payload.emit('error', error));
    };
    payload.on('data', count).on('end', stop);
    done(null, payload);
  };
}

function discardBody(request: IncomingMessage, responses: OpenResponses, turns: Turns): void {
  const { 'content-length': length = '0', 'transfer-encoding': encoding } = request.headers;
  if (length === '0' && encoding === undefined) return;
  responses.holdRefusedBody(request);
  let bytes = 0;
  // Without this read, Node.js would remove the listener, and discard any amount.
  request.read(0);
  request.on('data', (chunk: Buffer) => {
    bytes += chunk.length + CHUNK_BYTES;
    if (bytes > DISCARDED_BYTES) request.socket.destroy();
    else turns.pace(request, chunk.length + CHUNK_BYTES, request.socket);
  });
}
