import type { Notice } from '../../../core/wire/index.ts';
import type { NodeStatus } from './served-node.ts';

type StepDownDependencies = {
  readonly id: string;
  nowMs(): number;
  status(): NodeStatus;
  transferTo(node: string): void;
  notify(notice: Notice): void;
};

/** An obstacle must last this long. A new leader may have to wait for the clock readings of its followers. */
const PATIENCE_MS = 1000;
/** The minimum interval between two transfers from one node. It keeps keys available if no node can run actors. */
const RETRY_MS = 5000;

/** Transfers the leadership away from a node that cannot run actors. */
export class StepDown {
  readonly #deps: StepDownDependencies;
  #sinceMs: number | null = null;
  #retryMs = Number.NEGATIVE_INFINITY;
  #attempts = 0;

  constructor(deps: StepDownDependencies) {
    this.#deps = deps;
  }

  /** @param obstacle why this leader cannot run actors; null if it can, or if this node is not the leader */
  check(obstacle: string | null): void {
    if (obstacle === null) {
      this.#sinceMs = null;
      return;
    }
    const { id, nowMs, status, transferTo, notify } = this.#deps;
    this.#sinceMs ??= nowMs();
    if (nowMs() < Math.max(this.#sinceMs + PATIENCE_MS, this.#retryMs)) return;
    this.#retryMs = nowMs() + RETRY_MS;
    const { membership, match, commitIndex } = status();
    const others = membership.voters.filter((voter) => voter !== id && (match[voter] ?? 0) >= commitIndex);
    // Take the voters in turn, or two nodes with obstacles could pass the leadership back and forth.
    const successor = others[this.#attempts % others.length];
    if (successor === undefined) return;
    this.#attempts += 1;
    notify({ kind: 'handover', text: `${id} runs no actors, and hands over to ${successor}: ${obstacle}` });
    transferTo(successor);
  }
}
