import type { ActorService } from '../actors/actor-service.ts';
import { notSupported, unavailable } from '../actors/model/errors.ts';
import type { ConflictNode } from '../stores/conflict/conflict-node.ts';
import { addResource, type OpenBackend, type RouteContext } from './http/route-context.ts';
import { conflictOperations } from './http/route-schemas.ts';
import { addConflictRoutes } from './routes/conflict-routes.ts';
import { addDiskMetrics, addPeerMetrics, createMetricHelpers } from './routes/metrics.ts';
import { addTraceRoute } from './routes/trace-route.ts';
import type { UserCode } from './running-node.ts';

const NO_ACTORS = 'the conflict store runs no actors; start a cluster without --workload for those';
const NO_LEADER = 'the conflict store has no leader: each node accepts writes';
const FIXED_MEMBERS =
  'the nodes of the conflict store are fixed; name all of them in --cluster at the first start';
const NO_CONSENSUS = 'the conflict store has no transactions and no leases; they need the Raft store';
const NO_BACKUP =
  'the conflict store has no backup, because no node knows the whole state; copy the keys with GET /kv. ' +
  'A node with an empty directory gets them from the others';

/** Routes that the conflict store does not support. Maps each URL pattern to the error message for the client. */
const REFUSED_ROUTES = {
  '/actors': NO_ACTORS,
  '/actors/*': NO_ACTORS,
  '/outbox': NO_ACTORS,
  '/leader': NO_LEADER,
  '/peers': FIXED_MEMBERS,
  '/txn': NO_CONSENSUS,
  '/leases': NO_CONSENSUS,
  '/leases/*': NO_CONSENSUS,
  '/backup': NO_BACKUP,
  '/restore': NO_BACKUP,
};

const refusing = (text: string) => () => Promise.reject(notSupported(text));

/** Adapts a node of the conflict store to the HTTP server. */
export function conflictBackend(node: ConflictNode, { types, executor }: UserCode): OpenBackend {
  const refuse = refusing(NO_ACTORS);
  const actors: ActorService = {
    types,
    executor,
    hasElsewhere: refuse,
    request: refuse,
    read: refuse,
    history: refuse,
    list: refuse,
    messages: refuse,
    counts: refuse,
    watch: refuse,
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
      for (const [url, text] of Object.entries(REFUSED_ROUTES)) routes.app.all(url, refusing(text));
    },
    addMetrics(registry) {
      const { gauge, latencies } = createMetricHelpers(registry);
      gauge('healthy', '0 if the node has failed', () => (node.failure === null ? 1 : 0));
      gauge('open_requests', 'Requests of clients that have no answer yet', () => node.openRequests);
      gauge('conflict_store_keys', 'Keys on this node, tombstones included', () => node.size);
      addDiskMetrics(registry, () => node.disk?.use);
      latencies('disk_sync_duration_seconds', 'Time that the disk needs to make writes durable', node.syncs);
      addPeerMetrics(registry, () => node.peers());
    },
    closeStreams() {},
  });
}

function addNodeRoutes(routes: RouteContext, node: ConflictNode): void {
  const { id, mode, nodes } = node;
  const health = () => {
    if (node.failure !== null) throw unavailable(node.failure);
    return { node: id, store: 'conflict', mode };
  };
  const ready = () => {
    if (routes.closing.aborted) throw unavailable('this node is shutting down');
    return health();
  };
  const members = () => {
    const unreachable = node.peers().filter(({ isConnected }) => !isConnected);
    return { store: 'conflict', mode, nodes, unreachable: unreachable.map((peer) => peer.id) };
  };
  const everybody = { GET: null } as const;
  addResource(routes, '/health', { GET: health }, everybody);
  addResource(routes, '/ready', { GET: ready }, everybody);
  addResource(routes, '/members', { GET: members, POST: refusing(FIXED_MEMBERS) });
}
