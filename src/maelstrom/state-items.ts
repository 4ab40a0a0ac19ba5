import * as v from 'valibot';
import { isCount, isStorable } from './values.ts';

const count = v.custom<number>(isCount);
const texts = v.array(v.string());
const typed = v.object({ type: v.string() });
const byName = (value: v.GenericSchema) => v.record(v.string(), value);

const actor = v.object({
  value: v.nonNullish(v.unknown()),
  status: v.string(),
  history: v.optional(byName(texts)),
  timers: v.optional(byName(v.object({ dueMs: v.number(), event: typed, to: v.optional(v.string()) }))),
  invoked: v.optional(byName(v.object({ src: v.string(), since: count }))),
});

/** The shapes that `Registers.restore` expects, by the beginning of an item's name. */
const SHAPES: readonly (readonly [prefix: string, shape: v.GenericSchema])[] = [
  ['origin/', v.tuple([count, count, v.array(count)])],
  ['once/', v.tuple([count, count, v.array(v.tuple([count, v.tuple([count, typed, v.number()])]))])],
  // An actor is JSON text. Earlier data directories have objects.
  ['actor/', v.tuple([count, v.union([v.pipe(v.string(), v.parseJson(), actor), actor])])],
  [
    'versions',
    v.object({
      nodes: byName(byName(texts)),
      digests: byName(v.string()),
      active: byName(v.string()),
      founders: v.optional(texts),
    }),
  ],
];

/**
 * Whether this is an item of a snapshot: a name, and a value of the shape for that name. A follower writes items to its
 * disk before it uses them, so a malformed one would end the node at every start.
 */
export function isStateItem(value: unknown): boolean {
  if (!isPair(value)) return false;
  const [name, item] = value;
  if (typeof name !== 'string') return false;
  // A key is stored with its index around its value, which may use all levels.
  const isStored = isPair(item) && isCount(item[0]) && isStorable(item[1]);
  const shape = SHAPES.find(([prefix]) => name.startsWith(prefix))?.[1];
  return shape === undefined ? isStored : (isStored || isStorable(item)) && v.is(shape, item);
}

function isPair(value: unknown): value is readonly [unknown, unknown] {
  return Array.isArray(value) && value.length === 2;
}
