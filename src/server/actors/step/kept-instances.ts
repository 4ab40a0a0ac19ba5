import { canonical, type Json } from '../../../../machines/json.ts';
import { type JsonText, withoutTypes } from '../../../../machines/json-text.ts';
import { fromJson } from '../../../../machines/parse-json.ts';
import { define, isObject } from '../../../core/util/containers.ts';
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
  const keepInItems = (olds: readonly unknown[], items: readonly unknown[]): unknown[] => {
    // An unchanged item may have moved.
    const byJson = Map.groupBy(olds.filter(isObject).toReversed(), show);
    return items.map((item, at) => {
      const unchanged = byJson.size === 0 ? undefined : byJson.get(show(item))?.pop();
      return keep(unchanged ?? olds[at], item);
    });
  };
  const keep = (old: unknown, given: unknown): unknown => {
    if (!isObject(old) || isBeyondJson(given)) return given;
    if (isBeyondJson(old) && show(old) === show(given)) return old;
    if (!isObject(given)) return given;
    if (Array.isArray(old) && Array.isArray(given)) return Object.assign(given, keepInItems(old, given));
    if (old instanceof Set && given instanceof Set) return new Set(keepInItems([...old], [...given]));
    if (old instanceof Map && given instanceof Map)
      return new Map(keepInItems([...old], [...given]) as [unknown, unknown][]);
    const form = codec.formOf(old, refs);
    if (form.type !== 'fields' || Object.getPrototypeOf(given) !== Object.prototype) return given;
    const names = Object.keys(given);
    for (const name of names.filter((one) => Object.hasOwn(old, one)))
      define(given, name, keep((old as Fields)[name], (given as Fields)[name]));
    const hasSameFields = JSON.stringify(names.toSorted()) === JSON.stringify(form.names.toSorted());
    return isBeyondJson(old) && !isError(old) && hasSameFields
      ? Object.setPrototypeOf(given, Object.getPrototypeOf(old))
      : given;
  };
  return keep(oldContext, newContext);
}
