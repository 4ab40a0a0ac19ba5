import type { FastifyRequest } from 'fastify';
import { interval } from 'rxjs';
import { fingerprintToken, freshSeed, includesRights, type Rights } from '../../core/platform/index.ts';
import type { ActorService } from '../actors/actor-service.ts';
import { type AccessOptions, checkToken, findToken } from '../http/access.ts';
import type { AuditCaller, AuditLog } from '../http/audit-log.ts';
import { bindHook, type Hook } from '../http/authorization.ts';
import { HookScheduler } from '../http/hook-scheduler.ts';
import type { OpenResponses } from '../http/open-responses.ts';
import type { RequestChecks } from '../http/route-context.ts';
import { readView } from '../routes/actor-calls.ts';
import { HttpError } from '../util/http-error.ts';

type Options = {
  readonly access: AccessOptions;
  readonly hook: Hook | null;
  readonly actors: ActorService;
  readonly auditLog: AuditLog;
  readonly streamMs: number;
  readonly openResponses: OpenResponses;
};

/** Combines the token file, the `authorize` hook and the audit log into the checks that the routes call. */
export function createChecks({
  access,
  hook,
  actors,
  auditLog,
  streamMs,
  openResponses,
}: Options): RequestChecks {
  const scheduler = hook && new HookScheduler(hook, openResponses);
  const findRights = ({ raw }: FastifyRequest): Rights | null => findToken(access, raw)?.rights ?? null;
  const identify = ({ raw }: FastifyRequest): AuditCaller => {
    const token = findToken(access, raw)?.text;
    return {
      client: raw.socket.remoteAddress,
      user: scheduler?.findUser(raw),
      token: token && fingerprintToken(token),
    };
  };
  return {
    authorize: (request, rights) => checkToken(access, request, rights),
    authorizeClient: (request, rights) => checkToken(access, request, rights, hook !== null),
    isReadOnly(request) {
      const rights = findRights(request);
      return rights !== null && !includesRights(rights, 'write');
    },
    bindHook(request) {
      if (scheduler === null) return null;
      const rights = findRights(request);
      if (rights === 'admin') return null;
      if (rights === 'metrics') {
        checkToken(access, request, request.routeOptions?.url === '/metrics' ? 'metrics' : 'read');
        return null;
      }
      return bindHook(scheduler.call, rights, {
        request: request.raw,
        read: (type, id) => readView(actors, type, id),
      });
    },
    onStreamExpiry({ request, raw }, end, needed = 'read') {
      if (hook === null && access.credentials.current.tokens === null) return;
      // Clients that have connected at the same moment come back at different ones.
      const checks = interval(streamMs * (1 - (0.2 * freshSeed()) / 2 ** 32)).subscribe(() => {
        // The node can check a token by itself. A hook needs a new request, because it may cache its decision.
        if (includesRights(findRights(request), hook === null ? needed : 'admin')) return;
        checks.unsubscribe();
        end();
      });
      raw.once('close', () => checks.unsubscribe());
    },
    async audit(request, entries, operation) {
      // The address and the token may be gone when the operation ends.
      const caller = identify(request);
      const list = typeof entries === 'function' ? entries : () => [entries];
      try {
        const result = await operation;
        for (const entry of list(result)) auditLog.record(entry, caller, 'ok');
        return result;
      } catch (error) {
        const isRefused = error instanceof HttpError && error.body.applied === false;
        if (!isRefused) for (const entry of list(undefined)) auditLog.record(entry, caller, 'unknown');
        throw error;
      }
    },
  };
}
