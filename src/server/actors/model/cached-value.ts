import { fromJson } from '../../../../machines/util/index.ts';
import { splitTemporalKind } from '../../../client/wire/temporal.ts';
import { isObject } from '../../../core/util/index.ts';
import { isTagged, PLAIN } from './tagged-json.ts';
import { type Fields, type FieldsForm, type Form, isJsonPrimitive, isShownAsStored } from './value-forms.ts';

/**
 * A cached value is an immutable tree that mirrors a stored value, and has the text of each of its parts. User code
 * never sees it. `ValueReader` makes a fresh copy of it for a step, `ValueGraph` compares the step's result with it, so
 * that a change in place counts like any other, and `ValueWriter` takes the text of each unchanged part from it.
 */

export type Shape =
  | { readonly type: 'Array' | 'Set' | 'Map' }
  /** `isAssignable` says that no name can meet a setter or a read-only field of a prototype. */
  | (Pick<FieldsForm, 'type' | 'owner' | 'names'> & { readonly isAssignable: boolean })
  /** The only part is the time. */
  | { readonly type: 'Date' }
  /** The only part is the text, which is exact. */
  | { readonly type: 'Temporal'; readonly name: string; readonly kind: string }
  /** The only part is the string. */
  | { readonly type: 'string' }
  /** Bytes, a URL or a pattern. The only part is the text of its form. */
  | { readonly type: 'text'; readonly kind: string }
  /**
   * A value whose text depends on other values or on user code, such as a shared object, a ref, an error, or an instance
   * with `toJSON` or `encode`. Each step reads and writes it.
   */
  | { readonly type: 'opaque' };

/** The class that the writer had named last before and after a text with instances. See `SAME_CLASS`. */
export type ClassRange = readonly [before: string | undefined, after: string];

/** A shorter string is written faster than its cached text is found. */
const MIN_CACHED_STRING = 200;
/** Deeper values are opaque, so that the cache never needs more stack than the text does. */
export const MAX_CACHED_DEPTH = 100;

export const SHAPES = {
  Array: { type: 'Array' },
  Set: { type: 'Set' },
  Map: { type: 'Map' },
  date: { type: 'Date' },
  string: { type: 'string' },
  opaque: { type: 'opaque' },
} as const;

export class CachedValue {
  readonly shape: Shape;
  /** The items or the values of the fields, as primitives and cached values. A map has keys and values in turn. */
  readonly parts: readonly unknown[];
  /** What the value adds to the length of `$types`. That depends on its path, so it cannot move to another field. */
  readonly typesLength: number;
  readonly classes: ClassRange | undefined;
  /** The number of cached values and primitives in this tree. */
  readonly count: number;
  /** False if JSON keeps the value exactly. */
  readonly needsTags: boolean;
  /** Whether a string or a field name may begin like a tag. Even the text of plain JSON then has marks. */
  readonly hasEscapes: boolean;
  /** The Temporal value that copies share, because it is immutable and slow to build, and the latest reader to get it. */
  shared: { readonly value: object; reader: number } | undefined;
  #text: string | undefined;

  /** @param text is undefined if the value is plain JSON without tags */
  constructor(shape: Shape, parts: readonly unknown[], text?: string, typesLength = 0, classes?: ClassRange) {
    this.shape = shape;
    this.parts = parts;
    this.typesLength = typesLength;
    this.classes = classes;
    this.#text = text;
    let count = 1;
    let needsTags =
      shape.type === 'fields' ? shape.owner !== PLAIN : shape.type !== 'Array' && shape.type !== 'string';
    let hasEscapes = shape.type === 'fields' ? shape.names.some(isTagged) : shape.type === 'opaque';
    for (const part of parts) {
      hasEscapes ||= isCached(part) ? part.hasEscapes : isTagged(part);
      count += isCached(part) ? part.count : 1;
      needsTags ||= isCached(part) ? part.needsTags : !isJsonPrimitive(part);
    }
    this.needsTags = needsTags;
    this.hasEscapes = hasEscapes;
    this.count = count;
  }

  /** The tagged JSON. */
  get text(): string {
    this.#text ??= JSON.stringify(this);
    return this.#text;
  }

  toJSON(): unknown {
    const { shape, parts } = this;
    if (shape.type === 'opaque') return fromJson(this.text);
    if (shape.type === 'fields') return Object.fromEntries(shape.names.map((name, at) => [name, parts[at]]));
    return shape.type === 'string' ? parts[0] : parts;
  }
}

/** Tells a cached value from a primitive among the `parts`. */
export const isCached = isObject<CachedValue>;

export function shapeOf(value: object, form: Form): Shape {
  if (!isShownAsStored(value, form)) return SHAPES.opaque;
  if (form.type === 'fields') return fieldsShapeOf(form.owner, form.names);
  if (form.type === 'list') return SHAPES[form.kind ?? 'Array'];
  if (form.type === 'text') return form.kind === 'Date' ? SHAPES.date : textShapeOf(form.kind);
  return form.type === 'map' ? SHAPES.Map : SHAPES.opaque;
}

function textShapeOf(kind: string): Shape {
  const [name, exactJson] = splitTemporalKind(kind) ?? [];
  return name === undefined || exactJson !== undefined
    ? { type: 'text', kind }
    : { type: 'Temporal', name, kind };
}

function fieldsShapeOf(owner: FieldsForm['owner'], names: readonly string[]): Shape {
  const isAssignable = typeof owner !== 'string' && !names.some((name) => name in Object.prototype);
  return { type: 'fields', owner, names, isAssignable };
}

/** Converts plain JSON to a part. `text` is its tagged JSON, which can be omitted if it has no marks. */
export function cacheJson(json: unknown, depth: number, text?: string): unknown {
  if (typeof json === 'string' && json.length >= MIN_CACHED_STRING)
    return new CachedValue(SHAPES.string, [json], text);
  if (!isObject(json)) return json;
  if (depth >= MAX_CACHED_DEPTH) return new CachedValue(SHAPES.opaque, [], JSON.stringify(json));
  const convert = (part: unknown) => cacheJson(part, depth + 1);
  if (Array.isArray(json)) return new CachedValue(SHAPES.Array, json.map(convert), text);
  return new CachedValue(
    fieldsShapeOf(PLAIN, Object.keys(json)),
    Object.values(json as Fields).map(convert),
    text,
  );
}
