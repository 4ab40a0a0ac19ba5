import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  request as sendRequest,
} from 'node:http';
import { type Duplex, duplexPair, pipeline } from 'node:stream';
import { buffer } from 'node:stream/consumers';

/** Hop-by-hop headers, which apply to a single connection and must not be forwarded (RFC 9110, section 7.6.1). */
const HOP_BY_HOP = ['connection', 'expect', 'keep-alive', 'transfer-encoding', 'upgrade'];

/**
 * Adapts a Node.js request listener to a Fetch API handler. Each request is sent as real HTTP over an in-memory
 * connection, so limits, streams and backpressure work as they do on a socket.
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
  // When the server closes, end the client's side instead of destroying it, so the client can read the whole response.
  far.once('close', () => near.push(null));
  near.once('close', () => far.destroy());
  server.emit('connection', Object.assign(far, { setTimeout: () => far }));
  return near;
}

function forward({ url, method, headers: given, body, signal }: Request, socket: Duplex) {
  const { host, pathname, search } = new URL(url);
  const headers: Record<string, string> = { host, ...Object.fromEntries(given) };
  // Drop `content-length` too, because a middleware may have replaced the body without updating that header.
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
  // Read the whole body now, so that the connection is released even if the caller never reads the response.
  const bytes = await buffer(incoming);
  return new Response(hasBody ? bytes : null, { status, headers });
}

/** Wraps a response body in a web stream. It holds on to `request`, whose abort signal would not fire after GC. */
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
