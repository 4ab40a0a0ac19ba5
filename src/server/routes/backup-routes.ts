import { pipeline } from 'node:stream/promises';
import type { FastifyRequest } from 'fastify';
import { type Json, parseJson } from '../../../machines/util/index.ts';
import { pause, wallMs, yieldToEventLoop } from '../../core/platform/index.ts';
import { chooseUnusedIndex } from '../../core/replica/raft/index.ts';
import { isCount, isFields, nestsTooDeep } from '../../core/wire/index.ts';
import { BackupAbortedError, type BackupStore } from '../actors/backup-store.ts';
import { addSpelling } from '../actors/model/spelling.ts';
import { addResource, type RouteContext } from '../http/route-context.ts';
import { failure } from '../http/route-helpers.ts';
import { HttpError, malformed, unavailable } from '../util/http-error.ts';
import {
  BACKUP_VERSION,
  type BackupRecord,
  explainUnreadable,
  OLDEST_BACKUP_VERSION,
} from '../wire/backup.ts';
import type { RestoreOperation } from '../wire/operations.ts';
import { isRestoreOperation } from '../wire/state-items.ts';
import { formatAbort, formatBackup } from './backup-file.ts';

/** The `/backup` and `/restore` routes, which serve the commands `actorum backup` and `actorum restore`. */

/**
 * The maximum number of concurrent backups; further requests get 429. Each running backup keeps a snapshot of the store
 * on disk. Backups by admin clients and backups by all other clients are counted separately.
 */
const MAX_BACKUPS = 4;
/** A backup is aborted if its client reads nothing for this long. */
const IDLE_MS = 60_000;
/** The time for the client of an aborted backup to read the reason. A broken connection may discard its last data. */
const ABORT_LINGER_MS = 2000;
/**
 * The maximum body size of one `/restore` request. It is small enough to fit in one message between nodes, and large
 * enough for the largest possible actor as escaped JSON.
 */
const MAX_PART_BYTES = 15 * 1024 * 1024;
/** A restore takes many requests. The audit log also has its start, which blocks all other clients. */
const RESTORE_ACTIONS = { load: 'restore.start', end: 'restore', abort: 'restore.abort' } as const;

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
        throw unavailable(`${MAX_BACKUPS} backups are in progress at this node`, 429);
      open[kind] += 1;
      const sent = store.backup(async (header, pages) => {
        async function* pieces() {
          if (request.method === 'HEAD') return;
          try {
            for await (const piece of formatBackup(
              { version: BACKUP_VERSION, ...header, time: wallMs(), hasSpellings: true },
              pages,
            )) {
              yield piece;
              await yieldToEventLoop();
            }
          } catch (error) {
            if (error instanceof BackupAbortedError) {
              yield formatAbort(error.message);
              await pause(ABORT_LINGER_MS);
            }
            throw error;
          }
        }
        // Log it before the first byte, because a client can keep a part of a backup.
        await routes.audit(request, { action: 'backup', index: header.index }, Promise.resolve());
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
        // After the headers are sent, an error just closes the connection. The client notices the failure, because the
        // backup then lacks its final checksum line.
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
      POST: (request) => {
        const text = typeof request.body === 'string' ? request.body : '';
        const op = parseRestore(text);
        const applied = store.restore(op, text.length).then(({ outcome, index }) => {
          if (outcome.type === 'error') throw failure(outcome);
          return { index };
        });
        if (op.action === 'load' && op.part > 0) return applied;
        return routes.audit(request, { action: RESTORE_ACTIONS[op.action] }, applied);
      },
    },
    { POST: 'admin' },
    { POST: { bodyLimit: MAX_PART_BYTES } },
  );
}

function parseRestore(text: string): RestoreOperation {
  const body: unknown = nestsTooDeep(text) ? null : parseJson(text);
  const {
    id,
    action,
    part,
    records,
    parts,
    index,
    temporal,
    lacksSpellings,
    version = OLDEST_BACKUP_VERSION,
  } = isFields(body) ? body : {};
  const problem = explainUnreadable(Number(version));
  if (problem !== null) throw malformed(problem);
  const floor = isCount(index) ? chooseUnusedIndex(index, wallMs()) : null;
  const fields = action === 'load' ? { part, records } : action === 'end' ? { parts, floor } : {};
  const op = { type: 'restore', id, action, ...fields };
  const invalid = () => malformed('the body is not a valid part of a backup; use "actorum restore"');
  if (!isRestoreOperation(op)) throw invalid();
  const hasNativeTemporal = Number(version) > OLDEST_BACKUP_VERSION;
  if (op.action !== 'load' || (hasNativeTemporal && lacksSpellings !== true)) return op;
  try {
    const origin = { hasNativeTemporal, temporal: typeof temporal === 'string' ? temporal : undefined };
    return {
      ...op,
      records: op.records.map((record) => addSpelling(record as BackupRecord, origin) as Json),
    };
  } catch {
    throw invalid();
  }
}
