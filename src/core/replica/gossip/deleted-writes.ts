import type { Item } from '../../../../machines/conflict-store/items.ts';
import { compareEntries } from '../../../../machines/register/lww-entry.ts';
import { eventOf, merge } from '../../../../machines/register/versions.ts';
import type { Timers } from '../../runtime/ports.ts';
import { counted } from '../../util/format.ts';
import type { Gossip } from './gossip.ts';
import type { Timestamps } from './item-journal.ts';

type ItemOf<Kind> = Extract<Item, { kind: Kind }>;

/** The minimum time between two warnings with the same text. Further keys in that time are reported as one count. */
const WARNING_INTERVAL_MS = 1000;

/**
 * Keeps deleted values from coming back after their tombstones were garbage-collected. Such values come from a peer
 * that was restored from an old copy of its directory, or that was not a member for some time. If the node clock
 * includes a write that this node no longer holds, that write was overwritten or deleted.
 */
export class DeletedWrites {
  readonly #gossip: Gossip;
  readonly #timestamps: Timestamps;
  readonly #timers: Timers;
  readonly #warn: (text: string) => void;
  /** Maps the text of each recent warning to the number of further keys for which it was suppressed. */
  readonly #suppressedKeyCounts = new Map<string, number>();

  constructor(gossip: Gossip, timestamps: Timestamps, timers: Timers, warn: (text: string) => void) {
    this.#gossip = gossip;
    this.#timestamps = timestamps;
    this.#timers = timers;
    this.#warn = warn;
  }

  /**
   * Checks an item from a peer, and returns a copy in which writes that were already deleted are tombstones again.
   * Returns the item itself if it contains no such writes.
   */
  filter(item: Item, from: string): Item {
    const filtered = item.kind === 'lww' ? this.#filterEntry(item, from) : this.#filterVersions(item);
    if (filtered !== item)
      this.#warnThrottled(`${from} had values that were deleted earlier, and they stay deleted`, item);
    return filtered;
  }

  #filterVersions(item: ItemOf<'vv'>): Item {
    const { clock, items, metadata } = this.#gossip;
    const seenSlots = item.versions.filter((slot) => slot.version !== null && clock.hasSeen(eventOf(slot)));
    if (seenSlots.length === 0) return item;
    const merged = merge(items.versions(item.name), seenSlots, metadata.value.lineage);
    // This node has merged all of `seenSlots` before. If one survives a merge with the stored versions, those have no
    // trace of it any more, so it was deleted and its tombstone was collected.
    const deletedSlots = new Set(seenSlots.filter((slot) => merged.includes(slot)));
    if (deletedSlots.size === 0) return item;
    return {
      ...item,
      versions: item.versions.map((slot) => (deletedSlots.has(slot) ? { ...slot, version: null } : slot)),
    };
  }

  #filterEntry(item: ItemOf<'lww'>, from: string): Item {
    const { clock, items } = this.#gossip;
    const { name, entry } = item;
    if (entry.event === undefined) return item;
    if (clock.hasSeen(entry.event)) {
      const ownEntry = items.entry(name);
      if (ownEntry !== null && compareEntries(entry, ownEntry) <= 0) return item;
      return { ...item, entry: { ts: entry.ts, deleted: true, value: null } };
    }
    // This node's clock does not include the write, so nothing proves that it was deleted. Keep it, and only warn if it
    // is no newer than a removed tombstone. It may be the only copy of a last write of a node that has lost its disk.
    if (entry.ts <= (this.#timestamps.removedTs ?? -1) && items.entry(name) === null) {
      this.#warnThrottled(
        `${from} had values that are older than a removed tombstone, and may have been deleted before`,
        item,
      );
    }
    return item;
  }

  #warnThrottled(text: string, { name }: Item): void {
    const count = this.#suppressedKeyCounts.get(text);
    this.#suppressedKeyCounts.set(text, count === undefined ? 0 : count + 1);
    if (count !== undefined) return;
    this.#warn(`${text}: the key ${name}`);
    this.#timers.set(text, WARNING_INTERVAL_MS, () => {
      const suppressedKeyCount = this.#suppressedKeyCounts.get(text) ?? 0;
      if (suppressedKeyCount > 0) this.#warn(`${text}: ${counted(suppressedKeyCount, 'more key')}`);
      this.#suppressedKeyCounts.delete(text);
    });
  }
}
