import { LRUCache } from 'lru-cache';
import type { JsonText } from '../../../../machines/util/index.ts';
import type { CachedValue } from './cached-value.ts';
import { Copies, type Previous } from './copies.ts';

/**
 * Caches the contexts of large actors that take many steps, so that a step encodes only what it has changed. A context
 * is read from the cache only if the stored view is the very text that was written with it. So the cache never affects
 * a result, and needs no invalidation after a failed commit, a failover or a deletion.
 */

/** A view, and its context as a tree. `frame` is the same view with the context null. */
export type CachedView = { readonly view: JsonText; readonly frame: JsonText; readonly context: CachedValue };

/** Building a tree costs more than one step saves, so an actor must first stay in the cache for `waitSteps`. */
type Entry = { readonly cached: CachedView | undefined; readonly waitSteps: number };

export type CachePolicy = {
  /** The length from which a view is cached, in characters. */
  readonly minLength: number;
  /** The number of steps before a context is cached, and again after one that has changed most of it. */
  readonly firstWaitSteps: number;
  readonly laterWaitSteps: number;
};

const POLICY: CachePolicy = { minLength: 3000, firstWaitSteps: 2, laterWaitSteps: 32 };
/** The sizes are estimates. A waiting actor counts, too, so that its wait shows whether its tree would stay. */
const MAX_BYTES = 48_000_000;
const BYTES_PER_CHARACTER = 8;
const BYTES_PER_PART = 100;

const entries = new LRUCache<string, Entry>({ maxSize: MAX_BYTES });

/** The cache as one in-memory actor uses it, from its load to its save. */
export class ContextCache {
  readonly #name: string;
  readonly #policy: CachePolicy;
  #entry: Entry | undefined;
  #copies: Copies | undefined;

  constructor(name: string, policy: CachePolicy = POLICY) {
    this.#name = name;
    this.#policy = policy;
  }

  /** Returns the cached form of the actor's stored view, if there is one. */
  find(view: JsonText): CachedView | undefined {
    this.#entry = view.length < this.#policy.minLength ? undefined : entries.get(this.#name);
    const cached = this.#entry?.cached;
    return cached?.view === view ? cached : undefined;
  }

  /** Undefined if the context is not to be cached. */
  get previous(): Previous | undefined {
    if (this.#entry?.waitSteps !== 0) return undefined;
    this.#copies ??= new Copies();
    return { value: this.#entry.cached?.context, copies: this.#copies };
  }

  /**
   * Notes the view that a step has written.
   * @param reusedLength the number of its characters that have come from the cache
   */
  update(view: JsonText, isActive: boolean, cached: CachedView | undefined, reusedLength: number): void {
    const { minLength, firstWaitSteps, laterWaitSteps } = this.#policy;
    const before = this.#entry;
    this.release();
    if (!isActive || view.length < minLength) {
      if (before !== undefined) entries.delete(this.#name);
      return;
    }
    const textSize = BYTES_PER_CHARACTER * view.length;
    const size = Math.max(textSize, BYTES_PER_PART * (cached?.context.count ?? 0));
    const hasPaid = before?.cached === undefined || 2 * reusedLength >= view.length;
    if (cached !== undefined && size <= MAX_BYTES && (hasPaid || laterWaitSteps === 0)) {
      entries.set(this.#name, { cached, waitSteps: 0 }, { size });
      return;
    }
    let waitSteps = firstWaitSteps;
    if (before !== undefined) waitSteps = before.waitSteps === 0 ? laterWaitSteps : before.waitSteps - 1;
    entries.set(this.#name, { cached: undefined, waitSteps }, { size: textSize });
  }

  /** Frees the tree, because an invocation can keep an in-memory actor for days. */
  release(): void {
    this.#entry = undefined;
    this.#copies = undefined;
  }
}
