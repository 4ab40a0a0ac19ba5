import { Subject, type Subscription } from 'rxjs';
import { isSingleKey, type KeyRange, viewOf } from '../../../machines/register/index.ts';
import { bytesToText } from '../../core/wire/index.ts';
import type { KeyChange } from '../stores/raft/keys/history.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import { changesGone, unavailable } from '../util/http-error.ts';
import { asEvents, type EventSink, observeContact, type StreamOptions } from './change-streams.ts';

/** Sends the changes of keys as server-sent events. */
export class KeyStreams {
  readonly #node: ServedNode;
  /** Emits true to send a keep-alive on each stream, and false to end each. */
  readonly #beats = new Subject<boolean>();
  readonly #subscription: Subscription;

  constructor(node: ServedNode, { timers, keepAliveMs }: StreamOptions) {
    this.#node = node;
    this.#subscription = observeContact(node, timers, 'keep keys alive', keepAliveMs).subscribe(this.#beats);
  }

  /**
   * Sends the changes in a range after an index until the client disconnects.
   * @param begin writes the headers of the response. Returns null if the connection is closed
   * @throws HttpError 410 if changes may be missing, and 503 during a shutdown
   */
  open(range: KeyRange, index: number, begin: () => EventSink | null): void {
    if (this.#subscription.closed) throw unavailable('this node is shutting down');
    const after = this.#findStart(range, index);
    const response = begin();
    if (response === null) return;
    const events = asEvents(response);
    let hasCapacity = events.progress(after);
    const watch = this.#node.keys.watches.open(range, after, {
      isReady: () => hasCapacity,
      send(changes, hasMore) {
        hasCapacity = response.write(formatChanges(changes, hasMore, isSingleKey(range)));
      },
      onCompacted: () => response.destroy(),
    });
    const reportProgress = () => {
      if (hasCapacity && watch.isSynced) hasCapacity = events.progress(this.#node.status().revision);
    };
    const beats = this.#beats.subscribe((goesOn) => (goesOn ? reportProgress() : response.end()));
    beats.add(response.expiry?.subscribe(reportProgress));
    response.on('drain', () => {
      hasCapacity = true;
      watch.resume();
    });
    response.on('close', () => {
      watch.cancel();
      beats.unsubscribe();
    });
    watch.resume();
  }

  /** Ends all streams, and rejects new ones. Clients can resume on another node. */
  close(): void {
    this.#subscription.unsubscribe();
    this.#beats.next(false);
  }

  #findStart(range: KeyRange, index: number): number {
    const { keys } = this.#node;
    if (index >= keys.history.floor) return index;
    // A key that exists shows by itself that it has not changed. After a restore, the client may know a later value.
    const [item] = isSingleKey(range) && index >= this.#node.status().restoredAt ? keys.scan(range) : [];
    if (item === undefined || item.written > index) throw changesGone(index);
    return keys.history.floor;
  }
}

/** Only the last event of a revision has an id, so a client never resumes in the middle of a transaction. */
function formatChanges(changes: readonly KeyChange[], continues: boolean, isOfOneKey: boolean): string {
  const events = changes.map(({ revision, key, current }, position) => {
    const next = changes[position + 1];
    const hasMore = next === undefined ? continues : next.revision === revision;
    const data = JSON.stringify({
      key: isOfOneKey ? undefined : bytesToText(key),
      ...(current === null ? { deleted: true } : { value: viewOf(current) }),
      more: hasMore || undefined,
    });
    return hasMore ? `data: ${data}\n\n` : `id: ${revision}\ndata: ${data}\n\n`;
  });
  return events.join('');
}
