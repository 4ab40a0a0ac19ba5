import type { IncomingMessage } from 'node:http';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { monotonicMs } from '../../core/platform/index.ts';
import { TransientMap } from '../../core/util/index.ts';
import { malformed } from '../util/http-error.ts';

/**
 * How a client says how long it waits, and how it learns that the node is still working for it. See
 * docs/design/overload.md#why-nodes-refuse-and-callers-queue.
 */

const ARRIVED_MS = Symbol('arrived');
const CLIENT = Symbol('client');
type Stamped = IncomingMessage & { [ARRIVED_MS]?: number; [CLIENT]?: string | undefined };

/** The header `Actorum-Attempt`: a random id of the client, and the number of the HTTP request. */
const ATTEMPT = /^(\w{1,64})-(\d{1,15})$/;

/** Notes the arrival of each request, and lets `GET /ready?client=ID` list the open attempts of that client. */
export function trackRequests(app: FastifyInstance): void {
  const attemptsByClient = new TransientMap<string, Set<number>>();
  app.server.prependListener('request', (request: Stamped, response) => {
    request[ARRIVED_MS] = monotonicMs();
    const [, client, digits] = ATTEMPT.exec(String(request.headers['actorum-attempt'] ?? '')) ?? [];
    request[CLIENT] = client;
    if (client === undefined) return;
    const attempts = attemptsByClient.get(client) ?? new Set();
    attemptsByClient.set(client, attempts.add(Number(digits)));
    response.once('close', () => {
      if (attempts.delete(Number(digits)) && attempts.size === 0) attemptsByClient.delete(client);
    });
  });
  app.addHook('onRoute', (route) => {
    if (route.url !== '/ready' || route.method !== 'GET') return;
    route.preSerialization = async ({ query }, _reply, payload) => {
      const { client } = query as { readonly client?: unknown };
      if (typeof client !== 'string') return payload;
      return { ...(payload as object), attempts: [...(attemptsByClient.get(client) ?? [])] };
    };
  });
}

/** Returns the id of the client that has sent a request or its batch, if it has named one. */
export function findClient({ raw }: FastifyRequest): string | undefined {
  return (raw as Stamped)[CLIENT];
}

/**
 * Returns the time until which the client waits, on the monotonic clock, or Infinity if it has not said so.
 * @throws HttpError 400 if the header `Actorum-Timeout-Ms` is malformed
 */
export function parseDeadline({ headers, raw }: FastifyRequest): number {
  const text = headers['actorum-timeout-ms'];
  if (text === undefined) return Number.POSITIVE_INFINITY;
  if (typeof text !== 'string' || !/^\d{1,15}$/.test(text))
    throw malformed(
      `Actorum-Timeout-Ms is ${JSON.stringify(text)}; it must be a whole number of milliseconds`,
    );
  return ((raw as Stamped)[ARRIVED_MS] ?? monotonicMs()) + Number(text);
}
