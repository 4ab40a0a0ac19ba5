import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { unavailable } from '../util/http-error.ts';
import { LIMITS } from './limits.ts';
import type { BodyLimit } from './route-context.ts';

/**
 * Lets a route take bodies of up to `bodyLimit` bytes. Those in flight may have twice as many together, and further ones
 * get 429.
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
      const bytes = Number(request.headers['content-length'] ?? bodyLimit);
      if (bytes <= LIMITS.bodyBytes) return done(null, payload);
      const chunks = readGuarded(payload, () => reserve(request, reply, bytes));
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
  }
  // A client that is still sending would see a broken connection instead of the refusal.
  if (refusal !== undefined) throw refusal;
}
