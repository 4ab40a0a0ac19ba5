import { type DescMethod, fromBinary, fromJson, type JsonValue, toBinary, toJson } from '@bufbuild/protobuf';
import { type CallOptions, type ChannelCredentials, Client, credentials, Metadata } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import { grpcPath, METHODS } from '../../../src/server/etcd/methods.ts';
import { type Answer, askPlainly } from '../plain-request.ts';

/** A message as the gateway writes it, or `{ code, message }` for an error. */
export type Message = Answer['body'];

/** A client of etcd's protocol until the end of the test. Calls are named by their paths in the gateway. */
export class EtcdClient {
  readonly url: string;
  readonly grpc: Client;
  readonly metadata = new Metadata();

  constructor(url: string, proof: ChannelCredentials = credentials.createInsecure()) {
    this.url = url;
    const options = {
      'grpc.enable_http_proxy': 0,
      'grpc.use_local_subchannel_pool': 1,
      'grpc.max_receive_message_length': -1,
    };
    this.grpc = new Client(new URL(url).host, proof, options);
    onTestFinished(() => this.grpc.close());
  }

  call(path: string, request: object, options: CallOptions = {}): Promise<Message> {
    return new Promise((resolve) => {
      this.grpc.makeUnaryRequest(...describe(path), request, this.metadata, options, (error, response) =>
        resolve(error ? { code: error.code, message: error.details } : response),
      );
    });
  }

  /** The same as `call`, through the gateway. */
  async post(path: string, request: object): Promise<Message> {
    const { status, body } = await askPlainly(`${this.url}/v3/${path}`, 'POST', JSON.stringify(request), {});
    return status === 200 ? body : { status, code: body.code, message: body.message };
  }

  /** Opens a stream whose errors the caller handles. */
  stream(path: string) {
    return this.grpc.makeBidiStreamRequest(...describe(path), this.metadata);
  }

  /** Opens a stream. `responses` collects its messages, and its error. */
  open(path: string) {
    const responses: Message[] = [];
    const stream = this.stream(path);
    stream.on('data', (response) => responses.push(response));
    stream.on('error', ({ code, details }: Message) => responses.push({ code, message: details }));
    onTestFinished(() => stream.cancel());
    return Object.assign(stream, { responses });
  }
}

function describe(path: string) {
  const rpc = METHODS.find((method) => (method.path ?? grpcPath(method.rpc)) === path)?.rpc as DescMethod;
  const { input, output } = rpc;
  return [
    grpcPath(rpc),
    (request: object) => Buffer.from(toBinary(input, fromJson(input, request as JsonValue))),
    (bytes: Buffer): Message => toJson(output, fromBinary(output, bytes), { useProtoFieldName: true }),
  ] as const;
}
