import type { Workload } from '../../../machines/workloads.ts';
import { LESSON_REQUESTS } from '../wire/lesson-requests.ts';
import { type InitReceived, isFromBeforeRestart, numberOfClient } from '../wire/node-start.ts';
import { type Fields, isCount, isFields } from '../wire/values.ts';

/**
 * In six workloads, Maelstrom closes a client that has had no reply for 5 s, and it never again reads a node that writes
 * to a closed client. So a node sends these clients nothing that may be 5 s late (docs/reference/messages.md#late-replies).
 */

const CLOSING_WORKLOADS: readonly Workload[] = [
  'echo',
  'broadcast',
  'g-set',
  'g-counter',
  'pn-counter',
  'kafka',
];
const CLOSING_REQUESTS: ReadonlySet<unknown> = new Set(
  CLOSING_WORKLOADS.flatMap((name) => Object.keys(LESSON_REQUESTS[name]!)),
);
/** Maelstrom's 5 s, less some time for the way of the reply. */
const REPLY_WITHIN_MS = 4750;

export type ClosedClientsOptions = {
  /** The name of the workload, if the node knows it. */
  readonly workload: string | undefined;
  nowMs(): number;
  /** The earliest time at which the input that the node is handling may have been sent. */
  sentAfterMs(): number;
};

export class ClosedClients {
  readonly #options: ClosedClientsOptions;
  readonly #isClosingWorkload: boolean;
  /** The latest request of each client, and the time until which that client is certainly open. */
  readonly #latest = new Map<unknown, { readonly msgId: number; readonly openUntilMs: number }>();
  #init: InitReceived | undefined;

  constructor(options: ClosedClientsOptions) {
    this.#options = options;
    this.#isClosingWorkload = CLOSING_WORKLOADS.some((name) => name === options.workload);
  }

  /**
   * Takes each parsed line of input.
   * @param init the message that has initialized the node, if there was one
   */
  notice(message: Fields, init: InitReceived | undefined): void {
    this.#init = init;
    const { id, src, body } = message;
    if (!isFields(body) || !isCount(body.msg_id) || body.in_reply_to !== undefined) return;
    // The request shows the workload, which a protocol need not name. Only the `read` of lin-kv has a key.
    const mayBeClosed =
      isCount(id) && CLOSING_REQUESTS.has(body.type) && !(body.type === 'read' && 'key' in body);
    if (!mayBeClosed && !this.#closesClients) return void this.#latest.delete(src);
    if (!this.#isClient(src)) return;
    const isOfUnknownAge = init !== undefined && isFromBeforeRestart(init, message);
    const sentAfterMs = isOfUnknownAge ? Number.NEGATIVE_INFINITY : this.#options.sentAfterMs();
    const openUntilMs = mayBeClosed ? sentAfterMs + REPLY_WITHIN_MS : Number.POSITIVE_INFINITY;
    this.#latest.set(src, { msgId: body.msg_id, openUntilMs });
  }

  /** Whether the receiver of this message may be a closed client. */
  mayBeClosed(dest: string, { in_reply_to: replyTo }: Fields): boolean {
    const { nowMs, sentAfterMs } = this.#options;
    const latest = this.#latest.get(dest);
    if (latest !== undefined && !(Number(replyTo) > latest.msgId)) return nowMs() >= latest.openUntilMs;
    // Another node has got the request, and has forwarded it. This node knows only how long it has waited here.
    return this.#closesClients && this.#isClient(dest) && nowMs() >= sentAfterMs() + REPLY_WITHIN_MS;
  }

  /** Whether the node's workload and its `init` show that clients are closed. */
  get #closesClients(): boolean {
    return this.#init?.envelopeId !== undefined && this.#isClosingWorkload;
  }

  #isClient(name: unknown): name is string {
    return typeof name === 'string' && numberOfClient(name) >= 0 && !this.#init?.nodeIds.includes(name);
  }
}
