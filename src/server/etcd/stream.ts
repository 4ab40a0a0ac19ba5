import { firstValueFrom, ReplaySubject, Subject, takeUntil, timer } from 'rxjs';
import type { RpcError } from './errors.ts';

/** A stream takes no more responses while its client has this much to read. */
const BUFFERED_BYTES = 64 * 1024;
/** How often a stream with waiting events asks whether the node has capacity for them. */
const RETRY_MS = 50;

/** The response side of a stream in gRPC or in the gateway. */
export type Output = {
  /** Calls `done` when the bytes have left this process. It may never do so if the client has gone. */
  write(bytes: Buffer, done: () => void): void;
  end(error: RpcError | null): void;
};

/** The responses of one streaming call, with back-pressure. */
export class ResponseStream<Response> {
  /** Emits when the stream is ready again, and completes when it ends. */
  readonly drains = new Subject<void>();
  readonly ended = new ReplaySubject<void>();
  readonly #output: Output;
  readonly #encode: (response: Response) => Buffer;
  readonly #freeCapacity: () => boolean;
  #isWaitingForCapacity = false;
  #bufferedBytes = 0;
  #hasEnded = false;

  /** @param freeCapacity returns whether the unread responses of all streams leave capacity for more events */
  constructor(output: Output, encode: (response: Response) => Buffer, freeCapacity: () => boolean) {
    this.#encode = encode;
    this.#freeCapacity = freeCapacity;
    this.#output = output;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  get isReady(): boolean {
    return !this.#hasEnded && this.#bufferedBytes < BUFFERED_BYTES;
  }

  /** Whether the events of a watch may be sent now. If not, `drains` emits when to ask again. */
  admitEvents(): boolean {
    if (!this.isReady || this.#isWaitingForCapacity) return false;
    if (this.#freeCapacity()) return true;
    this.#isWaitingForCapacity = true;
    timer(RETRY_MS)
      .pipe(takeUntil(this.ended))
      .subscribe(() => {
        this.#isWaitingForCapacity = false;
        if (this.isReady) this.drains.next();
      });
    return false;
  }

  /** Resolves when the client has read enough, or the stream has ended. */
  async ready(): Promise<void> {
    if (!this.isReady) await firstValueFrom(this.drains, { defaultValue: undefined });
  }

  send(response: Response): void {
    this.sendEncoded(this.#encode(response));
  }

  sendEncoded(bytes: Buffer): void {
    if (this.#hasEnded) return;
    this.#bufferedBytes += bytes.length;
    this.#output.write(bytes, () => {
      this.#bufferedBytes -= bytes.length;
      if (this.#bufferedBytes === 0) this.drains.next();
    });
  }

  end(error: RpcError | null): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#output.end(error);
    this.drains.complete();
    this.ended.next();
  }
}
