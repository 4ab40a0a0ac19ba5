import { constants, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { type DescMethod, fromBinary, type Message } from '@bufbuild/protobuf';
import {
  Server,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  status,
} from '@grpc/grpc-js';
import { wallMs } from '../../core/platform/index.ts';
import type { ByteBudget } from '../http/byte-budget.ts';
import type { Caller, Calls } from './calls.ts';
import { limitCancellations, UNLIMITED_RESETS } from './cancellations.ts';
import { etcdError, RpcError, UNSERVED, unimplemented } from './errors.ts';
import { grpcPath, METHODS, type StreamingMethod, type UnaryMethod } from './methods.ts';
import { MAX_DEPTH } from './requests.ts';
import type { Output } from './stream.ts';

type Sockets = ReadonlyMap<string, Socket>;

/** The most calls on one connection. The client queues further ones. */
const MAX_STREAMS = 10_000;
/** The memory of a call that waits for its request. */
const CALL_BYTES = 4096;
const NO_MORE_REQUESTS = { done: true, value: undefined } as const;

const ignore = () => {};

/**
 * Creates a gRPC server that listens nowhere, and gets its connections injected.
 *
 * An interceptor serves all calls, so the registered handlers never run. grpc-js would wrap each call of a handler in a
 * Node stream, and send its status only a turn after its message.
 * @param sockets the open connections, by the client's `ADDRESS:PORT`
 */
export function createGrpcServer(calls: Calls, sockets: Sockets, budget: ByteBudget): Server {
  const handlers = new Map<string, (call: GrpcCall) => void>();
  for (const method of METHODS)
    handlers.set(grpcPath(method.rpc), (call) =>
      method.kind === 'unary' ? serveUnary(calls, method, call) : serveStream(calls, method, call),
    );
  for (const { service, methods, instead } of UNSERVED)
    for (const name of methods)
      handlers.set(`/${service}/${name}`, (call) => call.end(unimplemented(name, instead)));
  const intercept: ServerInterceptor = ({ path, requestStream }, call) => {
    // grpc-js reports only whole messages, and not which side ended a call, so this reads a private field.
    const { stream } = call as unknown as { readonly stream: ServerHttp2Stream };
    limitCancellations(stream);
    const onRequest = countRequests(budget, stream, requestStream);
    const start = () => new GrpcCall(call, sockets).start(handlers.get(path) ?? ignore, onRequest);
    return new ServerInterceptingCall(call, { start });
  };
  const server = new Server({
    'grpc.enable_channelz': 0,
    'grpc.max_concurrent_streams': MAX_STREAMS,
    // As in etcd, a request that is a little too large gets etcd's error instead of gRPC's.
    'grpc.max_receive_message_length': 2 * calls.requestBytes,
    interceptors: [intercept],
  });
  // grpc-js has no option for this, and passes this private field to Node.js.
  Object.assign(Reflect.get(server, 'commonServerOptions'), UNLIMITED_RESETS);
  const asIs = (bytes: Buffer) => bytes;
  const unaryPaths = new Set(METHODS.filter(({ kind }) => kind === 'unary').map(({ rpc }) => grpcPath(rpc)));
  for (const path of handlers.keys())
    server.register(path, ignore, asIs, asIs, unaryPaths.has(path) ? 'unary' : 'bidi');
  return server;
}

/**
 * Counts each request of a call in the budget until it is served. An evicted call ends with `RESOURCE_EXHAUSTED`.
 * @returns the function to call whenever a request has been read
 */
function countRequests(budget: ByteBudget, stream: ServerHttp2Stream, isStream: boolean): () => void {
  const evict = () => stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
  const release = () => budget.release(stream);
  stream.on('data', (chunk: Buffer) => budget.hold(stream, chunk.length, evict)).on('close', release);
  if (isStream) return release;
  budget.hold(stream, CALL_BYTES, evict);
  stream.on('end', release);
  return ignore;
}

/** A gRPC call, as an iterator of request messages. The server reads the next message only on demand. */
class GrpcCall implements Caller, Output, AsyncIterableIterator<Buffer> {
  requiresLeader = false;
  readonly #call: ServerInterceptingCallInterface;
  readonly #sockets: Sockets;
  readonly #closeListeners: (() => void)[] = [];
  #state: 'open' | 'halfClosed' | 'closed' = 'open';
  #resolveNext: (result: IteratorResult<Buffer>) => void = ignore;

  constructor(call: ServerInterceptingCallInterface, sockets: Sockets) {
    this.#call = call;
    this.#sockets = sockets;
  }

  /** Calls `serve`, unless the client has cancelled the call already. grpc-js would never report the end of such a call. */
  start(serve: (call: GrpcCall) => void, onRequest: () => void): void {
    this.#call.start({
      onReceiveMetadata: (metadata) => {
        this.requiresLeader = metadata.get('hasleader')[0] === 'true';
        serve(this);
      },
      onReceiveMessage: (value: Buffer) => {
        onRequest();
        this.#resolveNext({ done: false, value });
      },
      onReceiveHalfClose: () => {
        if (this.#state === 'open') this.#state = 'halfClosed';
        this.#resolveNext(NO_MORE_REQUESTS);
      },
      // grpc-js calls this at the end of every call.
      onCancel: () => {
        this.#state = 'closed';
        for (const listener of this.#closeListeners) listener();
        this.#resolveNext(NO_MORE_REQUESTS);
      },
    });
  }

  timeoutMs(): number {
    return Number(this.#call.getDeadline()) - wallMs();
  }

  socket(): Socket | undefined {
    return this.#sockets.get(this.#call.getPeer());
  }

  isClosed(): boolean {
    return this.#state === 'closed';
  }

  onClose(listener: () => void): void {
    this.#closeListeners.push(listener);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<Buffer>> {
    if (this.#state !== 'open') return Promise.resolve(NO_MORE_REQUESTS);
    return new Promise((resolve) => {
      this.#resolveNext = resolve;
      this.#call.startRead();
    });
  }

  write(bytes: Buffer, done: () => void): void {
    this.#call.sendMessage(bytes, done);
  }

  end(error: RpcError | null): void {
    this.#call.sendStatus({ code: error?.code ?? status.OK, details: error?.message ?? 'OK' });
  }
}

async function serveUnary(calls: Calls, method: UnaryMethod, call: GrpcCall): Promise<void> {
  const request = await call.next();
  if (request.done || !(await call.next()).done)
    return call.end(new RpcError(status.UNIMPLEMENTED, `${method.rpc.name} takes exactly one request`));
  if (call.isClosed()) return;
  const result = await calls.serve(method, call, () => decode(calls, method.rpc, request.value));
  if (result instanceof RpcError) return call.end(result);
  call.write(result, ignore);
  call.end(null);
}

function serveStream(calls: Calls, method: StreamingMethod, call: GrpcCall): Promise<void> {
  const input = { requests: call, decode: (bytes: Buffer) => decode(calls, method.rpc, bytes) };
  return calls.stream(method, call, input, call);
}

function decode({ requestBytes }: Calls, { input }: DescMethod, bytes: Buffer): Message {
  if (bytes.length > requestBytes) throw etcdError('requestTooLarge');
  try {
    return fromBinary(input, bytes, { readUnknownFields: false, recursionLimit: MAX_DEPTH });
  } catch (error) {
    throw new RpcError(status.INTERNAL, `grpc: error unmarshalling request: ${(error as Error).message}`);
  }
}
