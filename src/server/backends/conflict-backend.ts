import type { FastifyRequest } from 'fastify';
import * as v from 'valibot';
import { ERROR } from '../../../machines/error-codes.ts';
import type { ClusterFormat } from '../../core/wire/index.ts';
import type { ActorService } from '../actors/actor-service.ts';
import { parseBody } from '../actors/model/bodies.ts';
import { parseFlag } from '../http/headers.ts';
import { MEMBERS_CHANGE } from '../http/request-bodies.ts';
import { addErrorRoute, addResource, type OpenBackend, type RouteContext } from '../http/route-context.ts';
import { conflictOperations } from '../http/route-schemas.ts';
import { addConflictRoutes, cutOff } from '../routes/conflict-routes.ts';
import { whenDurable } from '../routes/conflict-sessions.ts';
import {
  addDiskMetrics,
  addFormatMetrics,
  addGossipMetrics,
  addPeerMetrics,
  createMetricHelpers,
} from '../routes/metrics.ts';
import { addTraceRoute } from '../routes/trace-route.ts';
import type { ConflictNode } from '../stores/conflict/conflict-node.ts';
import { describePeers, describeStatus } from '../stores/conflict/status.ts';
import { malformed, notSupported, operationFailed, unavailable } from '../util/http-error.ts';

const NO_ACTORS = 'the conflict store runs no actors; start a cluster without --workload for those';
const NO_LEADER = 'the conflict store has no leader: each node accepts writes';
const NO_CONSENSUS = 'the conflict store has no transactions and no leases; they need the Raft store';
const NO_JOIN =
  'a new node of the conflict store names all members in --cluster, and "actorum admin add" adds it';
const NO_BACKUP =
  'the conflict store is backed up by a snapshot of a data directory; see "Backup and restore" in docs/operate-a-conflict-store.md';

/** Routes that the conflict store does not support. Maps each URL pattern to the error message for the client. */
const REFUSED_ROUTES = {
  '/actors': NO_ACTORS,
  '/actors/*': NO_ACTORS,
  '/outbox': NO_ACTORS,
  '/leader': NO_LEADER,
  '/txn': NO_CONSENSUS,
  '/leases': NO_CONSENSUS,
  '/leases/*': NO_CONSENSUS,
  '/peers': NO_JOIN,
  '/backup': NO_BACKUP,
  '/restore': NO_BACKUP,
};

/** Adapts a node of the conflict store to the HTTP server. */
export function conflictBackend(
  node: ConflictNode,
  format: ClusterFormat,
  { types, executor }: Pick<ActorService, 'types' | 'executor'>,
): OpenBackend {
  const refuse = () => Promise.reject(notSupported(NO_ACTORS));
  const actors: ActorService = {
    format,
    types,
    executor,
    hasElsewhere: refuse,
    request: refuse,
    read: refuse,
    readRow: refuse,
    history: refuse,
    list: refuse,
    messages: refuse,
    counts: refuse,
    watch: refuse,
    watchProgress: () => () => {},
    findDeletion: refuse,
    secret: () => '',
  };
  return () => ({
    actors,
    operations: conflictOperations(node.mode),
    addRoutes(routes) {
      addConflictRoutes(routes, node);
      addNodeRoutes(routes, node);
      addTraceRoute(routes, node, () => node.nodes);
      for (const [url, text] of Object.entries(REFUSED_ROUTES))
        addErrorRoute(routes.app, routes.app.supportedMethods, url, () => notSupported(text));
    },
    addMetrics(registry) {
      const { gauge, latencies } = createMetricHelpers(registry);
      gauge('healthy', '0 if the node has failed, otherwise 1', () => (node.failure === null ? 1 : 0));
      gauge('open_requests', 'Pending client requests', () => node.openRequests);
      gauge('conflict_store_keys', 'Keys on this node, tombstones included', () => node.size);
      gauge('conflict_store_ready', '1 if the node has caught up with its cluster', () =>
        node.obstacle === null ? 1 : 0,
      );
      gauge('conflict_store_conflicts', 'Keys with several values', () => node.conflictCount);
      gauge('conflict_store_key_memory_ratio', 'Used share of the heap for keys', () => node.keyMemoryRatio);
      addGossipMetrics(registry, () => describePeers(node));
      addDiskMetrics(registry, () => node.disk?.use);
      latencies('disk_sync_duration_seconds', 'Duration of disk syncs', node.syncs);
      addFormatMetrics(registry, format);
      addPeerMetrics(registry, () => node.peers());
    },
    closeStreams: () => node.shortenCopyWaits(),
  });
}

function addNodeRoutes(routes: RouteContext, node: ConflictNode): void {
  const { id, mode } = node;
  const health = () => {
    if (node.failure !== null) throw unavailable(node.failure);
    return { node: id, store: 'conflict', mode };
  };
  const ready = ({ query }: FastifyRequest) => {
    if (routes.closing.aborted) throw unavailable('this node is shutting down');
    const obstacle = node.failure ?? node.obstacle;
    if (obstacle !== null) throw unavailable(obstacle);
    const { majority } = query as { readonly majority?: string };
    if (parseFlag(majority, 'majority') && !node.reachesMajority) throw cutOff(node);
    return health();
  };
  const members = () => {
    const unreachable = node.peers().filter(({ isConnected }) => !isConnected);
    return { store: 'conflict', mode, nodes: node.nodes, unreachable: unreachable.map((peer) => peer.id) };
  };
  const changeMembers = (request: FastifyRequest) => {
    health();
    const change = v.safeParse(MEMBERS_CHANGE, parseBody(request.body));
    if (!change.success)
      throw malformed(
        'the conflict store takes the lists "add" and "remove", with different nodes, such as {"remove": ["n3"]}',
      );
    const text = node.changeMembers(change.output.add, change.output.remove);
    if (text !== null) throw operationFailed({ code: ERROR.abort, text });
    const entry = { action: 'members', change: JSON.stringify(change.output) };
    return routes.audit(request, entry, whenDurable(node, '', members()));
  };
  const everybody = { GET: null } as const;
  addResource(routes, '/health', { GET: health }, everybody);
  addResource(routes, '/ready', { GET: ready }, everybody);
  addResource(routes, '/status', { GET: () => describeStatus(node) });
  addResource(routes, '/members', { GET: members, POST: changeMembers }, { POST: 'admin' });
}
