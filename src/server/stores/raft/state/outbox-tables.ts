import type { Json } from '../../../../../machines/util/index.ts';
import {
  hasItem,
  type ItemReader,
  type StateItems,
  takeExisting,
  walkItems,
} from '../../../../core/replica/raft/index.ts';
import type { Sliced } from '../../../../core/util/index.ts';
import { toSortable } from '../../../util/sortable.ts';
import {
  type ActorChange,
  type MailboxCounts,
  type MessageQuery,
  measureMessage,
  type OutboxMessage,
} from '../../../wire/actor-changes.ts';
import type { BackupRecord } from '../../../wire/backup.ts';
import { keyOfMessage } from '../../../wire/idempotency.ts';
import { timeField } from '../../../wire/stored-actors.ts';

/**
 * The key layout for the messages between actors in the replicated state. `order` is the revision of the message's
 * commit and its position in that commit. Each item is stored as `[revision, content]`.
 *
 * | item                         | content                                  |
 * | ---------------------------- | ---------------------------------------- |
 * | `outbox/id`                  | `[position in its commit, message]`      |
 * | `waiting/receiver/order`     | the id of a message that waits           |
 * | `dead-letters/receiver/order` | the id of a dead letter                  |
 * | `keyed/key/id`               | the id of a message with that key        |
 * | `mailboxes/receiver/`        | `[receiver, waiting, characters, dead letters, dates]` |
 *
 * The last four are indexes. They let the leader count, page and discard messages without reading their events.
 */
export const OUTBOX_PREFIX = 'outbox/';
const WAITING_PREFIX = 'waiting/';
const DEAD_LETTERS_PREFIX = 'dead-letters/';
const KEYED_PREFIX = 'keyed/';
const MAILBOXES_PREFIX = 'mailboxes/';
export const OUTBOX_PREFIXES = [
  OUTBOX_PREFIX,
  WAITING_PREFIX,
  DEAD_LETTERS_PREFIX,
  KEYED_PREFIX,
  MAILBOXES_PREFIX,
];

type MessageItem = readonly [revision: number, readonly [position: number, OutboxMessage]];
type IndexItem = readonly [number, id: string];
type MailboxItem = readonly [
  number,
  readonly [to: string, waiting: number, characters: number, deadLetters: number, dates: Dates],
];
/**
 * The date of a mailbox's latest message, and each waiting message whose date is earlier than that of its predecessor.
 * That happens after a leader with a fast clock. Such a message shows that all before it were stored by its date.
 */
type Dates = readonly [latestMs: number, reversals: readonly (readonly [revision: number, sentMs: number])[]];
type Mailbox = MailboxCounts & { readonly dates: Dates };
type MessageBackupRecord = Extract<BackupRecord, { message: object }>;

/** Stores the outbox in the replicated state. */
export class OutboxTables {
  readonly #items: StateItems;

  constructor(items: StateItems) {
    this.#items = items;
  }

  /** Applies a committed change to the outbox: deletes delivered messages, marks dead letters, adds new messages. */
  apply({ sent = [], taken = [], kept = [], isRefused }: ActorChange, revision: number): void {
    for (const id of taken) this.#remove(id);
    for (const id of kept) {
      const item = this.#remove(id);
      if (item === undefined) continue;
      const [sentRevision, [position, message]] = item;
      this.#insert([
        sentRevision,
        [position, { ...message, isDeadLetter: true, ...(isRefused && { isRefused }) }],
      ]);
    }
    for (const [position, message] of sent.entries())
      this.#insert([revision, [position, message]], (dates) => addDate(dates, revision, message.sentMs));
  }

  /** Imports one record from a backup. Those do not come in the order of a mailbox, so they show no reversal. */
  importRecord({ message, index, place }: MessageBackupRecord): void {
    this.#remove(message.id);
    this.#insert([index, [place, message]]);
  }

  /** Returns the message counts of each receiver that has messages in the outbox. */
  *listMailboxes(): Sliced<readonly MailboxCounts[]> {
    const mailboxes: MailboxCounts[] = [];
    for (const [, item] of walkItems<MailboxItem>(this.#items, MAILBOXES_PREFIX)) {
      if (item !== undefined) mailboxes.push(decodeCounts(item));
      yield 1;
    }
    return mailboxes;
  }

  countsOf(to: string): MailboxCounts {
    return readCounts(this.#items, to);
  }

  /** Removes the dead letters of a receiver, or all its messages. The caller must hide the writes until the end. */
  *discard(to: string, scope: NonNullable<ActorChange['discarded']>): Sliced {
    const items = this.#items;
    for (const indexPrefix of scope === 'all'
      ? [DEAD_LETTERS_PREFIX, WAITING_PREFIX]
      : [DEAD_LETTERS_PREFIX]) {
      for (const [name, item] of walkItems<IndexItem>(items, receiverPrefixOf(indexPrefix, to))) {
        yield 2;
        if (item === undefined) continue;
        items.set(OUTBOX_PREFIX + item[1], undefined);
        items.set(name, undefined);
      }
    }
    for (const [name, item] of walkItems<IndexItem>(items, keyPrefixOf(to))) {
      yield 2;
      if (item !== undefined && items.get(OUTBOX_PREFIX + item[1]) === undefined) items.set(name, undefined);
    }
    if (scope === 'all') this.#putMailbox(createMailbox(to));
    else this.#putMailbox({ ...readMailbox(items, to), deadLetters: 0 });
  }

  #insert(item: MessageItem, updateDates = (dates: Dates) => dates): void {
    const [, [, message]] = item;
    this.#items.add(OUTBOX_PREFIX + message.id, item);
    this.#items.add(indexItemName(item), [0, message.id]);
    this.#indexKey(message, [0, message.id]);
    this.#updateMailbox(message, 1, updateDates);
  }

  #remove(id: string): MessageItem | undefined {
    const item = this.#items.get<MessageItem>(OUTBOX_PREFIX + id);
    if (item === undefined) return undefined;
    this.#items.set(OUTBOX_PREFIX + id, undefined);
    this.#items.set(indexItemName(item), undefined);
    this.#indexKey(item[1][1], undefined);
    this.#updateMailbox(item[1][1], -1, (dates) => dropReversals(dates, item[0]));
    return item;
  }

  #indexKey(message: OutboxMessage, entry: IndexItem | undefined): void {
    const key = keyOfMessage(message);
    if (key !== null) this.#items.set(keyPrefixOf(key.clientId) + message.id, entry);
  }

  #updateMailbox(message: OutboxMessage, difference: 1 | -1, updateDates: (dates: Dates) => Dates): void {
    const { to, isDeadLetter } = message;
    const mailbox = { ...readMailbox(this.#items, to) };
    if (isDeadLetter) mailbox.deadLetters += difference;
    else {
      mailbox.waiting += difference;
      mailbox.characters += difference * measureMessage(message);
      mailbox.dates = updateDates(mailbox.dates);
    }
    this.#putMailbox(mailbox);
  }

  #putMailbox({ to, waiting, characters, deadLetters, dates }: Mailbox): void {
    const name = receiverPrefixOf(MAILBOXES_PREFIX, to);
    const exists = this.#items.get(name) !== undefined;
    if (waiting + deadLetters > 0)
      this.#items[exists ? 'set' : 'add'](name, [0, [to, waiting, characters, deadLetters, dates]]);
    else if (exists) this.#items.set(name, undefined);
  }
}

/** Reads the outbox as of one moment, in slices. */
export class OutboxView {
  readonly #items: ItemReader;

  constructor(items: ItemReader) {
    this.#items = items;
  }

  countsOf(to: string): MailboxCounts {
    return readCounts(this.#items, to);
  }

  /** Lists the messages after the id `after`, sorted by id. Null stands for a removed one, so the caller can pause. */
  *list(after: string | null): Iterable<OutboxMessage | null> {
    const from = after === null ? OUTBOX_PREFIX : `${OUTBOX_PREFIX}${after}\0`;
    for (const [, item] of walkItems<MessageItem>(this.#items, OUTBOX_PREFIX, from))
      yield item?.[1][1] ?? null;
  }

  /**
   * Returns one receiver's oldest messages or dead letters, up to the query's limits on count and size. None is dated
   * later than a message that waits behind it.
   */
  *read({ to, isDeadLetter, after, limit, characters }: MessageQuery): Sliced<readonly OutboxMessage[]> {
    const previous = after === null ? undefined : this.#items.get<MessageItem>(OUTBOX_PREFIX + after);
    const prefix = receiverPrefixOf(isDeadLetter ? DEAD_LETTERS_PREFIX : WAITING_PREFIX, to);
    const from = previous === undefined ? prefix : `${prefix}${sortKeyOf(previous)}\0`;
    const page = yield* takeExisting(walkItems<IndexItem>(this.#items, prefix, from), limit);
    const [, reversals] = readMailbox(this.#items, to).dates;
    const messages: OutboxMessage[] = [];
    let totalCharacters = 0;
    for (const [, [, id]] of page) {
      if (totalCharacters >= characters) break;
      const [revision, [, message]] = this.#items.get<MessageItem>(OUTBOX_PREFIX + id)!;
      const [, sentMs = message.sentMs] = reversals.find(([later]) => later > revision) ?? [];
      messages.push(sentMs < message.sentMs ? { ...message, sentMs } : message);
      totalCharacters += measureMessage(message);
    }
    return messages;
  }
}

function readCounts(items: ItemReader, to: string): MailboxCounts {
  const { dates: _, ...counts } = readMailbox(items, to);
  return counts;
}

function readMailbox(items: ItemReader, to: string): Mailbox {
  const item = items.get<MailboxItem>(receiverPrefixOf(MAILBOXES_PREFIX, to));
  return item === undefined ? createMailbox(to) : { ...decodeCounts(item), dates: item[1][4] };
}

function createMailbox(to: string): Mailbox {
  return { to, waiting: 0, characters: 0, deadLetters: 0, dates: [0, []] };
}

/** Notes the date of a new message. The reversals stay sorted by both revision and date. */
function addDate([latestMs, reversals]: Dates, revision: number, sentMs: number): Dates {
  if (sentMs >= latestMs) return [sentMs, reversals];
  return [sentMs, [...reversals.filter(([, earlierMs]) => earlierMs < sentMs), [revision, sentMs]]];
}

/** Forgets the reversals that no message precedes once delivery has reached `revision`. */
function dropReversals([latestMs, reversals]: Dates, revision: number): Dates {
  return [latestMs, reversals.filter(([later]) => later > revision)];
}

/** Whether a message has this idempotency key, or any key. Such messages come from a backup of PostgreSQL. */
export function hasKeyedMessage(items: StateItems, clientId?: string): Sliced<boolean> {
  return hasItem(items, clientId === undefined ? KEYED_PREFIX : keyPrefixOf(clientId));
}

/** A client id is the receiver, a line break and the key. So the receiver alone gives the prefix of all its keys. */
function keyPrefixOf(clientId: string): string {
  return `${KEYED_PREFIX}${toSortable(clientId)}\n`;
}

/** Converts a stored outbox message to a backup record. */
export function toMessageRecord(item: Json): MessageBackupRecord {
  const [index, [place, message]] = item as MessageItem;
  return { message, index, place };
}

/** Builds a receiver's key prefix. It includes the name's length, so that `a/b` does not match the keys of `a/b/c`. */
function receiverPrefixOf(indexPrefix: string, to: string): string {
  return `${indexPrefix}${to.length}/${toSortable(to)}/`;
}

function sortKeyOf([revision, [position]]: MessageItem): string {
  return timeField(revision) + timeField(position);
}

function indexItemName(item: MessageItem): string {
  const [, [, { to, isDeadLetter }]] = item;
  return receiverPrefixOf(isDeadLetter ? DEAD_LETTERS_PREFIX : WAITING_PREFIX, to) + sortKeyOf(item);
}

function decodeCounts([, [to, waiting, characters, deadLetters]]: MailboxItem): MailboxCounts {
  return { to, waiting, characters, deadLetters };
}
