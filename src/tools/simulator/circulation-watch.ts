import { type Cause, isClient, type NodeStep } from '../../core/maelstrom/protocol/node-actor.ts';
import { counted } from '../../core/util/format.ts';

/** A period counts once it has lasted so long, and has had so many messages for each one that no message has caused. */
const ENDLESS = { ms: 1000, messagesPerCause: 50 };

/**
 * Notices that the nodes of a calm cluster keep passing on a large number of messages. A token, or an exchange between
 * each pair of nodes, stays below that number.
 */
export class CirculationWatch {
  readonly #maxInFlight: number;
  #period: { readonly sinceMs: number; readonly caused: Map<string, number>; others: number } | null = null;

  constructor(nodes: number) {
    this.#maxInFlight = 2 * Math.max(3, nodes) ** 2;
  }

  /** Call it for each step without faults. @returns the failure, or null */
  observe(cause: Cause, { sent }: NodeStep, inFlight: number, nowMs: number): string | null {
    if (inFlight <= this.#maxInFlight) this.#period = null;
    else this.#period ??= { sinceMs: nowMs, caused: new Map(), others: 0 };
    if (this.#period === null) return null;
    const { caused, sinceMs } = this.#period;
    for (const { body } of sent)
      if (cause.type !== 'message' || isClient(cause.src)) this.#period.others += 1;
      else caused.set(body.type, (caused.get(body.type) ?? 0) + 1);
    if (nowMs < sinceMs + ENDLESS.ms) return null;
    const least = ENDLESS.messagesPerCause * Math.max(inFlight, this.#period.others);
    const [type] = caused.entries().find(([, count]) => count > least) ?? [];
    if (type === undefined) return null;
    return `the message "${type}" circulates for ever, with ${counted(inFlight, 'message')} in flight; forward only what is new`;
  }
}
