import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { Registry } from 'prom-client';
import { ERROR } from '../../machines/operations.ts';
import type { Rights } from '../host/token.ts';
import type { Timers } from '../runtime/ports.ts';
import type { ActorService } from './actor-service.ts';
import { HttpError } from './errors.ts';
import type { OpenResponses } from './open-responses.ts';

/** What the routes of a resource need. */
export type RouteContext = {
  readonly app: FastifyInstance;
  readonly actors: ActorService;
  readonly openResponses: OpenResponses;
  /** Aborted when the node begins to shut down. */
  readonly closing: AbortSignal;
  /** @throws HttpError 401 or 403 unless the client has these rights */
  readonly authorize: (request: FastifyRequest, rights: Rights) => void;
};

/** The part of the HTTP interface that depends on the store. */
export type Backend = {
  readonly actors: ActorService;
  /** Adds all but `/actors` and `/metrics`. */
  addRoutes(routes: RouteContext): void;
  addMetrics(registry: Registry): void;
  /** Ends all streams, and opens no more. */
  closeStreams(): void;
};

export type OpenBackend = (streams: {
  readonly timers: Timers;
  /** The memory for recent changes. */
  readonly historyBytes: number;
  readonly keepAliveMs: number;
}) => Backend;

type Method = 'GET' | 'PUT' | 'POST' | 'DELETE';

/** Returns the body of the answer, or sends the answer itself and returns the reply. */
type Handler = (request: FastifyRequest, reply: FastifyReply) => unknown;

/**
 * Adds a resource with its methods. All other methods get 405 and the list of these.
 * @param rights what a client must be allowed; null for everybody. By default, `read` for GET and `write` for others
 * @param bodyLimit in bytes, in place of the node's
 */
export function addResource(
  { app, authorize }: RouteContext,
  url: string,
  handlers: { readonly [method in Method]?: Handler },
  rights?: { readonly [method in Method]?: Rights | null },
  bodyLimit?: number,
): void {
  const methods = Object.keys(handlers) as Method[];
  for (const method of methods) {
    const needed = rights?.[method] === undefined ? (method === 'GET' ? 'read' : 'write') : rights[method];
    app.route({
      method,
      url,
      handler: handlers[method] as Handler,
      ...(bodyLimit === undefined ? {} : { bodyLimit }),
      ...(needed === null
        ? {}
        : {
            onRequest: (request, _reply, done) => {
              authorize(request, needed);
              done();
            },
          }),
    });
  }
  const taken: readonly string[] = methods.includes('GET') ? [...methods, 'HEAD'] : methods;
  const allow = taken.join(', ');
  app.route({
    method: app.supportedMethods.filter((method) => !taken.includes(method)),
    url,
    handler: ({ method }) => {
      const text = `${method} is not possible here; the methods are ${allow}`;
      throw new HttpError(405, ERROR.notSupported, text, { allow });
    },
  });
}
