import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { unavailable } from '../util/http-error.ts';
import { DISCARDED_BYTES } from './admission.ts';
import { LIMITS } from './limits.ts';
import type { BodyLimit } from './route-context.ts';

/**
 * Lets a route take bodies of up to `bodyLimit` bytes. Those in flight may have twice as many together, and further ones
 * get 429. They are outside the node's `ByteBudget`, because a single one may exceed it.
 * @param admit runs before the node buffers more than an ordinary body, and throws to refuse the request
 */
export function allowLargeBodies(bodyLimit: number, admit: (request: FastifyRequest) => unknown): BodyLimit {
  let freeBytes = 2 * bodyLimit;

  async function reserve(request: FastifyRequest, reply: FastifyReply, bytes: number): Promise<void> {
    await admit(request);
    if (reply.raw.destroyed) throw unavailable('the connection has closed');
    if (bytes > freeBytes) throw unavailable('the node is reading too many large bodies; try again', 429);
    freeBytes -= bytes;
    reply.raw.once('close', () => {
      freeBytes += bytes;
    });
  }

  return {
    bodyLimit,
    preParsing(request, reply, payload, done) {
      const length = request.headers['content-length'];
      if (length !== undefined) {
        const bytes = Number(length);
        if (bytes <= LIMITS.bodyBytes || bytes > bodyLimit) return done(null, payload);
        return void reserve(request, reply, bytes).then(() => done(null, payload), done);
      }
      const chunks = readGuarded(payload, () => reserve(request, reply, bodyLimit));
      // Fastify stops listening for errors once a body exceeds the limit.
      const guarded = Readable.from(chunks, { objectMode: false }).on('error', () => {});
      done(null, guarded);
    },
  };
}

/** Yields a body, and awaits `onLarge` when it outgrows an ordinary one. */
async function* readGuarded(payload: Readable, onLarge: () => Promise<void>): AsyncIterable<Buffer> {
  let bytes = 0;
  let refusal: unknown;
  for await (const chunk of payload) {
    const wasSmall = bytes <= LIMITS.bodyBytes;
    bytes += chunk.length;
    if (wasSmall && bytes > LIMITS.bodyBytes) refusal = await onLarge().catch((error) => error);
    if (refusal === undefined) yield chunk;
    else if (bytes > DISCARDED_BYTES) break;
  }
  // A client that is still sending would see a broken connection instead of the refusal.
  if (refusal !== undefined) throw refusal;
}
