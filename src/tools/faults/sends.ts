/** Classifies messages for the triggered faults. It uses only their timing and receivers, so it fits any protocol. */

export type Send = {
  readonly kind:
    | 'response' // to a client, and no error
    | 'message' // to a node or a service
    | 'next round'; // a broadcast that soon follows the same node's broadcast of another type
  /** The node has not sent this type for a while. That holds for a vote, and for only the first of many heartbeats. */
  readonly isRare: boolean;
};

const SILENCE_MS = 400;

export class SendClassifier {
  /** By sender and type: the latest messages that were sent at one moment. */
  readonly #batches = new Map<string, { readonly atMs: number; readonly isRare: boolean; size: number }>();
  readonly #broadcasts = new Map<string, { readonly atMs: number; readonly type: string }>();

  /** @returns null if the message tells nothing new, such as a further copy of a broadcast */
  classify(src: string, type: string, isToClient: boolean, atMs: number): Send | null {
    if (type === 'error') return null;
    const key = `${src} ${type}`;
    const batch = this.#batches.get(key);
    if (batch?.atMs !== atMs) {
      const isRare = batch === undefined || atMs - batch.atMs > SILENCE_MS;
      this.#batches.set(key, { atMs, isRare, size: 1 });
      return { kind: isToClient ? 'response' : 'message', isRare };
    }
    if (isToClient || ++batch.size > 2) return null;
    const previous = this.#broadcasts.get(src);
    this.#broadcasts.set(src, { atMs, type });
    const follows = previous !== undefined && previous.type !== type && atMs - previous.atMs < SILENCE_MS;
    return follows ? { kind: 'next round', isRare: batch.isRare } : null;
  }
}
