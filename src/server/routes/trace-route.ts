import { catalogue } from '../../../machines/index.ts';
import { monotonicMs, packageVersion, wallMs } from '../../core/platform/index.ts';
import {
  TRACE_FORMAT,
  TRACE_VERSION,
  type TraceHeader,
  type TraceRecord,
  Tracer,
} from '../../core/trace/index.ts';
import { addResource, type RouteContext } from '../http/route-context.ts';
import { unavailable } from '../util/http-error.ts';

/**
 * The maximum number of bytes buffered for a slow client. Beyond it, trace records are dropped, and the client later
 * receives the number of dropped records.
 */
const UNREAD_LIMIT_BYTES = 4 * 1024 * 1024;

/**
 * Adds `GET /trace`, which streams a live trace of this node to `actorum inspect`. See
 * docs/visualize.md#live-view-and-traces for the format.
 * @param members returns the names of the cluster's nodes
 */
export function addTraceRoute(
  routes: RouteContext,
  node: { trace(tracer: Tracer): () => void },
  members: () => readonly string[],
): void {
  const { closing } = routes;
  addResource(
    routes,
    '/trace',
    {
      GET: (request, reply) => {
        if (request.method !== 'GET') return reply.send();
        if (closing.aborted) throw unavailable('this node is shutting down');
        const { raw } = reply;
        const sink = routes.openResponses.stream(raw, null);
        reply.hijack();
        if (sink === null) return reply;
        raw.writeHead(200, {
          'content-type': 'application/jsonl',
          'cache-control': 'no-store',
          connection: 'close',
        });
        const startMs = monotonicMs();
        const header: TraceHeader = {
          format: TRACE_FORMAT,
          version: TRACE_VERSION,
          program: `actorum ${packageVersion()}`,
          ran: 'serve',
          command: 'actorum serve',
          seed: 0,
          nodes: members().toSorted(),
          time: 'real',
          startedAtMs: wallMs(),
          charts: catalogue.map(({ machine }) => machine.id),
        };
        sink.write(`${JSON.stringify(header)}\n`);
        let dropped = 0;
        const write = (record: TraceRecord) => {
          if (raw.writableLength > UNREAD_LIMIT_BYTES) {
            dropped += 1;
            return false;
          }
          if (dropped > 0)
            sink.write(`${JSON.stringify({ kind: 'dropped', t: record.t, count: dropped })}\n`);
          dropped = 0;
          sink.write(`${JSON.stringify(record)}\n`);
          return true;
        };
        const stop = node.trace(new Tracer(write, () => monotonicMs() - startMs));
        const end = () => sink.end();
        routes.onStreamExpiry(reply, end, 'admin');
        closing.addEventListener('abort', end);
        raw.once('close', () => {
          closing.removeEventListener('abort', end);
          stop();
        });
        return reply;
      },
    },
    // A trace reveals all data that clients send, so it needs admin rights.
    { GET: 'admin' },
  );
}
