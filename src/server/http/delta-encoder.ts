import { LRUCache } from 'lru-cache';
import { type JsonText, toJson } from '../../../machines/util/index.ts';
import { diffTexts, SHORT_TEXT } from '../wire/delta.ts';

/** The latest snapshot of each stream in this process. A stream whose entry is evicted sends its next one whole. */
const bases = new LRUCache<DeltaEncoder, string>({
  maxSize: 64 * 1024 * 1024,
  sizeCalculation: ({ length }) => length,
});

/**
 * Delta-encodes the snapshots of one actor on one connection (see `snapshot-deltas.ts`). It compares the texts that the
 * client gets. The store's own deltas would reveal what `authorize` has hidden.
 */
export class DeltaEncoder {
  /** @param base a text that the client already has */
  constructor(base = '') {
    this.#remember(base);
  }

  encode(snapshot: JsonText): JsonText {
    const delta = diffTexts(bases.get(this) ?? '', snapshot);
    this.#remember(snapshot);
    return delta === null ? snapshot : toJson(delta[1]);
  }

  close(): void {
    bases.delete(this);
  }

  #remember(text: string): void {
    if (text.length > SHORT_TEXT) bases.set(this, text);
    else bases.delete(this);
  }
}
