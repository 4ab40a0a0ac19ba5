import { inspect } from 'node:util';
import { asObject, isObject } from '../../core/util/containers.ts';
import { formatKey, quote } from '../util/javascript.ts';
import { contentOf, isBuiltIn, isPlain, kindOf, listFields } from './value-kinds.ts';

/** Ends the printing of a value that has a part without a literal. */
class NoSource extends Error {}

/** JavaScript that creates an equal value of the same classes; null if that needs the user's code, as an instance does. */
export function toSource(value: unknown): string | null {
  try {
    return print(value, []);
  } catch (error) {
    if (error instanceof NoSource) return null;
    throw error;
  }
}

/** @param outer the objects that contain the value, because a literal cannot have a cycle */
function print(value: unknown, outer: readonly object[]): string {
  if (typeof value === 'string') return quote(value);
  if (typeof value === 'function' || typeof value === 'symbol') throw new NoSource();
  if (!isObject(value)) return inspect(value, { numericSeparator: false });
  if (outer.includes(value)) throw new NoSource();
  const inner = (part: unknown) => print(part, [...outer, value]);
  const kind = kindOf(value);
  if (kind === 'Error') return printError(value as Error, inner);
  if (Buffer.isBuffer(value)) return `Buffer.from(${inner([...value])})`;
  if (kind === 'Object' && isPlain(value)) {
    const fields = printFields(value, Reflect.ownKeys(value), inner);
    return Object.getPrototypeOf(value) === null ? `Object.assign(Object.create(null), ${fields})` : fields;
  }
  if (!isBuiltIn(value)) throw new NoSource();
  const keys = Object.keys(value);
  if (
    Array.isArray(value) &&
    keys.length === value.length &&
    keys.every((key, index) => key === String(index))
  )
    return `[${value.map(inner).join(', ')}]`;
  if (ArrayBuffer.isView(value) && kind !== 'DataView')
    return `${kind}.from(${inner([...(value as Uint8Array)])})`;
  if (keys.length > 0 || kind === 'FormData') throw new NoSource();
  if (kind === 'RegExp') return String(value);
  const content = kind === 'Map' || kind === 'Set' ? [...(value as Set<unknown>)] : contentOf(value);
  if (content === undefined) throw new NoSource();
  if (kind.startsWith('Temporal.')) return `${kind}.from(${inner(content)})`;
  return `new ${kind}(${inner(kind === 'Date' ? ((value as URL).toJSON() ?? content) : content)})`;
}

function printFields(
  value: object,
  fields: readonly PropertyKey[],
  inner: (part: unknown) => string,
): string {
  const texts = fields.map((field) => {
    const property = Object.getOwnPropertyDescriptor(value, field)!;
    if (typeof field !== 'string' || !property.enumerable || !('value' in property)) throw new NoSource();
    return `${formatKey(field)}: ${inner(property.value)}`;
  });
  return texts.length === 0 ? '{}' : `{ ${texts.join(', ')} }`;
}

const ERROR_CLASSES = [Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];

function printError(error: Error, inner: (part: unknown) => string): string {
  const prototype = Object.getPrototypeOf(error);
  const isException = prototype === DOMException.prototype;
  const type = isException ? DOMException : ERROR_CLASSES.find((one) => one.prototype === prototype);
  const fields = listFields(error);
  const hidden = Object.getOwnPropertyNames(error).filter((name) => !fields.includes(name));
  const known = ['stack', 'message', ...(isException ? [] : ['cause'])];
  if (type === undefined || hidden.some((name) => !known.includes(name))) throw new NoSource();
  const args = [
    inner(error.message),
    ...(isException ? [inner(error.name)] : []),
    ...(hidden.includes('cause') ? [`{ cause: ${inner(asObject(error).cause)} }`] : []),
  ];
  const created = `new ${type.name}(${args.join(', ')})`;
  // Node's own symbols on an exception are not the user's data.
  const own = isException ? Object.keys(error) : fields;
  return own.length === 0 ? created : `Object.assign(${created}, ${printFields(error, own, inner)})`;
}
