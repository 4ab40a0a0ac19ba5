import { MAX_TIMESTAMP_SECONDS } from '../../../machines/clocks/wall.ts';
import type { GossipType, MessageOf } from '../../../machines/gossip/messages.ts';
import { MAX_COUNT } from '../../../machines/register/owner.ts';
import { type FieldChecks, listOf, optional, toShapes } from './field-checks.ts';
import { isCount, isFields, isFlag, isListOf, isOptionalCount, isStorable, isTuple } from './values.ts';

/**
 * The shape of the items that nodes of the conflict store send to each other. It is checked by hand, for the reasons
 * in field-checks.ts.
 */

/** Whether a value is a `PackedItem` (machines/conflict-store/items.ts). */
export function isItem(value: unknown): boolean {
  if (!isTuple(value, 2) || !isId(value[0])) return false;
  return value[0].startsWith('l') ? isEntry(value[1]) : isOrdered(value[1], isSlot);
}

function isEntry(entry: unknown): boolean {
  if (!Array.isArray(entry) || entry.length > 3) return false;
  const [ts, value, event] = entry;
  if (typeof ts !== 'number' || !(ts >= 0 && ts <= MAX_TIMESTAMP_SECONDS)) return false;
  return (entry.length < 2 || isStorable(value)) && (entry.length < 3 || isEvent(event));
}

function isSlot(slot: unknown): boolean {
  if (!isTuple(slot, 4)) return isEvent(slot);
  const [actor, count, value, vc] = slot;
  return isEvent([actor, count]) && isStorable(value) && isOrdered(vc, isEvent);
}

function isEvent(value: unknown): boolean {
  return isTuple(value, 2) && typeof value[0] === 'string' && isEventCount(value[1]);
}

/** Whether a list is not empty, and has only valid tuples, in ascending order of the names with which they start. */
function isOrdered(list: unknown, isValid: (tuple: unknown) => boolean): boolean {
  if (!Array.isArray(list) || list.length === 0) return false;
  return list.every((tuple, i) => isValid(tuple) && (i === 0 || list[i - 1][0] < tuple[0]));
}

/** Whether an event can have this number. */
function isEventCount(value: unknown): boolean {
  return Number.isInteger(value) && (value as number) >= 1 && (value as number) <= MAX_COUNT;
}

/**
 * The shapes of the messages between replicas of the conflict store. They are checked by hand, for the reasons in
 * field-checks.ts. machines/gossip/messages.ts explains the messages.
 */

const HASH = /^[0-9a-f]{16}$/;
const RANGE = /^[0-9a-f]{0,8}$/;

const LINK = { epoch: isCount, to: isCount, fence: isCount, digest: isDigest };

/** The fields of a step in the comparison of two replicas. */
const STEP = {
  ...LINK,
  round: isCount,
  step: isCount,
  ranges: listOf(isRangeDigests),
  lists: listOf(isRangeList),
  items: listOf(isItem),
  wants: listOf(isId),
  cut: isFlag,
};

/** The checks of each type of message. */
export const GOSSIP_SHAPES = toShapes<unknown>({
  'gossip.hello': { ...LINK, metadata: isMetadata },
  'gossip.push': { ...LINK, items: listOf(isItem), span: optional(isSpan), receipt: isOptionalCount },
  'gossip.stored': { ...LINK, receipt: isCount },
  'gossip.compare': STEP,
  'gossip.differ': { ...STEP, view: listOf(isCount), summary: isSummary },
  'gossip.synced': { ...LINK, clock: listOf(isEvent), removedTs: isRemovedTs },
  'gossip.tell': { ...LINK, number: isCount, view: listOf(isCount), statements: listOf(isStatement) },
  'gossip.told': { ...LINK, number: isCount, refused: listOf(isId) },
} satisfies { readonly [Type in GossipType]: FieldChecks<MessageOf<Type>, unknown> });

function isMetadata(value: unknown): boolean {
  if (!isFields(value)) return false;
  const { id, memberships, lineage, signingKeys = {} } = value;
  return (
    (id === null || typeof id === 'string') &&
    isOrdered(memberships, isEvent) &&
    isFields(lineage) &&
    Object.values(lineage).every(isEvent) &&
    isFields(signingKeys) &&
    Object.values(signingKeys).every((key) => typeof key === 'string')
  );
}

function isSpan(value: unknown): boolean {
  return isFields(value) && isListOf(value.from, isEvent) && isListOf(value.to, isEvent);
}

function isSummary(value: unknown): boolean {
  return (
    isFields(value) &&
    isListOf(value.clock, isEvent) &&
    typeof value.isFilled === 'boolean' &&
    typeof value.isFull === 'boolean' &&
    typeof value.wallMs === 'number' &&
    isRemovedTs(value.removedTs) &&
    isCount(value.size)
  );
}

function isRemovedTs(value: unknown): boolean {
  return value === null || typeof value === 'number';
}

function isRangeDigests(value: unknown): boolean {
  if (!isTuple(value, 2)) return false;
  const [range, digests] = value;
  if (!isRange(range) || !isListOf(digests, isDigest)) return false;
  const { length } = digests as readonly unknown[];
  return length === 1 || (length === 16 && range.length < 8);
}

function isRangeList(value: unknown): boolean {
  if (!isFields(value)) return false;
  const { range, from, until, entries } = value;
  return (
    isRange(range) &&
    typeof from === 'string' &&
    (until === null || typeof until === 'string') &&
    isListOf(entries, (entry) => isTuple(entry, 2) && isId(entry[0]) && isHash(entry[1]))
  );
}

function isStatement(value: unknown): boolean {
  if (!isTuple(value, 3)) return false;
  const [id, hash, stage] = value;
  return isId(id) && isHash(hash) && (stage === 'expired' || stage === 'stable');
}

function isRange(value: unknown): value is string {
  return typeof value === 'string' && RANGE.test(value);
}

function isHash(value: unknown): boolean {
  return typeof value === 'string' && HASH.test(value);
}

function isDigest(value: unknown): boolean {
  return value === '' || isHash(value);
}

/** An id consists of a letter for the kind of item, and the canonical text of its key. */
function isId(value: unknown): value is string {
  return typeof value === 'string' && value.length > 1 && 'lv'.includes(value.charAt(0));
}
