import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type DescMethod, type Message, toBinary } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { createDecoder, NotUtf8Error } from '../../core/util/index.ts';
import { isCrossSiteLoad } from '../http/access.ts';
import type { ByteBudget } from '../http/byte-budget.ts';
import type { IdleConnections } from '../http/idle-connections.ts';
import type { Limits } from '../http/limits.ts';
import { OpenResponses, READ_BYTES } from '../http/open-responses.ts';
import { describeProxy } from '../http/proxies.ts';
import { Turns } from '../http/turns.ts';
import type { Caller, Calls } from './calls.ts';
import { etcdError, RpcError, UNSERVED, unimplemented } from './errors.ts';
import { parseRequest } from './gateway-requests.ts';
import { convertToJson } from './json.ts';
import { METHODS, VERSION } from './methods.ts';
import { PROBES } from './probes.ts';
import type { Output } from './stream.ts';

/** etcd's JSON gateway: each call is a POST, and a stream is one JSON object after another. */

const JSON_TYPE = 'application/json';
/** etcd also serves leases below `kv/`. */
const PATH = /^\/v3(?:beta|alpha)?\/(?:kv\/(?=lease\/))?([^?]*)/;
const HTTP_STATUS: { readonly [code: number]: number } = {
  [status.INVALID_ARGUMENT]: 400,
  [status.FAILED_PRECONDITION]: 400,
  [status.OUT_OF_RANGE]: 400,
  [status.PERMISSION_DENIED]: 403,
  [status.NOT_FOUND]: 404,
  [status.RESOURCE_EXHAUSTED]: 429,
  [status.UNIMPLEMENTED]: 501,
  [status.UNAVAILABLE]: 503,
};

type Bounds = {
  readonly limits: Limits;
  readonly budget: ByteBudget;
  readonly idle: IdleConnections;
  /** Whether the port has no credentials, and so serves only clients on this machine. */
  readonly refusesProxies: boolean;
};

/** Creates an HTTP server that listens nowhere, and gets its connections as `connection` events. */
export function createGateway(calls: Calls, bounds: Bounds): Server {
  const options = {
    headersTimeout: bounds.limits.headersMs,
    requestTimeout: 0,
    keepAliveTimeout: 0,
    connectionsCheckingInterval: 1000,
  };
  const turns = new Turns();
  const server = createServer(options, (request, response) => {
    route(calls, bounds, turns, request, response).catch((error) =>
      error instanceof RpcError ? sendError(response, error) : response.destroy(),
    );
  });
  // It limits pipelining, and closes the responses that are queued on a lost connection.
  new OpenResponses(server, { ...bounds, lacksToken: () => false });
  // Node.js starts to check the timeouts with this event.
  server.emit('listening');
  return server;
}

async function route(
  calls: Calls,
  { limits, budget, refusesProxies }: Bounds,
  turns: Turns,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  // Browsers send this header with each POST. Otherwise any web page could write to a node on localhost.
  if (request.headers.origin !== undefined || isCrossSiteLoad(request.headers))
    throw new RpcError(
      status.PERMISSION_DENIED,
      'the etcd port refuses browser requests; use the HTTP port with --allow-origin',
    );
  const [path = '', query] = (request.url ?? '').split('?');
  if (path === '/version') return send(response, 200, JSON.stringify(VERSION));
  const probe = PROBES.get(path);
  if (probe !== undefined) {
    const { code, text, type } = await probe(calls.member, new URLSearchParams(query));
    return send(response, code, text, type);
  }
  const proxy = refusesProxies ? describeProxy(request, 'TLS and --etcd-client-ca (docs/etcd.md)') : null;
  if (proxy !== null) throw new RpcError(status.PERMISSION_DENIED, proxy);
  const method = findMethod(request);
  const { rpc } = method;
  const caller: Caller = {
    requiresLeader: request.headers['grpc-metadata-hasleader'] === 'true',
    timeoutMs: () => Number.POSITIVE_INFINITY,
    socket: () => request.socket,
    isClosed: () => request.socket.destroyed,
    onClose: (listener) => response.once('close', listener),
  };
  const texts = splitObjects(request, 2 * calls.requestBytes, budget, () => turns.claim(response));
  if (method.kind === 'unary') {
    request.setTimeout(limits.requestMs);
    const { value: text = '{}' } = await texts.next();
    await texts.return(undefined);
    request.setTimeout(0);
    const result = await calls.serve(
      method,
      caller,
      () => decode(calls, rpc, text),
      (bytes) => convertToJson(rpc.output, bytes, '', '\n'),
    );
    return result instanceof RpcError ? sendError(response, result) : send(response, 200, result);
  }
  const input = { requests: texts, decode: (text: string) => decode(calls, rpc, text) };
  response.setHeader('content-type', JSON_TYPE);
  return calls.stream(method, caller, input, createOutput(calls, rpc, response));
}

function createOutput(calls: Calls, { output, methodKind }: DescMethod, response: ServerResponse): Output {
  // Converting a large message takes several turns, and nothing may overtake it.
  let latest: Promise<unknown> = Promise.resolve();
  const enqueue = (act: () => unknown) => {
    latest = latest.then(act).catch(() => response.destroy());
  };
  // Lock and Campaign run as streams, but have a plain response.
  const isUnary = methodKind === 'unary';
  const [before, after] = isUnary ? ['', '\n'] : ['{"result":', '}\n'];
  const end = (error: RpcError | null) =>
    isUnary && error !== null ? sendError(response, error) : endStream(response, error);
  const convert = (bytes: Buffer) => calls.runInSlices(convertToJson(output, bytes, before, after));
  return {
    write: (bytes, done) => enqueue(async () => response.write(await convert(bytes), done)),
    end: (error) => enqueue(() => end(error)),
  };
}

function endStream(response: ServerResponse, error: RpcError | null): void {
  if (error === null) return void response.end();
  const { code, message } = error;
  if (!response.headersSent) response.statusCode = HTTP_STATUS[code] ?? 500;
  // Clients of etcd 3.4 read `grpc_code`.
  response.end(toLine({ error: { code, grpc_code: code, message } }));
}

function findMethod({ url = '', method: verb }: IncomingMessage): (typeof METHODS)[number] {
  const [, path = ''] = PATH.exec(url) ?? [];
  const shown = url.slice(0, 100);
  const method = METHODS.find((one) => one.path === path);
  if (method !== undefined && verb === 'POST') return method;
  if (method !== undefined) throw unimplemented(`${verb} ${shown}`, 'POST');
  const unserved = UNSERVED.find((one) => path.startsWith(one.path));
  if (unserved !== undefined) throw unimplemented(shown, unserved.instead);
  throw new RpcError(
    status.NOT_FOUND,
    `there is no ${shown}; this port has /v3/, /version, /health, /readyz and /livez, and the HTTP port /metrics`,
  );
}

/** Yields the text of each JSON object of a body as soon as it is complete, and at the end any other text. */
async function* splitObjects(
  request: IncomingMessage,
  maxLength: number,
  budget: ByteBudget,
  claimTurn: () => Promise<boolean>,
): AsyncGenerator<string, undefined> {
  let pending = '';
  let depth = 0;
  let place: 'outside' | 'string' | 'escape' = 'outside';
  const decodeChunk = createDecoder({ stream: true });
  try {
    for await (const bytes of request.iterator({ destroyOnReturn: false })) {
      const chunk = decodeChunk(bytes);
      // Parsing many large requests in one turn would delay the node's heartbeats.
      if (pending.length >= READ_BYTES && !(await claimTurn()))
        throw new RpcError(status.CANCELLED, 'the connection has closed');
      let start = 0;
      for (let i = 0; i < chunk.length; i += 1) {
        const character = chunk[i];
        if (place === 'escape') place = 'string';
        else if (character === '"') place = place === 'string' ? 'outside' : 'string';
        else if (place === 'string') place = character === '\\' ? 'escape' : 'string';
        else if (character === '{') depth += 1;
        else if (character === '}' && --depth <= 0) {
          budget.release(request);
          yield pending + chunk.slice(start, i + 1);
          pending = '';
          start = i + 1;
        }
      }
      // White space after a request would count as the start of the next one, and so as a stalled client.
      const rest = pending === '' ? chunk.slice(start).trimStart() : chunk.slice(start);
      pending += rest;
      if (pending.length > maxLength) throw etcdError('requestTooLarge');
      if (rest !== '') budget.hold(request, rest.length, () => request.socket.destroy());
    }
    if (pending.trim() !== '') yield pending;
  } catch (error) {
    throw error instanceof NotUtf8Error
      ? new RpcError(status.INVALID_ARGUMENT, 'the body is not UTF-8')
      : error;
  } finally {
    budget.release(request);
    request.resume();
  }
}

function decode({ requestBytes }: Calls, { input }: DescMethod, text: string): Message {
  let message: Message;
  try {
    message = parseRequest(input, text);
  } catch (error) {
    throw new RpcError(status.INVALID_ARGUMENT, (error as Error).message.slice(0, 300));
  }
  if (text.length > requestBytes && toBinary(input, message).length > requestBytes)
    throw etcdError('requestTooLarge');
  return message;
}

function toLine(value: unknown): Buffer {
  return Buffer.from(`${JSON.stringify(value)}\n`);
}

function send(response: ServerResponse, code: number, body: string | Buffer, type = JSON_TYPE): void {
  response.writeHead(code, { 'content-type': type, 'content-length': Buffer.byteLength(body) }).end(body);
}

/** Clients of etcd 3.4, such as Patroni 3.0, read `error`. */
function sendError(response: ServerResponse, { code, message }: RpcError): void {
  send(response, HTTP_STATUS[code] ?? 500, toLine({ error: message, code, message }));
}
