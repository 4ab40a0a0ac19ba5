import type { Socket } from 'node:net';
import {
  create,
  type DescMessage,
  fromBinary,
  type Message,
  type MessageInitShape,
  toBinary,
} from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { interval, takeUntil } from 'rxjs';
import { type Logger, monotonicMs } from '../../core/platform/index.ts';
import type { Sliced } from '../../core/util/index.ts';
import { createRateLimit } from '../http/access.ts';
import type { AuditLog } from '../http/audit-log.ts';
import type { ByteBudget } from '../http/byte-budget.ts';
import type { Limits } from '../http/limits.ts';
import { describeRemoval, findStreamObstacle } from '../stores/raft/readiness.ts';
import { HttpError } from '../util/http-error.ts';
import { identifyClient, listRangeDeletions } from './audit.ts';
import { CallMetrics } from './call-metrics.ts';
import { etcdError, RpcError } from './errors.ts';
import type { EtcdMember } from './member.ts';
import type { StreamingMethod, UnaryMethod } from './methods.ts';
import { asBuffer, MAX_DEPTH } from './requests.ts';
import { TxnResponseSchema } from './rpc_pb.ts';
import { type Output, ResponseStream } from './stream.ts';

/** A stream that requires a leader ends when the node has known none for this many seconds. */
const LEADERLESS_SECONDS = 4;
/** A response up to this size takes less memory than its call, so it does not count as unread. */
const UNCOUNTED_BYTES = 1024;

export type Response = MessageInitShape<DescMessage>;

/** A response, its encoding, or the work that encodes it. */
type Served = Response | Buffer | Sliced<Buffer>;

/** Converts an encoded response to another format. */
type Convert = (protobuf: Buffer) => Sliced<Buffer>;

/** The request side of a stream in gRPC or in the gateway. */
type Input<T> = { readonly requests: AsyncIterable<T>; decode(request: T): Message };

/** The client's end of one call. */
export type Caller = {
  /** It has sent the metadata `hasleader: true`. */
  readonly requiresLeader: boolean;
  /** The time until its deadline, in milliseconds; Infinity without one. */
  timeoutMs(): number;
  socket(): Socket | undefined;
  isClosed(): boolean;
  /** Calls back when the response was sent, or the client has gone. */
  onClose(listener: () => void): void;
};

/** Runs the calls of both protocols, within the limits that the HTTP interface has. */
export class Calls {
  /** The size of the largest request, as protobuf. */
  readonly requestBytes: number;
  readonly metrics = new CallMetrics();
  readonly member: EtcdMember;
  readonly #limits: Limits;
  readonly #log: Logger;
  readonly #auditLog: AuditLog;
  readonly #isWithinRate: (address: string) => boolean;
  readonly #streams = new Set<ResponseStream<Response>>();
  readonly #budget: ByteBudget;
  #open = 0;
  #isClosing = false;

  constructor(member: EtcdMember, limits: Limits, log: Logger, auditLog: AuditLog, budget: ByteBudget) {
    this.#budget = budget;
    this.#auditLog = auditLog;
    this.requestBytes = limits.etcdRequestBytes;
    this.member = member;
    this.#limits = limits;
    this.#log = log;
    this.#isWithinRate = createRateLimit(limits.requestsPerSecond);
  }

  /** The number of calls in flight, not counting streams. */
  get open(): number {
    return this.#open;
  }

  /** Serves a call with one request. `decode` runs only if the call is admitted. */
  async serve(
    method: UnaryMethod,
    caller: Caller,
    decode: () => Message,
    convert: Convert | null = null,
  ): Promise<Buffer | RpcError> {
    const startMs = monotonicMs();
    this.#open += 1;
    try {
      this.#admit(caller, this.#open);
      const response = await this.#serveAudited(method, caller, decode());
      const bytes = await this.runInSlices(buildResponse(method.rpc.output, response, convert));
      if (bytes.length > UNCOUNTED_BYTES && !caller.isClosed()) {
        caller.onClose(() => this.#budget.release(caller));
        this.#hold(caller, bytes.length);
      }
      this.metrics.count(method.rpc, status.OK);
      return bytes;
    } catch (error) {
      const failure = this.#convert(error);
      this.metrics.count(method.rpc, failure.code);
      return failure;
    } finally {
      this.metrics.time(method.rpc, monotonicMs() - startMs);
      this.#open -= 1;
    }
  }

  #serveAudited(method: UnaryMethod, caller: Caller, request: Message): Promise<Served> {
    const served = method.serve(this.member, request, caller.timeoutMs());
    if (listRangeDeletions(request).length === 0) return served;
    const client = identifyClient(caller.socket());
    const record = (response?: Response) => {
      for (const entry of listRangeDeletions(request, response))
        this.#auditLog.record(entry, client, response === undefined ? 'unknown' : 'ok');
    };
    const { output } = method.rpc;
    const encoded = served.then((response) => this.runInSlices(buildResponse(output, response, null)));
    // Only the response of a transaction says which deletions have happened.
    const decode = (bytes: Buffer) =>
      output === TxnResponseSchema ? fromBinary(output, bytes, { recursionLimit: MAX_DEPTH }) : {};
    encoded.then(decode).then(record, () => record());
    return encoded;
  }

  runInSlices<T>(work: Sliced<T>): Promise<T> {
    return this.member.node.keys.readSlicer.run(work);
  }

  /** Serves a streaming call until one side ends it. */
  async stream<T>(method: StreamingMethod, caller: Caller, input: Input<T>, output: Output): Promise<void> {
    const write: typeof output.write = (bytes, done) => {
      this.#hold(caller, bytes.length);
      output.write(bytes, () => {
        this.#budget.release(caller, 'authorized', bytes.length);
        done();
      });
    };
    const end: typeof output.end = (error) => {
      this.metrics.count(method.rpc, error?.code ?? (caller.isClosed() ? status.CANCELLED : status.OK));
      output.end(error);
    };
    const responses = new ResponseStream<Response>(
      { write, end },
      (response) => encode(method.rpc.output, response),
      () => this.#budget.freeCapacityForEvents(),
    );
    this.#streams.add(responses);
    caller.onClose(() => {
      responses.end(null);
      this.#streams.delete(responses);
      this.#budget.release(caller);
    });
    try {
      this.#admit(caller, this.#streams.size);
      const obstacle = findStreamObstacle(this.member.node);
      if (obstacle !== null) throw new RpcError(status.UNAVAILABLE, obstacle);
      if (caller.requiresLeader) this.#endWithoutLeader(responses);
      await method.serve(this.member, this.#pace(caller, input, responses), responses);
      responses.end(null);
    } catch (error) {
      if (!responses.hasEnded) responses.end(this.#convert(error));
    }
  }

  /** Ends all streams, and refuses new ones. Clients then resume on another member. */
  endStreams(): void {
    this.#isClosing = true;
    for (const stream of this.#streams) stream.end(etcdError('stopped'));
  }

  /** Ends all streams, because they would miss changes. Clients then resume on another member. */
  interruptStreams(reason: string): void {
    for (const stream of this.#streams) stream.end(new RpcError(status.UNAVAILABLE, reason));
  }

  #admit(caller: Caller, count: number): void {
    if (count > this.#limits.openRequests) throw etcdError('tooManyRequests');
    this.#checkRate(caller);
    if (this.member.isRemoved) throw new RpcError(status.UNAVAILABLE, describeRemoval(this.member.node.id));
    if (caller.requiresLeader && !this.#hasLeader) throw etcdError('noLeader');
  }

  #checkRate(caller: Caller): void {
    if (this.#limits.requestsPerSecond === Number.POSITIVE_INFINITY) return;
    if (!this.#isWithinRate(caller.socket()?.remoteAddress ?? '')) throw etcdError('tooManyRequests');
  }

  get #hasLeader(): boolean {
    return this.member.node.status().leader !== null;
  }

  #endWithoutLeader(responses: ResponseStream<Response>): void {
    let leaderlessSeconds = 0;
    const seconds = interval(1000).pipe(takeUntil(responses.ended));
    seconds.subscribe(() => {
      leaderlessSeconds = this.#hasLeader ? 0 : leaderlessSeconds + 1;
      if (leaderlessSeconds === LEADERLESS_SECONDS) responses.end(etcdError('noLeader'));
    });
  }

  /** Takes a stream's next request only when the client has read the earlier responses. */
  async *#pace<T>(caller: Caller, { requests, decode }: Input<T>, responses: ResponseStream<Response>) {
    if (this.#isClosing) throw etcdError('stopped');
    for await (const request of requests) {
      if (!responses.isReady) await responses.ready();
      if (responses.hasEnded) return;
      this.#checkRate(caller);
      yield decode(request);
    }
  }

  #hold(caller: Caller, bytes: number): void {
    this.#budget.hold(caller, bytes, () => caller.socket()?.destroy());
  }

  #convert(error: unknown): RpcError {
    if (error instanceof RpcError) return error;
    if (error instanceof HttpError)
      return this.#hasLeader ? new RpcError(status.UNAVAILABLE, error.message) : etcdError('noLeader');
    this.#log.error(`a call on the etcd port has failed: ${(error as Error).stack}`);
    return new RpcError(status.INTERNAL, "internal error; see the node's log for details");
  }
}

/** One task reads and encodes, so only a few large results exist at a time. */
function* buildResponse(schema: DescMessage, response: Served, convert: Convert | null): Sliced<Buffer> {
  let protobuf: Buffer;
  if (Buffer.isBuffer(response)) protobuf = response;
  else protobuf = Symbol.iterator in response ? yield* response : encode(schema, response);
  return convert === null ? protobuf : yield* convert(protobuf);
}

function encode(schema: DescMessage, response: Response): Buffer {
  return asBuffer(toBinary(schema, create(schema, response)));
}
