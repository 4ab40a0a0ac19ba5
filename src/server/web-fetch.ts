import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  request as sendRequest,
} from 'node:http';
import { type Duplex, duplexPair, pipeline } from 'node:stream';
import { buffer } from 'node:stream/consumers';

/** These headers describe one connection, and not the message (RFC 9110, section 7.6.1). */
const HOP_BY_HOP = ['connection', 'expect', 'keep-alive', 'transfer-encoding', 'upgrade'];

/**
 * Turns a request listener into a function from a web `Request` to a `Response`. Each request is real HTTP on a
 * connection in memory, so limits, streams and backpressure work as on a socket.
 */
export function createFetch(listener: RequestListener): (request: Request) => Promise<Response> {
  const server = createServer(listener);
  return async (request) => {
    if (typeof request?.url !== 'string')
      throw new TypeError(
        'fetch takes a web Request, such as new Request("http://localhost/actors"); in Hono, pass c.req.raw',
      );
    if (request.bodyUsed)
      throw new TypeError('the body of the request has been read already; pass request.clone() instead');
    request.signal.throwIfAborted();
    return convertResponse(await forward(request, connectTo(server)), request);
  };
}

function connectTo(server: Server): Duplex {
  const [near, far] = duplexPair();
  // The end lets the client read the rest of the response first.
  far.once('close', () => near.push(null));
  near.once('close', () => far.destroy());
  server.emit('connection', Object.assign(far, { setTimeout: () => far }));
  return near;
}

function forward({ url, method, headers: given, body, signal }: Request, socket: Duplex) {
  const { host, pathname, search } = new URL(url);
  const headers: Record<string, string> = { host, ...Object.fromEntries(given) };
  // A middleware may have replaced the body, and kept its length.
  for (const name of [...HOP_BY_HOP, 'content-length']) delete headers[name];
  if (body !== null) headers['transfer-encoding'] = 'chunked';
  return new Promise<IncomingMessage>((resolve, reject) => {
    const options = { method, path: pathname + search, headers, signal, createConnection: () => socket };
    const outgoing = sendRequest(options, resolve);
    outgoing.on('error', (error) => reject(signal.aborted ? signal.reason : error));
    if (body === null) outgoing.end();
    else pipeline(body, outgoing, (error) => (error ? reject(error) : undefined));
  });
}

async function convertResponse(incoming: IncomingMessage, request: Request): Promise<Response> {
  const { statusCode: status = 500, headersDistinct } = incoming;
  const headers = Object.entries(headersDistinct)
    .filter(([name]) => !HOP_BY_HOP.includes(name))
    .flatMap(([name, values = []]) => values.map((value): [string, string] => [name, value]));
  const hasBody = request.method !== 'HEAD' && status !== 204 && status !== 304;
  if (hasBody && incoming.headers['content-length'] === undefined)
    return new Response(streamBody(incoming, request), { status, headers });
  // A response that the caller never reads must not stay open.
  const bytes = await buffer(incoming);
  return new Response(hasBody ? bytes : null, { status, headers });
}

/** @param request the stream keeps it, because the signal of a collected `Request` is never aborted */
function streamBody(incoming: IncomingMessage, request: Request): ReadableStream<Uint8Array> {
  const chunks = incoming[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next().catch((error) => {
        throw request.signal.reason ?? error;
      });
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void incoming.destroy(),
  });
}
