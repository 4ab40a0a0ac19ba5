import { pipeline } from 'node:stream/promises';
import type { FastifyRequest } from 'fastify';
import { parseJson } from '../../machines/json.ts';
import type { RestoreOperation } from '../../machines/operations.ts';
import type { BackupStore } from '../actors/backup-store.ts';
import { HttpError, malformed, unavailable } from '../actors/errors.ts';
import { wallMs, yieldToEventLoop } from '../host/clock.ts';
import { isRestoreOperation } from '../protocol/state-items.ts';
import { isCount, isFields, nestsTooDeep } from '../protocol/values.ts';
import { formatBackup } from './backup-file.ts';
import { addResource, type RouteContext } from './route-context.ts';
import { failure } from './route-helpers.ts';

/** `/backup` and `/restore`, which `actorum backup` and `actorum restore` use. */

/**
 * Limits concurrent backups, because each one pins a snapshot on disk. Administrators and other clients are counted
 * separately.
 */
const MAX_BACKUPS = 4;
/** A backup is aborted if its client reads nothing for this long. */
const IDLE_MS = 60_000;
/** One restore request must fit into a message between nodes, and must hold the largest actor as escaped JSON. */
const MAX_PART_BYTES = 15 * 1024 * 1024;
const INDEX_GAP = 2 ** 32;

export function addBackupRoutes(routes: RouteContext, store: BackupStore): void {
  const { authorize } = routes;
  const open = { admin: 0, other: 0 };
  const classifyClient = (request: FastifyRequest) => {
    try {
      authorize(request, 'admin');
      return 'admin';
    } catch (error) {
      if (error instanceof HttpError) return 'other';
      throw error;
    }
  };

  addResource(routes, '/backup', {
    GET: async (request, reply) => {
      const kind = classifyClient(request);
      if (open[kind] >= MAX_BACKUPS)
        throw unavailable(`${MAX_BACKUPS} backups are under way at this node`, 429);
      open[kind] += 1;
      const sent = store.backup(async (header, pages) => {
        async function* pieces() {
          if (request.method === 'HEAD') return;
          for await (const piece of formatBackup({ ...header, time: wallMs() }, pages)) {
            yield piece;
            await yieldToEventLoop();
          }
        }
        reply.hijack();
        reply.raw.writeHead(200, {
          'content-type': 'application/jsonl',
          'cache-control': 'no-store',
          connection: 'close',
        });
        request.socket.setTimeout(IDLE_MS, () => request.socket.destroy());
        await pipeline(pieces, reply.raw);
      });
      try {
        await sent;
      } catch (error) {
        // Once the headers are sent, an error can only close the connection. The client notices the missing checksum.
        if (!reply.sent) throw error;
      } finally {
        open[kind] -= 1;
      }
      return reply;
    },
  });

  addResource(
    routes,
    '/restore',
    {
      POST: async ({ body }) => {
        const text = typeof body === 'string' ? body : '';
        const { outcome, index } = await store.restore(parseRestore(text), text.length);
        if (outcome.type === 'error') throw failure(outcome);
        return { index };
      },
    },
    { POST: 'admin' },
    MAX_PART_BYTES,
  );
}

/**
 * Chooses the index at which a restored cluster continues, so that it reuses no index of the old cluster. This is the
 * current time in microseconds, which also exceeds the indexes after earlier restores. If the clock is behind the
 * backup's index, it adds at least `INDEX_GAP` to that index. `join_cluster` in stores/postgres/schema.ts has the same
 * rule.
 */
function chooseRestoreIndex(used: number): number {
  const clock = Math.min(Math.floor(wallMs()) * 1000, 2 ** 52);
  return clock > used ? clock : used + INDEX_GAP + (clock % INDEX_GAP);
}

function parseRestore(text: string): RestoreOperation {
  const body: unknown = nestsTooDeep(text) ? null : parseJson(text);
  const { id, action, part, records, parts, index } = isFields(body) ? body : {};
  const floor = isCount(index) ? chooseRestoreIndex(index) : null;
  const fields = action === 'load' ? { part, records } : action === 'end' ? { parts, floor } : {};
  const op = { type: 'restore', id, action, ...fields };
  if (isRestoreOperation(op)) return op;
  throw malformed('the body is no valid part of a backup; use "actorum restore"');
}
