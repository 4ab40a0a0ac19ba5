import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Logger, monotonicMs } from '../../core/platform/index.ts';

/** At most this many requests are logged per second. Otherwise an outage would flood the log. */
const MAX_LINES_PER_SECOND = 10;

/** Logs failed and slow requests. */
export class RequestLog {
  readonly #log: Logger;
  readonly #nowMs: () => number;
  #second = 0;
  #lines = 0;

  constructor(log: Logger, nowMs: () => number = monotonicMs) {
    this.#log = log;
    this.#nowMs = nowMs;
  }

  /** Logs one request, subject to the rate limit. `reason` is the error message, or says that the request was slow. */
  add(request: FastifyRequest, reply: FastifyReply, status: number, reason: string): void {
    const second = Math.floor(this.#nowMs() / 1000);
    if (second !== this.#second) {
      const skipped = this.#lines - MAX_LINES_PER_SECOND;
      if (skipped > 0) this.#log.warn(`${skipped} more requests failed or were slow within one second`);
      this.#second = second;
      this.#lines = 0;
    }
    this.#lines += 1;
    if (this.#lines > MAX_LINES_PER_SECOND) return;
    const { method, url, ip } = request;
    const ms = Math.round(reply.elapsedTime * 10) / 10;
    const line = `${method} ${url} returned ${status} after ${ms} ms: ${reason}`;
    this.#log[status === 500 ? 'error' : 'warn'](line, { method, url, status, ms, client: ip });
  }
}
