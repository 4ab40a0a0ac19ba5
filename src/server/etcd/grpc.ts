import {
  createServer,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import { unzipSync } from 'node:zlib';
import { type DescMethod, fromBinary, type Message } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import type { Caller, Calls } from './calls.ts';
import { etcdError, RpcError, UNSERVED, unimplemented } from './errors.ts';
import { grpcPath, METHODS, type StreamingMethod, type UnaryMethod } from './methods.ts';
import { MAX_DEPTH } from './requests.ts';

/** gRPC on Node's HTTP/2 server, as "gRPC over HTTP2" (doc/PROTOCOL-HTTP2.md in gRPC's repository) defines it. */

/** The most calls on one connection. The client queues further ones. */
const MAX_STREAMS = 10_000;
/** Before each message: whether it is compressed, and its length. */
const PREFIX_BYTES = 5;
/** A larger message is not copied behind its prefix. */
const COPIED_BYTES = 256 * 1024;
const ENCODINGS = ['gzip', 'deflate'];
const HEADERS = { ':status': 200, 'content-type': 'application/grpc' };
const OK = { 'grpc-status': '0' };
const RESPONSE_OPTIONS = { waitForTrailers: true, sendDate: false };

const METHODS_BY_PATH = new Map(METHODS.map((method) => [grpcPath(method.rpc), method]));

export type GrpcServer = {
  accept(socket: Socket): void;
  /** Closes each connection once its calls have ended. */
  close(): void;
};

export function createGrpcServer(calls: Calls): GrpcServer {
  const sessions = new Set<ServerHttp2Session>();
  // `Calls` limits the unread responses of all connections together.
  const server = createServer({
    settings: { maxConcurrentStreams: MAX_STREAMS },
    maxSessionMemory: Number.MAX_SAFE_INTEGER,
  });
  return {
    accept(socket) {
      server.once('session', (session) => {
        sessions.add(session);
        session.on('close', () => sessions.delete(session));
        session.on('stream', (stream, headers) =>
          route(calls, new Call(calls, socket, stream, headers), headers),
        );
      });
      server.emit('connection', socket);
    },
    close() {
      for (const session of sessions) session.close();
    },
  };
}

function route(calls: Calls, call: Call, headers: IncomingHttpHeaders): void {
  const { ':method': verb, ':path': path = '', 'content-type': type = '' } = headers;
  if (call.isClosed()) return;
  if (verb !== 'POST' || !type.startsWith('application/grpc'))
    return call.stream.resume().respond({ ':status': verb === 'POST' ? 415 : 405 }, { endStream: true });
  const method = METHODS_BY_PATH.get(path);
  if (method === undefined) call.end(refuseMethod(path));
  else if (method.kind === 'unary') serveUnary(calls, call, method);
  else serveStream(calls, call, method);
}

function refuseMethod(path: string): RpcError {
  const [, service, name = ''] = path.split('/');
  const unserved = UNSERVED.find(
    (one) => one.service === service && one.methods.some((method) => method === name),
  );
  if (unserved !== undefined) return unimplemented(name, unserved.instead);
  return new RpcError(status.UNIMPLEMENTED, `there is no method ${path.slice(0, 100)}`);
}

function serveUnary(calls: Calls, call: Call, method: UnaryMethod): void {
  const messages: Buffer[] = [];
  const refuse = () =>
    call.end(new RpcError(status.UNIMPLEMENTED, `${method.rpc.name} takes exactly one request`));
  call.stream.on('data', (chunk: Buffer) => {
    if (messages.push(...call.split(chunk)) > 1) refuse();
  });
  call.stream.on('end', async () => {
    const [message] = messages;
    if (message === undefined || call.isClosed()) return refuse();
    const result = await calls.serve(method, call, () => call.decode(method.rpc, message));
    if (result instanceof RpcError) return call.end(result);
    call.write(result);
    call.end(null);
  });
}

function serveStream(calls: Calls, call: Call, method: StreamingMethod): void {
  async function* requests() {
    for await (const chunk of call.stream.iterator({ destroyOnReturn: false }))
      for (const message of call.split(chunk)) yield call.decode(method.rpc, message);
  }
  void calls.stream(method, call, requests(), {
    write: (bytes, done) => call.write(bytes, done),
    end: (error) => call.end(error),
  });
}

/** One call, on its stream of HTTP/2. A client whose deadline has passed resets the stream. */
class Call implements Caller {
  readonly stream: ServerHttp2Stream;
  readonly requiresLeader: boolean;
  readonly #socket: Socket;
  readonly #encoding: string;
  readonly #limitBytes: number;
  /** The parts of an unfinished request, and the size from which it may be complete. */
  #held: Buffer[] = [];
  #heldBytes = 0;
  #neededBytes = PREFIX_BYTES;
  #hasEnded = false;

  constructor(
    { requestBytes }: Calls,
    socket: Socket,
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
  ) {
    this.stream = stream;
    this.requiresLeader = String(headers.hasleader).startsWith('true');
    this.#socket = socket;
    this.#encoding = String(headers['grpc-encoding']);
    this.#limitBytes = requestBytes;
    // `close` follows each error.
    stream.on('error', ignore);
  }

  socket(): Socket {
    return this.#socket;
  }

  isClosed(): boolean {
    return this.#hasEnded || this.stream.closed || this.stream.destroyed;
  }

  onClose(listener: () => void): void {
    this.stream.on('close', listener);
  }

  /** Returns the requests that a chunk completes, each with its prefix. One that is far too large ends the call. */
  split(chunk: Buffer): Buffer[] {
    if (this.#hasEnded) return [];
    this.#held.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#neededBytes) return [];
    const messages: Buffer[] = [];
    let rest = this.#held.length === 1 ? chunk : Buffer.concat(this.#held);
    for (; rest.length >= measureMessage(rest); rest = rest.subarray(measureMessage(rest)))
      messages.push(rest.subarray(0, measureMessage(rest)));
    this.#held = rest.length === 0 ? [] : [rest];
    this.#heldBytes = rest.length;
    this.#neededBytes = measureMessage(rest);
    // As in etcd, a request that is a little too large gets etcd's error instead of gRPC's.
    if (this.#neededBytes > 2 * this.#limitBytes)
      this.end(
        new RpcError(
          status.RESOURCE_EXHAUSTED,
          `grpc: received message larger than max (${this.#neededBytes - PREFIX_BYTES} vs. ${this.#limitBytes})`,
        ),
      );
    return messages;
  }

  /** @throws RpcError */
  decode({ input }: DescMethod, message: Buffer): Message {
    const isCompressed = message[0] !== 0;
    const sent = message.subarray(PREFIX_BYTES);
    if (sent.length > this.#limitBytes) throw etcdError('requestTooLarge');
    if (isCompressed && !ENCODINGS.includes(this.#encoding))
      throw unimplemented(`the compression ${this.#encoding.slice(0, 20)}`, ENCODINGS.join(' or '));
    try {
      const bytes = isCompressed ? unzipSync(sent, { maxOutputLength: this.#limitBytes }) : sent;
      return fromBinary(input, bytes, { readUnknownFields: false, recursionLimit: MAX_DEPTH });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE')
        throw etcdError('requestTooLarge');
      throw new RpcError(status.INTERNAL, `grpc: error unmarshalling request: ${(error as Error).message}`);
    }
  }

  write(message: Buffer, done?: () => void): void {
    const { stream } = this;
    if (this.isClosed()) return;
    if (!stream.headersSent) stream.respond(HEADERS, RESPONSE_OPTIONS);
    const isCopied = message.length <= COPIED_BYTES;
    const bytes = Buffer.allocUnsafe(PREFIX_BYTES + (isCopied ? message.length : 0));
    bytes[0] = 0;
    bytes.writeUInt32BE(message.length, 1);
    if (isCopied) bytes.set(message, PREFIX_BYTES);
    else stream.write(bytes);
    stream.write(isCopied ? bytes : message, done);
  }

  end(error: RpcError | null): void {
    const { stream } = this;
    if (this.isClosed()) return;
    this.#hasEnded = true;
    const trailers =
      error === null ? OK : { 'grpc-status': error.code, 'grpc-message': percentEncode(error.message) };
    if (!stream.headersSent) stream.respond({ ...HEADERS, ...trailers }, { endStream: true });
    else stream.on('wantTrailers', () => stream.sendTrailers(trailers)).end();
    // A stream with unread requests would never close.
    stream.resume();
  }
}

/** The size of the first message with its prefix, or of a prefix if that is incomplete. */
function measureMessage(bytes: Buffer): number {
  return PREFIX_BYTES + (bytes.length < PREFIX_BYTES ? 0 : bytes.readUInt32BE(1));
}

/** `encodeURI` throws on a lone surrogate, which UTF-8 replaces. */
function percentEncode(text: string): string {
  return encodeURI(Buffer.from(text).toString());
}

function ignore(): void {}
