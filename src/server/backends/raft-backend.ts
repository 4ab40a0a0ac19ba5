import { ClusterFormat, FORMAT } from '../../core/wire/index.ts';
import { type ActorService, takePage } from '../actors/actor-service.ts';
import { BackupAbortedError, type BackupStore } from '../actors/backup-store.ts';
import { nameOf } from '../actors/model/record.ts';
import { ChangeStreams } from '../http/change-streams.ts';
import { isDeletion } from '../http/disclosure.ts';
import { KeyStreams } from '../http/key-streams.ts';
import type { OpenBackend } from '../http/route-context.ts';
import { ENVELOPE_BYTES } from '../http/route-helpers.ts';
import { addActorRoutes } from '../routes/actor-routes.ts';
import { addBackupRoutes } from '../routes/backup-routes.ts';
import { addKeyRoutes } from '../routes/key-routes.ts';
import { addLeaseRoutes } from '../routes/lease-routes.ts';
import { addFormatMetrics, addRaftMetrics } from '../routes/metrics.ts';
import { addOperatorRoutes } from '../routes/operator-routes.ts';
import { awaitReadable, awaitStreamStart, CATCH_UP_MS, readInSlices } from '../routes/raft-requests.ts';
import { addTraceRoute } from '../routes/trace-route.ts';
import { addTransactionRoute } from '../routes/transaction-routes.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import { backupPages } from '../stores/raft/state/backup.ts';
import { changesGone, unavailable } from '../util/http-error.ts';

/** Adapts a node of the Raft store to the HTTP server. */
export function raftBackend(node: ServedNode, format = new ClusterFormat(FORMAT)): OpenBackend {
  return (options) => {
    const streams = new KeyStreams(node, options);
    const actorStreams = new ChangeStreams(node, options);
    return {
      actors: createActorService(node, actorStreams, format),
      addRoutes(routes) {
        addActorRoutes(routes);
        addKeyRoutes(routes, node, streams);
        addTransactionRoute(routes, node);
        addLeaseRoutes(routes, node);
        addOperatorRoutes(routes, node);
        addBackupRoutes(routes, createBackupStore(node));
        addTraceRoute(routes, node, () => {
          const { voters, learners } = node.status().membership;
          return [...voters, ...learners];
        });
      },
      addMetrics(registry) {
        addRaftMetrics(registry, node, () => node.keys.watches.size + actorStreams.size);
        addFormatMetrics(registry, format);
      },
      forwards() {
        const { role, leader } = node.status();
        if (role === 'leader') return null;
        return leader === null ? 'no-leader' : 'true';
      },
      closeStreams() {
        streams.close();
        actorStreams.close();
      },
    };
  };
}

function createBackupStore(node: ServedNode): BackupStore {
  return {
    async backup(send) {
      await awaitReadable(node, null);
      const { index, items } = node.snapshot();
      const header = { cluster: node.invitation().cluster, index };
      let abortReason: string | null = null;
      const subscription = node.backupAborts.subscribe((reason) => {
        abortReason = reason;
        subscription.unsubscribe();
      });
      // A client that reads nothing must not keep the snapshot open.
      subscription.add(() => items.close());
      function* readPages() {
        const pages = backupPages(items);
        while (abortReason === null) {
          const { done, value } = pages.next();
          if (done) return;
          yield value;
        }
        throw new BackupAbortedError(abortReason);
      }
      await send(header, readPages()).finally(() => subscription.unsubscribe());
    },
    async restore(op, bytes) {
      const response = await node.request(op, bytes);
      // A follower refuses clients until it has applied the end of the restore itself.
      if (op.action === 'end' && response.index !== null) await node.reaches(response.index, CATCH_UP_MS);
      return response;
    },
  };
}

function createActorService(node: ServedNode, streams: ChangeStreams, format: ClusterFormat): ActorService {
  const { actors } = node;
  const revision = () => node.status().revision;
  return {
    types: actors.types,
    executor: node.executor,
    format,
    request: (op, bytes, timeoutMs) => node.request(op, bytes, timeoutMs),
    async read(actor, id, seen) {
      if (seen !== null) await awaitReadable(node, seen);
      // The local read returns null if the actor must first be migrated to another version of its machine. Only the
      // leader can migrate it, so the read is then sent to the leader.
      const outcome = seen === null ? null : actors.readActor(actor, id);
      if (outcome !== null) return { outcome, index: revision() };
      return node.request({ type: 'read_actor', actor, id }, id.length + ENVELOPE_BYTES);
    },
    async readRow(type, id) {
      await awaitReadable(node, null);
      return { row: actors.readRow(type, id), index: revision() };
    },
    async history(type, id, { after, limit }, seen) {
      await awaitReadable(node, seen);
      const found = actors.history(type, id, after);
      if (found === null) return null;
      const page = takePage(
        found.steps(),
        limit,
        ({ step }) => step.cause.length + step.view.length + step.emitted.length,
      );
      return { ...page, isTruncated: found.isTruncated, index: revision() };
    },
    async list(type, filter, options, seen) {
      function* readPage() {
        return { index: revision(), ...(yield* actors.list(type, filter, options)) };
      }
      await awaitReadable(node, seen);
      return readInSlices(node, readPage());
    },
    async counts(type, filter, seen) {
      function* readCounts() {
        return { index: revision(), groups: yield* actors.counts(type, filter) };
      }
      await awaitReadable(node, seen);
      return readInSlices(node, readCounts());
    },
    async messages(after, limit) {
      function* readPage() {
        return { index: revision(), ...(yield* actors.messages(after, limit)) };
      }
      await awaitReadable(node, null);
      return readInSlices(node, readPage());
    },
    async watch(type, id, after) {
      const name = nameOf(type, id);
      const index = await awaitStreamStart(node, after);
      if (streams.isClosed) throw unavailable('this node is shutting down');
      if (after !== null && !streams.reachesBack(name, index)) throw changesGone(index);
      return { index, open: (sink) => (streams.isClosed ? sink.end() : streams.open(sink, name, index)) };
    },
    watchProgress: (name, listener) => node.progress.watch(name, listener),
    async findDeletion(type, id, after) {
      const name = nameOf(type, id);
      await awaitReadable(node, null);
      // If the stored history goes back to `after`, there was no deletion since. Otherwise search the recent changes.
      if (actors.past(name, after) !== null) return 0;
      return (
        [...streams.recent(name, after)].findLast(({ value }) => value !== null && isDeletion(value))
          ?.index ?? 0
      );
    },
    secret: () => node.clusterId,
  };
}
