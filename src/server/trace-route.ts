import { catalogue } from '../../machines/index.ts';
import { monotonicMs, wallMs } from '../host/clock.ts';
import { packageVersion } from '../host/package.ts';
import { TRACE_FORMAT, TRACE_VERSION, type TraceHeader, type TraceRecord } from '../trace/format.ts';
import { Tracer } from '../trace/tracer.ts';
import { addResource, type RouteContext } from './route-context.ts';

/** While more than this many bytes are unread, trace records are dropped. The client is told how many. */
const UNREAD_LIMIT_BYTES = 4 * 1024 * 1024;

/**
 * `/trace`: everything that this node does from now on, as docs/trace.md describes it. `actorum inspect` reads it.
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
        reply.hijack();
        const { raw } = reply;
        const sink = routes.openResponses.stream(raw);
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
        const end = () => raw.end();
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
