import {
  canonical,
  fromJson,
  type Json,
  type JsonText,
  withoutTypes,
} from '../../../../machines/util/index.ts';
import { define, isObject } from '../../../core/util/index.ts';
import { isError } from '../model/error-fields.ts';
import { TAG } from '../model/tagged-json.ts';
import type { Fields } from '../model/value-forms.ts';
import type { Codec, Refs } from '../model/values.ts';

/**
 * A client sees instances of registered classes and refs only as JSON, and can send nothing else. So a context that
 * it has read, edited and sent back as a replacement takes them from the old context.
 */

/**
 * Returns the new context, which it changes in place. Where that has the JSON of an old instance or ref, the old one
 * stays. An instance that is stored by its fields also keeps its class if only the values of those fields differ.
 */
export function keepInstances(codec: Codec, refs: Refs, oldContext: unknown, newContext: unknown): unknown {
  // JSON has no shared objects, so such a context comes from code that could have passed instances, too.
  if (codec.findRepeated(newContext, refs).size > 0) return newContext;
  const show = (value: unknown): string => {
    const { texts } = codec.encodeParts([{ name: 'context', value, isView: true }], String, refs, {});
    return canonical(fromJson(withoutTypes(texts[0] as JsonText)) as Json);
  };
  const isBeyondJson = (value: unknown): boolean => {
    const form = isObject(value) ? codec.formOf(value, refs) : undefined;
    if (form?.type === 'fields') return typeof form.owner === 'string';
    return form?.type === 'ref' || (form?.type === 'wrapper' && form.head[0] === TAG.encoded);
  };
  const store = (value: unknown): string => codec.encode(value, String, refs);
  // JSON can hide what an instance holds. If two such instances look the same, only their place tells them apart.
  const lookAlikes = new Set(
    Map.groupBy(listEncoded(codec, refs, oldContext), show)
      .values()
      .flatMap((group) => (new Set(group.map(store)).size > 1 ? group : [])),
  );
  const keepInItems = (olds: readonly unknown[], items: readonly unknown[], isSure: boolean): unknown[] => {
    if (!olds.some(isObject)) return [...items];
    const [oldTexts, texts] = [olds.map(show), items.map(show)];
    const [oldPlaces, places] = [placesOf(oldTexts), placesOf(texts)];
    const taken = new Map<string, number>();
    return texts.map((text, at) => {
      // An unchanged item may have moved. Any other one is compared with the old item at its place.
      const rank = taken.get(text) ?? 0;
      taken.set(text, rank + 1);
      const from = oldPlaces.get(text)?.[rank];
      const isSameItem =
        from === undefined
          ? olds.length === items.length && !places.has(oldTexts[at]!)
          : oldPlaces.get(text)!.length === places.get(text)!.length;
      return keep(olds[from ?? at], items[at], isSure && isSameItem);
    });
  };
  /** @param isSure whether `given` is known to stand for `old`, and not for another item of a list */
  const keep = (old: unknown, given: unknown, isSure: boolean): unknown => {
    if (!isObject(old) || isBeyondJson(given)) return given;
    const isKnown = (): boolean =>
      isSure || !listEncoded(codec, refs, old).some((one) => lookAlikes.has(one));
    if (isBeyondJson(old) && show(old) === show(given) && isKnown()) return old;
    if (!isObject(given)) return given;
    if (Array.isArray(old) && Array.isArray(given))
      return Object.assign(given, keepInItems(old, given, isSure));
    if (old instanceof Set && given instanceof Set) return new Set(keepInItems([...old], [...given], isSure));
    if (old instanceof Map && given instanceof Map)
      return new Map(keepInItems([...old], [...given], isSure) as [unknown, unknown][]);
    const form = codec.formOf(old, refs);
    if (form.type !== 'fields' || Object.getPrototypeOf(given) !== Object.prototype) return given;
    const names = Object.keys(given);
    for (const name of names.filter((one) => Object.hasOwn(old, one)))
      define(given, name, keep((old as Fields)[name], (given as Fields)[name], isSure));
    const hasSameFields = JSON.stringify(names.toSorted()) === JSON.stringify(form.names.toSorted());
    return isBeyondJson(old) && !isError(old) && hasSameFields
      ? Object.setPrototypeOf(given, Object.getPrototypeOf(old))
      : given;
  };
  return keep(oldContext, newContext, true);
}

const placesOf = (texts: readonly string[]): Map<string, number[]> =>
  Map.groupBy(texts.keys(), (at) => texts[at]!);

/** The instances in a context that `encode` stores. */
function listEncoded(codec: Codec, refs: Refs, context: unknown): object[] {
  const found: object[] = [];
  // The loop also visits what it adds.
  const values = new Set([context]);
  for (const value of values) {
    if (!isObject(value)) continue;
    const form = codec.formOf(value, refs);
    const isCollection = Array.isArray(value) || value instanceof Set || value instanceof Map;
    if (form.type === 'wrapper' && form.head[0] === TAG.encoded) found.push(value);
    else if (isCollection) for (const item of value) values.add(item);
    else if (form.type === 'fields') for (const field of Object.values(value)) values.add(field);
  }
  return found;
}
