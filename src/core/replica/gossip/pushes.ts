import type { Item, PackedItem } from '../../../../machines/conflict-store/items.ts';
import type { Content, EventRange, MessageOf } from '../../../../machines/gossip/messages.ts';
import { sameJson } from '../../../../machines/util/json.ts';
import { itemBytes, MESSAGE_BYTES } from './anti-entropy.ts';
import type { GossipDependencies } from './dependencies.ts';
import { type Items, packItem, readItem } from './items.ts';
import type { NodeClock } from './node-clock.ts';
import { Receipts } from './receipts.ts';

/** How long a write that needs copies on other nodes waits for their confirmations before it is pushed again. */
const PUSH_RETRY_MS = 500;

type PushesDependencies = Pick<GossipDependencies, 'timers' | 'endTurn'> & {
  readonly items: Items;
  readonly clock: NodeClock;
  /** Offers a push to the chart of each peer to which this node replicates. A chart may call `sendTo` at once. */
  offer(items: readonly PackedItem[]): void;
  send(to: string, content: Content): void;
  mergeItems(message: MessageOf<'gossip.push'>): void;
};

/** Pushes the items that have changed locally to the peers at the end of each turn, and receives the peers' pushes. */
export class Pushes {
  readonly receipts: Receipts;
  readonly #deps: PushesDependencies;
  /** The items changed locally since the last `flush`, keyed by id. */
  readonly #changedItems = new Map<string, Item>();
  /** The total size of the client requests behind `#changedItems`, as an estimate of the size of the next push. */
  #writtenBytes = 0;
  /** The range of this node's write events that the next push delivers completely; null if it cannot claim any. */
  #issuedRange: EventRange | null = null;
  /** The receipt number with which peers must confirm the push that is being sent; null if no write waits for it. */
  #receipt: number | null = null;
  /** For each peer, the unbroken range of its write events that its most recent pushes have delivered. */
  readonly #receivedRanges = new Map<string, EventRange>();

  constructor(deps: PushesDependencies) {
    this.#deps = deps;
    this.receipts = new Receipts({
      timers: deps.timers,
      retryMs: PUSH_RETRY_MS,
      push: (id) => this.queueShared(id),
      endTurn: deps.endTurn,
    });
  }

  has(id: string): boolean {
    return this.#changedItems.has(id);
  }

  /** Queues a changed item for the next push. */
  queue(id: string, item: Item): void {
    this.#changedItems.set(id, item);
  }

  /**
   * Queues an item for the next push, even if it has not changed. Returns false if the item is no longer replicated,
   * like a tombstone that all nodes have.
   */
  queueShared(id: string): boolean {
    if (this.#deps.items.shared.get(id) === null) return false;
    const text = this.#changedItems.has(id) ? null : this.#deps.items.text(id);
    if (text !== null) this.#changedItems.set(id, readItem(id, text));
    return true;
  }

  /**
   * Called before a write. If the write might not fit into one message with the changes that are already queued, this
   * pushes those first. A push that is split into several messages does not advance the peers' clocks, so sessions at
   * those peers would have to wait for a full sync.
   * @param bytes the size of the request. Requests may fill half of a message; the rest is for vectors and siblings
   */
  prepareWrite(id: string, bytes: number): void {
    if (this.#changedItems.has(id)) return;
    if (this.#writtenBytes + bytes > MESSAGE_BYTES / 2) this.flush();
    this.#writtenBytes += bytes;
  }

  /** Lets the next push name these write events of this node, whose changes it carries. */
  claimEvents({ from, to }: EventRange): void {
    this.#issuedRange = { from: this.#issuedRange?.from ?? from, to };
  }

  /** Keeps the next push from naming the write events so far, because it lacks the change of one. */
  dropClaim(): void {
    this.#issuedRange = null;
  }

  /** Pushes the items changed locally since the last call to every peer that this node has heard from. */
  flush(): void {
    this.#writtenBytes = 0;
    if (this.#changedItems.size === 0) return;
    const chunks = this.#splitIntoMessages(this.#changedItems);
    this.#changedItems.clear();
    // If the push needs several messages, none of them names the range of write events. A peer that received only one
    // would otherwise believe that it had all of these writes.
    if (chunks.length > 1) this.#issuedRange = null;
    for (const items of chunks) {
      this.#receipt = this.receipts.isWaiting ? this.receipts.request(items.map(([id]) => id)) : null;
      this.#deps.offer(items);
    }
    this.#issuedRange = null;
  }

  /** Sends a peer the push that `flush` is offering. */
  sendTo(peer: string, items: readonly PackedItem[]): void {
    this.#deps.send(peer, {
      type: 'gossip.push',
      items,
      ...(this.#issuedRange && { span: this.#issuedRange }),
      ...(this.#receipt !== null && { receipt: this.#receipt }),
    });
  }

  /**
   * Merges the items of a push, and adds its write events to the node clock. If an earlier push is missing, the clock
   * stays as it is until a full sync has filled the gap.
   */
  receive(message: MessageOf<'gossip.push'>): void {
    const { from, span: range, receipt } = message;
    const isInClock = range !== undefined && this.#continuesClock(from, range);
    this.#deps.mergeItems(message);
    if (isInClock) this.#deps.clock.advance(range.to);
    if (receipt !== undefined) this.#deps.send(from, { type: 'gossip.stored', receipt });
  }

  /** Records the range of write events in a push, and returns whether this node has all earlier events of the peer. */
  #continuesClock(peer: string, range: EventRange): boolean {
    const { clock } = this.#deps;
    const earlier = this.#receivedRanges.get(peer);
    const from = earlier !== undefined && sameJson(earlier.to, range.from) ? earlier.from : range.from;
    this.#receivedRanges.set(peer, { from, to: range.to });
    return clock.covers(clock.vector, from);
  }

  #splitIntoMessages(items: ReadonlyMap<string, Item>): PackedItem[][] {
    // One item is one message at any size, and measuring it would read all of its siblings.
    if (items.size === 1) return [[...items.values()].map(packItem)];
    const chunks: PackedItem[][] = [];
    let remainingBytes = 0;
    for (const [id, item] of items) {
      const bytes = itemBytes(id, this.#deps.items.text(id) ?? '');
      if (bytes > remainingBytes) {
        chunks.push([]);
        remainingBytes = MESSAGE_BYTES;
      }
      remainingBytes -= bytes;
      chunks.at(-1)?.push(packItem(item));
    }
    return chunks;
  }
}
