import { constants, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { type DescMethod, fromBinary, type Message } from '@bufbuild/protobuf';
import {
  type handleBidiStreamingCall,
  type handleUnaryCall,
  Server,
  type ServerDuplexStream,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServerUnaryCall,
  status,
} from '@grpc/grpc-js';
import type { ByteBudget } from '../http/byte-budget.ts';
import type { Caller, Calls } from './calls.ts';
import { etcdError, RpcError, UNSERVED, unimplemented } from './errors.ts';
import { grpcPath, METHODS, type StreamingMethod, type UnaryMethod } from './methods.ts';
import { MAX_DEPTH } from './requests.ts';

type Call = ServerUnaryCall<Buffer, Buffer> | ServerDuplexStream<Buffer, Buffer>;
type Handler = handleUnaryCall<Buffer, Buffer> | handleBidiStreamingCall<Buffer, Buffer>;

/** The most calls on one connection. The client queues further ones. */
const MAX_STREAMS = 10_000;
/** The memory of a call that waits for its request. */
const CALL_BYTES = 4096;

/**
 * Creates a gRPC server that listens nowhere, and gets its connections injected.
 * @param sockets the open connections, by the client's `ADDRESS:PORT`
 */
export function createGrpcServer(
  calls: Calls,
  sockets: ReadonlyMap<string, Socket>,
  budget: ByteBudget,
): Server {
  const server = new Server({
    interceptors: [countRequests(budget)],
    'grpc.enable_channelz': 0,
    'grpc.max_concurrent_streams': MAX_STREAMS,
    // As in etcd, a request that is a little too large gets etcd's error instead of gRPC's.
    'grpc.max_receive_message_length': 2 * calls.requestBytes,
  });
  const callerOf = (call: Call): Caller => ({
    requiresLeader: call.metadata.get('hasleader')[0] === 'true',
    socket: () => sockets.get(call.getPeer()),
    isClosed: () => call.cancelled,
    // grpc-js emits this at the end of every call.
    onClose: (listener) => call.on('cancelled', listener),
  });
  const asIs = (bytes: Buffer) => bytes;
  const register = (path: string, kind: 'unary' | 'bidi', handler: Handler) =>
    server.register(path, handler, asIs, asIs, kind);
  for (const method of METHODS) {
    const path = grpcPath(method.rpc);
    if (method.kind === 'unary') register(path, 'unary', handleUnary(calls, method, callerOf));
    else register(path, 'bidi', handleStream(calls, method, callerOf));
  }
  for (const { service, methods, instead } of UNSERVED)
    for (const name of methods)
      register(`/${service}/${name}`, 'bidi', (call: Call) =>
        call.emit('error', unimplemented(name, instead)),
      );
  return server;
}

/** Counts each request in the budget until a handler has it. An evicted call ends with `RESOURCE_EXHAUSTED`. */
function countRequests(budget: ByteBudget): ServerInterceptor {
  return ({ requestStream }, call) => {
    // grpc-js reports only whole messages, so this reads a private field.
    const { stream } = call as unknown as { readonly stream: ServerHttp2Stream };
    const evict = () => stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    const release = () => budget.release(stream);
    if (!requestStream) budget.hold(stream, CALL_BYTES, evict);
    stream.on('data', (chunk: Buffer) => budget.hold(stream, chunk.length, evict)).on('close', release);
    if (!requestStream) {
      stream.on('end', release);
      return call as ServerInterceptingCall;
    }
    return new ServerInterceptingCall(call, {
      start: (start) =>
        start({
          onReceiveMessage(message, next) {
            release();
            next(message);
          },
        }),
    });
  };
}

function handleUnary(
  calls: Calls,
  method: UnaryMethod,
  callerOf: (call: Call) => Caller,
): handleUnaryCall<Buffer, Buffer> {
  return async (call, respond) => {
    const result = await calls.serve(method, callerOf(call), () => decode(calls, method.rpc, call.request));
    if (result instanceof RpcError) respond(result);
    else respond(null, result);
  };
}

function handleStream(
  calls: Calls,
  method: StreamingMethod,
  callerOf: (call: Call) => Caller,
): handleBidiStreamingCall<Buffer, Buffer> {
  return (call) => {
    const input = {
      requests: call.iterator({ destroyOnReturn: false }),
      decode: (bytes: Buffer) => decode(calls, method.rpc, bytes),
    };
    void calls.stream(method, callerOf(call), input, {
      write: (bytes, done) => call.write(bytes, done),
      end: (error) => (error === null ? call.end() : call.emit('error', error)),
    });
  };
}

function decode({ requestBytes }: Calls, { input }: DescMethod, bytes: Buffer): Message {
  if (bytes.length > requestBytes) throw etcdError('requestTooLarge');
  try {
    return fromBinary(input, bytes, { readUnknownFields: false, recursionLimit: MAX_DEPTH });
  } catch (error) {
    throw new RpcError(status.INTERNAL, `grpc: error unmarshalling request: ${(error as Error).message}`);
  }
}
