import * as v from 'valibot';
import { isKeyItem, isKeyPage } from './key-shapes.ts';
import { isCount, isListOf, isStorable, isTuple } from './values.ts';

/** Checks the items whose names begin with a prefix. */
export type ItemValidator = readonly [prefix: string, isValid: (item: unknown, name: string) => boolean];

const count = v.custom<number>(isCount);

/** The items with which Raft detects duplicate requests, for any state machine. */
const ORIGIN_ITEM = shapeOf('origin/', v.tuple([count, count, v.array(count)]));

/** The item of `AppliedLineage`. Nodes of format 26 accept it in a snapshot, because its name begins with `recovery`. */
export const LINEAGE_ITEM = 'recovery-lineage';

/** All other items of a Maelstrom node. */
export const REGISTER_ITEMS: readonly ItemValidator[] = [
  ['key/', isKeyItem],
  ...shapesOfPages('page'),
  ['values/', (item) => isListOf(item, isStorable)],
  shapeOf(LINEAGE_ITEM, v.tuple([count, v.array(v.tuple([count, count, count]))])),
  ['recovery', isIndexedValue],
  shapeOf('values-used/', v.array(count)),
  shapeOf('values-open', v.tuple([count, count])),
  shapeOf('revisions', v.tuple([count, count, v.number(), count])),
  shapeOf(
    'restore',
    v.tuple([count, v.object({ offset: count, floor: count, after: v.nullable(v.string()) })]),
  ),
];

export function shapeOf(prefix: string, schema: v.GenericSchema): ItemValidator {
  return [prefix, (item) => (isIndexedValue(item) || isStorable(item)) && v.is(schema, item)];
}

/** Whether this is an index and a value. The value may use all levels, although the pair adds one. */
export function isIndexedValue(item: unknown): boolean {
  return isTuple(item, 2) && isCount(item[0]) && isStorable(item[1]);
}

/**
 * Whether this is an item of a snapshot: a name, and a value of the first shape for that name. A follower writes items to
 * its disk before it uses them, so a malformed one would end the node at every start.
 */
export function isStateItem(value: unknown, shapes: readonly ItemValidator[]): boolean {
  if (!isTuple(value, 2)) return false;
  const [name, item] = value;
  if (typeof name !== 'string') return false;
  return findItemShape(name, shapes)?.[1](item, name) ?? false;
}

/** Returns the shape for an item of Raft itself, or of the state machine with these shapes. */
export function findItemShape(name: string, shapes: readonly ItemValidator[]): ItemValidator | undefined {
  return name.startsWith(ORIGIN_ITEM[0]) ? ORIGIN_ITEM : shapes.find(([prefix]) => name.startsWith(prefix));
}

/** The shapes of the pages of a table, and of their index. */
export function shapesOfPages(table: string): ItemValidator[] {
  return [
    [`${table}/`, (item, name) => isTuple(item, 2) && isKeyPage(item[1], name.slice(table.length + 1))],
    shapeOf(`${table}-index/`, v.tuple([v.array(v.string()), v.array(count)])),
  ];
}
