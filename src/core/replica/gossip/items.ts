import type { Item, PackedEntry, PackedItem, PackedSlot } from '../../../../machines/conflict-store/items.ts';
import { itemId } from '../../../../machines/gossip/messages.ts';
import type { LwwEntry } from '../../../../machines/register/lww-entry.ts';
import { NO_VERSIONS, read, type Slot, type Versions } from '../../../../machines/register/versions.ts';
import { canonical } from '../../../../machines/util/json.ts';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import { DigestTrie, formatLanes, hashItem, type Lanes } from './digest-trie.ts';

/**
 * Serializes the packed content of an item as canonical JSON. Items are stored as text, because objects would take
 * several times as much memory. Equal items serialize identically, so digests can hash the text.
 */
export function serializeItem(item: Item): string {
  return canonical(packItem(item)[1]);
}

/** Parses an item from its id and the text that `serializeItem` produced. */
export function readItem(id: string, text: string): Item {
  return unpackItem(readPackedItem(id, text));
}

export function readPackedItem(id: string, text: string): PackedItem {
  return [id, fromJson(text) as PackedItem[1]];
}

export function packItem(item: Item): PackedItem {
  return [buildItemId(item), item.kind === 'lww' ? packEntry(item.entry) : item.versions.map(packSlot)];
}

export function unpackItem([id, content]: PackedItem): Item {
  const name = parseName(id);
  if (parseKind(id) === 'lww') return { kind: 'lww', name, entry: unpackEntry(content as PackedEntry) };
  return { kind: 'vv', name, versions: (content as readonly PackedSlot[]).map(unpackSlot) };
}

export function buildItemId({ kind, name }: Item): string {
  return itemId(kind, name);
}

function parseKind(id: string): Item['kind'] {
  return id.startsWith('l') ? 'lww' : 'vv';
}

function parseName(id: string): string {
  return id.slice(1);
}

function packEntry({ ts, deleted, value, event }: LwwEntry): PackedEntry {
  if (deleted) return [ts];
  return event === undefined ? [ts, value] : [ts, value, event];
}

function unpackEntry([ts, value, event]: PackedEntry): LwwEntry {
  if (value === undefined) return { ts, deleted: true, value: null };
  return event === undefined ? { ts, deleted: false, value } : { ts, deleted: false, value, event };
}

function packSlot({ actor, count, version }: Slot): PackedSlot {
  return version === null ? [actor, count] : [actor, count, version.value, version.vc];
}

function unpackSlot([actor, count, value, vc]: PackedSlot): Slot {
  return { actor, count, version: value === undefined ? null : { value, vc: vc! } };
}

export function readEntry(text: string): LwwEntry {
  return unpackEntry(fromJson(text) as PackedEntry);
}

export function readVersions(text: string): Versions {
  return (fromJson(text) as readonly PackedSlot[]).map(unpackSlot);
}

/** The storage for the serialized items of `Items`: a `Map` in memory, or the disk. */
export type ItemTexts = {
  /**
   * Returns an item's serialized text, or undefined if the disk has failed.
   * @param hash the expected hash of the item, with which a stale or corrupt record is detected
   */
  get(id: string, hash: Lanes): string | undefined;
  set(id: string, text: string): void;
  delete(id: string): void;
};

/** Returns an upper estimate of the heap bytes for one key, in the Merkle trie and in the server's sorted index. */
function estimateKeyBytes(id: string): number {
  return 200 + 4 * id.length;
}

/**
 * All items stored on a node. Most are in `shared`, the Merkle trie used for anti-entropy. A tombstone that is about to
 * be garbage-collected is no longer replicated, but it still rejects late copies of the deleted
 * writes.
 */
export class Items {
  /** The items that take part in anti-entropy with other nodes. */
  readonly shared = new DigestTrie();
  readonly #unsyncedItems = new Map<string, Lanes>();
  readonly #texts: ItemTexts;
  readonly #tombstoneIds = new Set<string>();
  readonly #conflictIds = new Set<string>();
  #keyBytes = 0;

  constructor(texts: ItemTexts = new Map()) {
    this.#texts = texts;
  }

  get size(): number {
    return this.shared.size + this.#unsyncedItems.size;
  }

  /** The estimated heap memory, in bytes, that the indexes of all keys take, including those of tombstones. */
  get keyBytes(): number {
    return this.#keyBytes;
  }

  get tombstoneIds(): ReadonlySet<string> {
    return this.#tombstoneIds;
  }

  /** Whether a key has several concurrent values (siblings) in version-vector mode. */
  hasConflict(name: string): boolean {
    return this.#conflictIds.size > 0 && this.#conflictIds.has(itemId('vv', name));
  }

  entry(name: string): LwwEntry | null {
    const text = this.text(itemId('lww', name));
    return text === null ? null : readEntry(text);
  }

  versions(name: string): Versions {
    const text = this.text(itemId('vv', name));
    return text === null ? NO_VERSIONS : readVersions(text);
  }

  /** Returns an item's serialized text, or null if this node does not have the item. */
  text(id: string): string | null {
    const hash = this.#findHash(id);
    return hash === null ? null : (this.#texts.get(id, hash) ?? null);
  }

  /** Returns an item's hash as 16 hexadecimal digits, or null if this node does not have the item. */
  hash(id: string): string | null {
    const hash = this.#findHash(id);
    return hash === null ? null : formatLanes(hash);
  }

  has(id: string): boolean {
    return this.#findHash(id) !== null;
  }

  #findHash(id: string): Lanes | null {
    return this.shared.get(id) ?? this.#unsyncedItems.get(id) ?? null;
  }

  set(id: string, text: string): void {
    this.#texts.set(id, text);
    this.index(id, text);
  }

  /** Adds an item to the in-memory indexes, or updates it there. Its text must already be in the storage. */
  index(id: string, text: string): void {
    const previousSize = this.size;
    this.#unsyncedItems.delete(id);
    this.shared.set(id, hashItem(id, text));
    if (this.size > previousSize) this.#keyBytes += estimateKeyBytes(id);
    if (isTombstoneText(id, text)) this.#tombstoneIds.add(id);
    else this.#tombstoneIds.delete(id);
    if (isConflictText(id, text)) this.#conflictIds.add(id);
    else this.#conflictIds.delete(id);
  }

  isSyncStopped(id: string): boolean {
    return this.#unsyncedItems.has(id);
  }

  stopSync(id: string): void {
    const hash = this.shared.get(id);
    if (hash === null) return;
    this.shared.delete(id);
    this.#unsyncedItems.set(id, hash);
  }

  resumeSync(id: string): void {
    const hash = this.#unsyncedItems.get(id);
    if (hash === undefined) return;
    this.#unsyncedItems.delete(id);
    this.shared.set(id, hash);
  }

  /** Removes a tombstone. */
  delete(id: string): void {
    if (!this.has(id)) return;
    this.#keyBytes -= estimateKeyBytes(id);
    this.#unsyncedItems.delete(id);
    this.shared.delete(id);
    this.#tombstoneIds.delete(id);
    this.#texts.delete(id);
  }

  /** Yields the names of all items of one kind that are not tombstones, in no particular order. */
  *names(kind: Item['kind']): Generator<string, void> {
    for (const [id] of this.shared.entries()) {
      if (parseKind(id) === kind && !this.#tombstoneIds.has(id)) yield parseName(id);
    }
  }

  /** Yields all items in no particular order, including tombstones that are about to be removed. */
  *[Symbol.iterator](): Iterator<Item> {
    for (const [id, hash] of [...this.shared.entries(), ...this.#unsyncedItems]) {
      const text = this.#texts.get(id, hash);
      if (text !== undefined) yield readItem(id, text);
    }
  }
}

/**
 * Like `isTombstone`, but for a serialized item. It avoids parsing where possible, because start-up checks every item.
 */
function isTombstoneText(id: string, text: string): boolean {
  // A last-writer-wins tombstone is serialized as `[ts]`, so it has no comma.
  if (parseKind(id) === 'lww') return !text.includes(',');
  // Avoid parsing if the text ends with the brackets of a version vector. Only a live value has one.
  return !text.endsWith(']]]]') && isTombstone(readItem(id, text));
}

function isConflictText(id: string, text: string): boolean {
  // Parse only if the text contains the characters that separate a live version from the next. They are not proof of
  // siblings, because a value may contain them too.
  return parseKind(id) === 'vv' && text.includes(']]],["') && read(readVersions(text)).length > 1;
}

/** Reports whether the item is a tombstone, that is, a marker for a deleted key. */
export function isTombstone(item: Item): boolean {
  return item.kind === 'lww' ? item.entry.deleted : read(item.versions).length === 0;
}
