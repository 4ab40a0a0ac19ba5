import type { FastifyRequest } from 'fastify';
import { outcomeFields } from '../../../machines/maelstrom/index.ts';
import type { AdminOperation } from '../../../machines/raft/index.ts';
import { pause } from '../../core/platform/index.ts';
import { ADMIN_OPERATIONS, isFields, parseWithSchema } from '../../core/wire/index.ts';
import { parseBody } from '../actors/model/bodies.ts';
import { addResource, type RouteContext } from '../http/route-context.ts';
import { checkReadiness, findReplay } from '../stores/raft/readiness.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import { malformed, operationFailed, unavailable } from '../util/http-error.ts';

/** The Raft store's routes for health checks and for operators. */

const REQUEST_BYTES = 1024;
const READY_MS = 1000;

export function addOperatorRoutes(routes: RouteContext, node: ServedNode): void {
  const { closing } = routes;
  /** Returns the node's role, leader and term. Throws an `HttpError` 503 if the node has failed. */
  const checkHealth = () => {
    const { failure, role, leader, term } = node.status();
    if (failure !== null) throw unavailable(failure);
    if (node.executor.failure !== null) throw unavailable(node.executor.failure);
    return { node: node.id, role, leader, term };
  };
  const everybody = { GET: null } as const;

  addResource(routes, '/health', { GET: () => checkHealth() }, everybody);

  addResource(
    routes,
    '/ready',
    {
      GET: async ({ query }) => {
        const status = checkHealth();
        if (closing.aborted) throw unavailable('this node is shutting down');
        const problem = node.executor.problem ?? findReplay(node) ?? node.actors.obstacle;
        if (problem !== null) throw unavailable(problem);
        if (status.leader === null) throw unavailable('this node knows no leader');
        // Clients probe here while their requests are slow. Skip the test read: it would queue behind those requests,
        // and the client would retry them.
        if ('client' in (query as object)) return status;
        // Give up after `READY_MS`, because load balancers do not wait long for a readiness probe.
        const readiness = await Promise.race([checkReadiness(node), pause(READY_MS)]);
        if (readiness === undefined) throw unavailable(`the leader has not responded within ${READY_MS} ms`);
        if ('obstacle' in readiness) throw unavailable(readiness.obstacle);
        return { ...status, ...readiness };
      },
    },
    everybody,
  );

  addResource(routes, '/status', { GET: () => node.health() });

  addResource(
    routes,
    '/members',
    {
      GET: async ({ query }) => {
        const { local, progress } = query as { readonly [name: string]: unknown };
        const all = await ask(node, 'members', { local: local === 'true' });
        const { leader, voters, learners, index, outgoing, recovering, match } = all;
        const names = [voters, learners, outgoing].flat();
        const unreachable = node
          .peers()
          .flatMap(({ id, isConnected }) => (isConnected || !names.includes(id) ? [] : [id]));
        return {
          leader,
          voters,
          learners,
          index,
          ...(Array.isArray(outgoing) && outgoing.length > 0 ? { outgoing } : {}),
          ...(recovering === undefined ? {} : { recovering }),
          ...(progress === 'true' ? { match, unreachable } : {}),
        };
      },
      POST: (request) => {
        const change = parseObjectBody(request);
        return routes.audit(
          request,
          { action: 'members', change: JSON.stringify(change) },
          ask(node, 'change_members', change),
        );
      },
    },
    { POST: 'admin' },
  );

  const admin = { POST: 'admin' } as const;
  addResource(
    routes,
    '/init',
    {
      POST: async (request) => ({
        bootstrapped: await routes.audit(request, { action: 'init' }, node.init()),
      }),
    },
    admin,
  );
  addResource(routes, '/compact', { POST: () => node.compact() }, admin);

  addResource(routes, '/peers', { GET: () => node.invitation() }, { GET: 'admin' });

  addResource(
    routes,
    '/leader',
    {
      GET: () => ({ leader: node.status().leader }),
      POST: (request) => ask(node, 'transfer_leadership', parseObjectBody(request)),
    },
    { POST: 'admin' },
  );
}

/**
 * Validates and runs an admin operation (docs/protocol.md).
 * @returns the body of the reply, without its `type` field
 */
async function ask(
  node: ServedNode,
  type: AdminOperation['type'],
  fields: object,
): Promise<{ readonly [name: string]: unknown }> {
  const schema = ADMIN_OPERATIONS.get(type);
  if (schema === undefined) throw new Error(`there is no schema of ${type}`);
  const op = parseWithSchema(schema, { ...fields, type });
  if (!op.ok) throw malformed(op.text);
  const { outcome } = await node.request(op.value, REQUEST_BYTES);
  if (outcome.type === 'error') throw operationFailed(outcome);
  const { type: _, ...reply } = outcomeFields(outcome);
  return reply;
}

function parseObjectBody(request: FastifyRequest): object {
  const body = parseBody(request.body);
  if (isFields(body)) return body;
  throw malformed('the body must be an object');
}
