import type { ClusterNode } from './nodes.ts';
import { after, nowMs, randomBits } from './platform.ts';
import type { ClusterRequest } from './request.ts';

export type Send = (node: ClusterNode, request: ClusterRequest, signal: AbortSignal) => Promise<Response>;

/** An open HTTP request. */
export type Attempt = {
  readonly node: ClusterNode;
  /** The value of its header `Actorum-Attempt`. */
  readonly id: string;
  /** When it was sent, or when the node last showed that it is working on it. */
  heardAtMs: number;
};

/** In shares of the client's `timeoutMs`: how often it looks for silent attempts, and after what silence it asks. */
const CHECK_SHARE = 0.1;
const SILENCE_SHARE = 0.4;

/**
 * Tells a slow response from a lost one. Before an attempt times out, the client asks `GET /ready` which of its attempts
 * the node has open. One request asks about all of them, and a node that cannot serve responds with an error.
 */
export class Attempts {
  readonly #send: Send;
  readonly #timeoutMs: number;
  readonly #client = Array.from({ length: 3 }, () => randomBits().toString(36)).join('');
  readonly #open = new Map<string, Attempt>();
  /** The questions in flight. */
  readonly #questions = new Map<ClusterNode, AbortController>();
  #count = 0;
  #stopChecks = () => {};

  constructor(send: Send, timeoutMs: number) {
    this.#send = send;
    this.#timeoutMs = timeoutMs;
  }

  begin(node: ClusterNode): Attempt {
    this.#count += 1;
    const attempt = { node, id: `${this.#client}-${this.#count}`, heardAtMs: nowMs() };
    if (this.#open.size === 0) this.#checkAfter(SILENCE_SHARE);
    this.#open.set(attempt.id, attempt);
    return attempt;
  }

  end({ id }: Attempt): void {
    if (!this.#open.delete(id) || this.#open.size > 0) return;
    this.#stopChecks();
    for (const question of this.#questions.values()) question.abort();
  }

  #checkAfter(share: number): void {
    const waitMs = Math.ceil(share * this.#timeoutMs);
    const dueMs = nowMs() + waitMs;
    this.#stopChecks = after(waitMs, () => {
      this.#checkAfter(CHECK_SHARE);
      // While this program was blocked or had no CPU, it could neither ask nor hear.
      const lateMs = nowMs() - dueMs;
      if (lateMs > CHECK_SHARE * this.#timeoutMs)
        for (const attempt of this.#open.values())
          attempt.heardAtMs = Math.min(nowMs(), attempt.heardAtMs + lateMs);
      const silentSinceMs = nowMs() - SILENCE_SHARE * this.#timeoutMs;
      for (const { node, heardAtMs } of this.#open.values())
        if (heardAtMs <= silentSinceMs && !this.#questions.has(node)) void this.#ask(node);
    });
  }

  async #ask(node: ClusterNode): Promise<void> {
    const question = new AbortController();
    const stopTimer = after(this.#timeoutMs, () => question.abort());
    const request = { type: 'ready', key: '', method: 'GET', path: `/ready?client=${this.#client}` } as const;
    this.#questions.set(node, question);
    try {
      const response = await this.#send(node, request, question.signal);
      const { attempts, text } = (await response.json()) as { attempts: readonly number[]; text?: string };
      node.problem = response.status === 503 ? text : undefined;
      for (const number of response.ok ? attempts : []) {
        const attempt = this.#open.get(`${this.#client}-${number}`);
        if (attempt !== undefined) attempt.heardAtMs = nowMs();
      }
    } catch {
      // The attempts stay silent, and time out.
    }
    stopTimer();
    this.#questions.delete(node);
  }
}
